//! Writes results to standard output, as text or JSON, and messages to standard error.
//!
//! No escape sequence in other people's text reaches a terminal.

use crate::exit::{Exit, Failure, refusal};
use kunci_client::unstable::wire::problem;
use kunci_supervision::Messages;
use kunci_supervision::signals::despite_background;
use kunci_types::{Escaped, Quoted, Visible};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::time::Timespec;
use serde::Serialize;
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};

/// Whether output is for people or for programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Aligned text.
    Human,
    /// The server's JSON, one document a line.
    Json,
}

/// How long a failed run waits for standard error to take its last message. If that is lost, the exit code still gives the
/// reason.
const LAST_WORDS_SECONDS: i64 = 2;

/// The cell of a table that has no value.
const DASH: &str = "-";

/// Standard output and standard error.
#[derive(Debug)]
pub(crate) struct Output {
    form: Form,
    needs_reader: bool,
}

impl Output {
    /// Writes in this form. What a closed pipe doesn't take is dropped, so the command finishes its work and keeps its exit code.
    pub(crate) fn new(form: Form) -> Self {
        Self { form, needs_reader: false }
    }

    /// The same output, but a write to a closed pipe fails. That ends a stream, and shows that a secret has reached nobody.
    pub(crate) fn needing_reader(&self) -> Self {
        Self { needs_reader: true, ..*self }
    }

    pub(crate) fn form(&self) -> Form {
        self.form
    }

    /// Whether messages go to a terminal, and not into a log or a mail.
    #[expect(clippy::unused_self, reason = "only this type knows where messages go")]
    pub(crate) fn reaches_terminal(&self) -> bool {
        io::stderr().is_terminal()
    }

    /// Writes an answer: the body itself under `--json`, otherwise the text that `human` makes of it.
    pub(crate) fn answer<T: Serialize>(
        &self,
        body: &T,
        human: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        match self.form {
            Form::Human => self.line(&human(body)),
            Form::Json => {
                let json = serde_json::to_string(body).map_err(|error| {
                    Failure::new(Exit::Refused, format!("write the answer as JSON: {error}"))
                })?;
                self.line(&json)
            }
        }
    }

    /// Writes text and a line break to standard output, at once. Control characters are written visibly.
    pub(crate) fn line(&self, text: &str) -> Result<(), Failure> {
        let text = text.trim_end_matches('\n');
        let text = match self.form {
            Form::Human => visible_lines(text),
            Form::Json => Escaped(text).to_string(),
        };
        self.bytes(format!("{text}\n").as_bytes())
    }

    /// Writes bytes to standard output, at once.
    pub(crate) fn bytes(&self, bytes: &[u8]) -> Result<(), Failure> {
        let mut out = io::stdout().lock();
        out.write_all(bytes).and_then(|()| out.flush()).or_else(|error| match error.kind() {
            ErrorKind::BrokenPipe if self.needs_reader => Err(Failure::closed_pipe()),
            ErrorKind::BrokenPipe => Ok(()),
            _ => Err(Failure::new(
                Exit::Unwritten,
                format!("write to standard output: {error}; free some space there"),
            )),
        })
    }

    /// Writes a message to standard error if that doesn't block: a reader that is stuck mustn't keep `exec` from ending
    /// its command in time.
    pub(crate) fn message(&self, text: &str) {
        self.message_within(0, text);
    }

    /// Writes a message to standard error, waiting for up to `seconds` until that takes it.
    fn message_within(&self, seconds: i64, text: &str) {
        let stderr = io::stderr();
        let mut ready = [PollFd::new(&stderr, PollFlags::OUT)];
        // macOS answers NVAL for a device that it can't poll, such as /dev/tty.
        let is_writable = poll(&mut ready, Some(&Timespec { tv_sec: seconds, tv_nsec: 0 })).is_ok()
            && ready.iter().any(|stderr| stderr.revents().intersects(PollFlags::OUT | PollFlags::NVAL));
        if is_writable {
            // If standard error is closed, the message can't be reported anywhere.
            let _ = despite_background(|| {
                stderr.lock().write_all(format!("kunci: {}\n", visible_lines(text)).as_bytes())
            });
        }
    }

