//! User rules and out-of-office replies, as entered in the web UI. They are stored as a Sieve
//! script, and can be read back only as long as the script has not been edited by hand.

use std::fmt::Write;

use posthouse_smtp_proto::Address;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Condition, ENV_INTERNAL, sieve_syntax::quote_string, vacation::alternative_entity};

/// The first line of a script that the web UI generated.
const GENERATED_MARKER: &str =
    "# Written by the pages of Posthouse. Whoever changes it by hand goes on by hand.";
/// The prefix of the second line. It is followed by a hash of the rest of the script and by the
/// rules as JSON.
const RULES_PREFIX: &str = "# rules 1 ";

/// An action that a rule applies to a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase", tag = "do", content = "with")]
#[schema(as = UserRuleAction)]
pub enum Action {
    /// Moves the message to this folder, which is created if necessary.
    Move(String),
    /// Copies the message to this folder.
    Copy(String),
    /// Marks the message as read.
    Read,
    /// Flags the message as important.
    Flag,
    /// Forwards a copy of the message to this address.
    Forward(String),
    /// Moves the message to the Trash folder.
    Delete,
}

/// A user's mail rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct UserRule {
    /// The id by which EWS clients know the rule. Keep it when you change the rule, and omit it in
    /// a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The display name of the rule.
    pub name: String,
    /// Whether the rule is skipped.
    pub disabled: bool,
    /// Whether one matching condition is enough. Otherwise all conditions must match.
    pub any: bool,
    /// The conditions. A rule without conditions matches every message.
    pub conditions: Vec<Condition>,
    /// The actions to apply.
    pub actions: Vec<Action>,
    /// Whether later rules are still evaluated after this one matches.
    pub go_on: bool,
    /// Whether the rule also applies to spam.
    pub even_junk: bool,
}

/// An out-of-office reply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct OutOfOffice {
    /// Whether the reply is sent.
    pub enabled: bool,
    /// The first day in UTC, such as `2026-12-24`. If empty, replies start immediately.
    pub from: String,
    /// The last day in UTC. If empty, replies continue until they are turned off.
    pub until: String,
    /// The exact start in RFC 3339 format, or an empty string to start immediately. It overrides
    /// `from`. If it is omitted, the stored time is kept as long as `from` is unchanged. The API
    /// returns it as `away_starts_at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_at: Option<String>,
    /// The exclusive end in RFC 3339 format, or an empty string for no end. It overrides `until`.
    /// If it is omitted, the stored time is kept as long as `until` is unchanged. The API returns
    /// it as `away_ends_at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<String>,
    /// The subject. If empty, the subject of the incoming message is used with a prefix.
    pub subject: String,
    /// The reply to internal senders.
    pub text: String,
    /// The HTML version of `text`. If it is omitted, the stored version is kept as long as `text`
    /// is unchanged. An empty string removes it. The API returns it as `away_html`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub html: Option<String>,
    /// The reply to external senders. If empty, they receive `text`.
    pub outside: String,
    /// The HTML version of `outside`, which only Exchange clients edit. If it is omitted, the stored
    /// version is kept as long as `outside` is unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(ignore)]
    pub outside_html: Option<String>,
    /// Whether only internal senders receive a reply.
    pub colleagues_only: bool,
}

/// A user's mail rules and out-of-office reply.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct UserRules {
    /// The rules, in evaluation order.
    pub rules: Vec<UserRule>,
    /// The out-of-office reply.
    pub away: OutOfOffice,
}

impl UserRules {
    /// Maximum number of rules.
    pub const MAX: usize = 200;

