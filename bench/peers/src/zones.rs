//! Three zones on one machine: a network namespace and a share of the processors for each node, and a delay between them.
//!
//! The callers are in this program's own namespace, which has a veth pair to each zone. It routes what one zone sends to
//! another through the relay, so the callers reach each node without delay.
//!
//! The namespaces have no names and end with this program. The machine's own network isn't changed.

mod probe;
mod relay;
mod share;

pub(crate) use probe::{RelayFigures, Watch};

use anyhow::{Context, ensure};
use probe::Probe;
use relay::Relay;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use share::Shares;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Read;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Is set when this program has been started again in a network namespace of its own.
const HAS_OWN_NETWORK: &str = "BENCH_PEERS_HAS_OWN_NETWORK";
/// Large enough that one write is one packet, as the processor sees it when a network card does the segmentation.
const MTU: usize = 65_000;
/// The table of routes for what comes from a zone.
const FROM_ZONES: u32 = 100;

/// Starts this program again in a network namespace of its own, and returns only there.
pub(crate) fn leave_the_machines_network() -> anyhow::Result<()> {
    if std::env::var_os(HAS_OWN_NETWORK).is_none() {
        ensure!(rustix::process::geteuid().is_root(), "zones are network namespaces: run this as root");
        let mut again = Command::new("unshare");
        again.arg("--net").arg(std::env::current_exe()?).args(std::env::args_os().skip(1));
        return Err(again.env(HAS_OWN_NETWORK, "1").exec()).context("start unshare");
    }
    // Packets from the relay arrive on another interface than the route to their sender, so reverse-path filtering must be off.
    for (setting, value) in
        [("ip_forward", "1"), ("conf/all/rp_filter", "0"), ("conf/default/rp_filter", "0")]
    {
        fs::write(format!("/proc/sys/net/ipv4/{setting}"), value)
            .with_context(|| format!("set {setting}"))?;
    }
    run("ip link set lo up")?;
    (0..3).try_for_each(|node| run(&format!("ip rule add iif zone{node} table {FROM_ZONES}")))
}

/// Three zones. Dropping this removes them.
pub(crate) struct Zones {
    zones: Vec<Zone>,
    relay: Relay,
    probe: Probe,
    shares: Shares,
}

impl Zones {
    /// Makes them, with this round trip between any two while nothing else runs, and this share of a core for each.
    pub(crate) fn make(round_trip_ms: f64, share: f64) -> anyhow::Result<Self> {
        let shares = Shares::make(share)?;
        let zones = (0..3).map(Zone::make).collect::<anyhow::Result<Vec<_>>>()?;
        let relay = Relay::start()?;
        run(&format!("ip link set {} mtu {MTU} txqueuelen 10000 up", relay::DEVICE))?;
        run(&format!("ip route add default dev {} table {FROM_ZONES}", relay::DEVICE))?;
        let probe = Probe::between([zones[0].socket()?, zones[1].socket()?])?;
        probe.adjust(&relay, Duration::from_secs_f64(round_trip_ms / 1_000.0))?;
        Ok(Self { zones, relay, probe, shares })
    }

    /// The address of a node, from 0.
    pub(crate) fn address(node: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, node as u8, 2)
    }

    /// The words before a node's program that run it in its zone. The program ends with the thread that starts it.
    pub(crate) fn wrapper(&self, node: usize) -> Vec<OsString> {
        let mut command = self.shares.command(node);
        command.args(["nsenter", &format!("--net={}", self.zones[node].namespace())]);
        command.args(["setpriv", "--pdeathsig", "KILL"]);
        [command.get_program()].into_iter().chain(command.get_args()).map(Into::into).collect()
    }

    /// Begins to measure the round trip and what the relay costs.
    pub(crate) fn watch(&self) -> anyhow::Result<Watch> {
        self.probe.watch(&self.relay)
    }
}

/// One network namespace.
struct Zone {
    node: usize,
    /// Keeps the namespace, and ends when its input is closed.
    holder: Child,
}

impl Zone {
    fn make(node: usize) -> anyhow::Result<Self> {
        let mut holder = Command::new("unshare");
        holder.args(["--net", "sh", "-c", "echo; exec cat"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut zone = Self { node, holder: holder.spawn().context("start unshare")? };
        let mut said = zone.holder.stdout.take().context("unshare has no output")?;
        said.read_exact(&mut [0]).context("wait for a network namespace")?;

        let (inside, outside) = (Zones::address(node), Ipv4Addr::new(10, 77, node as u8, 1));
        run(&format!(
            "ip link add zone{node} mtu {MTU} type veth peer name eth0 mtu {MTU} netns {}",
            zone.holder.id()
        ))?;
        run(&format!("ip address add {outside}/24 dev zone{node}"))?;
        run(&format!("ip link set zone{node} up"))?;
        let address = format!("address add {inside}/24 dev eth0");
        for words in
            ["link set lo up", &address, "link set eth0 up", &format!("route add default via {outside}")]
        {
            run(&format!("nsenter --net={} ip {words}", zone.namespace()))?;
        }
        Ok(zone)
    }

    fn namespace(&self) -> String {
        format!("/proc/{}/ns/net", self.holder.id())
    }

    /// A socket in the zone. It stays there, whichever thread uses it.
    fn socket(&self) -> anyhow::Result<UdpSocket> {
        let (namespace, address) =
            (File::open(self.namespace()).context("open a namespace")?, Zones::address(self.node));
        joined(std::thread::spawn(move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
                .context("enter a namespace")?;
            UdpSocket::bind((address, 0)).context("make a socket in a zone")
        }))
    }
}

impl Drop for Zone {
    fn drop(&mut self) {
        // The kernel would remove the veth pair only some time later, and the next zones use the same names.
        let _ = run(&format!("ip link delete zone{}", self.node));
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

fn joined<T>(thread: std::thread::JoinHandle<anyhow::Result<T>>) -> anyhow::Result<T> {
    thread.join().map_err(|_| anyhow::anyhow!("a thread panicked"))?
}

/// Lets this thread run before the servers and the callers, and wake on time: a network doesn't wait for a processor.
fn run_first() -> anyhow::Result<()> {
    run(&format!("chrt --fifo --pid 1 {}", rustix::thread::gettid().as_raw_nonzero()))
}

/// Runs a command, none of whose words has a space.
fn run(line: &str) -> anyhow::Result<()> {
    let (program, arguments) = line.split_once(' ').unwrap_or((line, ""));
    let output = Command::new(program)
        .args(arguments.split(' '))
        .output()
        .with_context(|| format!("start {program}"))?;
    ensure!(output.status.success(), "`{line}`: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
