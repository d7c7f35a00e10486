//! One run of a collection account. A message is accepted, then recorded, and only then deleted.

use std::{error::Error, time::Duration};

use posthouse_cluster::{Timestamp, failpoint};
use posthouse_directory::{AccountId, DeliveryTarget, Directory, key};
use posthouse_import::{FetchResult, SourceError};
use posthouse_mta::{CollectedMessage, Mta, Recipient};
use posthouse_smtp_proto::{Rejection, Reply};
use uuid::Uuid;

use crate::{
    CollectionAccount, CollectionResult, age, identity,
    ledger::Ledger,
    provider::{ProviderMailbox, RemoteMessage},
    sorting::{self, Candidate},
};

/// The number of messages after which progress is recorded and deletions are committed.
const BATCH_SIZE: usize = 100;
/// A run ends after this many failures that suggest an outage rather than a broken message.
const MAX_TRANSIENT_FAILURES: u32 = 5;

pub(crate) type RunError = Box<dyn Error + Send + Sync>;

/// The recipients of a message, and the addresses that the users among them have at the provider.
#[derive(Default)]
struct Addressees {
    recipients: Vec<Recipient>,
    provider_addresses: Vec<(AccountId, String)>,
}

impl Addressees {
    /// An address at the provider is a user's own only if its mail goes to nobody else.
    fn add(&mut self, recipient: Recipient, addresses: Vec<String>) {
        if let [DeliveryTarget::Mailbox(user)] = recipient.targets[..] {
            self.provider_addresses.extend(addresses.into_iter().map(|address| (user, address)));
        }
        self.recipients.push(recipient);
    }
}

pub(crate) struct Run<'a> {
    mta: &'a Mta,
    id: Uuid,
    account: &'a CollectionAccount,
    mailbox: ProviderMailbox<'a>,
    ledger: Ledger,
    result: &'a mut CollectionResult,
    /// The accepted messages of the current batch that are to be deleted on the server.
    deletable: Vec<RemoteMessage>,
    transient_failures: u32,
}

impl<'a> Run<'a> {
    /// Collects the mail of one account. A manual run also retries messages that are backing off.
    pub(crate) async fn execute(
        mta: &'a Mta,
        (id, account): (Uuid, &'a CollectionAccount),
        mailbox: ProviderMailbox<'a>,
        is_manual: bool,
        result: &'a mut CollectionResult,
    ) -> Result<(), RunError> {
        // The ledger is read before the mailbox is listed, so an entry that the listing lacks
        // cannot belong to a newer message that an overlapping run has collected.
        mta.directory().catch_up().await?;
        let (mut ledger, deletable) = (Ledger::load(mta.directory(), id), Vec::new());
        ledger.inherit(mta.directory(), &account.settings);
        let mut run =
            Self { mta, id, account, mailbox, ledger, result, deletable, transient_failures: 0 };
        let collected = run.collect_all(is_manual).await;
        let finished = run.finish_batch().await;
        run.mailbox.close().await;
        collected.and(finished)
    }

    fn directory(&self) -> &'a Directory {
        self.mta.directory()
    }

    fn now(&self) -> Timestamp {
        self.directory().clock_status().stamp()
    }

    /// Returns the time by which messages that were left on the server are due for deletion.
    fn deletion_time(&self) -> Timestamp {
        let retention = Duration::from_hours(24) * self.account.settings.remove_after_days;
        self.directory().clock_status().expiry_time_for(retention)
    }

    async fn collect_all(&mut self, is_manual: bool) -> Result<(), RunError> {
        let contents = self.mailbox.list().await?;
        self.result.error = contents.problems.join("; ");
        let listed = contents.messages.iter().map(|it| it.key).collect();
        self.ledger.reconcile(&listed, self.directory().clock_status().guarded_time());
        let queue = self.select(contents.messages, is_manual);
        self.result.remaining = queue.len() as u64;
        let settings = &self.account.settings;
        let limit = |value: u64| if value == 0 { u64::MAX } else { value };
        let max_bytes = limit(u64::from(settings.max_megabytes) << 20);
        let mut bytes = 0_u64;
        for (index, message) in queue.into_iter().enumerate() {
            bytes = bytes.saturating_add(message.item.size);
            // The first message is exempt, so that one that exceeds the limit is still collected.
            if index > 0
                && (index as u64 >= limit(settings.max_messages.into()) || bytes > max_bytes)
            {
                break;
            }
            // A message that has failed before may end the session and void the pending deletions.
            if index % BATCH_SIZE == 0 || self.ledger.entry(message.key).failure.is_some() {
                self.finish_batch().await?;
            }
            self.result.remaining -= 1;
            self.collect(message).await?;
        }
        Ok(())
    }

