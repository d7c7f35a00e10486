//! The administrator's mail flow rules. Evaluation stops at the first rule that accepts, junks,
//! holds or rejects the message, and continues after rules that add points, copy or redirect.
//!
//! The filter evaluates the rules that contribute to its verdict. If such a rule has a condition on
//! the class, name or media type of an attachment, it applies only to the matching files. All other
//! rules are routing rules, which the MTA applies to the whole message.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{Change, Directory, Document, DocumentSpace, UnreadableDocument};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{AttachmentRules, Condition, RuleInput};
use crate::attachments::{Attachment, AttachmentKind};

/// A class of mail, by the way in which it arrived and by its recipients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MailScope {
    /// Mail from external senders.
    #[default]
    Inbound,
    /// Mail from local users and devices for external recipients.
    Outbound,
    /// Mail from local users and devices for local recipients.
    Internal,
}

/// The action of a mail rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = MailRuleAction)]
pub enum Decision {
    /// Accepts the message, whatever its spam score.
    #[default]
    #[serde(rename = "take")]
    Accept,
    /// Delivers the message to the Junk folder.
    Junk,
    /// Rejects the message, so that the sender is notified that it was not delivered.
    #[serde(rename = "refuse")]
    Reject,
    /// Only adds `points` to the spam score.
    #[serde(rename = "rate")]
    Score,
    /// Holds the message in the quarantine.
    Hold,
    /// Replaces the matching attachment with a notice. Requires an attachment condition.
    Remove,
    /// Sends a copy to `address`, without the sender's knowledge.
    Copy,
    /// Delivers the message to `address` instead of to its recipients in the rule's scope.
    Redirect,
}

impl Decision {
    /// Returns whether the action sends the message to the rule's address.
    pub const fn has_address(self) -> bool {
        matches!(self, Self::Copy | Self::Redirect)
    }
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
    /// The mail to which the rule applies. The default is inbound mail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<MailScope>,
    /// The address for the actions `copy` and `redirect`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub address: String,
}

/// A rule that rejects or redirects inbound mail only for some members of a group or an alias.
#[derive(Clone, Debug)]
pub struct MemberRule {
    pub rule: MailRule,
    /// The addresses of these members, in lower case.
    pub members: HashSet<String>,
}

impl MemberRule {
    /// Returns the candidates that single out any of the input's members.
    pub fn among(candidates: Vec<&MailRule>, input: &RuleInput<'_>) -> Vec<Self> {
        let single_out = |rule: &MailRule| {
            let members = rule.singled_out(input);
            (!members.is_empty()).then(|| Self { rule: rule.clone(), members })
        };
        candidates.into_iter().filter_map(single_out).collect()
    }
}

/// How a `recipient` condition that the envelope does not meet regards the members behind it.
#[derive(Clone, Copy)]
enum Members {
    Ignored,
    Tested,
    /// A member is assumed to meet the condition.
    Assumed,
}

/// Maximum number of rules.
pub const MAX_RULES: usize = 500;

/// The result of evaluating the mail rules for a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MailRuleResult {
    /// The name and action of the rule that stopped the evaluation.
    pub decided: Option<(String, Decision)>,
    /// The name and points of each matching rule that adds to the score.
    pub scores: Vec<(String, i32)>,
}

impl MailRuleResult {
    /// Returns the names of all rules that matched.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        let scored = self.scores.iter().map(|(name, _)| name);
        scored.chain(self.decided.iter().map(|(name, _)| name))
    }
}

impl MailRule {
    /// Identifies the rule by its name, which it does not disclose.
    pub fn id(&self) -> u64 {
        let mut bytes = [0; 8];
        blake3::Hasher::new().update(self.name.as_bytes()).finalize_xof().fill(&mut bytes);
        u64::from_be_bytes(bytes)
    }

