//! Reads the site's table of contents, and checks that no page of `docs/` is left out.

use super::Texts;
use super::resolve;
use anyhow::Context;
use std::fmt;

const SUMMARY: &str = "docs/SUMMARY.md";
/// Every page in this directory must be a chapter.
const DIRECTORY: &str = "docs/";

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
    pub(super) fn read(texts: &Texts) -> anyhow::Result<Self> {
        let text = texts.get(SUMMARY).with_context(|| format!("no {SUMMARY}"))?;
        Ok(Self(text.lines().map(|line| SummaryLine::parse(SUMMARY, line)).collect()))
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

    /// Chapters without a file, and pages in [`DIRECTORY`] that are no chapter.
    pub(super) fn faults(&self, texts: &Texts) -> Vec<String> {
        let absent = self.paths().filter(|path| !texts.contains_key(*path));
        let absent = absent.map(|path| format!("{path} is listed, and doesn't exist"));
        let is_page = |path: &str| path.starts_with(DIRECTORY) && path.ends_with(".md");
        let pages = texts.keys().filter(|path| is_page(path));
        let unlisted = pages.filter(|page| *page != SUMMARY && !self.paths().any(|path| path == *page));
        let unlisted = unlisted.map(|page| format!("{page} isn't listed: add it to {SUMMARY}"));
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
            SummaryLine::Chapter { lead, title, path } => writeln!(f, "{lead}[{title}]({path})"),
            SummaryLine::Other(text) => writeln!(f, "{text}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::texts;
    use super::*;

    const LIST: (&str, &str) =
        (SUMMARY, "[kunci](../README.md)\n# Part\n- [Why](design.md)\n- [Tests](testing.md)\n");

    #[test]
    fn paths_begin_at_the_root_and_added_chapters_stand_below_their_parent_in_order() {
        let mut summary = Summary::read(&texts(&[LIST])).unwrap();
        summary.add_below("docs/design.md", "One", "1.md").unwrap();
        summary.add_below("docs/design.md", "Two", "2.md").unwrap();

        assert_eq!(
            summary.to_string(),
            "[kunci](README.md)\n# Part\n- [Why](docs/design.md)\n  - [One](1.md)\n  - [Two](2.md)\n- [Tests](docs/testing.md)\n"
        );
    }

    #[test]
    fn a_page_that_is_not_listed_and_a_chapter_without_a_file_are_faults() {
        let texts = texts(&[LIST, ("README.md", ""), ("docs/design.md", ""), ("docs/a/b.md", "")]);

        assert_eq!(
            Summary::read(&texts).unwrap().faults(&texts),
            [
                "docs/testing.md is listed, and doesn't exist",
                "docs/a/b.md isn't listed: add it to docs/SUMMARY.md"
            ]
        );
    }
}
