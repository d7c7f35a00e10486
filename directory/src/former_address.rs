//! The history of local addresses and domain names, which only the state machine writes. See
//! `docs/decisions/0046-references-follow-accounts.md`.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::{Uuid, fmt::Simple};

use crate::{AccountId, Document, DocumentSpace, DomainId};

/// The accounts that have lost a local address, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressHistory {
    pub owners: Vec<FormerOwner>,
}

impl Document for AddressHistory {
    const SPACE: DocumentSpace = DocumentSpace::AddressHistory;
    /// The claim key of the address.
    type Key = String;
}

/// An index of the histories that may name an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostAddresses {
    /// The keys of [`AddressHistory`] documents.
    pub keys: Vec<String>,
}

impl Document for LostAddresses {
    const SPACE: DocumentSpace = DocumentSpace::LostAddresses;
    type Key = AccountId;
}

/// An account that has lost an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerOwner {
    pub account: AccountId,
    /// The time at which the account lost the address.
    pub released: Timestamp,
    /// The time at which the next account received the address.
    pub reused: Option<Timestamp>,
}

/// A name that a domain had before a rename, or a name that it has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerDomainName {
    pub domain: DomainId,
    /// Whether the name was the domain's own name, and not only a domain alias.
    pub allows_login: bool,
    /// The time at which the domain lost the name.
    pub released: Option<Timestamp>,
    /// Whether a lost name had been the domain's own name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_own_name: bool,
}

impl Document for FormerDomainName {
    const SPACE: DocumentSpace = DocumentSpace::FormerDomainName;
    type Key = String;
}

/// Returns the local part that stands for an account without an address, once its former address
/// belongs to another account. It has no subaddress separator, so it is nobody's subaddress.
pub(crate) fn placeholder(account: AccountId) -> String {
    format!("deleted.{}", account.0.simple())
}

/// Returns whether the local part of an address is a [`placeholder`].
pub(crate) fn is_placeholder(address: &str) -> bool {
    placeholder_account(address).is_some()
}

/// Returns the account for which an address stands, if its local part is a [`placeholder`].
pub(crate) fn placeholder_account(address: &str) -> Option<AccountId> {
    let id = address.strip_prefix("deleted.")?.get(..Simple::LENGTH)?;
    Uuid::try_parse(id).ok().map(AccountId)
}
