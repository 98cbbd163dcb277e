//! `kunci fence mysql check`: finds what is wrong with a server's fence, its guards and its binary log.

use super::{failure, run_client};
use crate::commands::fence::cluster::ComparedCluster;
use crate::exit::{Exit, Failure};
use crate::output::{Output, card, table};
use kunci_fence::mysql::VERSION;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

const INSTALL: &str = "run `kunci fence mysql install`";

const SERVER: &str = "SELECT JSON_OBJECT('version', VERSION(),
  'log_format', IF(@@GLOBAL.log_bin, @@GLOBAL.binlog_format, NULL),
  'tables', (SELECT COUNT(*) FROM information_schema.tables
    WHERE table_schema = 'kunci' AND table_name IN ('fence', 'fence_version')))";
const FENCE: &str = "SELECT JSON_OBJECT('version', (SELECT MAX(version) FROM kunci.fence_version),
  'token_max', (SELECT MAX(token) FROM kunci.fence))";
const TABLES: &str = "SELECT JSON_OBJECT('table', CONCAT(table_schema, '.', table_name), 'fault', fault)
  FROM kunci.protected ORDER BY table_schema, table_name";
const FAULTS: &str = "SELECT JSON_QUOTE(fault) FROM kunci.faults";

/// The result of [`SERVER`].
#[derive(Debug, Deserialize)]
struct Server {
    version: String,
    /// None without a binary log.
    log_format: Option<String>,
    /// How many of the fence's two tables the account sees.
    tables: u32,
}

/// The result of [`FENCE`].
#[derive(Debug, Default, Deserialize)]
struct Fence {
    version: Option<u32>,
    token_max: Option<u64>,
}

/// A table whose triggers call the guard.
#[derive(Debug, Deserialize, Serialize)]
struct Guarded {
    fault: Option<String>,
    table: String,
}

/// The state of the fence in a server.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Checked {
    faults: Vec<String>,
    server: String,
    tables: Vec<Guarded>,
    token_max: Option<u64>,
    version: Option<u32>,
}

/// Runs the command with these options for the client.
pub(super) fn run(options: &[String], cluster: &ComparedCluster, output: &Output) -> Result<Exit, Failure> {
    let server: Server = rows(options, SERVER)?
        .pop()
        .ok_or_else(|| Failure::usage("the client printed no answer: give it only options for connecting"))?;
    let fence: Fence =
        if server.tables == 2 { rows(options, FENCE)?.pop().unwrap_or_default() } else { Fence::default() };
    let (mut faults, tables) = match version_fault(fence.version) {
        Some(fault) => (vec![fault], Vec::new()),
        None => (rows(options, FAULTS)?, rows(options, TABLES)?),
    };
    faults.extend(log_fault(options, &server)?);
    faults.extend(cluster.fault(fence.token_max.unwrap_or_default())?);
    let is_fine = faults.is_empty() && tables.iter().all(|table: &Guarded| table.fault.is_none());
    let checked = Checked {
        faults,
        server: server.version,
        tables,
        token_max: fence.token_max,
        version: fence.version,
    };
    output.answer(&checked, shown)?;
    Ok(if is_fine { Exit::Done } else { Exit::Refused })
}

/// The rows of a query whose only column is JSON.
fn rows<T: DeserializeOwned>(options: &[String], query: &str) -> Result<Vec<T>, Failure> {
    let ran = run_client(options, &format!("SET NAMES utf8mb4;\n{query};\n"))?;
    if !ran.status.success() {
        return Err(failure(String::from_utf8_lossy(&ran.stderr).trim(), Exit::Unavailable));
    }
    let row = |line: &str| {
        serde_json::from_str(line).map_err(|error| {
            Failure::usage(format!(
                "read what the client says: {error}: expected JSON, found {line:?}; give it only options for connecting"
            ))
        })
    };
    String::from_utf8_lossy(&ran.stdout).lines().map(row).collect()
}

/// The message if the fence is missing or has another version.
fn version_fault(found: Option<u32>) -> Option<String> {
    let Some(found) = found else {
        return Some(format!(
            "the fence isn't installed, or this account lacks SELECT on kunci.*: {INSTALL}"
        ));
    };
    match found.cmp(&VERSION) {
        Ordering::Less => {
            Some(format!("version {found} is installed, and this kunci brings version {VERSION}: {INSTALL}"))
        }
        Ordering::Greater => Some(format!(
            "version {found} is installed, and this kunci knows up to {VERSION}: use a newer one"
        )),
        Ordering::Equal => None,
    }
}

/// The message if the binary log has a setting with which the installation refuses the server.
fn log_fault(options: &[String], server: &Server) -> Result<Option<String>, Failure> {
    let fault = match server.log_format.as_deref() {
        Some("STATEMENT") => {
            "binlog_format is STATEMENT, so guards can stop a replica or a recovery: set it to ROW or MIXED"
        }
        // An account without BINLOG MONITOR gets an error, and so prints no filter.
        Some(_)
            if server.version.contains("MariaDB")
                && leaves_out_fence(&String::from_utf8_lossy(
                    &run_client(options, "SHOW MASTER STATUS;")?.stdout,
                )) =>
        {
            "the binary log leaves out database kunci: add it to binlog-do-db, or take it out of binlog-ignore-db"
        }
        _ => return Ok(None),
    };
    Ok(Some(fault.to_owned()))
}

/// Reads the filters in the row of `SHOW MASTER STATUS`. The ignored databases count only if none is chosen.
fn leaves_out_fence(status: &str) -> bool {
    let names_fence = |list: &str| list.split(',').any(|database| database == "kunci");
    match status.trim_end_matches('\n').split('\t').collect::<Vec<_>>()[..] {
        [_, _, "", ignored, ..] => names_fence(ignored),
        [_, _, chosen, ..] => !names_fence(chosen),
        _ => false,
    }
}

/// The answer, for people.
fn shown(checked: &Checked) -> String {
    let version = checked.version.map_or_else(|| "not installed".to_owned(), |found| found.to_string());
    let fields = [("server", Some(checked.server.clone())), ("fence", Some(version))];
    let row = |guarded: &Guarded| {
        vec![guarded.table.clone(), guarded.fault.clone().unwrap_or_else(|| "whole".to_owned())]
    };
    let rows: Vec<_> = checked.tables.iter().map(row).collect();
    let mut parts = vec![card("database kunci", &fields)];
    parts.extend((!rows.is_empty()).then(|| table(&["TABLE", "GUARD"], &rows)));
    parts.extend(checked.faults.iter().map(|fault| format!("fault: {fault}")));
    parts.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_leaves_out_the_fence_if_it_is_not_chosen_or_else_ignored() {
        for filters in ["shop\t", "shop,kunci2\t", "\tmysql,kunci"] {
            assert!(leaves_out_fence(&format!("binlog.000001\t4\t{filters}\n")), "{filters}");
        }
        for filters in ["\t", "shop,kunci\t", "kunci\tkunci", "\tmysql"] {
            assert!(!leaves_out_fence(&format!("binlog.000001\t4\t{filters}\n")), "{filters}");
        }
        assert!(!leaves_out_fence(""));
    }
}
