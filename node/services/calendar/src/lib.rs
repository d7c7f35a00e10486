//! The calendar service: stores events, tasks, notes and contacts for every protocol that serves
//! them.
//!
//! It implements access control, scheduling messages, resource booking, free/busy lookups and the
//! global address list. A user's changes to an object go through [`CalendarService::write`], and
//! delivered iTIP messages through [`ItipReceiver`].
//!
//! Two rules differ between protocols, because their clients require it:
//!
//! - ActiveSync and EWS cannot delete a default folder.
//! - Only DAV moves an object to another account, because the object loses its id.
#![forbid(unsafe_code)]

mod birthdays;
mod card_index;
mod concurrent;
mod delegation;
mod error;
mod folder_changes;
mod folders;
mod forward;
mod free_busy;
mod future_meetings;
mod global_address_list;
mod incoming;
mod managed;
mod outgoing;
mod outlook;
mod participants;
mod personal_alarms;
mod private_cards;
mod private_meetings;
pub mod property;
mod proposals;
mod read;
mod readpst_events;
mod recovery;
mod room_booking;
mod scheduling;
mod screening;
mod series;
mod stamps;
mod subscriptions;
mod transfer;
mod uid;
mod update;
mod view;
mod workers;
mod working_hours;
mod write;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use posthouse_cluster::Environment;
use posthouse_directory::{Account, AccountId, Directory};
use posthouse_groupware::{Calendar, TimeZones, itip};
use posthouse_store::Stores;

pub use birthdays::{BirthdayCalendarError, BirthdaySources};
pub use card_index::CardIndex;
pub use concurrent::{ClientCopy, OnConflict};
pub use error::CalendarError;
pub use folder_changes::{FolderActor, NewFolder};
pub use forward::ForwardRequest;
pub use free_busy::MAX_FREE_BUSY_RANGE;
pub use future_meetings::ChangedMeetings;
pub use global_address_list::{ADDRESS_LIST_NAME, DirectoryCard, GlobalAddressList};
pub use incoming::{
    BookingResult, Invitation, ItipReceiver, KeptMessage, MessageOrigin, MtaHooks, unchanged_note,
};
pub use managed::{ManagedChanges, ManagedKind};
pub use outlook::{CreatedObject, OutlookMail};
pub use participants::with_addresses_of;
pub use proposals::ProposalRequest;
pub use recovery::BeforeRecovery;
pub use room_booking::is_orphaned_booking;
pub use scheduling::SchedulingAgent;
pub use series::{SeriesSplit, later_part_uid};
pub use stamps::modified;
pub use transfer::{ImportedObject, OnCollision, Transfer};
pub use update::{NewContent, PutRequest, Update, WriteTarget};
pub use view::{CollectionView, SHARED_PREFIX, granted_access};
pub use workers::{MAX_INLINE_BYTES, are_cheap, is_cheap_data};
pub use working_hours::{WorkingHoursError, WorkingHoursSetting};
pub use write::{NotifyScope, PutResult};

/// The calendar service. Each node has one instance.
pub struct CalendarService {
    /// The directory, which holds accounts and shares.
    pub directory: Directory,
    /// The stores that hold calendars and address books.
    pub stores: Stores,
    /// The clock and the random number generator.
    pub env: Environment,
    /// The host name of this node.
    pub host: String,
    /// The time zones, with the default for calendars that specify none.
    pub zones: TimeZones,
    /// Decides whether an account may send scheduling messages to external recipients.
    pub send_policy: SendPolicy,
    pub state: CalendarServiceState,
}

/// The caches and worker permits that all requests share.
#[derive(Default)]
pub struct CalendarServiceState {
    free_busy: free_busy::FreeBusyCache,
    address_lists: global_address_list::AddressListCache,
    card_indexes: card_index::CardIndexCache,
    card_privacy: private_cards::CardPrivacyCache,
    workers: workers::WorkerPermits,
    removals: stamps::RemovalStamps,
}

/// Checks whether an account may send a scheduling message to these addresses. The error is the
/// reason for the refusal.
pub type SendPolicy =
    Box<dyn Fn(Arc<Account>, Vec<String>) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

impl CalendarService {
    /// Returns the current time in seconds since the Unix epoch.
    pub fn now(&self) -> i64 {
        i64::try_from(self.env.clock.now().0 / 1000).unwrap_or(0)
    }

    /// Returns the addresses and aliases of an account in lower case, the primary address first.
    pub fn addresses(&self, account: AccountId) -> Vec<String> {
        self.directory.own_addresses(account).iter().map(|one| one.to_lowercase()).collect()
    }

    /// Returns the participant addresses in `calendars` that belong to an account. An event can
    /// name the account by any address that its author knew.
    pub fn addresses_in(&self, account: AccountId, calendars: &[&Calendar<'_>]) -> Vec<String> {
        let named = calendars.iter().flat_map(|calendar| itip::participants(calendar));
        self.directory.own_addresses_among(account, named)
    }
}
