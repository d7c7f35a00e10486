//! The owners of addresses, and addresses that have several.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// An account that has an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AddressOwnerView {
    /// The full address.
    pub address: String,
    /// The account ID; null if the account is in a domain that the caller cannot see.
    pub id: Option<Uuid>,
    /// `user`, `group`, `alias`, `contact` or `resource`; empty if `id` is null.
    pub kind: String,
    /// The account as `name@domain`; empty if `id` is null.
    pub name: String,
    /// Why the caller cannot take the address from this account; null if that is possible.
    pub obstacle: Option<String>,
}

/// An address that an earlier release has given to several accounts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AddressConflictView {
    /// The full address.
    pub address: String,
    /// The accounts that have the address, aliases first. An alias takes the mail from the others.
    pub owners: Vec<AddressOwnerView>,
    /// Whether the aliases can be converted into the forwarding of the user who has the address.
    pub convertible: bool,
}

/// Addresses that have several owners, sorted by address.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AddressConflictList {
    pub items: Vec<AddressConflictView>,
}

/// The account that keeps an address. The others lose it, and an alias is removed.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AddressOwnerInput {
    /// The full address.
    pub address: String,
    /// The ID of one of the accounts that have the address.
    pub owner: Uuid,
}

/// The aliases to convert into the forwarding of users.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct AliasConversionInput {
    /// The full address. If it is omitted, all convertible addresses are converted.
    pub address: Option<String>,
    /// Reports what would be done, without changing anything.
    pub dry_run: bool,
}

/// The forwarding that replaces the aliases of an address.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AliasConversion {
    /// The full address.
    pub address: String,
    /// The user ID.
    pub user: Uuid,
    /// The recipients.
    pub to: Vec<String>,
    /// Whether the user's mailbox also receives a copy.
    pub copy: bool,
    /// The user's other addresses whose mail has not been forwarded so far, and is from now on.
    pub also_forwarded: Vec<String>,
}

/// The result of converting aliases.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AliasConversionList {
    pub items: Vec<AliasConversion>,
}
