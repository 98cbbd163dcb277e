//! Sends the steps of an import to the cluster.

use super::args::ImportArgs;
use super::old_server::OldContents;
use crate::commands::token_floor;
use crate::exit::Failure;
use crate::output::Output;
use kunci_api::wire::import::{
    ArrivalsBody, ArrivalsRequest, EarlierImport, ImportBody, ImportItem, ImportMemo, ImportPhase,
    ImportRequest, ImportStep,
};
use kunci_client::unstable::wire::Calls;
use kunci_compat::import::IMPORT_RECORDS_MAX;
use kunci_process::{now, since};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::runtime::Handle;

/// A batch ends at this many bytes of names and values, so that its JSON stays below a node's limit of 1 MiB.
const BATCH_BYTES: usize = 256 << 10;
/// An older request may have come during an import that was aborted since.
const WAITING_WITHIN_MS: u64 = 30_000;
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// What the nodes know of earlier attempts and of other imports.
#[derive(Default)]
pub(super) struct ImportHistory {
    pub(super) memo: ImportMemo,
    /// Whether a client has lately come to kunci for the closed names.
    pub(super) has_clients: bool,
    pub(super) earlier_imports: Vec<EarlierImport>,
    pub(super) unfinished_import: Option<String>,
}

impl ImportHistory {
    /// A prefix of a finished import whose programs a switch back may move too.
    pub(super) fn earlier_prefix(&self) -> Option<String> {
        let known = self.earlier_imports.first().map(|earlier| earlier.prefix.clone());
        known.or_else(|| self.memo.earlier_prefix.clone())
    }
}

pub(super) struct ImportSteps {
    calls: Calls,
    check: ImportRequest,
}

impl ImportSteps {
    pub(super) fn new(args: &ImportArgs, databases: &BTreeSet<u8>) -> Result<Self, Failure> {
        let prefixes = databases
            .iter()
            .flat_map(|database| args.prefixes().into_iter().map(|prefix| in_database(*database, &prefix)))
            .collect();
        let check = ImportRequest {
            system: args.system,
            prefixes,
            step: ImportStep::Check,
            again: args.again,
            run: 0,
            items: Vec::new(),
        };
        Ok(Self { calls: args.ask.calls(args.retry.retry_timeout)?, check })
    }

    pub(super) fn check(&self) -> Result<ImportBody, Failure> {
        self.send(ImportStep::Check, 0, &[])
    }

    pub(super) fn begin(&self) -> Result<ImportBody, Failure> {
        self.send(ImportStep::Begin, 0, &[])
    }

    /// Begins a new run of an unfinished import, and leaves a finished one as it is.
    pub(super) fn take_over(&self) -> Result<ImportBody, Failure> {
        self.post(&ImportRequest { step: ImportStep::Begin, again: false, ..self.check.clone() })
    }

    /// What the nodes have seen of the clients.
    pub(super) fn arrivals(&self) -> Result<ArrivalsBody, Failure> {
        self.survey(None)
    }

    pub(super) fn survey_of_nodes(&self) -> Result<ImportHistory, Failure> {
        let mut history = ImportHistory::default();
        for node in self.arrivals()?.nodes {
            if !node.memo.old_server.is_empty() {
                history.memo = node.memo;
            }
            history.has_clients |=
                node.accepted.iter().any(|one| one.ms_ago < WAITING_WITHIN_MS) || !node.connected.is_empty();
            history.earlier_imports.extend(node.earlier_imports);
            history.unfinished_import = history.unfinished_import.or(node.unfinished_import);
        }
        Ok(history)
    }

    /// How far the import has come, whatever `--again` says.
    pub(super) fn state(&self) -> Result<ImportBody, Failure> {
        self.post(&ImportRequest { again: false, ..self.check.clone() })
    }

    /// Leaves a memo with the nodes.
    pub(super) fn remember(&self, memo: ImportMemo) -> Result<(), Failure> {
        self.survey(Some(memo)).map(drop)
    }

    fn survey(&self, memo: Option<ImportMemo>) -> Result<ArrivalsBody, Failure> {
        let request =
            ArrivalsRequest { system: self.check.system, prefixes: self.check.prefixes.clone(), memo };
        Ok(Handle::current().block_on(self.calls.post("/cluster/import/arrivals", &request))?)
    }

    pub(super) fn abort(&self) -> Result<ImportBody, Failure> {
        self.send(ImportStep::Abort, 0, &[])
    }

    pub(super) fn finish(&self, run: u64) -> Result<ImportBody, Failure> {
        self.send(ImportStep::Finish, run, &[])
    }

    /// Raises the tokens, and copies.
    pub(super) fn copy(
        &self,
        contents: &OldContents,
        begun: &ImportBody,
        output: &Output,
    ) -> Result<(), Failure> {
        if contents.token_floor > 0 {
            Handle::current().block_on(token_floor::raise(&self.calls, contents.token_floor))?;
        }
        let (mut copied, mut told_at, count) = (0, now(), contents.items.len());
        while copied < count {
            let batch = first_batch(&contents.items[copied..]);
            self.send(ImportStep::Copy, begun.run, batch)?;
            copied += batch.len();
            if since(told_at) >= PROGRESS_EVERY {
                output.message(&format!("    {copied} of {count}"));
                told_at = now();
            }
        }
        let fits = |item: &&ImportItem| matches!(item, ImportItem::Lease(lease) if lease.ttl_ms <= begun.room.ttl_ms);
        let leases: Vec<_> = contents
            .idle_leases
            .iter()
            .filter(fits)
            .take(begun.room.sessions as usize / 4)
            .cloned()
            .collect();
        for batch in leases.chunks(IMPORT_RECORDS_MAX) {
            if let Err(failure) = self.send(ImportStep::Copy, begun.run, batch) {
                output.message(&format!("    some leases without keys aren't copied: {failure}"));
            }
        }
        Ok(())
    }

    fn send(&self, step: ImportStep, run: u64, items: &[ImportItem]) -> Result<ImportBody, Failure> {
        self.post(&ImportRequest { step, run, items: items.to_vec(), ..self.check.clone() })
    }

    /// Repeats a step while it deletes an earlier copy.
    fn post(&self, request: &ImportRequest) -> Result<ImportBody, Failure> {
        loop {
            let body: ImportBody = Handle::current().block_on(self.calls.post("/cluster/import", request))?;
            if body.phase != ImportPhase::Deleting || request.step == ImportStep::Check {
                return Ok(body);
            }
        }
    }
}

/// A prefix of a Redis database, as kunci names it.
pub(super) fn in_database(database: u8, prefix: &str) -> String {
    if database == 0 { prefix.to_owned() } else { format!("db{database}/{prefix}") }
}

fn first_batch(items: &[ImportItem]) -> &[ImportItem] {
    let (mut count, mut bytes) = (0, 0);
    while let Some(item) = items.get(count).filter(|_| count < IMPORT_RECORDS_MAX && bytes < BATCH_BYTES) {
        count += 1;
        bytes += match item {
            ImportItem::Redis(key) => key.parts.iter().chain([&key.key]).map(|part| part.0.len() + 4).sum(),
            ImportItem::Etcd(key) => key.key.0.len() + key.value.0.len(),
            ImportItem::Lease(_) => 0,
            ImportItem::Znode(znode) => znode.path.len() + znode.data.0.len() + znode.acl.0.len(),
        };
    }
    &items[..count]
}
