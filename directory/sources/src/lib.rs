//! Synchronises accounts from Active Directory, Open Directory and other LDAP directories.
//!
//! ```text
//! server ── reader (LDAP, I/O) ── mapping (MappedEntry) ── plan (pure diff) ── Syncer (Raft proposals)
//! ```
//!
//! Removals are treated with caution. An empty, incomplete or interrupted response removes no
//! accounts, removals above the threshold wait for the administrator's confirmation, and a removed
//! account is disabled, not deleted. [`preview`] shows the result of a mapping before anything is
//! written.

pub mod ad;
mod address_book;
mod attributes;
mod bind;
mod bind_password;
mod cert_error;
mod completion;
mod connect;
mod connection;
mod controller_status;
pub mod dn;
mod entries;
mod entry_access;
mod entry_lookup;
mod error;
mod failover;
pub mod fuzz;
pub mod join;
mod kdc;
mod kerberos;
mod ldap;
mod locate;
mod mail_attributes;
pub mod mapped;
pub mod options;
pub mod packed_list;
mod paged_results;
pub mod plan;
mod preview;
mod reader;
mod referrals;
pub mod result_codes;
mod sealing;
mod state_reader;
mod statistics;
mod syncer;
mod trust;
mod unit_lookup;
mod user_import;
mod watermark;
mod x500;

pub use bind::{BindMethod, BoundConnection};
pub use bind_password::BindPassword;
pub use cert_error::ServerCertError;
pub use connect::{UnboundConnection, connect_tcp};
pub use controller_status::{ControllerStatus, WorkingController, check_controllers};
pub use entry_lookup::{EntryLookup, PasswordTimes};
pub use error::SourceError;
pub use failover::first_writable;
pub use kdc::send_to_kdc;
pub use kerberos::{ClientName, KDC_PORT, Ticket, TicketError};
pub use locate::{Controller, controllers as locate_controllers};
pub use options::{OptionsError, PasswordChange, SelectionMode, SourceOptions};
pub use preview::{
    EntryPreview, NewDomain, PreviewRow, SyncPreview, check_account_states, preview, preview_entry,
    preview_in,
};
pub use state_reader::{ReportedState, StateQuery, StateReader};
pub use statistics::PreviewStatistic;
pub use syncer::{SourceStatus, Syncer, SyncerOptions, Unseal};
pub use trust::client_config;
pub use user_import::{ImportCandidate, ImportableUsers, read_importable_users};
pub use watermark::Watermark;
pub use x500::X500Addresses;
