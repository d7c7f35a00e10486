//! The tokeniser of the Bayes classifier. Any change to its output needs a new table, because stored
//! counts and the undoing of training depend on it.
//!
//! It reads only what the author's software wrote. Trace fields, dates, recipient addresses,
//! mailing list fields and the results of other filters are ignored: they describe how a message
//! was collected, and they differ between the time of filtering and the time of training.

use mail_parser::{Message, MessageParser, MimeHeaders, PartType, decoders::html::html_to_text};
use posthouse_directory::BayesTable;
use unicode_segmentation::UnicodeSegmentation;

/// Maximum number of bytes of text and HTML that are read per message.
const MAX_TEXT: usize = 128 << 10;
/// Maximum number of words that are read per text.
const MAX_WORDS: usize = 3_000;
/// Maximum length of a token in bytes. Longer ones are truncated.
const MAX_TOKEN: usize = 48;
/// The fields whose presence, order and form identify the sending software.
const AUTHOR_FIELDS: [&str; 21] = [
    "from",
    "to",
    "cc",
    "subject",
    "date",
    "message-id",
    "reply-to",
    "in-reply-to",
    "references",
    "mime-version",
    "content-type",
    "content-transfer-encoding",
    "content-disposition",
    "x-mailer",
    "user-agent",
    "x-priority",
    "x-msmail-priority",
    "x-mimeole",
    "importance",
    "organization",
    "thread-index",
];

/// A kind of token. Each kind is averaged separately, so that a long text cannot outweigh the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The order and form of header fields, and the MIME structure.
    Header,
    Author,
    /// Four adjacent characters of the subject.
    Subject,
    Word,
    /// Two adjacent words.
    Pair,
    Url,
    /// The pattern of capitals, digits and punctuation in a word.
    Shape,
}

impl Group {
    pub const ALL: [Self; 7] =
        [Self::Header, Self::Author, Self::Subject, Self::Word, Self::Pair, Self::Url, Self::Shape];

    /// Returns the maximum number of distinct tokens of this kind.
    const fn limit(self) -> usize {
        match self {
            Self::Word | Self::Pair => 800,
            Self::Header | Self::Url | Self::Shape => 150,
            Self::Subject => 100,
            Self::Author => 10,
        }
    }
}

/// The distinct tokens of a message, each as a bucket of the table.
pub fn extract(message: &[u8], salt: &[u8; 32]) -> Vec<(Group, u32)> {
    let mut tokens = Tokenizer {
        salt,
        seen: vec![0; BayesTable::BUCKETS / 64],
        counts: [0; 7],
        found: Vec::new(),
    };
    if let Some(parsed) = MessageParser::new().parse(message) {
        tokens.add_fields(&parsed);
        tokens.add_author(&parsed);
        let subject: Vec<char> = parsed.subject().unwrap_or_default().chars().take(200).collect();
        for characters in subject.windows(4) {
            tokens.add_exact(Group::Subject, &String::from_iter(characters));
        }
        tokens.add_parts(&parsed);
    }
    tokens.found
}

struct Tokenizer<'a> {
    salt: &'a [u8; 32],
    /// One bit for each bucket that is in `found`.
    seen: Vec<u64>,
    counts: [usize; 7],
    found: Vec<(Group, u32)>,
}

