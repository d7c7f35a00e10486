//! Where the nodes check for releases, and when appliances install them.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Document, DocumentSpace, LocalTime, TimeSchedule};

/// The cluster's update settings. Without this document, the nodes check the publisher's index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UpdateConfig {
    /// The URL of the signed release index, or empty if checks are off.
    pub index_url: String,
    /// The maintenance window, in the syntax of [`TimeSchedule::parse`].
    pub window: Option<String>,
}

impl UpdateConfig {
    /// The key of the only document.
    pub const KEY: Uuid = Uuid::nil();

    /// Returns the settings that apply, or `None` if checks are off. `preset` is the URL of the
    /// publisher's index.
    pub fn effective(stored: Option<Self>, preset: Option<String>) -> Option<Self> {
        let preset = preset.map(|index_url| Self { index_url, window: None });
        stored.or(preset).filter(|config| !config.index_url.is_empty())
    }

    /// Returns whether `at` is within the maintenance window, in the local time of this machine.
    pub fn is_in_window(&self, at: Timestamp) -> bool {
        let Some(Ok(window)) = self.window.as_deref().map(TimeSchedule::parse) else {
            return false;
        };
        LocalTime::from_timestamp(at).is_some_and(|at| window.contains(at))
    }
}

impl Document for UpdateConfig {
    const SPACE: DocumentSpace = DocumentSpace::UpdateConfig;
    type Key = Uuid;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publishers_index_applies_until_an_administrator_decides() {
        for (stored, preset, expected) in [
            (None, None, None),
            (None, Some("preset"), Some("preset")),
            (Some("own"), Some("preset"), Some("own")),
            (Some(""), Some("preset"), None),
        ] {
            let stored =
                stored.map(|url: &str| UpdateConfig { index_url: url.into(), window: None });
            let config = UpdateConfig::effective(stored, preset.map(str::to_owned));
            assert_eq!(config.map(|config| config.index_url).as_deref(), expected);
        }
    }

    #[test]
    fn missing_or_invalid_window_is_never_open() {
        // 2027-01-02 12:00 UTC, which is on a weekend in every time zone.
        let at = Timestamp(1_798_891_200_000);
        for (window, is_open) in [
            (Some("weekend"), true),
            (Some("Mon-Fri"), false),
            (Some(""), false),
            (Some("nonsense"), false),
            (None, false),
        ] {
            let config =
                UpdateConfig { window: window.map(str::to_owned), ..UpdateConfig::default() };
            assert_eq!(config.is_in_window(at), is_open, "{window:?}");
        }
    }
}
