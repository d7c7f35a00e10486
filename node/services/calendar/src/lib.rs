//! The calendar service: stores events, tasks, notes and contacts for every protocol that serves
//! them.
//!
//! It implements access control, scheduling messages, resource booking, free/busy lookups and the
//! global address list.
#![forbid(unsafe_code)]

mod busy;
mod changing;
mod company;
mod fault;
mod folders;
mod listing;
mod place;
pub mod property;
mod reading;
mod rooms;
mod stamps;
mod work;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use posthouse_cluster::Environment;
use posthouse_directory::{Account, AccountId, Directory};
use posthouse_groupware::{Calendar, Zones, itip};
use posthouse_store::Stores;

pub use busy::LONGEST;
pub use changing::{Keeping, Kept, Planned, TRIES, Telling};
pub use company::{Book, COMPANY, CompanyCard};
pub use fault::Fault;
pub use listing::Listed;
pub use place::{Place, SHARED};
pub use rooms::is_left_over;
pub use stamps::modified;
pub use work::{LIGHT, are_light, is_light};

/// The calendar service. Each node has one instance.
pub struct Planner {
    /// The directory, which holds accounts and shares.
    pub directory: Directory,
    /// The stores that hold calendars and address books.
    pub stores: Stores,
    /// The clock and the random number generator.
    pub env: Environment,
    /// The host name of this node.
    pub host: String,
    /// The time zones, with the default for calendars that specify none.
    pub zones: Zones,
    /// Decides whether an account may send scheduling messages to external recipients.
    pub may_write: MayWrite,
    pub memory: Memory,
}

/// The caches and worker permits that all requests share.
#[derive(Default)]
pub struct Memory {
    times: busy::Times,
    books: company::Books,
    lists: listing::Lists,
    turns: work::Turns,
    removals: stamps::Removals,
}

/// Checks whether an account may send a scheduling message to these addresses. The error is the
/// reason for the refusal.
pub type MayWrite =
    Box<dyn Fn(Arc<Account>, Vec<String>) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

impl Planner {
    /// Returns the current time in seconds since the Unix epoch.
    pub fn now(&self) -> i64 {
        i64::try_from(self.env.clock.now().0 / 1000).unwrap_or(0)
    }

    /// Returns all addresses of an account, in lower case.
    pub fn addresses(&self, account: AccountId) -> Vec<String> {
        self.directory.addresses_of(account).iter().map(|one| one.to_lowercase()).collect()
    }

    /// Returns the participant addresses in `calendars` that belong to an account. An event can
    /// name the account by any address that its author knew.
    pub fn addresses_in(&self, account: AccountId, calendars: &[&Calendar<'_>]) -> Vec<String> {
        let named = calendars.iter().flat_map(|calendar| itip::people(calendar));
        self.directory.own_among(account, named)
    }
}
