//! Serves read requests for emails. Items are first assigned ids for a bounded time, and the rest
//! are assigned in the background.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

use super::{AttemptError, Inner, Store, query::QueryResult};
use crate::{
    Call, Email, EmailChange, EmailFilter, EmailQuery, EmailRequest, EmailResponse, EmailSummary,
    FolderScope, FullTextQuery, IdAssignment, MailboxId, Query, Refusal, Request, RequestId,
    Response, StoreError, WithState,
    read::emails::{
        MailboxView, TextMatches, UnassignedItems, narrow_folders, next_unassigned, summary,
        text_conditions,
    },
    stored_body::{StoredBody, load_body},
};

/// The number of id assignment batches that a request waits for.
const FOREGROUND_BATCHES: usize = 4;

/// Coordinates the assignment of email ids.
#[derive(Default)]
pub(super) struct IdAssigner {
    /// One lock per mailbox, because concurrent tasks would read the same messages.
    locks: Mutex<BTreeMap<MailboxId, Weak<tokio::sync::Mutex<()>>>>,
    /// The mailboxes that are left for the background. One task runs while the set is not empty.
    backlog: Mutex<BTreeSet<MailboxId>>,
}

impl IdAssigner {
    fn mailbox_lock(&self, mailbox: MailboxId) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.locks.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks.get(&mailbox).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(mailbox, Arc::downgrade(&lock));
        lock
    }
}

impl Store {
    /// Executes [`Request::Emails`].
    pub(super) async fn emails(
        &self,
        mailbox: MailboxId,
        folder_scope: FolderScope,
        request: EmailRequest,
        hides_private: bool,
    ) -> Result<Response, AttemptError> {
        let mut text_matches = TextMatches::default();
        if let EmailRequest::Query(query) = &request {
            match self.match_text_conditions(mailbox, &folder_scope, query).await? {
                Ok(looked_up) => text_matches = looked_up,
                Err(refusal) => return Ok(Response::Refused(refusal)),
            }
        }
        let wants_structures = matches!(request, EmailRequest::Get { structure: true, .. });
        let args = Arc::new((folder_scope, request, text_matches));
        // Usually all items already have ids.
        let mut answer =
            self.read_emails(mailbox, &args, hides_private, |view| view.is_current()).await?;
        if matches!(answer, Ok(None)) {
            let obstacle = match self.catch_up(mailbox).await {
                Ok(done) => done.err().map(|refusal| Ok(Response::Refused(refusal))),
                // A full disk must not prevent reads.
                Err(full @ AttemptError::Failed(StoreError::Storage(_))) => Some(Err(full)),
                Err(error) => return Err(error),
            };
            answer = self
                .read_emails(mailbox, &args, hides_private, |view| view.is_initialised())
                .await?;
            if let (Ok(None), Some(obstacle)) = (&answer, obstacle) {
                return obstacle;
            }
        }
        let mut answer = match answer {
            Ok(Some(answer)) => answer,
            Ok(None) => return Ok(Response::Refused(Refusal::Moving(mailbox))),
            Err(refusal) => return Ok(Response::Refused(refusal)),
        };
        match &mut answer.value {
            EmailResponse::Emails(emails) if wants_structures => {
                self.add_structures(mailbox, emails.iter_mut().collect()).await?;
            }
            EmailResponse::EmailsWithImportance(all) => {
                let emails = all.iter_mut().map(|one| &mut one.email).collect();
                self.add_structures(mailbox, emails).await?;
            }
            _ => {}
        }
        Ok(Response::Emails(Box::new(answer)))
    }

