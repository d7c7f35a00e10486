//! Defines the names and addresses that an account claims. The uniqueness checks of the state
//! machine, the index and the address book are all derived from this module.

use std::collections::BTreeSet;

use crate::{Account, AccountKind, AccountOrigin, DomainId, HostedAddress, ListFunction, name};

/// A namespace within which claims are unique. The discriminants are stored in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub(crate) enum ClaimSpace {
    /// Local parts at which a user or contact receives mail.
    Mail = 1,
    /// Local parts at which a group receives mail. Before [`crate::Feature::AddressOwners`], a user
    /// could claim the same one.
    GroupMail = 2,
    /// Group names within a domain.
    GroupName = 3,
    /// Login names that are not addresses.
    Login = 4,
    /// Kerberos principals.
    Principal = 5,
    /// User names within a domain, regardless of which account owns the matching address. A mapped
    /// user receives mail at `name@domain` only if that address is not assigned to another account.
    UserName = 6,
    /// The names of aliases. A key ends with a space and the id of the alias, because several
    /// aliases could have one name before [`crate::Feature::AddressOwners`].
    Alias = 7,
}

/// An account's exclusive claim to a name or address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Claim {
    pub(crate) space: ClaimSpace,
    /// The key, unique within the namespace. It contains the domain's id rather than its name, so
    /// renaming a domain changes no claims.
    pub(crate) key: String,
}

impl Claim {
    /// Returns the [`mail_key`] of the address that the claim assigns to its account, if any.
    pub(crate) fn address_key(&self) -> Option<&str> {
        match self.space {
            ClaimSpace::Mail | ClaimSpace::GroupMail => Some(&self.key),
            ClaimSpace::Alias => self.key.rsplit_once(' ').map(|(key, _)| key),
            _ => None,
        }
    }
}

/// Returns the claim key of a local part in a domain.
pub(crate) fn mail_key(domain: DomainId, local: &str) -> String {
    format!("{}/{local}", domain.0.simple())
}

/// Splits a key from [`mail_key`].
pub(crate) fn parse_mail_key(key: &str) -> Option<(DomainId, &str)> {
    let (domain, local) = key.split_once('/')?;
    Some((DomainId(domain.parse().ok()?), local))
}

/// An address, classified as local or external.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ParsedAddress {
    /// A local part in a local domain.
    Local(DomainId, String),
    /// An address in an external domain.
    External(String),
}

/// Looks up local domains by name or alias.
pub(crate) trait DomainLookup {
    fn domain_by_name(&self, name: &str) -> Option<DomainId>;
}

/// Parses an account address or alias target, which is a full address or a local part in `domain`.
pub(crate) fn parse_address(
    address: &str,
    domain: DomainId,
    domains: &dyn DomainLookup,
) -> Option<ParsedAddress> {
    if !address.contains('@') {
        return Some(ParsedAddress::Local(domain, name::local(address)?));
    }
    let (local, host) =
        name::split(address).filter(|(local, _)| local.len() <= name::MAX_LOCAL_PART_LEN)?;
    Some(match domains.domain_by_name(&host) {
        Some(id) => ParsedAddress::Local(id, local),
        // Case is preserved, because only the external domain knows whether its local parts are
        // case-sensitive.
        None => {
            let local = address.trim().rsplit_once('@').map_or(local.as_str(), |(local, _)| local);
            ParsedAddress::External(format!("{local}@{host}"))
        }
    })
}

/// Returns the normal form of an address or local part.
pub(crate) fn normalise_address(
    text: &str,
    domain: DomainId,
    domains: &dyn DomainLookup,
) -> Option<String> {
    match parse_address(text, domain, domains)? {
        ParsedAddress::External(address) => Some(address),
        ParsedAddress::Local(_, local) if !text.contains('@') => Some(local),
        ParsedAddress::Local(..) => {
            name::split(text).map(|(local, host)| format!("{local}@{host}"))
        }
    }
}

/// Returns the address formed from a user's name, or `None` if the name is not a valid local part,
/// such as a placeholder name.
pub(crate) fn name_address(account: &Account) -> Option<(DomainId, String)> {
    let named =
        matches!(account.kind, AccountKind::User(_)) && name::local(&account.name).is_some();
    named.then(|| (account.domain, account.name.clone()))
}

/// Returns the local addresses at which an account receives mail, including the address formed from
/// a user's name.
pub(crate) fn local_addresses(
    account: &Account,
    domains: &dyn DomainLookup,
) -> Vec<(DomainId, String)> {
    let mut addresses: Vec<_> = name_address(account).into_iter().collect();
    addresses.extend(listed_addresses(account, domains));
    let mut seen = BTreeSet::new();
    addresses.retain(|p| seen.insert(p.clone()));
    addresses
}

