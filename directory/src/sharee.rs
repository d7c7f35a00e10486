//! Converts between sharees and their names. The web UI, the command line and mail clients all use
//! the same syntax.

use uuid::Uuid;

use crate::{AccountId, AccountView, Directory, DomainId, KindView, PersonQuery, Share};

/// The identifier for the users of all domains (RFC 4314 §2).
const ANYONE: &str = "anyone";

/// The set of accounts that a caller may name as sharees.
#[derive(Clone, Copy, Debug)]
pub struct Sight {
    /// The domain that takes precedence for unqualified names.
    pub home: DomainId,
    /// If set, only accounts in this domain are visible.
    pub only: Option<DomainId>,
    /// Whether accounts that are hidden from the address book are visible.
    pub hidden: bool,
}

/// The reason why a name does not identify a valid sharee.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoSharee {
    /// No visible account has this name.
    #[error("the address book has nobody called {0}")]
    Nobody(String),
    /// Several accounts have this name.
    #[error("there are several called {0}")]
    Several(String),
    /// The name belongs to a contact or a room.
    #[error("{0} has no mailbox here that could show it")]
    NoMailbox(String),
}

impl Directory {
    /// Returns the scope that applies to an owner in the given domain.
    pub fn sight(&self, home: DomainId) -> Sight {
        let only = self.flag(crate::key::LDAP_OWN_DOMAIN_ONLY).then_some(home);
        Sight { home, only, hidden: false }
    }

    /// Resolves a sharee: a user or group by address, name or id, all users of a domain by
    /// `@domain`, or `anyone`.
    pub fn sharee(&self, who: &str, sight: Sight) -> Result<AccountId, NoSharee> {
        let (wanted, nobody) = (who.trim().to_lowercase(), || NoSharee::Nobody(who.to_owned()));
        let is_seen = |domain: DomainId| sight.only.is_none_or(|only| only == domain);
        let id = Uuid::try_parse(&wanted).ok().map(AccountId);
        if wanted == ANYONE || id == Some(Share::EVERYBODY) {
            return Ok(sight.only.map_or(Share::EVERYBODY, Share::domain));
        }
        let domain = match wanted.strip_prefix('@') {
            Some(name) => Some(self.domain_named(name).ok_or_else(nobody)?),
            None => self.domains().into_iter().find(|domain| Some(Share::domain(domain.id)) == id),
        };
        if let Some(domain) = domain {
            return is_seen(domain.id).then_some(Share::domain(domain.id)).ok_or_else(nobody);
        }
        let one = vec![wanted.clone()];
        let query = match (id, wanted.contains('@')) {
            (Some(_), _) => PersonQuery { account: id, ..PersonQuery::default() },
            (None, true) => PersonQuery { addresses: one, ..PersonQuery::default() },
            (None, false) if wanted.is_empty() => return Err(nobody()),
            (None, false) => PersonQuery { contains_any: one, ..PersonQuery::default() },
        };
        let (mut found, mut has_no_mailbox) = (Vec::new(), false);
        let mut look = |view: &AccountView<'_>| {
            let is_it = query.contains_any.is_empty()
                || [view.name, view.display_name].iter().any(|name| name.to_lowercase() == wanted);
            match view.kind {
                _ if !is_it || !is_seen(view.domain) => {}
                KindView::User(_) | KindView::Group(_) => found.push((view.id, view.domain)),
                KindView::Contact(_) | KindView::Resource(_) => has_no_mailbox = true,
                KindView::Alias(_) => {}
            }
        };
        self.people(&query, &mut |_, view| {
            look(&view);
            true
        });
        if sight.hidden {
            let by_address = self.read(|index| index.with_addresses(&query.addresses));
            let named = self.named(sight.home, &wanted).into_iter().chain(by_address);
            let all = named.chain(id.and_then(|id| self.entry(id)));
            all.filter(|entry| !entry.view().is_shown()).for_each(|entry| look(&entry.view()));
        }
        if found.iter().any(|(_, domain)| *domain == sight.home) {
            found.retain(|(_, domain)| *domain == sight.home);
        }
        match found.as_slice() {
            [(one, _)] => Ok(*one),
            [] if has_no_mailbox => Err(NoSharee::NoMailbox(who.to_owned())),
            [] => Err(nobody()),
            _ => Err(NoSharee::Several(who.to_owned())),
        }
    }

    /// Returns the name that [`Self::resolve_sharee`] accepts for a sharee, or `None` if the
    /// account or domain has been removed.
    pub fn sharee_name(&self, who: AccountId) -> Option<String> {
        if who == Share::EVERYBODY {
            return Some(ANYONE.to_owned());
        }
        match self.account(who) {
            Some(account) => self.address_of(&account).or_else(|| Some(account.name.clone())),
            None => {
                let mut domains = self.domains().into_iter();
                let domain = domains.find(|domain| Share::domain(domain.id) == who)?;
                Some(format!("@{}", domain.name))
            }
        }
    }
}
