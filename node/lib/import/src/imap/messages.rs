//! Lists and fetches the messages of a folder. This module performs no I/O.

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use posthouse_mime::{Date, Header};

use super::codec::{ImapCommand, ImapResponse, ImapValue, StatusKind, StatusResponse};
use crate::{FetchResult, ImportProblem, Listing, SourceError, SourceFlags, SourceItem};

/// Maximum number of messages in one folder.
const MAX_MESSAGES: usize = 5_000_000;
/// Maximum memory for the keywords of one folder, in bytes.
const MAX_KEYWORD_BYTES: usize = 128 << 20;
/// The values of Gmail's setting that limits IMAP folders to their most recent messages.
const GMAIL_FOLDER_LIMITS: [usize; 4] = [1000, 2000, 5000, 10_000];
const SYSTEM_FLAGS: [(&str, u8); 5] = [
    ("\\Seen", SourceFlags::SEEN),
    ("\\Answered", SourceFlags::ANSWERED),
    ("\\Flagged", SourceFlags::FLAGGED),
    ("\\Deleted", SourceFlags::DELETED),
    ("\\Draft", SourceFlags::DRAFT),
];
/// The start of the subject of the placeholder that Exchange returns for an item that it cannot
/// convert to a message.
const EXCHANGE_PLACEHOLDER_SUBJECT: &str = "Retrieval using the IMAP4 protocol failed";

/// The result of EXAMINE.
#[derive(Clone, Copy, Default)]
pub(super) struct ExamineResult {
    pub exists: Option<usize>,
    pub validity: u32,
}

impl ExamineResult {
    /// Returns a problem if the folder's size suggests that Gmail hides its older messages.
    pub(super) fn gmail_limit_problem(self) -> Option<ImportProblem> {
        let count = self.exists.filter(|count| GMAIL_FOLDER_LIMITS.contains(count))?;
        let reason = format!(
            "the folder has exactly {count} messages, so Gmail probably hides the older ones: \
             disable the folder size limit in Gmail's IMAP settings"
        );
        Some(ImportProblem::new("older messages", reason))
    }

    pub(super) fn handle(&mut self, response: &ImapResponse) {
        match response {
            ImapResponse::Data(values) if values.get(1).is_some_and(|word| word.is("EXISTS")) => {
                self.exists = values.first().and_then(ImapValue::number);
            }
            ImapResponse::StatusResponse(status) => {
                let reported =
                    status.code("UIDVALIDITY").and_then(|it| it.trim().parse::<i64>().ok());
                // Some servers report UIDVALIDITY as a signed number.
                self.validity = reported.map_or(self.validity, |number| number as u32);
            }
            _ => {}
        }
    }
}

/// The data item names and values of a FETCH response, in any order.
struct FetchItems<'a>(&'a [ImapValue]);

impl<'a> FetchItems<'a> {
    fn from_response(response: &'a ImapResponse) -> Option<Self> {
        let ImapResponse::Data(values) = response else { return None };
        values.get(1).filter(|word| word.is("FETCH"))?;
        Some(Self(values.get(2)?.list()))
    }

    fn get(&self, name: &str) -> Option<&'a ImapValue> {
        self.0.get(self.0.iter().position(|value| value.is(name))? + 1)
    }
}

/// Collects the messages of a folder from FETCH responses.
pub(super) struct MessageList {
    examined: ExamineResult,
    /// Messages with one of these Gmail labels are omitted.
    excluded_labels: Option<HashSet<Vec<u8>>>,
    entries: BTreeMap<u32, (SourceItem, bool)>,
    expunged: usize,
    keyword_bytes: usize,
}

impl MessageList {
    pub(super) fn new(examined: ExamineResult, excluded_labels: Option<HashSet<Vec<u8>>>) -> Self {
        Self { examined, excluded_labels, entries: BTreeMap::new(), expunged: 0, keyword_bytes: 0 }
    }

    pub(super) fn command(&self) -> ImapCommand {
        let labels = if self.excluded_labels.is_some() { " X-GM-LABELS" } else { "" };
        ImapCommand::new(&format!("UID FETCH 1:* (UID FLAGS INTERNALDATE RFC822.SIZE{labels})"))
    }