/// Returns the local addresses explicitly assigned to an account: its listed addresses, and the
/// name of a local user. A mapped user's name is excluded because it is the login name in the
/// source, where it is not an address; see [`implicit_address`].
pub(crate) fn assigned_addresses(
    account: &Account,
    domains: &dyn DomainLookup,
) -> Vec<(DomainId, String)> {
    match is_mapped(account) {
        true => listed_addresses(account, domains),
        false => local_addresses(account, domains),
    }
}

/// Returns the address formed from a mapped user's name, unless it is in `assigned`. The user has
/// this address as long as it is not assigned to another account.
pub(crate) fn implicit_address(
    account: &Account,
    assigned: &[(DomainId, String)],
) -> Option<(DomainId, String)> {
    name_address(account).filter(|address| is_mapped(account) && !assigned.contains(address))
}

/// Returns the local addresses in [`Account::addresses`], in their order.
pub(crate) fn listed_addresses(
    account: &Account,
    domains: &dyn DomainLookup,
) -> Vec<(DomainId, String)> {
    let mut addresses = Vec::new();
    if !matches!(account.kind, AccountKind::Alias(_)) {
        for address in &account.addresses {
            if let Some(ParsedAddress::Local(domain, local)) =
                parse_address(address, account.domain, domains)
            {
                addresses.push((domain, local));
            }
        }
    }
    let mut seen = BTreeSet::new();
    addresses.retain(|p| seen.insert(p.clone()));
    addresses
}

/// Returns all claims of an account.
pub(crate) fn claims(account: &Account, domains: &dyn DomainLookup) -> BTreeSet<Claim> {
    let mut claims = BTreeSet::new();
    let mut add = |space, key| claims.insert(Claim { space, key });
    let mail = if matches!(account.kind, AccountKind::Group(_)) {
        ClaimSpace::GroupMail
    } else {
        ClaimSpace::Mail
    };
    for (domain, local) in assigned_addresses(account, domains) {
        add(mail, mail_key(domain, &local));
    }
    if let Some((domain, local)) = name_address(account) {
        add(ClaimSpace::UserName, mail_key(domain, &local));
    }
    match &account.kind {
        AccountKind::Group(_) if name::group_name(&account.name).is_none() => {}
        AccountKind::Group(_) => {
            add(ClaimSpace::GroupName, mail_key(account.domain, &account.name));
        }
        AccountKind::User(user) => {
            for login in &user.login_names {
                add(ClaimSpace::Login, login.clone());
            }
            for principal in &user.principals {
                add(ClaimSpace::Principal, principal.clone());
            }
        }
        AccountKind::Alias(_) => {
            let address = mail_key(account.domain, &account.name);
            add(ClaimSpace::Alias, format!("{address} {}", account.id.0.simple()));
        }
        AccountKind::Contact(_) | AccountKind::Resource(_) => {}
    }
    claims
}

/// Returns the addresses that no other account may have, whatever the kind of `account`.
pub(crate) fn claimed_addresses(
    account: &Account,
    is_mailing_list: bool,
    domains: &dyn DomainLookup,
) -> Vec<HostedAddress> {
    let mut own = assigned_addresses(account, domains);
    if matches!(account.kind, AccountKind::Alias(_)) {
        own.push((account.domain, name::fold(account.name.trim())));
    }
    let suffixes = if is_mailing_list { &ListFunction::SUFFIXES[..] } else { &[] };
    let functions = own.iter().flat_map(|(domain, local)| {
        suffixes.iter().map(move |(suffix, _)| (*domain, format!("{local}-{suffix}")))
    });
    own.iter().cloned().chain(functions).map(HostedAddress::from).collect()
}

/// Names the owner of an address for `claimant`, with its kind where the name could mislead.
pub(crate) fn owner_label(owner: &Account, claimant: &Account, qualified_name: String) -> String {
    match (&owner.kind, &claimant.kind) {
        (AccountKind::Alias(_), _) => format!("the alias {qualified_name}"),
        (AccountKind::Group(_), AccountKind::Group(_)) => qualified_name,
        (AccountKind::Group(_), _) => format!("the group {qualified_name}"),
        (AccountKind::User(_), AccountKind::Alias(_) | AccountKind::Group(_)) => {
            format!("the user {qualified_name}")
        }
        _ => qualified_name,
    }
}

/// Returns whether the account is mapped from a source.
pub(crate) fn is_mapped(account: &Account) -> bool {
    matches!(account.origin, AccountOrigin::Mapped { .. })
}
