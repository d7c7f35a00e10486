//! External contacts.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::accounts::{AccountInput, AccountView, PersonView};

/// A contact.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ContactView {
    #[serde(flatten)]
    pub account: AccountView,
    /// Personal details.
    pub person: PersonView,
}

/// A page of contacts.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ContactPage {
    /// The contacts on this page.
    pub items: Vec<ContactView>,
    /// The total number of contacts.
    pub total: usize,
}

/// A contact to create or update.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ContactInput {
    #[serde(flatten)]
    pub account: AccountInput,
    /// Personal details.
    #[serde(default)]
    pub person: PersonView,
}
