//! The messages of a client are sent again, on another connection and perhaps to another node, while or after the
//! client does other things.

use super::last;
use crate::network::{CLIENTS, HostEnd};
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

/// How long the duplicate's connection lives.
const LIVES_MS: (u64, u64) = (50, 3_000);
/// How long the duplicate tries to connect.
const CONNECTS_WITHIN: Duration = Duration::from_secs(2);

/// Sends all requests of a former connection again.
pub(super) async fn duplicate(sim: Simulation, mut random: Seeded) -> bool {
    let Some(said) = sim.network().recorded(&mut random) else { return false };
    let Some(name) = random.pick(&sim.names()).cloned() else { return false };
    last(&sim, &mut random, 0, 2_000).await;
    let ghost = format!("g{}", random.below(1_000_000));
    let host = sim.network().attach_host(&ghost);
    let address = format!("{name}:{CLIENTS}");
    let is_said = match timeout(CONNECTS_WITHIN, host.connect(&address)).await {
        Ok(Ok(mut stream)) => {
            sim.tell(|| format!("{} bytes of a conversation are said again to {name}", said.len()));
            sim.watched().sessions.note_duplicate(&said);
            let is_said = stream.write_all(&said).await.is_ok();
            let mut unread = [0; 1_024];
            let read = async { while stream.read(&mut unread).await.is_ok_and(|count| count > 0) {} };
            let lives = Duration::from_millis(random.between(LIVES_MS.0, LIVES_MS.1));
            let _ = timeout(lives, read).await;
            is_said
        }
        Ok(Err(_)) | Err(_) => false,
    };
    sleep(Duration::from_millis(1)).await;
    sim.network().detach_host(&ghost, HostEnd::Process);
    is_said
}
