//! eDiscovery: searches all volumes, newest mail first, and reads individual messages.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_directory::Feature;
use posthouse_store::{
    ArchiveFilter, AttachmentMatches, CallError, Direction, MailboxId, Month, Query, RecordContent,
    Uid, UidSet, Volume,
};

use crate::{
    Archive, ArchiveError, ArchiveSearcher, ArchivedMessage, Result,
    rows::{RecordCursor, RecordRow, uid_range},
    views::{direction_name, format_time, message_id, parse_id},
};

const MAX_PAGE_SIZE: usize = 200;
/// The limits on the length of each search field and on the number of words.
const MAX_TERM_BYTES: usize = 400;
const MAX_WORDS: usize = 16;
/// The number of messages covered by one full-text search request. Messages that are not indexed
/// yet are read on demand.
const FULL_TEXT_WINDOW: Uid = 5000;

/// Search criteria, all of which must match, ignoring case. In an address, each side of the `@` that
/// is given must match exactly. Other text matches by substring.
#[derive(Clone, Debug, Default)]
pub struct SearchQuery {
    /// Matches mail accepted at or after this time, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// Matches mail accepted before this time.
    pub before: Option<u64>,
    /// Matches the envelope sender, the From address or the authenticated user.
    pub sender: String,
    /// Matches a recipient before or after expansion.
    pub recipient: String,
    /// Matches a sender or a recipient.
    pub person: String,
    /// Matches the subject.
    pub subject: String,
    /// Words that must each occur in the body, the subject or an attachment.
    pub words: String,
    /// Matches mail in this direction.
    pub direction: Option<Direction>,
}

/// A page of search results.
#[derive(Clone, Debug, Default)]
pub struct SearchPage {
    /// The messages, newest first.
    pub messages: Vec<ArchivedMessage>,
    /// The cursor for the next page.
    pub next: Option<String>,
    /// The number of damaged or altered records, which may or may not match.
    pub damaged: u32,
    /// The number of messages whose attachments have not been indexed yet, and may contain the words.
    pub unexamined: u64,
}

impl SearchQuery {
    fn texts(&self) -> [(&'static str, &str); 5] {
        [
            ("sender", self.sender.trim()),
            ("recipient", self.recipient.trim()),
            ("person", self.person.trim()),
            ("subject", self.subject.trim()),
            ("words", self.words.trim()),
        ]
    }

    pub(crate) fn validate(&self) -> Result<()> {
        if let Some((name, _)) = self.texts().iter().find(|(_, text)| text.len() > MAX_TERM_BYTES) {
            return Err(ArchiveError::Invalid(format!(
                "the search field {name} must not be longer than {MAX_TERM_BYTES} bytes"
            )));
        }
        if self.words.split_whitespace().count() > MAX_WORDS {
            return Err(ArchiveError::Invalid(format!(
                "a search can contain at most {MAX_WORDS} words"
            )));
        }
        Ok(())
    }

    /// Describes the query for the audit log.
    pub(crate) fn describe(&self) -> String {
        let texts = self.texts().into_iter().filter(|(_, text)| !text.is_empty());
        let mut parts: Vec<_> = texts.map(|(name, text)| format!("{name} {text:?}")).collect();
        parts.extend(
            self.direction.map(|direction| format!("direction {}", direction_name(direction))),
        );
        parts.extend(self.since.map(|at| format!("since {}", format_time(at))));
        parts.extend(self.before.map(|at| format!("before {}", format_time(at))));
        if parts.is_empty() { "all mail".to_owned() } else { parts.join(", ") }
    }

    /// Returns whether a volume can contain matching mail.
    pub(crate) fn may_match(&self, volume: &Volume) -> bool {
        let (month, month_of) = (volume.id.month().0, |at| Month::from_timestamp(Timestamp(at)).0);
        volume.messages > 0
            && self.since.is_none_or(|since| month_of(since) <= month)
            && self.before.is_none_or(|before| month.saturating_sub(1) <= month_of(before))
    }
}

/// A search in one volume, from the newest record backwards.
pub(crate) struct VolumeSearch<'a> {
    rows: RecordCursor<'a>,
    words: Vec<String>,
    /// The highest record number that has not been added to [`Self::rows`] yet.
    unread: Uid,
    /// The result for the attachments of the whole volume, for each word that has been needed.
    in_attachments: Vec<AttachmentMatches>,
    /// See [`SearchPage::unexamined`].
    pub(crate) unexamined: u64,
}

