//! Searches all volumes, newest mail first, and reads individual messages.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{
    Direction, MailboxId, Month, Query, Recorded, Request, Response, Sought, Uid, UidSet, Volume,
};

use crate::{
    Archive, ArchiveError, ArchivedMessage, Result, Searcher,
    rows::{Row, Rows, between, wrong_answer},
    shown::{id_of, parse_id, time_in_words, word},
};

const PAGE: usize = 200;
/// The limits on the length of each search field and on the number of words.
const LONGEST: usize = 400;
const WORDS: usize = 16;
/// The number of messages covered by one full-text search request. Messages that are not indexed
/// yet are read on demand.
const WINDOW: Uid = 5000;

/// Search criteria, all of which must match. Addresses and words match by substring, ignoring case.
#[derive(Clone, Debug, Default)]
pub struct Question {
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
    /// Words that must each occur in the body or the subject.
    pub words: String,
    /// Matches mail in this direction.
    pub direction: Option<Direction>,
}

/// A page of search results.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The messages, newest first.
    pub messages: Vec<ArchivedMessage>,
    /// The cursor for the next page.
    pub next: Option<String>,
    /// The number of damaged or altered records, which may or may not match.
    pub damaged: u32,
}

impl Question {
    fn texts(&self) -> [(&'static str, &str); 5] {
        [
            ("sender", self.sender.trim()),
            ("recipient", self.recipient.trim()),
            ("person", self.person.trim()),
            ("subject", self.subject.trim()),
            ("words", self.words.trim()),
        ]
    }

    pub(crate) fn check(&self) -> Result<()> {
        if let Some((name, _)) = self.texts().iter().find(|(_, text)| text.len() > LONGEST) {
            return Err(ArchiveError::Invalid(format!("{name} has at most {LONGEST} bytes")));
        }
        if self.words.split_whitespace().count() > WORDS {
            return Err(ArchiveError::Invalid(format!("look for at most {WORDS} words")));
        }
        Ok(())
    }

    /// Describes the query for the audit log.
    pub(crate) fn in_words(&self) -> String {
        let texts = self.texts().into_iter().filter(|(_, text)| !text.is_empty());
        let mut parts: Vec<_> = texts.map(|(name, text)| format!("{name} {text:?}")).collect();
        parts.extend(self.direction.map(|direction| format!("direction {}", word(direction))));
        parts.extend(self.since.map(|at| format!("since {}", time_in_words(at))));
        parts.extend(self.before.map(|at| format!("before {}", time_in_words(at))));
        if parts.is_empty() { "all mail".to_owned() } else { parts.join(", ") }
    }

    /// Returns whether a volume can contain matching mail.
    pub(crate) fn reaches(&self, volume: &Volume) -> bool {
        let (month, of) = (volume.id.month().0, |at| Month::of(Timestamp(at)).0);
        volume.messages > 0
            && self.since.is_none_or(|since| of(since) <= month)
            && self.before.is_none_or(|before| month.saturating_sub(1) <= of(before))
    }
}

/// A search in one volume, from the newest record backwards.
pub(crate) struct Finder<'a> {
    rows: Rows<'a>,
    words: Vec<String>,
    /// The highest record number that has not been added to [`Self::rows`] yet.
    unread: Uid,
}

