//! Journaling: reports of messages and their envelopes for an external archive, in the format of
//! Exchange's envelope journaling.

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountKind, DeliveryTarget, Directory, Document, DocumentSpace, UnreadableDocument,
};
use posthouse_filter::{auth_results::strip_internal, rules::MailScope};
use posthouse_mime::{
    Header,
    compose::{MimeWriter, TransferEncoding, single_line},
};
use posthouse_store::{DeliveryId, RelayRecipient, directive::Directive};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    mail_flow::{is_in_scope, target_address, targets_of},
    message::{date_time, strip_delivery_fields},
};

/// Marks a journal report for the archive.
const REPORT_FIELD: &str = "X-MS-Journal-Report";
/// Proves that this cluster has written a report.
const PROOF_FIELD: &str = "X-Journal-Proof";
/// Maximum length of the report's own subject, in characters.
const MAX_SUBJECT: usize = 200;

/// The journaling configuration. Its key is the nil UUID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Journaling {
    /// The external address that receives the reports.
    pub address: String,
    /// The mail that is journaled. Journaling is off if there is none.
    pub scopes: Vec<MailScope>,
}

impl Document for Journaling {
    const SPACE: DocumentSpace = DocumentSpace::Journaling;
    type Key = Uuid;
}

impl Journaling {
    pub fn load(directory: &Directory) -> Result<Self, UnreadableDocument> {
        directory.get(Uuid::nil()).map(Option::unwrap_or_default)
    }

    /// Returns the journal address if mail in one of these scopes is journaled.
    pub(crate) fn address_for(self, scopes: &[MailScope]) -> Option<String> {
        scopes.iter().any(|scope| self.scopes.contains(scope)).then_some(self.address)
    }

    /// Returns the directive that journals a message which the server itself sends to `address`,
    /// and to which no rule applies.
    pub(crate) fn directive(&self, directory: &Directory, address: &str) -> Option<RelayRecipient> {
        let mut scopes = self.scopes.iter().filter(|scope| **scope != MailScope::Inbound);
        let targets = targets_of(directory, address);
        scopes.any(|scope| targets.iter().any(|to| is_in_scope(directory, to, *scope))).then(|| {
            let recipients = recipient_lines(directory, "Recipient", address, &targets);
            Directive::Journal { to: self.address.clone(), recipients }.into()
        })
    }
}

/// Returns a report's line for each target of the address `given`.
pub(crate) fn recipient_lines(
    directory: &Directory,
    label: &str,
    given: &str,
    targets: &[DeliveryTarget],
) -> Vec<String> {
    let named = directory.accounts_by_address(given);
    let is_group = named.iter().any(|account| matches!(account.kind, AccountKind::Group(_)));
    let relation = if is_group { "Expanded" } else { "Forwarded" };
    let line = |target: &DeliveryTarget| {
        let address = target_address(directory, target);
        match address.filter(|address| !address.eq_ignore_ascii_case(given)) {
            Some(address) => format!("{label}: {address}, {relation}: {given}"),
            None => format!("{label}: {given}"),
        }
    };
    targets.iter().map(line).collect()
}

/// The content of a journal report.
pub(crate) struct JournalReport<'a> {
    pub(crate) host: &'a str,
    pub(crate) id: DeliveryId,
    /// The time at which the original was queued.
    pub(crate) at: Timestamp,
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    /// The cluster's secret, with which [`is_own_report`] recognises the report.
    pub(crate) secret: Option<[u8; 32]>,
    /// The envelope sender of the original.
    pub(crate) sender: &'a str,
    /// One line for each recipient, such as `Bcc: a@example.com`.
    pub(crate) recipients: &'a [String],
    /// The original as it is stored.
    pub(crate) message: &'a [u8],
}

impl JournalReport<'_> {
    pub(crate) fn build(&self) -> Vec<u8> {
        let stored = strip_delivery_fields(self.message);
        let stripped = strip_internal(stored);
        let original = stripped.as_deref().unwrap_or(stored);
        let header = Header::parse(original);
        let subject = header.subject().unwrap_or_default();
        let envelope = MimeWriter::new()
            .field("Content-Type", "text/plain; charset=utf-8")
            .body(TransferEncoding::QuotedPrintable, self.envelope(&subject, &header).as_bytes());
        let attachment = MimeWriter::new()
            .field("Content-Type", "message/rfc822")
            .body(TransferEncoding::identity(original), original);
        let message_id = format!("<{:032x}@{}>", self.id.0, self.host);
        let proof = self.secret.map(|secret| proof(&secret, &message_id).to_string());
        // The original cannot contain its own hash.
        let boundary = format!("journal-{:.32}", blake3::hash(original).to_hex().as_str());
        MimeWriter::new()
            .field("From", &format!("Posthouse <{}>", self.from))
            .field("To", &format!("<{}>", self.to))
            .text_field("Subject", &subject.chars().take(MAX_SUBJECT).collect::<String>())
            .field("Date", &date_time(self.at))
            .field("Message-ID", &message_id)
            .field("Auto-Submitted", "auto-generated")
            .formatted_fields(&format!(
                "{REPORT_FIELD}:\r\n{PROOF_FIELD}: {}\r\n",
                proof.unwrap_or_default()
            ))
            .field("MIME-Version", "1.0")
            .multipart("multipart/mixed", &boundary, [envelope, attachment])
    }

    fn envelope(&self, subject: &str, header: &Header<'_>) -> String {
        let sender = if self.sender.is_empty() { "<>" } else { self.sender };
        let lines = [
            format!("Sender: {sender}"),
            format!("Subject: {subject}"),
            format!("Message-Id: {}", first_field(header, "Message-ID")),
        ];
        lines.iter().chain(self.recipients).map(|line| single_line(line) + "\r\n").collect()
    }
}

pub(crate) fn first_field(header: &Header<'_>, name: &str) -> String {
    header.all(name).next().map(|field| header.text(&field).trim().to_owned()).unwrap_or_default()
}

fn proof(secret: &[u8; 32], message_id: &str) -> blake3::Hash {
    let key = blake3::derive_key("posthouse journal report", secret);
    blake3::keyed_hash(&key, message_id.as_bytes())
}

/// Returns whether a message is a report of this cluster that another server has sent back. A field
/// that anybody can write would let senders keep their mail out of the journal.
pub(crate) fn is_own_report(secret: &[u8; 32], header: &Header<'_>) -> bool {
    blake3::Hash::from_hex(first_field(header, PROOF_FIELD))
        .is_ok_and(|found| found == proof(secret, &first_field(header, "Message-ID")))
}
