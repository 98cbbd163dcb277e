//! The steps that disturbances are written in.
//!
//! A disturbance begins with `== NAME`. Each step is a line of percent-encoded words, and `A` is any name for a program.
//!
//! - `for WORD…` limits it to holders with these ways and traits, and `quick WORD…` chooses those for CI. `!` negates.
//!   With several lines `for`, a holder has to match one of them.
//! - `each VALUE…` makes one disturbance for each value of `{each}`. Such a line may be repeated, and may end with `for WORD…`.
//! - `cluster` with `three`, `cells`, `access` or `false-time` replaces the one plain node of `--quick`. Without `--quick`,
//!   each cluster and each cell has three nodes.
//! - `breaks PROMISE: FAILURE` makes it a control, in which the judge has to find exactly these failures.
//! - `set FIELD=VALUE…` applies to all later programs. `holder=NAME` starts another holder's program, and `cell=N`
//!   gives a program the address of that cell in place of the root's.
//! - `with FIELD TEXT…` gives the next program a field whose value is the rest of the line, without encoding.
//! - `holds A` and `waits A` start a program, and wait for its work or its request.
//! - `finishes A` completes its work. `turn A` first waits for the lock, and accepts `done`.
//! - `works-on A` waits for work even if the program has ended, and `queued` until the resource has a waiter.
//! - `run-for SECONDS` is a `sleep` that doesn't count stalls of the machine.
//! - `backup` saves the cluster. `restore CLOSED` kills it, and makes a new one from that backup.
//! - `kill`, `pause` and `resume` reach all of a program's processes, and `signal` only the first. `signals` sends each
//!   signal to whichever program works.
//! - `exhaust A` with `threads`, `descriptors` or `memory` lowers a limit of a program that has `own_user=true`.
//! - `own-clock A` with `wall` or `raw`, and seconds, sets a clock of a program that has `preload=clocks`.
//!
//! `step`, `fault_step` and `cluster_step` list the others. A node is an index or `leader`.

use super::exhaustion::exhaust;
use super::judge::{BrokenPromise, HolderPromise};
use super::reports::{ProgramEnd, monotonic_now};
use super::trial::{HolderTrial, encoded_key, set_fields};
use crate::proxy::LinkFaults;
use crate::wait::until_ok;
use anyhow::{Context, ensure};
use rustix::process::Signal;
use std::time::Duration;

/// How long a program gets to reach the queue, or to react to a signal.
const SETTLES_WITHIN: Duration = Duration::from_millis(500);

