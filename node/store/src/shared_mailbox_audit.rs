//! Records the actions of members in a shared mailbox. Each audit entry is a short message in a
//! folder of that mailbox, so every mail client can display and search it, and it moves with the
//! mailbox.

use std::fmt::Write as _;

use posthouse_cluster::Timestamp;
use posthouse_mime::{
    MailAddress,
    compose::{MimeWriter, TransferEncoding},
    format_date, write_addresses,
};

use crate::{
    CallError, CallResult, Flags, FolderUse, MailboxId, Message, NewItem, Refusal, Stores, UidSet,
};

/// The number of entries that are retained.
const MAX_ENTRIES: u32 = 5_000;
/// The oldest entries are removed each time this many new ones have been added.
const TRIM_INTERVAL: u32 = 100;
/// The length to which each text is truncated.
const MAX_TEXT_CHARS: usize = 200;

/// An action of a member of a shared mailbox.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct SharedMailboxAuditEntry {
    /// The member's name.
    pub name: String,
    /// The member's address.
    pub address: String,
    /// The action, such as `Answered` or `Moved to Trash`.
    pub what: String,
    /// The subjects of up to [`SharedMailboxAuditEntry::MAX_SUBJECTS`] affected messages.
    pub subjects: Vec<String>,
    /// The number of affected messages.
    pub count: u64,
}

/// Reduces a text to a single line of bounded length.
fn sanitise(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(MAX_TEXT_CHARS).collect()
}

impl SharedMailboxAuditEntry {
    /// The folder that holds the entries. It is read-only for members.
    pub const FOLDER: &str = "Who did what";
    /// The maximum number of messages that one entry lists.
    pub const MAX_SUBJECTS: usize = 20;

    fn to_message(&self, at: Timestamp) -> Vec<u8> {
        let mut subject = sanitise(&self.what);
        let mut text = format!("{}: {subject}\r\n", sanitise(&self.name));
        if let Some(first) = self.subjects.first() {
            let _ = write!(subject, ": {}", sanitise(first));
        }
        if self.count > 1 {
            let _ = write!(subject, " (and {} more)", self.count - 1);
        }
        for one in &self.subjects {
            let _ = write!(text, "- {}\r\n", sanitise(one));
        }
        let (local, host) = self.address.rsplit_once('@').unwrap_or(("unknown", "invalid"));
        let from = MailAddress {
            name: Some(sanitise(&self.name)),
            mailbox: Some(sanitise(local)),
            host: Some(sanitise(host)),
        };
        MimeWriter::new()
            .field("From", &write_addresses(&[from]))
            .text_field("Subject", &subject)
            .field("Date", &format_date(at.seconds()))
            .field("Auto-Submitted", "auto-generated")
            .field("MIME-Version", "1.0")
            .field("Content-Type", "text/plain; charset=utf-8")
            .body(TransferEncoding::EightBit, text.as_bytes())
    }
}

impl Stores {
    /// Records an audit entry. The action has already taken effect, so a failure is only logged.
    pub async fn record_audit_entry(
        &self,
        mailbox: MailboxId,
        audit_entry: &SharedMailboxAuditEntry,
        at: Timestamp,
    ) {
        if let Err(cause) = self.append_audit_entry(mailbox, audit_entry, at).await {
            tracing::warn!(target: "warning", mailbox = %mailbox.0, %cause,
                "cannot write to the activity log of a shared mailbox");
        }
    }

    async fn append_audit_entry(
        &self,
        mailbox: MailboxId,
        audit_entry: &SharedMailboxAuditEntry,
        at: Timestamp,
    ) -> CallResult<()> {
        let flags = Flags { system: Flags::SEEN, keywords: Vec::new() };
        let item =
            NewItem { message: Message(audit_entry.to_message(at).into()), flags, received: at };
        let client = self.mailbox(mailbox);
        let name = SharedMailboxAuditEntry::FOLDER;
        let appended = match client.append(name, vec![item.clone()]).await {
            Err(CallError::Refused(Refusal::NoSuchFolder)) => {
                match client.create_folder(name, FolderUse::None).await {
                    // Another member's action may have just created the folder.
                    Ok(_) | Err(CallError::Refused(Refusal::FolderExists)) => {}
                    Err(error) => return Err(error),
                }
                client.subscribe(name, true).await?;
                client.append(name, vec![item]).await?
            }
            result => result?,
        };
        if let Some(&uid) = appended.uids.first()
            && uid > MAX_ENTRIES
            && uid.is_multiple_of(TRIM_INTERVAL)
        {
            let oldest = UidSet(vec![(1, uid - MAX_ENTRIES)]);
            let is_on_hold = self.deleted_item_retention(mailbox).on_hold;
            let stores = if is_on_hold { self.clone() } else { self.without_audit() };
            stores.mailbox(mailbox).remove_items(appended.folder, oldest).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use posthouse_mime::{Header, decode_words};

    use super::*;

    #[test]
    fn untrusted_text_cannot_inject_headers() {
        let audit_entry = SharedMailboxAuditEntry {
            name: "Jörg\r\nBcc: x".into(),
            address: "joerg@example.test".into(),
            what: "Answered".into(),
            subjects: vec!["Grüße\r\nFrom: boss".into(), "x".repeat(5_000)],
            count: 2,
        };
        let message = audit_entry.to_message(Timestamp(0));
        let header = Header::parse(&message);
        assert_eq!((header.all("From").count(), header.all("Bcc").count()), (1, 0));
        let subject = header.all("Subject").map(|field| header.text(&field)).next().unwrap();
        assert_eq!(decode_words(&subject).trim(), "Answered: Grüße  From: boss (and 1 more)");
        assert!(message.split(|byte| *byte == b'\n').all(|line| line.len() < 998));
    }
}
