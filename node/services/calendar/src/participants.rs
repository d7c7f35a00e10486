//! Makes organizers and attendees follow their accounts. Stored events get the current addresses
//! whenever they are read, and the next write saves them. See
//! `docs/decisions/0046-references-follow-accounts.md`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::Directory;
use posthouse_groupware::{Calendar, itip};
use posthouse_store::{Object, ObjectKind};

use crate::{
    CalendarError, CalendarService, MAX_INLINE_BYTES, are_cheap, is_cheap_data,
    workers::WorkerPermits,
};

fn event_text(object: &Object) -> Option<&[u8]> {
    object.content.as_deref().filter(|_| object.row.facts.kind == ObjectKind::Event)
}

/// Returns the event with replaced participants, or `None` if none of them changes.
fn replace(text: &[u8], replacement: impl Fn(&str) -> Option<String>) -> Option<Bytes> {
    // Few events are affected, and this search is much cheaper than parsing.
    let lines = String::from_utf8_lossy(text).replace('\r', "");
    let unfolded = lines.replace("\n ", "").replace("\n\t", "").replace("%40", "@");
    let mut words = unfolded.split(['\n', ' ', ':', ';', '=', '"', '<', '>', '?']);
    if !words.any(|word| word.contains('@') && replacement(word).is_some()) {
        return None;
    }
    itip::with_participant_addresses(&Calendar::parse(text).ok()?, replacement).map(Bytes::from)
}

fn participants_of(text: &[u8]) -> Vec<String> {
    Calendar::parse(text).map(|event| itip::participants(&event)).unwrap_or_default()
}

/// Returns `copy` with the addresses by which `other` names the same accounts, if any differ. A former
/// address becomes the primary one when a copy is written, and copies are written at different times.
pub fn with_addresses_of(
    directory: &Directory,
    copy: &Calendar<'_>,
    other: &Calendar<'_>,
) -> Option<Vec<u8>> {
    if !directory.has_former_addresses() {
        return None;
    }
    let own = itip::participants(copy);
    let others = itip::participants(other);
    let account = |address: &str| directory.address_owner(address).map(|owner| owner.id);
    let new = others.iter().filter(|address| own.binary_search(address).is_err());
    let new: BTreeMap<_, _> =
        new.filter_map(|address| Some((account(address)?, address.clone()))).collect();
    if new.is_empty() {
        return None;
    }
    itip::with_participant_addresses(copy, |address| {
        let is_common = others.binary_search_by(|one| one.as_str().cmp(address)).is_ok();
        if is_common { None } else { new.get(&account(address)?).cloned() }
    })
}

fn update_all(directory: &Directory, mut objects: Vec<Object>) -> Vec<Object> {
    for object in &mut objects {
        let stored = object.changed;
        let current = |address: &str| directory.updated_address(address, stored);
        if let Some(updated) = event_text(object).and_then(|text| replace(text, current)) {
            object.content = Some(updated);
        }
    }
    objects
}

/// See [`CalendarService::with_current_addresses`].
pub(crate) async fn with_current_addresses(
    directory: &Directory,
    env: &Environment,
    workers: &WorkerPermits,
    objects: Vec<Object>,
) -> Result<Vec<Object>, CalendarError> {
    if !directory.has_former_addresses() {
        return Ok(objects);
    }
    let size: usize = objects.iter().filter_map(event_text).map(<[u8]>::len).sum();
    if size <= MAX_INLINE_BYTES {
        return Ok(update_all(directory, objects));
    }
    let directory = directory.clone();
    workers.run(env, move || update_all(&directory, objects)).await
}

impl CalendarService {
    /// Updates the participants of objects that come directly from the store. The hashes stay those
    /// of the stored content, so that they remain valid as preconditions.
    pub async fn with_current_addresses(
        &self,
        objects: Vec<Object>,
    ) -> Result<Vec<Object>, CalendarError> {
        with_current_addresses(&self.directory, &self.env, &self.state.workers, objects).await
    }

    /// Updates the participants of an iTIP message that was delivered at the time `received`.
    pub async fn readdress_message(
        self: &Arc<Self>,
        text: Bytes,
        received: Timestamp,
    ) -> Result<Bytes, CalendarError> {
        if !self.directory.has_former_addresses() {
            return Ok(text);
        }
        let is_cheap = is_cheap_data(&text);
        let update = move |service: &Self| {
            let current = |address: &str| service.directory.updated_address(address, received);
            Ok(replace(&text, current).unwrap_or(text))
        };
        self.compute(is_cheap, update).await
    }

    /// Updates the participants of an event from a client, which may have fetched `before` while it
    /// still had the old addresses. Returns `None` if nothing changes.
    pub(crate) async fn readdress_edit(
        self: &Arc<Self>,
        before: Option<&Object>,
        sent: &Bytes,
    ) -> Result<Option<Bytes>, CalendarError> {
        if !self.directory.has_former_addresses() {
            return Ok(None);
        }
        let is_cheap = is_cheap_data(sent) && are_cheap(before);
        let before = before.cloned();
        let sent = sent.clone();
        let update =
            move |service: &Self| Ok(service.update_sent_addresses(before.as_ref(), &sent));
        self.compute(is_cheap, update).await
    }

    /// Returns the participants that `listed` does not name by any of their present addresses.
    fn unlisted(
        &self,
        participants: Vec<String>,
        mut listed: Vec<String>,
        stored: Timestamp,
    ) -> Vec<String> {
        let directory = &self.directory;
        let person = |address: &String| {
            let primary =
                directory.address_owner(address).and_then(|one| directory.address_of(&one));
            primary.unwrap_or_else(|| address.clone())
        };
        loop {
            let named: BTreeSet<_> = listed.iter().map(person).collect();
            let mut missing = participants.clone();
            missing.retain(|address| !named.contains(&person(address)));
            // An address that stands for its former owner does not also name its present one.
            let count = listed.len();
            listed.retain(|address| {
                directory.updated_address(address, stored).is_none_or(|one| !missing.contains(&one))
            });
            if listed.len() == count {
                return missing;
            }
        }
    }

    fn update_sent_addresses(&self, before: Option<&Object>, sent: &[u8]) -> Option<Bytes> {
        let now = self.env.clock.now();
        let mut stored = now;
        // The current participants that the client does not list.
        let mut missing = Vec::new();
        if let Some(before) = before
            && let Some(updated) = event_text(before)
            && *blake3::hash(updated).as_bytes() != before.body.0
        {
            stored = before.changed;
            missing = self.unlisted(participants_of(updated), participants_of(sent), stored);
        }
        replace(sent, |address| {
            let former_owner = self.directory.updated_address(address, stored);
            former_owner
                .filter(|current| missing.contains(current))
                .or_else(|| self.directory.updated_address(address, now))
        })
    }
}
