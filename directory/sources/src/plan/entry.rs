//! Plans the changes to the account of each entry that a sync has read.

use posthouse_directory::{Account, AccountId, SourceAccess, SourceAttributes, SourceState};

use super::{
    AccountBuilder, KnownAccounts, MailChange, SyncPlan, is_unchanged, mail::MailResolver,
    precedence::AddressPrecedence,
};
use crate::mapped::{EntryHeader, MappedEntry, MappedKind};

/// Adds the changes for one entry after another to a plan.
pub(super) struct EntryPlanner<'a> {
    builder: AccountBuilder<'a>,
    precedence: AddressPrecedence<'a>,
    previous: &'a KnownAccounts,
    plan: &'a mut SyncPlan,
    /// The DNs of the users whose entries have become resources.
    now_resources: Vec<&'a str>,
    /// The users in `now_resources` whose entries are disabled.
    to_disable: Vec<AccountId>,
}

impl<'a> EntryPlanner<'a> {
    pub(super) fn new(
        builder: AccountBuilder<'a>,
        precedence: AddressPrecedence<'a>,
        previous: &'a KnownAccounts,
        plan: &'a mut SyncPlan,
    ) -> Self {
        Self {
            builder,
            precedence,
            previous,
            plan,
            now_resources: Vec::new(),
            to_disable: Vec::new(),
        }
    }

    /// Plans the account of an entry. `before` is its current state, if it exists.
    pub(super) fn plan_entry(
        &mut self,
        id: AccountId,
        header: EntryHeader<'a>,
        mut entry: MappedEntry,
        before: Option<&Account>,
    ) {
        let previous = self.previous;
        if let (Some(user), MappedKind::Resource { disabled, .. }) =
            (before.filter(|before| before.user().is_some()), &entry.kind)
        {
            // The mailbox may contain mail, so the account stays a user until an administrator
            // removes it.
            self.now_resources.push(header.dn);
            let known = previous.states_of(id, &user.state).source;
            let is_news = matches!(known, SourceState::Enabled | SourceState::Unknown)
                && previous.follows_source(id, &user.state);
            self.to_disable.extend((*disabled && is_news).then_some(id));
            return;
        }
        let collided = previous.collisions.contains_key(&id);
        let mut outranked = self.precedence.outranked(&entry);
        if !matches!(entry.kind, MappedKind::Contact(_)) {
            self.builder.config.renames.apply(&mut entry.addresses);
            self.builder.config.renames.apply(&mut outranked);
        }
        // Sort last the addresses to which another entry has a stronger claim, because the account
        // name may be derived from an address and should not use one of those.
        entry.addresses.sort_by_key(|address| outranked.contains(address));
        let mut account = self.builder.build_account(id, &entry, before);
        let skipped = entry.addresses.iter().filter(|address| !account.addresses.contains(address));
        for (_, domain) in skipped.filter_map(|address| address.rsplit_once('@')) {
            *self.plan.skipped_domains.entry(domain.to_owned()).or_default() += 1;
        }
        account.addresses.retain(|address| !outranked.contains(address));
        if !outranked.is_empty() {
            self.plan.warnings.push(format!(
                "{} does not receive mail for {}, because another entry has a proxy address that takes precedence",
                entry.dn,
                outranked.join(", ")
            ));
        }
        if matches!(&entry.kind, MappedKind::User(user) if user.is_state_unreadable) {
            self.plan.unreadable_states.add(&entry.dn);
        }
        let keeps_state =
            before.is_some_and(|before| self.keep_state(&entry, before, &mut account));
        self.plan_mail_attributes(id, header.key, &entry, before, outranked);
        self.plan.mapped.push(id);
        let extra_addresses =
            previous.extra_addresses.get(&id).map(Vec::as_slice).unwrap_or_default();
        let domain = previous.domains.get(&id).copied().unwrap_or(account.domain);
        let is_same = |before: &Account| {
            keeps_state
                && before.domain == domain
                && is_unchanged(before, &account, extra_addresses)
        };
        if (collided || !before.is_some_and(is_same)) && self.plan.changed.push(&account).is_err() {
            self.plan.warnings.push(format!("{} is too large and was not updated", entry.dn));
        }
    }

