//! Configured mail handling: allow and block lists, administrator mail rules, and user rules in
//! Sieve.

mod allow_block_lists;
mod attachment_rules;
mod condition;
mod folders;
mod mail_rules;
mod moved_addresses;
mod out_of_office;
mod policy;
mod reply_period;
mod script_store;
pub mod sending_lock;
mod sieve_actions;
mod sieve_interpreter;
pub mod sieve_syntax;
#[cfg(test)]
mod tests;
mod user_rules;
mod vacation;

use posthouse_directory::{Directory, network_group_names};
use uuid::Uuid;

pub use allow_block_lists::{
    ListMatch, SenderIdentity, SenderList, resolved_sender_list, sender_list, set_sender_list,
};
pub use attachment_rules::AttachmentRules;
pub use condition::{Condition, MatchType, RuleInput};
pub use folders::{FileIntoTarget, find_folder, follow_folder_rename, parse_special_use};
pub use mail_rules::{
    ActiveMailRules, Decision, MAX_RULES, MailRule, MailRuleResult, MailScope, MemberRule,
    mail_rules, set_mail_rules,
};
pub use out_of_office::{OutOfOfficeError, out_of_office, set_out_of_office};
pub use policy::{
    added_forwards, computes_forward, external_count, external_forwards, forwards, is_external,
    policy_violation, reaches_external,
};
pub use script_store::{
    MAX_SCRIPTS, StoredScript, WEB_UI_SCRIPT, activate_script, active_script, admin_scripts,
    has_rules, user_scripts,
};
pub use sieve_actions::{DuplicateId, SieveAction, SieveHost, SieveInput, SieveResult};
pub use sieve_interpreter::{MAX_SCRIPT_SIZE, SieveScript, extensions};
pub use user_rules::{Action, OutOfOffice, UserRule, UserRules};

/// The environment item (RFC 5183) that is "yes" or "no" according to [`SieveInput::is_internal`].
const ENV_INTERNAL: &str = "vnd.posthouse.internal";

/// Describes the rules and sender lists that refer to a network group. The group cannot be deleted
/// while there are any. Per-user lists and unreadable documents are not counted.
pub fn network_group_references(directory: &Directory, name: &str) -> Vec<String> {
    let name = name.to_lowercase();
    let names = |list: &String| {
        network_group_names(list).is_ok_and(|all| all.iter().any(|one| one.to_lowercase() == name))
    };
    let mut rules = mail_rules(directory).unwrap_or_default();
    rules.retain(|rule| {
        rule.conditions.iter().any(|one| one.tests_field("client") && names(&one.text))
    });
    let domains = directory.domains();
    let owners = domains.iter().map(|domain| domain.id.0).chain([Uuid::nil()]);
    let mut lists = owners.filter_map(|owner| sender_list(directory, owner).ok());
    let is_listed = lists.any(|list| list.allow.iter().chain(&list.block).any(names));
    let rules = rules.into_iter().map(|rule| format!("the mail rule {:?}", rule.name));
    rules.chain(is_listed.then(|| "an allow or block list".to_owned())).collect()
}
