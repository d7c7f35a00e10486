//! The setting that enables SCRAM.

use posthouse_directory::key;

use crate::ground::Ground;

/// The value of the SCRAM setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted {
    Auto,
    Always,
    Never,
}

impl Wanted {
    pub(crate) fn of(ground: &Ground) -> Self {
        match ground.people.text(key::SCRAM).as_str() {
            "always" => Self::Always,
            "never" => Self::Never,
            _ => Self::Auto,
        }
    }
}
