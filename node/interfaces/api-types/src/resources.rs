//! Rooms and equipment.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::accounts::{AccountInput, AccountView};

/// A room or a piece of equipment.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ResourceView {
    #[serde(flatten)]
    pub account: AccountView,
    /// True for a room, false for equipment.
    pub room: bool,
    /// How many people a room holds.
    pub capacity: Option<u32>,
    /// The location.
    pub place: String,
    /// The users and groups who manage the resource and receive its mail, as far as they are
    /// visible to the caller.
    pub managers: Vec<Uuid>,
    /// The names of `managers`, in the same order.
    pub manager_names: Vec<String>,
    /// The booking window: the number of days from now within which a booking must start.
    pub window_days: u32,
    /// Whether all users may book the resource. Otherwise only its managers and `bookers` may.
    pub open_to_all: bool,
    /// The users and groups who may book the resource, as far as they are visible to the caller.
    pub bookers: Vec<Uuid>,
    /// The names of `bookers`, in the same order.
    pub booker_names: Vec<String>,
    /// Whether the managers decide on requests from other users or beyond the booking window.
    /// Otherwise such requests are declined.
    pub ask_managers: bool,
    /// Whether the resource declines all new bookings. It keeps the existing ones.
    #[serde(default)]
    pub unavailable: bool,
    /// What organisers are told while the resource is unavailable.
    #[serde(default)]
    pub unavailable_reason: String,
    /// The number of conflicting occurrences that the resource declines individually. A series with
    /// more conflicts is declined as a whole.
    #[serde(default)]
    pub max_conflicts: u32,
    #[serde(flatten)]
    pub site: crate::AccountSiteView,
}

/// A page of resources.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ResourcePage {
    /// The resources on this page.
    pub items: Vec<ResourceView>,
    /// The total number of resources.
    pub total: usize,
}

/// A room or a piece of equipment to create or update.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct ResourceInput {
    #[serde(flatten)]
    pub account: AccountInput,
    /// True for a room, false for equipment.
    pub room: bool,
    /// How many people a room holds.
    #[serde(default)]
    pub capacity: Option<u32>,
    /// The location.
    #[serde(default)]
    pub place: String,
    /// The users and groups who manage the resource and receive its mail. They replace the managers
    /// that are visible to the caller. If omitted, the managers are unchanged.
    #[serde(default)]
    pub managers: Option<Vec<Uuid>>,
    /// The booking window: the number of days from now within which a booking must start, up to
    /// 1,080. This field, `open_to_all`, `bookers` and `ask_managers` are unchanged if omitted.
    #[serde(default)]
    pub window_days: Option<u32>,
    /// Whether all users may book the resource. Otherwise only its managers and `bookers` may.
    #[serde(default)]
    pub open_to_all: Option<bool>,
    /// The users and groups who may book the resource if it is not open to all. They replace the
    /// bookers that are visible to the caller.
    #[serde(default)]
    pub bookers: Option<Vec<Uuid>>,
    /// Whether the managers decide on requests from other users or beyond the booking window.
    /// Otherwise such requests are declined.
    #[serde(default)]
    pub ask_managers: Option<bool>,
    /// Whether the resource declines all new bookings. If omitted, it is unchanged.
    #[serde(default)]
    pub unavailable: Option<bool>,
    /// What organisers are told while the resource is unavailable. If omitted, it is unchanged.
    #[serde(default)]
    pub unavailable_reason: Option<String>,
    /// The number of conflicting occurrences that the resource declines individually, up to 50. A
    /// series with more conflicts is declined as a whole. If omitted, it is unchanged.
    #[serde(default)]
    pub max_conflicts: Option<u32>,
    /// The site in which the mailbox belongs; empty for none. If omitted, it is unchanged. A new
    /// mailbox is created in this site, but an existing one is not moved.
    #[serde(default)]
    pub site: Option<String>,
}

/// The managers of a resource.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ManagersInput {
    /// The users and groups that replace the managers visible to the caller. A resource without
    /// managers accepts no mail.
    pub managers: Vec<Uuid>,
    /// The resource's `changed` value when it was read. The request is rejected if the resource has
    /// changed since then.
    #[serde(default)]
    pub changed: Option<u64>,
}
