//! The mail transfer agent. It owns a message from acceptance to its last delivery attempt.
//!
//! Protocols hand messages to [`Mta::accept`], which stores each with a single
//! [`posthouse_store::Request`] and returns once a quorum has it on disk. [`run_queue`]
//! delivers spooled messages, retries them and sends DSNs. [`tracking`] records every decision.
#![forbid(unsafe_code)]

pub mod deliverability;
pub mod disclaimer;
mod dns_routing;
mod folder_selector;
#[doc(hidden)]
pub mod fuzz;
mod inbound;
mod journal;
mod legal_hold;
mod mail_flow;
mod mailboxes;
pub mod message;
pub mod notices;
mod partner_tls;
pub mod queue;
mod rate_limit;
mod reverse_dns;
mod rule_changes;
mod sent_ids;
mod srs_key;
mod template;
pub mod tracking;
mod transaction;
mod unpack;

use posthouse_store::directive;

pub use dns_routing::{DnsRouter, ResolverOutage};
pub use inbound::mailing_lists::{List, ListAction, ListError, ListRequest, MailingLists};
pub use inbound::scheduled::{ScheduledListing, ScheduledMail};
pub use inbound::sender_status;
pub use inbound::{
    Accepted, CollectedMessage, DnsRecord, FILTER_TIMEOUT, HeldPreview, MAX_TARGETS, Mta,
    PostTarget, Quarantine, QuarantineError, RecordState, Requester, ScannerStatistics, SenderKind,
    mta_sts_id,
};
pub use journal::Journaling;
pub use mail_flow::is_dead_address;
pub use partner_tls::PartnerTls;
pub use queue::{
    ConnectionTest, HttpClient, QueueContext, RecipientDescription, SRS_SECRET, SpoolDescription,
    describe, dkim_secret_name, run_queue,
};
pub use rule_changes::{RuleChange, RuleChangeError, RuleEditor};
pub use srs_key::ensure_srs_key;
pub use transaction::{AuthenticatedUser, Channel, EarlyRejection, Peer, Recipient, Transaction};
