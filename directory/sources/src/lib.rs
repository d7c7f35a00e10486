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
#![forbid(unsafe_code)]

pub mod ad;
mod attributes;
mod cert_error;
mod completion;
mod connect;
mod connection;
pub mod dn;
mod entries;
mod entry_access;
mod error;
pub mod fuzz;
pub mod join;
mod kdc;
mod kerberos_bind;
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
mod state_reader;
mod statistics;
mod syncer;
mod trust;
mod user_import;
mod watermark;
mod x500;

pub use cert_error::ServerCertError;
pub use connect::tls_error;
pub use error::SourceError;
pub use kdc::send_to_kdc;
pub use kerberos_bind::{BindMethod, KerberosBindError, try_kerberos_bind};
pub use locate::locate_controllers;
pub use options::{OptionsError, PasswordChange, SelectionMode, SourceOptions};
pub use preview::{
    EntryPreview, PreviewRow, SyncPreview, check_account_states, preview, preview_entry, preview_in,
};
pub use state_reader::{ReportedState, StateQuery, StateReader};
pub use statistics::PreviewStatistic;
pub use syncer::{SourceStatus, Syncer, SyncerOptions, Unseal};
pub use trust::client_config;
pub use user_import::{ImportCandidate, ImportableUsers, read_importable_users};
pub use watermark::Watermark;
pub use x500::X500Addresses;
