//! Faults of clocks.

use super::last;
use crate::clock::step_wall_clock;
use crate::randomness::Seeded;
use crate::simulation::Simulation;

/// The rate error that the product tolerates, in millionths.
const STATED_PPM: u64 = 500;

/// A machine's clocks run too fast or too slow, within the tolerated rate error.
pub(super) async fn drift(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let off = i32::try_from(random.below(2 * STATED_PPM + 1)).unwrap_or(0) - 500;
    set(&sim, &claimed.name, off);
    last(&sim, &mut random, 1_000, 8_000).await;
    set(&sim, &claimed.name, 0);
    true
}

fn set(sim: &Simulation, name: &str, rate_ppm: i32) {
    sim.trace().tell(name, || format!("its clock is off by {rate_ppm} ppm"));
    sim.with_machine(name, |machine| {
        machine.rate_ppm = rate_ppm;
        if let Some(node) = &machine.process {
            node.process.set_rate(rate_ppm);
        }
    });
}

/// How much chrony changes a clock's rate to correct it, in millionths.
pub(crate) const CATCHES_UP_PPM: i32 = 83_333;

/// A machine's time daemon slews the clock forwards or back. This must not affect leases.
pub(super) async fn slew(sim: Simulation, mut random: Seeded) -> bool {
    let Some(claimed) = sim.claim(&mut random) else { return false };
    let slew_ppm = if random.below(2) == 0 { CATCHES_UP_PPM } else { -CATCHES_UP_PPM };
    set_slew(&sim, &claimed.name, slew_ppm);
    last(&sim, &mut random, 1_000, 20_000).await;
    set_slew(&sim, &claimed.name, 0);
    true
}

fn set_slew(sim: &Simulation, name: &str, slew_ppm: i32) {
    sim.trace().tell(name, || format!("its clocks are slewed by {slew_ppm} ppm"));
    sim.with_machine(name, |machine| {
        machine.slew_ppm = slew_ppm;
        if let Some(node) = &machine.process {
            node.process.set_slew(slew_ppm);
        }
    });
}

/// The wall clock of one machine, or of all, jumps by up to a year. This must not affect anything.
pub(super) async fn wall_step(sim: Simulation, mut random: Seeded) -> bool {
    const YEAR: u64 = 365 * 86_400;
    // The tokens of a lost cell continue at the clock, so the product promises them only if the clocks are about right.
    if sim.plan().cells.is_some_and(|cells| cells.losses > 0) {
        return false;
    }
    let most = if random.below(2) == 0 { 10 } else { YEAR };
    let seconds = i64::try_from(random.below(2 * most)).unwrap_or(0) - i64::try_from(most).unwrap_or(0);
    let mut nodes = sim.running();
    if random.below(2) == 0 {
        // Also step the thread's wall clock, which libraries read directly.
        step_wall_clock(seconds);
    } else {
        nodes = random.pick(&nodes).cloned().into_iter().collect();
    }
    for (name, node) in &nodes {
        sim.trace().tell(name, || format!("its wall clock jumps by {seconds} s"));
        node.process.step_wall(seconds * 1_000);
    }
    !nodes.is_empty()
}
