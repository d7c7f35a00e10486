//! Resolves a recipient address to its delivery targets.
//!
//! An exact alias takes precedence, followed by users and groups, then the same lookups without the
//! subaddress detail (RFC 5233), and finally the most specific wildcard alias. If a name recurs on
//! its own expansion path, the expansion stops and the mail goes to the last name on the path that
//! has a mailbox. An alias `anna` that expands to `anna` and `bob` therefore delivers a copy to
//! each, and no loop loses mail.
//!
//! Groups are expanded in `distribution_list`, mail for contacts is routed in `contact`, and mail
//! for leavers in `leaver`.

mod contact;
mod distribution_list;
mod leaver;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap, HashSet};

use posthouse_cluster::Timestamp;

use super::Index;
use crate::{
    AccountId, AccountKindView, AccountStateView, AccountView, DeliveryTarget, DomainId,
    Resolution, ResolveStep, SenderIdentity, SenderResolution, UnreadableDocument, audit,
    claim::{DomainLookup, ParsedAddress, parse_address},
    former_address::is_placeholder,
    name,
};

/// The maximum nesting depth of aliases and groups.
const MAX_DEPTH: usize = 32;
/// The maximum number of targets of one address.
const MAX_TARGETS: usize = 10_000;
/// The maximum number of steps that are recorded.
const MAX_STEPS: usize = 500;

type LocalAddress = (DomainId, String);

/// The properties of the current expansion path. A name is resolved again under different flags,
/// because the result can differ.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct PathFlags {
    /// Whether the path passes through a forward.
    forwarded: bool,
    /// Whether the mail must stay within the local domains.
    local_only: bool,
    /// Whether the path passes through a user's forward, which must respect the mail limits.
    limited: bool,
}

struct Resolver<'a> {
    index: &'a Index,
    now: Timestamp,
    resolution: Resolution,
    seen: HashSet<DeliveryTarget>,
    path: Vec<LocalAddress>,
    /// The names already resolved, and whether each produced a target.
    resolved: HashMap<(PathFlags, LocalAddress), bool>,
    /// The groups already visited, and whether each produced a target.
    groups: HashMap<(PathFlags, AccountId), bool>,
    flags: PathFlags,
    /// Whether the forwarding of users is ignored, so that only address ownership counts.
    ignore_forwarding: bool,
    /// The number of targets found so far, including duplicates.
    deliveries: usize,
    /// The accounts whose forwards are currently being followed.
    active_forwards: HashSet<AccountId>,
    /// The accounts whose forwards have been followed, and whether each produced a target.
    followed_forwards: HashMap<(PathFlags, AccountId), bool>,
    /// The number of consecutive forwards on the current path.
    forward_depth: usize,
    /// The sender whose mail is routed, if sender restrictions are applied.
    sender: Option<SenderIdentity<'a>>,
    /// The accounts that were skipped because they refuse the sender.
    refused_by: BTreeSet<AccountId>,
    /// The sender for whom the mail limits are applied to forwards, if they are.
    limited_sender: Option<SenderIdentity<'a>>,
    /// See [`SenderResolution::is_forward_limited`].
    is_forward_limited: bool,
    /// Sender restrictions or mail limits that were needed and could not be read.
    unreadable: Option<UnreadableDocument>,
}

impl Index {
    /// Resolves `address` at the time `now` and records the steps taken.
    pub(crate) fn resolve(&self, address: &str, now: Timestamp) -> Resolution {
        let mut resolver = Resolver::new(self, now);
        resolver.start(address);
        resolver.resolution
    }

    /// See [`crate::Directory::resolve_for`].
    pub(crate) fn resolve_for(
        &self,
        address: &str,
        sender: SenderIdentity<'_>,
        now: Timestamp,
    ) -> Result<SenderResolution, UnreadableDocument> {
        let limited_sender = (sender != SenderIdentity::Report).then_some(sender);
        let mut resolver =
            Resolver { sender: Some(sender), limited_sender, ..Resolver::new(self, now) };
        resolver.start(address);
        let Resolver { resolution, refused_by, is_forward_limited, unreadable, .. } = resolver;
        let Resolution { targets, via, .. } = resolution;
        unreadable
            .map_or(Ok(SenderResolution { targets, refused_by, via, is_forward_limited }), Err)
    }

