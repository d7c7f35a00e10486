//! Booking policies of rooms and equipment.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Change, Document, DocumentSpace};

/// The policy by which a resource responds to booking requests. It is stored as a separate document
/// so that the wire format of accounts does not change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BookingPolicy {
    /// The number of days from now within which a booking must start. `None` selects the default.
    pub window_days: Option<u32>,
    /// The users and groups that may book the resource. `None` allows all internal users. Managers
    /// may always book it.
    pub bookers: Option<Vec<AccountId>>,
    /// Whether requests from other users or beyond the booking window go to the managers for
    /// approval instead of being declined.
    pub ask_managers: bool,
    /// Whether the resource declines all new bookings.
    pub is_unavailable: bool,
    /// What organisers are told while the resource is unavailable; may be empty.
    pub unavailable_reason: String,
    /// The number of conflicting occurrences that the resource declines individually before it
    /// declines the whole series.
    pub max_conflicts: u32,
}

impl Document for BookingPolicy {
    const SPACE: DocumentSpace = DocumentSpace::Booking;
    type Key = AccountId;
}

impl BookingPolicy {
    /// Returns the change that stores this policy.
    pub fn set(&self, room: AccountId) -> Change {
        Change::put_unless_default(room, self)
    }
}
