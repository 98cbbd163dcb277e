//! A run's randomness and clocks follow from its seed, and other threads aren't affected.

use kunci_sim::randomness::{check, on_seeded_thread, seeded_host};
use std::hash::{BuildHasher as _, RandomState};

/// Random values from the sources that libraries ask by themselves.
fn drawn() -> (u64, u64, Vec<u64>) {
    let hashed = RandomState::new().hash_one("x");
    let elections = (0..8).map(|_| rand::random_range(200..400)).collect();
    (hashed, rand::random(), elections)
}

#[test]
fn every_source_of_randomness_follows_the_seed() {
    check().unwrap();
    let first = on_seeded_thread(7, drawn).unwrap();
    assert_eq!(on_seeded_thread(7, drawn).unwrap(), first);
    let other = on_seeded_thread(8, drawn).unwrap();
    assert!(other.0 != first.0 && other.1 != first.1 && other.2 != first.2);
}

#[test]
fn the_bits_of_a_process_follow_from_the_seed_and_its_name() {
    let draw = |seed, name| seeded_host(seed, name).start(name).enter(kunci_process::random_u64).unwrap();
    assert_eq!(draw(7, "n1.1"), draw(7, "n1.1"));
    assert!(draw(7, "n1.1") != draw(7, "n1.2") && draw(7, "n1.1") != draw(8, "n1.1"));
}

#[test]
fn outside_a_simulation_randomness_comes_from_the_operating_system() {
    check().unwrap();
    let [first, second] = [0, 1].map(|_| std::thread::spawn(drawn).join().unwrap());
    assert!(first.0 != second.0 && first.1 != second.1);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "this is about the clocks of the system")]
fn a_worlds_clocks_begin_anew_and_nobody_elses_do() {
    use std::time::{Duration, Instant, SystemTime};
    let sim = || (SystemTime::now(), Instant::now());
    let first = on_seeded_thread(7, sim).unwrap();
    std::thread::sleep(Duration::from_millis(5));
    assert_eq!(on_seeded_thread(8, sim).unwrap(), first);
    let (wall, monotonic) = sim();
    assert!(wall != first.0);
    std::thread::sleep(Duration::from_millis(5));
    assert!(monotonic.elapsed() >= Duration::from_millis(5));
}
