//! Runs the scenarios of `tests/vectors/renewer.txt`, whose head explains the steps.

use super::*;
use crate::lease::state::State;

const PLAYS: &str = include_str!("../../../../../tests/vectors/renewer.txt");

#[test]
fn the_renewer_does_what_each_play_says() {
    let mut stage = Stage::default();
    let mut plays = 0;
    for line in lines() {
        match line.words[0] {
            "timing" => {}
            "play" => (stage, plays) = (Stage::default(), plays + 1),
            time => stage.step(Moment::at(Duration::from_millis(time.parse().unwrap())), &line),
        }
    }
    assert!(plays > 20, "only {plays} plays were found");
}

#[test]
fn the_times_of_a_lease_follow_from_its_options() {
    let lines: Vec<_> = lines().filter(|line| line.words[0] == "timing").collect();
    assert!(lines.len() > 10, "only {} timings were found", lines.len());
    for line in lines {
        assert_eq!(line.timing().is_none(), line.has("refused"), "{}", line.place);
        let Some(timing) = line.timing() else { continue };
        line.check("every", timing.renew_every.as_millis());
        line.check("answer_within", timing.answer_within.as_millis());
        line.check("margin", timing.margin().as_millis());
        line.check("retry_after", timing.retry_after().as_millis());
        line.check("doubt_after", timing.doubt_after().as_millis());
    }
}

/// Sorting all due leases again after each answer would take seconds for 6,000 of them.
#[test]
fn leases_that_wait_for_room_are_looked_at_once_and_go_by_their_deadline() {
    let (ttl, keys) = (Duration::from_secs(30), 0..ON_THEIR_WAY_MAX as u64 + 100);
    let timing = Timing::new(ttl, None, None).unwrap();
    let time = |sent_at| LeaseTime { sent_at, remaining: ttl, is_final: false, queue_length: 0 };
    let mut renewer = Renewer::default();
    for key in keys.clone() {
        let sent_at = Moment::at(Duration::from_millis(keys.end - key));
        renewer.keep(RenewalKey(key), &Granted::new(timing, time(sent_at), 0));
    }
    let now = Moment::at(Duration::from_secs(12));

    let mut sent = renewer.take_due(now).renew;
    assert_eq!(renewer.near(now).count(), 0, "the next call would look at these again");
    for answered in 0..100 {
        renewer.record(sent[answered], Renewal::Renewed(time(now)), now);
        assert!(renewer.wake_at().is_some_and(|at| at <= now));
        sent.extend(renewer.take_due(now).renew);
    }

    assert_eq!(sent, keys.rev().map(RenewalKey).collect::<Vec<_>>());
}

/// The times are extreme, the clock may go back, and answers come for any lease, whether it was renewed or not.
#[test]
fn no_answer_clock_or_option_breaks_an_invariant() {
    let spans = [0, 1, 21, 100, 333, 1_000, 30_000, u64::MAX].map(Duration::from_millis);
    let spans = [&spans[..], &[Duration::MAX]].concat();
    let mut random = 1_u64;
    let mut below = |count: usize| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (random >> 33) as usize % count
    };
    let (mut extended, mut lost) = (0, 0);
    for _ in 0..2_000 {
        let (mut renewer, mut now) = (Renewer::default(), Moment::at(spans[below(spans.len())]));
        let mut reported: Vec<LeaseFacts> = Vec::new();
        for _ in 0..50 {
            let [step, age, remaining, ttl, every] = [(); 5].map(|()| spans[below(spans.len())]);
            let sent_at = if below(8) == 0 { now.plus(age) } else { now.minus(age) };
            let time = LeaseTime { sent_at, remaining, is_final: below(8) == 0, queue_length: 0 };
            let connections = [0, 1, 3, u32::MAX][below(4)];
            let renewal = match below(8) {
                0 => Renewal::Ended(Ending::Unknown),
                1 => Renewal::Failed(Failure::NoAnswer { connections }),
                2 => Renewal::Failed(Failure::Refused { connections }),
                _ => Renewal::Renewed(time),
            };
            let key = RenewalKey(below(reported.len() + 1) as u64);
            let mut changed = Vec::new();
            match below(16) {
                0..3 => {
                    if let Ok(timing) = Timing::new(ttl, (below(2) == 0).then_some(every), None) {
                        let granted = Granted::new(timing, time, connections);
                        reported.push(renewer.keep(RenewalKey(reported.len() as u64), &granted));
                    }
                }
                3..6 => changed.extend(renewer.record(key, renewal, now).map(|facts| (key, facts))),
                6..8 => changed.extend(renewer.record_late(key, renewal, now).map(|facts| (key, facts))),
                8 => changed.extend(renewer.record_end(key, Ending::Forced).map(|facts| (key, facts))),
                9 => renewer.forget(key),
                10 => renewer.end_pauses(now),
                11 => now = now.plus(step),
                12 => now = now.minus(step),
                _ => changed = renewer.take_due(now).changed,
            }
            for (key, facts) in changed {
                let before = std::mem::replace(&mut reported[key.0 as usize], facts);
                assert_eq!(before.lost, None, "{key:?} is reported after its loss");
                extended += u32::from(facts.deadline > before.deadline);
                lost += u32::from(facts.lost.is_some());
            }
        }
    }
    assert!(extended > 100 && lost > 100, "only {extended} renewals and {lost} losses were tried");
}

/// A renewer, its clock, and its last report about each lease.
#[derive(Default)]
struct Stage {
    renewer: Renewer,
    now: Moment,
    reported: BTreeMap<RenewalKey, LeaseFacts>,
}

