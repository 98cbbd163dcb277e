//! Reads a node's settings and checks them. A flag overrides the environment, which overrides the file and then the default.

mod address;
mod error;
mod file;
mod nearest;
mod origin;
mod setting;
mod settings;
mod value;

pub use address::advertised;
pub use error::ConfigError;
pub use kunci_replica::PEERS_MAX;
pub use nearest::nearest;
pub use origin::Origin;
pub use setting::Setting;
pub use settings::{LogFormat, PeerFiles, Settings};
pub use value::ValueKind;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

/// The environment variable that names the file; `--config` wins over it.
pub const FILE_VARIABLE: &str = "KUNCI_CONFIG";

/// A value as it was written, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GivenValue {
    pub text: OsString,
    /// Where it was written.
    pub origin: Origin,
}

impl GivenValue {
    /// Reads a setting from the environment. `variable` looks up one variable.
    pub fn from_environment(setting: Setting, variable: impl Fn(&str) -> Option<OsString>) -> Option<Self> {
        let name = setting.variable();
        // An empty variable counts as unset, since compose files and unit files unset one that way.
        let text = variable(&name).filter(|text| !text.is_empty())?;
        Some(Self { text, origin: Origin::Environment(name) })
    }
}

/// The unchecked value of every setting. One without a value and without a default isn't in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layers {
    given: BTreeMap<Setting, GivenValue>,
}

impl Layers {
    /// Puts the layers on top of each other: `flags`, then the environment as `variable` knows it, then the file
    /// that `file` or the environment names, then the defaults.
    ///
    /// # Errors
    /// When the file can't be read, isn't TOML, or has an unknown key.
    pub fn read(
        flags: BTreeMap<Setting, OsString>,
        file: Option<PathBuf>,
        variable: impl Fn(&str) -> Option<OsString>,
    ) -> Result<Self, ConfigError> {
        let file =
            file.or_else(|| variable(FILE_VARIABLE).filter(|text| !text.is_empty()).map(PathBuf::from));
        let mut in_file = file.map(|path| file::read(&path)).transpose()?.unwrap_or_default();
        let mut flags = flags;
        let mut given = BTreeMap::new();
        for setting in Setting::ALL {
            let from_flag =
                flags.remove(&setting).map(|text| GivenValue { text, origin: Origin::Flag(setting.flag()) });
            let from_variable = GivenValue::from_environment(setting, &variable);
            let by_default =
                || setting.default().map(|text| GivenValue { text: text.into(), origin: Origin::Default });
            let value = from_flag.or(from_variable).or_else(|| in_file.remove(&setting)).or_else(by_default);
            given.extend(value.map(|value| (setting, value)));
        }
        Ok(Self { given })
    }

    /// The given value of a setting, or its default; `None` when it has neither.
    pub(crate) fn of(&self, setting: Setting) -> Option<&GivenValue> {
        self.given.get(&setting)
    }

    /// Every setting with what it was given as, in the order of [`Setting::ALL`].
    pub fn iter(&self) -> impl Iterator<Item = (Setting, Option<&GivenValue>)> {
        Setting::ALL.into_iter().map(|setting| (setting, self.of(setting)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Layers in which only these flags are given.
    pub(super) fn flags(given: &[(Setting, &str)]) -> Layers {
        let flags = given.iter().map(|(setting, text)| (*setting, OsString::from(text))).collect();
        Layers::read(flags, None, |_| None).unwrap()
    }

    fn layers(flag: Option<&str>, variable: Option<&str>, file: Option<&str>) -> Result<Layers, ConfigError> {
        let directory = kunci_harness::tempdir();
        let path = directory.path().join("kunci.toml");
        if let Some(text) = file {
            std::fs::write(&path, text).unwrap();
        }
        let flags = flag.map(|text| (Setting::Listen, OsString::from(text))).into_iter().collect();
        let file = file.map(|_| path);
        Layers::read(flags, file, |name| {
            (name == "KUNCI_LISTEN").then(|| variable.map(OsString::from)).flatten()
        })
    }

    fn listen(layers: &Layers) -> (String, String) {
        let given = layers.of(Setting::Listen).unwrap();
        (given.text.to_string_lossy().into_owned(), given.origin.to_string())
    }

    #[test]
    fn a_flag_wins_over_the_environment_over_the_file_over_the_default() {
        let (flag, variable, file) = (Some("[::1]:1"), Some("[::1]:2"), Some("\nlisten = \"[::1]:3\"\n"));

        let (value, source) = listen(&layers(flag, variable, file).unwrap());
        assert_eq!((value.as_str(), source.as_str()), ("[::1]:1", "--listen"));

        let (value, source) = listen(&layers(None, variable, file).unwrap());
        assert_eq!((value.as_str(), source.as_str()), ("[::1]:2", "KUNCI_LISTEN"));

        let (value, source) = listen(&layers(None, None, file).unwrap());
        assert_eq!(value, "[::1]:3");
        assert!(source.ends_with("kunci.toml:2"), "{source}");

        let (value, source) = listen(&layers(None, None, None).unwrap());
        assert_eq!((value.as_str(), source.as_str()), ("127.0.0.1:7400", "default"));
    }

    #[test]
    fn an_empty_variable_is_one_that_is_not_set() {
        assert_eq!(listen(&layers(None, Some(""), None).unwrap()).1, "default");
    }

    #[test]
    fn the_environment_can_name_the_file() {
        let directory = kunci_harness::tempdir();
        let path = directory.path().join("other.toml");
        std::fs::write(&path, "listen = \"[::1]:9\"").unwrap();

        let named = |name: &str| (name == FILE_VARIABLE).then(|| path.clone().into_os_string());
        let layers = Layers::read(BTreeMap::new(), None, named).unwrap();

        assert_eq!(listen(&layers).0, "[::1]:9");
    }
}
