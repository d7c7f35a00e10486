//! The errors of subscriptions, in the words that users see.

use posthouse_calendar::CalendarError;
use posthouse_store::CallError;
use serde::{Deserialize, Serialize};

use crate::download::{MAX_EVENTS, MAX_SIZE};

/// The reason why a calendar could not be refreshed. It contains no text from the remote server,
/// which could repeat the URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum FeedError {
    #[error("This is not a valid calendar URL. It must begin with https://, http:// or webcal://.")]
    InvalidUrl,
    #[error("The URL uses a port that is reserved for another service. Check the URL.")]
    ReservedPort,
    #[error("The server name in the URL was not found. Check the URL.")]
    UnknownHost,
    #[error("The URL leads to an internal network. An administrator can allow this network.")]
    InternalAddress,
    #[error("The calendar's server cannot be reached. Check the URL, or try again later.")]
    Unreachable,
    #[error(
        "The calendar's server has an untrusted certificate or old cipher suites. Ask its publisher."
    )]
    Tls,
    #[error("The calendar's server took too long to respond. Try again later.")]
    Timeout,
    #[error("The URL redirects too often, or to an unsafe location. Ask for the direct URL.")]
    Redirect,
    #[error("The calendar's server refused access. Ask for a URL that works without signing in.")]
    AccessDenied,
    #[error("There is no calendar at this URL. Ask the publisher for the current one.")]
    NotFound,
    #[error("The calendar's server responded with status {0}. Try again later.")]
    Status(u16),
    #[error("The download was incomplete. Try again later.")]
    Incomplete,
    #[error("The URL does not lead to a calendar. Look for a link named iCal or ICS.")]
    NotCalendar,
    #[error("The calendar contains no readable event. Ask the publisher of the calendar.")]
    NoReadableEvent,
    #[error("The calendar is larger than {} MB. Use one that covers less time.", MAX_SIZE >> 20)]
    TooLarge,
    #[error("The calendar has more than {MAX_EVENTS} events. Use one that covers less time.")]
    TooManyEvents,
    #[error("The mailbox is full. Delete some items, and refresh the calendar.")]
    OverQuota,
    #[error("The events could not be stored. Try again later.")]
    NotStored,
    /// The calendar has no subscription, as after its transfer to another user.
    #[error("This calendar is no longer refreshed. Unsubscribe, and subscribe to it again.")]
    Detached,
}

/// The reason why a subscription could not be added, refreshed or removed.
#[derive(Debug, thiserror::Error)]
pub enum SubscriptionError {
    #[error(transparent)]
    Feed(#[from] FeedError),
    #[error("The administrator has turned off subscriptions to Internet calendars.")]
    Disabled,
    #[error("The limit of {0} Internet calendars has been reached. Unsubscribe from one first.")]
    LimitReached(u64),
    #[error("There is already a subscription to this URL.")]
    Duplicate,
    #[error("A download is already in progress. Try again in a moment.")]
    InProgress,
    #[error(transparent)]
    Calendar(#[from] CalendarError),
}

impl From<CallError> for SubscriptionError {
    fn from(error: CallError) -> Self {
        Self::Calendar(error.into())
    }
}
