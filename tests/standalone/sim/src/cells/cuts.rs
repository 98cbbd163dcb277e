//! Cuts the routes between cells, mostly just when one has sealed a move or taken it over. Clients still reach all cells.

use super::operator::CellOperator;
use crate::report::FederationStep;
use crate::simulation::Simulation;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The longest cut, which outlasts the 10 s after which a source gives up a silent target.
const LONG: Duration = Duration::from_secs(14);

pub(super) async fn cut_until(sim: &Simulation, end: Instant) {
    let (mut operator, mut random) = (CellOperator::new(sim, "aborter"), sim.random("cuts of cells"));
    while Instant::now() < end {
        sleep(Duration::from_millis(random.below(6_000))).await;
        let (mut changes, skipped) = (sim.ledger().owner_changes(), random.below(2));
        let aim = async {
            // A takeover soon follows its seal, so it is seldom the next change.
            for _ in 0..skipped {
                changes.recv().await.ok()?;
            }
            changes.recv().await.ok()
        };
        let aimed = timeout(Duration::from_millis(random.below(15_000)), aim).await.ok().flatten();
        let mut others = sim.announced();
        let changed = others.iter().position(|cell| aimed.is_some_and(|(place, _)| place == cell.place()));
        let inside = others.remove(changed.unwrap_or_else(|| random.index(others.len()))).names();
        if others.is_empty() || Instant::now() >= end {
            continue;
        }
        if random.below(3) == 0 {
            others = vec![others.remove(random.index(others.len()))];
        }
        let (outside, is_one_way) =
            (others.iter().flat_map(Simulation::names).collect::<Vec<_>>(), random.below(3) == 0);
        let outward = inside.iter().flat_map(|one| outside.iter().map(move |other| (one, other)));
        let routes: Vec<_> =
            outward.clone().chain(outward.filter(|_| !is_one_way).map(|(one, other)| (other, one))).collect();
        sim.tell(|| format!("cut between cells: {inside:?} to {outside:?}, one way: {is_one_way}"));
        sim.counts().add_cell_step(if changed.is_some() {
            FederationStep::AimedCut
        } else {
            FederationStep::Cut
        });
        routes.iter().for_each(|(from, to)| sim.network().cut(from, to));
        let until = Instant::now()
            + if random.below(5) == 0 { LONG } else { Duration::from_millis(random.below(3_000)) };
        if let Some((_, namespace)) = aimed.filter(|_| random.below(3) > 0) {
            // The source is on one of the two sides.
            operator.abort(if skipped == 0 { &inside } else { &outside }, namespace).await;
        }
        sleep_until(until.min(end)).await;
        routes.iter().for_each(|(from, to)| sim.network().mend(from, to));
        sim.tell(|| "the cut between cells is mended".to_owned());
    }
}
