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
use posthouse_directory::{AccountId, DirectoryUpdate, DocumentSpace};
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

use super::METHOD_GROUPS;
use crate::server::{ConcurrencyLimit, JmapAccount, JmapContext, Viewer, problem_response};

const EVENT_SOURCE_LIMIT: ConcurrencyLimit = ("listeners", 16);
/// The delay that combines a burst of changes into one event.
const COALESCE_DELAY: Duration = Duration::from_millis(200);
/// The delay before states that could not be read are requested again. It is also the time that a
/// new stream waits for a concurrency permit.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The maximum time without output, after which a keepalive is sent so that the HTTP listener does
/// not close the connection as idle.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(60);
/// The time after which the stream ends. The client then reconnects and is authenticated again.
const MAX_STREAM_DURATION: Duration = Duration::from_secs(10 * 60);

/// The state of every type in an account that the viewer can no longer access. The client's next
/// request then returns the new state of the session.
const CLOSED_STATE: &str = "closed";

#[derive(Deserialize)]
pub(super) struct EventSourceParams {
    types: Option<String>,
    closeafter: Option<String>,
    ping: Option<u64>,
}

struct EventStream {
    context: Arc<JmapContext>,
    viewer: Viewer,
    /// The types that the client subscribed to. `None` means all types.
    types: Option<BTreeSet<String>>,
    close_after_state: bool,
    ping: Option<Duration>,
    events: Receiver<Event>,
    updates: Receiver<DirectoryUpdate>,
    accounts: BTreeMap<MailboxId, JmapAccount>,
    /// The viewer's identities, Sieve scripts, preferences and shares as last read from the
    /// directory. They are kept to detect changes.
    documents: Vec<(Vec<u8>, Arc<str>)>,
    /// The states that the client is known to have.
    sent_states: BTreeMap<(MailboxId, &'static str), String>,
    /// The mailboxes whose states are read at `next_poll`.
    dirty: BTreeSet<MailboxId>,
    next_poll: Option<Instant>,
    deadline: Instant,
    _permit: OwnedSemaphorePermit,
}

pub(super) async fn handle_event_source(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    Query(params): Query<EventSourceParams>,
    headers: HeaderMap,
) -> Response {
    let Some(permit) =
        context.shared.limiter.acquire(viewer.id(), EVENT_SOURCE_LIMIT, RETRY_DELAY).await
    else {
        return problem_response(StatusCode::TOO_MANY_REQUESTS, "too many push connections");
    };
    let types = params.types.filter(|types| types != "*");
    let ping = params.ping.filter(|seconds| *seconds > 0);
    let mut stream = EventStream {
        types: types.map(|types| types.split(',').map(str::to_owned).collect()),
        close_after_state: params.closeafter.as_deref() == Some("state"),
        ping: ping.map(|seconds| Duration::from_secs(seconds.max(5)).min(KEEPALIVE_INTERVAL)),
        events: context.stores.events(),
        updates: context.directory.updates(),
        accounts: BTreeMap::new(),
        documents: Vec::new(),
        sent_states: BTreeMap::new(),
        dirty: BTreeSet::new(),
        next_poll: None,
        deadline: Instant::now() + MAX_STREAM_DURATION,
        _permit: permit,
        context,
        viewer,
    };
    stream.refresh_accounts();
    stream.poll_states().await;
    // If the current states do not match the last event id of a reconnecting client, the client has
    // missed changes, so all states are sent again.
    let last = headers.get("last-event-id");
    if last.is_some_and(|last| last.as_bytes() != stream.event_id().as_bytes()) {
        stream.sent_states.clear();
        stream.mark_all_dirty();
    }
    // The stream starts with an EventSource comment line. No blank line follows it, because some
    // clients would treat that as an event without data.
    let first = futures_util::stream::iter([": listening\n".to_owned()]);
    let events = futures_util::stream::unfold(stream, |mut stream| async {
        Some((stream.next_event().await?, stream))
    });
    let all = futures_util::StreamExt::chain(first, events);
    let body = Body::from_stream(futures_util::StreamExt::map(all, Ok::<_, Infallible>));
    ([(header::CONTENT_TYPE, "text/event-stream")], body).into_response()
}

impl EventStream {
    async fn next_event(&mut self) -> Option<String> {
        let keepalive_at = Instant::now() + self.ping.unwrap_or(KEEPALIVE_INTERVAL);
        loop {
            tokio::select! {
                biased;
                () = sleep_until(self.deadline) => return None,
                () = sleep_until(self.next_poll.unwrap_or(self.deadline)), if self.next_poll.is_some() => {
                    if let Some(event) = self.poll_states().await {
                        if self.close_after_state {
                            self.deadline = Instant::now();
                        }
                        return Some(event);
                    }
                }
                () = sleep_until(keepalive_at) => return Some(self.keepalive()),
                event = self.events.recv() => match event {
                    Ok(Event::Folder { mailbox, .. } | Event::Folders { mailbox }) => self.mark_dirty(mailbox),
                    Ok(Event::Documents { mailbox }) => self.mark_dirty(mailbox),
                    Ok(Event::Missed) | Err(RecvError::Lagged(_)) => self.mark_all_dirty(),
                    Err(RecvError::Closed) => return None,
                    Ok(_) => {}
                },
                update = self.updates.recv() => match update {
                    Err(RecvError::Closed) => return None,
                    // Sign-ins are frequent, and affect neither shares nor settings.
                    Ok(DirectoryUpdate::Ephemeral(_)) => {}
                    _ => self.refresh_accounts(),
                },
            }
        }
    }

