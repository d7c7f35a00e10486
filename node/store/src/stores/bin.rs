//! Bins and trails as callers see them, and the leaders' care for them.

use std::time::Duration;

use posthouse_cluster::Timestamp;

use super::Stores;
use crate::{
    Actor, BinAnswer, BinChange, BinError, BinFolder, BinId, BinPage, BinQuestion, Entered,
    FolderId, Keep, MailboxId, Pick, Request, Response, Store, StoreError, Taken, Trace, TrailPage,
    TrailQuestion,
};

/// Mailboxes that are looked at in one go.
const MAILBOXES: i64 = 200;

fn unexpected() -> BinError {
    StoreError::Damaged("an answer of another kind".into()).into()
}

impl Stores {
    /// Says who asks and what the bin keeps, where that matters: no caller can forget it.
    pub(super) fn acted(&self, request: Request) -> Request {
        if !self.is_traced || !request.is_act() || self.level() < Request::BIN_LEVEL {
            return request;
        }
        let keep = request.mailboxes().first().map(|mailbox| self.keeping(*mailbox));
        let (by, keep) = (Box::new(Actor::present().bounded()), keep.unwrap_or_default());
        Request::Act { by, keep, request: Box::new(request) }
    }

    /// The same stores for the server's own housekeeping, which is in no bin and no trail.
    pub(crate) fn untraced(&self) -> Self {
        Self { is_traced: false, ..self.clone() }
    }

    /// What the bin of a mailbox keeps.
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

    /// A page of a bin: see [`BinQuestion::Items`].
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

    /// The folders that a bin has something of.
    pub async fn binned_folders(&self, mailbox: MailboxId) -> Result<Vec<BinFolder>, BinError> {
        match self.about_bin(Request::Bin { mailbox, question: BinQuestion::Folders }).await? {
            BinAnswer::Folders(folders) => Ok(folders),
            _ => Err(unexpected()),
        }
    }

    /// Who moved or deleted, in the last [`Trace::DAYS`].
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

    /// Items that came into a folder, by delivery or by a move, before some time. Never one that came later; it may take a day until
    /// one that came is among them. What was there before the cluster had a bin counts as having come on the first day with it.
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

    /// [`BinChange::Recover`] or [`BinChange::Erase`], portion after portion, until all is done or the time is over: then
    /// [`Taken::more`] is set, and the same goes on from there.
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

    /// In the stores that this node leads: erases what has had its time by `now`, and notes which items have come. The caller makes
    /// sure of the time, and that this node knows of all holds.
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
                    // by the clock: items may have come since `now`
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
        // the others get as much time
        clock.sleep(clock.monotonic().saturating_sub(started)).await;
        answer
    }
}
