//! Published calendars, which anyone who knows the URL can read without authentication.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Change, Document, DocumentSpace, shares::key_prefix};

/// A published calendar.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// The unguessable part of the URL. Replacing it revokes the old URL.
    pub secret: String,
    /// Whether only the times of events are published, and not their titles and places.
    pub busy_only: bool,
    /// Whether descriptions are published together with the titles.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub descriptions: bool,
}

impl Document for Publication {
    const SPACE: DocumentSpace = DocumentSpace::Publication;
    type Key = Vec<u8>;
}

impl std::fmt::Debug for Publication {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Publication(…)")
    }
}

impl Publication {
    /// Returns the change that publishes or unpublishes a calendar.
    pub fn set(owner: AccountId, folder: u64, publication: Option<&Self>) -> Change {
        Change::put_or_remove(key_prefix(owner, folder), publication)
    }

    /// Returns the URL path, which is valid on every node.
    pub fn path(&self, owner: AccountId, folder: u64) -> String {
        format!("/dav/published/{}/{folder}/{}.ics", owner.0.simple(), self.secret)
    }
}
