//! Finds the accounts on which mail flow rules and journaling depend.

use std::{collections::BTreeSet, sync::Arc};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::RuleTarget;
use posthouse_directory::{AccountId, AccountKind, DeliveryTarget, Directory, UnreadableDocument};
use posthouse_filter::rules::{MailRule, mail_rules};
use posthouse_mta::Journaling;

use crate::{Caller, HttpContext, Problem};

/// Lists the local accounts to which enabled mail flow rules or journaling send mail.
#[operation(GET "/mail-rules/targets", SeeAccounts, tag = "mail")]
async fn list_rule_targets(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<Vec<RuleTarget>>, Problem> {
    let directory = &context.directory;
    let Journaling { address, scopes } = Journaling::load(directory)?;
    let journal = (!scopes.is_empty()).then_some((address, None));
    let rules = sending_rules(directory)?.into_iter().map(|rule| (rule.address, Some(rule.name)));
    let is_visible =
        |id: &AccountId| directory.account(*id).is_some_and(|one| caller.can_see(one.domain));
    let mut targets = Vec::new();
    for (address, rule) in rules.chain(journal) {
        let target = |account: AccountId| RuleTarget {
            account: account.0,
            address: address.clone(),
            journaling: rule.is_none(),
            rule: rule.clone().filter(|_| caller.domain_scope().is_none()),
        };
        targets.extend(
            accounts_behind(directory, &address).into_iter().filter(is_visible).map(target),
        );
    }
    Ok(Json(targets))
}

fn sending_rules(directory: &Directory) -> Result<Vec<MailRule>, UnreadableDocument> {
    let mut rules = mail_rules(directory)?;
    rules.retain(|rule| !rule.disabled && rule.decision.has_address());
    Ok(rules)
}

/// Returns the owners of an address, the aliases of that name, and its only mailbox.
fn accounts_behind(directory: &Directory, address: &str) -> BTreeSet<AccountId> {
    let mut ids: BTreeSet<_> =
        directory.accounts_by_address(address).iter().map(|account| account.id).collect();
    if let Some((name, host)) = address.rsplit_once('@')
        && let Some(domain) = directory.domain_by_name(host)
    {
        let named = directory.entries_by_name(domain.id, name);
        let named = named.iter().filter_map(|entry| entry.account());
        ids.extend(named.filter(|one| matches!(one.kind, AccountKind::Alias(_))).map(|one| one.id));
    }
    if let [DeliveryTarget::Mailbox(only)] = directory.resolve(address).targets[..] {
        ids.insert(only);
    }
    ids
}
