//! The test of an import and a token floor, which follows the load because its checks count on revisions without gaps.
//!
//! An operator copies a lock and a counter, gives up halfway, and begins again, while leaders lose power. A program reads both keys all
//! the time.

use crate::disk::Loss;
use crate::randomness::Seeded;
use crate::simulation::{Death, Simulation};
use kunci_core::command::{AskKeys, Command, RaiseRevision};
use kunci_core::import::{
    CopiedRecord, EarlierImports, ImportAction, ImportCommand, ImportNames, ImportSource, ImportState,
};
use kunci_core::key::{
    KeyLife, KeyOperation, KeyRange, KeyReply, KeyRequest, KeySelection, KeyView, Put, Transaction,
};
use kunci_core::reply::Reply;
use kunci_replica::Replica;
use kunci_server::node::Founding;
use kunci_types::{KeyValue, Owner, ResourceName, ResourceScope, Revision, Ttl, ValueForm};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PREFIX: &str = "imported/";
const ENDS_WITHIN: Duration = Duration::from_secs(180);
const PAUSE: Duration = Duration::from_millis(100);

struct ImportOperator<'a> {
    sim: &'a Simulation,
    random: Seeded,
    floor: Revision,
}

/// Runs on a quorum cluster that is well.
pub(crate) async fn run_trial(sim: &Simulation) {
    sim.tell(|| "trial: import".to_owned());
    if timeout(ENDS_WITHIN, trial(sim)).await.is_err() {
        sim.broken("l4_serves", || format!("the import has no end within {ENDS_WITHIN:?}"));
    }
}

async fn trial(sim: &Simulation) {
    sim.reset_policy().await;
    let mut random = sim.random("import");
    let floor = Revision::new(random.between(1 << 30, 1 << 31)).unwrap_or(Revision::ZERO);
    let mut operator = ImportOperator { sim, random, floor };
    operator.copy(&["released"]).await;
    let all = || KeySelection::WithoutSession(PREFIX.into());
    let ((), seen) =
        tokio::join!(biased; operator.import(), when_served(sim, KeyOperation::Range(KeyRange::of(all()))));
    if !seen.iter().map(|key| key.name.as_str()).eq(["imported/counter", "imported/lock"]) {
        sim.broken("import_whole", || format!("a program is shown {seen:?}: expected the whole last copy"));
    }
    if let Some(key) = seen.iter().find(|key| key.token.revision() <= floor) {
        sim.broken("token_floor", || format!("{key:?} was created after a raise to {floor}"));
    }
    when_served(sim, KeyOperation::Delete(all())).await;
    operator.import().await;
    if let [key, ..] = &when_served(sim, KeyOperation::Range(KeyRange::of(all()))).await[..] {
        sim.broken("import_once", || format!("a repeated import has brought back {key:?}"));
    }
}

impl ImportOperator<'_> {
    /// A late repeat of a command may begin another run, so this goes on until the import has finished.
    async fn import(&mut self) {
        while let Some(run) = self.copy(&["counter", "lock"]).await {
            if self.step(ImportAction::Finish(run)).await.is_some() {
                return;
            }
        }
    }

    /// Begins a run, raises the tokens, and copies each key by itself. `None` if the import has finished before.
    async fn copy(&mut self, names: &[&str]) -> Option<Revision> {
        let ImportState::Running(run) = self.step(ImportAction::Begin(EarlierImports::Count)).await? else {
            return None;
        };
        self.propose_with_fault(Command::RaiseRevision(RaiseRevision { floor: self.floor })).await;
        for name in names {
            let (name, value) = (
                ResourceName::from_log(&[PREFIX, name].concat()),
                KeyValue::from_log(ValueForm::Plain, b"41"),
            );
            let put = Put { name, value, life: KeyLife::For(Ttl::from_ms(3_600_000)) };
            self.step(ImportAction::Copy(run, vec![CopiedRecord::Key(put)])).await;
        }
        Some(run)
    }

    async fn step(&mut self, action: ImportAction) -> Option<ImportState> {
        let names = ImportNames {
            source: ImportSource::Redis,
            scopes: vec![ResourceScope::Prefix(PREFIX.into())],
            derived: Vec::new(),
        };
        let reply = self.propose_with_fault(Command::Import(ImportCommand { names, action }.into())).await;
        if let Reply::Import(state) = reply { state.ok() } else { None }
    }

    /// Now and then the leader loses power while it commits the command, or just after that.
    async fn propose_with_fault(&mut self, command: Command) -> Reply {
        let (sim, fails, after) =
            (self.sim, self.random.below(4) == 0, Duration::from_millis(self.random.below(20)));
        let fault = async {
            sleep(after).await;
            if let Some(leader) = sim.leader().filter(|_| fails).map(|(name, ..)| name) {
                sim.kill(&leader, Death::Machine(Loss::All));
                sleep(5 * PAUSE).await;
                sim.start(&leader, Founding::WhenAsked);
            }
        };
        tokio::join!(biased; propose(sim, &command), fault).0
    }
}

/// Repeats an operation until it isn't refused, and returns its keys.
async fn when_served(sim: &Simulation, operation: KeyOperation) -> Vec<KeyView> {
    let asked = Transaction {
        owner: Owner::from_log("moved"),
        compares: Vec::new(),
        then: vec![operation],
        otherwise: Vec::new(),
    };
    let command = Command::Keys(AskKeys { caller: None, request: KeyRequest::Transact(asked) });
    loop {
        if let Reply::Keys(Ok(KeyReply::Transacted(outcome))) = propose(sim, &command).await {
            return outcome.results.into_iter().flat_map(|result| result.keys).collect();
        }
        sleep(PAUSE).await;
    }
}

async fn propose(sim: &Simulation, command: &Command) -> Reply {
    loop {
        let command = command.clone();
        if let Some(answer) =
            sim.ask_leader(|replica: Replica| async move { replica.propose(command).await }).await
        {
            return answer.value;
        }
    }
}