impl<'a> Finder<'a> {
    pub(crate) fn new(
        archive: &'a Archive,
        (volume, last): (Volume, Uid),
        (question, sought): (&Question, &'a Sought),
    ) -> Self {
        let (numbers, sought) = (UidSet::default(), Some(sought));
        let words = question.words.split_whitespace().map(str::to_owned);
        let rows = Rows { archive, volume, numbers, ascending: false, sought };
        Self { rows, words: words.collect(), unread: last.min(volume.last) }
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(crate) async fn next(&mut self, limit: usize) -> Result<Option<Vec<Row>>> {
        while self.rows.numbers.is_empty() && self.unread > 0 {
            let left = if self.words.is_empty() { 0 } else { self.unread.saturating_sub(WINDOW) };
            self.rows.numbers = self.with_words(between(left + 1, self.unread)).await?;
            self.unread = left;
        }
        self.rows.next(limit as u32).await
    }

    /// Returns the records whose body or subject contains every word. Bodies are in the full-text
    /// index and subjects are in the records, so no message has to be read.
    async fn with_words(&self, mut numbers: UidSet) -> Result<UidSet> {
        let Rows { archive, volume, .. } = self.rows;
        for word in &self.words {
            let mut found = self.in_texts(&numbers, word).await?;
            let sought = Sought { subject: word.to_lowercase(), ..Sought::default() };
            let mut rows =
                Rows { sought: Some(&sought), ..archive.rows(volume, numbers.minus(&found)) };
            while let Some(some) = rows.next(WINDOW).await? {
                found.0.extend(some.iter().map(|row| (row.stored.number, row.stored.number)));
            }
            numbers = UidSet::from_ranges(found.0);
            if numbers.is_empty() {
                break;
            }
        }
        Ok(numbers)
    }

    async fn in_texts(&self, numbers: &UidSet, word: &str) -> Result<UidSet> {
        let volume = &self.rows.volume;
        let query = Query::And(vec![Query::Uids(numbers.clone()), Query::Body(word.to_owned())]);
        let request = Request::Search { mailbox: volume.id, folder: volume.folder, query };
        loop {
            match self.rows.archive.stores.request_in(volume.store, request.clone()).await? {
                Response::Found { uids, .. } => return Ok(uids),
                Response::Refused(refusal) if refusal.is_unfinished() => {}
                Response::Refused(refusal) => {
                    return Err(ArchiveError::Unavailable(format!(
                        "words are not found: {refusal}"
                    )));
                }
                _ => return Err(wrong_answer()),
            }
        }
    }
}

/// The position at which a search resumes: for each volume of one month, the highest record that
/// remains to be examined.
type Place = BTreeMap<MailboxId, Uid>;

fn parse_place(text: &str) -> Result<Place> {
    let place: Option<Place> = text.split('.').map(parse_id).collect();
    place.ok_or_else(|| ArchiveError::Invalid("this is no place in a search: begin anew".into()))
}

impl Searcher {
    pub(crate) fn sought(&self, question: &Question) -> Sought {
        let [sender, recipient, person, subject, _] =
            question.texts().map(|(_, text)| text.to_lowercase());
        let (since, before) = (question.since.map(Timestamp), question.before.map(Timestamp));
        let (direction, domains) = (question.direction, self.right.domains.clone());
        Sought { since, before, sender, recipient, person, subject, direction, domains }
    }

    /// Returns a page of matches. The search fails unless all stores respond, so that a partial
    /// result is never mistaken for a complete one.
    pub async fn search(
        &self,
        question: &Question,
        from: Option<&str>,
        limit: usize,
    ) -> Result<Page> {
        question.check()?;
        let place = from.map(parse_place).transpose()?.unwrap_or_default();
        let further = if from.is_some() { " (a further page)" } else { "" };
        self.log(format!("searched the archive for {}{further}", question.in_words())).await?;
        let (sought, limit) = (self.sought(question), limit.clamp(1, PAGE));
        let newest = place.keys().map(|volume| volume.month()).max();
        let mut volumes = self.archive.stores.volumes().await?;
        volumes.retain(|one| question.reaches(one) && newest.is_none_or(|m| one.id.month() <= m));
        let mut page = Page::default();
        for month in volumes.chunk_by(|a, b| a.id.month() == b.id.month()).rev() {
            let begin = |volume: &Volume| {
                // A volume that was created after the first page holds only newer mail.
                let unknown = if Some(volume.id.month()) == newest { 0 } else { Uid::MAX };
                let last = place.get(&volume.id).copied().unwrap_or(unknown);
                Finder::new(&self.archive, (*volume, last), (question, &sought))
            };
            fill(&mut page, month.iter().map(begin).collect(), limit).await?;
            if page.next.is_some() {
                break;
            }
        }
        Ok(page)
    }

    /// Reads a message with its envelope.
    pub async fn read(&self, id: &str) -> Result<(ArchivedMessage, Bytes)> {
        let (volume, number) = parse_id(id).ok_or(ArchiveError::NotFound)?;
        let (volume, sought) =
            (self.archive.volume(volume).await?, self.sought(&Question::default()));
        let mut rows =
            Rows { sought: Some(&sought), ..self.archive.rows(volume, between(number, number)) };
        let row = rows.next(1).await?.unwrap_or_default().pop().ok_or(ArchiveError::NotFound)?;
        let (shown, message) = self.archive.message(&volume, &row).await?;
        let sender = if shown.sender.is_empty() { &shown.author } else { &shown.sender };
        let at = time_in_words(shown.at);
        self.log(format!("read the message {} of the archive, from {sender:?} of {at}", shown.id))
            .await?;
        Ok((shown, message))
    }
}

impl Archive {
    /// Reads the message that a record refers to.
    pub(crate) async fn message(
        &self,
        volume: &Volume,
        row: &Row,
    ) -> Result<(ArchivedMessage, Bytes)> {
        let id = id_of(volume.id, row.stored.number);
        let damaged =
            |what| ArchiveError::Damaged(format!("the {what} {id} is missing or changed"));
        let record = row.record.as_ref().ok_or_else(|| damaged("record"))?;
        let (Recorded::Mail { body, .. }, Some(shown)) =
            (&record.what, ArchivedMessage::of(volume.id, record))
        else {
            return Err(ArchiveError::NotFound);
        };
        match self.body(volume, *body).await {
            Err(ArchiveError::Damaged(_) | ArchiveError::NotFound) => Err(damaged("message")),
            other => Ok((shown, other?)),
        }
    }
}

/// Adds the newest messages from these volumes until the page is full and one further match is
/// known.
async fn fill(page: &mut Page, finders: Vec<Finder<'_>>, limit: usize) -> Result<()> {
    let mut all: Vec<_> = finders.into_iter().map(|one| (one, VecDeque::<Row>::new())).collect();
    loop {
        for (finder, found) in &mut all {
            while found.is_empty()
                && let Some(rows) = finder.next(limit + 1).await?
            {
                found.extend(rows);
            }
        }
        all.retain(|(_, found)| !found.is_empty());
        if page.messages.len() >= limit && !all.is_empty() {
            let places = all.iter().filter_map(|(finder, found)| {
                Some(id_of(finder.rows.volume.id, found.front()?.stored.number))
            });
            page.next = Some(places.collect::<Vec<_>>().join("."));
            return Ok(());
        }
        let newest = all.iter_mut().max_by_key(|(_, found)| found.front().map(|row| row.stored.at));
        let Some((finder, found)) = newest else { return Ok(()) };
        match found.pop_front().and_then(|row| row.record) {
            Some(record) => {
                page.messages.extend(ArchivedMessage::of(finder.rows.volume.id, &record))
            }
            None => page.damaged += 1,
        }
    }
}
