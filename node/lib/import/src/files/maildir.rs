//! The Maildir format: one file per message, with the flags in the file name.

use std::collections::HashMap;

use posthouse_mime::utf7;

use super::names;
use crate::{SourceFlags, SourceItem};

/// The file in which Dovecot maps the lower-case flag letters of a folder to keywords.
pub const KEYWORDS_FILE: &str = "dovecot-keywords";
/// The files in which Dovecot and Courier record the UID of each message.
pub(super) const UID_FILES: [&str; 2] = ["dovecot-uidlist", "courierimapuiddb"];
const FLAG_LETTERS: [(char, u8); 5] = [
    ('D', SourceFlags::DRAFT),
    ('F', SourceFlags::FLAGGED),
    ('R', SourceFlags::ANSWERED),
    ('S', SourceFlags::SEEN),
    ('T', SourceFlags::DELETED),
];
/// The characters that can separate the unique name from the flags, as the colon does in
/// `name:2,S`. Windows forbids colons in file names, so network shares and archive tools substitute
/// other characters.
const INFO_SEPARATORS: [&str; 13] = [
    ":", ";", "!", "_", " ", "-", "%3A", "%3a", "\u{f022}", "\u{f03a}", "\u{ff1a}", "\u{a789}",
    "\u{2236}",
];

/// The keywords of a folder, indexed by flag letter.
#[derive(Debug, Default)]
pub struct MaildirKeywords([Option<String>; 26]);

impl MaildirKeywords {
    pub(super) fn parse(file: &[u8]) -> Self {
        let mut all = Self::default();
        for line in String::from_utf8_lossy(file).lines() {
            let Some((number, word)) = line.trim().split_once(' ') else { continue };
            if let Some(slot) = number.parse().ok().and_then(|number: usize| all.0.get_mut(number))
            {
                *slot = Some(word.to_owned());
            }
        }
        all
    }

    /// Returns the content of [`KEYWORDS_FILE`].
    pub fn to_text(&self) -> String {
        let all = self.0.iter().enumerate();
        all.filter_map(|(number, word)| Some(format!("{number} {}\n", word.as_ref()?))).collect()
    }

    fn assign_letter(&mut self, word: &str) -> Option<char> {
        let fits =
            |one: &Option<String>| one.as_ref().is_none_or(|one| one.eq_ignore_ascii_case(word));
        let at = self.0.iter().position(fits)?;
        self.0[at].get_or_insert_with(|| word.to_owned());
        ('a'..='z').nth(at)
    }

    /// Returns the file name for a message, and the keywords for which no letter is left.
    pub fn file_name(
        &mut self,
        received: i64,
        uid: u32,
        flags: &SourceFlags,
    ) -> (String, Vec<String>) {
        let set = FLAG_LETTERS.iter().filter(|(_, flag)| flags.system & flag != 0);
        let mut letters: Vec<char> = set.map(|(letter, _)| *letter).collect();
        let mut unassigned = flags.keywords.clone();
        unassigned
            .retain(|word| self.assign_letter(word).map(|letter| letters.push(letter)).is_none());
        letters.sort_unstable();
        (
            format!("{received:010}.U{uid:010}.posthouse:2,{}", String::from_iter(letters)),
            unassigned,
        )
    }

    /// Derives the key, flags and arrival time of a message from its file name.
    pub(super) fn parse_file_name(
        &self,
        file: &posthouse_remote_storage::StorageEntry,
    ) -> SourceItem {
        let (unique, letters) = split_file_name(&file.name);
        let mut flags = SourceFlags::default();
        for (letter, flag) in FLAG_LETTERS {
            flags.system |= if letters.contains(letter) { flag } else { 0 };
        }
        let words = ('a'..='z').zip(&self.0).filter(|(letter, _)| letters.contains(*letter));
        flags.keywords = words.filter_map(|(_, word)| word.clone()).collect();
        if letters.contains('P') && !flags.keywords.iter().any(|word| word == "$Forwarded") {
            flags.keywords.push("$Forwarded".to_owned());
        }
        // The arrival time is the earlier of the timestamp in the file name and the modification
        // time. Copying a file makes its modification time too late, while a message appended over
        // IMAP has its original date only in the modification time.
        let digits = unique.split('.').next().filter(|digits| (9..=10).contains(&digits.len()));
        let named = digits.and_then(|digits| digits.parse().ok());
        let received = named.into_iter().chain(file.modified).min();
        SourceItem {
            key: unique.to_owned(),
            version: String::new(),
            size: file.size,
            received,
            flags,
        }
    }
}

/// Splits a file name into the unique name and the flag letters.
fn split_file_name(name: &str) -> (&str, &str) {
    let found = name.rsplit_once("2,").and_then(|(before, letters)| {
        let unique = INFO_SEPARATORS.iter().find_map(|separator| before.strip_suffix(separator))?;
        // In `….mail-2,S=1234`, the host name ends with 2 and is followed by the size.
        let letters = letters.split(',').next().filter(|letters| !letters.contains('='))?;
        Some((unique, letters))
    });
    found.unwrap_or((name, ""))
}

/// The UIDs that the old server assigned, by unique name.
#[derive(Default)]
pub(super) struct MaildirUids(HashMap<String, u32>);

impl MaildirUids {
    /// Parses one of [`UID_FILES`]. After the header, each line has the form `uid name` or
    /// `uid [extensions] :name`.
    pub(super) fn parse(file: &[u8]) -> Self {
        let entry = |line: &str| -> Option<(String, u32)> {
            let (uid, rest) = line.split_once(' ')?;
            let name = line.split_once(" :").map_or(rest, |(_, name)| name);
            Some((split_file_name(name).0.to_owned(), uid.parse().ok()?))
        };
        Self(String::from_utf8_lossy(file).lines().skip(1).filter_map(entry).collect())
    }

    /// Returns a key that sorts messages in order of arrival: by UID, and then, for those that the
    /// old server had not indexed, by time. The `M` field of a unique name has the microseconds.
    pub(super) fn arrival_order(&self, item: &SourceItem) -> (u32, Option<i64>, Option<u32>) {
        let microseconds = || -> Option<u32> {
            let (_, rest) = item.key.split('.').nth(1)?.split_once('M')?;
            rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
        };
        (self.0.get(&item.key).copied().unwrap_or(u32::MAX), item.received, microseconds())
    }
}

/// Encodes one level of a folder name for Maildir++, including the leading dot.
pub fn encode_level(name: &str) -> String {
    format!(".{}", utf7::encode(&names::escape(name, true)))
}

/// Splits a Maildir++ directory name into levels. Dovecot can be configured to escape a dot within
/// a level as `\2e`.
pub(super) fn decode_levels(name: &str) -> Vec<String> {
    let all = name.split('.').filter(|level| !level.is_empty());
    all.map(|level| names::unescape(&level.replace("\\2e", ".").replace("\\2E", "."))).collect()
}

/// Returns the message with Unix line endings, as a Maildir file stores it.
pub fn format_message(message: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(message.len());
    crate::text::lines(message).for_each(|line| super::push_line(&mut text, line));
    text
}
