//! Turns the facts about a Redis server with a fence into findings, each with a code and a text.

use serde::{Serialize, Serializer};
use std::collections::BTreeMap;

/// What a check knows about one server.
#[derive(Clone, Debug)]
pub(super) struct ServerFacts {
    /// The answer to `INFO`.
    pub(super) info: BTreeMap<String, String>,
    /// The settings `appendfsync` and `min-replicas-to-write`; `None` if the server doesn't let us read them.
    pub(super) sync: Option<String>,
    pub(super) replicas_min: Option<String>,
    /// The setting `no-appendfsync-on-rewrite`.
    pub(super) skips_sync_on_rewrite: bool,
    /// Which version of the fence's function library, `kunci`, is loaded.
    pub(super) library: Library,
    /// The error of a test call to a function of that library.
    pub(super) call_error: Option<String>,
    /// The message if a stored token comes from another cluster.
    pub(super) other_cluster: Option<String>,
}

/// Which library is loaded under the name `kunci`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Library {
    /// The library of this version.
    Current,
    /// A library with other source code.
    Other,
    /// No library has that name.
    Missing,
    /// Unknown: the server refused to answer, for this reason.
    Unknown(String),
}

/// How serious a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    /// The fence doesn't work, or admits late writers in normal operation.
    Error,
    /// The fence works as long as no server crashes or fails over.
    Warning,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Finding {
    /// The code for programs. It doesn't change between versions.
    code: &'static str,
    level: Level,
    /// The text: what is wrong, and how to fix it.
    text: String,
}

/// The findings about one server.
#[derive(Clone, Debug, Serialize)]
pub(super) struct RedisReport {
    address: String,
    findings: Vec<Finding>,
    library: &'static str,
    version: String,
}

impl RedisReport {
    /// Derives the findings from the facts about the server at `address`.
    pub(super) fn of(address: &str, facts: &ServerFacts) -> Self {
        let mut findings = Vec::new();
        of_library(facts, &mut findings);
        if let Some(text) = facts.other_cluster.clone() {
            findings.push(Finding { level: Level::Error, code: "other_cluster", text });
        }
        of_eviction(facts, &mut findings);
        of_durability(facts, &mut findings);
        of_replicas(facts, &mut findings);
        let library = match facts.library {
            Library::Current => "current",
            Library::Other => "other",
            Library::Missing => "missing",
            Library::Unknown(_) => "unknown",
        };
        Self {
            address: address.to_owned(),
            version: facts.text("redis_version").to_owned(),
            library,
            findings,
        }
    }

    /// Whether there is a finding of this level.
    pub(super) fn has(&self, level: Level) -> bool {
        self.findings.iter().any(|finding| finding.level == level)
    }

    /// The findings as text.
    pub(super) fn text(&self) -> String {
        let mut text = format!("{}  Redis {}, library: {}", self.address, self.version, self.library);
        for Finding { level, code, text: words } in &self.findings {
            text.push_str(&format!("\n  {}: {words} ({code})", level.as_str()));
        }
        text
    }
}

impl Serialize for Level {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl Level {
    fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
        }
    }
}

impl ServerFacts {
    fn text(&self, name: &str) -> &str {
        self.info.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }
}

fn of_library(facts: &ServerFacts, findings: &mut Vec<Finding>) {
    let mut error = |code, text: String| findings.push(Finding { level: Level::Error, code, text });
    let version = facts.text("redis_version");
    let major: u64 = version.split('.').next().and_then(|major| major.parse().ok()).unwrap_or(0);
    if major < 7 {
        let text = format!(
            "Redis {version} has no functions: upgrade to 7.0, or use `kunci fence redis print --script`"
        );
        return error("too_old", text);
    }
    match &facts.library {
        Library::Current => {}
        Library::Other => {
            let text = "the library kunci is another version: run `kunci fence redis install`";
            return error("other_version", text.to_owned());
        }
        Library::Missing => {
            let text = "the library kunci isn't loaded: run `kunci fence redis install`";
            return error("not_installed", text.to_owned());
        }
        Library::Unknown(why) => {
            let text = format!(
                "the server doesn't say whether the library kunci is loaded: {why}; ask as a user who may"
            );
            return error("unknown_library", text);
        }
    }
    if let Some(why) = &facts.call_error {
        error(
            "not_callable",
            format!("kunci_kept can't be called: {why}; give this user FCALL and FCALL_RO"),
        );
    }
    if facts.text("role") == "slave" {
        error("replica", "this is a replica and takes no writes: check the primary".to_owned());
    }
}

fn of_eviction(facts: &ServerFacts, findings: &mut Vec<Finding>) {
    let policy = facts.text("maxmemory_policy");
    if !policy.starts_with("allkeys-") {
        return;
    }
    let advice = "set maxmemory-policy to noeviction or to one of volatile-*, which leave fence keys alone";
    findings.push(if facts.number("maxmemory") > 0 {
        let text = format!(
            "maxmemory-policy {policy} throws fence keys out, and a late writer is let in then: {advice}"
        );
        Finding { level: Level::Error, code: "evicts_fence_keys", text }
    } else {
        let text =
            format!("maxmemory-policy {policy} would throw fence keys out once maxmemory is set: {advice}");
        Finding { level: Level::Warning, code: "would_evict_fence_keys", text }
    });
}

