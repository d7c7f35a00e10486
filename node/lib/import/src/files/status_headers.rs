//! Parses the status fields that mail clients add to the header of a message in a mailbox file.
//! They belong to the file and are not part of the message.

use posthouse_mime::{Header, decode_words, fields::unfold};

use crate::SourceFlags;

/// Bookkeeping fields that are removed and otherwise ignored.
const DISCARDED_FIELDS: [&str; 3] = ["x-uid", "x-imapbase", "content-length"];
/// The flag letters of `Status` and `X-Status`.
pub(super) const STATUS_LETTERS: [(char, u8); 5] = [
    ('R', SourceFlags::SEEN),
    ('A', SourceFlags::ANSWERED),
    ('F', SourceFlags::FLAGGED),
    ('D', SourceFlags::DELETED),
    ('T', SourceFlags::DRAFT),
];

/// The state that the status fields record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StatusHeaders {
    pub(super) flags: SourceFlags,
    /// The message was deleted or moved and the file has not been compacted since, or it is the
    /// server's internal pseudo-message.
    pub(super) is_expunged: bool,
    /// The unparsed value of `X-Gmail-Labels`.
    pub(super) labels: Option<String>,
}

impl StatusHeaders {
    /// Extracts the status fields from a message. Returns them, the header without them, and the
    /// body. `gmail` is true if the file comes from Google Takeout.
    pub(super) fn extract(message: &[u8], gmail: bool) -> (Self, Vec<u8>, &[u8]) {
        let header = Header::parse(message);
        let (mut status, mut kept, mut from) = (Self::default(), Vec::new(), 0);
        let (mut seen, mut is_after_received) = (Vec::new(), false);
        for field in header.fields() {
            let name = field.name.to_ascii_lowercase();
            let text = || String::from_utf8_lossy(&unfold(field.value)).into_owned();
            let is_first = !seen.contains(&name);
            let was_expunged = status.is_expunged;
            is_after_received |= name == "received";
            match name.as_str() {
                _ if !is_first => continue,
                "status" | "x-status" if text().bytes().all(|b| b"ROUNAFDT$ ".contains(&b)) => {
                    status.apply_letters(&text())
                }
                "x-keywords" | "x-mozilla-keys" => {
                    text().split([' ', '\t', ',']).for_each(|word| status.flags.add_keyword(word))
                }
                "x-mozilla-status" => status
                    .apply_mozilla_status(u32::from_str_radix(&text(), 16).unwrap_or(0) & 0xffff),
                "x-mozilla-status2" => status
                    .apply_mozilla_status(u32::from_str_radix(&text(), 16).unwrap_or(0) & !0xffff),
                "x-imap" => {
                    status.is_expunged |=
                        memchr::memmem::find(header.bytes(), b"FOLDER INTERNAL DATA").is_some()
                }
                "x-gmail-labels" if gmail => status.labels = Some(decode_words(&text())),
                name if DISCARDED_FIELDS.contains(&name) => {}
                _ => continue,
            }
            // Clients write their status fields at the top of the header. An expunge mark below a
            // Received field arrived with the message, from another user's file or from the sender,
            // so it is ignored.
            if is_after_received {
                status.is_expunged = was_expunged;
            }
            seen.push(name);
            let at = field.raw.as_ptr().addr() - message.as_ptr().addr();
            kept.extend_from_slice(&message[from..at]);
            from = at + field.raw.len();
        }
        let end = header.bytes().len().max(from);
        kept.extend_from_slice(&message[from..end]);
        (status, kept, &message[end..])
    }

    pub(super) fn apply_letters(&mut self, text: &str) {
        for (letter, flag) in STATUS_LETTERS {
            self.flags.system |= if text.contains(letter) { flag } else { 0 };
        }
    }

    /// Applies Thunderbird's status bits.
    fn apply_mozilla_status(&mut self, bits: u32) {
        for (bit, flag) in [
            (1, SourceFlags::SEEN),
            (2, SourceFlags::ANSWERED),
            (4, SourceFlags::FLAGGED),
            (0x20_0000, SourceFlags::DELETED),
        ] {
            self.flags.system |= if bits & bit != 0 { flag } else { 0 };
        }
        self.is_expunged |= bits & 8 != 0;
        if bits & 0x1000 != 0 {
            self.flags.add_keyword("$Forwarded");
        }
    }
}
