//! The client API for recoverable items and audit logs, and their maintenance on the leaders.

use std::time::Duration;

use posthouse_cluster::Timestamp;

use super::Stores;
use crate::{
    Actor, BinAnswer, BinChange, BinError, BinFolder, BinId, BinPage, BinQuestion, Entered,
    FolderId, Keep, MailboxId, Pick, Request, Response, Store, StoreError, Taken, Trace, TrailPage,
    TrailQuestion,
};

/// The number of mailboxes that maintenance examines per query.
const MAILBOXES: i64 = 200;

fn unexpected() -> BinError {
    StoreError::Damaged("an answer of another kind".into()).into()
}

impl Stores {
    /// Adds the actor and the retention settings to a request that needs them, so that no caller
    /// can omit them.
    pub(super) fn acted(&self, request: Request) -> Request {
        if !self.is_traced || !request.is_act() || self.level() < Request::BIN_LEVEL {
            return request;
        }
        let keep = request.mailboxes().first().map(|mailbox| self.keeping(*mailbox));
        let (by, keep) = (Box::new(Actor::present().bounded()), keep.unwrap_or_default());
        Request::Act { by, keep, request: Box::new(request) }
    }

    /// Returns a handle for the server's own housekeeping, which is not audited and creates no
    /// recoverable items.
    pub(crate) fn untraced(&self) -> Self {
        Self { is_traced: false, ..self.clone() }
    }

    /// Returns the deleted item retention of a mailbox.
    pub fn keeping(&self, mailbox: MailboxId) -> Keep {
        self.inner.locate.keeping(mailbox)
    }

    async fn about_bin(&self, request: Request) -> Result<BinAnswer, BinError> {
        if self.level() < Request::BIN_LEVEL {
            return Err(BinError::TooEarly);
        }
        match self.request(request).await? {
            Response::Bin(answer) => Ok(answer),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(unexpected()),
        }
    }

    /// Returns a page of recoverable items. See [`RecoverableQuery::Items`].
    pub async fn binned(
        &self,
        mailbox: MailboxId,
        (pick, text): (Pick, String),
        after: Option<(Timestamp, BinId)>,
        limit: u32,
    ) -> Result<BinPage, BinError> {
        let question = BinQuestion::Items { pick, text, after, limit };
        match self.about_bin(Request::Bin { mailbox, question }).await? {
            BinAnswer::Items(page) => Ok(page),
            _ => Err(unexpected()),
        }
    }

    /// Returns the folders that have recoverable items.
    pub async fn binned_folders(&self, mailbox: MailboxId) -> Result<Vec<BinFolder>, BinError> {
        match self.about_bin(Request::Bin { mailbox, question: BinQuestion::Folders }).await? {
            BinAnswer::Folders(folders) => Ok(folders),
            _ => Err(unexpected()),
        }
    }

    /// Returns a page of the audit log, which covers the last [`AuditRecord::RETENTION_DAYS`].
    pub async fn trail(
        &self,
        mailbox: MailboxId,
        mut question: TrailQuestion,
    ) -> Result<TrailPage, BinError> {
        question.since = question.since.max(Some(Trace::horizon(self.inner.env.clock.now())));
        let question = BinQuestion::Trail(question);
        match self.about_bin(Request::Bin { mailbox, question }).await? {
            BinAnswer::Trail(page) => Ok(page),
            _ => Err(unexpected()),
        }
    }

    /// Returns the items that arrived in a folder, by delivery or by a move, before a given time. A
    /// later item is never included, but an earlier one may take a day to appear. Items that
    /// predate the cluster's support for recoverable items count as having arrived on its first
    /// day.
    pub async fn entered_before(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        before: Timestamp,
    ) -> Result<Entered, BinError> {
        let question = BinQuestion::EnteredBefore { folder, before };
        match self.about_bin(Request::Bin { mailbox, question }).await? {
            BinAnswer::Entered(entered) => Ok(entered),
            _ => Err(unexpected()),
        }
    }

    /// Runs [`RecoverableChange::Recover`] or [`RecoverableChange::Purge`] in batches until it is
    /// complete or the time limit is reached. In the latter case [`RecoveryResult::more`] is set,
    /// and repeating the call resumes the work.
    pub async fn take_from_bin(
        &self,
        mailbox: MailboxId,
        change: BinChange,
        time: Duration,
    ) -> Result<Taken, BinError> {
        let clock = &self.inner.env.clock;
        let (started, mut all) = (clock.monotonic(), Taken::default());
        loop {
            let request = Request::ChangeBin { mailbox, change: change.clone() };
            let BinAnswer::Taken(mut some) = self.about_bin(request).await? else {
                return Err(unexpected());
            };
            std::mem::take(&mut some.folders).into_iter().for_each(|title| all.went_to(title));
            all = Taken { items: all.items + some.items, folders: all.folders, ..some };
            if !all.more || clock.monotonic().saturating_sub(started) >= time {
                return Ok(all);
            }
        }
    }

    /// Purges the data that has expired by `now` and records arrival times, in the stores that this
    /// node leads. The caller must ensure that the time is correct and that this node knows of all
    /// holds.
    pub async fn tend_bins(&self, now: Timestamp) {
        for store in self.local() {
            if let Err(error) = self.tend(&store, now).await {
                tracing::debug!(target: "debug", store = store.id().0, %error, "bins are looked after later");
            }
        }
    }

    async fn tend(&self, store: &Store, now: Timestamp) -> Result<(), StoreError> {
        let mut after = 0;
        while self.level() >= Request::BIN_LEVEL && store.has_lease() {
            let all = store.chores((after, MAILBOXES), now).await?;
            let Some((last, ..)) = all.last() else { break };
            after = *last;
            for (_, mailbox, chores) in all {
                if !chores.entered.is_empty() {
                    // Use the current time, because items may have arrived since `now`.
                    let change = BinChange::NoteEntries(chores.entered);
                    let at = now.max(self.inner.env.clock.now());
                    self.chore(store, Request::ChangeBin { mailbox, change }, at).await?;
                }
                let over = self.keeping(mailbox).over(now);
                let mut more =
                    chores.has_old_trail || chores.oldest.is_some_and(|at| Some(at) <= over);
                while more {
                    let request = Request::ChangeBin { mailbox, change: BinChange::Expire };
                    more = self.chore(store, request, now).await? == Response::More(true);
                }
            }
        }
        Ok(())
    }

    async fn chore(
        &self,
        store: &Store,
        request: Request,
        at: Timestamp,
    ) -> Result<Response, StoreError> {
        let clock = &self.inner.env.clock;
        let started = clock.monotonic();
        let answer = self.call_in(store.id(), crate::Call { at, ..self.fresh(request) }).await;
        // Pause for as long as the call took, to leave time for other requests.
        clock.sleep(clock.monotonic().saturating_sub(started)).await;
        answer
    }
}