    /// Returns an error message if the rule is invalid.
    pub fn validation_error(&self) -> Option<String> {
        if self.name.trim().is_empty() || self.name.chars().any(char::is_control) {
            return Some("the rule name must be a single line and must not be empty".to_owned());
        }
        if self.conditions.is_empty() {
            return Some(format!("the rule {:?} has no condition", self.name));
        }
        if self.sent && !self.is_attachment_rule() {
            return Some(format!(
                "the rule {:?} applies to sent mail, so it needs an attachment condition",
                self.name
            ));
        }
        if self.decision == Decision::Remove && !self.is_attachment_rule() {
            return Some(format!(
                "the rule {:?} removes attachments, so it needs an attachment condition",
                self.name
            ));
        }
        if self.sent && matches!(self.decision, Decision::Hold | Decision::Remove) {
            return Some(format!(
                "the rule {:?} applies to sent mail, so it cannot hold mail or remove attachments",
                self.name
            ));
        }
        if let Some(problem) = self.routing_error() {
            return Some(format!("the rule {:?} {problem}", self.name));
        }
        let only_attachments = self.conditions.iter().all(Condition::tests_file);
        if self.any && self.is_attachment_rule() && !only_attachments {
            return Some(format!(
                "the rule {:?} combines an attachment condition with other conditions, so it \
                 must require all conditions to match",
                self.name
            ));
        }
        let problem = self.conditions.iter().find_map(Condition::validation_error);
        problem.map(|problem| format!("the rule {:?}: {problem}", self.name))
    }

    fn routing_error(&self) -> Option<&'static str> {
        match self.decision {
            decision if decision.has_address() == self.address.is_empty() => {
                Some("must have an address if, and only if, it copies or redirects mail")
            }
            _ if self.sent && self.is_routing_rule() => {
                Some("has a scope, or copies or redirects mail, so it cannot have the option sent")
            }
            _ if self.is_inbound() => None,
            Decision::Junk | Decision::Score | Decision::Remove => Some(
                "is not for inbound mail, so it can only accept, hold, reject, copy or redirect",
            ),
            Decision::Accept if self.is_attachment_rule() => {
                Some("accepts the whole message, so it cannot have an attachment condition")
            }
            _ => None,
        }
    }

    /// Returns whether the scope is inbound mail, explicitly or by default.
    pub fn is_inbound(&self) -> bool {
        self.scope.unwrap_or_default() == MailScope::Inbound
    }

    fn is_routing_rule(&self) -> bool {
        !self.is_inbound() || self.decision.has_address()
    }

    fn is_attachment_rule(&self) -> bool {
        self.conditions.iter().any(Condition::tests_file)
    }

    /// Returns whether the action spares the other members of a group. All other actions concern
    /// the one message that they share.
    fn can_single_out_members(&self) -> bool {
        let is_per_member = match self.decision {
            Decision::Reject => !self.is_attachment_rule(),
            decision => decision == Decision::Redirect,
        };
        is_per_member && self.is_inbound() && self.conditions.iter().any(Condition::tests_members)
    }

    /// Returns the members who meet the `recipient` conditions that the envelope does not meet.
    fn singled_out(&self, input: &RuleInput<'_>) -> HashSet<String> {
        let unmet =
            self.conditions.iter().filter(|one| one.tests_members() && !input.satisfies(one));
        let members = unmet
            .map(|condition| input.members_meeting(condition))
            .reduce(|all, next| if self.any { &all | &next } else { &all & &next });
        members.into_iter().flatten().cloned().collect()
    }

    /// Returns whether the rule has no condition on files, or one of these files meets them.
    fn matches_files(&self, files: &[Attachment]) -> bool {
        if !self.is_attachment_rule() {
            return true;
        }
        let tests = AttachmentRules::new(std::iter::once(self));
        files.iter().any(|file| tests.for_name_or_type(file).or(tests.for_kind(file)).is_some())
    }

    pub(super) fn covers_kind(&self, kind: AttachmentKind) -> bool {
        let mut all = self.conditions.iter();
        all.any(|one| {
            one.tests_field("attachment") && AttachmentKind::from_name(&one.text) == Some(kind)
        })
    }

    /// Returns whether the rule applies to the message for all its recipients.
    fn matches(&self, input: &RuleInput<'_>, groups: &GroupMatches) -> bool {
        let members =
            if self.can_single_out_members() { Members::Ignored } else { Members::Tested };
        self.meets_conditions(input, groups, members)
    }

    /// Evaluates the conditions on the message. Conditions on files count as met, because
    /// [`AttachmentRules`] evaluates them for each file.
    fn meets_conditions(
        &self,
        input: &RuleInput<'_>,
        groups: &GroupMatches,
        members: Members,
    ) -> bool {
        let mut all = self.conditions.iter();
        // A lenient rule favours the message, and its `group` condition matches only if all users
        // concerned are in the group. For any other rule, one member is enough. Adding a recipient
        // therefore neither evades a restriction nor extends an exemption to that recipient.
        let is_lenient = match self.decision {
            Decision::Accept => true,
            Decision::Score => self.is_attachment_rule() || self.points < 0,
            Decision::Junk | Decision::Hold | Decision::Remove | Decision::Reject => false,
            Decision::Copy | Decision::Redirect => false,
        };
        let holds = |condition: &Condition| match condition {
            _ if condition.tests_file() => true,
            _ if condition.tests_field("group") => {
                groups.get(&condition.text).is_some_and(|all| *all || !is_lenient)
            }
            _ if input.satisfies(condition) => true,
            _ => match members {
                Members::Ignored => false,
                Members::Tested => !is_lenient && !input.members_meeting(condition).is_empty(),
                Members::Assumed => condition.tests_members(),
            },
        };
        !self.disabled
            && !self.conditions.is_empty()
            && if self.any { all.any(holds) } else { all.all(holds) }
    }
}

