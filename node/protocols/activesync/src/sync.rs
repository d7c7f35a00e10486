//! The Sync command (MS-ASCMD §2.2.1.21), and the commands that ask what it would return.
//!
//! A sync key says what the device has, so an older key stays valid and a lost response costs one
//! repeated request. `plan` finds the steps from a key to the current state, and `upload`
//! executes the client's own changes idempotently.

mod download;
pub(crate) mod estimate;
mod key;
mod objects;
pub(crate) mod ping;
mod plan;
mod upload;

use std::{collections::HashSet, time::Duration};

use self::{download::Budget, key::SyncKey, plan::Target, upload::Upload};
use crate::{
    collection::{Collection, class_name},
    error::{Error, Result, status::SUCCESS},
    options::Options,
    session::Session,
    state::{CollectionState, State},
    wait::{self, Waiter, Wake},
    wbxml::{Element, tags::air_sync},
};

pub(crate) const INVALID_KEY: u16 = 3;
const PROTOCOL_ERROR: Error = Error::Status(4);
const HIERARCHY_CHANGED: u16 = 12;
/// The server does not cache requests, so the client must repeat an empty or partial one in full.
pub(crate) const INCOMPLETE_REQUEST: Error = Error::Status(13);
const INVALID_HEARTBEAT: u16 = 14;
const TOO_MANY_COLLECTIONS: u16 = 15;

const MAX_COLLECTIONS: usize = 1000;
/// Clients should send at most 200 commands, but one that sends more could never recover.
const MAX_COMMANDS: usize = 2000;
const MAX_SUPPORTED: usize = 256;
const DEFAULT_WINDOW: usize = 100;
const MAX_WINDOW: usize = 512;

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let failure = |status: u16, limit: u64| {
        air_sync::Sync.of([air_sync::Status.text(status), air_sync::Limit.text(limit)])
    };
    let requests = collection_requests(request)?;
    if requests.len() > MAX_COLLECTIONS {
        return Ok(failure(TOO_MANY_COLLECTIONS, MAX_COLLECTIONS as u64));
    }
    let heartbeat = match heartbeat(session, request) {
        Ok(heartbeat) => heartbeat,
        Err(limit) => return Ok(failure(INVALID_HEARTBEAT, limit)),
    };
    if requests.is_empty() && heartbeat.is_none() {
        return Err(PROTOCOL_ERROR);
    }
    let ids: Vec<_> = requests
        .iter()
        .map(|one| one.text_of(air_sync::CollectionId).unwrap_or_default())
        .collect();
    let mut waiter = match heartbeat {
        Some(heartbeat) => Some(Waiter::new(session, &session.collections(&ids).await?, heartbeat)),
        None => None,
    };
    loop {
        let mut budget = Budget::new(window(request).unwrap_or(MAX_WINDOW));
        let (mut responses, mut is_news) = (Vec::new(), false);
        for (request, collection) in requests.iter().zip(session.collections(&ids).await?) {
            let response = Box::pin(sync_collection(
                session,
                request,
                collection,
                ids.len() == 1,
                &mut budget,
            ))
            .await?;
            is_news |= has_news(request, &response);
            responses.push(response);
        }
        let is_final = match &mut waiter {
            Some(waiter) if !is_news => waiter.wait().await? == Wake::Finished,
            _ => true,
        };
        // An empty body would be allowed if nothing has changed, but iPhones then ask again at once.
        if is_final {
            return Ok(air_sync::Sync.of([air_sync::Collections.of(responses)]));
        }
    }
}

fn collection_requests(request: &Element) -> Result<Vec<&Element>> {
    if request.has(air_sync::Partial) {
        return Err(INCOMPLETE_REQUEST);
    }
    let all: Vec<_> =
        request.all(air_sync::Collections).flat_map(|one| one.all(air_sync::Collection)).collect();
    let is_complete =
        |one: &&Element| one.has(air_sync::SyncKey) && one.has(air_sync::CollectionId);
    let count: usize = all.iter().map(|one| commands(one).len()).sum();
    let ids: HashSet<_> = all.iter().map(|one| one.text_of(air_sync::CollectionId)).collect();
    let is_valid = count <= MAX_COMMANDS && ids.len() == all.len() && all.iter().all(is_complete);
    is_valid.then_some(all).ok_or(PROTOCOL_ERROR)
}

fn commands(request: &Element) -> &[Element] {
    request.child(air_sync::Commands).map_or(&[], Element::children)
}

/// Returns how long the request may wait. The error is the nearest value that is allowed.
fn heartbeat(session: &Session, request: &Element) -> Result<Option<Duration>, u64> {
    let check = |seconds| wait::check_heartbeat(session, seconds);
    match request.parse::<u64>(air_sync::Wait) {
        Some(minutes) => check(minutes.saturating_mul(60)).map(Some).map_err(|limit| limit / 60),
        None => request.parse(air_sync::HeartbeatInterval).map(check).transpose(),
    }
}