    /// Generates the script without compiling it.
    pub(super) fn generate(&self) -> Result<String, String> {
        if self.rules.len() > Self::MAX {
            return Err(format!("at most {} rules are allowed", Self::MAX));
        }
        self.away.check_html_size()?;
        let mut text = String::from(
            "require [\"fileinto\", \"copy\", \"mailbox\", \"imap4flags\", \"body\", \"date\", \"relational\", \
             \"special-use\", \"spamtest\", \"vacation\", \"environment\", \"comparator-i;ascii-numeric\"];\r\n",
        );
        if self.rules.iter().flat_map(|rule| &rule.conditions).any(Condition::tests_phrase) {
            text += "require \"regex\";\r\n";
        }
        if self.away.enabled {
            text += &self.away.to_sieve()?;
        }
        for rule in self.rules.iter().filter(|rule| !rule.disabled) {
            text += &rule.to_sieve()?;
        }
        let rules = serde_json::to_string(self).map_err(|error| error.to_string())?;
        Ok(format!("{GENERATED_MARKER}\r\n{RULES_PREFIX}{} {rules}\r\n{text}", hash(&text)))
    }

    /// Returns the rules from which a script was generated, or `None` if it was written or edited
    /// by hand.
    pub fn from_script(script: &str) -> Option<Self> {
        let rest = script.strip_prefix(GENERATED_MARKER)?.trim_start_matches(['\r', '\n']);
        let (line, text) = rest.strip_prefix(RULES_PREFIX)?.split_once('\n')?;
        let (stored_hash, rules) = line.trim_end().split_once(' ')?;
        (stored_hash == hash(text)).then(|| serde_json::from_str(rules).ok()).flatten()
    }
}

impl UserRules {
    /// Returns the addresses to which the enabled rules forward mail.
    pub fn forwarding_addresses(&self) -> Vec<String> {
        let rules = self.rules.iter().filter(|rule| !rule.disabled);
        rules.flat_map(UserRule::forwarding_addresses).collect()
    }
}

/// Hashes a script regardless of its line endings, which clients may change when they download the
/// script and upload it again.
fn hash(text: &str) -> String {
    let plain = text.replace("\r\n", "\n");
    blake3::hash(plain.trim_end().as_bytes()).to_hex().chars().take(32).collect()
}

impl UserRule {
    const FORWARDING: &str = "Forwarding";

    /// Returns the rule that forwards all mail of an imported user. A rule cannot discard mail, so
    /// mail that is only forwarded goes to the Trash folder.
    pub fn forwarding(targets: &[String], skips_mailbox: bool) -> Self {
        let mut actions: Vec<_> = targets.iter().cloned().map(Action::Forward).collect();
        actions.extend(skips_mailbox.then_some(Action::Delete));
        let name = Self::FORWARDING.to_owned();
        Self { name, actions, go_on: !skips_mailbox, ..Self::default() }
    }

    pub fn forwarding_addresses(&self) -> Vec<String> {
        let all = self.actions.iter().filter_map(|action| match action {
            Action::Forward(to) => Some(to.clone()),
            _ => None,
        });
        all.collect()
    }

    /// Returns whether this is a rule from [`Self::forwarding`], which may have been edited.
    pub fn is_forwarding(&self) -> bool {
        let forwards = self.actions.iter().any(|action| matches!(action, Action::Forward(_)));
        self.name == Self::FORWARDING && forwards
    }