    fn classify_address(&self, local: &str, host: &str) -> Option<ParsedAddress> {
        let (folded, host) = name::split(&format!("{local}@{host}"))?;
        Some(match self.domain_by_name(&host) {
            Some(domain) => ParsedAddress::Local(domain, folded),
            None => ParsedAddress::External(format!("{}@{host}", local.trim())),
        })
    }

    /// Returns the single user who receives all mail for a name, provided that the user is reached
    /// through aliases only.
    pub(super) fn follow_aliases(
        &self,
        domain: DomainId,
        name: &str,
        now: Timestamp,
    ) -> Option<AccountId> {
        let mut resolver = Resolver { ignore_forwarding: true, ..Resolver::new(self, now) };
        resolver.visit(domain, name.to_owned());
        let by_aliases = resolver.groups.is_empty() && resolver.followed_forwards.is_empty();
        match resolver.resolution.targets.as_slice() {
            [DeliveryTarget::Mailbox(only)] if by_aliases => Some(*only),
            _ => None,
        }
    }

    pub(super) fn enabled_alias(&self, id: AccountId) -> Option<AccountView<'_>> {
        self.view(id).filter(|alias| alias.state == AccountStateView::Enabled)
    }
}

impl<'a> Resolver<'a> {
    fn new(index: &'a Index, now: Timestamp) -> Self {
        Self {
            index,
            now,
            resolution: Resolution::default(),
            seen: HashSet::new(),
            path: Vec::new(),
            resolved: HashMap::new(),
            groups: HashMap::new(),
            flags: PathFlags::default(),
            ignore_forwarding: false,
            deliveries: 0,
            active_forwards: HashSet::new(),
            followed_forwards: HashMap::new(),
            forward_depth: 0,
            sender: None,
            refused_by: BTreeSet::new(),
            limited_sender: None,
            is_forward_limited: false,
            unreadable: None,
        }
    }

    fn start(&mut self, address: &str) {
        let index = self.index;
        // An unqualified address belongs to the primary domain, as an unqualified name does.
        let found = match address.rsplit_once('@') {
            Some((local, host)) => index.classify_address(local, host),
            None => index.primary().map(|d| ParsedAddress::Local(d.id, name::fold(address.trim()))),
        };
        match found {
            None => self.trace(address, "not a valid address".into()),
            Some(ParsedAddress::External(address)) => self.add_remote(address),
            Some(ParsedAddress::Local(domain, local)) => {
                self.resolution.local_domain = true;
                if name::is_role(&local) {
                    self.limited_sender = None;
                }
                self.visit(domain, local.clone());
                let base = || index.is_role_subaddress(&local);
                if self.resolution.targets.is_empty() && (name::is_role(&local) || base()) {
                    self.deliver_to_administrators(domain, &local);
                }
            }
        }
    }

    /// Returns whether the account accepts the sender's mail, and records a refusal.
    fn accepts_sender(&mut self, account: AccountId) -> bool {
        let Some(sender) = self.sender else { return true };
        match self.index.accepts_sender(account, sender) {
            Ok(true) => return true,
            Ok(false) => _ = self.refused_by.insert(account),
            Err(error) => self.unreadable = Some(error),
        }
        false
    }

    /// Returns whether the mail limits keep a forward from reaching the target, and records that.
    /// The sender has not chosen the forward, so it is skipped and the recipient is not refused.
    fn is_beyond_limits(&mut self, target: &DeliveryTarget) -> bool {
        let user = match self.limited_sender.filter(|_| self.flags.limited) {
            Some(SenderIdentity::User(user)) => Some(user),
            Some(_) => None,
            None => return false,
        };
        let limited = self.index.apply_mail_limits(user, &mut vec![target.clone()]);
        match limited {
            Ok(violations) if !violations.any() => return false,
            Ok(_) => self.is_forward_limited = true,
            Err(error) => self.unreadable = Some(error),
        }
        true
    }

