//! `kunci config show`: each setting of a node, and where its value comes from.
//!
//! Owns: the table and its JSON. Never: starts anything.

use super::{ServerArgs, layers, unusable};
use crate::exit::{Exit, Failure};
use crate::output::{Form, Output, table};
use clap::{Args, Subcommand};
use kunci_server::config::{GivenValue, Layers, Origin, Setting, Settings, ValueKind};
use serde::Serialize;
use serde_json::Value;

/// `kunci config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    /// What to do.
    #[command(subcommand)]
    verb: ConfigVerb,
}

/// The verbs of `kunci config`.
#[derive(Debug, Subcommand)]
enum ConfigVerb {
    /// Show every setting that `kunci server` would use with the same flags, environment and file.
    Show(ShowArgs),
}

/// `kunci config show`.
#[derive(Debug, Args)]
struct ShowArgs {
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    server: ServerArgs,
}

impl ConfigArgs {
    /// Whether `--json` was given.
    pub(crate) fn form(&self) -> Form {
        let ConfigVerb::Show(args) = &self.verb;
        if args.json { Form::Json } else { Form::Human }
    }
}

/// Prints the value of each setting and its source. A value that a node would refuse is refused here too.
pub(crate) fn show_config(args: ConfigArgs) -> Result<Exit, Failure> {
    let output = Output::new(args.form());
    let ConfigVerb::Show(show) = args.verb;
    let layers = layers(show.server)?;
    Settings::check(&layers).map_err(unusable)?;
    output.answer(&body(&layers), |_| human(&layers))?;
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
        ValueKind::Number { .. } => Value::from(text.parse::<u64>().ok()),
        ValueKind::Folder
        | ValueKind::File
        | ValueKind::Address
        | ValueKind::Advertised
        | ValueKind::Name { .. }
        | ValueKind::Hosts
        | ValueKind::Doors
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
