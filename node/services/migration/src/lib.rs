//! Imports data from other servers and from files into mailboxes, and exports mailboxes as files.
//!
//! | purpose | location |
//! | --- | --- |
//! | administrative operations, on any node | [`Migrations`] |
//! | scheduling, on the node that does the work | [`MigrationScheduler`] |
//! | one run for one user | `run`, with `mail` and `objects` |
//! | the record of what has been imported | `ledger` |
//! | mailbox export | [`export`] |
#![forbid(unsafe_code)]

mod control;
pub mod entries;
mod here;
mod imap;
mod ledger;
mod mail;
mod names;
mod objects;
mod origin;
pub mod out;
mod pace;
mod patient;
mod plan;
mod progress;
mod run;
mod runner;
mod sharing;
mod tally;
#[cfg(test)]
mod tests;

pub use control::{Error, Migrations, NewPerson};
pub use origin::{Origin, Security, SignOn};
pub use plan::{Person, Plan, Settings, Stage, State, stage};
pub use progress::{Activity, Amount, FolderLine, Job, Progress, Remark, Report};
pub use runner::Runner;

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::plan::{KeptPerson, KeptPlan};
}