    /// Puts the known state into `account` if the entry must not change it. Returns whether the
    /// source's state stays the same.
    fn keep_state(&self, entry: &MappedEntry, before: &Account, account: &mut Account) -> bool {
        if !self.previous.follows_source(before.id, &before.state) {
            account.state = before.state.clone();
            return true;
        }
        let known = self.previous.states_of(before.id, &before.state).source;
        let is_stale =
            known != SourceState::Enabled && self.builder.config.is_stale_entry(entry, before);
        if is_stale || keeps_last_known_state(entry, before) {
            account.state = known.encode();
        }
        account.state == known.encode()
    }

    fn plan_mail_attributes(
        &mut self,
        id: AccountId,
        key: &[u8],
        entry: &MappedEntry,
        before: Option<&Account>,
        outranked: Vec<String>,
    ) {
        let resolver = MailResolver { ids: self.builder.ids, members: self.builder.members };
        let (source_mail, complete) = resolver.resolve(&entry.mail);
        let (sid, access) = match &entry.kind {
            MappedKind::User(user) => {
                let config = self.builder.config;
                let is_state_unreadable = config.stores_access && user.is_state_unreadable;
                let known = SourceAccess { is_state_unreadable, ..self.previous.access(id) };
                (user.sid.clone(), config.access_after_read(known, user.password_set))
            }
            _ => (entry.mail.group_sid.clone(), SourceAccess::default()),
        };
        let source_mail = SourceAttributes { sid, access, outranked, ..source_mail };
        // Leaver scripts clear the manager, whom the leaver policy still needs.
        let has_left = super::has_left(entry, self.builder.config.now);
        let former = self.previous.source_mail.get(&id).filter(|_| has_left);
        let manager = source_mail.manager.or(former.and_then(|former| former.manager));
        let source_mail = SourceAttributes { manager, ..source_mail };
        let source_mail = match self.builder.config.stores_sid_history {
            true => SourceAttributes { sid_history: entry.mail.sid_history.clone(), ..source_mail },
            false => source_mail,
        };
        if !complete {
            self.plan.unresolved.push(key.to_vec());
        }
        let old = self.previous.source_mail.get(&id);
        let was_hidden = old.is_some_and(|old| old.hidden);
        let published = before
            .filter(|_| source_mail.hidden != was_hidden)
            .is_some_and(|before| before.published == source_mail.hidden)
            .then_some(!source_mail.hidden);
        let max_send_size = entry.mail.max_send_size.filter(|_| before.is_none());
        let same = *old.unwrap_or(&SourceAttributes::default()) == source_mail;
        if !same || published.is_some() || max_send_size.is_some() {
            self.plan.mail.push(MailChange { account: id, source_mail, published, max_send_size });
        }
    }

    /// Adds the warnings that concern several entries. Returns the users who must be disabled
    /// because their entries have become disabled resources.
    pub(super) fn finish(self) -> Vec<AccountId> {
        let Self { plan, now_resources, to_disable, .. } = self;
        plan.warnings.extend(plan.unreadable_states.problem());
        warn_of_users_now_resources(&now_resources, plan);
        to_disable
    }
}

/// Returns whether a user's state stays as it is because it cannot be read. Disabling such users
/// would let one missing permission lock everybody out. A removed user who reappears is disabled,
/// like a new one.
fn keeps_last_known_state(entry: &MappedEntry, before: &Account) -> bool {
    !before.state.view().has_left_source()
        && matches!(&entry.kind, MappedKind::User(user) if user.is_state_unreadable && !user.disabled)
}

/// Warns about local users whose directory entries are now rooms or equipment.
fn warn_of_users_now_resources(names: &[&str], plan: &mut SyncPlan) {
    const MAX_LISTED: usize = 5;
    if names.is_empty() {
        return;
    }
    plan.warnings.push(format!(
        "{} rooms or equipment entries in the directory already exist here as users: {}{}. \
         Delete these users; they are recreated as resources at the next full synchronisation, \
         which runs once a day and after a change of the mapping",
        names.len(),
        names.iter().take(MAX_LISTED).copied().collect::<Vec<_>>().join("; "),
        if names.len() > MAX_LISTED { "; …" } else { "" }
    ));
}
