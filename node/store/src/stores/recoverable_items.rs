//! The client API for recoverable items and audit logs, and their maintenance on the leaders.

use std::time::Duration;

use posthouse_cluster::Timestamp;

use super::Stores;
use crate::{
    Actor, AgedItems, AuditLogPage, AuditLogQuery, AuditRecord, DeletedItemRetention, FolderId,
    MailboxId, RecoverableChange, RecoverableFilter, RecoverableFolder, RecoverableItem,
    RecoverableItemId, RecoverablePage, RecoverableQuery, RecoverableResponse, RecoverableScope,
    RecoveryResult, Refusal, Request, Response, Store, StoreError,
    read::recoverable_items::MaintenanceNeeds,
};

/// The number of mailboxes that maintenance examines per query.
const MAILBOX_BATCH_SIZE: i64 = 200;
/// A stamp that is further ahead of the current time was made under a wrong clock.
const FUTURE_STAMP_TOLERANCE: Duration = Duration::from_hours(24);

/// An error from an operation on recoverable items or the audit log.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RecoverableItemsError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Store(#[from] StoreError),
}

fn unexpected() -> RecoverableItemsError {
    StoreError::Damaged("unexpected response type".into()).into()
}

impl Stores {
    /// Adds the actor and the retention settings to a request that needs them, so that no caller
    /// can omit them.
    pub(super) fn wrap_audited(&self, request: Request) -> Request {
        if !self.is_audited {
            return request;
        }
        let request = self.inner.recent_copies.track(request, self.inner.env.clock.monotonic());
        let is_preserved = request.replaces_or_sends()
            && request.mailboxes().iter().any(|mailbox| self.preserves(*mailbox));
        let request = match is_preserved {
            true => Request::Preserving { request: Box::new(request) },
            false if request.is_audited() => request,
            false => return request,
        };
        let retention =
            request.mailboxes().first().map(|mailbox| self.deleted_item_retention(*mailbox));
        let (by, retention) =
            (Box::new(Actor::current().sanitised()), retention.unwrap_or_default());
        Request::Audited { by, retention, request: Box::new(request) }
    }

    /// Returns a handle for the server's own housekeeping, which is not audited and creates no
    /// recoverable items.
    pub(crate) fn without_audit(&self) -> Self {
        Self { is_audited: false, ..self.clone() }
    }

    /// Returns the deleted item retention of a mailbox.
    pub fn deleted_item_retention(&self, mailbox: MailboxId) -> DeletedItemRetention {
        self.inner.locator.deleted_item_retention(mailbox)
    }

    /// Returns `false` if it is certain that no legal hold exists.
    pub fn may_have_holds(&self) -> bool {
        self.inner.locator.may_have_holds()
    }

    /// Returns whether a hold keeps what is replaced, discarded or sent in a mailbox.
    pub fn preserves(&self, mailbox: MailboxId) -> bool {
        self.inner.locator.preserves_items()
            && !mailbox.is_migration_state()
            && self.deleted_item_retention(mailbox).on_hold
    }

    async fn recoverable_request(
        &self,
        request: Request,
    ) -> Result<RecoverableResponse, RecoverableItemsError> {
        match self.request(request).await? {
            Response::Recoverable(response) => Ok(response),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(unexpected()),
        }
    }

    /// Returns a page of ordinary recoverable items. See [`RecoverableQuery::Items`].
    pub async fn recoverable_items(
        &self,
        mailbox: MailboxId,
        (filter, text): (RecoverableFilter, String),
        after: Option<(Timestamp, RecoverableItemId)>,
        limit: u32,
    ) -> Result<RecoverablePage, RecoverableItemsError> {
        let selection = (RecoverableScope::Ordinary, filter, text);
        self.recoverable_items_in(mailbox, selection, after, limit).await
    }

