//! `kunci config`: checks a node's settings, or shows them with the source of each value. It starts nothing.

use super::{ServerArgs, layers, unusable};
use crate::exit::{Exit, Failure};
use crate::output::{Form, Output, table};
use clap::{Args, Subcommand};
use kunci_server::config::{GivenValue, Layers, Origin, Setting, Settings, ValueKind};
use kunci_server::node::check_start;
use serde::Serialize;
use serde_json::Value;

/// Replaces the end of the server's help, which comes with its flags and has the exit codes of a running node.
const AFTER_HELP: &str = "\
The flags, the variables and the settings file are those of `kunci server`.

Exit codes:
   0  done
   1  check: a file, an address or the data directory can't be used
   2  usage: a setting can't be used as given
  74  done, but the answer couldn't be written to standard output";

/// `kunci config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    /// What to do.
    #[command(subcommand)]
    command: ConfigCommand,
}

/// The commands of `kunci config`.
#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Show every setting that `kunci server` would use with the same flags, environment and file.
    #[command(after_long_help = AFTER_HELP)]
    Show(SettingsArgs),
    /// Check that `kunci server` would start with its settings, their files and its data directory.
    ///
    /// The check changes nothing, so you can run it beside the node, before a restart. Run it on the node's machine,
    /// as the node's user.
    ///
    /// Example: `kunci config check --config kunci.toml`
    #[command(after_long_help = AFTER_HELP)]
    Check(SettingsArgs),
}

/// `kunci config show` and `kunci config check`.
#[derive(Debug, Args)]
struct SettingsArgs {
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    server: ServerArgs,
}

impl ConfigArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        let (ConfigCommand::Show(args) | ConfigCommand::Check(args)) = &self.command;
        if args.json { Form::Json } else { Form::Human }
    }

    /// Whether this is `kunci config check`, which must refuse everything that a node would refuse at its start.
    pub(crate) fn is_check(&self) -> bool {
        matches!(self.command, ConfigCommand::Check(_))
    }
}

/// Runs the command. Both refuse a value that a node would refuse, and print all settings under `--json`.
pub(crate) fn run_config(args: ConfigArgs, output: &Output) -> Result<Exit, Failure> {
    let is_check = args.is_check();
    let (ConfigCommand::Show(args) | ConfigCommand::Check(args)) = args.command;
    let layers = layers(args.server)?;
    let settings = Settings::check(&layers).map_err(unusable)?;
    if is_check {
        for warning in check_start(&settings).map_err(|why| Failure::new(Exit::Refused, why))? {
            output.message(&warning);
        }
        output.answer(&body(&layers), |_| "the settings and their files can be used".to_owned())?;
    } else {
        output.answer(&body(&layers), |_| human(&layers))?;
    }
    Ok(Exit::Done)
}

/// One setting under `--json`.
#[derive(Serialize)]
struct SettingJson {
    from: String,
    name: &'static str,
    origin: &'static str,
    value: Option<Value>,
}

/// The answer under `--json`.
#[derive(Serialize)]
struct SettingsJson {
    settings: Vec<SettingJson>,
}

fn body(layers: &Layers) -> SettingsJson {
    let one = |(setting, given): (Setting, Option<&GivenValue>)| {
        let origin = given.map_or(&Origin::Default, |given| &given.origin);
        SettingJson {
            from: origin.to_string(),
            name: setting.name(),
            origin: origin.kind(),
            value: given.map(|given| value(setting, given)),
        }
    };
    SettingsJson { settings: layers.iter().map(one).collect() }
}

/// The JSON of a value that was checked: numbers as numbers, switches as booleans.
fn value(setting: Setting, given: &GivenValue) -> Value {
    let text = given.text.to_string_lossy();
    match setting.kind() {
        ValueKind::Switch => Value::from(text == "true"),
        ValueKind::NumberOrOff { .. } if text == ValueKind::OFF => Value::from(text),
        ValueKind::Number { .. } | ValueKind::NumberOrOff { .. } => Value::from(text.parse::<u64>().ok()),
        ValueKind::Directory
        | ValueKind::File
        | ValueKind::Address
        | ValueKind::Advertised
        | ValueKind::Name { .. }
        | ValueKind::Hosts
        | ValueKind::KeyPatterns
        | ValueKind::Names
        | ValueKind::Peers
        | ValueKind::Protocols
        | ValueKind::Word(_)
        | ValueKind::Levels => Value::from(text),
    }
}

fn human(layers: &Layers) -> String {
    let rows = layers.iter().map(|(setting, given)| {
        let origin = given.map_or(&Origin::Default, |given| &given.origin);
        // A setting without a value and without a default is shown as `-`.
        let value = given.map_or_else(|| "-".to_owned(), |given| given.text.to_string_lossy().into_owned());
        vec![setting.name().to_owned(), value, origin.to_string()]
    });
    table(&["SETTING", "VALUE", "FROM"], &rows.collect::<Vec<_>>())
}