    pub(super) fn handle(&mut self, response: &ImapResponse) -> Result<(), SourceError> {
        if matches!(response, ImapResponse::Data(values) if values.get(1).is_some_and(|it| it.is("EXPUNGE")))
        {
            self.expunged += 1;
        }
        let Some(fields) = FetchItems::from_response(response) else { return Ok(()) };
        let Some(uid) = fields.get("UID").and_then(ImapValue::number::<u32>) else { return Ok(()) };
        // The data for one message may be spread over several responses.
        let (entry, is_excluded) = self.entries.entry(uid).or_default();
        entry.key = format!("{}:{uid}", self.examined.validity);
        if let Some(list) = fields.get("FLAGS") {
            entry.flags = flags(list.list());
            let sizes = entry.flags.keywords.iter().map(|word| size_of::<String>() + word.len());
            self.keyword_bytes += sizes.sum::<usize>();
        }
        if let Some(text) = fields.get("INTERNALDATE").and_then(ImapValue::text) {
            entry.received = parse_internal_date(text);
        }
        entry.size = fields.get("RFC822.SIZE").and_then(ImapValue::number).unwrap_or(entry.size);
        if let (Some(labels), Some(excluded_labels)) =
            (fields.get("X-GM-LABELS"), &self.excluded_labels)
        {
            let mut labels = labels.list().iter().filter_map(ImapValue::bytes);
            *is_excluded = labels.any(|label| excluded_labels.contains(label.as_ref()));
        }
        if self.keyword_bytes > MAX_KEYWORD_BYTES {
            return Err(SourceError::Permanent("a folder has more than 128 MB of keywords".into()));
        }
        if self.entries.len() > MAX_MESSAGES {
            return Err(SourceError::Permanent(format!(
                "a folder has more than {MAX_MESSAGES} messages"
            )));
        }
        Ok(())
    }

    pub(super) fn finish(self, status: &StatusResponse) -> Listing<SourceItem> {
        let reported = self.entries.len() + self.expunged;
        let missing = self.examined.exists.unwrap_or(0).saturating_sub(reported);
        let problem = (missing > 0 || status.kind != StatusKind::Ok).then(|| ImportProblem {
            subject: if missing > 0 {
                format!("{missing} messages")
            } else {
                "some messages".into()
            },
            reason: format!("the server did not list them ({})", status.text),
        });
        let included = self.entries.into_values().filter(|(_, is_excluded)| !is_excluded);
        Listing {
            items: included.map(|(entry, _)| entry).collect(),
            problems: Vec::from_iter(problem),
        }
    }
}

fn flags(list: &[ImapValue]) -> SourceFlags {
    let mut flags = SourceFlags::default();
    for word in list.iter().filter_map(ImapValue::text).take(256) {
        match SYSTEM_FLAGS.iter().find(|(name, _)| name.eq_ignore_ascii_case(word)) {
            Some((_, bit)) => flags.system |= bit,
            // This skips \Recent and other flags that only a server can set.
            None if word.starts_with('\\') => {}
            None => flags.keywords.push(word.to_owned()),
        }
    }
    flags
}

/// Parses a date such as `17-Jul-1996 02:44:25 -0700`.
fn parse_internal_date(text: &str) -> Option<i64> {
    Date::parse(&text.trim().replacen('-', " ", 2)).map(Date::seconds)
}

/// Returns the UIDs of the items, or `None` if they were listed under another UIDVALIDITY.
pub(super) fn uids(entries: &[SourceItem], validity: u32) -> Option<Vec<u32>> {
    let prefix = format!("{validity}:");
    entries.iter().map(|entry| entry.key.strip_prefix(&prefix)?.parse().ok()).collect()
}

pub(super) fn fetch_command(uids: &[u32]) -> ImapCommand {
    let range = |run: &[u32]| match run {
        [first, .., last] => format!("{first}:{last}"),
        _ => run.iter().map(u32::to_string).collect(),
    };
    let runs = uids.chunk_by(|one, next| one.checked_add(1) == Some(*next));
    let set = runs.map(range).collect::<Vec<_>>().join(",");
    ImapCommand::new(&format!("UID FETCH {set} (UID BODY.PEEK[])"))
}

/// Returns the UID and body if the response contains a body, which may be NIL.
pub(super) fn body(response: &ImapResponse) -> Option<(u32, Option<Bytes>)> {
    let fields = FetchItems::from_response(response)?;
    let body = ["BODY[]", "BODY[]<0>", "RFC822"].iter().find_map(|name| fields.get(name))?;
    Some((fields.get("UID")?.number()?, body.bytes().filter(|_| !body.is("NIL")).cloned()))
}

/// Determines the result for one message from its body and the completion status of the FETCH.
pub(super) fn fetch_result(
    body: Option<Option<Bytes>>,
    status: &StatusResponse,
    is_exchange: bool,
) -> FetchResult {
    let is_placeholder = |bytes: &Bytes| {
        let header = Header::parse(bytes);
        header
            .all("subject")
            .any(|field| header.text(&field).trim().starts_with(EXCHANGE_PLACEHOLDER_SUBJECT))
    };
    match body {
        Some(Some(bytes)) if is_exchange && is_placeholder(&bytes) => {
            FetchResult::Unreadable("Exchange cannot convert the item to a mail message".into())
        }
        Some(Some(bytes)) if !bytes.is_empty() => FetchResult::Bytes(bytes),
        Some(_) => FetchResult::Unreadable("the server returned no content for the message".into()),
        None if status.kind == StatusKind::Ok || status.code("EXPUNGEISSUED").is_some() => {
            FetchResult::Gone
        }
        None => FetchResult::Unreadable(format!(
            "the server failed to return the message: {}",
            status.text
        )),
    }
}
