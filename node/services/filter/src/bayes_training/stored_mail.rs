//! Trains a domain's classifier on the mail that its users already have, typically after a
//! migration.

use std::ops::Range;

use posthouse_directory::{
    AccountFilter, AccountId, AccountState, Actor, ChangeError, DomainId, TrainingSample,
};
use posthouse_store::{Flags, FolderId, FolderUse, MailboxId, Query, Uid, UidSet};

use super::{TrainingContext, training_changes, training_sample};

/// Maximum number of spam messages per run. Twice as many ham messages are used.
const MAX_SPAM: usize = 1_000;
/// Maximum number of messages from one folder, so that one user does not decide for the domain.
const MAX_PER_FOLDER: usize = 200;
/// Maximum number of mailboxes that are read.
const MAX_MAILBOXES: usize = 500;
/// Larger messages consist mostly of attachments, which are slow to read and yield few tokens.
const MAX_MESSAGE_BYTES: u32 = 512 << 10;

#[derive(Clone, Copy)]
struct StoredMessage {
    mailbox: MailboxId,
    folder: FolderId,
    uid: Uid,
    /// The position in its folder, counted from the newest message.
    age: usize,
    is_spam: bool,
}

/// The result of [`TrainingContext::train_from_folders`].
pub struct FolderTraining {
    /// The numbers of ham and spam messages read. One that is already trained does not count again
    /// in the classifier.
    pub read: [u32; 2],
    /// The number of selected messages in all portions.
    pub total: usize,
}

impl TrainingContext {
    /// Trains on the newest messages in Junk as spam, and on those in Sent and the read ones in the
    /// inbox as ham. Sent mail alone would teach that all external mail is spam.
    ///
    /// Only the `portion` of the selected messages is read. The selection is repeated for each
    /// portion, so that any node can continue a run.
    pub async fn train_from_folders(
        &self,
        domain: DomainId,
        portion: Range<usize>,
    ) -> Result<FolderTraining, ChangeError> {
        let filter = AccountFilter {
            kind: Some("user"),
            domain: Some(domain),
            limit: MAX_MAILBOXES,
            ..AccountFilter::default()
        };
        let (mut ham, mut spam) = (Vec::new(), Vec::new());
        let (users, _) = self.directory.list(&filter);
        for user in users.iter().filter(|user| user.state == AccountState::Enabled) {
            self.list_candidates(user.id, &mut ham, &mut spam).await;
        }
        // Sorting by age takes equally from all folders.
        ham.sort_by_key(|message| message.age);
        spam.sort_by_key(|message| message.age);
        spam.truncate(MAX_SPAM);
        ham.truncate((2 * spam.len()).max(crate::bayes::MIN_HAM as usize));
        let mut selected = interleave(ham, spam);
        let total = selected.len();
        selected.truncate(portion.end);
        let read = self.train_on(domain, selected.get(portion.start..).unwrap_or_default()).await?;
        Ok(FolderTraining { read, total })
    }

    async fn list_candidates(
        &self,
        user: AccountId,
        ham: &mut Vec<StoredMessage>,
        spam: &mut Vec<StoredMessage>,
    ) {
        let mailbox = MailboxId(user.0);
        let client = self.stores.mailbox(mailbox);
        let Ok(folders) = client.folders().await else { return };
        for folder in folders {
            let small = Query::Smaller(MAX_MESSAGE_BYTES);
            let (list, query) = match folder.purpose {
                FolderUse::Junk => (&mut *spam, small),
                FolderUse::Sent => (&mut *ham, small),
                FolderUse::Inbox => {
                    (&mut *ham, Query::And(vec![small, Query::System(Flags::SEEN)]))
                }
                _ => continue,
            };
            let is_spam = folder.purpose == FolderUse::Junk;
            let folder = folder.id;
            let Ok(found) = client.search(folder, query).await else { continue };
            let newest = found.uids.0.iter().rev().flat_map(|(first, last)| (*first..=*last).rev());
            let newest = newest.take(MAX_PER_FOLDER).enumerate();
            list.extend(newest.map(|(age, uid)| StoredMessage {
                mailbox,
                folder,
                uid,
                age,
                is_spam,
            }));
        }
    }

    /// Returns the numbers of ham and spam messages that were read.
    async fn train_on(
        &self,
        domain: DomainId,
        messages: &[StoredMessage],
    ) -> Result<[u32; 2], ChangeError> {
        let mut counts = [0; 2];
        for batch in messages.chunks(TrainingSample::MAX) {
            let mut samples = Vec::new();
            for StoredMessage { mailbox, folder, uid, is_spam, .. } in batch.iter().copied() {
                let uids = UidSet::from_uids([uid]);
                for message in self.fetch_messages(mailbox, folder, uids).await {
                    let tokenize = move || training_sample(domain, &message, is_spam);
                    samples.extend(self.env.blocking(tokenize).await.ok());
                    counts[usize::from(is_spam)] += 1;
                }
            }
            for change in training_changes(samples) {
                self.directory.change(Actor::System("learning".to_owned()), change).await?;
            }
        }
        Ok(counts)
    }
}

/// Spreads both classes evenly over one list, because the linear model must not learn one class
/// after the other. An interrupted run then leaves no bias either.
fn interleave<T>(ham: Vec<T>, spam: Vec<T>) -> Vec<T> {
    let spread = |class: Vec<T>, other_length: usize| {
        (1..).zip(class).map(move |(number, message)| (number * other_length, message))
    };
    let ham_length = ham.len();
    let spam_length = spam.len();
    let mut all: Vec<_> = spread(ham, spam_length).chain(spread(spam, ham_length)).collect();
    all.sort_by_key(|(position, _)| *position);
    all.into_iter().map(|(_, message)| message).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_are_spread_evenly_in_their_order() {
        for (ham, spam, expected) in
            [("abcd", "XY", "abXcdY"), ("a", "XYZ", "XYaZ"), ("ab", "", "ab"), ("", "XY", "XY")]
        {
            let all = interleave(ham.chars().collect(), spam.chars().collect());
            assert_eq!(String::from_iter(all), expected);
        }
    }
}
