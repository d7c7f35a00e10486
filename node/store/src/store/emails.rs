//! Serves read requests for emails. Items are first assigned ids for a bounded time, and the rest
//! are assigned in the background.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

use super::{
    Inner, Miss, Store,
    query::{Answered, load},
};
use crate::{
    Among, AsOf, Call, Email, EmailAnswer, EmailChange, EmailQuery, EmailQuestion, Filter, Gist,
    MailboxId, Numbering, Query, Refusal, Request, RequestId, Response, StoreError, Words,
    read::{
        StoredBody,
        emails::{Found, Unnumbered, View, gist, scope, texts_in, unnumbered},
    },
};

/// The number of id assignment batches that a request waits for.
const WAITED_FOR: usize = 4;

/// Coordinates the assignment of email ids.
#[derive(Default)]
pub(super) struct Numberers {
    /// One lock per mailbox, because concurrent tasks would read the same messages.
    turns: Mutex<BTreeMap<MailboxId, Weak<tokio::sync::Mutex<()>>>>,
    /// The mailboxes that are left for the background. One task runs while the set is not empty.
    backlog: Mutex<BTreeSet<MailboxId>>,
}

impl Numberers {
    fn turn(&self, mailbox: MailboxId) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = turns.get(&mailbox).and_then(Weak::upgrade).unwrap_or_default();
        turns.insert(mailbox, Arc::downgrade(&turn));
        turn
    }
}

impl Store {
    /// Executes [`Request::Emails`].
    pub(super) async fn emails(
        &self,
        mailbox: MailboxId,
        among: Among,
        question: EmailQuestion,
    ) -> Result<Response, Miss> {
        let mut found = Found::default();
        if let EmailQuestion::Query(query) = &question {
            match self.look_up(mailbox, &among, query).await? {
                Ok(looked_up) => found = looked_up,
                Err(refusal) => return Ok(Response::Refused(refusal)),
            }
        }
        let wants_structures = matches!(question, EmailQuestion::Get { structure: true, .. });
        let asked = Arc::new((among, question, found));
        // Usually all items already have ids.
        let mut answer = self.answer(mailbox, &asked, |view| view.is_current()).await?;
        if matches!(answer, Ok(None)) {
            let hindrance = match self.catch_up(mailbox).await {
                Ok(done) => done.err().map(|refusal| Ok(Response::Refused(refusal))),
                // A full disk must not prevent reads.
                Err(full @ Miss::Failed(StoreError::Storage(_))) => Some(Err(full)),
                Err(miss) => return Err(miss),
            };
            answer = self.answer(mailbox, &asked, |view| view.is_begun()).await?;
            if let (Ok(None), Some(hindrance)) = (&answer, hindrance) {
                return hindrance;
            }
        }
        let mut answer = match answer {
            Ok(Some(answer)) => answer,
            Ok(None) => return Ok(Response::Refused(Refusal::Moving(mailbox))),
            Err(refusal) => return Ok(Response::Refused(refusal)),
        };
        if let (true, EmailAnswer::Emails(emails)) = (wants_structures, &mut answer.value) {
            self.add_structures(mailbox, emails).await?;
        }
        Ok(Response::Emails(Box::new(answer)))
    }

