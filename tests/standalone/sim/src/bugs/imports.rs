//! Injected bugs in imports, and in the raise of the tokens.

use super::InjectedBug;
use crate::plan::Plan;
use kunci_core::LockTable;
use kunci_core::command::{Command, Entry};
use kunci_core::import::{CopiedRecord, EarlierImports, ImportAction, ImportCommand, ImportState};
use kunci_core::injected::{Bug, inject};
use kunci_core::key::{KeyLife, Put};
use kunci_core::reply::AppliedEntry;
use kunci_replica::injected::{self, Injected};
use kunci_types::{KeyValue, Ttl};
use std::rc::Rc;
use std::time::Duration;

pub(super) static ALL: &[InjectedBug] = &[
    InjectedBug {
        name: "partial_import_served",
        what: "clients see the keys of an unfinished import",
        breaks: &["import_unseen"],
        aim: of_keys,
        begin: || inject(Bug::PartialImportServed),
    },
    InjectedBug {
        name: "partial_tree_served",
        what: "clients see the znodes of an unfinished import",
        breaks: &["import_unseen"],
        aim: of_znodes,
        begin: || inject(Bug::PartialImportServed),
    },
    InjectedBug {
        name: "abort_keeps_copy",
        what: "an aborted import opens its names with what it has copied",
        breaks: &["import_unseen"],
        aim: of_keys,
        begin: || {
            change_steps(|table, step| {
                let state = table.check_import(&step.names, EarlierImports::Count);
                if let (ImportAction::Abort, Ok(ImportState::Running(run))) = (&step.action, state) {
                    step.action = ImportAction::Finish(run);
                }
            });
        },
    },
    InjectedBug {
        name: "one_key_per_revision",
        what: "of the etcd keys that one transaction has created, a batch copies only the first",
        breaks: &["import_whole"],
        aim: of_keys,
        begin: || {
            change_records(|records| {
                records.dedup_by(|next, first| {
                    use CopiedRecord::EtcdKey;
                    matches!((next, first), (EtcdKey { token, .. }, EtcdKey { token: other, .. }) if token == other)
                });
            });
        },
    },
    InjectedBug {
        name: "imported_sequence_lost",
        what: "an imported znode numbers its children from 0",
        breaks: &["import_counts_on"],
        aim: of_znodes,
        begin: || {
            change_each_record(|record| {
                if let CopiedRecord::Znode { sequence, .. } = record {
                    *sequence = 0;
                }
            });
        },
    },
    InjectedBug {
        name: "imported_counter_lost",
        what: "an imported counter begins at 0",
        breaks: &["import_counts_on"],
        aim: of_keys,
        begin: || {
            change_each_record(|record| {
                if let CopiedRecord::Key(Put { value, life: KeyLife::Endless, .. }) = record {
                    *value = KeyValue::from_log(value.form(), b"0").with_tag(value.tag());
                }
            });
        },
    },
    InjectedBug {
        name: "imported_lock_ends_early",
        what: "an imported lock gets a quarter of its remaining time",
        breaks: &["import_one_holder"],
        aim: of_keys,
        begin: || {
            change_each_record(|record| {
                if let CopiedRecord::Key(Put { life: KeyLife::For(ttl), .. })
                | CopiedRecord::EtcdKey { session: Some((_, ttl)), .. } = record
                {
                    *ttl = Ttl::from_ms(ttl.as_ms() / 4);
                }
            });
        },
    },
    InjectedBug {
        name: "import_forgotten",
        what: "a finished import isn't remembered, so a repeat copies again",
        breaks: &["import_once"],
        aim: of_keys,
        begin: || inject(Bug::ImportForgotten),
    },
    InjectedBug {
        name: "floor_ignored",
        what: "a raise of the tokens is acknowledged, and changes nothing",
        breaks: &["token_floor"],
        aim: of_keys,
        begin: || inject(Bug::FloorIgnored),
    },
];

fn of_keys(plan: &mut Plan) {
    with_imports(plan);
    plan.has_keys = true;
}

fn of_znodes(plan: &mut Plan) {
    with_imports(plan);
    plan.has_znodes = true;
}

/// These bugs need neither faults nor a second node.
fn with_imports(plan: &mut Plan) {
    (plan.imports, plan.nodes, plan.requires_access) = (true, 1, false);
    plan.fault_every = Duration::from_secs(10);
}

/// Changes each step of an import before a table applies it.
struct ChangedSteps<F>(F);

impl<F: Fn(&LockTable, &mut ImportCommand)> Injected for ChangedSteps<F> {
    fn apply(&self, table: &mut LockTable, entry: &Entry) -> AppliedEntry {
        let mut entry = entry.clone();
        for command in &mut entry.commands {
            if let Command::Import(step) = command {
                self.0(table, step);
            }
        }
        table.apply(&entry)
    }
}

fn change_steps(change: impl Fn(&LockTable, &mut ImportCommand) + 'static) {
    injected::inject(Rc::new(ChangedSteps(change)));
}

fn change_records(change: impl Fn(&mut Vec<CopiedRecord>) + 'static) {
    change_steps(move |_, step| {
        if let ImportAction::Copy(_, records) = &mut step.action {
            change(records);
        }
    });
}

fn change_each_record(change: fn(&mut CopiedRecord)) {
    change_records(move |records| records.iter_mut().for_each(change));
}
