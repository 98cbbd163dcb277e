//! Routes between hosts are bad for a while.

use super::last;
use crate::network::RouteQuality;
use crate::randomness::Seeded;
use crate::simulation::Simulation;
use std::time::Duration;

/// A node's routes lose much data, which has to be sent again.
pub(super) async fn lossy(sim: Simulation, mut random: Seeded) -> bool {
    let loss_ppm = u32::try_from(random.between(20_000, 300_000)).unwrap_or(20_000);
    let quality = RouteQuality { loss_ppm, ..sim.network().usual() };
    worsen(&sim, quality, &mut random).await
}

/// A node's routes are slow.
pub(super) async fn slow(sim: Simulation, mut random: Seeded) -> bool {
    let delay = Duration::from_millis(random.between(10, 150));
    let jitter = Duration::from_millis(random.between(5, 300));
    let quality = RouteQuality { delay, jitter, ..sim.network().usual() };
    worsen(&sim, quality, &mut random).await
}

async fn worsen(sim: &Simulation, quality: RouteQuality, random: &mut Seeded) -> bool {
    let names = sim.names();
    let Some(one) = random.pick(&names).cloned() else { return false };
    let others: Vec<String> = sim.network().hosts().into_iter().filter(|other| *other != one).collect();
    let set = |quality| {
        for other in &others {
            sim.network().set_quality(&one, other, quality);
            sim.network().set_quality(other, &one, quality);
        }
    };
    sim.trace().tell(&one, || format!("is badly reached: {quality:?}"));
    set(quality);
    last(sim, random, 300, 5_000).await;
    set(sim.network().usual());
    sim.trace().tell(&one, || "is reached as usual".to_owned());
    true
}
