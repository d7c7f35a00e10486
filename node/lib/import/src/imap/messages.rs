//! Lists and fetches the messages of a folder. This module performs no I/O.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use posthouse_mime::{Date, Header};

use super::codec::{Answer, Command, Status, Value, Verdict};
use crate::{Entry, Fetched, Flags, Listing, Problem, Trouble};

/// Maximum number of messages in one folder.
const MAX_MESSAGES: usize = 5_000_000;
/// Maximum memory for the keywords of one folder, in bytes.
const MAX_KEYWORD_BYTES: usize = 128 << 20;
const SYSTEM: [(&str, u8); 5] = [
    ("\\Seen", Flags::SEEN),
    ("\\Answered", Flags::ANSWERED),
    ("\\Flagged", Flags::FLAGGED),
    ("\\Deleted", Flags::DELETED),
    ("\\Draft", Flags::DRAFT),
];
/// The start of the subject of the placeholder that Exchange returns for an item that it cannot
/// convert to a message.
const STAND_IN: &str = "Retrieval using the IMAP4 protocol failed";

/// The result of EXAMINE.
#[derive(Clone, Copy, Default)]
pub(super) struct Examined {
    pub exists: Option<usize>,
    pub validity: u32,
}

impl Examined {
    pub(super) fn take(&mut self, answer: &Answer) {
        match answer {
            Answer::Data(values) if values.get(1).is_some_and(|word| word.is("EXISTS")) => {
                self.exists = values.first().and_then(Value::number);
            }
            Answer::Status(status) => {
                let said = status.code("UIDVALIDITY").and_then(|it| it.trim().parse::<i64>().ok());
                // Some servers report UIDVALIDITY as a signed number.
                self.validity = said.map_or(self.validity, |number| number as u32);
            }
            _ => {}
        }
    }
}

/// The data item names and values of a FETCH response, in any order.
struct Fields<'a>(&'a [Value]);

impl<'a> Fields<'a> {
    fn of(answer: &'a Answer) -> Option<Self> {
        let Answer::Data(values) = answer else { return None };
        values.get(1).filter(|word| word.is("FETCH"))?;
        Some(Self(values.get(2)?.list()))
    }

    fn get(&self, name: &str) -> Option<&'a Value> {
        self.0.get(self.0.iter().position(|value| value.is(name))? + 1)
    }
}

/// Collects the messages of a folder from FETCH responses.
pub(super) struct Listed {
    examined: Examined,
    /// Messages with one of these Gmail labels are omitted.
    elsewhere: Option<HashSet<Vec<u8>>>,
    entries: BTreeMap<u32, (Entry, bool)>,
    expunged: usize,
    keyword_bytes: usize,
}

impl Listed {
    pub(super) fn new(examined: Examined, elsewhere: Option<HashSet<Vec<u8>>>) -> Self {
        Self { examined, elsewhere, entries: BTreeMap::new(), expunged: 0, keyword_bytes: 0 }
    }

    pub(super) fn command(&self) -> Command {
        let labels = if self.elsewhere.is_some() { " X-GM-LABELS" } else { "" };
        Command::new(&format!("UID FETCH 1:* (UID FLAGS INTERNALDATE RFC822.SIZE{labels})"))
    }

    pub(super) fn take(&mut self, answer: &Answer) -> Result<(), Trouble> {
        if matches!(answer, Answer::Data(values) if values.get(1).is_some_and(|it| it.is("EXPUNGE")))
        {
            self.expunged += 1;
        }
        let Some(fields) = Fields::of(answer) else { return Ok(()) };
        let Some(uid) = fields.get("UID").and_then(Value::number::<u32>) else { return Ok(()) };
        // The data for one message may be spread over several responses.
        let (entry, is_elsewhere) = self.entries.entry(uid).or_default();
        entry.key = format!("{}:{uid}", self.examined.validity);
        if let Some(list) = fields.get("FLAGS") {
            entry.flags = flags(list.list());
            let sizes = entry.flags.keywords.iter().map(|word| size_of::<String>() + word.len());
            self.keyword_bytes += sizes.sum::<usize>();
        }
        if let Some(text) = fields.get("INTERNALDATE").and_then(Value::text) {
            entry.received = date(text);
        }
        entry.size = fields.get("RFC822.SIZE").and_then(Value::number).unwrap_or(entry.size);
        if let (Some(labels), Some(elsewhere)) = (fields.get("X-GM-LABELS"), &self.elsewhere) {
            let mut labels = labels.list().iter().filter_map(Value::bytes);
            *is_elsewhere = labels.any(|label| elsewhere.contains(label.as_ref()));
        }
        if self.keyword_bytes > MAX_KEYWORD_BYTES {
            return Err(Trouble::Lasting("a folder has more than 128 MB of keywords".into()));
        }
        if self.entries.len() > MAX_MESSAGES {
            return Err(Trouble::Lasting(format!(
                "a folder has more than {MAX_MESSAGES} messages"
            )));
        }
        Ok(())
    }

