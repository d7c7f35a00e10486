//! Makes the forwards of a script follow their accounts. The directory notes changed addresses
//! beside the script, and they are applied whenever it is read.
//!
//! Conditions are left alone: a rule that discards the mail for an old address must not begin to
//! discard the mail for the new one.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{
    StoredScript, UserRules, sieve_actions::redirect_address, sieve_syntax::replace_strings,
    user_rules::Action,
};

/// A [`StoredScript`] with the notes of the directory.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct AnnotatedScript {
    name: String,
    text: String,
    active: bool,
    /// The replacements for addresses in `text`, which are in lower case.
    moved_addresses: BTreeMap<String, String>,
}

impl From<AnnotatedScript> for StoredScript {
    fn from(script: AnnotatedScript) -> Self {
        let text = script.updated_text().unwrap_or(script.text);
        Self { name: script.name, text, active: script.active }
    }
}

impl AnnotatedScript {
    fn replacement(&self, to: &str) -> Option<String> {
        let find = |address: &str| self.moved_addresses.get(&address.to_lowercase()).cloned();
        find(to).or_else(|| find(&redirect_address(to).ok()?))
    }

    fn updated_text(&self) -> Option<String> {
        if self.moved_addresses.is_empty() {
            return None;
        }
        self.regenerate()
            .or_else(|| replace_strings(&self.text, "redirect", |to| self.replacement(to)).ok())
    }

    /// Updates a script of the rule editor so that the editor still recognises it.
    fn regenerate(&self) -> Option<String> {
        let mut rules = UserRules::from_script(&self.text)?;
        for action in rules.rules.iter_mut().flat_map(|rule| &mut rule.actions) {
            if let Action::Forward(to) = action
                && let Some(new) = self.replacement(to)
            {
                *to = new;
            }
        }
        rules.generate().ok()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::rules::user_rules::UserRule;

    fn read(text: &str) -> String {
        let stored = json!({"text": text, "moved_addresses": {"mary@x.test": "new@x.test"}});
        serde_json::from_value::<StoredScript>(stored).unwrap().text
    }

    #[test]
    fn only_redirects_change_in_a_handwritten_script() {
        let template = r#"# redirect "mary@x.test";
            if anyof (size :over 1K, address "to" ["mary@x.test"]) { REDIRECT :copy /* ü */ "TO"; }
            redirect "rosemary@x.test"; fileinto "mary@x.test";"#;
        for to in ["mary@x.test", "Mary <Mary@X.test>"] {
            assert_eq!(read(&template.replace("TO", to)), template.replace("TO", "new@x.test"));
        }
        let invalid = "redirect \"mary@x.test";
        assert_eq!(read(invalid), invalid);
    }

    #[test]
    fn generated_script_stays_editable() {
        let forward = |to: &str| {
            let rule =
                UserRule { actions: vec![Action::Forward(to.into())], ..UserRule::default() };
            UserRules { rules: vec![rule], ..UserRules::default() }.generate().unwrap()
        };
        assert_eq!(read(&forward("mary@x.test")), forward("new@x.test"));
    }
}
