//! Finds the addresses to which the mail of users is forwarded.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::future::join_all;
use posthouse_api_types::{ForwardSource, ForwardView};
use posthouse_directory::{
    Account, AccountId, AccountKind, DeliveryTarget, Directory, DomainId, ForwardTo, LeaverMail,
};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{self, MailScope, UserRules};
use posthouse_mailbox::MailboxRules;
use posthouse_store::{CallResult, Stores};
use uuid::Uuid;

use crate::{AdminContext, account, aliases, removal::address_or_name, user_forwarding};

/// How long a store is waited for. It may be in a site that is cut off.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of mailboxes that are read one by one. For more, whole stores are read.
const MAX_SINGLE_READS: usize = 50;
/// Stands for the addresses that a script computes.
pub(crate) const ANY_ADDRESS: &str = "*";

/// The forwards that were found, and whether a store did not respond.
#[derive(Default)]
pub struct Forwards {
    pub items: Vec<ForwardView>,
    pub incomplete: bool,
}

#[derive(Default)]
pub(crate) struct Scripts {
    pub(crate) by_owner: BTreeMap<AccountId, MailboxRules>,
    pub(crate) incomplete: bool,
}

impl Scripts {
    async fn of_all(directory: &Directory, stores: &Stores) -> Self {
        let read = |store| MailboxRules::of_store(directory, stores, store);
        let mut scripts = Self::default();
        for found in join_all(stores.all().into_iter().map(read)).await {
            scripts.incomplete |= found.is_err();
            scripts.by_owner.extend(found.unwrap_or_default());
        }
        scripts
    }

    pub(crate) async fn of(context: &AdminContext, owners: &[AccountId]) -> Self {
        let stores = context.stores.with_timeout(STORE_TIMEOUT);
        if owners.len() > MAX_SINGLE_READS {
            return Self::of_all(&context.directory, &stores).await;
        }
        let directory = &context.directory;
        let load = |owner: &AccountId| {
            MailboxRules::load(directory, MailboxDocuments::new(directory, &stores, *owner))
        };
        let read = join_all(owners.iter().map(load)).await;
        let mut scripts = Self::default();
        for (owner, own) in owners.iter().zip(read) {
            scripts.incomplete |= own.is_err();
            scripts.by_owner.extend(own.ok().map(|own| (*owner, own)));
        }
        scripts
    }
}

/// Returns the forwards of all users and scripts that the caller can see, sorted by mailbox.
pub async fn all(context: &AdminContext) -> Forwards {
    let visible = context.directory.users().filter(|user| context.caller.can_see(user.domain));
    let users: Vec<Account> = visible.collect();
    let ids: Vec<AccountId> = users.iter().map(|user| user.id).collect();
    let scripts = Scripts::of(context, &ids).await;
    let domains = context.directory.domains().into_iter().map(|domain| domain.id);
    let domains = domains.filter(|id| context.caller.can_see(*id)).collect();
    let mut items = of_administrators(context, &domains);
    let scopes = [MailScope::Inbound, MailScope::Internal, MailScope::Outbound];
    items.extend(of_mail_flow_rules(context, &scopes));
    for user in &users {
        items.extend(of_rules(context, user, &scripts));
        items.extend(computed(context, user, &scripts));
        items.extend(of_leaver(context, user));
        items.extend(of_source(context, user));
        items.extend(of_user(context, user));
    }
    items.extend(of_aliases(context));
    mark_deleted(context, &mut items);
    items.sort_by(|a, b| (&a.from, &a.to).cmp(&(&b.from, &b.to)));
    Forwards { items, incomplete: scripts.incomplete }
}

/// Returns the forwards of the target mailboxes, and of the local mailboxes that they lead to.
/// The forwards that resolving an address already follows are omitted.
pub async fn reached_from(context: &AdminContext, targets: &[DeliveryTarget]) -> Forwards {
    let mut found = Forwards::default();
    let mut seen = BTreeSet::new();
    let mut domains = BTreeSet::new();
    let mut pending = targets.to_vec();
    while !pending.is_empty() {
        let mut ids: Vec<AccountId> = pending.drain(..).filter_map(mailbox_of).collect();
        ids.retain(|id| seen.insert(*id));
        let scripts = Scripts::of(context, &ids).await;
        found.incomplete |= scripts.incomplete;
        for user in ids.iter().filter_map(|id| account::find(context, "user", id.0).ok()) {
            domains.insert(user.domain);
            let forwards = of_rules(context, &user, &scripts);
            let active = forwards.iter().filter(|forward| !forward.suspended);
            pending.extend(active.flat_map(|one| context.directory.resolve(&one.to).targets));
            found.items.extend(forwards);
        }
    }
    found.items.extend(of_administrators(context, &domains));
    if !domains.is_empty() {
        found.items.extend(of_mail_flow_rules(context, &[MailScope::Inbound, MailScope::Internal]));
    }
    mark_deleted(context, &mut found.items);
    found
}