    async fn answer(
        &self,
        mailbox: MailboxId,
        asked: &Arc<(Among, EmailQuestion, Found)>,
        is_ready: fn(&View<'_>) -> bool,
    ) -> Answered<Option<AsOf<EmailAnswer>>> {
        let (asked, lists) = (asked.clone(), self.inner.memory.lists.clone());
        self.query(move |db| {
            let (among, question, found) = &*asked;
            let view = View::of(db, mailbox, among)?;
            is_ready(&view).then(|| view.answer(question, &lists, found)).transpose()
        })
        .await
    }

    async fn add_structures(
        &self,
        mailbox: MailboxId,
        emails: &mut [Email],
    ) -> Result<(), StoreError> {
        for email in emails.iter_mut().filter(|email| email.structure.is_none()) {
            let renewed = self.renew(mailbox, vec![email.body]).await?.pop().flatten();
            email.structure = renewed.and_then(|bytes| postcard::from_bytes(&bytes).ok());
        }
        Ok(())
    }

    /// Evaluates the full-text and header conditions of a query.
    async fn look_up(
        &self,
        mailbox: MailboxId,
        among: &Among,
        query: &EmailQuery,
    ) -> Answered<Found> {
        let mut found = Found::default();
        let texts = match texts_in(query) {
            Ok(texts) if texts.is_empty() => return Ok(Ok(found)),
            Ok(texts) => texts,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let among = among.clone();
        let mut folders =
            match self.query(move |db| Ok(View::of(db, mailbox, &among)?.seen)).await? {
                Ok(folders) => folders,
                Err(refusal) => return Ok(Err(refusal)),
            };
        scope(&query.filter, &mut folders);
        for filter in texts {
            match filter {
                Filter::Words(..) if found.bodies.len() == Words::MAX_CONDITIONS => {
                    let most = format!("{} conditions with words", Words::MAX_CONDITIONS);
                    return Ok(Err(Refusal::Limit(most)));
                }
                Filter::Words(field, text) => {
                    let words = Words { field: (*field).into(), text: text.clone() };
                    let matches = match self.bodies_with(mailbox, &words).await? {
                        Ok(matches) => matches,
                        Err(refusal) => return Ok(Err(refusal)),
                    };
                    found.is_partial |= !matches.complete;
                    found.bodies.push((filter.clone(), matches.bodies));
                }
                // Each header condition may read every message.
                Filter::Header(..) if found.items.len() == 4 => {
                    return Ok(Err(Refusal::Limit("4 conditions with headers".into())));
                }
                Filter::Header(name, text) => {
                    let header = Query::Header(name.to_ascii_lowercase(), text.clone());
                    let mut items = BTreeMap::new();
                    for folder in &folders {
                        match self.search(mailbox, *folder, &header).await? {
                            Ok(Response::Found { uids, .. }) => drop(items.insert(*folder, uids)),
                            Ok(_) | Err(Refusal::NoSuchFolder) => {}
                            Err(refusal) => return Ok(Err(refusal)),
                        }
                    }
                    found.items.push((filter.clone(), items));
                }
                _ => {}
            }
        }
        Ok(Ok(found))
    }

    /// Assigns the ids that a request waits for. Once older mail has been left to the background
    /// task, this covers only new mail.
    async fn catch_up(&self, mailbox: MailboxId) -> Result<Result<(), Refusal>, Miss> {
        let backlog = &self.inner.numberers.backlog;
        let old = !backlog.lock().contains(&mailbox);
        for _ in 0..if old { WAITED_FOR } else { 1 } {
            match self.number(mailbox, old).await? {
                Ok(true) => {}
                done => return Ok(done.map(drop)),
            }
        }
        let mut backlog = backlog.lock();
        if backlog.insert(mailbox) && backlog.len() == 1 {
            let work = work_off(Arc::downgrade(&self.inner), mailbox);
            self.inner.env.spawner.spawn("store-number", Box::pin(work));
        }
        Ok(Ok(()))
    }

    /// Assigns ids to one batch, and returns whether there was one.
    async fn number(&self, mailbox: MailboxId, old: bool) -> Result<Result<bool, Refusal>, Miss> {
        let next =
            move |db: &rusqlite::Connection| unnumbered(&View::of(db, mailbox, &Among::All)?, old);
        // A request without new mail does not wait for the background task's lock.
        if !old && matches!(self.query(next).await?, Ok(None)) {
            return Ok(Ok(false));
        }
        let turn = self.inner.numberers.turn(mailbox);
        let _turn = turn.lock().await;
        let portions = match self.query(next).await? {
            Ok(Some(portions)) => portions,
            nothing => return Ok(nothing.map(|_| false)),
        };
        let mut numberings = Vec::new();
        for Unnumbered { folder, span, items } in portions {
            let (uids, bodies): (Vec<_>, Vec<_>) = items.into_iter().rev().unzip();
            let items = uids.into_iter().zip(self.gists(bodies).await?).collect();
            numberings.push(Numbering { folder, span, items });
        }
        let request = Request::ChangeEmails { mailbox, change: EmailChange::Number(numberings) };
        let env = &self.inner.env;
        let call = Call { id: RequestId(env.random.u128()), at: env.clock.now(), request };
        Ok(match self.change(call).await? {
            Response::Refused(refusal) => Err(refusal),
            _ => Ok(true),
        })
    }

    async fn gists(&self, stored: Vec<StoredBody>) -> Result<Vec<Gist>, StoreError> {
        let (env, bodies) = (&self.inner.env, self.inner.bodies.clone());
        let read = move || {
            let one = |stored: StoredBody| {
                let hash = stored.hash();
                load(&bodies, stored).map(|bytes| gist::of(&bytes)).map_err(|error| (hash, error))
            };
            stored.into_iter().map(one).collect::<Vec<_>>()
        };
        let mut gists = Vec::new();
        for read in env.blocking(read).await.map_err(StoreError::Unavailable)? {
            gists.push(match read {
                Ok(gist) => gist,
                Err((hash, error)) => match self.mend_read(hash, error).await {
                    Ok(bytes) => env
                        .blocking(move || gist::of(&bytes))
                        .await
                        .map_err(StoreError::Unavailable)?,
                    // One lost message must not hide all the others.
                    Err(StoreError::Damaged(_)) => Gist::default(),
                    Err(error) => return Err(error),
                },
            });
        }
        Ok(gists)
    }
}

/// Assigns one batch per mailbox in round-robin order. A mailbox that fails is dropped until its
/// emails are next requested from whichever node is then the leader.
async fn work_off(store: Weak<Inner>, mut mailbox: MailboxId) {
    while let Some(inner) = store.upgrade() {
        let (store, clock) = (Store { inner: inner.clone() }, &inner.env.clock);
        let started = clock.monotonic();
        let goes_on =
            store.has_lease() && matches!(store.number(mailbox, true).await, Ok(Ok(true)));
        {
            let mut backlog = inner.numberers.backlog.lock();
            if !goes_on {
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
