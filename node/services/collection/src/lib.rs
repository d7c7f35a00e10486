//! Collects mail from mailboxes at a provider, by POP3 and IMAP.
//!
//! [`Collector`] starts runs. A run (`run`) reads a provider's mailbox (`provider`), chooses the
//! recipients (`sorting`), hands each message to the MTA and records it (`ledger`). Decision 34
//! explains why a message is delivered exactly once.
#![forbid(unsafe_code)]

mod age;
mod collector;
#[doc(hidden)]
pub mod fuzz;
mod identity;
mod ledger;
mod pop3;
mod provider;
mod run;
pub mod schedule;
mod sorting;
mod validate;

pub use collector::Collector;
pub use ledger::{LedgerEntry, RemovedAccount};
pub use posthouse_directory::collection::{
    CollectionAccount, CollectionResult, CollectionSettings, CollectionTest, EnvelopeSample,
    Protocol, SkippedMessage, Sorting, SortingRule, TlsMode,
};
pub use validate::{InvalidSetting, validate_settings};