/// Shows deleted recipients under their former addresses. This comes last, because such an address
/// can resolve to another account.
fn mark_deleted(context: &AdminContext, forwards: &mut [ForwardView]) {
    let directory = &context.directory;
    for forward in forwards {
        let former = directory.deleted_recipient(&forward.to);
        if let Some(former) = former.filter(|one| context.caller.can_see(one.domain)) {
            forward.to = directory.full_address(&former);
            forward.deleted = true;
        }
    }
}

/// Returns the shared mailboxes among `owners` with a suspended forward of an earlier release.
pub async fn with_suspended_old_forwards(
    directory: &Directory,
    stores: &Stores,
    owners: BTreeSet<AccountId>,
) -> CallResult<Vec<AccountId>> {
    let mut found = Vec::new();
    for owner in owners {
        if directory.account(owner).is_some_and(|account| account.is_shared_mailbox()) {
            let documents = MailboxDocuments::new(directory, stores, owner);
            let own = MailboxRules::load(directory, documents).await?;
            found.extend(own.has_suspended_old_forward().then_some(owner));
        }
    }
    Ok(found)
}

fn mailbox_of(target: DeliveryTarget) -> Option<AccountId> {
    match target {
        DeliveryTarget::Mailbox(id) => Some(id),
        DeliveryTarget::Remote(_) => None,
    }
}

fn view(directory: &Directory, from: &str, to: String, source: ForwardSource) -> ForwardView {
    let external = rules::reaches_external(directory, &to);
    let from = from.to_owned();
    ForwardView { user: None, from, to, source, external, suspended: false, deleted: false }
}

fn of_rules(context: &AdminContext, user: &Account, scripts: &Scripts) -> Vec<ForwardView> {
    let directory = &context.directory;
    let Some(own) = scripts.by_owner.get(&user.id) else { return Vec::new() };
    let (own, running) = (own.stored(), rules::forwards(&own.in_force()));
    let generated =
        rules::active_script(own).and_then(|script| UserRules::from_script(&script.text));
    let source = generated.map_or(ForwardSource::SieveScript, |_| ForwardSource::MailRule);
    let forward = |to| {
        let view = view(directory, &address_or_name(directory, user), to, source);
        let suspended = !running.contains(&view.to) || is_suspended(context, user, &view);
        ForwardView { user: Some(user.id.0), suspended, ..view }
    };
    rules::forwards(own).into_iter().map(forward).collect()
}

/// Returns the entry for a script that computes a forwarding address, which can be any.
fn computed(context: &AdminContext, user: &Account, scripts: &Scripts) -> Option<ForwardView> {
    let own = scripts.by_owner.get(&user.id)?;
    rules::computes_forward(own.stored()).then(|| {
        let view = ForwardView {
            user: Some(user.id.0),
            from: address_or_name(&context.directory, user),
            to: ANY_ADDRESS.to_owned(),
            source: ForwardSource::SieveScript,
            external: true,
            suspended: !rules::computes_forward(&own.in_force()),
            deleted: false,
        };
        ForwardView { suspended: view.suspended || is_suspended(context, user, &view), ..view }
    })
}

/// Returns whether delivery skips a forward of the user's own script.
fn is_suspended(context: &AdminContext, user: &Account, forward: &ForwardView) -> bool {
    let allowed = context.directory.appearance(user.domain).allow;
    let stays_local = !allowed.forward_outside() || is_confined(context, user);
    !allowed.rules() || (stays_local && forward.external)
}

/// Returns whether the user has left, and the domain keeps the mail of leavers from leaving.
fn is_confined(context: &AdminContext, user: &Account) -> bool {
    user.has_left(context.env.clock.now())
        && !context.directory.leaver_policy(user.domain).is_ok_and(|policy| policy.outside)
}

/// Returns the forward that the external directory defines for a user.
pub(crate) fn of_source(context: &AdminContext, user: &Account) -> Option<ForwardView> {
    let directory = &context.directory;
    let to = match directory.source_attributes(user.id).forward?.to {
        ForwardTo::Address(address) => address,
        ForwardTo::Account(id) => address_or_name(directory, &*directory.account(id)?),
    };
    let view = view(directory, &address_or_name(directory, user), to, ForwardSource::Directory);
    let forward = as_forward_of(context, user, view);
    let is_replaced = user_forwarding::view(directory, user.id).is_some();
    Some(ForwardView { suspended: forward.suspended || is_replaced, ..forward })
}

