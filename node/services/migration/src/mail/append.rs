//! Stores fetched messages exactly once, wherever a run is interrupted.

use std::collections::HashMap;

use posthouse_cluster::{Timestamp, failpoint};
use posthouse_import::{FetchResult, SourceItem, arrival_time};
use posthouse_store::{Appended, FolderId, Message, NewItem, Refusal, RequestId, Uid, UidSet};
use uuid::Uuid;

use super::{FolderSync, MailImporter, Matching, store_flags};
use crate::{
    MigrationAmount,
    context::MigrationRun,
    ledger::{
        AppendIntent, ImportedMessage, Ledger, LedgerRecord, MessageChange, ShortHash, hash,
        shorten,
    },
    target::{RemainingQuota, RunError, split_refusal, unexpected_response},
};

/// The reason that is reported for an item that was listed but could not be fetched.
pub(super) const GONE_REASON: &str =
    "the source listed the message but did not return it: it may have been deleted in the meantime";

/// A new message in the form in which it will be stored.
#[derive(Clone)]
struct PreparedMessage<'a> {
    entry: &'a SourceItem,
    message: Message,
    hash: ShortHash,
    /// The arrival time, in seconds since the Unix epoch, if the source or the header has it.
    received: Option<i64>,
    is_reencoded: bool,
}

/// Determines the outcome of appends that have an intent but no recorded outcome.
pub(crate) async fn recover(run: &MigrationRun, ledger: &mut Ledger) -> Result<(), RunError> {
    for (request, intent) in ledger.intents.clone() {
        let folder = FolderId(intent.from.0);
        let client = run.target.client_once(RequestId(request.as_u128()), run.clock.now());
        let outcome = match split_refusal(client.settle_append(folder).await)? {
            Ok(Some(Appended { folder, uids, .. })) if uids.len() == intent.messages.len() => {
                LedgerRecord::Outcome(request, folder.0, uids)
            }
            // The store may have forgotten the id by now, so the messages are looked up by hash.
            _ => {
                let messages = ledger.folders.values().flat_map(|state| state.messages.values());
                let recorded =
                    messages.filter(|it| it.location.0 == folder.0).map(|it| it.location.1);
                let uids =
                    UidSet(vec![(intent.from.1, Uid::MAX)]).minus(&UidSet::from_uids(recorded));
                let mut found = HashMap::<ShortHash, Vec<Uid>>::new();
                for item in run.target.items(folder, &uids).await?.into_iter().rev() {
                    found.entry(shorten(item.body)).or_default().push(item.uid);
                }
                let uid = |(_, it): &(String, ImportedMessage)| {
                    found.get_mut(&it.hash).and_then(Vec::pop)
                };
                let uids = intent.messages.iter().map(uid).map(Option::unwrap_or_default);
                LedgerRecord::Outcome(request, folder.0, uids.collect())
            }
        };
        ledger.record(outcome);
    }
    Ok(())
}

/// Returns the message as it is stored, its hash, and whether that form differs from the original.
fn prepare(fetched: FetchResult) -> Result<(Message, ShortHash, bool), String> {
    match fetched {
        FetchResult::Bytes(bytes) if bytes.is_empty() => Err("the message is empty".into()),
        FetchResult::Bytes(bytes) => {
            let message = Message(bytes.clone()).as_stored();
            let hash = hash(&message.0);
            let is_reencoded = message.0 != bytes;
            Ok((message, hash, is_reencoded))
        }
        FetchResult::Gone => Err(GONE_REASON.into()),
        FetchResult::Unreadable(reason) => Err(reason),
    }
}

impl PreparedMessage<'_> {
    fn item(&self, now: Timestamp) -> NewItem {
        let seconds = self.received.map(|at| at.clamp(0, 253_402_300_799));
        let received = seconds.map_or(now, |seconds| Timestamp(seconds.unsigned_abs() * 1000));
        NewItem { message: self.message.clone(), flags: store_flags(self.entry), received }
    }

    fn to_record(&self, location: (u64, Uid), is_imported: bool) -> ImportedMessage {
        ImportedMessage {
            hash: self.hash,
            size: self.entry.size,
            flags: store_flags(self.entry),
            location,
            is_imported,
            changes: if is_imported { self.changes() } else { Vec::new() },
        }
    }

    fn changes(&self) -> Vec<MessageChange> {
        let omits_keywords =
            store_flags(self.entry).keywords.len() < self.entry.flags.keywords.len();
        let changes = [
            omits_keywords.then_some(MessageChange::KeywordsOmitted),
            self.received.is_none().then_some(MessageChange::Undated),
            self.is_reencoded.then_some(MessageChange::Reencoded),
        ];
        changes.into_iter().flatten().collect()
    }
}

