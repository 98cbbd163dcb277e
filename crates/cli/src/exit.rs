//! Defines the exit codes, and the failures that lead to them.

pub(crate) mod refusal;

use kunci_api::wire::{Applied, Code, Problem};
use kunci_client::{Certainty, Error, ErrorKind, unstable};
use kunci_supervision::CommandEnd;
use serde::Serialize;

/// The advice when no node answers.
pub(crate) const CHECK: &str = "check --endpoints, or start a node with `kunci server`";

/// Adds advice to the reason why no node answers, unless a node was reached and the reason has its own.
pub(crate) fn with_check(why: &str) -> String {
    let has_advice = unstable::is_tls_refusal(why) || why.contains("authority with --ca");
    match has_advice {
        true => why.to_owned(),
        false if why.contains("belongs to no cluster") => {
            format!("{why}; `kunci cluster status` says what to do")
        }
        false => format!("{why}; {CHECK}"),
    }
}

/// The code of a run that succeeded.
pub(crate) const DONE: u8 = 0;
/// The code of a command line that can't be understood.
pub(crate) const USAGE: u8 = 2;

/// The exit codes in the `--help` of every command except `exec`.
pub(crate) const CODES: &str = "\
Exit codes:
   0  done
   1  refused: the server's answer says why
   2  usage: an argument can't be used as given
   3  outcome unknown: sent, and no answer came; repeat the same command to find out
  69  no quorum, or no node reachable: nothing was applied, try again
  74  done, but the answer couldn't be written to standard output";

/// How a run ends. `exec` has codes of its own beside these; its help lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// Success. Also when the reader of a stream has closed it.
    Done,
    /// The server refused.
    Refused,
    /// The arguments can't be used.
    Usage,
    /// The request was sent and not answered: it may have been applied.
    Unknown,
    /// No quorum or no node; nothing was applied.
    Unavailable,
    /// The answer couldn't be written to standard output.
    Unwritten,
    /// `apply --dry-run`: the cluster differs from the file.
    Drift,
    /// `server`: the node ended by itself.
    Fatal,
    /// `exec`: another client had the lock, it was closed, or its job had no attempt left.
    Busy,
    /// `exec`, `guard` and `elect`: the lock was lost while the work ran, kunci had to end the work, or the work may go on.
    /// Also a job's success that isn't recorded.
    Lost,
    /// `exec`: refused for another reason than a busy lock.
    NotAllowed,
    /// `exec`: the command exists but can't be run.
    NotExecutable,
    /// `exec`: the command doesn't exist.
    NotFound,
    /// `exec`: the command's own code.
    Child(u8),
    /// `exec`: this signal ended the command, or the wait for the lock.
    Signal(i32),
}

impl Exit {
    /// The code that the process ends with.
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Done => DONE,
            Self::Refused => 1,
            Self::Usage => USAGE,
            Self::Unknown => 3,
            Self::Drift => 4,
            Self::Unavailable => 69,
            Self::Fatal => 70,
            Self::Unwritten => 74,
            Self::Busy => 75,
            Self::Lost => 76,
            Self::NotAllowed => 77,
            Self::NotExecutable => 126,
            Self::NotFound => 127,
            Self::Child(code) => code,
            Self::Signal(number) => u8::try_from(number).map_or(u8::MAX, |number| number.saturating_add(128)),
        }
    }
}

impl From<CommandEnd> for Exit {
    fn from(end: CommandEnd) -> Self {
        match end {
            CommandEnd::Code(code) => Self::Child(code),
            CommandEnd::Signal(number) => Self::Signal(number),
        }
    }
}

/// Why a run failed.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Failure {
    /// The code to end with.
    pub(crate) exit: Exit,
    /// The message for people: what is wrong, and how to fix it.
    pub(crate) text: String,
    /// The server's code, if the server refused.
    pub(crate) code: Option<Code>,
    /// The body for `--json`: the server's, or one in the same form. `None` when standard output has the whole answer
    /// already.
    pub(crate) body: Option<String>,
}

/// The JSON of a failure that didn't come from a server, with the same fields as a server's.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct OwnWords<'a> {
    code: &'a str,
    detail: &'a str,
    applied: Applied,
    #[serde(skip_serializing_if = "Option::is_none")]
    request_id: Option<&'a str>,
}

impl Failure {
    /// A failure that didn't come from a server, with the `code` and `applied` that a server would use.
    pub(crate) fn new(exit: Exit, text: impl Into<String>) -> Self {
        Self::of_request(exit, text.into(), None)
    }

    /// A failure with [`Exit::Refused`] that didn't come from a server.
    pub(crate) fn refused(text: impl Into<String>) -> Self {
        Self::new(Exit::Refused, text)
    }

    fn of_request(exit: Exit, text: String, request_id: Option<&str>) -> Self {
        let (code, applied) = match exit {
            Exit::Unknown => ("outcome_unknown", Applied::Unknown),
            Exit::Unavailable => ("unreachable", Applied::No),
            Exit::Usage => ("usage", Applied::No),
            Exit::Unwritten => ("unwritten", Applied::Unknown),
            _ => ("refused", Applied::No),
        };
        let body = serde_json::to_string(&OwnWords { code, detail: &text, applied, request_id }).ok();
        Self { exit, text, code: None, body }
    }

