//! Enforces a domain's policy on the Sieve scripts of its users. Out-of-office replies are always
//! allowed.

use posthouse_directory::{AccountId, DeliveryTarget, Directory, ListFunction, UserPermissions};

use super::{
    SieveAction, SieveResult, StoredScript, UserRule, UserRules, WEB_UI_SCRIPT,
    sieve_actions::redirect_address, sieve_syntax::Syntax,
};

fn domain_policy(directory: &Directory, user: AccountId) -> UserPermissions {
    let domain = directory.account(user).map(|account| account.domain);
    domain.map(|domain| directory.appearance(domain).allow).unwrap_or_default()
}

/// Returns whether an address is outside the local domains.
pub fn is_external(directory: &Directory, address: &str) -> bool {
    address.rsplit_once('@').is_none_or(|(_, host)| directory.domain_by_name(host.trim()).is_none())
}

/// Returns whether mail for an address can leave the local domains, directly or through an alias,
/// a group or a mailing list.
pub fn reaches_external(directory: &Directory, address: &str) -> bool {
    external_count(directory, address) > 0
}

/// Counts the external recipients of an address after expansion. A mailing list counts once,
/// because its posts have a limit of their own.
pub fn external_count(directory: &Directory, address: &str) -> u64 {
    let leaves = |address: &str| {
        is_external(directory, address)
            || directory.list_address(address).is_some_and(|to| to.function != ListFunction::Folder)
    };
    if leaves(address) {
        return 1;
    }
    let is_counted = |target: &&DeliveryTarget| matches!(target, DeliveryTarget::Remote(remote) if leaves(remote));
    directory.resolve(address).targets.iter().filter(is_counted).count() as u64
}

/// Returns the addresses through which the user's active script forwards mail externally, except
/// those that it computes.
pub fn external_forwards(directory: &Directory, stored: &[StoredScript]) -> Vec<String> {
    let mut addresses = forwards(stored);
    addresses.retain(|to| reaches_external(directory, to));
    addresses
}

/// Returns the addresses to which the active script can forward mail, except those that it
/// computes.
pub fn forwards(stored: &[StoredScript]) -> Vec<String> {
    let mut addresses: Vec<_> =
        running(stored).flat_map(|script| constant_redirects(&script.text)).collect();
    addresses.sort_unstable();
    addresses.dedup();
    addresses
}

/// Returns whether the active script can forward mail to an address that it computes.
pub fn computes_forward(stored: &[StoredScript]) -> bool {
    running(stored).any(|script| added_forwards(&[], &script.text).is_none())
}

/// Returns the active script, and the others if it can include them.
fn running(stored: &[StoredScript]) -> impl Iterator<Item = &StoredScript> {
    let has_include = stored.iter().filter(|script| script.active).any(|script| {
        Syntax::parse(&script.text).unwrap_or_default().calls().any(|call| call.name == "include")
    });
    stored.iter().filter(move |script| script.active || has_include)
}

/// Returns the reason why the user may not store this script, so that the error is reported at
/// once. Existing rules may remain, and are restricted when they run: see
/// [`SieveResult::apply_policy`].
pub fn policy_violation(
    directory: &Directory,
    user: AccountId,
    stored: &[StoredScript],
    script: &str,
) -> Option<String> {
    const NO_RULES: &str = "your administrator has disabled mail rules";
    let allow = domain_policy(directory, user);
    if !allow.rules() {
        let before = stored.iter().find(|script| script.name == WEB_UI_SCRIPT);
        let before = before.and_then(|script| UserRules::from_script(&script.text));
        let before = before.unwrap_or_default().rules;
        let submitted = UserRules::from_script(script);
        if submitted.is_none_or(|new| new.rules.iter().any(|rule| !before.contains(rule))) {
            return Some(NO_RULES.to_owned());
        }
    }
    if allow.forward_outside() {
        return None;
    }
    let existing: Vec<_> = stored.iter().flat_map(|one| constant_redirects(&one.text)).collect();
    let is_refused = |to: &String| !existing.contains(to) && reaches_external(directory, to);
    let to = constant_redirects(script).into_iter().find(is_refused)?;
    Some(format!(
        "your administrator does not allow rules to forward mail to external addresses, such as \
         {to}"
    ))
}

/// Returns the addresses to which `script` can forward other mail than the `stored` scripts do, or
/// `None` if it computes an address. Any edit of a hand-written script can widen its forwards.
pub fn added_forwards(stored: &[StoredScript], script: &str) -> Option<Vec<String>> {
    let syntax = Syntax::parse(script).ok()?;
    let redirects = syntax.calls().filter(|call| call.name == "redirect");
    if redirects.flat_map(|call| call.positional(0)).any(|to| !syntax.is_constant(to)) {
        return None;
    }
    // Clients may change the line endings of a script that they download and upload again.
    let is_same = |text: &str| text.trim_end().lines().eq(script.trim_end().lines());
    if stored.iter().any(|one| is_same(&one.text)) {
        return Some(Vec::new());
    }
    // An uploaded script can look generated, and do more than its rules say.
    let is_genuine = |rules: &UserRules| rules.generate().is_ok_and(|text| is_same(&text));
    let Some(mut new) = UserRules::from_script(script).filter(is_genuine) else {
        return Some(constant_redirects(script));
    };
    let unnamed = |rule: &UserRule| UserRule { id: None, name: String::new(), ..rule.clone() };
    let existing = stored.iter().filter_map(|one| UserRules::from_script(&one.text));
    let existing: Vec<_> = existing.flat_map(|all| all.rules).map(|rule| unnamed(&rule)).collect();
    new.rules.retain(|rule| !existing.contains(&unnamed(rule)));
    let mut added = constant_redirects(script);
    let changed = new.forwarding_addresses();
    added.retain(|to| changed.iter().any(|one| redirect_address(one).is_ok_and(|one| one == *to)));
    Some(added)
}

/// Returns the addresses to which a script can redirect mail, except those that it computes.
fn constant_redirects(script: &str) -> Vec<String> {
    let syntax = Syntax::parse(script).unwrap_or_default();
    let redirects = syntax.calls().filter(|call| call.name == "redirect");
    let texts = redirects.flat_map(|call| call.positional(0)).filter(|to| syntax.is_constant(to));
    let mut all: Vec<String> = texts.filter_map(|to| redirect_address(to).ok()).collect();
    // An uploaded script can carry editor rules that its text lacks until it is generated again.
    let rules = UserRules::from_script(script).unwrap_or_default();
    for to in rules.forwarding_addresses().iter().filter_map(|to| redirect_address(to).ok()) {
        if !all.contains(&to) {
            all.push(to);
        }
    }
    all
}

impl SieveResult {
    /// Removes the actions that the policy forbids in a user's script, and keeps the message
    /// instead.
    pub fn apply_policy(&mut self, directory: &Directory, user: AccountId) {
        let (allow, original_count) = (domain_policy(directory, user), self.actions.len());
        self.actions.retain(|action| match action {
            SieveAction::Vacation { .. } => true,
            SieveAction::Redirect(to)
                if !allow.forward_outside() && reaches_external(directory, to) =>
            {
                false
            }
            _ => allow.rules(),
        });
        if !allow.rules() {
            self.warnings.clear();
        }
        if self.actions.len() < original_count || !allow.rules() {
            self.keep_unless_stored();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_redirects_are_found_in_all_branches() {
        let script = r#"require ["variables", "copy"]; # redirect "comment@x.test";
            if false { redirect :copy "A <a@X.test>"; } else { redirect "${name}@x.test"; }"#;
        assert_eq!(constant_redirects(script), ["a@x.test"]);
    }
}