    /// Like [`Self::recoverable_items`], for any class of items.
    pub async fn recoverable_items_in(
        &self,
        mailbox: MailboxId,
        (scope, filter, text): (RecoverableScope, RecoverableFilter, String),
        after: Option<(Timestamp, RecoverableItemId)>,
        limit: u32,
    ) -> Result<RecoverablePage, RecoverableItemsError> {
        let query = match (self.inner.locator.preserves_items(), scope) {
            (true, _) => RecoverableQuery::ItemsIn { scope, filter, text, after, limit },
            (false, RecoverableScope::Restricted) => return Ok(RecoverablePage::default()),
            (false, _) => RecoverableQuery::Items { filter, text, after, limit },
        };
        match self.recoverable_request(Request::Recoverable { mailbox, query }).await? {
            RecoverableResponse::Items(page) => Ok(page),
            _ => Err(unexpected()),
        }
    }

    /// Returns all items that a filter selects within a scope, most recently deleted first.
    pub async fn all_recoverable_items(
        &self,
        mailbox: MailboxId,
        scope: RecoverableScope,
        filter: &RecoverableFilter,
    ) -> Result<Vec<RecoverableItem>, RecoverableItemsError> {
        let (mut items, mut after) = (Vec::new(), None);
        loop {
            let selection = (scope, filter.clone(), String::new());
            let page = self.recoverable_items_in(mailbox, selection, after, u32::MAX).await?;
            items.extend(page.items);
            after = page.next;
            if after.is_none() {
                return Ok(items);
            }
        }
    }

    /// Counts the items of all classes that a filter selects and that were deleted before a time.
    pub async fn count_recoverable_items(
        &self,
        mailbox: MailboxId,
        filter: &RecoverableFilter,
        before: Option<Timestamp>,
    ) -> Result<u64, RecoverableItemsError> {
        let lowest = RecoverableItemId { recovery_folder: FolderId(0), uid: 0 };
        let (mut count, mut after) = (0, before.map(|before| (before, lowest)));
        loop {
            let selection = (RecoverableScope::All, filter.clone(), String::new());
            let page = self.recoverable_items_in(mailbox, selection, after, u32::MAX).await?;
            count += page.items.len() as u64;
            after = page.next;
            if after.is_none() {
                return Ok(count);
            }
        }
    }

    /// Returns the folders that have ordinary recoverable items.
    pub async fn recoverable_folders(
        &self,
        mailbox: MailboxId,
    ) -> Result<Vec<RecoverableFolder>, RecoverableItemsError> {
        match self
            .recoverable_request(Request::Recoverable { mailbox, query: RecoverableQuery::Folders })
            .await?
        {
            RecoverableResponse::Folders(folders) => Ok(folders),
            _ => Err(unexpected()),
        }
    }

    /// Returns a page of the audit log, which covers the last [`AuditRecord::RETENTION_DAYS`].
    pub async fn audit_log(
        &self,
        mailbox: MailboxId,
        mut query: AuditLogQuery,
    ) -> Result<AuditLogPage, RecoverableItemsError> {
        query.since = query.since.max(Some(AuditRecord::horizon(self.inner.env.clock.now())));
        let query = RecoverableQuery::AuditLog(query);
        match self.recoverable_request(Request::Recoverable { mailbox, query }).await? {
            RecoverableResponse::AuditLog(page) => Ok(page),
            _ => Err(unexpected()),
        }
    }

    /// Returns the items that arrived in a folder, by delivery or by a move, before a given time. A
    /// later item is never included, but an earlier one may take a day to appear. Items that
    /// predate the cluster's support for recoverable items count as having arrived on its first
    /// day.
    pub async fn arrived_before(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        before: Timestamp,
    ) -> Result<AgedItems, RecoverableItemsError> {
        let query = RecoverableQuery::ArrivedBefore { folder, before };
        match self.recoverable_request(Request::Recoverable { mailbox, query }).await? {
            RecoverableResponse::AgedItems(items) => Ok(items),
            _ => Err(unexpected()),
        }
    }

