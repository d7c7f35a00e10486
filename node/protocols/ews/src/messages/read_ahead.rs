//! Reads what several messages need with one store request, which is much cheaper than one request
//! for each. Whatever is missing here is read when its message is rendered, so errors are ignored.

use std::collections::HashMap;

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_items::mail;
use posthouse_store::{BodyHash, Request};

use super::render::{has_calendar_part, needs_content};
use crate::{lookup::MessageItem, session::Session, shape::Shape};

/// What one request has read for the messages that it is about to render.
#[derive(Default)]
pub(crate) struct ReadAhead {
    contents: Mutex<HashMap<BodyHash, Bytes>>,
    has_calendar_part: Mutex<HashMap<BodyHash, bool>>,
}

impl ReadAhead {
    pub(super) fn take_content(&self, message: &MessageItem) -> Option<Bytes> {
        self.contents.lock().remove(&message.item.body)
    }

    pub(super) fn has_calendar_part(&self, message: &MessageItem) -> Option<bool> {
        self.has_calendar_part.lock().get(&message.item.body).copied()
    }
}

/// Reads what the shape needs of these messages.
pub(crate) async fn read_ahead(session: &Session, messages: &[&MessageItem], shape: &Shape) {
    let folder = |message: &MessageItem| (message.folder.mailbox(), message.folder.folder.id);
    for run in messages.chunk_by(|a, b| folder(a) == folder(b)).filter(|run| run.len() > 1) {
        match needs_content(shape) {
            true => read_contents(session, run).await,
            false => read_structures(session, run).await,
        }
    }
}

/// Reads the small ones among the messages of one folder.
async fn read_contents(session: &Session, run: &[&MessageItem]) {
    let mut room = Request::BODIES_BYTES;
    let mut hashes = Vec::new();
    for MessageItem { item, .. } in run {
        if item.size <= room {
            room -= item.size;
            hashes.push(item.body);
        }
    }
    let Some(first) = run.first().filter(|_| hashes.len() > 1) else { return };
    let client = session.store_client(first.folder.mailbox());
    let found = client.bodies(hashes.clone()).await.unwrap_or_default();
    let found = hashes.into_iter().zip(found).filter_map(|(hash, bytes)| Some((hash, bytes?)));
    session.read_ahead.contents.lock().extend(found);
}

async fn read_structures(session: &Session, run: &[&MessageItem]) {
    let Some(first) = run.first() else { return };
    let uids: Vec<_> = run.iter().map(|message| message.item.uid).collect();
    let found = mail::with_structure(session, &first.folder, &uids).await.unwrap_or_default();
    let found = found.iter().map(|(item, one)| (item.body, has_calendar_part(&one.root)));
    session.read_ahead.has_calendar_part.lock().extend(found);
}
