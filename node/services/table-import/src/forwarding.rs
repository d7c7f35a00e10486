//! Converts the forwarding of an imported user to a mail rule, which the user can change later.

use posthouse_accounts::{
    AccountError, AdminContext,
    user_rules::{RuleEditor, store_rules},
};
use posthouse_directory::{Account, Directory, DomainId};
use posthouse_filter::rules::{self, UserRule, UserRules};
use posthouse_import::accounts::Forwarding;

/// The number of addresses to which delivery redirects one message.
const MAX_TARGETS: usize = 5;

pub(super) fn to_rules(forwarding: &Forwarding) -> UserRules {
    let rule = UserRule::forwarding(&forwarding.targets, forwarding.skips_mailbox);
    UserRules { rules: vec![rule], ..UserRules::default() }
}

/// Checks that a user of the domain may have the rule.
pub(super) fn check(
    directory: &Directory,
    domain: DomainId,
    forwarding: &Forwarding,
) -> Result<(), String> {
    let allow = directory.appearance(domain).allow;
    if !allow.rules() {
        return Err("the domain does not allow mail rules".into());
    }
    let external = forwarding.targets.iter().find(|to| rules::reaches_external(directory, to));
    if let Some(to) = external.filter(|_| !allow.forward_outside()) {
        return Err(format!("the domain does not allow rules to forward mail to {to}"));
    }
    if forwarding.targets.len() > MAX_TARGETS {
        return Err(format!("a rule can forward to at most {MAX_TARGETS} addresses: use a group"));
    }
    to_rules(forwarding).to_script().map(drop)
}

/// Replaces the rules of an account, with the rights of its owner.
pub(super) async fn store(
    context: &AdminContext,
    account: &Account,
    rules: UserRules,
) -> Result<(), AccountError> {
    let editor = (context.caller.actor.clone(), RuleEditor::Administrator);
    store_rules(&context.directory, &context.stores, editor, account, rules).await
}
