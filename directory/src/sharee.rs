//! Converts between sharees and their names. The web UI, the command line and mail clients all use
//! the same syntax.

use uuid::Uuid;

use crate::{AccountId, AccountKindView, AccountView, Directory, DomainId, PersonQuery, Share};

/// The identifier for the users of all domains (RFC 4314 §2).
const ANYONE: &str = "anyone";

/// The set of accounts that a caller may name as sharees.
#[derive(Clone, Copy, Debug)]
pub struct ShareeScope {
    /// The domain that takes precedence for unqualified names.
    pub default_domain: DomainId,
    /// If set, only accounts in this domain are visible.
    pub only_domain: Option<DomainId>,
    /// Whether accounts that are hidden from the address book are visible.
    pub include_hidden: bool,
}

/// The reason why a name does not identify a valid sharee.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ShareeError {
    /// No visible account has this name.
    #[error("the global address list has no entry named {0}")]
    NotFound(String),
    /// Several accounts have this name.
    #[error("several accounts are named {0}")]
    Ambiguous(String),
    /// The name belongs to a contact or a room.
    #[error("{0} has no mailbox on this server, so nothing can be shared with it")]
    NoMailbox(String),
}

impl Directory {
    /// Returns the scope that applies to an owner in the given domain.
    pub fn sharee_scope(&self, default_domain: DomainId) -> ShareeScope {
        let only_domain = self.flag(crate::key::LDAP_OWN_DOMAIN_ONLY).then_some(default_domain);
        ShareeScope { default_domain, only_domain, include_hidden: false }
    }

    /// Resolves a sharee: a user or group by address, name or id, all users of a domain by
    /// `@domain`, or `anyone`.
    pub fn resolve_sharee(&self, name: &str, scope: ShareeScope) -> Result<AccountId, ShareeError> {
        let (needle, not_found) =
            (name.trim().to_lowercase(), || ShareeError::NotFound(name.to_owned()));
        let is_visible = |domain: DomainId| scope.only_domain.is_none_or(|only| only == domain);
        let id = Uuid::try_parse(&needle).ok().map(AccountId);
        if needle == ANYONE || id == Some(Share::EVERYBODY) {
            return Ok(scope.only_domain.map_or(Share::EVERYBODY, Share::domain));
        }
        let domain = match needle.strip_prefix('@') {
            Some(name) => Some(self.domain_by_name(name).ok_or_else(not_found)?),
            None => self.domains().into_iter().find(|domain| Some(Share::domain(domain.id)) == id),
        };
        if let Some(domain) = domain {
            return is_visible(domain.id).then_some(Share::domain(domain.id)).ok_or_else(not_found);
        }
        let one = vec![needle.clone()];
        let query = match (id, needle.contains('@')) {
            (Some(_), _) => PersonQuery { account: id, ..PersonQuery::default() },
            (None, true) => PersonQuery { addresses: one, ..PersonQuery::default() },
            (None, false) if needle.is_empty() => return Err(not_found()),
            (None, false) => PersonQuery { contains_any: one, ..PersonQuery::default() },
        };
        let (mut found, mut has_no_mailbox) = (Vec::new(), false);
        let mut collect = |view: &AccountView<'_>| {
            let is_match = query.contains_any.is_empty()
                || [view.name, view.display_name].iter().any(|name| name.to_lowercase() == needle);
            match view.kind {
                _ if !is_match || !is_visible(view.domain) => {}
                AccountKindView::User(_) | AccountKindView::Group(_) => {
                    found.push((view.id, view.domain))
                }
                AccountKindView::Contact(_) | AccountKindView::Resource(_) => has_no_mailbox = true,
                AccountKindView::Alias(_) => {}
            }
        };
        self.search_people(&query, &mut |_, view| {
            collect(&view);
            true
        });
        if scope.include_hidden {
            let by_address = self.read(|index| index.entries_by_addresses(&query.addresses));
            let named =
                self.entries_by_name(scope.default_domain, &needle).into_iter().chain(by_address);
            let all = named.chain(id.and_then(|id| self.entry(id)));
            all.filter(|entry| !entry.view().is_in_address_book())
                .for_each(|entry| collect(&entry.view()));
        }
        if found.iter().any(|(_, domain)| *domain == scope.default_domain) {
            found.retain(|(_, domain)| *domain == scope.default_domain);
        }
        match found.as_slice() {
            [(one, _)] => Ok(*one),
            [] if has_no_mailbox => Err(ShareeError::NoMailbox(name.to_owned())),
            [] => Err(not_found()),
            _ => Err(ShareeError::Ambiguous(name.to_owned())),
        }
    }

    /// Returns the name that [`Self::resolve_sharee`] accepts for a sharee, or `None` if the
    /// account or domain has been removed.
    pub fn sharee_name(&self, grantee: AccountId) -> Option<String> {
        if grantee == Share::EVERYBODY {
            return Some(ANYONE.to_owned());
        }
        match self.account(grantee) {
            Some(account) => self.address_of(&account).or_else(|| Some(account.name.clone())),
            None => {
                let mut domains = self.domains().into_iter();
                let domain = domains.find(|domain| Share::domain(domain.id) == grantee)?;
                Some(format!("@{}", domain.name))
            }
        }
    }
}
