//! The mailboxes at a provider from which mail is collected, and their results.

mod account;
mod report;

pub use account::{CollectionAccount, CollectionSettings, Protocol, Sorting, SortingRule, TlsMode};
pub use report::{CollectionResult, CollectionTest, EnvelopeSample, SkippedMessage};