    /// Returns the messages to download. New mail comes first, so that messages that cannot be
    /// collected or deleted never hold it up.
    fn select(&mut self, messages: Vec<RemoteMessage>, is_manual: bool) -> Vec<RemoteMessage> {
        let (now, max_size) = (self.now(), self.directory().integer(key::MESSAGE_SIZE_LIMIT));
        let mut queue = Vec::new();
        for message in messages {
            let (entry, size) = (self.ledger.entry(message.key), message.item.size);
            // A collected message has this flag if its deletion was interrupted.
            let is_discarded = message.is_deleted() && entry.collected.is_none();
            match &entry.failure {
                _ if is_discarded => {}
                _ if !entry.needs_download(&self.account.settings, self.deletion_time()) => {}
                _ if size > max_size => {
                    let reason =
                        format!("its {size} bytes exceed the size limit of {max_size} bytes");
                    self.result.skip(message.name(), reason);
                }
                Some(failure) if !is_manual && entry.is_backing_off(now) => {
                    self.result.skip(message.name(), failure.reason.clone());
                }
                failure => {
                    let failures = failure.as_ref().map_or(0, |it| it.count);
                    queue.push(((failures, entry.collected.is_some()), message));
                }
            }
        }
        queue.sort_by_key(|(rank, _)| *rank);
        queue.into_iter().map(|(_, message)| message).collect()
    }

    async fn collect(&mut self, message: RemoteMessage) -> Result<(), RunError> {
        let max_size = self.directory().integer(key::MESSAGE_SIZE_LIMIT);
        let (reason, is_transient) = match self.mailbox.fetch(&message, false, max_size).await {
            Ok(FetchResult::Bytes(bytes)) => match self.accept(&message, &bytes).await {
                Ok(()) => return Ok(()),
                Err(Rejection { reply, detail }) => {
                    let (code, _, text) = reply.parts();
                    let detail = detail.map(|detail| format!(": {detail}")).unwrap_or_default();
                    (format!("{text}{detail}"), code < 500 && reply != Reply::MailboxFull)
                }
            },
            Ok(FetchResult::Gone) => return Ok(()),
            Ok(FetchResult::Unreadable(reason)) => (reason, false),
            Err(error) => {
                // The session has ended. The next run verifies and deletes these messages.
                self.deletable.clear();
                let SourceError::Transient(reason) = error else { return Err(error.into()) };
                (reason, true)
            }
        };
        self.ledger.record_failure(message.key, reason.clone(), self.now());
        self.result.skip(message.name(), reason.clone());
        self.transient_failures += u32::from(is_transient);
        if self.transient_failures >= MAX_TRANSIENT_FAILURES {
            return Err(format!("the run ended after repeated failures: {reason}").into());
        }
        Ok(())
    }

    /// Delivers a message unless the ledger knows its content, and records it.
    async fn accept(&mut self, message: &RemoteMessage, bytes: &[u8]) -> Result<(), Rejection> {
        let (digest, now) = (identity::content_digest(bytes), self.now());
        let earlier = self.ledger.collected_at(message.key, digest);
        if earlier.is_none() {
            self.deliver(message, digest, bytes).await?;
            self.result.collected += 1;
            failpoint::hit("collection-accepted");
        }
        self.mailbox.confirm_stored();
        self.ledger.record_success(message.key, digest, earlier.unwrap_or(now.0));
        if self
            .ledger
            .entry(message.key)
            .is_due_for_deletion(&self.account.settings, self.deletion_time())
        {
            self.deletable.push(message.clone());
        }
        Ok(())
    }