    /// The arguments can't be used.
    pub(crate) fn usage(text: impl Into<String>) -> Self {
        Self::new(Exit::Usage, text)
    }

    /// The reader of standard output has closed it, which counts as success.
    pub(crate) fn closed_pipe() -> Self {
        Self { exit: Exit::Done, text: String::new(), code: None, body: None }
    }

    /// Turns a failure to print into one that also says `loss`, for an answer that can't be asked for again. A closed pipe then
    /// no longer counts as success.
    pub(crate) fn with_loss(&self, loss: &str) -> Self {
        let why = if self.text.is_empty() { "standard output is closed" } else { &self.text };
        Self::new(Exit::Unwritten, format!("{why}; {loss}"))
    }

    /// Adds a clause to the message.
    pub(crate) fn and(self, clause: &str) -> Self {
        Self { text: format!("{}; {clause}", self.text), ..self }
    }

    /// Leaves the body out: standard output has the whole answer already.
    pub(crate) fn without_body(self) -> Self {
        Self { body: None, ..self }
    }

    /// Whether the server has refused a try because the last holder has finished, and keeps the resource closed.
    pub(crate) fn is_done(&self) -> bool {
        self.problem().is_some_and(|problem| problem.is_done())
    }

    /// The server's answer, if the server refused.
    pub(crate) fn problem(&self) -> Option<Problem> {
        serde_json::from_str(self.body.as_deref()?).ok()
    }

    /// The server's refusal.
    pub(crate) fn refusal(problem: &Problem) -> Self {
        let (exit, text) = (refusal::exit(problem), refusal::text(problem));
        Self { exit, text, code: Some(problem.code), body: serde_json::to_string(problem).ok() }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let request_id = unstable::request_id(&error).map(ToString::to_string);
        let is_unknown = error.certainty() == Certainty::Unknown;
        let Some(problem) = unstable::wire::problem(&error) else {
            let repeat = "repeat the same command to find out";
            let (exit, fix) = match (error.kind(), &request_id) {
                (ErrorKind::Invalid, _) => return Self::usage(error.to_string()),
                (_, Some(id)) if is_unknown => (Exit::Unknown, format!("{repeat}; add --request-id {id}")),
                _ if is_unknown => (Exit::Unknown, repeat.to_owned()),
                _ if unstable::unreachable_cell(&error).is_some() => {
                    (Exit::Unavailable, "`kunci cells` shows its state".to_owned())
                }
                _ => {
                    return Self::of_request(
                        Exit::Unavailable,
                        with_check(&error.to_string()),
                        request_id.as_deref(),
                    );
                }
            };
            return Self::of_request(exit, format!("{error}; {fix}"), request_id.as_deref());
        };
        let mut problem = problem.clone();
        problem.request_id = problem.request_id.or(request_id);
        if is_unknown && problem.applied == Applied::Unknown {
            let failure = Self::refusal(&problem);
            let own = unstable::request_id(&error);
            let repeat = own.map(|id| format!("; add --request-id {id}")).unwrap_or_default();
            return Self { text: format!("{}{repeat}", failure.text), ..failure };
        }
        if !is_unknown {
            return Self::refusal(&problem);
        }
        // The last attempt wasn't applied, but an earlier one may have been.
        problem.applied = Applied::Unknown;
        let failure = Self::refusal(&problem);
        let text = format!("an earlier attempt may have been applied; since then: {}", failure.text);
        Self { text, ..failure }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers with which the lines of a text begin.
    fn listed(text: &str) -> Vec<u8> {
        text.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect()
    }

    #[test]
    fn the_on_call_page_lists_every_exit_code_of_a_node() {
        let page = include_str!("../../../docs/on-call.md");
        let below = |heading: &str| {
            let section = page.split("\n### ").find(|section| section.starts_with(heading)).unwrap();
            listed(&section.lines().filter_map(|line| line.strip_prefix('|')).collect::<Vec<_>>().join("\n"))
        };
        let of_node = [Exit::Done, Exit::Refused, Exit::Usage, Exit::Fatal, Exit::Signal(0)];
        assert_eq!(below("Exit codes of a node"), of_node.map(Exit::code));
    }

    #[test]
    fn each_help_lists_the_exit_codes_of_its_command() {
        let of_verbs =
            [Exit::Done, Exit::Refused, Exit::Usage, Exit::Unknown, Exit::Unavailable, Exit::Unwritten];
        assert_eq!(listed(CODES), of_verbs.map(Exit::code));
        let of_exec = [
            Exit::Usage,
            Exit::Unavailable,
            Exit::Busy,
            Exit::Lost,
            Exit::NotAllowed,
            Exit::NotExecutable,
            Exit::NotFound,
            Exit::Signal(0),
        ];
        assert_eq!(listed(crate::wrappers::exec::AFTER_HELP), of_exec.map(Exit::code));
        let of_services = [Exit::Done, Exit::Refused, Exit::Usage, Exit::Fatal];
        assert_eq!(listed(crate::commands::dev_cluster::AFTER_HELP), of_services.map(Exit::code));
    }
}