    fn to_sieve(&self) -> Result<String, String> {
        let rule_error = |what: String| format!("the rule {:?}: {what}", self.name);
        if let Some(problem) = self.conditions.iter().find_map(Condition::validation_error) {
            return Err(rule_error(problem));
        }
        let envelope = ["sender", "recipient", "client", "attachment", "group"];
        if self.conditions.iter().any(|one| envelope.contains(&one.field.to_lowercase().as_str())) {
            return Err(rule_error(
                "user rules can test only the header, body and size of a message".to_owned(),
            ));
        }
        if self.conditions.iter().any(|one| one.how == super::MatchType::Regex) {
            return Err(rule_error("user rules cannot use regular expressions".to_owned()));
        }
        if self.actions.is_empty() {
            return Err(rule_error("at least one action is required".to_owned()));
        }
        let tests: Vec<String> = self.conditions.iter().map(Condition::to_sieve).collect();
        let test = match tests.as_slice() {
            [] => "true".to_owned(),
            [one] => one.clone(),
            all if self.any => format!("anyof ({})", all.join(", ")),
            all => format!("allof ({})", all.join(", ")),
        };
        let test = match self.even_junk {
            true => test,
            false => format!(
                "allof (not spamtest :value \"ge\" :comparator \"i;ascii-numeric\" \"10\", {test})"
            ),
        };
        let name: String = self.name.chars().filter(|c| !c.is_control()).collect();
        let mut text = format!("# {name}\r\nif {test} {{\r\n");
        // Flags are added first, because they apply only to the actions that follow.
        let flags = self.actions.iter().filter_map(|action| match action {
            Action::Read => Some("\\\\Seen"),
            Action::Flag => Some("\\\\Flagged"),
            _ => None,
        });
        for flag in flags {
            let _ = write!(text, "    addflag \"{flag}\";\r\n");
        }
        for action in &self.actions {
            let line = match action {
                Action::Move(folder) => {
                    format!("fileinto :create {}", quote_folder(folder).map_err(rule_error)?)
                }
                Action::Copy(folder) => {
                    format!("fileinto :copy :create {}", quote_folder(folder).map_err(rule_error)?)
                }
                Action::Forward(to) => {
                    format!("redirect :copy {}", quote_address(to).map_err(rule_error)?)
                }
                Action::Delete => "fileinto :specialuse \"\\\\Trash\" \"Trash\"".to_owned(),
                Action::Read | Action::Flag => continue,
            };
            let _ = write!(text, "    {line};\r\n");
        }
        if !self.go_on {
            text += "    stop;\r\n";
        }
        Ok(text + "}\r\n")
    }
}

fn quote_folder(name: &str) -> Result<String, String> {
    let name = name.trim();
    match name.is_empty() || name.chars().any(char::is_control) {
        true => Err("a folder name is required".to_owned()),
        false => Ok(quote_string(name)),
    }
}

fn quote_address(text: &str) -> Result<String, String> {
    let text = text.trim();
    match Address::parse_without_literal(text) {
        Some(_) => Ok(quote_string(text)),
        None => Err(format!("{text:?} is not a valid email address")),
    }
}

impl OutOfOffice {
    fn to_sieve(&self) -> Result<String, String> {
        if self.text.trim().is_empty() {
            return Err("the out-of-office reply needs a text".to_owned());
        }
        let mut tests = self.period_tests()?;
        // A `spamtest` value of 10 means that the message is definitely spam.
        tests.push("not spamtest :value \"ge\" :comparator \"i;ascii-numeric\" \"10\"".to_owned());
        let subject = match self.subject.trim() {
            "" => String::new(),
            subject => {
                format!(":subject {} ", quote_string(&subject.replace(char::is_control, " ")))
            }
        };
        let reply = |text: &str, html: &Option<String>| match html {
            Some(html) => {
                let entity = quote_string(&alternative_entity(text, html));
                format!("vacation :days 1 {subject}:mime {entity};")
            }
            None => format!("vacation :days 1 {subject}{};", quote_string(text)),
        };
        let inside = reply(&self.text, &self.html);
        let outside = match self.outside.trim().is_empty() {
            true => inside.clone(),
            false => reply(&self.outside, &self.outside_html),
        };
        let outside = match self.colleagues_only {
            true => String::new(),
            false => format!(" else {{\r\n        {outside}\r\n    }}"),
        };
        Ok(format!(
            "# Out of office\r\nif allof ({}) {{\r\n    if environment :is \"{ENV_INTERNAL}\" \"yes\" {{\r\n        {inside}\r\n    }}{outside}\r\n}}\r\n",
            tests.join(", ")
        ))
    }
}
