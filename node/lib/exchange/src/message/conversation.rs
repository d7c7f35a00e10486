//! Conversation ids and indexes. Both are computed from the message alone, so they are the same in
//! every folder and on every node.

use posthouse_mime::{MailEnvelope, decode_words};

use super::{Message, message_ids};

/// The prefixes of replies and forwards in common languages.
const SUBJECT_PREFIXES: [&str; 12] =
    ["re", "fw", "fwd", "aw", "wg", "antw", "sv", "vs", "tr", "rv", "odp", "res"];
/// Maximum number of leading subject tags that are ignored.
const MAX_TAGS: usize = 8;
/// The seconds between the FILETIME epoch (1601) and the Unix epoch.
const FILETIME_EPOCH_OFFSET: u64 = 11_644_473_600;

/// Identifies the messages that have the same topic and descend from the same first message.
///
/// The first half is a hash of the topic. It lets a search select candidates by their stored
/// envelopes, which lack the References field from which the second half is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConversationId(pub [u8; 16]);

impl ConversationId {
    /// Returns whether a message with this envelope can belong to the conversation.
    pub fn may_include(&self, envelope: &MailEnvelope) -> bool {
        let subject = decode_words(envelope.subject.as_deref().unwrap_or_default());
        self.0.starts_with(&topic_hash(topic(&subject)))
    }
}

impl Message<'_> {
    pub fn conversation_id(&self) -> ConversationId {
        let ancestors = self.ancestors();
        let root = ancestors.first().map(String::as_str).or(self.message_id()).unwrap_or_default();
        let mut id = [0; 16];
        let halves = topic_hash(self.topic()).into_iter().chain(short_hash(root));
        id.iter_mut().zip(halves).for_each(|(to, byte)| *to = byte);
        ConversationId(id)
    }

    /// Returns the ids of the messages to which this one responds, oldest first.
    pub(super) fn ancestors(&self) -> Vec<String> {
        let ids = |name| Some(message_ids(&self.field(name)?).map(str::to_owned).collect());
        let references = ids("References").filter(|ids: &Vec<String>| !ids.is_empty());
        references.or_else(|| ids("In-Reply-To")).unwrap_or_default()
    }
}

/// Returns the index by which clients order a conversation: the five high bytes of the FILETIME of
/// `unix_seconds` (MS-ASCON §2.2.2.4).
pub fn conversation_index(unix_seconds: u64) -> [u8; 5] {
    let ticks = unix_seconds.saturating_add(FILETIME_EPOCH_OFFSET).saturating_mul(10_000_000);
    let [a, b, c, d, e, ..] = ticks.to_be_bytes();
    [a, b, c, d, e]
}

pub(super) fn topic(mut subject: &str) -> &str {
    while let Some((prefix, rest)) = subject.split_once(':')
        && SUBJECT_PREFIXES.iter().any(|known| known.eq_ignore_ascii_case(prefix.trim()))
    {
        subject = rest;
    }
    subject.trim()
}

/// White space is ignored, because clients fold long subjects at different positions. Leading tags
/// such as `[EXTERNAL]` are ignored, because only some messages of a conversation have them.
fn topic_hash(mut text: &str) -> [u8; 8] {
    for _ in 0..MAX_TAGS {
        let tagged = text.strip_prefix('[').and_then(|tagged| tagged.split_once(']'));
        text = tagged.map_or(text, |(_, rest)| topic(rest));
    }
    short_hash(&text.to_lowercase().replace(char::is_whitespace, ""))
}

fn short_hash(text: &str) -> [u8; 8] {
    blake3::hash(text.as_bytes()).as_bytes().first_chunk().copied().unwrap_or_default()
}