    pub(super) fn finish(self, end: &Status) -> Listing<Entry> {
        let told = self.entries.len() + self.expunged;
        let short = self.examined.exists.unwrap_or(0).saturating_sub(told);
        let problem = (short > 0 || end.verdict != Verdict::Ok).then(|| Problem {
            what: if short > 0 { format!("{short} messages") } else { "some messages".into() },
            why: format!("the server does not list them ({})", end.text),
        });
        let own = self.entries.into_values().filter(|(_, is_elsewhere)| !is_elsewhere);
        Listing { found: own.map(|(entry, _)| entry).collect(), problems: Vec::from_iter(problem) }
    }
}

fn flags(list: &[Value]) -> Flags {
    let mut flags = Flags::default();
    for word in list.iter().filter_map(Value::text).take(256) {
        match SYSTEM.iter().find(|(name, _)| name.eq_ignore_ascii_case(word)) {
            Some((_, bit)) => flags.system |= bit,
            // This skips \Recent and other flags that only a server can set.
            None if word.starts_with('\\') => {}
            None => flags.keywords.push(word.to_owned()),
        }
    }
    flags
}

/// Parses a date such as `17-Jul-1996 02:44:25 -0700`.
fn date(text: &str) -> Option<i64> {
    Date::parse(&text.trim().replacen('-', " ", 2)).map(Date::seconds)
}

/// Returns the UIDs of the items, or `None` if they were listed under another UIDVALIDITY.
pub(super) fn uids(entries: &[Entry], validity: u32) -> Option<Vec<u32>> {
    let prefix = format!("{validity}:");
    entries.iter().map(|entry| entry.key.strip_prefix(&prefix)?.parse().ok()).collect()
}

pub(super) fn fetch(uids: &[u32]) -> Command {
    let range = |run: &[u32]| match run {
        [first, .., last] => format!("{first}:{last}"),
        _ => run.iter().map(u32::to_string).collect(),
    };
    let runs = uids.chunk_by(|one, next| one.checked_add(1) == Some(*next));
    let set = runs.map(range).collect::<Vec<_>>().join(",");
    Command::new(&format!("UID FETCH {set} (UID BODY.PEEK[])"))
}

/// Returns the UID and body if the response contains a body, which may be NIL.
pub(super) fn body(answer: &Answer) -> Option<(u32, Option<Bytes>)> {
    let fields = Fields::of(answer)?;
    let body = ["BODY[]", "BODY[]<0>", "RFC822"].iter().find_map(|name| fields.get(name))?;
    Some((fields.get("UID")?.number()?, body.bytes().filter(|_| !body.is("NIL")).cloned()))
}

/// Determines the result for one message from its body and the completion status of the FETCH.
pub(super) fn fetched(body: Option<Option<Bytes>>, end: &Status, is_exchange: bool) -> Fetched {
    let is_stand_in = |bytes: &Bytes| {
        let header = Header::of(bytes);
        header.all("subject").any(|field| header.text(&field).trim().starts_with(STAND_IN))
    };
    match body {
        Some(Some(bytes)) if is_exchange && is_stand_in(&bytes) => {
            Fetched::Broken("Exchange cannot hand it out as a message".into())
        }
        Some(Some(bytes)) if !bytes.is_empty() => Fetched::Bytes(bytes),
        Some(_) => Fetched::Broken("the server hands out nothing for it".into()),
        None if end.verdict == Verdict::Ok || end.code("EXPUNGEISSUED").is_some() => Fetched::Gone,
        None => Fetched::Broken(format!("the server does not hand it out: {}", end.text)),
    }
}
