//! Random histories that fork, and are merged again. The reference model knows no merge, and only helps to pick commands.

use crate::reference::model::Reference;
use crate::reference::model::fixture::Fixture;
use crate::reference::model::history::{History, histories};
use crate::reference::{beginning, config, entry, restored};
use kunci_core::LockTable;
use kunci_core::command::{Command, Entry, RaiseRevision};
use kunci_types::Revision;
use proptest::prelude::*;

type Side = (LockTable, Reference, Fixture);

/// Raises the revision to the start of a block of 2^30 tokens, and runs a history there. The history's own raises are dropped, so
/// that it stays in the block.
fn live_in(block: u64, (mut table, mut reference, mut fixture): Side, history: History) -> Side {
    let floor = Revision::new(block << 30).unwrap();
    let first = Entry::new(table.now(), vec![Command::RaiseRevision(RaiseRevision { floor })]);
    reference.apply(&first);
    table.apply(&first);
    for (time, steps, _) in history {
        let mut entry = entry(&time, steps, &mut fixture, &table, &reference);
        entry.commands.retain(|command| !matches!(command, Command::RaiseRevision(_)));
        reference.apply(&entry);
        table.apply(&entry);
    }
    (table, reference, fixture)
}

proptest! {
    #![proptest_config(config(300))]

    #[test]
    fn a_merge_keeps_every_invariant_and_is_the_same_on_every_replica(
        (common, own, theirs) in (histories(), histories(), histories()),
        (own_block, their_block) in prop_oneof![Just((2, 3)), Just((3, 2))],
    ) {
        let common = live_in(1, beginning(), common);
        let (other, ..) = live_in(their_block, common.clone(), theirs);
        let (mut table, ..) = live_in(4, live_in(own_block, common, own), History::new());

        for part in other.snapshot().merges().chain(other.snapshot().merges()) {
            let (entry, mut replica) = (Entry::new(table.now(), vec![Command::Merge(part)]), restored(&table));
            prop_assert_eq!(Entry::decode(&entry.encode()), Ok(entry.clone()));
            prop_assert_eq!(table.apply(&entry), replica.apply(&entry));
            table.check();
        }

        // Without further commands, every lease, wait and record must end.
        while let Some(next) = table.next_deadline() {
            table.apply(&Entry::new(next, Vec::new()));
        }
        prop_assert_eq!((table.request_count(), table.held_count()), (0, 0));
    }
}
