//! The ids of rules. A rule stores its id from the first time that EWS saves the rules.

use posthouse_filter::rules::UserRule;

/// The number of hexadecimal digits in an id.
const LENGTH: usize = 16;

fn hashed(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex().chars().take(LENGTH).collect()
}

/// Returns the id for a new rule.
pub(super) fn from_random(number: u128) -> String {
    hashed(&number.to_be_bytes())
}

/// Returns a distinct id for each rule. A stored id can come from the API, so it counts only if it
/// is well formed and no earlier rule has it.
pub(super) fn of(rules: &[UserRule]) -> Vec<String> {
    let id = |(index, rule): (usize, &UserRule)| {
        let is_copy = rules.iter().take(index).any(|other| other.id == rule.id);
        let is_valid =
            |id: &String| id.len() == LENGTH && id.chars().all(|c| c.is_ascii_hexdigit());
        let stored = rule.id.clone().filter(|id| is_valid(id) && !is_copy);
        stored.unwrap_or_else(|| derived(rules, index, rule))
    };
    rules.iter().enumerate().map(id).collect()
}

/// Derives an id from the name. If that is ambiguous, the content is added, so that an outdated id
/// never names a different rule.
fn derived(rules: &[UserRule], index: usize, rule: &UserRule) -> String {
    let id = |content: Option<(&UserRule, usize)>| {
        hashed(&serde_json::to_vec(&(&rule.name, content)).unwrap_or_default())
    };
    let is_taken = |id: &String| rules.iter().any(|other| other.id.as_ref() == Some(id));
    let by_name = id(None);
    if rules.iter().filter(|other| other.name == rule.name).count() == 1 && !is_taken(&by_name) {
        return by_name;
    }
    let copies = rules.iter().take(index).filter(|other| *other == rule).count();
    // Each copy skips the ids of the copies before it, and those that changed rules have kept.
    let free = (0..=rules.len()).map(|number| id(Some((rule, number))));
    free.filter(|id| !is_taken(id)).nth(copies).unwrap_or_default()
}
