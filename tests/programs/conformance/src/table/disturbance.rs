//! Reads the disturbances, which are the rows of the table, from `tests/root/holders/disturbances/*.txt`.

use super::holder::HolderKind;
use super::judge::BrokenPromise;
use super::parse_files;
use crate::nodes::ClusterOptions;
use anyhow::{Context, bail, ensure};
use std::collections::BTreeSet;

/// Something that happens to a holder, as steps that work for every holder.
#[derive(Clone, Default)]
pub(super) struct Disturbance {
    pub(super) name: String,
    /// What a holder must have: all words of one of these lists, if there are any.
    needs: Vec<Vec<String>>,
    /// What a holder must have for this to be in every CI run.
    quick: Option<Vec<String>>,
    pub(super) cluster: ClusterOptions,
    /// The failures that the judge has to find in a control.
    breaks: BTreeSet<String>,
    pub(super) steps: Vec<String>,
}

pub(super) fn read_all() -> anyhow::Result<Vec<Disturbance>> {
    read_directory("tests/root/holders/disturbances")
}

pub(super) fn read_directory(directory: &str) -> anyhow::Result<Vec<Disturbance>> {
    parse_files(directory, "txt", |_, text| {
        let mut rows = Vec::new();
        for block in format!("\n{text}").split("\n== ").skip(1) {
            let lists: Vec<_> = block.lines().filter_map(|line| line.strip_prefix("each ")).collect();
            for list in if lists.is_empty() { vec![""] } else { lists } {
                let (values, needs) = list.split_once(" for ").unzip();
                let block = needs.map_or(block.to_owned(), |needs| format!("{block}\nfor {needs}"));
                for value in values.unwrap_or(list).split(' ') {
                    rows.push(Disturbance::parse(&block.replace("{each}", value))?);
                }
            }
        }
        Ok(rows)
    })
}

impl Disturbance {
    fn parse(block: &str) -> anyhow::Result<Self> {
        let mut lines = block.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let mut row =
            Self { name: lines.next().context("a disturbance has no name")?.to_owned(), ..Self::default() };
        row.cluster.is_single = true;
        let owned = |words: &[&str]| words.iter().map(ToString::to_string).collect();
        for line in lines {
            match &line.split(' ').collect::<Vec<_>>()[..] {
                ["each", ..] => {}
                ["breaks", failure @ ..] => row.breaks.extend([failure.join(" ")]),
                ["for", needs @ ..] => row.needs.push(owned(needs)),
                ["quick", needs @ ..] => row.quick = Some(owned(needs)),
                ["cluster", "three"] => row.cluster.is_single = false,
                ["cluster", "cells"] => (row.cluster.is_single, row.cluster.has_cells) = (false, true),
                ["cluster", "access"] => row.cluster.requires_access = true,
                ["cluster", "false-time"] => row.cluster.has_false_time = true,
                ["cluster", ..] => bail!("found `{line}`, expected three, cells, access or false-time"),
                _ => row.steps.push(line.to_owned()),
            }
        }
        row.cluster.has_default_timeouts = row.has_step("pause-node ");
        Ok(row)
    }

    pub(super) fn applies_to(&self, holder: &HolderKind) -> bool {
        (self.needs.is_empty() || self.needs.iter().any(|needs| holder.has_all(needs)))
            && holder.only.as_ref().is_none_or(|only| only.iter().any(|start| self.name.starts_with(start)))
    }

    /// Whether one of its steps has this text in it.
    pub(super) fn has_step(&self, text: &str) -> bool {
        self.steps.iter().any(|step| step.contains(text))
    }

    pub(super) fn is_control(&self) -> bool {
        !self.breaks.is_empty()
    }

    /// Fails unless the judge has found exactly the failures of this control.
    pub(super) fn check_control<'a>(
        &self,
        broken: impl Iterator<Item = &'a BrokenPromise>,
    ) -> anyhow::Result<()> {
        let found: BTreeSet<_> = broken.map(BrokenPromise::name).collect();
        ensure!(found == self.breaks, "the judge found {found:?}, expected {:?}", self.breaks);
        Ok(())
    }

    pub(super) fn is_quick_for(&self, holder: &HolderKind) -> bool {
        self.quick.as_ref().is_some_and(|needs| holder.has_all(needs))
    }
}