    fn trace(&mut self, address: &str, found: String) {
        if self.resolution.steps.len() < MAX_STEPS {
            self.resolution.steps.push(ResolveStep { address: address.to_owned(), found });
        }
    }

    /// Returns a stored target for the trace, with the former address in place of a placeholder.
    fn format_target(&self, target: &str, home: DomainId) -> String {
        if !is_placeholder(target) {
            return target.to_owned();
        }
        let address = match target.contains('@') {
            true => target.to_owned(),
            false => self.format_address(home, target),
        };
        let former = self.index.deleted_recipient(&address);
        let shown = former.map_or(address, |one| self.format_address(one.domain, &one.local));
        format!("{shown} (deleted account)")
    }

    fn format_address(&self, domain: DomainId, local: &str) -> String {
        let host = self.index.domain(domain).map_or("", |d| d.name.as_str());
        format!("{local}@{host}")
    }

    /// Adds a target. Returns false once the target limit is exceeded.
    fn add(&mut self, target: DeliveryTarget) -> bool {
        if self.is_beyond_limits(&target) {
            return true;
        }
        if self.resolution.targets.len() >= MAX_TARGETS && !self.seen.contains(&target) {
            self.resolution.limit = Some(format!("more than {MAX_TARGETS} targets"));
            return false;
        }
        self.deliveries += 1;
        if self.seen.insert(target.clone()) {
            self.resolution.targets.push(target);
        }
        true
    }

    fn add_remote(&mut self, address: String) {
        if self.flags.local_only {
            return self.trace(
                &address,
                "external address, skipped: the mail of departed users is not forwarded externally"
                    .into(),
            );
        }
        self.trace(&address, "external address".into());
        self.add(DeliveryTarget::Remote(address));
    }

    fn exceeds_depth(&mut self, depth: usize) -> bool {
        if depth >= MAX_DEPTH {
            self.resolution.limit =
                Some(format!("more than {MAX_DEPTH} nested aliases and groups"));
        }
        depth >= MAX_DEPTH
    }

    fn visit(&mut self, domain: DomainId, local: String) {
        let address = self.format_address(domain, &local);
        let name: LocalAddress = (domain, local);
        if self.path.contains(&name) {
            self.trace(&address, "already visited".into());
            return self.break_loop();
        }
        if let Some(delivered) = self.resolved.get(&(self.flags, name.clone())) {
            self.deliveries += usize::from(*delivered);
            return self.trace(&address, "already resolved".into());
        }
        if self.exceeds_depth(self.path.len()) {
            return self.break_loop();
        }
        let exact: Vec<AccountView<'a>> = self.aliases_named(&name);
        if !exact.is_empty() {
            let index = self.index;
            self.resolution.diverted.extend(index.user_by_address(domain, &name.1).map(|it| it.id));
            return match self.is_confined_leaver(&name) {
                true => self.expand_aliases_of_leaver(&address, name, exact),
                false => self.expand_aliases(&address, name, exact),
            };
        }
        if self.deliver(&name) {
            return;
        }
        if self.index.list_local_part(domain, &name.1).is_some() {
            self.trace(&address, "service address of a mailing list".into());
            self.add(DeliveryTarget::Remote(address));
            return;
        }
        if let Some(base) = self.index.known_base(domain, &name.1) {
            let separator = self.index.configuration.text(crate::key::SUBADDRESS_SEPARATOR);
            let base = base.to_owned();
            let found =
                format!("no exact match; subaddress of {base} with the separator {separator}");
            self.trace(&address, found);
            return self.visit(domain, base);
        }
        let matching = self.aliases_matching(&name);
        match matching.is_empty() {
            true if is_placeholder(&address) => self.trace(&address, "deleted account".into()),
            true => self.trace(&address, "no account has this address".into()),
            false => self.expand_aliases(&address, name, matching),
        }
    }

