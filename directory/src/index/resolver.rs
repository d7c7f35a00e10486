//! Resolves a recipient address to its delivery targets.
//!
//! An exact alias takes precedence, followed by users and groups, then the same lookups without the
//! subaddress detail (RFC 5233), and finally the most specific wildcard alias. If a name recurs on
//! its own expansion path, the expansion stops and the mail goes to the last name on the path that
//! has a mailbox. An alias `anna` that expands to `anna` and `bob` therefore delivers a copy to
//! each, and no loop loses mail.
//!
//! Mail for leavers is routed according to the leaver policy; see `leaver`.

mod leaver;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};

use posthouse_cluster::Timestamp;

use super::Index;
use crate::{
    AccountId, AccountView, DomainId, KindView, Resolution, ResolveStep, StateView, Target, audit,
    claim::{DomainNames, Place, place},
    name,
};

/// The maximum nesting depth of aliases and groups.
const MAX_DEPTH: usize = 32;
/// The maximum number of targets of one address.
const MAX_TARGETS: usize = 10_000;
/// The maximum number of steps that are recorded.
const MAX_STEPS: usize = 500;

type Name = (DomainId, String);

/// The properties of the current expansion path. A name is resolved again under different flags,
/// because the result can differ.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Way {
    /// Whether the path passes through a forward.
    forwarded: bool,
    /// Whether the mail must stay within the local domains.
    inside: bool,
}

struct Walk<'a> {
    index: &'a Index,
    now: Timestamp,
    out: Resolution,
    seen: HashSet<Target>,
    path: Vec<Name>,
    /// The names already resolved, and whether each produced a target.
    done: HashMap<(Way, Name), bool>,
    /// The groups already visited, and whether each produced a target.
    groups: HashMap<(Way, AccountId), bool>,
    way: Way,
    /// Whether forwards defined by a source are ignored, so that only address ownership counts.
    plain: bool,
    /// The number of targets found so far, including duplicates.
    arrived: usize,
    /// The accounts whose forwards are currently being followed.
    leavers: HashSet<AccountId>,
    /// The accounts whose forwards have been followed, with the flags that applied.
    followed: HashSet<(Way, AccountId)>,
    /// The number of consecutive forwards on the current path.
    forwards: usize,
}

impl Index {
    /// Resolves `address` at the time `now` and records the steps taken.
    pub(crate) fn resolve(&self, address: &str, now: Timestamp) -> Resolution {
        let mut walk = Walk::new(self, now);
        // An unqualified address belongs to the primary domain, as an unqualified name does.
        let found = match address.rsplit_once('@') {
            Some((local, host)) => self.place_of(local, host),
            None => self.primary().map(|d| Place::Ours(d.id, name::fold(address.trim()))),
        };
        match found {
            None => walk.tell(address, "not an address".into()),
            Some(Place::Elsewhere(address)) => walk.remote(address),
            Some(Place::Ours(domain, local)) => {
                walk.out.local_domain = true;
                walk.visit(domain, local.clone());
                let base = || self.base_of_role(&local);
                if walk.out.targets.is_empty() && (name::is_role(&local) || base()) {
                    walk.administrators(domain, &local);
                }
            }
        }
        walk.out
    }

    fn place_of(&self, local: &str, host: &str) -> Option<Place> {
        let (folded, host) = name::split(&format!("{local}@{host}"))?;
        Some(match self.domain_named(&host) {
            Some(domain) => Place::Ours(domain, folded),
            None => Place::Elsewhere(format!("{}@{host}", local.trim())),
        })
    }

    /// Returns whether `local` is a subaddress of a role address.
    fn base_of_role(&self, local: &str) -> bool {
        let sign = self.configuration.text(crate::key::SUBADDRESS_SIGN);
        name::bases(local, &sign).any(name::is_role)
    }

    /// Returns the single user who receives all mail for a name, provided that the user is reached
    /// through aliases only.
    pub(super) fn follow_aliases(
        &self,
        domain: DomainId,
        name: &str,
        now: Timestamp,
    ) -> Option<AccountId> {
        let mut walk = Walk { plain: true, ..Walk::new(self, now) };
        walk.visit(domain, name.to_owned());
        let by_aliases = walk.groups.is_empty() && walk.followed.is_empty();
        match walk.out.targets.as_slice() {
            [Target::Mailbox(only)] if by_aliases => Some(*only),
            _ => None,
        }
    }