impl Tokenizer<'_> {
    fn add_fields(&mut self, message: &Message<'_>) {
        let is_author_field =
            |name: &str| AUTHOR_FIELDS.iter().any(|one| one.eq_ignore_ascii_case(name));
        let (mut previous, mut recipients) = ("", 0);
        for (name, value) in message.headers_raw().filter(|(name, _)| is_author_field(name)) {
            self.add(Group::Header, &format!("{previous}>{name}"));
            previous = name;
            let (name, value) = (name.to_ascii_lowercase(), value.trim());
            match name.as_str() {
                "date" | "subject" | "references" => {}
                "to" | "cc" => recipients += value.matches('@').count(),
                "x-mailer" | "user-agent" => {
                    let words = value.split(|c: char| !c.is_alphanumeric() && c != '.');
                    words.take(8).for_each(|word| self.add(Group::Header, word));
                }
                "x-priority" | "x-msmail-priority" | "x-mimeole" | "importance"
                | "mime-version" => {
                    self.add(Group::Header, &format!("{name}:{}", tail(value, 24)));
                }
                _ => self.add_exact(Group::Header, &format!("{name}:{}", shape(value, 16))),
            }
        }
        self.add(Group::Header, &format!("recipients:{}", (recipients + 1).ilog2()));
        if let Some(boundary) = message.content_type().and_then(|kind| kind.attribute("boundary")) {
            self.add_exact(Group::Header, &format!("boundary:{}", shape(boundary, 24)));
        }
    }

    fn add_author(&mut self, message: &Message<'_>) {
        let Some(from) = message.from().and_then(|from| from.first()) else { return };
        let name = from.name().unwrap_or_default();
        name.unicode_words().take(8).for_each(|word| self.add(Group::Author, word));
        let Some((local, domain)) = from.address().and_then(|one| one.rsplit_once('@')) else {
            return;
        };
        self.add(Group::Author, &format!("@{domain}"));
        self.add_exact(Group::Header, &format!("local:{}", shape(local, 24)));
        self.add(Group::Header, &format!("tld:{}", domain.rsplit('.').next().unwrap_or_default()));
        let id = message.message_id().unwrap_or_default();
        let is_own_id = id.rsplit(['.', '@']).take(2).eq(domain.rsplit('.').take(2));
        self.add(Group::Header, &format!("own id:{is_own_id}"));
    }

    fn add_parts(&mut self, message: &Message<'_>) {
        let mut left = MAX_TEXT;
        for part in message.parts.iter().take(20) {
            if let Some(kind) = part.content_type() {
                let media = format!("{}/{}", kind.ctype(), kind.subtype().unwrap_or_default());
                let charset = kind.attribute("charset").unwrap_or_default();
                let encoding = part.content_transfer_encoding().unwrap_or_default();
                for token in [&media, charset, encoding, &format!("{media} {charset} {encoding}")] {
                    self.add(Group::Header, token);
                }
            }
            if let Some((_, extension)) = part.attachment_name().and_then(|it| it.rsplit_once('.'))
            {
                self.add(Group::Header, &format!("file:{extension}"));
            }
            let (PartType::Text(text) | PartType::Html(text)) = &part.body else { continue };
            let text = super::truncate(text, left);
            left -= text.len();
            self.add_urls(text);
            match part.body {
                // Stored counts depend on this converter, so `posthouse_mime` cannot replace it.
                PartType::Html(_) => self.add_text(&html_to_text(text)),
                _ => self.add_text(text),
            }
        }
    }

    fn add_urls(&mut self, text: &str) {
        let starts = ["://", "mailto:"].map(|start| text.split(start).skip(1).take(100));
        for rest in starts.into_iter().flatten() {
            let rest = super::truncate(rest, 200);
            let url = rest.split(|c: char| c.is_whitespace() || "\"'<>".contains(c)).next();
            let url = url.unwrap_or_default();
            let host = url.split(['/', ':', '?']).next().unwrap_or_default();
            self.add(Group::Url, &format!("//{host}"));
            self.add_exact(Group::Url, &format!(":{}", shape(host, 24)));
            url.split(|c: char| !c.is_alphabetic()).for_each(|word| self.add(Group::Url, word));
        }
    }

    /// In scripts without spaces each character is a word, so the pairs are character bigrams.
    fn add_text(&mut self, text: &str) {
        let mut previous = None;
        for word in text.unicode_words().take(MAX_WORDS) {
            if !self.has_room(Group::Word) && !self.has_room(Group::Pair) {
                break;
            }
            let hash = self.hash(Group::Word, &word.to_lowercase());
            if word.len() > 1 {
                self.insert(Group::Word, hash);
            }
            if let Some(previous) = previous.replace(hash) {
                // Both hashes are salted and uniform, so they need only be mixed asymmetrically.
                self.insert(
                    Group::Pair,
                    previous.rotate_left(29).wrapping_add(hash.rotate_left(43)),
                );
            }
        }
        let words = text.split_whitespace().take(MAX_WORDS / 3);
        // Most words are in lower case, and their shape says nothing.
        for word in words.filter(|word| !word.bytes().all(|byte| byte.is_ascii_lowercase())) {
            self.add_exact(Group::Shape, &shape(word, 8));
        }
    }

    /// Adds a token without regard to letter case.
    fn add(&mut self, group: Group, token: &str) {
        self.add_exact(group, &super::truncate(token, MAX_TOKEN).to_lowercase());
    }

    fn add_exact(&mut self, group: Group, token: &str) {
        if !token.is_empty() && self.has_room(group) {
            self.insert(group, self.hash(group, token));
        }
    }

    fn hash(&self, group: Group, token: &str) -> u64 {
        let mut input = [0; MAX_TOKEN + 1];
        let bytes = std::iter::once(group as u8).chain(token.bytes());
        input.iter_mut().zip(bytes).for_each(|(slot, byte)| *slot = byte);
        let hash = blake3::keyed_hash(self.salt, &input);
        hash.as_bytes().first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes))
    }

    fn has_room(&self, group: Group) -> bool {
        self.counts.get(group as usize).is_some_and(|count| *count < group.limit())
    }

    fn insert(&mut self, group: Group, hash: u64) {
        let bucket = (hash % BayesTable::BUCKETS as u64) as u32;
        if let Some(count) = self.counts.get_mut(group as usize)
            && *count < group.limit()
            && let Some(bits) = self.seen.get_mut(bucket as usize / 64)
            && *bits & (1 << (bucket % 64)) == 0
        {
            *bits |= 1 << (bucket % 64);
            *count += 1;
            self.found.push((group, bucket));
        }
    }
}

