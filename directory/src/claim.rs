//! Defines the names and addresses that an account claims. The uniqueness checks of the state
//! machine, the index and the address book are all derived from this module.

use std::collections::BTreeSet;

use crate::{Account, DomainId, Kind, Origin, name};

/// The cluster level from which a mapped user's name is an address only while that address is not
/// assigned to another account. See [`ClaimSpace::UserName`].
pub(crate) const NAMES_LEVEL: u32 = 8;

/// A namespace within which claims are unique. The discriminants are stored in the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub(crate) enum Space {
    /// Local parts at which a user or contact receives mail.
    Mail = 1,
    /// Local parts at which a group receives mail. A user and a group may share a local part, in
    /// which case both receive the mail.
    GroupMail = 2,
    /// Group names within a domain.
    GroupName = 3,
    /// Login names that are not addresses.
    Login = 4,
    /// Kerberos principals.
    Principal = 5,
    /// User names within a domain, regardless of which account owns the matching address. Used from
    /// [`MIN_LEVEL_NAME_CLAIMS`].
    UserName = 6,
}

/// An account's exclusive claim to a name or address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Claim {
    pub(crate) space: Space,
    /// The key, unique within the namespace. It contains the domain's id rather than its name, so
    /// renaming a domain changes no claims.
    pub(crate) key: String,
}

/// Returns the claim key of a local part in a domain.
pub(crate) fn mail_key(domain: DomainId, local: &str) -> String {
    format!("{}/{local}", domain.0.simple())
}

/// An address, classified as local or external.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// A local part in a local domain.
    Ours(DomainId, String),
    /// An address in an external domain.
    Elsewhere(String),
}

/// Looks up local domains by name or alias.
pub(crate) trait DomainNames {
    fn domain_named(&self, name: &str) -> Option<DomainId>;
}

/// Parses an account address or alias target, which is a full address or a local part in `domain`.
pub(crate) fn place(address: &str, domain: DomainId, names: &dyn DomainNames) -> Option<Place> {
    if !address.contains('@') {
        return Some(Place::Ours(domain, name::local(address)?));
    }
    let (local, host) = name::split(address).filter(|(local, _)| local.len() <= name::MAX_LOCAL)?;
    Some(match names.domain_named(&host) {
        Some(id) => Place::Ours(id, local),
        // Case is preserved, because only the external domain knows whether its local parts are
        // case-sensitive.
        None => {
            let local = address.trim().rsplit_once('@').map_or(local.as_str(), |(local, _)| local);
            Place::Elsewhere(format!("{local}@{host}"))
        }
    })
}

/// Returns the normal form of an address or local part.
pub(crate) fn spelling(text: &str, domain: DomainId, names: &dyn DomainNames) -> Option<String> {
    match place(text, domain, names)? {
        Place::Elsewhere(address) => Some(address),
        Place::Ours(_, local) if !text.contains('@') => Some(local),
        Place::Ours(..) => name::split(text).map(|(local, host)| format!("{local}@{host}")),
    }
}

/// Returns the address formed from a user's name, or `None` if the name is not a valid local part,
/// such as a placeholder name.
pub(crate) fn name_place(account: &Account) -> Option<(DomainId, String)> {
    let named = matches!(account.kind, Kind::User(_)) && name::local(&account.name).is_some();
    named.then(|| (account.domain, account.name.clone()))
}

/// Returns the local addresses at which an account receives mail, including the address formed from
/// a user's name.
pub(crate) fn mail_places(account: &Account, names: &dyn DomainNames) -> Vec<(DomainId, String)> {
    let mut places: Vec<_> = name_place(account).into_iter().collect();
    places.extend(addressed_places(account, names));
    let mut seen = BTreeSet::new();
    places.retain(|p| seen.insert(p.clone()));
    places
}

/// Returns the local addresses explicitly assigned to an account: its listed addresses, and the
/// name of a local user. A mapped user's name is excluded because it is the login name in the
/// source, where it is not an address; see [`implicit_address`].
pub(crate) fn given_places(account: &Account, names: &dyn DomainNames) -> Vec<(DomainId, String)> {
    match is_mapped(account) {
        true => addressed_places(account, names),
        false => mail_places(account, names),
    }
}

/// Returns the address formed from a mapped user's name, unless it is in `assigned`. The user has
/// this address as long as it is not assigned to another account.
pub(crate) fn implied_place(
    account: &Account,
    given: &[(DomainId, String)],
) -> Option<(DomainId, String)> {
    name_place(account).filter(|place| is_mapped(account) && !given.contains(place))
}

fn addressed_places(account: &Account, names: &dyn DomainNames) -> Vec<(DomainId, String)> {
    let mut places = Vec::new();
    if !matches!(account.kind, Kind::Alias(_)) {
        for address in &account.addresses {
            if let Some(Place::Ours(domain, local)) = place(address, account.domain, names) {
                places.push((domain, local));
            }
        }
    }
    let mut seen = BTreeSet::new();
    places.retain(|p| seen.insert(p.clone()));
    places
}

/// Returns all claims of an account under the rules of the cluster level `level`.
pub(crate) fn claims(account: &Account, names: &dyn DomainNames, level: u32) -> BTreeSet<Claim> {
    let mut claims = BTreeSet::new();
    let mut add = |space, key| claims.insert(Claim { space, key });
    let mail = if matches!(account.kind, Kind::Group(_)) { Space::GroupMail } else { Space::Mail };
    let places = match level >= NAMES_LEVEL {
        true => given_places(account, names),
        false => mail_places(account, names),
    };
    for (domain, local) in places {
        add(mail, mail_key(domain, &local));
    }
    if let Some((domain, local)) = name_place(account).filter(|_| level >= NAMES_LEVEL) {
        add(Space::UserName, mail_key(domain, &local));
    }
    match &account.kind {
        Kind::Group(_) if name::title(&account.name).is_none() => {}
        Kind::Group(_) => {
            add(Space::GroupName, mail_key(account.domain, &account.name));
        }
        Kind::User(user) => {
            for login in &user.login_names {
                add(Space::Login, login.clone());
            }
            for principal in &user.principals {
                add(Space::Principal, principal.clone());
            }
        }
        Kind::Contact(_) | Kind::Alias(_) | Kind::Resource(_) => {}
    }
    claims
}

/// Returns whether the account is mapped from a source.
pub(crate) fn is_mapped(account: &Account) -> bool {
    matches!(account.origin, Origin::Mapped { .. })
}
