//! Starts scheduled and manual runs, and tests connections.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use jiff::tz::TimeZone;
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Change, ChangeError, Directory, Feature, key};
use posthouse_import::FetchResult;
use posthouse_jobs::{Job, Leadership};
use posthouse_mta::Mta;
use tokio::{sync::Semaphore, task::JoinHandle, time::timeout};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{
    CollectionAccount, CollectionResult, CollectionSettings, CollectionTest, age,
    ledger::{Ledger, RemovedAccount, actor},
    provider::{ProviderMailbox, RemoteMessage},
    run::{Run, RunError},
    schedule::PollSchedule,
    sorting,
};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of simultaneous runs on a node. Each holds one message in memory.
const MAX_CONCURRENT_RUNS: usize = 8;
/// How long a request waits for a run or a test. It is below the HTTP response timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(100);

/// The collection service of a node.
pub struct Collector {
    mta: Arc<Mta>,
    /// The accounts that this node is collecting.
    running: Mutex<HashSet<Uuid>>,
    slots: Semaphore,
}

/// Marks an account as being collected until it is dropped.
struct RunGuard(Arc<Collector>, Uuid);

impl Drop for RunGuard {
    fn drop(&mut self) {
        self.0.running.lock().remove(&self.1);
    }
}

impl Collector {
    pub fn new(mta: Arc<Mta>) -> Arc<Self> {
        let slots = Semaphore::new(MAX_CONCURRENT_RUNS);
        Arc::new(Self { mta, running: Mutex::default(), slots })
    }

    fn directory(&self) -> &Directory {
        self.mta.directory()
    }

    /// Starts the runs that are due, whenever this node leads the domain group.
    pub async fn run_schedules(self: Arc<Self>, node: u64) {
        let (directory, env) = (self.directory(), self.directory().environment());
        let job = Job::every(CHECK_INTERVAL, env);
        let mut job = job.only_on_leader(Leadership::WithQuorum, directory, node);
        // A result cannot be stored while the disk is full. Without this record, the node would
        // then log in to the provider at every check.
        let mut started = HashMap::new();
        while job.next_run().await {
            if let Err(error) = Self::expire_ledgers(directory).await {
                tracing::debug!(%error, "cannot remove the record of a removed collection account");
            }
            for (id, account) in directory.get_all::<CollectionAccount>() {
                let last = directory.get::<CollectionResult>(id).ok().flatten();
                let last = last.map(|result| result.started).max(started.get(&id).copied());
                let last = Timestamp(last.unwrap_or(0));
                let schedule = PollSchedule::from(&account.settings);
                let now = env.clock.now();
                if !account.settings.disabled
                    && schedule.is_due(last, now, TimeZone::system())
                    && schedule.is_open(directory, now)
                {
                    self.start(id, account, false);
                    started.insert(id, now.0);
                }
            }
        }
    }

    /// Collects an account's mail now, even if it is disabled. Returns `None` if a run was already
    /// in progress on this node, or if the run is long and continues in the background.
    pub async fn collect_now(
        self: &Arc<Self>,
        id: Uuid,
        account: CollectionAccount,
    ) -> Option<CollectionResult> {
        timeout(REQUEST_TIMEOUT, self.start(id, account, true)?).await.ok()?.ok()
    }

    fn start(
        self: &Arc<Self>,
        id: Uuid,
        account: CollectionAccount,
        is_manual: bool,
    ) -> Option<JoinHandle<CollectionResult>> {
        let is_new = self.running.lock().insert(id);
        let guard = is_new.then(|| RunGuard(self.clone(), id))?;
        Some(tokio::spawn(async move {
            let result = guard.0.collect(id, &account, is_manual).await;
            drop(guard);
            result
        }))
    }

    async fn collect(
        &self,
        id: Uuid,
        account: &CollectionAccount,
        is_manual: bool,
    ) -> CollectionResult {
        let _slot = self.slots.acquire().await;
        let (started, node) =
            (self.directory().environment().clock.now().0, self.mta.host().to_owned());
        let mut result = CollectionResult { started, node, ..CollectionResult::default() };
        let outcome = match self.mailbox(account) {
            Ok(mailbox) => {
                Run::execute(&self.mta, (id, account), mailbox, is_manual, &mut result).await
            }
            Err(error) => Err(error),
        };
        if let Err(error) = outcome {
            result.error = error.to_string();
        }
        log_result(&account.settings.label(), &result);
        if self.directory().contains::<CollectionAccount>(id)
            && let Err(error) = self.directory().change(actor(), Change::put(id, &result)).await
        {
            tracing::warn!(target: "warning", %error, "cannot store the result of mail collection");
        }
        result
    }