impl<'a> VolumeSearch<'a> {
    pub(crate) fn new(
        archive: &'a Archive,
        (volume, last): (Volume, Uid),
        (query, filter): (&SearchQuery, &'a ArchiveFilter),
    ) -> Self {
        let (numbers, filter) = (UidSet::default(), Some(filter));
        let words = query.words.split_whitespace().map(str::to_owned);
        let rows = RecordCursor { archive, volume, numbers, ascending: false, filter };
        Self {
            rows,
            words: words.collect(),
            unread: last.min(volume.last),
            in_attachments: Vec::new(),
            unexamined: 0,
        }
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(crate) async fn next(&mut self, limit: usize) -> Result<Option<Vec<RecordRow>>> {
        while self.rows.numbers.is_empty() && self.unread > 0 {
            let left = if self.words.is_empty() {
                0
            } else {
                self.unread.saturating_sub(FULL_TEXT_WINDOW)
            };
            self.rows.numbers = self.match_words(uid_range(left + 1, self.unread)).await?;
            self.unread = left;
        }
        self.rows.next(limit as u32).await
    }

    /// Returns the records that contain every word. Bodies and attachments are in the full-text
    /// index and subjects are in the records, so no message has to be read.
    async fn match_words(&mut self, mut numbers: UidSet) -> Result<UidSet> {
        let RecordCursor { archive, volume, .. } = self.rows;
        for word in self.words.iter().skip(self.in_attachments.len()) {
            self.in_attachments.push(search_attachments(archive, &volume, word).await?);
        }
        for (word, attached) in self.words.iter().zip(&self.in_attachments) {
            let mut found = self.search_bodies(&numbers, word).await?;
            found.0.extend(numbers.minus(&numbers.minus(&attached.uids)).0);
            let mut found = UidSet::from_ranges(found.0);
            let sought = ArchiveFilter { subject: word.to_lowercase(), ..ArchiveFilter::default() };
            let mut rows = RecordCursor {
                filter: Some(&sought),
                ..archive.rows(volume, numbers.minus(&found))
            };
            while let Some(batch) = rows.next(FULL_TEXT_WINDOW).await? {
                found.0.extend(batch.iter().map(|row| (row.stored.number, row.stored.number)));
            }
            let found = UidSet::from_ranges(found.0);
            let excluded = numbers.minus(&found);
            self.unexamined += excluded.count() - excluded.minus(&attached.unexamined).count();
            numbers = found;
            if numbers.is_empty() {
                break;
            }
        }
        Ok(numbers)
    }

    async fn search_bodies(&self, numbers: &UidSet, word: &str) -> Result<UidSet> {
        let volume = &self.rows.volume;
        let query = Query::And(vec![Query::Uids(numbers.clone()), Query::Body(word.to_owned())]);
        let client = self.rows.archive.stores.in_store(volume.store).mailbox(volume.id);
        loop {
            match client.search(volume.folder, query.clone()).await {
                Ok(found) => return Ok(found.uids),
                Err(CallError::Refused(refusal)) if refusal.is_unfinished() => {}
                Err(CallError::Refused(refusal)) => {
                    return Err(ArchiveError::Unavailable(format!(
                        "the full-text search failed: {refusal}"
                    )));
                }
                Err(CallError::Failed(error)) => return Err(error.into()),
            }
        }
    }
}

async fn search_attachments(
    archive: &Archive,
    volume: &Volume,
    word: &str,
) -> Result<AttachmentMatches> {
    if !archive.directory.supports(Feature::ArchiveAttachments) {
        return Ok(AttachmentMatches {
            unexamined: uid_range(1, volume.last),
            ..Default::default()
        });
    }
    let client = archive.stores.in_store(volume.store).mailbox(volume.id);
    let found = client.search_attachments(volume.folder, word).await;
    found.map_err(|error| {
        ArchiveError::Unavailable(format!("the search of attachments failed: {error}"))
    })
}

/// The position at which a search resumes: for each volume of one month, the highest record that
/// remains to be examined.
type SearchCursor = BTreeMap<MailboxId, Uid>;

fn parse_cursor(text: &str) -> Result<SearchCursor> {
    let cursor: Option<SearchCursor> = text.split('.').map(parse_id).collect();
    cursor.ok_or_else(|| {
        ArchiveError::Invalid("the search cursor is invalid: start the search again".into())
    })
}

impl ArchiveSearcher {
    pub(crate) fn filter(&self, query: &SearchQuery) -> ArchiveFilter {
        let [sender, recipient, person, subject, _] =
            query.texts().map(|(_, text)| text.to_lowercase());
        let (since, before) = (query.since.map(Timestamp), query.before.map(Timestamp));
        let (direction, domains) = (query.direction, self.right.domains.clone());
        ArchiveFilter { since, before, sender, recipient, person, subject, direction, domains }
    }

    /// Returns a page of matches. The search fails unless all stores respond, so that a partial
    /// result is never mistaken for a complete one.
    pub async fn search(
        &self,
        query: &SearchQuery,
        from: Option<&str>,
        limit: usize,
    ) -> Result<SearchPage> {
        query.validate()?;
        let cursor = from.map(parse_cursor).transpose()?.unwrap_or_default();
        let further = if from.is_some() { " (next page)" } else { "" };
        self.audit(format!("searched the archive for {}{further}", query.describe())).await?;
        let (filter, limit) = (self.filter(query), limit.clamp(1, MAX_PAGE_SIZE));
        let newest = cursor.keys().map(|volume| volume.month()).max();
        let mut volumes = self.archive.stores.volumes().await?;
        volumes.retain(|one| query.may_match(one) && newest.is_none_or(|m| one.id.month() <= m));
        let mut page = SearchPage::default();
        for month in volumes.chunk_by(|a, b| a.id.month() == b.id.month()).rev() {
            let begin = |volume: &Volume| {
                // A volume of the cursor's month that the cursor does not list was created after
                // the first page. It holds only newer mail and is skipped.
                let unknown = if Some(volume.id.month()) == newest { 0 } else { Uid::MAX };
                let last = cursor.get(&volume.id).copied().unwrap_or(unknown);
                VolumeSearch::new(&self.archive, (*volume, last), (query, &filter))
            };
            fill_page(&mut page, month.iter().map(begin).collect(), limit).await?;
            if page.next.is_some() {
                break;
            }
        }
        Ok(page)
    }

    /// Reads a message with its envelope.
    pub async fn read(&self, id: &str) -> Result<(ArchivedMessage, Bytes)> {
        let (volume, number) = parse_id(id).ok_or(ArchiveError::NotFound)?;
        let (volume, filter) =
            (self.archive.volume(volume).await?, self.filter(&SearchQuery::default()));
        let mut rows = RecordCursor {
            filter: Some(&filter),
            ..self.archive.rows(volume, uid_range(number, number))
        };
        let row = rows.next(1).await?.unwrap_or_default().pop().ok_or(ArchiveError::NotFound)?;
        let (envelope, message) = self.archive.read_message(&volume, &row).await?;
        let sender = if envelope.sender.is_empty() { &envelope.author } else { &envelope.sender };
        let at = format_time(envelope.at);
        self.audit(format!("read archived message {} from {sender:?}, dated {at}", envelope.id))
            .await?;
        Ok((envelope, message))
    }
}

impl Archive {
    /// Reads the message that a record refers to.
    pub(crate) async fn read_message(
        &self,
        volume: &Volume,
        row: &RecordRow,
    ) -> Result<(ArchivedMessage, Bytes)> {
        let id = message_id(volume.id, row.stored.number);
        let damaged =
            |what| ArchiveError::Damaged(format!("{what} {id} is missing or was modified"));
        let record = row.record.as_ref().ok_or_else(|| damaged("record"))?;
        let (RecordContent::Mail { body, .. }, Some(envelope)) =
            (&record.content, ArchivedMessage::from_record(volume.id, record))
        else {
            return Err(ArchiveError::NotFound);
        };
        match self.body(volume, *body).await {
            Err(ArchiveError::Damaged(_) | ArchiveError::NotFound) => Err(damaged("message")),
            other => Ok((envelope, other?)),
        }
    }
}

/// Adds the newest messages from these volumes until the page is full and one further match is
/// known.
async fn fill_page(
    page: &mut SearchPage,
    searches: Vec<VolumeSearch<'_>>,
    limit: usize,
) -> Result<()> {
    let mut all: Vec<_> =
        searches.into_iter().map(|one| (one, VecDeque::<RecordRow>::new())).collect();
    loop {
        for (search, found) in &mut all {
            while found.is_empty()
                && let Some(rows) = search.next(limit + 1).await?
            {
                found.extend(rows);
            }
            page.unexamined += std::mem::take(&mut search.unexamined);
        }
        all.retain(|(_, found)| !found.is_empty());
        if page.messages.len() >= limit && !all.is_empty() {
            let positions = all.iter().filter_map(|(search, found)| {
                Some(message_id(search.rows.volume.id, found.front()?.stored.number))
            });
            page.next = Some(positions.collect::<Vec<_>>().join("."));
            return Ok(());
        }
        let newest = all.iter_mut().max_by_key(|(_, found)| found.front().map(|row| row.stored.at));
        let Some((search, found)) = newest else { return Ok(()) };
        match found.pop_front().and_then(|row| row.record) {
            Some(record) => {
                page.messages.extend(ArchivedMessage::from_record(search.rows.volume.id, &record))
            }
            None => page.damaged += 1,
        }
    }
}
