//! The Ping command (MS-ASCMD §2.2.1.13), which waits until Sync has something to send.
//!
//! A Ping carries no sync keys, so it uses those that the nodes have last given to the device. If no
//! node remembers a key, the collection is reported, and the Sync that follows restores the key.

use std::collections::HashMap;

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_devices::DeviceKey;
use posthouse_store::ModSeq;

use super::{MAX_COLLECTIONS, plan::Target};
use crate::{
    collection::Collection,
    commands::folder_sync,
    error::{Error, Result},
    session::Session,
    state::{CollectionState, PING, PingState, State},
    wait::{self, Waiter, Wake},
    wbxml::{Element, tags::ping},
};

const EXPIRED: u16 = 1;
const CHANGED: u16 = 2;
const INCOMPLETE_REQUEST: Error = Error::Status(3);
const SYNTAX_ERROR: Error = Error::Status(4);
const INVALID_HEARTBEAT: u16 = 5;
const TOO_MANY_COLLECTIONS: u16 = 6;
const HIERARCHY_CHANGED: Error = Error::Status(7);

/// How often the same state of a collection is reported at once. The second time covers a lost
/// response. After that, the device is probably synchronising through a node that this one cannot
/// ask, and further reports would only make it loop.
const MAX_REPORTS: u8 = 2;
const MAX_ID_BYTES: usize = 64;
/// An eviction costs the device at most one more request.
const MAX_DEVICES: usize = 100_000;

#[derive(Default)]
pub(crate) struct PingMemory(Mutex<Cache<DeviceKey, DeviceMemory, MAX_DEVICES>>);

#[derive(Default)]
struct DeviceMemory {
    /// The interval of the last request, in seconds.
    heartbeat: Option<u64>,
    /// For each collection with pending changes, its modseq and how often that has been reported.
    reports: HashMap<String, (ModSeq, u8)>,
}

fn remember<T>(session: &Session, update: impl FnOnce(&mut DeviceMemory) -> T) -> T {
    session.server.state.pings.0.lock().update(session.device_key(), update)
}

pub(crate) async fn handle(session: &Session, request: Option<&Element>) -> Result<Element> {
    let response = |status: u16, detail: Option<Element>| {
        ping::Ping.of([ping::Status.text(status)]).with_all(detail)
    };
    let listed = request.and_then(|request| request.child(ping::Folders));
    if listed.is_some_and(|folders| folders.children().len() > MAX_COLLECTIONS) {
        return Ok(response(TOO_MANY_COLLECTIONS, Some(ping::MaxFolders.text(MAX_COLLECTIONS))));
    }
    let ids = Box::pin(collection_ids(session, listed)).await?;
    let seconds = match request.and_then(|request| request.text_of(ping::HeartbeatInterval)) {
        Some(text) => text.trim().parse().map_err(|_| SYNTAX_ERROR)?,
        None => remember(session, |memory| memory.heartbeat).ok_or(INCOMPLETE_REQUEST)?,
    };
    let heartbeat = match wait::check_heartbeat(session, seconds) {
        Ok(heartbeat) => heartbeat,
        Err(limit) => {
            return Ok(response(INVALID_HEARTBEAT, Some(ping::HeartbeatInterval.text(limit))));
        }
    };
    remember(session, |memory| memory.heartbeat = Some(seconds));
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let mut waiter = Waiter::new(session, &Box::pin(session.collections(&ids)).await?, heartbeat);
    let mut folder_changes = None;
    let changed = loop {
        let (is_first, count) = (folder_changes.is_none(), Some(waiter.folder_changes()));
        if std::mem::replace(&mut folder_changes, count) != count
            && Box::pin(folder_sync::has_changed(session)).await
        {
            return Err(HIERARCHY_CHANGED);
        }
        let pending = Box::pin(pending_collections(session, &ids, is_first)).await?;
        // Changes that are not reported at once are reported when the interval ends.
        if is_worth_reporting(session, &pending) || waiter.wait().await? == Wake::Finished {
            break pending;
        }
    };
    let folders = (!changed.is_empty())
        .then(|| ping::Folders.of(changed.iter().map(|(id, _)| ping::Folder.text(id))));
    Ok(response(if folders.is_some() { CHANGED } else { EXPIRED }, folders))
}