fn window(request: &Element) -> Option<usize> {
    let size: usize = request.parse(air_sync::WindowSize)?;
    Some(if size == 0 { MAX_WINDOW } else { size.min(MAX_WINDOW) })
}

fn has_news(request: &Element, response: &Element) -> bool {
    request.text_of(air_sync::SyncKey) == Some("0")
        || !commands(request).is_empty()
        || response.parse(air_sync::Status) != Some(SUCCESS)
        || response.has(air_sync::Commands)
        || response.has(air_sync::MoreAvailable)
}

/// Returns the options for the collection's own class. Some clients add a second block for SMS.
fn requested_options(request: &Element, collection: &Collection) -> Option<Options> {
    let is_own = |options: &&Element| {
        options.text_of(air_sync::Class).is_none_or(|class| class == class_name(collection.class()))
    };
    request.all(air_sync::Options).find(is_own).map(Options::parse)
}

async fn sync_collection(
    session: &Session,
    request: &Element,
    collection: Result<Collection>,
    is_alone: bool,
    budget: &mut Budget,
) -> Result<Element> {
    let (id, sent_key) =
        (request.text_of(air_sync::CollectionId), request.text_of(air_sync::SyncKey));
    let (id, sent_key) = id.zip(sent_key).ok_or(PROTOCOL_ERROR)?;
    let response = |key: &str, status: u16| {
        air_sync::Collection.of([
            air_sync::SyncKey.text(key),
            air_sync::CollectionId.text(id),
            air_sync::Status.text(status),
        ])
    };
    let result = match collection {
        // A shared mailbox that is down must not hold up the other collections.
        Err(Error::Unavailable(_))
            if !is_alone && sent_key != "0" && commands(request).is_empty() =>
        {
            return Ok(response(sent_key, SUCCESS));
        }
        Err(error) => Err(error),
        Ok(collection) if sent_key == "0" => {
            start(session, request, &collection).await.map(|key| (key, Vec::new()))
        }
        Ok(collection) => resume(session, request, collection, budget).await,
    };
    match result {
        Ok((key, content)) => {
            let key = key.encode();
            session.server.devices.note_sync_key(session.device_key(), id, &key);
            Ok(response(&key, SUCCESS).with_all(content))
        }
        Err(Error::Status(INVALID_KEY)) => Ok(response("0", INVALID_KEY)),
        Err(Error::NoSuchFolder) => Ok(response(sent_key, HIERARCHY_CHANGED)),
        Err(error) => Err(error),
    }
}

/// Answers the key 0. Commands that come with it are ignored.
async fn start(session: &Session, request: &Element, collection: &Collection) -> Result<SyncKey> {
    let tags = |list: &Element| {
        list.children()
            .iter()
            .take(MAX_SUPPORTED)
            .map(|one| (one.tag.page, one.tag.token))
            .collect()
    };
    let state = CollectionState {
        options: requested_options(request, collection).unwrap_or_default(),
        supported: request.child(air_sync::Supported).map(tags),
        ..CollectionState::default()
    };
    State::new(session, &collection.id()).put(&state).await?;
    Ok(SyncKey::initial(collection, session.server.env.random.u64() as u32))
}

/// Returns the next key and the content of the response.
async fn resume(
    session: &Session,
    request: &Element,
    collection: Collection,
    budget: &mut Budget,
) -> Result<(SyncKey, Vec<Element>)> {
    let key = request.text_of(air_sync::SyncKey).unwrap_or_default();
    let options = requested_options(request, &collection);
    let target = Target::load(session, collection, key, options).await?;
    let mut target = target.ok_or(Error::Status(INVALID_KEY))?;
    if session.is_quarantined {
        // A new key would tell the device that its changes have been stored.
        return if commands(request).is_empty() {
            Ok((target.key, Vec::new()))
        } else {
            Err(Error::Denied)
        };
    }
    target.drop_covered_own_items();
    let upload = Upload::execute(session, &mut target, request, budget).await?;
    let mut download = download::Download::default();
    if request.flag_of(air_sync::GetChanges).unwrap_or(true) {
        let window = window(request).unwrap_or(DEFAULT_WINDOW);
        download = download::next_page(session, &mut target, &upload, window, budget).await?;
    }
    let commands = [upload.corrections, download.commands].concat();
    // The responses come first, because a command can refer to an id that a response assigns.
    let content = [
        download.has_more.then(|| air_sync::MoreAvailable.empty()),
        (!upload.responses.is_empty()).then(|| air_sync::Responses.of(upload.responses)),
        (!commands.is_empty()).then(|| air_sync::Commands.of(commands)),
    ];
    Ok((target.save(session).await?, content.into_iter().flatten().collect()))
}
