//! Reclassification by an administrator: trains the Bayes filters of the recipient domains on a
//! misclassified message.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, DomainId, Lesson, Target};
use posthouse_filter::lessons::{Learning, lesson};
use posthouse_store::{MailboxId, Query, Request, Response};
use serde::{Deserialize, Serialize};

use super::{Event, History, Search, What};

/// Maximum number of mailboxes searched for a copy of the message.
const MAX_MAILBOXES: usize = 10;
/// How far before the event the search starts, because clocks differ and date searches work in
/// whole days.
const BEFORE: u64 = 2 * 24 * 3_600_000;

/// The result of reclassifying a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Corrected {
    /// The reason why training failed, or empty on success.
    pub problem: String,
    /// The authenticated author address that can be added to an allow list. It is empty if there is
    /// none, or if an allow list would not have helped.
    pub author: String,
    /// The domains of the recipients.
    pub domains: Vec<DomainId>,
}

impl History {
    /// Trains the Bayes filters on a message as spam or ham. Returns `None` if this node neither
    /// accepted nor rejected the message.
    pub async fn correct(&self, parts: &Learning, id: &str, is_spam: bool) -> Option<Corrected> {
        let search = Search { text: id.to_owned(), limit: 1, ..Search::default() };
        let history = self.clone();
        let read = move || {
            let events = history.find(&search);
            (events, history.reader.lock().words(&search.text).unwrap_or_default())
        };
        let (events, kept) = parts.env.blocking(read).await.ok()?;
        let is_it =
            |one: &Event| one.id == id && matches!(one.what, What::Accepted | What::Refused);
        let event = events.into_iter().rfind(is_it)?;
        if event.what == What::Refused && matches!(event.cause.as_str(), "virus" | "attachment") {
            let problem = "It was refused for what it has attached: neither its words nor its sender change that.";
            return Some(Corrected { problem: problem.to_owned(), ..Corrected::default() });
        }
        let hosts = event.to.iter().filter_map(|address| address.rsplit_once('@'));
        let found = hosts.filter_map(|(_, host)| parts.directory.domain_named(host));
        let mut domains: Vec<DomainId> = found.map(|domain| domain.id).collect();
        domains.sort_by_key(|domain| domain.0);
        domains.dedup();
        let lessons = match event.what {
            What::Accepted => of_mailboxes(parts, &event, domains.clone()).await,
            _ => kept,
        };
        let problem = learn(parts, lessons, is_spam).await.err().unwrap_or_default();
        if problem.is_empty() {
            let text = if is_spam { "It is learnt as spam." } else { "It is learnt as wanted." };
            let Event { id, from, to, .. } = event.clone();
            let (at, what, text) = (parts.env.clock.now().0, What::Corrected, text.to_owned());
            self.note(Event { id, at, what, from, to, text, ..Event::default() });
        }
        let author = if is_spam { String::new() } else { event.author };
        Some(Corrected { problem, author, domains })
    }
}

async fn learn(parts: &Learning, mut lessons: Vec<Lesson>, is_spam: bool) -> Result<(), String> {
    if lessons.is_empty() {
        return Err("Nobody here has the message any more, so its words are not known.".to_owned());
    }
    lessons.truncate(Lesson::MAX);
    lessons.iter_mut().for_each(|lesson| lesson.is_spam = is_spam);
    let change =
        parts.directory.change(Actor::System("learning".to_owned()), Change::Learn(lessons));
    change.await.map_err(|error| format!("It cannot be learnt now: {error}."))
}

/// Builds training samples from the first copy of the message found in a recipient's mailbox.
async fn of_mailboxes(parts: &Learning, event: &Event, domains: Vec<DomainId>) -> Vec<Lesson> {
    let targets = event.to.iter().flat_map(|address| parts.directory.resolve(address).targets);
    let mailboxes = targets.filter_map(|target| match target {
        Target::Mailbox(account) => Some(MailboxId(account.0)),
        Target::Remote(_) => None,
    });
    let mailboxes: Vec<MailboxId> = mailboxes.take(MAX_MAILBOXES).collect();
    let query = Query::And(vec![
        Query::ReceivedSince(Timestamp(event.at.saturating_sub(BEFORE))),
        Query::Header("received".to_owned(), format!("id {}", event.id)),
    ]);
    for mailbox in mailboxes {
        let Ok(Response::Folders(folders)) =
            parts.stores.request(Request::Folders { mailbox }).await
        else {
            continue;
        };
        for folder in folders.into_iter().filter(|folder| folder.purpose.is_mail()) {
            let search = Request::Search { mailbox, folder: folder.id, query: query.clone() };
            let Ok(Response::Found { uids, .. }) = parts.stores.request(search).await else {
                continue;
            };
            if uids.0.is_empty() {
                continue;
            }
            if let Some(message) = parts.messages(mailbox, folder.id, uids).await.pop() {
                let cut =
                    move || domains.into_iter().map(|one| lesson(one, &message, true)).collect();
                return parts.env.blocking(cut).await.unwrap_or_default();
            }
        }
    }
    Vec::new()
}
