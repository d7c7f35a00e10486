//! Enforces a domain's policy on the Sieve scripts of its users. Out-of-office replies are always
//! allowed.

use posthouse_directory::{AccountId, Allow, Directory};

use super::{Act, PAGES, Ruled, UserRules, scripts};

fn allowed(directory: &Directory, user: AccountId) -> Allow {
    let domain = directory.account(user).map(|account| account.domain);
    domain.map(|domain| directory.appearance(domain).allow).unwrap_or_default()
}

fn is_outside(directory: &Directory, address: &str) -> bool {
    address.rsplit_once('@').is_none_or(|(_, host)| directory.domain_named(host.trim()).is_none())
}

/// Returns the reason why the user may not store this script, so that the error is reported at
/// once. Existing rules may remain, and are restricted when they run: see
/// [`SieveResult::apply_policy`].
pub fn forbidden(directory: &Directory, user: AccountId, script: &str) -> Option<String> {
    const NO_RULES: &str = "your administrator has turned mail rules off";
    let allow = allowed(directory, user);
    // The forwarding targets of a hand-written script are known only when it runs.
    let Some(wanted) = UserRules::read(script) else {
        return (!allow.rules()).then(|| NO_RULES.to_owned());
    };
    let written = scripts(directory, user.0).into_iter().find(|script| script.name == PAGES);
    let before = written.and_then(|script| UserRules::read(&script.text)).unwrap_or_default();
    if !allow.rules() && wanted.rules.iter().any(|rule| !before.rules.contains(rule)) {
        return Some(NO_RULES.to_owned());
    }
    let known = before.forwards();
    let is_refused = |to: &String| !known.contains(to) && is_outside(directory, to);
    let to = wanted.forwards().into_iter().find(is_refused).filter(|_| !allow.forward_outside())?;
    Some(format!(
        "your administrator does not let rules pass mail on to addresses outside, such as {to}"
    ))
}

impl Ruled {
    /// Removes the actions that the policy forbids in a user's script, and keeps the message
    /// instead.
    pub fn curb(&mut self, directory: &Directory, user: AccountId) {
        let (allow, wanted) = (allowed(directory, user), self.acts.len());
        self.acts.retain(|act| match act {
            Act::Answer { .. } => true,
            Act::Forward(to) if !allow.forward_outside() && is_outside(directory, to) => false,
            _ => allow.rules(),
        });
        let is_kept =
            self.acts.iter().any(|act| matches!(act, Act::Keep { .. } | Act::File { .. }));
        if !is_kept && (self.acts.len() < wanted || !allow.rules()) {
            self.acts.push(Act::Keep { flags: Vec::new() });
        }
    }
}