    pub(super) fn enabled_alias(&self, id: AccountId) -> Option<AccountView<'_>> {
        self.view(id).filter(|alias| alias.state == StateView::Enabled)
    }
}

impl<'a> Walk<'a> {
    fn new(index: &'a Index, now: Timestamp) -> Self {
        Self {
            index,
            now,
            out: Resolution::default(),
            seen: HashSet::new(),
            path: Vec::new(),
            done: HashMap::new(),
            groups: HashMap::new(),
            way: Way::default(),
            plain: false,
            arrived: 0,
            leavers: HashSet::new(),
            followed: HashSet::new(),
            forwards: 0,
        }
    }

    fn tell(&mut self, address: &str, found: String) {
        if self.out.steps.len() < MAX_STEPS {
            self.out.steps.push(ResolveStep { address: address.to_owned(), found });
        }
    }

    fn spelled(&self, domain: DomainId, local: &str) -> String {
        let host = self.index.domain(domain).map_or("", |d| d.name.as_str());
        format!("{local}@{host}")
    }

    /// Adds a target. Returns false once the target limit is exceeded.
    fn add(&mut self, target: Target) -> bool {
        if self.out.targets.len() >= MAX_TARGETS && !self.seen.contains(&target) {
            self.out.limit = Some(format!("more than {MAX_TARGETS} targets"));
            return false;
        }
        self.arrived += 1;
        if self.seen.insert(target.clone()) {
            self.out.targets.push(target);
        }
        true
    }

    fn remote(&mut self, address: String) {
        if self.way.inside {
            return self.tell(&address, "elsewhere: mail of leavers stays in our domains".into());
        }
        self.tell(&address, "an address elsewhere".into());
        self.add(Target::Remote(address));
    }

    fn too_deep(&mut self, depth: usize) -> bool {
        if depth >= MAX_DEPTH {
            self.out.limit = Some(format!("more than {MAX_DEPTH} aliases and groups in a row"));
        }
        depth >= MAX_DEPTH
    }

    fn visit(&mut self, domain: DomainId, local: String) {
        let address = self.spelled(domain, &local);
        let name: Name = (domain, local);
        if self.path.contains(&name) {
            self.tell(&address, "already visited".into());
            return self.end_of_loop();
        }
        if let Some(arrived) = self.done.get(&(self.way, name.clone())) {
            self.arrived += usize::from(*arrived);
            return self.tell(&address, "already resolved".into());
        }
        if self.too_deep(self.path.len()) {
            return self.end_of_loop();
        }
        let exact: Vec<AccountView<'a>> = self.aliases_named(&name);
        if !exact.is_empty() {
            return self.follow(&address, name, exact);
        }
        if self.deliver(&name) {
            return;
        }
        if let Some(base) = self.index.base_of(domain, &name.1) {
            let sign = self.index.configuration.text(crate::key::SUBADDRESS_SIGN);
            let base = base.to_owned();
            let found =
                format!("nobody has exactly this name; it is {base} with more after {sign}");
            self.tell(&address, found);
            return self.visit(domain, base);
        }
        let matching = self.aliases_matching(&name);
        match matching.is_empty() {
            true => self.tell(&address, "nobody has this name".into()),
            false => self.follow(&address, name, matching),
        }
    }

