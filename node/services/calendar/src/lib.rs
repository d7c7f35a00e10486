//! Calendars, tasks, notes and contacts in the store, for every protocol that serves them: who sees and changes what, the invitations
//! that go out with a change, rooms, busy times and the company's address book.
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

/// One for each node.
pub struct Planner {
    /// Who is in the domain, and what is shared with whom.
    pub directory: Directory,
    /// Where calendars and address books are.
    pub stores: Stores,
    /// Clock and randomness.
    pub env: Environment,
    /// What this host calls itself.
    pub host: String,
    /// Time zones, with the one that counts where a calendar names none.
    pub zones: Zones,
    /// Whether somebody may write to so many people outside.
    pub may_write: MayWrite,
    /// What all requests have in common.
    pub memory: Memory,
}

/// What is remembered from one request to the next, and the threads that they take turns at.
#[derive(Default)]
pub struct Memory {
    times: busy::Times,
    books: company::Books,
    lists: listing::Lists,
    turns: work::Turns,
    removals: stamps::Removals,
}

/// Whether somebody may write to these addresses with an invitation; the error says why not.
pub type MayWrite =
    Box<dyn Fn(Arc<Account>, Vec<String>) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

impl Planner {
    /// Seconds since the Unix epoch.
    pub fn now(&self) -> i64 {
        i64::try_from(self.env.clock.now().0 / 1000).unwrap_or(0)
    }

    /// All addresses of an account, in small letters.
    pub fn addresses(&self, account: AccountId) -> Vec<String> {
        self.directory.addresses_of(account).iter().map(|one| one.to_lowercase()).collect()
    }

    /// Which of the people in an event are this account: events name it by whatever address their writer knew.
    pub fn addresses_in(&self, account: AccountId, calendars: &[&Calendar<'_>]) -> Vec<String> {
        let named = calendars.iter().flat_map(|calendar| itip::people(calendar));
        self.directory.own_among(account, named)
    }
}