impl HolderTrial<'_> {
    pub(super) async fn step(&mut self, words: &[&str]) -> anyhow::Result<()> {
        match *words {
            ["set", ref fields @ ..] => set_fields(&mut self.fields, fields),
            ["with", field, ref text @ ..] => {
                self.next_fields.insert(field.to_owned(), text.join(" "));
                Ok(())
            }
            ["sleep", seconds] => self.sleep(Duration::from_secs_f64(seconds.parse()?)).await,
            ["holds", name, ref fields @ ..] => {
                self.start(name, fields).await?;
                self.expect_work(name).await
            }
            ["waits", name, ref fields @ ..] => {
                self.start(name, fields).await?;
                self.sleep(SETTLES_WITHIN).await
            }
            ["works", name] => self.expect_work(name).await,
            ["works-on", name] => {
                let now = monotonic_now();
                self.expect(name, HolderPromise::Keep, |reports| reports.has_worked_after(now)).await
            }
            ["run-for", seconds] => self.run_for(Duration::from_secs(seconds.parse()?)).await,
            ["queued"] => self.expect_waiter().await,
            ["finishes", name] => self.finish(name).await,
            ["turn", name] => self.expect_turn(name).await,
            ["turn-or-refused", name] => match self.expect_refusal(name, "invalid").await {
                Ok(()) => Ok(()),
                Err(_) => self.expect_turn(name).await,
            },
            ["refused", name, kind] => self.expect_refusal(name, kind).await,
            ["ends", name] => self.expect(name, HolderPromise::Turn, |reports| reports.ended.is_some()).await,
            ["answered", name] => {
                self.expect(name, HolderPromise::Turn, |reports| reports.was_answered).await
            }
            ["answered-or-ends", name] => {
                self.expect(name, HolderPromise::Turn, |reports| {
                    reports.was_answered || reports.ended.is_some()
                })
                .await
            }
            ["succeeds", name] => {
                self.expect_by_end(name, HolderPromise::Release, |reports| {
                    reports.outcome() == Some(&ProgramEnd::Ok)
                })
                .await
            }
            ["fails", name] => {
                self.expect_by_end(name, HolderPromise::Done, |reports| {
                    matches!(reports.outcome(), Some(ProgramEnd::Error(_) | ProgramEnd::Exit(_)))
                })
                .await
            }
            _ => self.fault_step(words).await,
        }
    }

    async fn fault_step(&mut self, words: &[&str]) -> anyhow::Result<()> {
        match *words {
            ["restart", name] => self.program_mut(name)?.restart(),
            ["own-clock", name, clock, seconds] => self.program(name)?.set_clock(clock, seconds.parse()?),
            ["exhaust", name, resource] => exhaust(self.program(name)?, resource).await,
            ["create", name, file] => self.program(name)?.create(file),
            ["signal", name, signal] => self.program_mut(name)?.signal(signal),
            ["signal-if-running", name, signal] => {
                let program = self.program_mut(name)?;
                program.signal(signal).or_else(|error| program.first_process().map_or(Ok(()), |_| Err(error)))
            }
            ["signals", ref signals @ ..] => self.send_each(signals).await,
            ["kill", name] => self.signal_all(name, Signal::KILL),
            ["pause", name] => self.signal_all(name, Signal::STOP),
            ["resume", name] => self.signal_all(name, Signal::CONT),
            ["drop", name] => self.change_network(name, |faults| faults.cuts += 1),
            ["silence", name] => self.change_network(name, |faults| faults.is_silent = true),
            ["heal", name] => self.change_network(name, |faults| faults.is_silent = false),
            ["lose-release", name] => self.change_network(name, |faults| faults.drops = Some(&["R R"])),
            ["native-only"] => {
                self.faults.is_native_only = true;
                Ok(())
            }
            _ => self.cluster_step(words).await,
        }
    }

    async fn cluster_step(&mut self, words: &[&str]) -> anyhow::Result<()> {
        let is_original = self.nodes.options.original.is_some();
        match *words {
            [verb @ ("force-release" | "backup")] if is_original => self.ask_original(verb, 0).await,
            ["restore", _] if is_original => {
                self.nodes.kill(0)?;
                self.ask_original("restore", 0).await?;
                self.nodes.start_missing().await
            }
            ["backup"] => self.nodes.operator.insist("backup save backup").await.map(drop),
            ["restore", close_for] => self.nodes.restore_cluster(close_for).await,
            ["kill-cell", number] => self.nodes.kill_cell(number.parse()?),
            ["kunci", ref arguments @ ..] => {
                let mut arguments = arguments.join(" ");
                for (index, address) in self.nodes.addresses.iter().enumerate() {
                    arguments = arguments.replace(&format!("{{node{index}}}"), &address.to_string());
                }
                self.nodes.operator.insist(&arguments).await.map(drop)
            }
            ["force-release"] => self.force_release().await,
            ["force-release", name] => self.force_release_of(name).await,
            ["kill-node", node] => self.nodes.kill(self.node_index(node).await?),
            ["start-nodes"] => self.nodes.start_missing().await,
            ["pause-node", node] => self.nodes.signal(self.node_index(node).await?, Signal::STOP),
            ["resume-nodes"] => {
                (0..self.nodes.options.size()).try_for_each(|node| self.nodes.signal(node, Signal::CONT))
            }
            ["wall-clock", node, seconds] => {
                self.nodes.set_wall_clock(self.node_index(node).await?, seconds.parse()?)
            }
            ["restore-node", node, close_for] => self.nodes.restore(node.parse()?, close_for).await,
            _ => self.search_step(words).await,
        }
    }

    /// Ends the oldest lock under the name, since some recipes lock a child of it.
    async fn force_release(&self) -> anyhow::Result<()> {
        let listed = self.nodes.operator.run(&format!("ls {}", encoded_key(&self.fields))).await?;
        let locks = listed["locks"].as_array().into_iter().flatten();
        let oldest =
            locks.filter_map(|lock| Some((lock["fencingToken"].as_u64()?, lock["resource"].as_str()?))).min();
        self.nodes.operator.force_release(oldest.context("nothing is held")?.1).await
    }

    /// Ends a program's lock, unless the program has given it up.
    async fn force_release_of(&self, name: &str) -> anyhow::Result<()> {
        let (program, operator) = (self.program(name)?, &self.nodes.operator);
        let (key, token) = (encoded_key(&program.fields), program.reports.token.context("it has no token")?);
        match operator.run(&format!("force-release {key} --now --token {token} --reason conformance")).await {
            Err(error) if operator.status(&key).await?["fencingToken"] == token => Err(error),
            _ => Ok(()),
        }
    }

    async fn node_index(&self, word: &str) -> anyhow::Result<usize> {
        match word {
            _ if self.nodes.options.is_single => Ok(0),
            "leader" if self.nodes.options.original.is_some() => self.original_leader().await,
            "leader" => self.nodes.operator.leader().await,
            _ => Ok(word.parse()?),
        }
    }

    async fn run_for(&mut self, time: Duration) -> anyhow::Result<()> {
        let since = monotonic_now();
        loop {
            self.sleep(SETTLES_WITHIN).await?;
            let span = since..monotonic_now();
            if self.table.witness.stalls().running_time(span) >= time {
                return Ok(());
            }
        }
    }

    async fn expect_waiter(&mut self) -> anyhow::Result<()> {
        until_ok(async || {
            self.update()?;
            let status = self.nodes.operator.status(&encoded_key(&self.fields)).await?;
            ensure!(status["queueLength"].as_u64() > Some(0), "found {status}, expected a waiter");
            Ok(())
        })
        .await
    }

    fn signal_all(&mut self, name: &str, signal: Signal) -> anyhow::Result<()> {
        self.program_mut(name)?.signal_all(signal);
        Ok(())
    }

    fn change_network(&self, name: &str, change: fn(&mut LinkFaults)) -> anyhow::Result<()> {
        self.program(name)?.proxy.change(change);
        Ok(())
    }

    /// Only a library has kinds of errors.
    async fn expect_refusal(&mut self, name: &str, kind: &str) -> anyhow::Result<()> {
        let promise = HolderPromise::Refusal;
        self.expect(name, promise, |reports| reports.started.is_some() || reports.ended.is_some()).await?;
        let reports = &self.program(name)?.reports;
        let how = match reports.outcome() {
            Some(end) if reports.started.is_none() => match end {
                ProgramEnd::Error(found) if found == kind => return Ok(()),
                ProgramEnd::Error(_) | ProgramEnd::Exit(_) if self.holder.has("!library") => return Ok(()),
                _ => format!("{name} {end}, expected the error {kind}"),
            },
            _ => format!("{name} has started its work"),
        };
        Err(BrokenPromise::new(promise, how).into())
    }

    /// Sends each signal to the program that works, while another one waits. A program that survives gets the next signal too.
    async fn send_each(&mut self, signals: &[&str]) -> anyhow::Result<()> {
        let (mut holder, mut waiter) = ("first".to_owned(), "second".to_owned());
        self.start(&holder, &[]).await?;
        self.expect_work(&holder).await?;
        self.start(&waiter, &[]).await?;
        for signal in signals {
            self.log.note(&format!("{signal} to {holder}"));
            self.program_mut(&holder)?.signal(signal)?;
            if self.keeps_working(&holder, &waiter).await? {
                continue;
            }
            self.expect_work(&waiter).await?;
            self.sleep(SETTLES_WITHIN).await?;
            self.signal_all(&holder, Signal::KILL)?;
            holder = std::mem::replace(&mut waiter, format!("after-{signal}"));
            self.start(&waiter, &[]).await?;
        }
        self.finish(&holder).await?;
        self.expect_turn(&waiter).await
    }

    /// Waits for longer than a lease, lets the holder go on in case it was stopped, and says whether it still has its turn.
    async fn keeps_working(&mut self, holder: &str, waiter: &str) -> anyhow::Result<bool> {
        let end = monotonic_now() + Duration::from_millis(self.fields["ttl"].parse()?) + 3 * SETTLES_WITHIN;
        while self.program(waiter)?.reports.started.is_none() && monotonic_now() < end {
            self.sleep(SETTLES_WITHIN).await?;
        }
        self.signal_all(holder, Signal::CONT)?;
        self.sleep(SETTLES_WITHIN).await?;
        Ok(self.program(waiter)?.reports.started.is_none()
            && self.program(holder)?.reports.ended.is_none()
            && self.expect_work(holder).await.is_ok())
    }
}