/// Returns the listed collections, or else those of the last request that listed any.
async fn collection_ids(session: &Session, listed: Option<&Element>) -> Result<Vec<String>> {
    let state = State::new(session, PING);
    let Some(listed) = listed else {
        return state
            .get::<PingState>()
            .await?
            .map(|state| state.collections)
            .ok_or(INCOMPLETE_REQUEST);
    };
    let id = |folder: &Element| {
        folder.text_of(ping::Id).filter(|id| id.len() <= MAX_ID_BYTES).map(str::to_owned)
    };
    let mut collections =
        listed.all(ping::Folder).map(id).collect::<Option<Vec<_>>>().ok_or(SYNTAX_ERROR)?;
    collections.sort_unstable();
    collections.dedup();
    let listed = PingState { collections };
    state.put(&listed).await?;
    Ok(listed.collections)
}

/// Returns the ids and modseqs of the collections for which Sync would send something. The other
/// nodes are asked only at the start, so that a node that hangs does not delay new mail.
async fn pending_collections(
    session: &Session,
    ids: &[&str],
    asks_peers: bool,
) -> Result<Vec<(String, ModSeq)>> {
    let mut synced = Vec::new();
    for (id, collection) in ids.iter().zip(session.collections(ids).await?) {
        // iPhones also list collections that they have never synchronised, and loop if those are
        // reported.
        if State::new(session, id).get::<CollectionState>().await?.is_some()
            && !session.is_quarantined
        {
            match collection {
                Err(Error::NoSuchFolder) => return Err(HIERARCHY_CHANGED),
                // A shared mailbox that is down must not stop push for the others.
                collection => synced.extend(collection.ok()),
            }
        }
    }
    synced.retain(|collection| collection.state().is_some());
    let (devices, device) = (&session.server.devices, session.device_key());
    let mut pending = without_current(session, synced, devices.local_sync_keys(device)).await?;
    if asks_peers && !pending.is_empty() {
        pending = without_current(session, pending, devices.peer_sync_keys(device).await).await?;
    }
    Ok(pending.iter().filter_map(|one| Some((one.id(), one.state()?.2))).collect())
}

/// Removes the collections for which one of `keys` is up to date.
async fn without_current(
    session: &Session,
    all: Vec<Collection>,
    keys: Vec<(String, String)>,
) -> Result<Vec<Collection>> {
    let mut keys_of: HashMap<String, Vec<String>> = HashMap::new();
    keys.into_iter().for_each(|(id, key)| keys_of.entry(id).or_default().push(key));
    let mut pending = Vec::new();
    'collections: for collection in all {
        for key in keys_of.remove(&collection.id()).unwrap_or_default() {
            let Some(target) = Target::load(session, collection.clone(), &key, None).await? else {
                continue;
            };
            match target.plan(session, 0).await {
                Ok(plan) if plan.end.is_some() => {
                    session.server.devices.note_sync_key(
                        session.device_key(),
                        &collection.id(),
                        &key,
                    );
                    continue 'collections;
                }
                Err(Error::Status(super::INVALID_KEY)) => {}
                Err(Error::NoSuchFolder) => return Err(HIERARCHY_CHANGED),
                plan => drop(plan?),
            }
        }
        pending.push(collection);
    }
    Ok(pending)
}

/// Counts a report of these collections, and returns whether one of them may still be reported.
fn is_worth_reporting(session: &Session, pending: &[(String, ModSeq)]) -> bool {
    remember(session, |memory| {
        let count = |(id, modseq): &(String, ModSeq)| {
            let before = memory.reports.get(id).filter(|(reported, _)| reported == modseq);
            (id.clone(), (*modseq, before.map_or(1, |(_, count)| count.saturating_add(1))))
        };
        memory.reports = pending.iter().map(count).collect();
        memory.reports.values().any(|(_, count)| *count <= MAX_REPORTS)
    })
}