    fn aliases_named(&self, (domain, local): &LocalAddress) -> Vec<AccountView<'a>> {
        let ids = self.index.aliases.get((*domain, local.as_str()));
        ids.iter().filter_map(|id| self.index.enabled_alias(*id)).collect()
    }

    fn aliases_matching(&self, (domain, local): &LocalAddress) -> Vec<AccountView<'a>> {
        let index: &'a Index = self.index;
        let Some(patterns) = index.patterns.get(domain) else { return Vec::new() };
        let enabled = |ids: &[AccountId]| -> Vec<AccountView<'a>> {
            ids.iter().filter_map(|id| index.enabled_alias(*id)).collect()
        };
        let mut found = patterns.matching(local).map(|(_, ids)| enabled(ids));
        found.find(|aliases| !aliases.is_empty()).unwrap_or_default()
    }

    fn expand_aliases(&mut self, address: &str, name: LocalAddress, aliases: Vec<AccountView<'a>>) {
        let before = self.deliveries;
        self.path.push(name.clone());
        for alias in aliases {
            let AccountKindView::Alias(info) = &alias.kind else { continue };
            self.resolution.via.insert(alias.id);
            let shown: Vec<_> =
                info.targets.iter().map(|one| self.format_target(one, alias.domain)).collect();
            self.trace(address, format!("alias {} → {}", alias.name, audit::format_list(&shown)));
            for target in &info.targets {
                if self.resolution.targets.len() >= MAX_TARGETS && self.resolution.limit.is_some() {
                    break;
                }
                match parse_address(target, alias.domain, self.index) {
                    Some(ParsedAddress::Local(domain, local)) => self.visit(domain, local),
                    Some(ParsedAddress::External(address)) => self.add_remote(address),
                    None => self.trace(target, "not a valid address".into()),
                }
            }
        }
        self.path.pop();
        self.resolved.insert((self.flags, name), self.deliveries > before);
    }

    /// Handles a path that loops or is too deep by delivering to the last name on it that has a
    /// mailbox or is a group.
    fn break_loop(&mut self) {
        for name in self.path.clone().into_iter().rev() {
            if self.deliver(&name) {
                return;
            }
        }
    }

    /// Delivers to the users, groups and contacts that have exactly this address. Returns false if
    /// there are none.
    fn deliver(&mut self, name: &LocalAddress) -> bool {
        let index: &'a Index = self.index;
        let mut holders = index.recipients(name.0, &name.1).peekable();
        if holders.peek().is_none() {
            return false;
        }
        let address = self.format_address(name.0, &name.1);
        for account in holders.filter_map(|id| index.view(id)) {
            self.deliver_to(&address, &account, self.path.len());
        }
        true
    }

    fn deliver_to(&mut self, address: &str, account: &AccountView<'a>, depth: usize) {
        if !self.accepts_sender(account.id) {
            return;
        }
        match &account.kind {
            AccountKindView::User(_) => {
                self.trace(address, format!("user {}", account.name));
                self.deliver_to_user(account);
            }
            AccountKindView::Contact(_) => self.deliver_to_contact(address, account),
            AccountKindView::Group(_) => self.expand_distribution_list(address, account, depth),
            AccountKindView::Resource(resource) => {
                self.expand_managers(address, account, resource, depth)
            }
            AccountKindView::Alias(_) => {}
        }
    }

    /// Delivers to the administrators, so that mail for a role address ([`name::is_role`]) is read
    /// even if no recipient is configured.
    fn deliver_to_administrators(&mut self, domain: DomainId, local: &str) {
        let address = self.format_address(domain, local);
        self.trace(
            &address,
            "no alias or user has this address; mail goes to the administrators".into(),
        );
        let index = self.index;
        for id in index.administrators().into_iter().filter(|id| !index.is_without_mailbox(*id)) {
            self.add(DeliveryTarget::Mailbox(id));
        }
    }
}
