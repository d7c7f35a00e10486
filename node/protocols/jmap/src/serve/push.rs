//! Push through EventSource (RFC 8620 §7.3). Events contain only state strings, so any node can
//! send them.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use axum::{
    body::Body,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_directory::{Space, Update};
use posthouse_store::{Event, MailboxId};
use serde::Deserialize;
use serde_json::json;
use tokio::{
    sync::{
        OwnedSemaphorePermit,
        broadcast::{Receiver, error::RecvError},
    },
    time::{Instant, sleep_until},
};

use super::{Account, Context, Viewer, area, problem, turns::Work};

const LISTENERS: Work = ("listeners", 16);
/// The delay that combines a burst of changes into one event.
const GATHER: Duration = Duration::from_millis(200);
/// The delay before states that could not be read are requested again. It is also the time that a
/// new stream waits for a concurrency permit.
const AGAIN: Duration = Duration::from_secs(3);
/// The maximum time without output. The HTTP listener closes idle connections.
const SILENCE: Duration = Duration::from_secs(60);
/// The time after which the stream ends. The client then reconnects and is authenticated again.
const LIFE: Duration = Duration::from_secs(10 * 60);

#[derive(Deserialize)]
pub(super) struct Wishes {
    types: Option<String>,
    closeafter: Option<String>,
    ping: Option<u64>,
}

struct Listener {
    context: Arc<Context>,
    viewer: Viewer,
    /// The types that the client subscribed to. `None` means all types.
    types: Option<BTreeSet<String>>,
    only_once: bool,
    ping: Option<Duration>,
    events: Receiver<Event>,
    updates: Receiver<Update>,
    accounts: BTreeMap<MailboxId, Account>,
    /// The viewer's own directory documents, as last seen.
    documents: Vec<(Vec<u8>, Arc<str>)>,
    /// The states that the client is known to have.
    told: BTreeMap<(MailboxId, &'static str), String>,
    /// The mailboxes whose states are read at `next_poll`.
    changed: BTreeSet<MailboxId>,
    due: Option<Instant>,
    ends: Instant,
    _turn: OwnedSemaphorePermit,
}

pub(super) async fn answer(
    State(context): State<Arc<Context>>,
    viewer: Viewer,
    Query(wishes): Query<Wishes>,
    headers: HeaderMap,
) -> Response {
    let Some(turn) = context.shared.turns.take(viewer.id(), LISTENERS, AGAIN).await else {
        return problem(StatusCode::TOO_MANY_REQUESTS, "too many programs wait for news");
    };
    let types = wishes.types.filter(|types| types != "*");
    let ping = wishes.ping.filter(|seconds| *seconds > 0);
    let mut listener = Listener {
        types: types.map(|types| types.split(',').map(str::to_owned).collect()),
        only_once: wishes.closeafter.as_deref() == Some("state"),
        ping: ping.map(|seconds| Duration::from_secs(seconds.max(5)).min(SILENCE)),
        events: context.stores.events(),
        updates: context.directory.updates(),
        accounts: BTreeMap::new(),
        documents: Vec::new(),
        told: BTreeMap::new(),
        changed: BTreeSet::new(),
        due: None,
        ends: Instant::now() + LIFE,
        _turn: turn,
        context,
        viewer,
    };
    listener.find_accounts();
    listener.look().await;
    // A reconnecting client has missed changes unless the current states match its last event id.
    let last = headers.get("last-event-id");
    if last.is_some_and(|last| last.as_bytes() != listener.event_id().as_bytes()) {
        listener.told.clear();
        listener.note_all();
    }
    // No blank line follows the comment, because some clients treat that as an event without data.
    let first = futures_util::stream::iter([": listening\n".to_owned()]);
    let news = futures_util::stream::unfold(listener, |mut listener| async {
        Some((listener.next().await?, listener))
    });
    let all = futures_util::StreamExt::chain(first, news);
    let body = Body::from_stream(futures_util::StreamExt::map(all, Ok::<_, Infallible>));
    ([(header::CONTENT_TYPE, "text/event-stream")], body).into_response()
}

impl Listener {
    async fn next(&mut self) -> Option<String> {
        let silent = Instant::now() + self.ping.unwrap_or(SILENCE);
        loop {
            tokio::select! {
                biased;
                () = sleep_until(self.ends) => return None,
                () = sleep_until(self.due.unwrap_or(self.ends)), if self.due.is_some() => {
                    if let Some(event) = self.look().await {
                        if self.only_once {
                            self.ends = Instant::now();
                        }
                        return Some(event);
                    }
                }
                () = sleep_until(silent) => return Some(self.sign_of_life()),
                event = self.events.recv() => match event {
                    Ok(Event::Folder { mailbox, .. } | Event::Folders { mailbox }) => self.note(mailbox),
                    Ok(Event::Missed) | Err(RecvError::Lagged(_)) => self.note_all(),
                    Err(RecvError::Closed) => return None,
                    Ok(_) => {}
                },
                update = self.updates.recv() => match update {
                    Err(RecvError::Closed) => return None,
                    _ => self.find_accounts(),
                },
            }
        }
    }

