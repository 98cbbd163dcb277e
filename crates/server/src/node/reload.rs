//! Reloads the settings of a running node, and logs which changes need a restart. Invalid settings change nothing.

use super::log::Levels;
use crate::audit::Audit;
use crate::certificates::Certificates;
use crate::config::{ConfigError, Layers, Setting, Settings};
use std::sync::atomic::{AtomicBool, Ordering};
use tracing::{error, info};

/// Reads the settings where they were read at the start.
pub type ReadSettings = Box<dyn Fn() -> Result<Layers, ConfigError> + Send + Sync>;

/// The settings that can change without a restart.
const WITHOUT_RESTART: [Setting; 4] =
    [Setting::LogLevel, Setting::AuditFileBytesMax, Setting::AuditFileHoursMax, Setting::AuditTotalBytesMax];

/// The parts of a node that take changed settings.
pub(super) struct Reload {
    /// The settings that the node started with.
    pub(super) began: Layers,
    pub(super) read: ReadSettings,
    pub(super) levels: Levels,
    pub(super) certificates: Certificates,
    pub(super) audit: Option<Audit>,
    /// Whether the last reload found the settings invalid.
    pub(super) was_refused: AtomicBool,
}

impl Reload {
    /// Reads the settings and the files that they name, applies what can be applied, and logs the result.
    pub(super) fn run(&self) {
        let read = (self.read)().and_then(|layers| Ok((Settings::check(&layers)?, layers)));
        let (settings, layers) = match read {
            Ok(read) => read,
            Err(why) => {
                self.was_refused.store(true, Ordering::Relaxed);
                return error!(condition = "settings", "HUP received: the settings stay as they are: {why}");
            }
        };
        self.levels.change(&settings.log_levels);
        self.certificates.read_again();
        if let Some((audit, new)) = self.audit.as_ref().zip(settings.audit.as_ref()) {
            audit.change_limits(new);
        }
        let waiting: Vec<_> = changed(&self.began, &layers).into_iter().map(Setting::name).collect();
        let restart = if waiting.is_empty() {
            String::new()
        } else {
            format!("; a restart is needed for: {}", waiting.join(", "))
        };
        let resolved = self.was_refused.swap(false, Ordering::Relaxed).then_some("settings");
        info!(resolved, "HUP received: log_level is {}, read again{restart}", settings.log_levels);
    }
}

/// The settings that have changed and need a restart.
fn changed(began: &Layers, now: &Layers) -> Vec<Setting> {
    let text = |layers: &Layers, setting| layers.of(setting).map(|given| given.text.clone());
    let differs = |setting: &Setting| text(began, *setting) != text(now, *setting);
    Setting::ALL.into_iter().filter(|setting| !WITHOUT_RESTART.contains(setting)).filter(differs).collect()
}
