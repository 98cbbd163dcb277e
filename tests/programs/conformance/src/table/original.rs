//! Does a disturbance to the server for which a foreign library was written, through its script in `tests/root/holders/originals`.

use super::disturbance::Disturbance;
use super::holder::HolderKind;
use super::trial::HolderTrial;
use crate::nodes::ClusterOptions;
use crate::wait::until_ok;
use anyhow::{Context, bail, ensure};
use kunci_harness::HANG;
use tokio::process::Command;
use tokio::time::timeout;

/// Why a disturbance can't be done to the own server of a foreign holder.
pub(super) fn obstacle(row: &Disturbance, holder: &HolderKind) -> Option<&'static str> {
    // Only holders of the etcd protocol meet another library of their own protocol.
    let has_one_protocol = !row.has_step(" holder=") || (holder.has("etcd") && row.has_step(" holder=etcd-"));
    let obstacles = [
        (!has_one_protocol, "the other holder speaks another protocol"),
        (row.cluster.has_cells, "only kunci moves names between cells"),
        (row.has_step("kunci policy "), "the limit is one of kunci's policy"),
        (row.has_step("kunci close "), "only kunci closes names"),
        (row.cluster.requires_access, "the callers are known by kunci's access tokens and roles"),
        (row.has_step("refused a invalid"), "only kunci refuses a name of that length"),
        (
            row.has_step("kill-node leader") && holder.has("redis"),
            "a Redis server has no successor at its address",
        ),
        (row.cluster.has_false_time && holder.has("etcd"), "libfaketime can't set the clock of etcd"),
    ];
    obstacles.into_iter().find_map(|(applies, reason)| applies.then_some(reason))
}

/// The servers with which a foreign cell is compared. etcd and ZooKeeper get three members if a step picks one out, and
/// ZooKeeper also if a step pauses a holder.
pub(super) fn cluster(row: &Disturbance, holder: &HolderKind) -> Option<ClusterOptions> {
    let script = holder.original().filter(|_| obstacle(row, holder).is_none())?;
    // When go-zookeeper has tried its last address, it drops its unsent requests. So a single address hides what a paused client
    // sends in its next session.
    let needs_addresses = holder.has("zookeeper") && row.has_step("pause ");
    let is_single = holder.has("redis") || !(row.has_step("-node ") || needs_addresses);
    Some(ClusterOptions { original: Some(script), is_single, ..row.cluster })
}

impl HolderTrial<'_> {
    /// Lets the script do something to one member.
    pub(super) async fn ask_original(&self, verb: &str, index: usize) -> anyhow::Result<()> {
        let mut command = Command::from(self.nodes.original_command(verb, index)?);
        command.env("key", &self.fields["key"]).env("sdk", &self.table.sdk).kill_on_drop(true);
        let output =
            timeout(HANG, command.output()).await.with_context(|| format!("`{verb}` doesn't end"))??;
        ensure!(output.status.success(), "`{verb}` failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    /// The index of the member that leads, once one does.
    pub(super) async fn original_leader(&self) -> anyhow::Result<usize> {
        until_ok(async || {
            for index in 0..self.nodes.options.size() {
                if self.ask_original("leads", index).await.is_ok() {
                    return Ok(index);
                }
            }
            bail!("no member leads")
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{disturbance, holder};

    #[test]
    fn no_command_of_kunci_goes_to_another_server() {
        let holders = holder::read_all().unwrap();
        for row in disturbance::read_all().unwrap().iter().filter(|row| row.has_step("kunci ")) {
            assert!(
                !holders.iter().any(|one| row.applies_to(one) && cluster(row, one).is_some()),
                "{}",
                row.name
            );
        }
    }

    #[test]
    fn a_paused_client_of_zookeeper_has_several_addresses() {
        let (holders, rows) = (holder::read_all().unwrap(), disturbance::read_all().unwrap());
        let row = rows.iter().find(|row| row.name == "a waiter is paused while it is granted").unwrap();
        let is_single = |name: &str| {
            let holder = holders.iter().find(|holder| holder.name == name).unwrap();
            cluster(row, holder).unwrap().is_single
        };

        assert!(!is_single("go-zookeeper"));
        assert!(is_single("etcd-go"));
    }
}