    fn keepalive(&self) -> String {
        match self.ping {
            Some(ping) => {
                format!("event: ping\ndata: {}\n\n", json!({ "interval": ping.as_secs() }))
            }
            None => ":\n".to_owned(),
        }
    }

    /// Reloads the accessible accounts after a directory update. Shares can change, and so can
    /// settings that have not moved to the viewer's mailbox.
    fn refresh_accounts(&mut self) {
        let all = self.context.accessible_accounts(&self.viewer).into_iter();
        let all = all.map(|account| (account.mailbox(), account)).collect();
        let before = std::mem::replace(&mut self.accounts, all);
        let has_changed = |(id, now): &(&MailboxId, &JmapAccount)| {
            before.get(id).is_none_or(|before| before.shared_access != now.shared_access)
        };
        let changed_accounts: Vec<_> =
            self.accounts.iter().filter(has_changed).map(|(id, _)| *id).collect();
        changed_accounts.into_iter().for_each(|mailbox| self.mark_dirty(mailbox));
        if before.keys().any(|mailbox| !self.accounts.contains_key(mailbox)) {
            self.next_poll.get_or_insert_with(Instant::now);
        }
        // A directory update does not identify the owner of the changed document, so the viewer's
        // documents are compared with the copy from the previous update.
        let own = self.viewer.id().0;
        let spaces = [
            DocumentSpace::Identity,
            DocumentSpace::SieveScript,
            DocumentSpace::Preferences,
            DocumentSpace::Share,
            DocumentSpace::Inheritance,
        ]
        .into_iter();
        let now = spaces.flat_map(|space| self.context.directory.documents(space, own.as_bytes()));
        let now: Vec<_> = now.collect();
        if now != self.documents {
            self.documents = now;
            self.mark_dirty(MailboxId(own));
        }
    }

    fn mark_dirty(&mut self, mailbox: MailboxId) {
        if self.accounts.contains_key(&mailbox) {
            self.dirty.insert(mailbox);
            self.next_poll.get_or_insert_with(|| Instant::now() + COALESCE_DELAY);
        }
    }

    fn mark_all_dirty(&mut self) {
        self.dirty.extend(self.accounts.keys());
        self.next_poll.get_or_insert_with(Instant::now);
    }

    /// Reads the states of the dirty mailboxes and returns an event for those that the client does
    /// not have yet.
    async fn poll_states(&mut self) -> Option<String> {
        let types = self.types.clone();
        let wants = move |name: &str| types.as_ref().is_none_or(|types| types.contains(name));
        let mut changed_states: BTreeMap<String, BTreeMap<&str, String>> = BTreeMap::new();
        self.next_poll = None;
        self.sent_states.retain(|&(mailbox, name), _| {
            let is_open = self.accounts.contains_key(&mailbox);
            if !is_open {
                let account = JmapAccount::format_id(AccountId(mailbox.0));
                changed_states.entry(account).or_default().insert(name, CLOSED_STATE.to_owned());
            }
            is_open
        });
        for mailbox in std::mem::take(&mut self.dirty) {
            let Some(account) = self.accounts.get(&mailbox) else { continue };
            for group in METHOD_GROUPS {
                let Ok(states) = (group.states)(&self.context, &self.viewer, account, &wants).await
                else {
                    self.dirty.insert(mailbox);
                    self.next_poll = Some(Instant::now() + RETRY_DELAY);
                    break;
                };
                for (name, state) in states.into_iter().filter(|(name, _)| wants(name)) {
                    if self.sent_states.insert((mailbox, name), state.clone()).as_ref()
                        != Some(&state)
                    {
                        changed_states.entry(account.id()).or_default().insert(name, state);
                    }
                }
            }
        }
        let change = json!({ "@type": "StateChange", "changed": changed_states });
        (!changed_states.is_empty())
            .then(|| format!("event: state\nid: {}\ndata: {change}\n\n", self.event_id()))
    }

    /// Returns a hash of all states that the client has. It is the same on every node.
    fn event_id(&self) -> String {
        blake3::hash(format!("{:?}", self.sent_states).as_bytes()).to_hex()[..16].to_owned()
    }
}
