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
mod codec;
mod connect;
pub mod dn;
mod elsewhere;
mod error;
mod flaw;
pub mod fuzz;
pub mod join;
mod kdc;
mod ldap;
mod link;
mod locate;
mod mail_facts;
pub mod mapped;
pub mod options;
mod people;
pub mod plan;
mod preview;
mod reader;
pub mod spool;
mod syncer;
mod trust;
mod understood;
mod watermark;

pub use connect::tls_error;
pub use error::SourceError;
pub use flaw::Flaw;
pub use kdc::ask_kdc;
pub use locate::controllers_of;
pub use options::{BadOptions, Mode, PasswordChange, SourceOptions};
pub use people::{Candidate, People, people};
pub use preview::{EntryPreview, Preview, PreviewEntry, preview, preview_entry};
pub use syncer::{SourceStatus, Syncer, SyncerOptions, Unseal};
pub use trust::client_config;
pub use understood::Understood;
pub use watermark::Watermark;