    /// Runs [`RecoverableChange::Recover`] or [`RecoverableChange::Purge`] in batches until it is
    /// complete or the time limit is reached. In the latter case [`RecoveryResult::more`] is set,
    /// and repeating the call resumes the work.
    pub async fn recover_or_purge(
        &self,
        mailbox: MailboxId,
        change: RecoverableChange,
        time_limit: Duration,
    ) -> Result<RecoveryResult, RecoverableItemsError> {
        let clock = &self.inner.env.clock;
        let (started, mut all) = (clock.monotonic(), RecoveryResult::default());
        loop {
            let request = Request::ChangeRecoverable { mailbox, change: change.clone() };
            let RecoverableResponse::Processed(batch) = self.recoverable_request(request).await?
            else {
                return Err(unexpected());
            };
            all = all.followed_by(batch);
            if !all.more || clock.monotonic().saturating_sub(started) >= time_limit {
                return Ok(all);
            }
        }
    }

    /// Purges the data that has expired by `now` and records arrival times, in the stores that this
    /// node leads. The caller must ensure that the time is correct and that this node knows of all
    /// holds.
    pub async fn maintain_recoverable_items(&self, now: Timestamp) {
        for store in self.local() {
            if let Err(error) = self.maintain_store(&store, now).await {
                tracing::debug!(target: "debug", store = store.id().0, %error,
                    "expiry of recoverable items deferred");
                posthouse_cluster::supervisor::fail_run(error);
            }
        }
    }

    async fn maintain_store(&self, store: &Store, now: Timestamp) -> Result<(), StoreError> {
        let mut after = 0;
        while store.has_lease() {
            let all = store.maintenance_needs((after, MAILBOX_BATCH_SIZE), now).await?;
            let Some((last, ..)) = all.last() else { break };
            after = *last;
            for (_, mailbox, needs) in all {
                self.maintain_stamps(store, mailbox, &needs, now).await?;
                self.expire_mailbox(store, mailbox, &needs, now).await?;
            }
        }
        Ok(())
    }

    async fn maintain_stamps(
        &self,
        store: &Store,
        mailbox: MailboxId,
        needs: &MaintenanceNeeds,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        // Use the current time, because items may have arrived since `now`.
        let at = now.max(self.inner.locator.earliest_stamp().unwrap_or(self.inner.env.clock.now()));
        if needs.latest_stamp > Some(at.after(FUTURE_STAMP_TOLERANCE)) {
            let change = RecoverableChange::ResetFutureStamps;
            self.maintenance_call(store, Request::ChangeRecoverable { mailbox, change }, at)
                .await?;
        }
        if !needs.unstamped_folders.is_empty() {
            let change = RecoverableChange::RecordArrivals(needs.unstamped_folders.clone());
            self.maintenance_call(store, Request::ChangeRecoverable { mailbox, change }, at)
                .await?;
        }
        Ok(())
    }

    async fn expire_mailbox(
        &self,
        store: &Store,
        mailbox: MailboxId,
        needs: &MaintenanceNeeds,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        let retention = self.deleted_item_retention(mailbox);
        let time_for =
            |days: u64| self.inner.locator.expiry_time(now, Duration::from_hours(24 * days));
        // One command expires both items and audit records, so its time must be safe for both.
        let at = time_for(retention.days.into()).min(time_for(AuditRecord::RETENTION_DAYS));
        let cutoff = retention.expiry_cutoff(at);
        let mut more = needs.has_expired_audit_rows
            || needs.oldest.is_some_and(|oldest| Some(oldest) <= cutoff);
        while more {
            let request = Request::ChangeRecoverable { mailbox, change: RecoverableChange::Expire };
            more = self.maintenance_call(store, request, at).await? == Response::More(true);
        }
        Ok(())
    }

    async fn maintenance_call(
        &self,
        store: &Store,
        request: Request,
        at: Timestamp,
    ) -> Result<Response, StoreError> {
        let clock = &self.inner.env.clock;
        let started = clock.monotonic();
        let response = self.call_in(store.id(), crate::Call { at, ..self.new_call(request) }).await;
        // Pause for as long as the call took, to leave time for other requests.
        clock.sleep(clock.monotonic().saturating_sub(started)).await;
        response
    }
}