    async fn deliver(
        &mut self,
        remote: &RemoteMessage,
        digest: Uuid,
        message: &[u8],
    ) -> Result<(), Rejection> {
        let settings = &self.account.settings;
        let Addressees { recipients, provider_addresses } = self.addressees(message)?;
        let content = settings.drop_duplicates.then(|| identity::author_digest(message)).flatten();
        // Every node derives the same id, so the store ignores a repetition of this delivery.
        let identity = match content {
            // The recipients are included, because a copy for another recipient is no duplicate.
            Some(content) => {
                let addresses: Vec<String> = recipients.iter().map(sort_key).collect();
                [content, identity::hash(addresses.iter().map(String::as_bytes))]
            }
            None => [remote.key, digest],
        };
        let id =
            identity::hash([&self.id].into_iter().chain(&identity).map(|it| &it.as_bytes()[..]));
        let collected = CollectedMessage {
            id: id.as_u128(),
            host: &settings.host,
            user: &settings.user,
            protocol: settings.protocol.name(),
            sender_hop: settings.sender_hop,
            is_catch_all: settings.sorting.is_some(),
            received: age::received(&remote.item, message),
            is_old: age::is_old(&remote.item, message, self.now()),
            provider_addresses: &provider_addresses,
        };
        self.mta.accept_collected(&collected, recipients, message).await.map(drop)
    }

    fn addressees(&self, message: &[u8]) -> Result<Addressees, Rejection> {
        let settings = &self.account.settings;
        let mut found = Addressees::default();
        for candidates in settings.sorting.iter().flat_map(|it| sorting::candidates(it, message)) {
            for Candidate { address, is_configured, original } in candidates {
                match self.mta.resolve_collected(&address, is_configured) {
                    Ok(recipient) => found.add(recipient, vec![original]),
                    Err(reply) if reply.code() < 500 => return Err(reply.into()),
                    Err(_) => {}
                }
            }
            found.recipients.sort_by_cached_key(sort_key);
            found.recipients.dedup_by_key(|recipient| sort_key(recipient));
            if !found.recipients.is_empty() {
                return Ok(found);
            }
        }
        let fallback = self.mta.resolve_collected(&settings.deliver_to, true);
        let fallback =
            fallback.map_err(|reply| Rejection::new(reply, settings.deliver_to.clone()))?;
        // Unsorted mail was not written to the user who reads it.
        let addresses = match settings.sorting {
            Some(_) => Vec::new(),
            None => sorting::mailbox_addresses(&settings.user, message),
        };
        found.add(fallback, addresses);
        Ok(found)
    }

    /// Downloads collected messages again in a session that can delete them, because their unique
    /// ids may name other messages there. Returns those that can be deleted.
    async fn verify_in_new_session(
        &mut self,
        messages: Vec<RemoteMessage>,
    ) -> Result<Vec<RemoteMessage>, RunError> {
        self.mailbox.close().await;
        for message in messages {
            self.collect(message).await?;
        }
        Ok(std::mem::take(&mut self.deletable))
    }

    /// Records the batch in the ledger, and then deletes its messages on the server.
    async fn finish_batch(&mut self) -> Result<(), RunError> {
        let directory = self.directory();
        let mut deletable = std::mem::take(&mut self.deletable);
        let current = directory.get::<CollectionAccount>(self.id)?;
        let current = current.ok_or("the account was removed during the run")?;
        self.ledger.flush(directory).await?;
        if current != *self.account {
            return Err("the account was changed during the run: the next run continues".into());
        }
        if !deletable.is_empty() && self.mailbox.has_unstored() {
            deletable = self.verify_in_new_session(deletable).await?;
        }
        if deletable.is_empty() {
            return Ok(());
        }
        failpoint::hit("collection-recorded");
        self.mailbox.delete(&deletable).await?;
        self.result.deleted += deletable.len() as u64;
        deletable.iter().for_each(|message| self.ledger.remove(message.key));
        Ok(self.ledger.flush(directory).await?)
    }
}

fn sort_key(recipient: &Recipient) -> String {
    recipient.address.to_string().to_lowercase()
}
