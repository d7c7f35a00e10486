//! What mail programs note in the header of a message that they keep in a file. It belongs to the file, not to the message.

use posthouse_mime::{Header, decode_words, fields::unfold};

use crate::Flags;

/// Fields that say nothing that is kept.
const COUNTERS: [&str; 3] = ["x-uid", "x-imapbase", "content-length"];
/// Letters of `Status` and `X-Status`.
pub(super) const LETTERS: [(char, u8); 5] = [
    ('R', Flags::SEEN),
    ('A', Flags::ANSWERED),
    ('F', Flags::FLAGGED),
    ('D', Flags::DELETED),
    ('T', Flags::DRAFT),
];

/// What was noted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    pub(super) flags: Flags,
    /// It was deleted or moved, and the file not compacted since; or it is the server's own record.
    pub(super) is_gone: bool,
    /// Those of Gmail, as one text.
    pub(super) labels: Option<String>,
}

impl Marks {
    /// Takes them out of a message: gives its header without them, and its text. `gmail`: the file is from Google Takeout.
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
            // programs write that at the top; further down it came with the message, from another's file or from its sender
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

    /// Thunderbird's bits.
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