/// The groups that the rules name and that contain at least one of the users concerned (the
/// recipients, or the sender of outbound mail). The value is true if the group contains all of
/// these users.
type GroupMatches = HashMap<String, bool>;

/// The rules for one message, with all directory lookups already resolved.
#[derive(Clone, Debug, Default)]
pub struct ActiveMailRules {
    rules: Vec<MailRule>,
    groups: GroupMatches,
}

impl ActiveMailRules {
    /// Loads the filter's rules for sent mail if `sent` is true, and otherwise for inbound mail.
    /// `membership` returns whether a group contains all of the users concerned or only some, and
    /// `None` if it contains none.
    pub fn load(
        directory: &Directory,
        sent: bool,
        membership: impl Fn(&str) -> Option<bool>,
    ) -> Result<Self, UnreadableDocument> {
        let mut rules = mail_rules(directory)?;
        rules.retain(|rule| rule.sent == sent && !rule.disabled && !rule.is_routing_rule());
        Self::resolve(directory, rules, membership)
    }

    /// Loads the rules of a scope that route mail or single out members, and the filter's rules that
    /// can end their evaluation.
    pub fn load_routing(
        directory: &Directory,
        scope: MailScope,
        membership: impl Fn(&str) -> Option<bool>,
    ) -> Result<Self, UnreadableDocument> {
        let mut rules = mail_rules(directory)?;
        rules.retain(|rule| {
            let is_final = !rule.is_attachment_rule() && rule.decision != Decision::Score;
            rule.scope.unwrap_or_default() == scope
                && !rule.disabled
                && (rule.is_routing_rule() || is_final)
        });
        let last =
            rules.iter().rposition(|one| one.is_routing_rule() || one.can_single_out_members());
        rules.truncate(last.map_or(0, |last| last + 1));
        Self::resolve(directory, rules, membership)
    }

    fn resolve(
        directory: &Directory,
        mut rules: Vec<MailRule>,
        membership: impl Fn(&str) -> Option<bool>,
    ) -> Result<Self, UnreadableDocument> {
        let mut groups = GroupMatches::new();
        for condition in rules.iter_mut().flat_map(|rule| &mut rule.conditions) {
            if condition.tests_field("client") {
                condition.text = directory.try_expand_network_groups(&condition.text)?;
            } else if condition.tests_field("group") {
                groups.extend(
                    membership(condition.text.trim()).map(|all| (condition.text.clone(), all)),
                );
            }
        }
        Ok(Self { rules, groups })
    }

    /// Keeps the rules that test the envelope recipient, and the exceptions that can precede them.
    pub fn retain_recipient_rules(&mut self) {
        let tests_recipient = |one: &Condition| one.tests_field("recipient");
        self.rules.retain(|rule| {
            rule.decision == Decision::Accept || rule.conditions.iter().any(tests_recipient)
        });
    }

