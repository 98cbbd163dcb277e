//! Some hosts can't reach each other for a while, without any error.

use super::last;
use crate::randomness::Seeded;
use crate::simulation::Simulation;

/// Routes from one host to another.
type HostPairs = Vec<(String, String)>;

/// A node is cut off from the other nodes, and sometimes from clients too.
pub(super) async fn isolation(sim: Simulation, mut random: Seeded) -> bool {
    let names = sim.names();
    let Some(one) = random.pick(&names).cloned() else { return false };
    let others = if random.below(2) == 0 { names } else { sim.network().hosts() };
    let routes =
        others.into_iter().filter(|other| *other != one).flat_map(|other| both(&one, &other)).collect();
    cut_for_a_while(&sim, routes, &mut random).await
}

/// A node can't be heard, or can't hear.
pub(super) async fn one_way(sim: Simulation, mut random: Seeded) -> bool {
    let names = sim.names();
    let Some(one) = random.pick(&names).cloned() else { return false };
    let is_mute = random.below(2) == 0;
    let is_between_two = random.below(2) == 0;
    let mut others: Vec<String> = names.into_iter().filter(|other| *other != one).collect();
    if is_between_two {
        others = random.pick(&others).cloned().into_iter().collect();
    }
    let route = |other: String| if is_mute { (one.clone(), other) } else { (other, one.clone()) };
    cut_for_a_while(&sim, others.into_iter().map(route).collect(), &mut random).await
}

/// Two nodes don't reach each other, but all other hosts reach both.
pub(super) async fn pair(sim: Simulation, mut random: Seeded) -> bool {
    let mut names = sim.names();
    if names.len() < 2 {
        return false;
    }
    let one = names.swap_remove(random.index(names.len()));
    let other = names.swap_remove(random.index(names.len()));
    cut_for_a_while(&sim, both(&one, &other).into(), &mut random).await
}

/// All hosts, nodes and clients alike, are split into two groups that can't reach each other.
pub(super) async fn split(sim: Simulation, mut random: Seeded) -> bool {
    let hosts = sim.network().hosts();
    let (left, right): (Vec<String>, Vec<String>) = hosts.into_iter().partition(|_| random.below(2) == 0);
    let routes = left.iter().flat_map(|one| right.iter().flat_map(|other| both(one, other))).collect();
    cut_for_a_while(&sim, routes, &mut random).await
}

fn both(one: &str, other: &str) -> [(String, String); 2] {
    [(one.to_owned(), other.to_owned()), (other.to_owned(), one.to_owned())]
}

async fn cut_for_a_while(sim: &Simulation, routes: HostPairs, random: &mut Seeded) -> bool {
    if routes.is_empty() {
        return false;
    }
    sim.tell(|| format!("cut: {}", words(&routes)));
    routes.iter().for_each(|(from, to)| sim.network().cut(from, to));
    let to_ms = if random.below(4) == 0 { 12_000 } else { 4_000 };
    last(sim, random, 100, to_ms).await;
    routes.iter().for_each(|(from, to)| sim.network().mend(from, to));
    sim.tell(|| format!("mended: {}", words(&routes)));
    true
}

fn words(routes: &HostPairs) -> String {
    let routes: Vec<String> = routes.iter().map(|(from, to)| format!("{from} to {to}")).collect();
    routes.join(", ")
}
