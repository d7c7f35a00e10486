//! Trains a domain's classifier on the mail that its users already have, typically after a
//! migration.

use std::ops::Range;

use posthouse_directory::{
    AccountFilter, AccountId, AccountState, Actor, ChangeError, DomainId, TrainingSample,
};
use posthouse_store::{Flags, FolderId, FolderUse, MailboxId, Query, Uid, UidSet};

use super::{TrainingContext, training_changes, training_samples};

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
        let total = ham.len() + spam.len();
        // Ham comes first, so that an interrupted run does not leave a bias towards spam.
        let mut positions = 0..;
        for class in [&mut ham, &mut spam] {
            class.retain(|_| positions.next().is_some_and(|position| portion.contains(&position)));
        }
        let ham = self.train_on(domain, &ham, false).await?;
        Ok(FolderTraining { read: [ham, self.train_on(domain, &spam, true).await?], total })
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
            let folder = folder.id;
            let Ok(found) = client.search(folder, query).await else { continue };
            let newest = found.uids.0.iter().rev().flat_map(|(first, last)| (*first..=*last).rev());
            let newest = newest.take(MAX_PER_FOLDER).enumerate();
            list.extend(newest.map(|(age, uid)| StoredMessage { mailbox, folder, uid, age }));
        }
    }

    async fn train_on(
        &self,
        domain: DomainId,
        messages: &[StoredMessage],
        is_spam: bool,
    ) -> Result<u32, ChangeError> {
        let mut count = 0;
        for batch in messages.chunks(TrainingSample::MAX) {
            let mut samples = Vec::new();
            for StoredMessage { mailbox, folder, uid, .. } in batch.iter().copied() {
                let uids = UidSet::from_uids([uid]);
                for message in self.fetch_messages(mailbox, folder, uids).await {
                    let level = self.directory.level();
                    let tokenize = move || training_samples(level, domain, &message, is_spam);
                    samples.extend(self.env.blocking(tokenize).await.unwrap_or_default());
                    count += 1;
                }
            }
            for change in training_changes(samples) {
                self.directory.change(Actor::System("learning".to_owned()), change).await?;
            }
        }
        Ok(count)
    }
}
