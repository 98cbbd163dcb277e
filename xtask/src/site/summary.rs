//! The site's table of contents.
//!
//! Owns: which pages the site has, and that none of `docs/` is left out. Never: reads a file.

use super::Texts;
use crate::links::resolve;
use anyhow::Context;
use std::fmt;

const SUMMARY: &str = "docs/SUMMARY.md";
/// This page lists the decisions already, so the summary doesn't repeat them.
const DECISIONS: &str = "docs/decisions/README.md";

/// The lines of `SUMMARY.md`, with paths from the root of the repository.
pub(super) struct Summary(Vec<SummaryLine>);

enum SummaryLine {
    /// `lead` is what stands before the link: its indentation and its dash.
    Chapter {
        lead: String,
        title: String,
        path: String,
    },
    Other(String),
}

impl Summary {
    /// Reads the summary, and adds the decisions.
    pub(super) fn read(texts: &Texts) -> anyhow::Result<Self> {
        let lines = |page: &'static str| {
            let text = texts.get(page).with_context(|| format!("no {page}"))?;
            anyhow::Ok(text.lines().map(move |line| SummaryLine::parse(page, line)))
        };
        let mut summary = Self(lines(SUMMARY)?.collect());
        for line in lines(DECISIONS)? {
            if let SummaryLine::Chapter { lead, title, path } = line
                && lead.starts_with(|first: char| first.is_ascii_digit())
            {
                summary.add_below(DECISIONS, &format!("{lead}{title}"), &path)?;
            }
        }
        Ok(summary)
    }

    /// Adds a chapter as the last one below `parent`.
    pub(super) fn add_below(&mut self, parent: &str, title: &str, path: &str) -> anyhow::Result<()> {
        let found = self.0.iter().enumerate().find_map(|(at, line)| match line {
            SummaryLine::Chapter { lead, path, .. } if path == parent => Some((at, format!("  {lead}"))),
            _ => None,
        });
        let (at, lead) = found.with_context(|| format!("{SUMMARY} doesn't list {parent}"))?;
        let is_below = |line: &&SummaryLine| matches!(line, SummaryLine::Chapter { lead: own, .. } if own.len() >= lead.len());
        let end = at + 1 + self.0[at + 1..].iter().take_while(is_below).count();
        self.0.insert(end, SummaryLine::Chapter { lead, title: title.to_owned(), path: path.to_owned() });
        Ok(())
    }

    /// The path of each chapter.
    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|line| match line {
            SummaryLine::Chapter { path, .. } => Some(path.as_str()),
            SummaryLine::Other(_) => None,
        })
    }

    /// Chapters without a file, and pages of `docs/` that are no chapter.
    pub(super) fn faults(&self, texts: &Texts) -> Vec<String> {
        let absent = self.paths().filter(|path| !texts.contains_key(*path));
        let absent = absent.map(|path| format!("{path} is listed, and doesn't exist"));
        let pages = texts.keys().filter(|path| path.starts_with("docs/") && path.ends_with(".md"));
        let unlisted = pages.filter(|page| *page != SUMMARY && !self.paths().any(|path| path == *page));
        let unlisted = unlisted.map(|page| {
            let list = if page.starts_with("docs/decisions/") { DECISIONS } else { SUMMARY };
            format!("{page} isn't listed: add it to {list}")
        });
        absent.chain(unlisted).collect()
    }
}

impl SummaryLine {
    fn parse(page: &str, line: &str) -> Self {
        let chapter = || {
            let (lead, link) = line.split_once('[')?;
            let (title, rest) = link.split_once("](")?;
            let path = resolve(page, rest.split_once(')')?.0)?;
            Some(Self::Chapter { lead: lead.to_owned(), title: title.to_owned(), path })
        };
        chapter().unwrap_or_else(|| Self::Other(line.to_owned()))
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|line| match line {
            SummaryLine::Chapter { lead, title, path } => {
                writeln!(f, "{lead}[{}]({path})", title.replace(". ", "\\. "))
            }
            SummaryLine::Other(text) => writeln!(f, "{text}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::texts;
    use super::*;

    const LISTS: [(&str, &str); 2] = [
        (SUMMARY, "[kunci](../README.md)\n# Part\n- [Why](decisions/README.md)\n- [Time](time.md)\n"),
        (DECISIONS, "See [time](../time.md).\n1. [One](1.md)\n2. [Two](2.md)\n"),
    ];

    #[test]
    fn paths_begin_at_the_root_and_decisions_stand_below_their_list_in_order() {
        assert_eq!(
            Summary::read(&texts(&LISTS)).unwrap().to_string(),
            "[kunci](README.md)\n# Part\n- [Why](docs/decisions/README.md)\n  - [1\\. One](docs/decisions/1.md)\n  \
             - [2\\. Two](docs/decisions/2.md)\n- [Time](docs/time.md)\n"
        );
    }

    #[test]
    fn a_page_that_is_not_listed_and_a_chapter_without_a_file_are_faults() {
        let pages =
            ["README.md", "docs/decisions/1.md", "docs/decisions/2.md", "docs/decisions/3.md", "docs/a/b.md"];
        let texts = texts(&[&LISTS[..], &pages.map(|path| (path, ""))].concat());

        assert_eq!(
            Summary::read(&texts).unwrap().faults(&texts),
            [
                "docs/time.md is listed, and doesn't exist",
                "docs/a/b.md isn't listed: add it to docs/SUMMARY.md",
                "docs/decisions/3.md isn't listed: add it to docs/decisions/README.md"
            ]
        );
    }
}
