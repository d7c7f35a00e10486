//! Observes the background work of a node.

use futures_util::future::{BoxFuture, LocalBoxFuture};
use posthouse_mta::queue::SendingGate;
use posthouse_store::{
    CallError, EmailFilter, EmailQuery, FolderScope, MailboxId, QueryStart, Refusal, Request,
    Response, SubmissionQuery, TextField,
};

use crate::{STORE, TestNode, eventually};

impl TestNode {
    /// Waits until the following work has finished, including any that it causes:
    ///
    /// - If the queue runner is started, every message that is due has been delivered, returned or
    ///   deferred. This includes scheduling messages, list posts and scheduled submissions, but not
    ///   mail that the sending policy holds.
    /// - Messages sent from shared mailboxes are recorded in their audit logs.
    /// - Every message of every user has a JMAP id and is in the search index. The store does both
    ///   on demand, so this function requests them.
    ///
    /// Message tracking, spam training and the authenticator's writes to the directory are not
    /// covered. Use [`eventually`] for their results.
    pub fn settle(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            eventually("the end of background work", || self.pending_work(), Vec::is_empty).await;
        })
    }

    /// Describes the work for which [`Self::settle`] would wait.
    pub fn pending_work(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async move {
            let applied = self.applied_index();
            let mut pending = self.queue_work().await;
            if !self.machine.follow_ups.is_empty() {
                pending.push("an audit entry is being written".into());
            }
            if pending.is_empty() {
                pending = self.indexing_work().await;
            }
            // The observations are not atomic, so a write may have added work that they missed.
            if self.applied_index() != applied {
                pending.push("the store is changing".into());
            }
            pending
        })
    }

    fn applied_index(&self) -> u64 {
        self.stores.store(STORE).unwrap().group().status().applied
    }

    async fn queue_work(&self) -> Vec<String> {
        let Some(earlier_deliveries) = self.deliveries() else { return Vec::new() };
        let now = self.env.clock.now();
        let request = Request::Submissions(SubmissionQuery::Due(now));
        let response = self.stores.request_in(STORE, request).await;
        let Ok(Response::Submissions(scheduled)) = response else { panic!("{response:?}") };
        let mut pending: Vec<_> = scheduled.iter().map(|one| format!("due: {one:?}")).collect();
        let spool = self.spool().await;
        let gate = SendingGate::load(&self.directory, now);
        let due = spool.iter().filter(|entry| entry.is_due(now) && !gate.holds(entry));
        pending.extend(due.map(|entry| format!("due: {entry:?}")));
        if earlier_deliveries > 0 || self.deliveries() != Some(0) {
            pending.push("a delivery is in progress".into());
        }
        pending
    }

    /// Returns the number of deliveries in progress, or `None` without a queue runner. The spool
    /// does not show them, because an entry that is being sent looks like a deferred one.
    fn deliveries(&self) -> Option<usize> {
        // The runner and each of its tasks hold one reference to the context.
        self.queue.lock().strong_count().checked_sub(1)
    }

    async fn indexing_work(&self) -> Vec<String> {
        let query = EmailQuery {
            filter: EmailFilter::FullText(TextField::Text, "settle".into()),
            sort: Vec::new(),
            collapse: false,
            start: QueryStart::Position(0),
            limit: 1,
            total: false,
        };
        let mut pending = Vec::new();
        for user in self.directory.users() {
            let emails = self.stores.emails(MailboxId(user.id.0), FolderScope::All);
            match emails.query(query.clone()).await {
                Ok(result) if result.complete => {}
                Ok(_) => pending.push(format!("the mail of {} is being indexed", user.name)),
                Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {}
                Err(error) => pending.push(format!("the mailbox of {}: {error}", user.name)),
            }
        }
        pending
    }
}
