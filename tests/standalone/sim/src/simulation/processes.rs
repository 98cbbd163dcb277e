//! Starts and kills the processes of the nodes, and restarts those that end by themselves.

use super::{Simulation, lock};
use crate::disk::{Disk, Loss};
use crate::network::{CLIENTS, HostEnd};
use crate::node::{Machine, NodeProcess};
use crate::randomness::Seeded;
use kunci_server::node::{Founding, NodeEnd};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long after its end a process is started again, as a supervisor of the system does.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// How a node dies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Death {
    /// Its process is killed. The system goes on, with its page cache.
    Process,
    /// Its machine loses power.
    Machine(Loss),
}

/// A machine claimed by one fault: no other fault uses it until this is dropped.
pub struct ClaimedMachine {
    sim: Simulation,
    pub name: String,
}

impl Drop for ClaimedMachine {
    fn drop(&mut self) {
        self.sim.with_machine(&self.name, |machine| machine.is_claimed = false);
    }
}

impl Simulation {
    /// Calls `work` with a machine.
    pub fn with_machine<R>(&self, name: &str, work: impl FnOnce(&mut Machine) -> R) -> Option<R> {
        self.machines().get_mut(name).map(work)
    }

    /// Every machine of the cluster, by name.
    pub fn names(&self) -> Vec<String> {
        self.machines().keys().cloned().collect()
    }

    /// The nodes' addresses for clients, of all cells.
    pub fn addresses(&self) -> Vec<String> {
        self.announced_names().iter().map(|name| format!("{name}:{CLIENTS}")).collect()
    }

    /// Every machine with a process, and that process.
    pub fn running(&self) -> Vec<(String, NodeProcess)> {
        let machines = self.machines();
        machines.iter().filter_map(|(name, machine)| Some((name.clone(), machine.process.clone()?))).collect()
    }

    /// Claims a machine that is running and not claimed.
    pub fn claim(&self, random: &mut Seeded) -> Option<ClaimedMachine> {
        let free: Vec<String> = self
            .machines()
            .iter()
            .filter(|(_, machine)| !machine.is_claimed && machine.process.is_some())
            .map(|(name, _)| name.clone())
            .collect();
        let name = random.pick(&free)?.clone();
        self.claim_named(&name)
    }

    /// Claims this machine, unless it is claimed.
    pub fn claim_named(&self, name: &str) -> Option<ClaimedMachine> {
        let is_free = self.with_machine(name, |machine| !std::mem::replace(&mut machine.is_claimed, true));
        is_free?.then(|| ClaimedMachine { sim: self.clone(), name: name.to_owned() })
    }

    /// Sets up a machine that is off. It may get the name and the address of a removed one.
    pub fn add_machine(&self) -> String {
        let mut machines = self.machines();
        let number =
            machines.keys().filter_map(|name| name.get(1..)?.parse::<u64>().ok()).max().unwrap_or(0) + 1;
        let name = format!("{}{number}", self.letter());
        let disk = Disk::new(self.random(&format!("disk of {name}")));
        // A process's random bits follow from its name and number. So the numbering continues, or lease ids would repeat.
        let starts = lock(&self.inner.starts_of_removed).remove(&name).unwrap_or(0);
        machines.insert(name.clone(), Machine { starts, ..Machine::new(&name, disk) });
        name
    }

    /// Removes a machine that is off from the run.
    pub fn remove_machine(&self, name: &str) {
        let removed = self.machines().remove(name);
        if let Some(machine) = removed {
            self.counts().add_disk(machine.disk.counts());
            lock(&self.inner.starts_of_removed).insert(machine.name, machine.starts);
        }
    }

    /// Starts the node of a machine that has no process.
    pub fn start(&self, name: &str, founding: Founding) {
        // The process begins at the thread's wall clock, which stands still while the network is silent.
        crate::clock::show(self.began());
        let (entering, ending) = (self.clone(), self.clone());
        let (entering_name, ending_name) = (name.to_owned(), name.to_owned());
        self.with_machine(name, |machine| {
            if machine.process.is_some() {
                return;
            }
            let number = machine.starts + 1;
            machine.start(
                self.plan(),
                self.network(),
                founding,
                move |replica| entering.entered(&entering_name, replica.clone()),
                move |ended| {
                    // The process has ended, so this task runs outside of it.
                    tokio::spawn(async move { ending.ended(&ending_name, number, Some(ended)).await });
                },
            );
            self.trace().tell(name, || format!("process {number} starts"));
        });
    }

    /// Kills the node of a machine, if it lives.
    pub fn kill(&self, name: &str, death: Death) {
        let leaving = if death == Death::Process { HostEnd::Process } else { HostEnd::Machine };
        self.network().detach_host(name, leaving);
        self.with_machine(name, |machine| {
            let lost = match death {
                Death::Process => {
                    machine.disk.cut();
                    String::new()
                }
                Death::Machine(loss) => machine.disk.lose_power(loss),
            };
            if let Some(node) = machine.process.take() {
                node.process.kill();
                node.forget();
            }
            self.trace().tell(name, || format!("dies: {death:?}. {lost}"));
        });
    }

    /// Asks the node of a machine to stop in good order, and waits as long as a supervisor does.
    pub async fn stop(&self, name: &str) {
        const STOPS_WITHIN: Duration = Duration::from_secs(30);
        let Some(Some(node)) = self.with_machine(name, |machine| machine.process.clone()) else { return };
        self.trace().tell(name, || "is asked to stop".to_owned());
        node.ask_to_stop();
        let end = Instant::now() + STOPS_WITHIN;
        while !node.process.is_killed() && Instant::now() < end {
            sleep(Duration::from_millis(20)).await;
        }
        if !node.process.is_killed() {
            self.kill(name, Death::Process);
        }
    }

    /// Handles a process that ended by itself. Without `ended` it was a panic.
    pub(super) async fn ended(&self, name: &str, number: u64, ended: Option<NodeEnd>) {
        let is_it = |machine: &mut Machine| {
            let is_it = machine.process.as_ref().is_some_and(|node| node.number == number);
            (is_it, machine.may_end)
        };
        let Some((true, is_excused)) = self.with_machine(name, is_it) else { return };
        self.trace().tell(name, || format!("process {number} ended: {ended:?}"));
        if ended != Some(NodeEnd::Stopped) && !is_excused {
            self.broken("node_lives", || {
                format!("{name} ended by itself, though nothing ails it: {ended:?}")
            });
        }
        self.kill(name, Death::Process);
        sleep(AGAIN_AFTER).await;
        let wants_start = |machine: &mut Machine| machine.process.is_none() && !machine.is_claimed;
        if self.with_machine(name, wants_start) == Some(true) {
            self.start(name, Founding::WhenAsked);
        }
    }

    /// Ends all cuts and slow routes, and starts every dead node.
    pub(super) async fn heal(&self) {
        self.network().mend_all();
        for name in self.names() {
            self.with_machine(&name, |machine| {
                machine.disk.set_failing(false);
                machine.disk.set_failing_reads(0);
                machine.disk.set_hanging(false);
                machine.disk.set_room(None);
                machine.disk.set_sync_time(None);
                (machine.rate_ppm, machine.slew_ppm) = (0, 0);
                if let Some(node) = &machine.process {
                    node.process.set_rate(0);
                    node.process.set_slew(0);
                    node.process.resume();
                }
            });
        }
        // A change that is under way finishes first.
        drop(self.changing().await);
        for name in self.names() {
            if self.with_machine(&name, |machine| machine.process.is_none()) == Some(true) {
                self.start(&name, Founding::WhenAsked);
            }
        }
    }
}
