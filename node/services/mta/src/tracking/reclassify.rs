//! Reclassification by an administrator: trains the Bayes filters of the recipient domains on a
//! misclassified message.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, DeliveryTarget, DomainId, TrainingSample};
use posthouse_filter::bayes_training::{TrainingContext, training_sample};
use posthouse_store::{MailboxId, Query};
use serde::{Deserialize, Serialize};

use super::{EventKind, MessageTracker, TrackingEvent};

/// Maximum number of mailboxes searched for a copy of the message.
const MAX_MAILBOXES: usize = 10;
/// How far before the event the search starts, because clocks differ and date searches work in
/// whole days.
const SEARCH_MARGIN_MS: u64 = 2 * 24 * 3_600_000;

/// The result of reclassifying a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReclassifyResult {
    /// The reason why training failed, or empty on success.
    pub problem: String,
    /// The authenticated author address that can be added to an allow list. It is empty if there is
    /// none, or if an allow list would not have helped.
    pub author: String,
    /// The domains of the recipients.
    pub domains: Vec<DomainId>,
}

impl MessageTracker {
    /// Trains the Bayes filters on a message as spam or ham. Returns `None` if this node neither
    /// accepted nor rejected the message, and fails if the tracking log cannot be read.
    pub async fn reclassify(
        &self,
        training: &TrainingContext,
        id: &str,
        is_spam: bool,
    ) -> Result<Option<ReclassifyResult>, String> {
        let (tracker, log_id) = (self.clone(), id.to_owned());
        let read = move || -> rusqlite::Result<_> {
            let events = tracker.events_of(std::slice::from_ref(&log_id))?;
            Ok((events, tracker.file.read(|db| db.tokens(&log_id))?))
        };
        let (events, stored_tokens) =
            training.env.blocking(read).await?.map_err(|error| error.to_string())?;
        let is_initial_event = |one: &TrackingEvent| {
            one.id == id && matches!(one.what, EventKind::Accepted | EventKind::Refused)
        };
        let Some(event) = events.into_iter().rfind(is_initial_event) else { return Ok(None) };
        if event.what == EventKind::Refused
            && matches!(event.cause.as_str(), "virus" | "attachment")
        {
            let problem = "The message was rejected because of an attachment or a virus. \
                           Training the spam filter or allowing the sender does not change that.";
            return Ok(Some(ReclassifyResult {
                problem: problem.to_owned(),
                ..ReclassifyResult::default()
            }));
        }
        let hosts = event.to.iter().filter_map(|address| address.rsplit_once('@'));
        let found = hosts.filter_map(|(_, host)| training.directory.domain_by_name(host));
        let mut domains: Vec<DomainId> = found.map(|domain| domain.id).collect();
        domains.sort_by_key(|domain| domain.0);
        domains.dedup();
        let samples = match event.what {
            EventKind::Accepted => samples_from_mailboxes(training, &event, domains.clone()).await,
            _ => stored_tokens,
        };
        let problem = train(training, samples, is_spam).await.err().unwrap_or_default();
        if problem.is_empty() {
            let text = if is_spam {
                "The spam filter learnt the message as spam."
            } else {
                "The spam filter learnt the message as not spam."
            };
            let TrackingEvent { id, from, to, .. } = event.clone();
            let (at, what, text) =
                (training.env.clock.now().0, EventKind::Corrected, text.to_owned());
            self.record(TrackingEvent { id, at, what, from, to, text, ..TrackingEvent::default() });
        }
        let author = if is_spam { String::new() } else { event.author };
        Ok(Some(ReclassifyResult { problem, author, domains }))
    }
}

async fn train(
    training: &TrainingContext,
    mut samples: Vec<TrainingSample>,
    is_spam: bool,
) -> Result<(), String> {
    if samples.is_empty() {
        return Err("The message is no longer in any mailbox, so it cannot be used for training."
            .to_owned());
    }
    samples.truncate(TrainingSample::MAX);
    samples.iter_mut().for_each(|sample| sample.is_spam = is_spam);
    let change =
        training.directory.change(Actor::System("learning".to_owned()), Change::Train(samples));
    change
        .await
        .map_err(|error| format!("The spam filter cannot be trained at the moment: {error}."))
}

/// Builds training samples from the first copy of the message found in a recipient's mailbox.
async fn samples_from_mailboxes(
    training: &TrainingContext,
    event: &TrackingEvent,
    domains: Vec<DomainId>,
) -> Vec<TrainingSample> {
    let targets = event.to.iter().flat_map(|address| training.directory.resolve(address).targets);
    let mailboxes = targets.filter_map(|target| match target {
        DeliveryTarget::Mailbox(account) => Some(MailboxId(account.0)),
        DeliveryTarget::Remote(_) => None,
    });
    let mailboxes: Vec<MailboxId> = mailboxes.take(MAX_MAILBOXES).collect();
    let query = Query::And(vec![
        Query::ReceivedSince(Timestamp(event.at.saturating_sub(SEARCH_MARGIN_MS))),
        Query::Header("received".to_owned(), format!("id {}", event.id)),
    ]);
    for mailbox in mailboxes {
        let client = training.stores.mailbox(mailbox);
        let Ok(folders) = client.folders().await else { continue };
        for folder in folders.into_iter().filter(|folder| folder.purpose.is_mail()) {
            let Ok(found) = client.search(folder.id, query.clone()).await else { continue };
            let uids = found.uids;
            if uids.0.is_empty() {
                continue;
            }
            if let Some(message) = training.fetch_messages(mailbox, folder.id, uids).await.pop() {
                let tokenise = move || {
                    let sample = |one| training_sample(one, &message, true);
                    domains.into_iter().map(sample).collect()
                };
                return training.env.blocking(tokenise).await.unwrap_or_default();
            }
        }
    }
    Vec::new()
}
