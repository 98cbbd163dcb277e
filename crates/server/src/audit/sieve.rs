//! Rules out most lines of the audit log without parsing them.

use super::project::quoted;
use super::queued_key::name_in_lines;
use super::search::SearchFilter;
use kunci_types::AuditKind;
use memchr::memmem::Finder;
use memchr::memrchr;
use std::io::{self, BufRead};

/// Texts of which each line that a filter selects has at least one. Without any, every line passes.
#[derive(Clone, Default)]
pub struct LineSieve(Vec<Finder<'static>>);

impl LineSieve {
    /// The sieve for the part of a filter that is likely to match the fewest lines.
    pub fn of(filter: &SearchFilter) -> Self {
        let SearchFilter { resource, prefix, owner, caller, kinds, token, session, .. } = filter;
        let of_kind = |kind: &str| format!("{{\"kind\":\"{kind}\"").into_bytes();
        // A closure of a prefix is about a resource that its record doesn't name.
        let of_name = |name: &str| {
            vec![
                name_in_lines(name),
                of_kind(AuditKind::Closed.as_str()),
                of_kind(AuditKind::Opened.as_str()),
            ]
        };
        let texts = (token.map(|token| vec![token.to_string().into_bytes()]))
            .or_else(|| session.map(|id| vec![quoted(&id.to_string())]))
            .or_else(|| resource.as_deref().map(of_name))
            .or_else(|| owner.as_deref().or(caller.as_deref()).map(|name| vec![quoted(name)]))
            .or_else(|| prefix.as_deref().map(of_name))
            .or_else(|| (!kinds.is_empty()).then(|| kinds.iter().map(|kind| of_kind(kind)).collect()));
        let texts =
            texts.into_iter().flat_map(|texts| texts.into_iter().chain([of_kind(AuditKind::Gap.as_str())]));
        Self(texts.map(|text| Finder::new(&text).into_owned()).collect())
    }

    /// Whether the filter may select a line.
    pub fn passes(&self, line: &[u8]) -> bool {
        self.0.is_empty() || self.0.iter().any(|text| text.find(line).is_some())
    }

    /// Skips buffered lines that don't pass, and returns their bytes. It leaves the last whole one, so that a reader learns the time
    /// at which a file ends.
    pub(super) fn skip(&self, from: &mut impl BufRead) -> io::Result<u64> {
        if self.0.is_empty() {
            return Ok(0);
        }
        let block = from.fill_buf()?;
        let lines = block.split_at(memrchr(b'\n', block).unwrap_or(0)).0;
        let unsought = self
            .0
            .iter()
            .fold(lines, |lines, text| text.find(lines).map_or(lines, |at| lines.split_at(at).0));
        let skipped = memrchr(b'\n', unsought).map_or(0, |end| end + 1);
        from.consume(skipped);
        Ok(skipped as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::{Backward, CURRENT, Forward, files_of};

    #[test]
    fn a_sieve_loses_no_record_that_its_filter_selects() {
        let line = |number: u64| {
            let (kind, named) = match number % 997 {
                0 => ("gap", r#""reason":"lost""#.to_owned()),
                1 => ("closed", r#""prefix":"r""#.to_owned()),
                _ => ("granted", format!(r#""resource":"r/{}","owner":"o\"{}""#, number % 311, number % 499)),
            };
            format!(
                "{{\"kind\":\"{kind}\",\"wallTime\":\"2026-01-01T00:00:00.000Z\",{named},\"fencingToken\":{number}}}\n"
            )
        };
        let directory = kunci_harness::tempdir();
        std::fs::write(directory.path().join(CURRENT), (0..10_000).map(line).collect::<String>()).unwrap();
        let (files, none) = (files_of(directory.path()).unwrap(), SearchFilter::default());

        for filter in [
            SearchFilter { owner: Some("o\"7".to_owned()), ..none.clone() },
            SearchFilter { resource: Some("r/30".to_owned()), ..none.clone() },
            SearchFilter { prefix: Some("r/30".to_owned()), ..none.clone() },
            SearchFilter { token: Some(9_999), ..none.clone() },
            SearchFilter { kinds: vec!["closed".to_owned()], ..none.clone() },
        ] {
            let read = |lines: Forward| lines.map(Result::unwrap).collect::<Vec<_>>();
            let selected =
                |lines: &[Vec<u8>]| lines.iter().filter_map(|line| filter.read(line)).collect::<Vec<_>>();
            let (all, sifted) =
                (read(Forward::open(&files)), read(Forward::open(&files).through(LineSieve::of(&filter))));

            assert!(selected(&all).len() > 10 && sifted.len() < all.len() / 10, "{filter:?}");
            assert_eq!(selected(&sifted), selected(&all), "{filter:?}");
            assert_eq!(sifted.last(), all.last());
            let sieve = LineSieve::of(&filter);
            let (mut backward, mut newest_first) = (Backward::open(&files).unwrap(), Vec::new());
            while let Some(line) = backward.next().unwrap() {
                newest_first.push(line.to_vec());
                backward.skip_unsought(&sieve);
            }
            assert!(filter.token.is_none() || newest_first.len() < all.len());
            assert!(selected(&newest_first).into_iter().rev().eq(selected(&all)), "{filter:?}");
            assert!(all.iter().all(|line| sieve.passes(line) || filter.read(line).is_none()), "{filter:?}");
        }
    }
}
