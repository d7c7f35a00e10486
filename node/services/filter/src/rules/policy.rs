//! Enforces a domain's policy on the Sieve scripts of its users. Out-of-office replies are always
//! allowed.

use posthouse_directory::{AccountId, Directory, UserPermissions};

use super::{SieveAction, SieveResult, UserRules, WEB_UI_SCRIPT, scripts};

fn domain_policy(directory: &Directory, user: AccountId) -> UserPermissions {
    let domain = directory.account(user).map(|account| account.domain);
    domain.map(|domain| directory.appearance(domain).allow).unwrap_or_default()
}

fn is_external(directory: &Directory, address: &str) -> bool {
    address.rsplit_once('@').is_none_or(|(_, host)| directory.domain_by_name(host.trim()).is_none())
}

/// Returns the reason why the user may not store this script, so that the error is reported at
/// once. Existing rules may remain, and are restricted when they run: see
/// [`SieveResult::apply_policy`].
pub fn policy_violation(directory: &Directory, user: AccountId, script: &str) -> Option<String> {
    const NO_RULES: &str = "your administrator has disabled mail rules";
    let allow = domain_policy(directory, user);
    // The forwarding targets of a hand-written script are known only when it runs.
    let Some(submitted) = UserRules::from_script(script) else {
        return (!allow.rules()).then(|| NO_RULES.to_owned());
    };
    let stored = scripts(directory, user.0).into_iter().find(|script| script.name == WEB_UI_SCRIPT);
    let before = stored.and_then(|script| UserRules::from_script(&script.text)).unwrap_or_default();
    if !allow.rules() && submitted.rules.iter().any(|rule| !before.rules.contains(rule)) {
        return Some(NO_RULES.to_owned());
    }
    let existing = before.forwarding_addresses();
    let is_refused = |to: &String| !existing.contains(to) && is_external(directory, to);
    let to = submitted
        .forwarding_addresses()
        .into_iter()
        .find(is_refused)
        .filter(|_| !allow.forward_outside())?;
    Some(format!(
        "your administrator does not allow rules to forward mail to external addresses, such as \
         {to}"
    ))
}

impl SieveResult {
    /// Removes the actions that the policy forbids in a user's script, and keeps the message
    /// instead.
    pub fn apply_policy(&mut self, directory: &Directory, user: AccountId) {
        let (allow, original_count) = (domain_policy(directory, user), self.actions.len());
        self.actions.retain(|action| match action {
            SieveAction::Vacation { .. } => true,
            SieveAction::Redirect(to) if !allow.forward_outside() && is_external(directory, to) => {
                false
            }
            _ => allow.rules(),
        });
        let is_kept = self.actions.iter().any(|action| {
            matches!(action, SieveAction::Keep { .. } | SieveAction::FileInto { .. })
        });
        if !is_kept && (self.actions.len() < original_count || !allow.rules()) {
            self.actions.push(SieveAction::Keep { flags: Vec::new() });
        }
    }
}
