//! Records the recipients of the mail in users' Sent folders as correspondents, so that a company's
//! customers are not unknown senders after a migration.

use std::{cmp::Reverse, collections::BTreeMap};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, ChangeError};
use posthouse_store::{
    CallResult, Flags, FolderId, Item, ItemParts, MailAddress, MailboxId, MessageStructure, Query,
    UidSet,
};

use super::{
    TrainingContext, actor, correspondent_change, correspondent_key, is_known_correspondent,
    replies::AUTOMATIC_FIELDS,
    selection::{FolderRole, Survey, not, unless_gone},
};

/// The number of the newest messages of a folder that are read.
const MAX_MESSAGES: usize = 2_000;
/// Maximum numbers of new correspondents from one folder and in one run. Every node keeps them in
/// memory.
const MAX_PER_FOLDER: usize = 2_000;
const MAX_PER_RUN: usize = 50_000;
/// The number of correspondents in one change.
const BATCH: usize = 500;

/// The key of each correspondent, with the time of the newest message.
type Correspondents = BTreeMap<Vec<u8>, Timestamp>;

/// Automatic replies and read receipts also go to the senders of spam.
fn is_automatic() -> Query {
    let marks = [
        ("Auto-Submitted", "auto-"),
        ("Precedence", "auto_reply"),
        ("Content-Type", "multipart/report"),
    ];
    let marks = marks.into_iter().chain(AUTOMATIC_FIELDS.map(|name| (name, "")));
    Query::Or(
        marks.map(|(name, text)| Query::Header(name.to_lowercase(), text.to_owned())).collect(),
    )
}

impl TrainingContext {
    pub(super) async fn record_correspondents(
        &self,
        survey: &Survey,
        since: Timestamp,
    ) -> Result<(), ChangeError> {
        let mut sent = Vec::new();
        for mailbox in &survey.mailboxes {
            let folders = mailbox.folders.iter().filter(|folder| folder.role == FolderRole::Sent);
            sent.extend(folders.map(|folder| (mailbox.user, folder.id)));
        }
        let mut recorded = 0;
        for (user, folder) in sent {
            if recorded >= MAX_PER_RUN {
                break;
            }
            let found = unless_gone(self.new_correspondents(user, folder, since).await)?;
            let mut found = Vec::from_iter(found.unwrap_or_default());
            found.sort_by_key(|(_, time)| Reverse(*time));
            found.truncate(MAX_PER_FOLDER);
            recorded += found.len();
            for batch in found.chunks(BATCH) {
                let changes: Vec<Change> = batch
                    .iter()
                    .map(|(key, time)| correspondent_change(key.clone(), *time))
                    .collect();
                self.directory.change(actor(), Change::All(changes)).await?;
            }
        }
        Ok(())
    }

    async fn new_correspondents(
        &self,
        user: AccountId,
        folder: FolderId,
        since: Timestamp,
    ) -> CallResult<Correspondents> {
        let client = self.stores.mailbox(MailboxId(user.0));
        let recent = Query::And(vec![
            Query::ReceivedSince(since),
            // The arrival time of an imported file can be the day on which it was copied.
            Query::SentSince(since),
            not(Query::System(Flags::DRAFT)),
        ]);
        let uids = self.newest_matches(user, folder, recent, MAX_MESSAGES).await?;
        let mut messages = BTreeMap::new();
        for item in client.items(folder, uids, ItemParts { structure: true }).await? {
            let keys = self.unknown_recipients(&item);
            if !keys.is_empty() {
                messages.insert(item.uid, (item.received, keys));
            }
        }
        let mut found = Correspondents::new();
        if messages.is_empty() {
            return Ok(found);
        }
        // This search reads header fields, so it covers only the messages that add a correspondent.
        let uids = UidSet::from_uids(messages.keys().copied());
        let query = Query::And(vec![Query::Uids(uids), not(is_automatic())]);
        let personal = client.search(folder, query).await?.uids;
        let now = self.env.clock.now();
        for (received, keys) in personal.iter().filter_map(|uid| messages.remove(&uid)) {
            for key in keys {
                let newest = found.entry(key).or_insert(since);
                *newest = received.max(*newest).min(now);
            }
        }
        Ok(found)
    }

    /// Returns the keys of the external recipients of a message that are not correspondents yet.
    fn unknown_recipients(&self, item: &Item) -> Vec<Vec<u8>> {
        let stored = item.structure.as_deref().unwrap_or_default();
        let envelope =
            postcard::from_bytes::<MessageStructure>(stored).unwrap_or_default().envelope;
        let new_key = |one: &MailAddress| {
            let (local, host) = one.mailbox.as_deref().zip(one.host.as_deref())?;
            let address = format!("{local}@{host}");
            let is_new = host.contains('.')
                && !is_known_correspondent(&self.directory, &address)
                && self.directory.domain_by_name(host).is_none();
            is_new.then(|| correspondent_key(&address))
        };
        envelope.to.iter().chain(&envelope.cc).chain(&envelope.bcc).filter_map(new_key).collect()
    }
}