    pub fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Evaluates all rules except the attachment rules.
    pub fn evaluate(&self, input: &RuleInput<'_>) -> MailRuleResult {
        let mut result = MailRuleResult::default();
        let holds =
            |rule: &&MailRule| !rule.is_attachment_rule() && rule.matches(input, &self.groups);
        for rule in self.rules.iter().filter(holds) {
            if rule.decision != Decision::Score {
                result.decided = Some((rule.name.clone(), rule.decision));
                return result;
            }
            result.scores.push((rule.name.clone(), rule.points));
        }
        result
    }

    /// Returns the routing rules that apply to a message with these files, in order.
    pub fn matching_routing_rules(
        &self,
        input: &RuleInput<'_>,
        files: &[Attachment],
    ) -> Vec<MailRule> {
        let mut matching = Vec::new();
        for rule in self.rules.iter().filter(|rule| rule.matches(input, &self.groups)) {
            if !rule.matches_files(files) {
                continue;
            }
            matching.extend(rule.is_routing_rule().then(|| rule.clone()));
            if !rule.decision.has_address() {
                break;
            }
        }
        matching
    }

    /// Returns the rules that apply only to some of the input's members, in order.
    pub fn member_rules(&self, input: &RuleInput<'_>, files: &[Attachment]) -> Vec<MemberRule> {
        MemberRule::among(self.member_candidates(input, files), input)
    }

    /// Returns the rules that apply to any member who meets their `recipient` conditions, in order.
    pub fn member_candidates(&self, input: &RuleInput<'_>, files: &[Attachment]) -> Vec<&MailRule> {
        let mut matching = Vec::new();
        for rule in self.rules.iter().filter(|rule| rule.matches_files(files)) {
            if rule.matches(input, &self.groups) {
                if !rule.decision.has_address() {
                    break;
                }
            } else if rule.can_single_out_members()
                && rule.meets_conditions(input, &self.groups, Members::Assumed)
            {
                matching.push(rule);
            }
        }
        matching
    }

    /// Returns the rules that have one of these [`MailRule::id`]s and can single out members.
    pub fn with_ids(&self, ids: &[u64]) -> Vec<&MailRule> {
        let is_named = |rule: &&MailRule| rule.can_single_out_members() && ids.contains(&rule.id());
        self.rules.iter().filter(is_named).collect()
    }

    /// Returns whether a rule needs [`RuleInput::with_members`].
    pub fn tests_members(&self) -> bool {
        self.rules.iter().flat_map(|rule| &rule.conditions).any(Condition::tests_members)
    }

    /// Returns whether a rule has a condition on attachments.
    pub fn tests_files(&self) -> bool {
        self.rules.iter().any(MailRule::is_attachment_rule)
    }

    /// Returns whether a rule tests the name or the media type of attachments.
    pub fn tests_file_names_or_types(&self) -> bool {
        self.rules.iter().flat_map(|rule| &rule.conditions).any(Condition::tests_file_name_or_type)
    }

