//! Subscriptions to Internet calendars.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A subscribed Internet calendar. Its URL is never returned, because it may contain a secret.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct InternetCalendarView {
    /// The collection ID, with which the calendar can also be renamed and shared.
    pub id: String,
    /// The display name.
    pub name: String,
    /// The host name in the URL.
    pub host: String,
    /// The number of events.
    pub events: u32,
    /// The number of entries that were left out: tasks, notes and unreadable events.
    pub skipped: u32,
    /// The time of the last successful refresh, in milliseconds since the Unix epoch.
    pub refreshed: Option<u64>,
    /// The reason why the last refresh failed, if it did.
    pub error: Option<String>,
}

/// A new subscription to an Internet calendar.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InternetCalendarInput {
    /// The `https`, `http` or `webcal` URL of an iCalendar file.
    pub url: String,
    /// The display name.
    pub name: String,
    /// The colour, as `#rrggbb`.
    #[serde(default)]
    pub colour: Option<String>,
}
