//! Who has an address, and whether another account can take it over.

use crate::{
    Account, AccountId, AccountKind, HostedAddress,
    claim::{
        DomainLookup, ParsedAddress, is_mapped, listed_addresses, name_address, parse_address,
    },
};

/// The way in which an account has an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressTenure {
    /// The account is an alias of that name.
    Alias,
    /// The address was entered here, was generated, or is a former address.
    Listed,
    /// The address or the name belongs to a disabled user.
    Leaver,
    /// The address is formed from a user's name.
    Name,
    /// The account's directory entry lists the address.
    Entry,
    /// The address is one such as `news-subscribe` of a mailing list.
    ListFunction,
}

impl AddressTenure {
    /// Determines how `account` has an address. `extra` are its addresses that no source lists.
    pub(crate) fn of(
        account: &Account,
        address: &HostedAddress,
        extra: &[String],
        domains: &dyn DomainLookup,
    ) -> Self {
        let pair = (address.domain, address.local.clone());
        let parsed = Some(ParsedAddress::Local(address.domain, address.local.clone()));
        let is_extra =
            extra.iter().any(|one| parse_address(one, account.domain, domains) == parsed);
        match account.kind {
            AccountKind::Alias(_) => Self::Alias,
            AccountKind::User(_) if !account.state.is_in_use() && !account.is_public() => {
                Self::Leaver
            }
            _ if name_address(account).as_ref() == Some(&pair) => Self::Name,
            _ if !listed_addresses(account, domains).contains(&pair) => Self::ListFunction,
            _ if is_mapped(account) && !is_extra => Self::Entry,
            _ => Self::Listed,
        }
    }

    /// Returns why [`crate::Change::ReleaseAddress`] is refused, or `None` if it is permitted.
    pub const fn obstacle(self) -> Option<&'static str> {
        match self {
            Self::Alias | Self::Listed | Self::Leaver => None,
            Self::Name => Some("the address is formed from the user's name; rename the user first"),
            Self::Entry => Some("the directory assigns the address; remove it there first"),
            Self::ListFunction => {
                Some("the mailing list needs the address; change the list's address first")
            }
        }
    }
}

/// An account that has an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressOwner {
    pub address: HostedAddress,
    pub account: AccountId,
    pub tenure: AddressTenure,
}