/// Replaces each run of small letters by `a`, of capitals by `A` and of digits by `9`, and returns
/// at most `limit` characters.
fn shape(text: &str, limit: usize) -> String {
    let classes = text.chars().map(|c| match c {
        _ if c.is_uppercase() => 'A',
        _ if c.is_alphabetic() => 'a',
        _ if c.is_numeric() => '9',
        _ => c,
    });
    let mut previous = ' ';
    let is_new = |c: &char| std::mem::replace(&mut previous, *c) != *c || !c.is_alphanumeric();
    classes.filter(is_new).take(limit).collect()
}

fn tail(text: &str, bytes: usize) -> &str {
    text.get(text.len().saturating_sub(bytes)..).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: &str = "From: Anna <anna@x.test>\r\nTo: ben@y.test\r\nSubject: Lunch\r\n\
        Date: Thu, 24 Dec 2026 10:00:00 +0000\r\n\r\nAt NOON? https://x.test/menu\r\n";

    #[test]
    fn tokens_do_not_depend_on_how_a_message_was_collected() {
        let collected = format!(
            "Return-Path: <a@b.test>\r\nReceived: by c.test\r\nDelivered-To: d@c.test\r\n\
             X-Spam-Flag: YES\r\nList-Id: <e.test>\r\nSender: e@e.test\r\n{}",
            MESSAGE.replace("2026", "2002").replace("ben@y", "kim@z")
        );
        let tokens = extract(MESSAGE.as_bytes(), &[7; 32]);
        assert_eq!(tokens, extract(collected.as_bytes(), &[7; 32]));
        assert_ne!(tokens, extract(MESSAGE.as_bytes(), &[8; 32]));
        assert!(Group::ALL.iter().all(|group| tokens.iter().any(|(one, _)| one == group)));
    }

    #[test]
    fn long_message_fits_into_a_training_sample() {
        assert!(Group::ALL.map(Group::limit).iter().sum::<usize>() <= BayesTable::MAX_TOKENS);
        let words: String = (0..5_000).map(|number| format!("word{number} ")).collect();
        let tokens = extract(format!("{MESSAGE}{words}").as_bytes(), &[7; 32]);
        let words = tokens.iter().filter(|(group, _)| *group == Group::Word);
        assert_eq!(words.count(), Group::Word.limit());
    }
}
