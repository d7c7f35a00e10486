//! Rules of the administrator for mail from outside. The first that takes, sets aside or refuses ends the list; points go on.
//!
//! A rule that names a kind of attachment is about such files alone: it takes the place of the setting for them, and the message is judged as ever.

use std::collections::HashMap;

use posthouse_directory::{Change, Directory, Space};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{Condition, Seen};
use crate::attachments::Kind;

/// What a rule does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Decision {
    /// It is wanted, whatever else is said of it.
    #[default]
    Take,
    /// Into the folder for spam.
    Junk,
    /// Its sender is told that nobody gets it.
    Refuse,
    /// Only [`MailRule::points`].
    Rate,
}

/// A rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MailRule {
    /// For people.
    pub name: String,
    /// It is left out.
    pub disabled: bool,
    /// It is for attachments of what your users and devices send, not for mail from outside.
    pub sent: bool,
    /// One condition is enough; otherwise all must hold.
    pub any: bool,
    /// What must hold.
    pub conditions: Vec<Condition>,
    /// What is done then.
    pub decision: Decision,
    /// Points that are added to the rating, in tenths.
    pub points: i32,
}

/// Most rules.
pub const MAX_RULES: usize = 500;

/// What the rules say of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Own {
    /// The rule that decides, and how.
    pub decided: Option<(String, Decision)>,
    /// Rules that add points.
    pub rated: Vec<(String, i32)>,
}

impl MailRule {
    /// What is wrong with it, in words.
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
        // one more recipient neither gets round a rule nor shares in a favour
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

/// Of the groups that rules name and that have some of the people concerned: whether they have all of them.
type Groups = HashMap<String, bool>;

/// The rules for one message, with nothing left to ask the directory.
#[derive(Clone, Debug, Default)]
pub struct InUse {
    rules: Vec<MailRule>,
    groups: Groups,
}

impl InUse {
    /// Those for sent mail, or for mail from outside. `has` says of a group whether it has all the people concerned or some; `None`: nobody.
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

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Looks at a message.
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

    /// The first rule about a kind of file in this message.
    pub fn for_file(&self, seen: &Seen<'_>, kind: Kind) -> Option<&MailRule> {
        let mut rules = self.rules.iter();
        rules.find(|rule| rule.names(kind) && rule.holds(seen, &self.groups, Some(kind)))
    }
}

/// The rules of the administrator.
pub fn mail_rules(directory: &Directory) -> Vec<MailRule> {
    let text = directory.document(Space::MailRules, Uuid::nil().as_bytes());
    text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// The change that replaces them.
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
