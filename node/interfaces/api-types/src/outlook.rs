//! The set-up of Outlook and of phones.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Where Outlook finds the profile file by default. Users cannot write to this folder.
pub const DEFAULT_OUTLOOK_PROFILE_PATH: &str = r"C:\Program Files\Posthouse\posthouse-outlook.prf";

/// The Internet free/busy URL for Outlook.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct FreeBusyView {
    /// The URL, with Outlook's placeholders `%NAME%` and `%SERVER%`; null while publishing is off.
    pub url: Option<String>,
}

/// The URLs that a user enters in a client.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ClientSetupView {
    /// The URL of Exchange ActiveSync; null while ActiveSync is disabled.
    pub activesync_url: Option<String>,
    /// The URL of Exchange Web Services; null while EWS is disabled.
    pub ews_url: Option<String>,
    /// The Internet free/busy URL for Outlook; null while publishing is off.
    pub free_busy_url: Option<String>,
    /// Whether the server's certificate is issued by the internal CA, which clients must then trust.
    #[serde(default)]
    pub uses_internal_ca: bool,
}
