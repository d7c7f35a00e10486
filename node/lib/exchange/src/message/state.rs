//! Maps the read state, follow-up flag and categories of a message to IMAP flags and keywords.

use posthouse_mime::decode_q_encoding;

/// The keywords without a `$` prefix that mail clients use for purposes other than labels.
const RESERVED_KEYWORDS: [&str; 4] = ["Junk", "NonJunk", "NotJunk", "JunkRecorded"];
/// The ASCII characters that an IMAP atom cannot contain, or that have a meaning in the encoding.
const ESCAPED: &[u8] = b"(){]%*\"\\_=$";

/// The mutable state of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageState {
    pub is_read: bool,
    pub is_flagged: bool,
    pub is_answered: bool,
    pub keywords: Vec<String>,
}

impl MessageState {
    /// The keyword of a message that has been forwarded.
    pub const FORWARDED: &str = "$Forwarded";
    /// The keyword of a message whose follow-up is complete.
    pub const COMPLETED: &str = "$Completed";

    /// A client that knows only the flag begins a new follow-up by setting it.
    pub fn is_completed(&self) -> bool {
        let is_mark = |keyword: &String| keyword.eq_ignore_ascii_case(Self::COMPLETED);
        !self.is_flagged && self.keywords.iter().any(is_mark)
    }

    pub fn is_forwarded(&self) -> bool {
        self.keywords.iter().any(|keyword| keyword.eq_ignore_ascii_case(Self::FORWARDED))
    }

    pub fn categories(&self) -> Vec<String> {
        self.keywords.iter().filter_map(|keyword| category_of(keyword)).collect()
    }
}

/// A change of [`MessageState`]. `None` leaves a property unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatePatch {
    pub is_read: Option<bool>,
    pub is_flagged: Option<bool>,
    pub is_completed: Option<bool>,
    pub categories: Option<Vec<String>>,
}

/// The flags and keywords to set and to clear. All others stay as they are, so that a concurrent
/// change by another client is not undone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateChange {
    pub set: MessageState,
    pub clear: MessageState,
}

impl StatePatch {
    /// Shortens each category whose keyword would be longer than `max_bytes`.
    pub fn shorten_categories(&mut self, max_bytes: usize) {
        for name in self.categories.iter_mut().flatten() {
            name.truncate(name.floor_char_boundary(max_bytes));
            while keyword_of(name).len() > max_bytes {
                name.pop();
            }
        }
    }

    /// Returns the change that the patch makes to a message with these keywords.
    pub fn change(&self, keywords: &[String]) -> StateChange {
        let state = |value: bool| MessageState {
            is_read: self.is_read == Some(value),
            is_flagged: self.is_flagged == Some(value),
            keywords: Vec::from_iter(
                (self.is_completed == Some(value)).then(|| MessageState::COMPLETED.to_owned()),
            ),
            ..MessageState::default()
        };
        let (mut set, mut clear) = (state(true), state(false));
        let Some(wanted) = &self.categories else { return StateChange { set, clear } };
        let mut missing: Vec<&String> = wanted.iter().filter(|name| !name.is_empty()).collect();
        for keyword in keywords {
            let Some(category) = category_of(keyword) else { continue };
            // The store compares keywords without regard to case.
            missing.retain(|name| !name.eq_ignore_ascii_case(&category));
            if !wanted.iter().any(|name| name.eq_ignore_ascii_case(&category)) {
                clear.keywords.push(keyword.clone());
            }
        }
        set.keywords.extend(missing.into_iter().map(|name| keyword_of(name)));
        StateChange { set, clear }
    }
}

fn is_reserved(keyword: &str) -> bool {
    keyword.starts_with('$')
        || RESERVED_KEYWORDS.iter().any(|one| one.eq_ignore_ascii_case(keyword))
}

/// Encodes a category as an IMAP atom, in the Q encoding of RFC 2047 §4.2.
fn keyword_of(category: &str) -> String {
    let encode = |(index, byte): (usize, u8)| match byte {
        b' ' => "_".to_owned(),
        _ if !byte.is_ascii_graphic()
            || ESCAPED.contains(&byte)
            || (index == 0 && is_reserved(category)) =>
        {
            format!("={byte:02X}")
        }
        _ => char::from(byte).to_string(),
    };
    category.bytes().enumerate().map(encode).collect()
}

fn category_of(keyword: &str) -> Option<String> {
    if is_reserved(keyword) {
        return None;
    }
    let decoded = String::from_utf8(decode_q_encoding(keyword));
    Some(decoded.unwrap_or_else(|_| keyword.to_owned()))
}
