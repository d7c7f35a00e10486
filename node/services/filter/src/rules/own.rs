//! Administrator rules for inbound mail. Evaluation stops at the first rule that accepts, junks or
//! rejects the message, and continues after rules that only add points.
//!
//! A rule that names an attachment class applies only to such files. It overrides the setting for
//! that class, and the message is otherwise filtered as usual.

use std::collections::HashMap;

use posthouse_directory::{Change, Directory, Space};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{Condition, Seen};
use crate::attachments::Kind;

/// The action of a mail rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Decision {
    /// Accepts the message, whatever its spam score.
    #[default]
    Take,
    /// Delivers the message to the Junk folder.
    Junk,
    /// Rejects the message, so that the sender is notified that it was not delivered.
    Refuse,
    /// Only adds `points` to the spam score.
    Rate,
}

/// An administrator's mail rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MailRule {
    /// The display name of the rule.
    pub name: String,
    /// Whether the rule is skipped.
    pub disabled: bool,
    /// Whether the rule applies to attachments that your users and devices send, instead of to
    /// inbound mail.
    pub sent: bool,
    /// Whether one matching condition is enough. Otherwise all conditions must match.
    pub any: bool,
    /// The conditions.
    pub conditions: Vec<Condition>,
    /// The action to take when the rule matches.
    pub decision: Decision,
    /// The amount that is added to the spam score, in tenths of a point.
    pub points: i32,
}

/// Maximum number of rules.
pub const MAX_RULES: usize = 500;

/// The result of evaluating the mail rules for a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Own {
    /// The name and action of the rule that stopped the evaluation.
    pub decided: Option<(String, Decision)>,
    /// The name and points of each matching rule that adds to the score.
    pub rated: Vec<(String, i32)>,
}

impl MailRule {
    /// Returns an error message if the rule is invalid.
    pub fn problem(&self) -> Option<String> {
        if self.name.trim().is_empty() || self.name.chars().any(char::is_control) {
            return Some("a rule needs a name of one line".to_owned());
        }
        if self.conditions.is_empty() {
            return Some(format!("the rule {:?} has no condition", self.name));
        }
        if self.sent && !self.is_for_files() {
            return Some(format!(
                "the rule {:?} is for sent mail, and names no attachment",
                self.name
            ));
        }
        let only_files = self.conditions.iter().all(|condition| condition.is_about("attachment"));
        if self.any && self.is_for_files() && !only_files {
            return Some(format!(
                "the rule {:?} names an attachment and something else: all of its conditions must hold",
                self.name
            ));
        }
        let problem = self.conditions.iter().find_map(Condition::problem);
        problem.map(|problem| format!("the rule {:?}: {problem}", self.name))
    }

    fn is_for_files(&self) -> bool {
        self.conditions.iter().any(|condition| condition.is_about("attachment"))
    }

    fn names(&self, kind: Kind) -> bool {
        let mut all = self.conditions.iter();
        all.any(|one| one.is_about("attachment") && Kind::named(&one.text) == Some(kind))
    }

    fn holds(&self, seen: &Seen<'_>, groups: &Groups, file: Option<Kind>) -> bool {
        let mut all = self.conditions.iter();
        // A lenient rule needs all users concerned to be in the group, and a strict rule needs only
        // one. An additional recipient therefore neither evades a restriction nor shares an
        // exemption.
        let is_favour = match self.decision {
            Decision::Take => true,
            Decision::Rate => file.is_some() || self.points < 0,
            Decision::Junk | Decision::Refuse => false,
        };
        let holds = |condition: &Condition| match condition {
            _ if condition.is_about("attachment") => Kind::named(&condition.text) == file,
            _ if condition.is_about("group") => {
                groups.get(&condition.text).is_some_and(|all| *all || !is_favour)
            }
            _ => seen.holds(condition),
        };
        !self.disabled
            && !self.conditions.is_empty()
            && if self.any { all.any(holds) } else { all.all(holds) }
    }
}

/// For each group that a rule names and that contains at least one of the users concerned, whether
/// it contains all of them.
type Groups = HashMap<String, bool>;

/// The rules for one message, with all directory lookups already resolved.
#[derive(Clone, Debug, Default)]
pub struct InUse {
    rules: Vec<MailRule>,
    groups: Groups,
}