    /// Writes why the run failed. Under `--json` its body goes to standard output too.
    pub(crate) fn report(&self, failure: &Failure) {
        if failure.text.is_empty() {
            return;
        }
        if let Some(body) = failure.body.as_ref().filter(|_| self.form == Form::Json) {
            let _ = self.line(body);
        }
        self.message_within(LAST_WORDS_SECONDS, &failure.text);
    }
}

impl Messages for Output {
    fn write(&self, text: &str) {
        self.message(text);
    }

    fn describe(&self, error: &kunci_client::Error) -> String {
        problem(error).map_or_else(|| error.to_string(), refusal::text)
    }
}

/// Makes control characters in each line of a text visible.
fn visible_lines(text: &str) -> String {
    text.split('\n').map(|line| Visible(line).to_string()).collect::<Vec<_>>().join("\n")
}

/// A name in quotes, so that it can't be mistaken for other words of the line.
pub(crate) fn quoted(name: &str) -> String {
    Quoted(name).to_string()
}

/// A cell of a table; `-` if there is no value.
pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| DASH.to_owned(), |value| value.to_string())
}

/// Lays out `rows` under `heads` in aligned columns. A cell that is longer than any valid name doesn't widen its column.
pub(crate) fn table(heads: &[&str], rows: &[Vec<String>]) -> String {
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count());
        let cells = cells.filter(|width| *width <= kunci_types::ResourceName::BYTES_MAX);
        cells.chain(heads.get(column).map(|head| head.chars().count())).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..heads.len()).map(width).collect();
    let heads = heads.iter().map(|head| (*head).to_owned()).collect();
    let lines = std::iter::once(&heads).chain(rows).map(|row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The same with `extras` after the `heads`: columns that are left out if no row has a value in them.
pub(crate) fn table_with_extras(heads: &[&str], extras: &[&str], rows: &[Vec<String>]) -> String {
    let all = [heads, extras].concat();
    let is_shown = |column: &usize| *column < heads.len() || rows.iter().any(|row| row[*column] != DASH);
    let shown: Vec<usize> = (0..all.len()).filter(is_shown).collect();
    let rows: Vec<_> =
        rows.iter().map(|row| shown.iter().map(|column| row[*column].clone()).collect()).collect();
    table(&shown.iter().map(|column| all[*column]).collect::<Vec<_>>(), &rows)
}

/// Lays out a title and, below it, each value with its name on a line. Missing values are left out. A line break in a
/// value doesn't begin a new line.
pub(crate) fn card(title: &str, fields: &[(&str, Option<String>)]) -> String {
    let there = || fields.iter().filter_map(|(name, value)| value.as_ref().map(|value| (name, value)));
    let width = there().map(|(name, _)| name.len()).max().unwrap_or(0);
    let mut text = title.to_owned();
    for (name, value) in there() {
        text.push_str(&format!("\n  {name:width$}  {}", Visible(value)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_and_no_line_ends_in_spaces() {
        let rows = vec![vec!["1".to_owned(), "worker-7".to_owned()], vec!["10".to_owned(), "b".to_owned()]];
        assert_eq!(table(&["#", "OWNER"], &rows), "#   OWNER\n1   worker-7\n10  b");
    }

    #[test]
    fn a_card_leaves_out_what_is_not_there() {
        let fields =
            [("token", Some("7".to_owned())), ("metadata", None), ("ends in", Some("3s".to_owned()))];
        assert_eq!(card("held", &fields), "held\n  token    7\n  ends in  3s");
    }

    /// Text that others wrote into a lock never controls the operator's terminal, and never forges a line.
    #[test]
    fn a_value_cannot_forge_a_line_or_drive_the_terminal() {
        let value = "x\n  token    99\u{1b}[2J";
        assert_eq!(
            card("held", &[("metadata", Some(value.to_owned()))]),
            "held\n  metadata  x⟨U+000A⟩  token    99⟨U+001B⟩[2J"
        );
        assert_eq!(visible_lines("one\ntwo\u{202e}"), "one\ntwo⟨U+202E⟩");
    }

    #[test]
    fn json_says_the_same_with_hidden_characters_escaped() {
        let body = serde_json::json!({ "owner": "a\u{202e}b\u{e0041}\u{7f}\u{1b}é鍵" });
        let escaped = Escaped(&body.to_string()).to_string();
        assert_eq!(escaped, r#"{"owner":"a\u202eb\udb40\udc41\u007f\u001bé鍵"}"#);
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), body);
    }
}
