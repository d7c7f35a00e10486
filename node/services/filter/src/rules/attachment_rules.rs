//! Finds the mail rules that apply to an attached file.

use super::{Condition, Decision, MailRule, condition::Matcher};
use crate::attachments::{Attachment, AttachmentKind};

/// A condition on a single file.
enum FileTest {
    Kind(Option<AttachmentKind>),
    Name(Matcher),
    MediaType(Matcher),
}

impl FileTest {
    fn new(condition: &Condition) -> Option<Self> {
        match condition.field.to_lowercase().as_str() {
            "attachment" => Some(Self::Kind(AttachmentKind::from_name(&condition.text))),
            "attachment-name" => Some(Self::Name(Matcher::new(condition))),
            "attachment-type" => Some(Self::MediaType(Matcher::new(condition))),
            _ => None,
        }
    }

    /// A MIME part can declare several names and types, and clients differ in which they use. A
    /// lenient rule must therefore match all of them, whereas one is enough for a restriction.
    fn passes(&self, file: &Attachment, is_lenient: bool) -> bool {
        let (matcher, values) = match self {
            Self::Kind(kind) => return *kind == Some(file.kind),
            Self::Name(matcher) => (matcher, &file.file_names),
            Self::MediaType(matcher) => (matcher, &file.media_types),
        };
        let mut results = values.chunks(1).map(|value| matcher.matches(value));
        if is_lenient { !values.is_empty() && results.all(|ok| ok) } else { results.any(|ok| ok) }
    }
}

/// The attachment rules whose conditions on the message as a whole are met.
pub struct AttachmentRules<'a>(Vec<(&'a MailRule, Vec<FileTest>)>);

impl<'a> AttachmentRules<'a> {
    pub(super) fn new(rules: impl Iterator<Item = &'a MailRule>) -> Self {
        let tests = |rule: &MailRule| rule.conditions.iter().filter_map(FileTest::new).collect();
        Self(rules.map(|rule| (rule, tests(rule))).collect())
    }

    /// Returns the first rule that matches the file and has no condition on its class, unless a
    /// rule for the class precedes it. Such a rule applies in addition to the action for the class,
    /// so that a rule that allows `*.pdf` does not admit a program with that name.
    pub fn for_name_or_type(&self, file: &Attachment) -> Option<&'a MailRule> {
        self.matching(file).next().filter(|rule| !rule.covers_kind(file.kind))
    }

    /// Returns the first matching rule for the class of the file. It overrides the setting.
    pub fn for_kind(&self, file: &Attachment) -> Option<&'a MailRule> {
        self.matching(file).find(|rule| rule.covers_kind(file.kind))
    }

    fn matching(&self, file: &Attachment) -> impl Iterator<Item = &'a MailRule> {
        self.0.iter().filter_map(move |(rule, tests)| {
            let is_lenient = matches!(rule.decision, Decision::Accept | Decision::Score);
            let mut results = tests.iter().map(|test| test.passes(file, is_lenient));
            let matches = if rule.any { results.any(|ok| ok) } else { results.all(|ok| ok) };
            matches.then_some(*rule)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{attachments::inspect_all, rules::MatchType};

    #[test]
    fn first_rule_for_a_name_or_type_applies_despite_disguises() {
        let rule = |field: &str, text: &str, decision| MailRule {
            name: text.into(),
            conditions: vec![Condition {
                field: field.into(),
                how: MatchType::Matches,
                text: text.into(),
            }],
            decision,
            ..MailRule::default()
        };
        let all = [
            rule("attachment-name", "logo.*", Decision::Accept),
            rule("attachment-name", "*.MP?", Decision::Reject),
            rule("attachment-type", "video/*", Decision::Remove),
        ];
        let rules = AttachmentRules::new(all.iter());
        let long = format!("a/b; name={}.mp3", "x".repeat(600));
        for (declared, expected) in [
            ("a/b; name=a.txt", None),
            ("a/b; name=Song.mp3", Some("*.MP?")),
            ("a/b; name=\"song.m\u{200b}p3. \"", Some("*.MP?")),
            ("a/b; name*=utf-8''song%2Emp3", Some("*.MP?")),
            (long.as_str(), Some("*.MP?")),
            ("a/b; name=a.mp3\r\nContent-Disposition: inline; filename=logo.png", Some("*.MP?")),
            ("video/mp4; name=logo.mp4", Some("logo.*")),
            ("VIDEO/ogg", Some("video/*")),
        ] {
            let files = inspect_all(format!("Content-Type: {declared}\r\n\r\nx").as_bytes());
            let found = rules.for_name_or_type(&files[0]).map(|rule| rule.name.as_str());
            assert_eq!(found, expected, "{declared}");
            assert_eq!(rules.for_kind(&files[0]), None);
        }
    }
}