    fn aliases_named(&self, (domain, local): &Name) -> Vec<AccountView<'a>> {
        let ids = self.index.aliases.get((*domain, local.as_str()));
        ids.iter().filter_map(|id| self.index.enabled_alias(*id)).collect()
    }

    fn aliases_matching(&self, (domain, local): &Name) -> Vec<AccountView<'a>> {
        let index: &'a Index = self.index;
        let Some(patterns) = index.patterns.get(domain) else { return Vec::new() };
        let enabled = |ids: &[AccountId]| -> Vec<AccountView<'a>> {
            ids.iter().filter_map(|id| index.enabled_alias(*id)).collect()
        };
        let mut found = patterns.matching(local).map(|(_, ids)| enabled(ids));
        found.find(|aliases| !aliases.is_empty()).unwrap_or_default()
    }

    fn follow(&mut self, address: &str, name: Name, aliases: Vec<AccountView<'a>>) {
        let before = self.arrived;
        self.path.push(name.clone());
        for alias in aliases {
            let KindView::Alias(info) = &alias.kind else { continue };
            self.tell(address, format!("alias {} → {}", alias.name, audit::list(&info.targets)));
            for target in &info.targets {
                if self.out.targets.len() >= MAX_TARGETS {
                    break;
                }
                match place(target, alias.domain, self.index) {
                    Some(Place::Ours(domain, local)) => self.visit(domain, local),
                    Some(Place::Elsewhere(address)) => self.remote(address),
                    None => self.tell(target, "not an address".into()),
                }
            }
        }
        self.path.pop();
        self.done.insert((self.way, name), self.arrived > before);
    }

    /// Handles a path that loops or is too deep by delivering to the last name on it that has a
    /// mailbox or is a group.
    fn end_of_loop(&mut self) {
        for name in self.path.clone().into_iter().rev() {
            if self.deliver(&name) {
                return;
            }
        }
    }

    /// Delivers to the users, groups and contacts that have exactly this address. Returns false if
    /// there are none.
    fn deliver(&mut self, name: &Name) -> bool {
        let index: &'a Index = self.index;
        let mut holders = index.holders(name.0, &name.1).peekable();
        if holders.peek().is_none() {
            return false;
        }
        let address = self.spelled(name.0, &name.1);
        for account in holders.filter_map(|id| index.view(id)) {
            self.deliver_to(&address, &account, self.path.len());
        }
        true
    }

    fn deliver_to(&mut self, address: &str, account: &AccountView<'a>, depth: usize) {
        match &account.kind {
            KindView::User(_) => {
                self.tell(address, format!("user {}", account.name));
                self.user(account);
            }
            KindView::Contact(_) => self.contact(address, account),
            KindView::Group(_) => {
                if !self.enter(account.id) {
                    return self.tell(address, format!("group {}, already visited", account.name));
                }
                let members = account.members();
                let many = members.len();
                self.tell(address, format!("group {} ({many} members)", account.name));
                let before = self.arrived;
                self.members(members, depth + 1);
                self.groups.insert((self.way, account.id), self.arrived > before);
            }
            KindView::Resource(resource) => {
                if !self.enter(account.id) {
                    return self
                        .tell(address, format!("resource {}, already visited", account.name));
                }
                let many = resource.managers.len();
                self.tell(address, format!("resource {}, looked after by {many}", account.name));
                let before = self.arrived;
                self.members(resource.managers.iter().copied(), depth + 1);
                self.groups.insert((self.way, account.id), self.arrived > before);
            }
            KindView::Alias(_) => {}
        }
    }

    /// Marks a group as visited, and returns whether its members still need to be expanded. A
    /// repeat visit counts as a delivery if the first visit produced a target.
    fn enter(&mut self, group: AccountId) -> bool {
        let known = self.groups.get(&(self.way, group)).copied();
        self.arrived += usize::from(known == Some(true));
        if known.is_none() {
            self.groups.insert((self.way, group), false);
        }
        known.is_none()
    }

    fn contact(&mut self, address: &str, account: &AccountView<'_>) {
        let elsewhere =
            account.given.iter().find_map(|a| match place(a, account.domain, self.index) {
                Some(Place::Elsewhere(address)) => Some(address),
                _ => None,
            });
        match elsewhere {
            Some(to) => {
                self.tell(address, format!("contact {} → {to}", account.name));
                if !self.way.inside {
                    self.add(Target::Remote(to));
                }
            }
            None => self.tell(address, format!("contact {}, without an address", account.name)),
        }
    }

    fn members(&mut self, members: impl Iterator<Item = AccountId>, depth: usize) {
        if self.too_deep(depth) {
            return;
        }
        let index: &'a Index = self.index;
        for account in members.filter_map(|id| index.view(id)) {
            let fits = match &account.kind {
                // Individual users are not traced, because groups can be large.
                KindView::User(_) => self.user(&account),
                KindView::Contact(_) | KindView::Group(_) | KindView::Resource(_) => {
                    self.deliver_to(account.name, &account, depth);
                    self.out.targets.len() < MAX_TARGETS
                }
                KindView::Alias(_) => true,
            };
            if !fits {
                return;
            }
        }
    }

    /// Delivers to the administrators, so that mail for a role address ([`name::is_role`]) is read
    /// even if no recipient is configured.
    fn administrators(&mut self, domain: DomainId, local: &str) {
        let address = self.spelled(domain, local);
        self.tell(&address, "no alias and no user: the administrators".into());
        for id in self.index.administrators() {
            self.add(Target::Mailbox(id));
        }
    }
}
