//! The work of one Redlock client, which takes three nodes for independent servers and needs two of them.
//!
//! Sometimes it releases at the third while it holds the lock, as if the clean-up of an earlier attempt arrived late.

use super::redis::{RELEASE, connect, is_put_off};
use super::resp::RespAnswer;
use super::{KeyClient, KeyLink, REDLOCK};
use crate::workload::recording_client::ANSWER_WITHIN;
use futures::future::join_all;

const TTL_MS: u64 = 1_500;
/// The part of the TTL on which a client relies.
const SURE_US: u64 = 1_400_000;

/// Works until the load finishes.
pub(super) async fn work(mut client: KeyClient) {
    let (link, ttl) = (client.link.clone(), TTL_MS.to_string());
    let mut attempts = 0;
    while !client.is_finished() {
        client.pause(200, 1_500).await;
        attempts += 1;
        let (value, began_us) = (format!("redlock-{}-{attempts}", link.name), link.now_us());
        let (set, release) =
            (["SET", REDLOCK, &value, "NX", "PX", &ttl], ["EVAL", RELEASE, "1", REDLOCK, &value]);
        let answers = join_all((0..3).map(|node| ask(&link, node, &set))).await;
        let granted = answers.iter().filter(|answer| **answer == Some(RespAnswer::Ok)).count();
        if granted >= 2 {
            let held_us = link.now_us();
            if granted == 3 && client.percent(50) {
                ask(&link, 2, &release).await;
            }
            client.pause(0, TTL_MS).await;
            let until_us = link.now_us().min(began_us + SURE_US);
            link.record().redlocks.push((link.name.clone(), held_us..until_us));
        }
        join_all((0..3).map(|node| ask(&link, node, &release))).await;
    }
}

/// Sends a command to one node; `None` if it isn't served in time.
async fn ask(link: &KeyLink, node: u64, command: &[&str]) -> Option<RespAnswer> {
    // With fewer nodes, two of the addresses would be the same.
    if node >= link.sim().names().len() as u64 {
        return None;
    }
    let asking = async { connect(link, node).await?.ask(&[command]).await };
    let answer = kunci_process::timeout(ANSWER_WITHIN, asking).await.ok()?.ok()?.pop()?;
    if matches!(answer, RespAnswer::Error(_)) && !is_put_off(&answer) {
        link.nonsense((command, &answer));
    }
    Some(answer)
}