    /// Returns the attachment rules that can apply to the files of this message.
    pub fn attachment_rules(&self, input: &RuleInput<'_>) -> AttachmentRules<'_> {
        let applies =
            |rule: &&MailRule| rule.is_attachment_rule() && rule.matches(input, &self.groups);
        AttachmentRules::new(self.rules.iter().filter(applies))
    }
}

/// The stored list of mail rules. Its key is the nil UUID.
#[derive(Default, Serialize, Deserialize)]
struct StoredMailRules(Vec<MailRule>);

impl Document for StoredMailRules {
    const SPACE: DocumentSpace = DocumentSpace::MailRules;
    type Key = Uuid;
}

/// Returns the administrator's mail rules.
pub fn mail_rules(directory: &Directory) -> Result<Vec<MailRule>, UnreadableDocument> {
    Ok(directory.get::<StoredMailRules>(Uuid::nil())?.unwrap_or_default().0)
}

/// Returns the directory change that replaces the mail rules.
pub fn set_mail_rules(rules: &[MailRule]) -> Change {
    let stored = (!rules.is_empty()).then(|| StoredMailRules(rules.to_vec()));
    Change::put_or_remove(Uuid::nil(), stored.as_ref())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::MatchType;

    #[test]
    fn attachment_rule_applies_only_to_its_own_kind() {
        let is = |field: &str, text: &str| Condition {
            field: field.into(),
            how: MatchType::Is,
            text: text.into(),
        };
        let conditions = vec![is("attachment", "macros"), is("subject", "x")];
        let all = MailRule { name: "r".into(), conditions, ..MailRule::default() };
        let any = MailRule { any: true, ..all.clone() };
        assert_eq!(all.validation_error(), None);
        assert!(any.validation_error().is_some());
        let input = RuleInput::new(b"Subject: x\r\n\r\nx\r\n", [192, 0, 2, 1].into(), "", &[]);
        let rules = ActiveMailRules { rules: vec![any], ..ActiveMailRules::default() };
        let rules = rules.attachment_rules(&input);
        let file = |kind| Attachment { kind, ..Attachment::default() };
        assert!(rules.for_kind(&file(AttachmentKind::Macros)).is_some());
        assert!(rules.for_kind(&file(AttachmentKind::Executable)).is_none());
        assert!(rules.for_name_or_type(&file(AttachmentKind::Executable)).is_none());
    }

    #[test]
    fn member_of_a_group_meets_a_restriction_but_gains_no_exemption() {
        use {Decision::*, MatchType::*};
        let (group, members) =
            (["all@x.test".to_owned()], ["a@x.test", "b@x.test"].map(String::from));
        let input =
            RuleInput::new(b"\r\n", [192, 0, 2, 1].into(), "", &group).with_members(&members);
        // The last columns say whether the rule decides for all, and for how many members it does.
        for (how, text, decision, decides, singled_out) in [
            (Is, "a@x.test", Reject, false, 1),
            (Matches, "?@x.test", Redirect, false, 2),
            (Is, "all@x.test", Reject, true, 0),
            (Is, "c@x.test", Reject, false, 0),
            (Lacks, "all@", Reject, false, 0),
            (Is, "a@x.test", Hold, true, 0),
            (Is, "a@x.test", Accept, false, 0),
        ] {
            let conditions = vec![Condition { field: "recipient".into(), how, text: text.into() }];
            let rule = MailRule { conditions, decision, ..MailRule::default() };
            let rules = ActiveMailRules { rules: vec![rule], ..ActiveMailRules::default() };
            let count: usize =
                rules.member_rules(&input, &[]).iter().map(|one| one.members.len()).sum();
            let found = (rules.evaluate(&input).decided.is_some(), count);
            assert_eq!(found, (decides, singled_out), "{how:?} {text} {decision:?}");
        }
    }

    #[test]
    fn first_deciding_rule_stops_evaluation() {
        let rule = |name: &str, text: &str, decision, points| MailRule {
            name: name.into(),
            conditions: vec![Condition {
                field: "subject".into(),
                how: MatchType::Contains,
                text: text.into(),
            }],
            decision,
            points,
            ..MailRule::default()
        };
        let rules = [
            rule("offers", "offer", Decision::Score, 25),
            MailRule { disabled: true, ..rule("off", "offer", Decision::Reject, 0) },
            rule("ours", "offer 42", Decision::Accept, 0),
            rule("no offers", "offer", Decision::Junk, 0),
        ];
        for (subject, decided, scores) in [
            ("Hello", None, 0),
            ("Offer 42", Some(("ours".to_owned(), Decision::Accept)), 1),
            ("Offer 43", Some(("no offers".to_owned(), Decision::Junk)), 1),
        ] {
            let message = format!("Subject: {subject}\r\n\r\nx\r\n");
            let input = RuleInput::new(message.as_bytes(), [192, 0, 2, 1].into(), "", &[]);
            let result = ActiveMailRules { rules: rules.to_vec(), ..ActiveMailRules::default() }
                .evaluate(&input);
            assert_eq!((result.decided, result.scores.len()), (decided, scores), "{subject}");
        }
        assert!(MailRule::default().validation_error().is_some());
        assert!(MailRule { name: "x".into(), ..MailRule::default() }.validation_error().is_some());
    }
}
