//! Builds the entries of a review.

use std::{fmt::Debug, net::IpAddr};

use posthouse_api_types::{AccessEntry, AccessKind};
use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;
use posthouse_filter::rules::reaches_external;

use super::remedy::Remedy;

/// The length of an id in hexadecimal digits. An intruder must not find a rule with the id of one
/// that the administrator keeps.
const ID_DIGITS: usize = 16;

/// An entry with the action that deals with it.
pub(super) struct Found {
    pub(super) entry: AccessEntry,
    pub(super) remedy: Remedy,
}

impl Found {
    /// `identity` distinguishes the entry from others of its kind, and determines its id.
    pub(super) fn new(kind: AccessKind, identity: impl Debug, remedy: Remedy) -> Self {
        let hash = blake3::hash(format!("{kind:?} {identity:?}").as_bytes());
        let entry = AccessEntry {
            id: hash.to_hex().chars().take(ID_DIGITS).collect(),
            kind,
            name: String::new(),
            addresses: Vec::new(),
            external: false,
            count: None,
            created: None,
            last_used: None,
            last_address: None,
        };
        Self { entry, remedy }
    }

    pub(super) fn named(mut self, name: impl Into<String>) -> Self {
        self.entry.name = name.into();
        self
    }

    pub(super) fn count(mut self, count: usize) -> Self {
        self.entry.count = Some(count);
        self
    }

    pub(super) fn created(mut self, at: Timestamp) -> Self {
        self.entry.created = Some(at.0);
        self
    }

    pub(super) fn used(mut self, at: Option<Timestamp>, address: Option<IpAddr>) -> Self {
        self.entry.last_used = at.map(|at| at.0);
        self.entry.last_address = address.map(|address| address.to_string());
        self
    }

    pub(super) fn sending_to(mut self, directory: &Directory, addresses: Vec<String>) -> Self {
        self.entry.external = addresses.iter().any(|to| reaches_external(directory, to));
        self.entry.addresses = addresses;
        self
    }
}
