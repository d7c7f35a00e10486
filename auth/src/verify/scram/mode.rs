//! The setting that enables SCRAM.

use posthouse_directory::key;

use crate::context::AuthContext;

/// The value of the SCRAM setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScramMode {
    Auto,
    Always,
    Never,
}

impl ScramMode {
    pub(crate) fn from_settings(ctx: &AuthContext) -> Self {
        match ctx.directory.text(key::SCRAM).as_str() {
            "always" => Self::Always,
            "never" => Self::Never,
            _ => Self::Auto,
        }
    }
}