impl InUse {
    /// Loads the rules for outbound mail if `sent` is true, and otherwise those for inbound mail.
    /// `membership` returns whether a group contains all of the users concerned or only some, and
    /// `None` if it contains none.
    pub fn of(directory: &Directory, sent: bool, has: impl Fn(&str) -> Option<bool>) -> Self {
        let mut rules = mail_rules(directory);
        rules.retain(|rule| rule.sent == sent && !rule.disabled);
        let mut groups = Groups::new();
        for condition in rules.iter_mut().flat_map(|rule| &mut rule.conditions) {
            if condition.is_about("client") {
                condition.text = directory.without_names(&condition.text);
            } else if condition.is_about("group") {
                groups.extend(has(condition.text.trim()).map(|all| (condition.text.clone(), all)));
            }
        }
        Self { rules, groups }
    }

    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Evaluates all rules except the attachment rules.
    pub fn look(&self, seen: &Seen<'_>) -> Own {
        let mut own = Own::default();
        let holds = |rule: &&MailRule| !rule.is_for_files() && rule.holds(seen, &self.groups, None);
        for rule in self.rules.iter().filter(holds) {
            if rule.decision != Decision::Rate {
                own.decided = Some((rule.name.clone(), rule.decision));
                return own;
            }
            own.rated.push((rule.name.clone(), rule.points));
        }
        own
    }

    /// Returns the first matching rule for an attachment of this class.
    pub fn for_file(&self, seen: &Seen<'_>, kind: Kind) -> Option<&MailRule> {
        let mut rules = self.rules.iter();
        rules.find(|rule| rule.names(kind) && rule.holds(seen, &self.groups, Some(kind)))
    }
}

/// Returns the administrator's mail rules.
pub fn mail_rules(directory: &Directory) -> Vec<MailRule> {
    let text = directory.document(Space::MailRules, Uuid::nil().as_bytes());
    text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// Returns the directory change that replaces the mail rules.
pub fn set_mail_rules(rules: &[MailRule]) -> Change {
    let value = serde_json::to_string(rules).ok().filter(|_| !rules.is_empty());
    Change::PutDocument { space: Space::MailRules, key: Uuid::nil().as_bytes().to_vec(), value }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::How;

    #[test]
    fn a_rule_about_one_kind_of_file_says_nothing_of_others() {
        let is = |field: &str, text: &str| Condition {
            field: field.into(),
            how: How::Is,
            text: text.into(),
        };
        let conditions = vec![is("attachment", "macros"), is("subject", "x")];
        let all = MailRule { name: "r".into(), conditions, ..MailRule::default() };
        let any = MailRule { any: true, ..all.clone() };
        assert_eq!(all.problem(), None);
        assert!(any.problem().is_some());
        let seen = Seen::new(b"Subject: x\r\n\r\nx\r\n", [192, 0, 2, 1].into(), "", &[]);
        let rules = InUse { rules: vec![any], ..InUse::default() };
        assert!(rules.for_file(&seen, Kind::Macros).is_some());
        assert!(rules.for_file(&seen, Kind::Program).is_none());
    }

    #[test]
    fn the_first_rule_that_decides_ends_the_list() {
        let rule = |name: &str, text: &str, decision, points| MailRule {
            name: name.into(),
            conditions: vec![Condition {
                field: "subject".into(),
                how: How::Contains,
                text: text.into(),
            }],
            decision,
            points,
            ..MailRule::default()
        };
        let rules = [
            rule("offers", "offer", Decision::Rate, 25),
            MailRule { disabled: true, ..rule("off", "offer", Decision::Refuse, 0) },
            rule("ours", "offer 42", Decision::Take, 0),
            rule("no offers", "offer", Decision::Junk, 0),
        ];
        for (subject, decided, rated) in [
            ("Hello", None, 0),
            ("Offer 42", Some(("ours".to_owned(), Decision::Take)), 1),
            ("Offer 43", Some(("no offers".to_owned(), Decision::Junk)), 1),
        ] {
            let message = format!("Subject: {subject}\r\n\r\nx\r\n");
            let seen = Seen::new(message.as_bytes(), [192, 0, 2, 1].into(), "", &[]);
            let own = InUse { rules: rules.to_vec(), ..InUse::default() }.look(&seen);
            assert_eq!((own.decided, own.rated.len()), (decided, rated), "{subject}");
        }
        assert!(MailRule::default().problem().is_some());
        assert!(MailRule { name: "x".into(), ..MailRule::default() }.problem().is_some());
    }
}