impl Stage {
    fn step(&mut self, time: Moment, line: &PlayLine) {
        let (verb, place) = (line.words[1], &line.place);
        assert!(time >= self.now, "{place}: the clock goes back");
        if time > self.now && verb != "resume" {
            while let Some(at) = self.renewer.wake_at().filter(|at| *at < time) {
                self.now = self.now.max(at);
                assert_eq!(self.wake(), [], "{place}: sent before, at {at:?}");
            }
        }
        self.now = time;
        let wake_at = self.renewer.wake_at();
        match verb {
            "resume" => {}
            "close" => self.reported.extend(self.renewer.give_up()),
            "wakes" => match wake_at {
                Some(at) => line.check("at", at.since_beginning().as_millis()),
                None => line.check("at", "never"),
            },
            "sends" => {
                assert!(line.has("none") || wake_at.is_some_and(|at| at <= time), "{place}: {wake_at:?}");
                assert_eq!(self.wake(), line.leases(), "{place}");
            }
            "forget" => line.leases().into_iter().for_each(|key| self.renewer.forget(key)),
            "is" => line.leases().into_iter().for_each(|key| self.check(key, line)),
            _ => line.leases().into_iter().for_each(|key| self.tell(key, line)),
        }
    }

    fn wake(&mut self) -> Vec<RenewalKey> {
        let due = self.renewer.take_due(self.now);
        assert!(self.renewer.wake_at().is_none_or(|at| at > self.now), "the renewer never sleeps");
        self.reported.extend(due.changed);
        due.renew
    }

    fn tell(&mut self, key: RenewalKey, line: &PlayLine) {
        let facts = match line.words[1] {
            "keep" => Some(self.renewer.keep(key, &line.granted(self.now))),
            _ if line.has("unasked") => self.renewer.record_end(key, Ending::read(line.value("how"))),
            _ if line.has("late") => self.renewer.record_late(key, line.renewal(), self.now),
            _ => self.renewer.record(key, line.renewal(), self.now),
        };
        self.reported.extend(facts.map(|facts| (key, facts)));
    }

    fn check(&self, key: RenewalKey, line: &PlayLine) {
        let facts = self.reported[&key];
        let word = |state: State| format!("{state:?}").to_lowercase();
        line.check("state", word(facts.state_at(self.now)));
        // Reads the state at time zero, before any deadline, to see only what the renewer has reported.
        line.check("pushed", word(facts.state_at(Moment::default())));
        line.check("remaining", facts.remaining_at(self.now).as_millis());
        line.check("final", facts.is_final);
        match facts.loss_at(self.now) {
            None => line.check("loss", "none"),
            Some(Loss::Deadline) => line.check("loss", "deadline"),
            Some(Loss::HoldLimit) => line.check("loss", "hold_limit"),
            Some(Loss::ClientGone) => line.check("loss", "closed"),
            Some(Loss::Fenced) => panic!("the renewer knows no fence"),
            Some(Loss::Ended(how)) => line.check("loss", format!("{how:?}").to_lowercase()),
        }
    }
}

struct PlayLine {
    place: String,
    words: Vec<&'static str>,
}

fn lines() -> impl Iterator<Item = PlayLine> {
    let lines = (1..).zip(PLAYS.lines()).filter(|(_, text)| !text.is_empty() && !text.starts_with('#'));
    lines.map(|(number, text)| PlayLine {
        place: format!("tests/vectors/renewer.txt:{number}"),
        words: text.split(' ').collect(),
    })
}

impl PlayLine {
    fn has(&self, word: &str) -> bool {
        self.words.contains(&word)
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }

    fn time(&self, name: &str) -> Option<Duration> {
        self.value(name).map(|ms| Duration::from_millis(ms.parse().unwrap()))
    }

    /// Compares a value, if the line names it.
    fn check(&self, name: &str, found: impl std::fmt::Display) {
        if let Some(expected) = self.value(name) {
            assert_eq!(format!("{found}"), expected, "{}: {name}", self.place);
        }
    }

    fn leases(&self) -> Vec<RenewalKey> {
        let ranges = self.words[2].split(',').filter(|range| *range != "none");
        let ends = ranges.map(|range| range.split_once('-').unwrap_or((range, range)));
        ends.flat_map(|(first, last)| first.parse::<u64>().unwrap()..=last.parse().unwrap())
            .map(RenewalKey)
            .collect()
    }

    fn timing(&self) -> Option<Timing> {
        Timing::new(self.time("ttl").unwrap(), self.time("renew_every"), None).ok()
    }

    fn granted(&self, now: Moment) -> Granted {
        let timing = self.timing().unwrap();
        Granted {
            ends_at_limit: false,
            timing,
            time: LeaseTime {
                sent_at: self.time("sent").map_or(now, Moment::at),
                remaining: self.time("remaining").unwrap_or(timing.ttl),
                is_final: self.has("final"),
                queue_length: 0,
            },
            jitter: self.value("jitter").map_or(0, |jitter| jitter.parse().unwrap()),
        }
    }

    fn renewal(&self) -> Renewal {
        let connections = || self.value("connections").unwrap().parse().unwrap();
        match self.words[1] {
            "renewed" => Renewal::Renewed(LeaseTime {
                sent_at: Moment::at(self.time("sent").unwrap()),
                remaining: self.time("remaining").unwrap(),
                is_final: self.has("final"),
                queue_length: 0,
            }),
            "unanswered" => Renewal::Failed(Failure::NoAnswer { connections: connections() }),
            "refused" => Renewal::Failed(Failure::Refused { connections: connections() }),
            "ended" => Renewal::Ended(Ending::read(self.value("how"))),
            verb => panic!("{}: there is no step `{verb}`", self.place),
        }
    }
}
