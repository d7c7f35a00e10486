//! Parses the status fields that mail clients add to the header of a message in a mailbox file.
//! They belong to the file and are not part of the message.

use posthouse_mime::{Header, decode_words, fields::unfold};

use crate::Flags;

/// Bookkeeping fields that are removed and otherwise ignored.
const COUNTERS: [&str; 3] = ["x-uid", "x-imapbase", "content-length"];
/// The flag letters of `Status` and `X-Status`.
pub(super) const LETTERS: [(char, u8); 5] = [
    ('R', Flags::SEEN),
    ('A', Flags::ANSWERED),
    ('F', Flags::FLAGGED),
    ('D', Flags::DELETED),
    ('T', Flags::DRAFT),
];

/// The state that the status fields record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    pub(super) flags: Flags,
    /// The message was deleted or moved and the file has not been compacted since, or it is the
    /// server's internal pseudo-message.
    pub(super) is_gone: bool,
    /// The unparsed value of `X-Gmail-Labels`.
    pub(super) labels: Option<String>,
}

impl Marks {
    /// Extracts the status fields from a message. Returns them, the header without them, and the
    /// body. `gmail` is true if the file comes from Google Takeout.
    pub(super) fn take(message: &[u8], gmail: bool) -> (Self, Vec<u8>, &[u8]) {
        let header = Header::of(message);
        let (mut marks, mut kept, mut from) = (Self::default(), Vec::new(), 0);
        let (mut seen, mut has_travelled) = (Vec::new(), false);
        for field in header.fields() {
            let name = field.name.to_ascii_lowercase();
            let text = || String::from_utf8_lossy(&unfold(field.value)).into_owned();
            let is_first = !seen.contains(&name);
            let was_gone = marks.is_gone;
            has_travelled |= name == "received";
            match name.as_str() {
                _ if !is_first => continue,
                "status" | "x-status" if text().bytes().all(|b| b"ROUNAFDT$ ".contains(&b)) => {
                    marks.letters(&text())
                }
                "x-keywords" | "x-mozilla-keys" => {
                    text().split([' ', '\t', ',']).for_each(|word| marks.keyword(word))
                }
                "x-mozilla-status" => {
                    marks.mozilla(u32::from_str_radix(&text(), 16).unwrap_or(0) & 0xffff)
                }
                "x-mozilla-status2" => {
                    marks.mozilla(u32::from_str_radix(&text(), 16).unwrap_or(0) & !0xffff)
                }
                "x-imap" => {
                    marks.is_gone |=
                        memchr::memmem::find(header.bytes(), b"FOLDER INTERNAL DATA").is_some()
                }
                "x-gmail-labels" if gmail => marks.labels = Some(decode_words(&text())),
                name if COUNTERS.contains(&name) => {}
                _ => continue,
            }
            // Clients write the expunge mark at the top. Below a Received field, it arrived with
            // the message, from another user's file or from the sender.
            if has_travelled {
                marks.is_gone = was_gone;
            }
            seen.push(name);
            let at = field.raw.as_ptr().addr() - message.as_ptr().addr();
            kept.extend_from_slice(&message[from..at]);
            from = at + field.raw.len();
        }
        let end = header.bytes().len().max(from);
        kept.extend_from_slice(&message[from..end]);
        (marks, kept, &message[end..])
    }

    pub(super) fn letters(&mut self, text: &str) {
        for (letter, flag) in LETTERS {
            self.flags.system |= if text.contains(letter) { flag } else { 0 };
        }
    }

    pub(super) fn keyword(&mut self, word: &str) {
        const MOST: usize = 64;
        let keywords = &mut self.flags.keywords;
        if !word.is_empty() && keywords.len() < MOST && !keywords.iter().any(|known| known == word)
        {
            keywords.push(word.to_owned());
        }
    }

    /// Applies Thunderbird's status bits.
    fn mozilla(&mut self, bits: u32) {
        for (bit, flag) in [
            (1, Flags::SEEN),
            (2, Flags::ANSWERED),
            (4, Flags::FLAGGED),
            (0x20_0000, Flags::DELETED),
        ] {
            self.flags.system |= if bits & bit != 0 { flag } else { 0 };
        }
        self.is_gone |= bits & 8 != 0;
        if bits & 0x1000 != 0 {
            self.keyword("$Forwarded");
        }
    }
}
