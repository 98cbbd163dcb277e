//! `kunci elect`: takes part in a leader election on behalf of a program in any language.

mod answers;
mod args;
mod campaign;
mod checks;
mod connections;
mod help;
mod interrupts;

pub(crate) use args::ElectArgs;

use crate::cluster::environment;
use crate::exit::{Exit, Failure};
use crate::output::Output;
use crate::text::names;
use campaign::Campaign;
use interrupts::Interrupts;
use kunci_supervision::Environment;
use kunci_supervision::elect::{HealthCheck, HookLeftovers, NotStopped, Shell, Sidecar, Standing};
use kunci_supervision::grace::GraceSettings;
use kunci_supervision::release::UnusedLock;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::time::sleep;

/// How long a request is repeated while no node answers. An acquire that is in the queue goes on through every outage.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before a former leader campaigns again, so that a hook that always fails doesn't run in a tight loop.
const PAUSE: Duration = Duration::from_secs(1);

/// Campaigns, leads, and campaigns again, until a signal asks it to stop.
pub(crate) async fn run(args: &ElectArgs, output: &Output) -> Result<Exit, Failure> {
    let settings =
        GraceSettings::new(args.ttl, args.grace).map_err(|error| Failure::usage(error.to_string()))?;
    let standing = Arc::new(Standing::new(names::resource(&args.resource)?, settings));
    let target = args.cluster.target()?.for_locks(args.best_effort);
    checks::hooks(args, output)?;
    // A guardian ends a session when its descendants are gone, but a leader's work needn't be one of them.
    let client = target.client_from(target.builder()?.sessions(false), RETRY_TIMEOUT)?;
    let health = HealthCheck::new(args.health.settings());
    let request = args.lease.add_to(client.lock(&args.resource))?.ttl(settings.ttl());
    let campaign = Campaign { client: &client, request, standing: &standing, health: &health, output };

    let (interrupts, serving) =
        Interrupts::catch().map_err(|error| Failure::usage(format!("catch signals: {error}")))?;
    if let Some(address) = args.listen {
        listen(address, &standing, output).await?;
    }
    let sidecar = Sidecar {
        on_gain: args.on_gain.as_deref(),
        on_loss: args.on_loss.as_deref(),
        gain_timeout: args.gain_timeout,
        shell: Shell(interrupts.for_hooks()),
        settings,
        standing: &standing,
        health: &health,
        leftovers: HookLeftovers::default(),
        output,
    };
    let cluster = environment::of_cluster(&target, args.access_token.sharing());
    let follower = environment::without_lock(cluster.clone(), &args.resource);
    let taking_part = async {
        // Exiting wouldn't stop earlier work either, and a hook such as `kill $(cat pid)` fails whenever nothing runs.
        if args.stop_first != Some(false)
            && let Err(NotStopped) = sidecar.stop_earlier_work(&follower).await
            && args.stop_first == Some(true)
        {
            return Ok(Exit::Lost);
        }
        tokio::select! {
            biased;
            ended = take_turns(&args.resource, &cluster, &campaign, &sidecar, &interrupts) => ended,
            never = health.run(sidecar.shell, &follower, output) => match never {},
        }
    };
    let ended = tokio::select! {
        biased;
        never = interrupts.listen(serving, output) => match never {},
        ended = taking_part => ended,
    };
    // Closing takes the request out of the queue, or releases the lock if it was already granted.
    client.close().await;
    ended
}

async fn take_turns(
    resource: &str,
    cluster: &Environment,
    campaign: &Campaign<'_>,
    sidecar: &Sidecar<'_>,
    interrupts: &Interrupts,
) -> Result<Exit, Failure> {
    while let Some(won) = interrupts.obey_during(campaign.win()).await {
        let lock = UnusedLock::new(campaign.client.clone(), won?);
        let environment = environment::of_lock(cluster.clone(), lock.held(), resource);
        if let Err(NotStopped) = sidecar.lead(lock, &environment, interrupts.until_asked()).await {
            return Ok(Exit::Lost);
        }
        interrupts.obey_during(sleep(PAUSE)).await;
    }
    Ok(if sidecar.leftovers.may_work() { Exit::Lost } else { interrupts.exit().unwrap_or(Exit::Done) })
}

/// Answers HTTP at this address for the rest of the process's life.
async fn listen(address: SocketAddr, standing: &Arc<Standing>, output: &Output) -> Result<(), Failure> {
    let failed = |error| {
        Failure::new(
            Exit::Refused,
            format!("listen at {address}: {error}; name another address with --listen"),
        )
    };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    tokio::spawn(connections::serve(listener, answers::LeaderPaths::new(Arc::clone(standing), address)));
    output.message(&format!("serving at http://{address}/leader"));
    Ok(())
}