/// Returns the forwarding that an administrator has set for a user.
fn of_user(context: &AdminContext, user: &Account) -> Vec<ForwardView> {
    let directory = &context.directory;
    let forward = |to| {
        let from = address_or_name(directory, user);
        as_forward_of(context, user, view(directory, &from, to, ForwardSource::UserForwarding))
    };
    let recipients = user_forwarding::view(directory, user.id).unwrap_or_default().to;
    recipients.into_iter().map(forward).collect()
}

fn as_forward_of(context: &AdminContext, user: &Account, view: ForwardView) -> ForwardView {
    let suspended = !is_in_effect(context, user) || (view.external && is_confined(context, user));
    ForwardView { user: Some(user.id.0), suspended, ..view }
}

/// Returns whether a user's forwarding applies, which a policy for leavers can replace.
pub(crate) fn is_in_effect(context: &AdminContext, user: &Account) -> bool {
    let action = || context.directory.leaver_action(user.id);
    !user.has_left(context.env.clock.now())
        || action().is_some_and(|action| action.keeps_forwarding && action.manager.is_none())
}

/// Returns the targets of the aliases that have a user's address, and the external targets of all
/// other aliases.
fn of_aliases(context: &AdminContext) -> Vec<ForwardView> {
    let directory = &context.directory;
    let mut found = Vec::new();
    for (alias, owner) in directory.aliases_with_owners() {
        if !context.caller.can_see(alias.domain) {
            continue;
        }
        let user = owner.filter(|owner| matches!(owner.kind, AccountKind::User(_)));
        let user = user.filter(|user| context.caller.can_see(user.domain));
        let from = account::qualified_name(directory, &alias);
        for to in aliases::forwarding_targets(directory, &alias, user.as_deref()) {
            let view = view(directory, &from, to, ForwardSource::Alias);
            match &user {
                Some(user) => {
                    let suspended = view.external && is_confined(context, user);
                    found.push(ForwardView { user: Some(user.id.0), suspended, ..view });
                }
                None if rules::is_external(directory, &view.to) => found.push(view),
                None => {}
            }
        }
    }
    found
}

fn of_leaver(context: &AdminContext, user: &Account) -> Option<ForwardView> {
    let directory = &context.directory;
    if !user.has_left(context.env.clock.now()) || user.is_public() {
        return None;
    }
    let policy = directory.leaver_policy(user.domain).ok()?;
    let action = directory.leaver_action(user.id)?;
    let mut to = match (action.manager, action.mail) {
        (Some(manager), _) => address_or_name(directory, &*directory.account(manager)?),
        (None, LeaverMail::Forward { to, .. }) => to,
        (None, LeaverMail::Keep | LeaverMail::Reject) => return None,
    };
    if !to.contains('@') {
        to = format!("{to}@{}", account::domain_name(directory, user.domain));
    }
    let suspended = !policy.outside && rules::is_external(directory, &to);
    let view = view(directory, &address_or_name(directory, user), to, ForwardSource::Offboarding);
    Some(ForwardView { user: Some(user.id.0), suspended, ..view })
}

/// Returns the forwards of the scripts that apply to the mailboxes of these domains. A domain
/// administrator cannot read the global script.
fn of_administrators(context: &AdminContext, domains: &BTreeSet<DomainId>) -> Vec<ForwardView> {
    let directory = &context.directory;
    let is_global_visible = context.caller.domain_scope.is_none() && !domains.is_empty();
    let global = is_global_visible.then(|| (Uuid::nil(), "*".to_owned()));
    let named =
        domains.iter().map(|id| (id.0, format!("@{}", account::domain_name(directory, *id))));
    let mut found = Vec::new();
    for (owner, from) in global.into_iter().chain(named) {
        for to in rules::forwards(&rules::admin_scripts(directory, owner)) {
            found.push(view(directory, &from, to, ForwardSource::AdministratorScript));
        }
    }
    found
}

/// Returns the addresses to which the mail flow rules of these scopes copy or redirect mail.
fn of_mail_flow_rules(context: &AdminContext, scopes: &[MailScope]) -> Vec<ForwardView> {
    let directory = &context.directory;
    let mut all = rules::mail_rules(directory).unwrap_or_default();
    all.retain(|rule| {
        context.caller.domain_scope.is_none()
            && !rule.disabled
            && rule.decision.has_address()
            && scopes.contains(&rule.scope.unwrap_or_default())
    });
    let addresses: BTreeSet<String> = all.into_iter().map(|rule| rule.address).collect();
    addresses.into_iter().map(|to| view(directory, "*", to, ForwardSource::MailFlowRule)).collect()
}
