//! Imports data from other servers and from files into mailboxes, and exports mailboxes as files.
//!
//! | purpose | location |
//! | --- | --- |
//! | administrative operations, on any node | [`Migrations`] |
//! | scheduling, on the node that does the work | [`MigrationScheduler`] |
//! | one run for one user | `run`, with `mail`, `objects` and `settings` |
//! | the record of what has been imported | `ledger` |
//! | mailbox export | [`export`] |
#![forbid(unsafe_code)]

pub mod api;
mod context;
mod control;
mod credentials;
pub mod entries;
pub mod export;
mod folder_names;
mod imap;
mod import_target;
mod ledger;
mod mail;
mod objects;
mod older_ciphers;
mod permissions;
mod plan;
mod progress;
mod retry;
mod run;
mod scheduler;
mod settings;
mod source;
mod split_domain;
mod target;
#[cfg(test)]
mod tests;
mod throttle;
mod tracker;
mod x500;

pub use control::{MigrationError, Migrations, NewMigrationUser};
pub use imap::{MigrationLogin, Security};
pub use plan::{
    MigrationPlan, MigrationSettings, MigrationStage, MigrationState, MigrationUser, stage,
};
pub use progress::{
    MigrationActivity, MigrationAmount, MigrationCount, MigrationFolder, MigrationJob,
    MigrationKind, MigrationProgress, MigrationRemark, MigrationReport,
};
pub use scheduler::MigrationScheduler;
#[doc(hidden)]
pub use settings::kerio::fuzz as fuzz_kerio_filters;
pub use source::MigrationSource;

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::plan::{StoredPlan, StoredUser};
}