    async fn read_emails(
        &self,
        mailbox: MailboxId,
        args: &Arc<(FolderScope, EmailRequest, TextMatches)>,
        hides_private: bool,
        is_ready: fn(&MailboxView<'_>) -> bool,
    ) -> QueryResult<Option<WithState<EmailResponse>>> {
        let (args, cache) = (args.clone(), self.inner.caches.queries.clone());
        if hides_private {
            let scope = args.0.clone();
            let answer = self.query_classified(mailbox, scope, move |db, private| {
                let (folder_scope, request, text_matches) = &*args;
                let mut view = MailboxView::load(db, mailbox, folder_scope)?;
                view.hide(private, request)?;
                is_ready(&view).then(|| view.execute(request, &cache, text_matches)).transpose()
            });
            return answer.await;
        }
        self.query(move |db| {
            let (folder_scope, request, text_matches) = &*args;
            let view = MailboxView::load(db, mailbox, folder_scope)?;
            is_ready(&view).then(|| view.execute(request, &cache, text_matches)).transpose()
        })
        .await
    }

    async fn add_structures(
        &self,
        mailbox: MailboxId,
        emails: Vec<&mut Email>,
    ) -> Result<(), StoreError> {
        for email in emails.into_iter().filter(|email| email.structure.is_none()) {
            let reparsed =
                self.reparse_structures(mailbox, vec![email.body]).await?.pop().flatten();
            email.structure = reparsed.and_then(|bytes| postcard::from_bytes(&bytes).ok());
        }
        Ok(())
    }

    /// Evaluates the full-text and header conditions of a query.
    async fn match_text_conditions(
        &self,
        mailbox: MailboxId,
        folder_scope: &FolderScope,
        query: &EmailQuery,
    ) -> QueryResult<TextMatches> {
        let mut text_matches = TextMatches::default();
        let conditions = match text_conditions(query) {
            Ok(conditions) if conditions.is_empty() => return Ok(Ok(text_matches)),
            Ok(conditions) => conditions,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let folder_scope = folder_scope.clone();
        let mut folders = match self
            .query(move |db| Ok(MailboxView::load(db, mailbox, &folder_scope)?.visible))
            .await?
        {
            Ok(folders) => folders,
            Err(refusal) => return Ok(Err(refusal)),
        };
        narrow_folders(&query.filter, &mut folders);
        for filter in conditions {
            match filter {
                EmailFilter::FullText(..)
                    if text_matches.bodies.len() == FullTextQuery::MAX_CONDITIONS =>
                {
                    let limit = format!(
                        "{} full-text conditions in a filter",
                        FullTextQuery::MAX_CONDITIONS
                    );
                    return Ok(Err(Refusal::Limit(limit)));
                }
                EmailFilter::FullText(field, text) => {
                    let text_query = FullTextQuery { field: (*field).into(), text: text.clone() };
                    let matches = match self.search_full_text(mailbox, &text_query).await? {
                        Ok(matches) => matches,
                        Err(refusal) => return Ok(Err(refusal)),
                    };
                    text_matches.is_partial |= !matches.complete;
                    text_matches.bodies.push((filter.clone(), matches.bodies));
                }
                // The number of header conditions is limited, because each may read every message.
                EmailFilter::Header(..) if text_matches.items.len() == 4 => {
                    return Ok(Err(Refusal::Limit("4 header conditions in a filter".into())));
                }
                EmailFilter::Header(name, text) => {
                    let header = Query::Header(name.to_ascii_lowercase(), text.clone());
                    let mut items = BTreeMap::new();
                    for folder in &folders {
                        match self.search(mailbox, *folder, &header).await? {
                            Ok(Response::Found { uids, .. }) => drop(items.insert(*folder, uids)),
                            Ok(_) | Err(Refusal::NoSuchFolder) => {}
                            Err(refusal) => return Ok(Err(refusal)),
                        }
                    }
                    text_matches.items.push((filter.clone(), items));
                }
                _ => {}
            }
        }
        Ok(Ok(text_matches))
    }

    /// Assigns email ids while a request waits, and leaves the remaining items to the background
    /// task. If that task is already working on the mailbox, only new mail is assigned ids here.
    async fn catch_up(&self, mailbox: MailboxId) -> Result<Result<(), Refusal>, AttemptError> {
        let backlog = &self.inner.id_assigner.backlog;
        let include_older = !backlog.lock().contains(&mailbox);
        for _ in 0..if include_older { FOREGROUND_BATCHES } else { 1 } {
            match self.assign_ids(mailbox, include_older).await? {
                Ok(true) => {}
                done => return Ok(done.map(drop)),
            }
        }
        let mut backlog = backlog.lock();
        if backlog.insert(mailbox) && backlog.len() == 1 {
            let run = move |store| drain_backlog(store, mailbox);
            self.inner.env.spawn_group_job(
                "store-number",
                self.id(),
                Arc::downgrade(&self.inner),
                run,
            );
        }
        Ok(Ok(()))
    }

    /// Assigns ids to one batch, and returns whether there was one.
    async fn assign_ids(
        &self,
        mailbox: MailboxId,
        include_older: bool,
    ) -> Result<Result<bool, Refusal>, AttemptError> {
        let next = move |db: &rusqlite::Connection| {
            next_unassigned(&MailboxView::load(db, mailbox, &FolderScope::All)?, include_older)
        };
        // A request without new mail does not wait for the background task's lock.
        if !include_older && matches!(self.query(next).await?, Ok(None)) {
            return Ok(Ok(false));
        }
        let turn = self.inner.id_assigner.mailbox_lock(mailbox);
        let _guard = turn.lock().await;
        let batches = match self.query(next).await? {
            Ok(Some(batches)) => batches,
            nothing => return Ok(nothing.map(|_| false)),
        };
        let mut assignments = Vec::new();
        for UnassignedItems { folder, span, items } in batches {
            let (uids, bodies): (Vec<_>, Vec<_>) = items.into_iter().rev().unzip();
            let items = uids.into_iter().zip(self.summarise_bodies(bodies).await?).collect();
            assignments.push(IdAssignment { folder, span, items });
        }
        let request =
            Request::ChangeEmails { mailbox, change: EmailChange::AssignIds(assignments) };
        let env = &self.inner.env;
        let call = Call { id: RequestId(env.random.u128()), at: env.clock.now(), request };
        Ok(match self.change(call).await? {
            Response::Refused(refusal) => Err(refusal),
            _ => Ok(true),
        })
    }

    async fn summarise_bodies(
        &self,
        stored: Vec<StoredBody>,
    ) -> Result<Vec<EmailSummary>, StoreError> {
        let (env, bodies) = (&self.inner.env, self.inner.bodies.clone());
        let read = move || {
            let one = |stored: StoredBody| {
                let hash = stored.hash();
                load_body(&bodies, stored)
                    .map(|bytes| summary::summarise(&bytes))
                    .map_err(|error| (hash, error))
            };
            stored.into_iter().map(one).collect::<Vec<_>>()
        };
        let mut summaries = Vec::new();
        for read in env.blocking(read).await.map_err(StoreError::Unavailable)? {
            summaries.push(match read {
                Ok(summary) => summary,
                Err((hash, error)) => match self.repair_body(hash, error).await {
                    Ok(bytes) => env
                        .blocking(move || summary::summarise(&bytes))
                        .await
                        .map_err(StoreError::Unavailable)?,
                    // An unreadable message gets an empty summary, so that it does not block the
                    // assignment of ids to the other messages.
                    Err(StoreError::Damaged(_)) => EmailSummary::default(),
                    Err(error) => return Err(error),
                },
            });
        }
        Ok(summaries)
    }
}

/// Assigns one batch per mailbox in round-robin order. A mailbox that fails is dropped until its
/// emails are next requested from whichever node is then the leader.
async fn drain_backlog(store: Weak<Inner>, mut mailbox: MailboxId) {
    while let Some(inner) = store.upgrade() {
        let (store, clock) = (Store { inner: inner.clone() }, &inner.env.clock);
        let started = clock.monotonic();
        let has_more =
            store.has_lease() && matches!(store.assign_ids(mailbox, true).await, Ok(Ok(true)));
        {
            let mut backlog = inner.id_assigner.backlog.lock();
            if !has_more {
                backlog.remove(&mailbox);
            }
            let next = backlog.range(mailbox..).find(|other| **other != mailbox);
            let Some(next) = next.or(backlog.first()) else { return };
            mailbox = *next;
        }
        // Pause for as long as the batch took, to leave time for other requests.
        let pause = clock.sleep(clock.monotonic().saturating_sub(started));
        drop((store, inner));
        pause.await;
    }
}