    fn sign_of_life(&self) -> String {
        match self.ping {
            Some(ping) => {
                format!("event: ping\ndata: {}\n\n", json!({ "interval": ping.as_secs() }))
            }
            None => ":\n".to_owned(),
        }
    }

    /// Reloads the accessible accounts after a directory update. Shares can change, and some states
    /// of the viewer's own account are stored in the directory.
    fn find_accounts(&mut self) {
        let all = self.context.accounts(&self.viewer).into_iter();
        let all = all.map(|account| (account.mailbox(), account)).collect();
        let before = std::mem::replace(&mut self.accounts, all);
        let is_other = |(id, now): &(&MailboxId, &Account)| {
            before.get(id).is_none_or(|before| before.opened != now.opened)
        };
        let others: Vec<_> = self.accounts.iter().filter(is_other).map(|(id, _)| *id).collect();
        others.into_iter().for_each(|mailbox| self.note(mailbox));
        // A directory update does not identify the owner of the changed document, so the viewer's
        // documents are compared.
        let own = self.viewer.id().0;
        let spaces = [Space::Identity, Space::Script, Space::Preferences, Space::Share].into_iter();
        let now = spaces.flat_map(|space| self.context.directory.documents(space, own.as_bytes()));
        let now: Vec<_> = now.collect();
        if now != self.documents {
            self.documents = now;
            self.note(MailboxId(own));
        }
    }

    fn note(&mut self, mailbox: MailboxId) {
        if self.accounts.contains_key(&mailbox) {
            self.changed.insert(mailbox);
            self.due.get_or_insert_with(|| Instant::now() + GATHER);
        }
    }

    fn note_all(&mut self) {
        self.changed.extend(self.accounts.keys());
        self.due.get_or_insert_with(Instant::now);
    }

    /// Reads the states of the dirty mailboxes and returns an event for those that the client does
    /// not have yet.
    async fn look(&mut self) -> Option<String> {
        let types = self.types.clone();
        let wants = move |name: &str| types.as_ref().is_none_or(|types| types.contains(name));
        let mut news: BTreeMap<String, BTreeMap<&str, String>> = BTreeMap::new();
        self.due = None;
        for mailbox in std::mem::take(&mut self.changed) {
            let Some(account) = self.accounts.get(&mailbox) else { continue };
            for area in area::ALL {
                let Ok(states) = (area.states)(&self.context, &self.viewer, account, &wants).await
                else {
                    self.changed.insert(mailbox);
                    self.due = Some(Instant::now() + AGAIN);
                    break;
                };
                for (name, state) in states.into_iter().filter(|(name, _)| wants(name)) {
                    if self.told.insert((mailbox, name), state.clone()).as_ref() != Some(&state) {
                        news.entry(account.id()).or_default().insert(name, state);
                    }
                }
            }
        }
        let change = json!({ "@type": "StateChange", "changed": news });
        (!news.is_empty())
            .then(|| format!("event: state\nid: {}\ndata: {change}\n\n", self.event_id()))
    }

    /// Returns a hash of all states that the client has. It is the same on every node.
    fn event_id(&self) -> String {
        blake3::hash(format!("{:?}", self.told).as_bytes()).to_hex()[..16].to_owned()
    }
}
