//! Determines the code page of 8-bit strings. Outlook 97 to 2002 writes them in the code page of the
//! computer, which the file does not state.

use std::collections::BTreeMap;

use encoding_rs::Encoding;
use posthouse_exchange::mapi::PropertyName;
use posthouse_mime::rtf::code_page;

use crate::{
    cursor::Cursor,
    properties::{RawProperty, kind},
    tags,
};

/// The maximum amount of text from which the code page is guessed, in bytes.
const MAX_SAMPLE: usize = 64 << 10;

fn number(properties: &[RawProperty], name: PropertyName) -> Option<i32> {
    let found = properties.iter().find(|one| PropertyName::Tag(one.id) == name)?;
    Cursor(&found.bytes).u32().map(u32::cast_signed)
}

/// Returns the encoding that an item states for its own strings.
pub(crate) fn stated_encoding(properties: &[RawProperty]) -> Option<&'static Encoding> {
    code_page(number(properties, tags::MESSAGE_CODE_PAGE)?)
}

/// Returns the Windows code page for the script of a charset that is used in mail.
fn windows_code_page(internet: i32) -> Option<i32> {
    Some(match internet {
        874 | 932 | 936 | 949 | 950 | 1250..=1258 => internet,
        50220..=50222 | 51932 => 932,
        52936 | 54936 => 936,
        50225 | 51949 => 949,
        28592 => 1250,
        20866 | 21866 | 28595 => 1251,
        28591 | 28605 => 1252,
        28597 => 1253,
        28599 => 1254,
        28598 | 38598 => 1255,
        28596 => 1256,
        28594 | 28603 => 1257,
        _ => return None,
    })
}

/// Collects evidence for the code page of a file.
#[derive(Default)]
pub(crate) struct CodePageGuess {
    /// For each code page, the number of items that suggest it and have non-ASCII strings.
    votes: BTreeMap<i32, u64>,
    sample: Vec<u8>,
}

impl CodePageGuess {
    pub(crate) fn add(&mut self, properties: &[RawProperty]) {
        let is_evidence = |one: &&RawProperty| one.kind == kind::STRING_8 && !one.bytes.is_ascii();
        let mut strings = properties.iter().filter(is_evidence).peekable();
        let names = [tags::MESSAGE_CODE_PAGE, tags::INTERNET_CODE_PAGE];
        let suggested = names.iter().find_map(|name| windows_code_page(number(properties, *name)?));
        if let Some(page) = suggested.filter(|_| strings.peek().is_some()) {
            *self.votes.entry(page).or_default() += 1;
        }
        for string in strings {
            if self.sample.len() + string.bytes.len() < MAX_SAMPLE {
                self.sample.extend(string.bytes.iter().filter(|byte| **byte >= b' ').chain(b"\n"));
            }
        }
    }

    pub(crate) fn encoding(&self) -> &'static Encoding {
        let favourite = self.votes.iter().max_by_key(|(_, votes)| **votes);
        favourite.and_then(|(page, _)| code_page(*page)).unwrap_or_else(|| {
            if self.sample.is_empty() {
                return encoding_rs::WINDOWS_1252;
            }
            posthouse_text::guess(&self.sample, "")
        })
    }
}