    fn mailbox<'a>(&self, account: &'a CollectionAccount) -> Result<ProviderMailbox<'a>, RunError> {
        let password =
            self.mta.auth().unseal(CollectionAccount::SECRET_CONTEXT, &account.sealed_password);
        let password = password.and_then(|password| String::from_utf8(password).ok());
        let password = password.ok_or("the stored password cannot be decrypted: enter it again")?;
        Ok(ProviderMailbox::new(&account.settings, Zeroizing::new(password)))
    }

    /// Logs in, counts the messages and examines the oldest and the newest one. Nothing is delivered or deleted.
    pub async fn test(&self, account: &CollectionAccount) -> CollectionTest {
        let late = "the server did not respond in time: check the port and the TLS mode";
        let tested = timeout(REQUEST_TIMEOUT, self.inspect(account)).await;
        let tested = tested.unwrap_or_else(|_| Err(late.into()));
        tested.unwrap_or_else(|error| CollectionTest {
            error: error.to_string(),
            ..Default::default()
        })
    }

    async fn inspect(&self, account: &CollectionAccount) -> Result<CollectionTest, RunError> {
        let mut mailbox = self.mailbox(account)?;
        let contents = mailbox.list().await?;
        let max_size = self.directory().integer(key::MESSAGE_SIZE_LIMIT);
        let mut envelope_fields = Vec::new();
        if let Some(newest) = contents.messages.iter().rfind(|it| it.item.size <= max_size)
            && let Ok(FetchResult::Bytes(bytes)) = mailbox.fetch(newest, true, max_size).await
        {
            envelope_fields = sorting::envelope_samples(&bytes);
        }
        let has_old_mail = self.has_old_mail(&mut mailbox, &contents.messages, max_size).await;
        mailbox.close().await;
        let (error, messages) = (contents.problems.join("; "), contents.messages.len() as u64);
        Ok(CollectionTest {
            error,
            messages,
            folders: contents.folders,
            envelope_fields,
            has_old_mail,
        })
    }

    /// POP3 has no arrival times, so the header of the first message is read too.
    async fn has_old_mail(
        &self,
        mailbox: &mut ProviderMailbox<'_>,
        messages: &[RemoteMessage],
        max_size: u64,
    ) -> bool {
        let now = self.directory().clock_status().stamp();
        let mut messages = messages.iter().filter(|it| !it.is_deleted());
        if messages.clone().any(|it| age::is_old(&it.item, b"", now)) {
            return true;
        }
        let Some(first) = messages.find(|it| it.item.size <= max_size) else { return false };
        let fetched = mailbox.fetch(first, true, max_size).await;
        matches!(fetched, Ok(FetchResult::Bytes(header)) if age::is_old(&first.item, &header, now))
    }

    /// Cleans up after an account has been removed. Its ledger stays for a while, so that adding it
    /// again does not duplicate its mail.
    pub async fn retire(
        directory: &Directory,
        id: Uuid,
        settings: Option<&CollectionSettings>,
    ) -> Result<(), ChangeError> {
        let now = directory.clock_status().stamp();
        let removed = RemovedAccount::new(settings.unwrap_or(&CollectionSettings::default()), now);
        let mut changes = vec![Change::remove::<CollectionResult>(id)];
        match directory.supports(Feature::RemovedCollections) {
            true => changes.push(Change::put(id, &removed)),
            false => Self::remove_ledger(directory, id).await?,
        }
        directory.change(actor(), Change::All(changes)).await
    }

    /// Removes the ledgers of the accounts that were removed long ago.
    async fn expire_ledgers(directory: &Directory) -> Result<(), ChangeError> {
        for (id, removed) in directory.get_prefixed::<RemovedAccount>(&[]) {
            if removed.has_expired(directory) {
                Self::remove_ledger(directory, id).await?;
                directory.change(actor(), Change::remove::<RemovedAccount>(id)).await?;
            }
        }
        Ok(())
    }

    async fn remove_ledger(directory: &Directory, id: Uuid) -> Result<(), ChangeError> {
        let mut ledger = Ledger::load(directory, id);
        ledger.clear();
        ledger.flush(directory).await
    }
}

fn log_result(account: &str, result: &CollectionResult) {
    let CollectionResult { collected, deleted, skipped, error, .. } = result;
    if !error.is_empty() {
        tracing::warn!(target: "warning", account, "mail collection failed: {error}");
    }
    if collected + deleted + skipped > 0 {
        tracing::info!(target: "mail", account, collected, deleted, skipped, "collected mail");
    }
}