fn of_durability(facts: &ServerFacts, findings: &mut Vec<Finding>) {
    let (code, text) = if facts.text("aof_enabled") != "1" {
        (
            "no_append_only_file",
            "a crash forgets the tokens since the last snapshot: set appendonly yes".to_owned(),
        )
    } else {
        match facts.sync.as_deref() {
            Some("always") if facts.skips_sync_on_rewrite => {
                let text = "nothing is synced while the server saves, so a crash of the machine may forget the newest tokens: set \
                            no-appendfsync-on-rewrite no";
                ("synced_late", text.to_owned())
            }
            Some("always") => return,
            Some(sync) => {
                let text = format!(
                    "with appendfsync {sync} a crash of the machine forgets the newest tokens: set appendfsync always"
                );
                ("synced_late", text)
            }
            None => {
                let text = "appendfsync can't be read; unless it is always, a crash of the machine forgets the newest tokens";
                ("sync_unknown", text.to_owned())
            }
        }
    };
    findings.push(Finding { level: Level::Warning, code, text });
}

fn of_replicas(facts: &ServerFacts, findings: &mut Vec<Finding>) {
    let replicas = facts.number("connected_slaves");
    let waits = facts.replicas_min.as_deref().is_some_and(|min| min != "0");
    if replicas == 0 || waits {
        return;
    }
    let text = format!(
        "{replicas} replicas follow behind: one that takes over may not have heard of the newest tokens; set \
         min-replicas-to-write 1 with a min-replicas-max-lag above 0, and call WAIT after a write that has to survive"
    );
    findings.push(Finding { level: Level::Warning, code: "replicas_lag", text });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn safe() -> ServerFacts {
        let info = [
            ("redis_version", "7.0.15"),
            ("role", "master"),
            ("maxmemory", "0"),
            ("maxmemory_policy", "noeviction"),
            ("aof_enabled", "1"),
            ("connected_slaves", "0"),
        ];
        ServerFacts {
            info: info.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            sync: Some("always".to_owned()),
            replicas_min: Some("0".to_owned()),
            skips_sync_on_rewrite: false,
            library: Library::Current,
            call_error: None,
            other_cluster: None,
        }
    }

    fn codes(change: impl FnOnce(&mut ServerFacts)) -> Vec<(&'static str, Level)> {
        let mut facts = safe();
        change(&mut facts);
        let found = RedisReport::of("here", &facts).findings;
        found.into_iter().map(|finding| (finding.code, finding.level)).collect()
    }

    fn with(name: &str, value: &str) -> Vec<(&'static str, Level)> {
        codes(|facts| drop(facts.info.insert(name.to_owned(), value.to_owned())))
    }

    #[test]
    fn nothing_is_said_about_a_safe_server() {
        assert_eq!(codes(|_| {}), []);
        assert_eq!(with("maxmemory_policy", "volatile-lru"), []);
    }

    #[test]
    fn each_risk_has_its_finding() {
        assert_eq!(with("redis_version", "6.2.1"), [("too_old", Level::Error)]);
        assert_eq!(with("role", "slave"), [("replica", Level::Error)]);
        assert_eq!(with("aof_enabled", "0"), [("no_append_only_file", Level::Warning)]);
        assert_eq!(with("connected_slaves", "2"), [("replicas_lag", Level::Warning)]);
        assert_eq!(codes(|facts| facts.skips_sync_on_rewrite = true), [("synced_late", Level::Warning)]);
        assert_eq!(codes(|facts| facts.sync = None), [("sync_unknown", Level::Warning)]);
        assert_eq!(
            codes(|facts| facts.sync = Some("everysec".to_owned())),
            [("synced_late", Level::Warning)]
        );
        assert_eq!(codes(|facts| facts.library = Library::Missing), [("not_installed", Level::Error)]);
        assert_eq!(codes(|facts| facts.library = Library::Other), [("other_version", Level::Error)]);
        assert_eq!(
            codes(|facts| facts.call_error = Some("NOPERM".to_owned())),
            [("not_callable", Level::Error)]
        );
    }

    #[test]
    fn tokens_of_another_cluster_are_an_error() {
        let found = codes(|facts| facts.other_cluster = Some("token 8 is kept".to_owned()));
        assert_eq!(found, [("other_cluster", Level::Error)]);
    }

    #[test]
    fn a_policy_that_evicts_fence_keys_is_an_error_once_it_can() {
        assert_eq!(with("maxmemory_policy", "allkeys-lru"), [("would_evict_fence_keys", Level::Warning)]);
        let evicting = codes(|facts| {
            facts.info.insert("maxmemory".to_owned(), "1000000".to_owned());
            facts.info.insert("maxmemory_policy".to_owned(), "allkeys-lfu".to_owned());
        });
        assert_eq!(evicting, [("evicts_fence_keys", Level::Error)]);
    }
}
