//! Parses one command of the harness into its name and its fields.

use anyhow::Context;
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) struct DriverCommand {
    pub(crate) verb: String,
    fields: BTreeMap<String, String>,
}

impl DriverCommand {
    pub(crate) fn read(line: &str) -> anyhow::Result<Self> {
        let mut words = line.split(' ');
        let verb = words.next().unwrap_or_default().to_owned();
        let field = |word: &str| {
            let (name, value) = word.split_once('=').with_context(|| format!("`{word}` is no field"))?;
            Ok((name.to_owned(), percent_decode_str(value).decode_utf8()?.into_owned()))
        };
        Ok(Self { verb, fields: words.map(field).collect::<anyhow::Result<_>>()? })
    }

    /// The command `hold`, whose fields a holder's script has as variables.
    pub(crate) fn from_environment() -> Self {
        Self { verb: "hold".to_owned(), fields: std::env::vars().collect() }
    }

    pub(crate) fn optional(&self, name: &str) -> Option<&str> {
        self.fields.get(name).map(String::as_str)
    }

    pub(crate) fn text(&self, name: &str) -> anyhow::Result<&str> {
        self.optional(name).with_context(|| format!("`{}` needs the field `{name}`", self.verb))
    }

    pub(crate) fn time(&self, name: &str) -> anyhow::Result<Duration> {
        Ok(Duration::from_millis(self.text(name)?.parse()?))
    }

    /// Calls the builder's setter `set` if the command has `true` or `false` in the field `name`.
    pub(crate) fn set_flag<B>(&self, name: &str, builder: B, set: fn(B, bool) -> B) -> anyhow::Result<B> {
        Ok(if self.fields.contains_key(name) { set(builder, self.text(name)?.parse()?) } else { builder })
    }

    /// Calls the builder's setter `set` if the command has a duration in the field `name`.
    pub(crate) fn set_time<B>(&self, name: &str, builder: B, set: fn(B, Duration) -> B) -> anyhow::Result<B> {
        Ok(if self.fields.contains_key(name) { set(builder, self.time(name)?) } else { builder })
    }
}
