//! Collects mail from mailboxes at a provider, by POP3 and IMAP.
//!
//! [`Collector`] starts runs. A run (`run`) reads a provider's mailbox (`provider`), chooses the
//! recipients (`sorting`), hands each message to the MTA and records it (`ledger`). Decision 34
//! explains why a message is delivered exactly once.
#![forbid(unsafe_code)]

mod account;
mod collector;
#[doc(hidden)]
pub mod fuzz;
mod identity;
mod ledger;
mod pop3;
mod provider;
mod report;
mod run;
pub mod schedule;
mod sorting;
mod validate;

pub use account::{CollectionAccount, CollectionSettings, Protocol, Sorting, SortingRule, TlsMode};
pub use collector::Collector;
pub use ledger::LedgerEntry;
pub use report::{CollectionResult, CollectionTest, EnvelopeSample, SkippedMessage};
pub use validate::InvalidSetting;