impl MailImporter<'_> {
    pub(super) async fn store(
        &mut self,
        sync: &FolderSync<'_>,
        entries: &[SourceItem],
        fetched: Vec<FetchResult>,
    ) -> Result<(), RunError> {
        let tracker = &self.source_run.run.tracker;
        let hashing = move || fetched.into_iter().map(prepare).collect::<Vec<_>>();
        let hashed =
            tokio::task::spawn_blocking(hashing).await.or_else(|_| unexpected_response())?;
        let (mut moved, mut new) = (Vec::new(), Vec::new());
        for (entry, hashed) in entries.iter().zip(hashed) {
            let prepared = match hashed {
                Ok((message, hash, is_reencoded)) => {
                    let received = entry.received.or_else(|| arrival_time(&message.0));
                    PreparedMessage { entry, message, hash, received, is_reencoded }
                }
                Err(reason) => {
                    self.fail(sync, entry, &reason);
                    continue;
                }
            };
            if let Some(missing) = self.take_missing(sync.folder_key, prepared.hash) {
                moved.push((entry, missing));
                continue;
            }
            let target = self.target_folder(sync).await?.id.0;
            let (matching, bytes) = (Matching::of(sync.folder), &prepared.message.0);
            if let Some(uid) = self.take_unmatched(target, matching, bytes, prepared.hash).await? {
                let imported = prepared.to_record((target, uid), false);
                self.ledger.record(LedgerRecord::Message(
                    sync.folder_key,
                    entry.key.clone(),
                    Some(imported),
                ));
            } else if self.quota.reserve(prepared.message.0.len() as u64) {
                self.report_changes(sync, entry, &prepared.changes());
                new.push(prepared);
            } else {
                self.fail(sync, entry, RemainingQuota::FULL_MESSAGE);
            }
        }
        self.sync_moves(sync, moved).await?;
        self.append_or_bisect(sync, &new).await?;
        tracker.add_processed(sync.folder, entries);
        self.ledger.flush_if_full().await
    }

    /// Appends the messages. A batch that the store rejects is bisected, so that only the offending
    /// messages fail.
    async fn append_or_bisect(
        &mut self,
        sync: &FolderSync<'_>,
        new: &[PreparedMessage<'_>],
    ) -> Result<(), RunError> {
        let mut remaining = vec![new];
        while let Some(batch) = remaining.pop() {
            match (split_refusal(self.append(sync, batch).await)?, batch) {
                (Ok(()), _) => {}
                (Err(Refusal::NoSuchFolder), _) => {
                    return Err(RunError::Refused(Refusal::NoSuchFolder));
                }
                (Err(Refusal::OverQuota(_)), [one]) => {
                    self.fail(sync, one.entry, RemainingQuota::FULL_MESSAGE)
                }
                (Err(reason), [one]) => self.fail(sync, one.entry, &reason.to_string()),
                (Err(_), _) => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    remaining.extend([second, first]);
                }
            }
        }
        Ok(())
    }

    /// Writes the intent to the ledger, and then appends the messages. The outcome is written with
    /// the next batch of records.
    async fn append(
        &mut self,
        sync: &FolderSync<'_>,
        prepared: &[PreparedMessage<'_>],
    ) -> Result<(), RunError> {
        if prepared.is_empty() {
            return Ok(());
        }
        let (run, target, request) =
            (self.source_run.run, self.target_folder(sync).await?, Uuid::new_v4());
        let recorded = prepared.iter().map(|it| (it.entry.key.clone(), it.to_record((0, 0), true)));
        let from = (target.id.0, target.uid_next);
        let intent =
            AppendIntent { folder_key: sync.folder_key, from, messages: recorded.collect() };
        self.ledger.record(LedgerRecord::AppendIntent(request, intent));
        self.ledger.flush().await?;
        let now = run.clock.now();
        let messages = prepared.iter().map(|it| it.item(now)).collect();
        let bytes = prepared.iter().map(|it| it.message.0.len() as u64).sum();
        let client = run.target.client_once(RequestId(request.as_u128()), now);
        let call = client.append(&target.name, messages);
        match split_refusal(run.throttle.run(bytes, call).await)? {
            Ok(Appended { folder, uids, .. }) => {
                failpoint::hit("migration-messages-stored");
                if let Some((local, last)) = self.local_folders.get_mut(&folder.0).zip(uids.last())
                {
                    local.uid_next = last + 1;
                }
                self.ledger.record(LedgerRecord::Outcome(request, folder.0, uids));
                let messages = prepared.len() as u64;
                run.tracker.progress.lock().imported.add(MigrationAmount {
                    messages,
                    bytes,
                    objects: 0,
                });
                Ok(())
            }
            Err(refusal) => {
                self.ledger.record(LedgerRecord::Outcome(request, 0, Vec::new()));
                Err(RunError::Refused(refusal))
            }
        }
    }
}
