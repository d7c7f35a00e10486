//! Configured mail handling: allow and block lists, administrator mail rules, and user rules in
//! Sieve.

mod allowed;
mod answer;
mod condition;
mod forms;
mod own;
mod script;
mod senders;
pub mod sending;
mod stored;
mod strings;
#[cfg(test)]
mod tests;

use posthouse_directory::{Directory, network_names};
use uuid::Uuid;

pub use allowed::forbidden;
pub use condition::{Condition, How, Seen};
pub use forms::{Action, Away, UserRule, UserRules};
pub use own::{Decision, InUse, MAX_RULES, MailRule, Own, mail_rules, set_mail_rules};
pub use script::{Act, Answers, FolderNamed, MAX_SCRIPT, Mail, Ruled, Script, extensions};
pub use senders::{Listed, SenderList, Who, sender_list, senders_in_use, set_sender_list};
pub use stored::{MAX_SCRIPTS, PAGES, Stored, has_rules, script_in_use, scripts, use_script};

/// Describes the rules and sender lists that refer to a network group. The group cannot be deleted
/// while there are any. Per-user lists are not counted.
pub fn uses_of_networks(directory: &Directory, name: &str) -> Vec<String> {
    let name = name.to_lowercase();
    let names = |list: &String| {
        network_names(list).is_ok_and(|all| all.iter().any(|one| one.to_lowercase() == name))
    };
    let mut rules = mail_rules(directory);
    rules.retain(|rule| {
        rule.conditions.iter().any(|one| one.is_about("client") && names(&one.text))
    });
    let domains = directory.domains();
    let owners = domains.iter().map(|domain| domain.id.0).chain([Uuid::nil()]);
    let mut lists = owners.map(|owner| sender_list(directory, owner));
    let is_listed = lists.any(|list| list.allow.iter().chain(&list.block).any(names));
    let rules = rules.into_iter().map(|rule| format!("the mail rule {:?}", rule.name));
    rules.chain(is_listed.then(|| "a list of senders".to_owned())).collect()
}
