//! What decides the domain and the primary address of a mapped account, besides its entry.

use serde::{Deserialize, Serialize};

use crate::{Account, AccountId, Document, DocumentSpace, DomainId, claim::mail_key};

/// An address in a hosted domain. It stays valid when the domain is renamed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct HostedAddress {
    pub domain: DomainId,
    /// The folded local part.
    pub local: String,
}

impl HostedAddress {
    pub(crate) fn key(&self) -> String {
        mail_key(self.domain, &self.local)
    }
}

impl From<(DomainId, String)> for HostedAddress {
    fn from((domain, local): (DomainId, String)) -> Self {
        Self { domain, local }
    }
}

/// The decisions about a mapped account's addresses. Only the state machine writes this document.
///
/// The primary address is the first of these that the account has: the manual one, the first that
/// its entry lists, the first generated one, the fallback.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Addressing {
    pub manual: ManualAddressing,
    pub rules: RuleAddressing,
    pub fallback: Option<FallbackPrimary>,
    /// The addresses that a rule or an administrator has given. The directory knows nothing of them,
    /// so another entry that lists one gets it only once this account is no longer in use.
    pub reserved: Vec<HostedAddress>,
    /// Whether the user lacks the address `name@domain`, because an alias, a local group or a
    /// mailing list had it first.
    pub is_name_withheld: bool,
}

impl Document for Addressing {
    const SPACE: DocumentSpace = DocumentSpace::Addressing;
    type Key = AccountId;
}

impl Addressing {
    /// Returns the domain that replaces the one of the account's source.
    pub fn domain(&self) -> Option<DomainId> {
        self.manual.domain.or(self.rules.domain)
    }

    /// Returns the addresses that precede the first stored one, in order. `extra` are the addresses
    /// of the account that its entry does not list.
    pub(crate) fn primary_candidates(
        &self,
        account: &Account,
        extra: &[String],
    ) -> Vec<HostedAddress> {
        let mut candidates = Vec::from_iter(self.manual.primary.clone());
        if account.addresses.first().is_none_or(|first| extra.contains(first)) {
            candidates.extend(self.rules.generated.iter().map(|one| one.address.clone()));
            candidates.extend(self.fallback.clone().map(|fallback| match fallback {
                FallbackPrimary::Name => (account.domain, account.name.clone()).into(),
                FallbackPrimary::Address(address) => address,
            }));
        }
        candidates
    }
}

/// What an administrator has chosen. It takes precedence over the entry and the rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManualAddressing {
    pub domain: Option<DomainId>,
    pub primary: Option<HostedAddress>,
}

/// What the rules of the account's source have decided.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleAddressing {
    pub domain: Option<DomainId>,
    /// The account keeps an address when it leaves this list, like a former address.
    pub generated: Vec<GeneratedAddress>,
}

/// An address that a pattern has produced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GeneratedAddress {
    /// The expanded pattern.
    pub wanted: HostedAddress,
    /// It differs from `wanted` if that was taken.
    pub address: HostedAddress,
}

/// The address that stays primary when an account whose entry lists none gains further ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FallbackPrimary {
    /// The address `name@domain`, which follows renames.
    Name,
    Address(HostedAddress),
}
