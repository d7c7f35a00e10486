//! Rule conditions, as the web UI presents them. Conditions of administrator rules are evaluated
//! here, and those of user rules are translated to Sieve.

use std::{borrow::Cow, cell::OnceCell, collections::HashSet, net::IpAddr};

use posthouse_directory::{network_group_names, parse_networks};
use posthouse_mime::{Header, decode_words, html::to_visible_text};
use regex_automata::{meta::Regex, util::syntax};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::sieve_syntax::{quote_string, quote_string_list};
use crate::attachments::AttachmentKind;

/// Maximum number of bytes of body text that are searched.
const MAX_TEXT: usize = 256 << 10;
/// Maximum length of a regular expression, in bytes.
const MAX_REGEX_LENGTH: usize = 500;
/// Maximum size of a compiled regular expression, in bytes. The engine never backtracks, so this
/// limit and [`MAX_TEXT`] bound the time of a search.
const MAX_REGEX_SIZE: usize = 256 << 10;

/// The header fields in which a value is also compared with each address.
const ADDRESS_FIELDS: [&str; 5] = ["from", "to", "cc", "bcc", "reply-to"];

/// How a value is compared. Comparisons ignore case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MatchType {
    /// The field contains the text.
    #[default]
    Contains,
    /// The field does not contain the text.
    Lacks,
    /// The field equals the text.
    Is,
    /// The field matches a pattern in which `*` stands for any text and `?` for one character.
    Matches,
    /// The field is present, with any value.
    Exists,
    /// The field is absent or empty.
    Missing,
    /// The message is larger than this number of KiB. Applies only to `size`.
    Over,
    /// The field contains a match of a regular expression. Applies only to administrator rules.
    Regex,
}

/// A condition that a message must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = UserRuleCondition)]
pub struct Condition {
    /// The field to test: `from`, `to` (including Cc), `subject`, any other header field, `body` or
    /// `size`. Administrator rules can also test `sender` and `recipient` (from the envelope),
    /// `client` (IP addresses, networks and network groups), `attachment` (`program`, `macros`,
    /// `encrypted`, `unchecked` or `page`), `attachment-name` (a file name), `attachment-type` (a
    /// MIME type) and `group` (the address of a local group or user).
    pub field: String,
    /// How the field is compared.
    pub how: MatchType,
    /// The value with which the field is compared.
    pub text: String,
}

/// A message and its envelope, against which conditions are evaluated.
pub struct RuleInput<'a> {
    message: &'a [u8],
    header: Header<'a>,
    client: IpAddr,
    sender: &'a str,
    recipients: &'a [String],
    members: &'a [String],
    text: OnceCell<String>,
    unwrapped_text: OnceCell<String>,
}

impl<'a> RuleInput<'a> {
    pub fn new(
        message: &'a [u8],
        client: IpAddr,
        sender: &'a str,
        recipients: &'a [String],
    ) -> Self {
        let header = Header::parse(message);
        let (text, unwrapped_text) = (OnceCell::new(), OnceCell::new());
        Self { message, header, client, sender, recipients, members: &[], text, unwrapped_text }
    }

    /// Adds the addresses, in lower case, behind the recipients of inbound mail that have several
    /// targets.
    pub fn with_members(self, members: &'a [String]) -> Self {
        Self { members, ..self }
    }

    /// Returns the members who meet the condition.
    pub(super) fn members_meeting(&self, condition: &Condition) -> HashSet<&'a String> {
        if self.members.is_empty() || !condition.tests_members() {
            return HashSet::new();
        }
        let matcher = Matcher::new(condition);
        self.members.iter().filter(|one| matcher.matches(std::slice::from_ref(*one))).collect()
    }

    /// Replaces the recipients, and keeps what has been parsed of the message.
    pub fn set_recipients(&mut self, recipients: &'a [String]) {
        self.recipients = recipients;
    }

    fn text(&self) -> &str {
        self.text.get_or_init(|| {
            let parsed = mail_parser::MessageParser::new().parse(self.message);
            let mut all = String::new();
            for part in parsed.iter().flat_map(|parsed| &parsed.parts) {
                let text = match &part.body {
                    mail_parser::PartType::Text(text) => Cow::Borrowed(&**text),
                    mail_parser::PartType::Html(html) => Cow::Owned(to_visible_text(html)),
                    _ => continue,
                };
                if !all.is_empty() && !all.ends_with('\n') {
                    all.push('\n');
                }
                all.push_str(&text);
                all.truncate(all.floor_char_boundary(MAX_TEXT));
            }
            all.to_lowercase()
        })
    }

    /// Returns the values of the header fields, and their addresses if the condition tests those.
    fn values(&self, names: &[&str], condition: &Condition) -> Vec<String> {
        let mut all = Vec::new();
        for name in names {
            let texts = self.header.all(name).map(|field| self.header.text(&field));
            all.extend(texts.map(|text| decode_words(&text).trim().to_lowercase()));
            if condition.tests_addresses() {
                let parts = self.header.addresses(name).filter_map(|one| one.mailbox.zip(one.host));
                all.extend(parts.map(|(local, host)| format!("{local}@{host}").to_lowercase()));
            }
        }
        all
    }

    /// Returns whether the message meets the condition.
    pub fn satisfies(&self, condition: &Condition) -> bool {
        let expected = condition.text.trim().to_lowercase();
        let values = match condition.field.to_lowercase().as_str() {
            "size" => {
                let limit = expected.parse::<usize>().unwrap_or(usize::MAX);
                return self.message.len() > limit.saturating_mul(1024);
            }
            "client" => {
                let client = self.client.to_canonical();
                return parse_networks(&expected)
                    .is_ok_and(|all| all.iter().any(|net| net.contains(&client)));
            }
            "body" if condition.tests_phrase() => {
                let text = self.unwrapped_text.get_or_init(|| with_single_spaces(self.text()));
                let is_found = text.contains(&with_single_spaces(&expected));
                return is_found == (condition.how == MatchType::Contains);
            }
            "body" => vec![self.text().to_owned()],
            "sender" => vec![self.sender.to_lowercase()],
            "recipient" => self.recipients.iter().map(|one| one.to_lowercase()).collect(),
            "to" => self.values(&["To", "Cc"], condition),
            name => self.values(&[name], condition),
        };
        Matcher::new(condition).matches(&values)
    }
}

/// The comparison of a condition, prepared for repeated use.
pub(super) struct Matcher {
    how: MatchType,
    expected: String,
    regex: Option<Regex>,
}

impl Matcher {
    pub(super) fn new(Condition { how, text, .. }: &Condition) -> Self {
        let regex = (*how == MatchType::Regex).then(|| compile_regex(text).ok()).flatten();
        Self { how: *how, expected: text.trim().to_lowercase(), regex }
    }

    /// Compares the values of a field, which must be in lower case.
    pub(super) fn matches(&self, values: &[String]) -> bool {
        let any =
            |test: fn(&str, &str) -> bool| values.iter().any(|value| test(value, &self.expected));
        match self.how {
            MatchType::Contains => any(|value, expected| value.contains(expected)),
            MatchType::Lacks => !any(|value, expected| value.contains(expected)),
            MatchType::Is => {
                any(|value, expected| value == expected || bare_address(value) == expected)
            }
            MatchType::Matches => any(wildcard_match),
            MatchType::Exists => !values.is_empty(),
            MatchType::Missing => values.iter().all(|value| value.is_empty()),
            MatchType::Over => false,
            MatchType::Regex => self
                .regex
                .as_ref()
                .is_some_and(|regex| values.iter().any(|one| regex.is_match(one.as_str()))),
        }
    }
}

fn compile_regex(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > MAX_REGEX_LENGTH {
        return Err(format!("the regular expression is longer than {MAX_REGEX_LENGTH} bytes"));
    }
    Regex::builder()
        .syntax(syntax::Config::new().case_insensitive(true))
        .configure(Regex::config().nfa_size_limit(Some(MAX_REGEX_SIZE)))
        .build(pattern.trim())
        .map_err(|error| match error.syntax_error() {
            Some(error) => error.to_string(),
            None => "the regular expression is too complex; use fewer repetitions".to_owned(),
        })
}

fn with_single_spaces(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a regular expression for the words of a phrase with any white space between them.
fn phrase_pattern(phrase: &str) -> String {
    let mut pattern = String::new();
    for c in with_single_spaces(phrase).chars() {
        match c {
            ' ' => pattern += r"\s+",
            '\\' => pattern += r"\x5c",
            _ if ".+*?()|[]{}^$".contains(c) => pattern.extend(['\\', c]),
            _ => pattern.push(c),
        }
    }
    pattern
}

/// Returns the address in a field value that has a single address.
fn bare_address(value: &str) -> &str {
    value.rsplit_once('<').and_then(|(_, rest)| rest.split_once('>')).map_or(value, |(one, _)| one)
}

/// Returns whether the text matches a pattern with `*` and `?`. Each character is examined a
/// bounded number of times.
fn wildcard_match(text: &str, pattern: &str) -> bool {
    let (text, pattern): (Vec<char>, Vec<char>) =
        (text.chars().collect(), pattern.chars().collect());
    let (mut text_index, mut pattern_index, mut star) = (0, 0, None);
    while text_index < text.len() {
        match pattern.get(pattern_index) {
            Some('*') => {
                star = Some((pattern_index, text_index));
                pattern_index += 1;
            }
            Some(symbol) if *symbol == '?' || text.get(text_index) == Some(symbol) => {
                (text_index, pattern_index) = (text_index + 1, pattern_index + 1)
            }
            _ => {
                let Some((from, taken)) = star else { return false };
                star = Some((from, taken + 1));
                (pattern_index, text_index) = (from + 1, taken + 1);
            }
        }
    }
    pattern.iter().skip(pattern_index).all(|symbol| *symbol == '*')
}

impl Condition {
    pub fn tests_field(&self, field: &str) -> bool {
        self.field.eq_ignore_ascii_case(field)
    }

    /// Returns whether the condition compares a whole value with a field that holds addresses.
    fn tests_addresses(&self) -> bool {
        matches!(self.how, MatchType::Is | MatchType::Matches)
            && ADDRESS_FIELDS.iter().any(|field| self.tests_field(field))
    }

    /// Returns whether the condition searches the body for words that a line wrap can separate.
    pub(super) fn tests_phrase(&self) -> bool {
        self.tests_field("body")
            && matches!(self.how, MatchType::Contains | MatchType::Lacks)
            && self.text.trim().contains(char::is_whitespace)
    }

    /// Returns whether one member of a group can meet the condition. A negation would hold for the
    /// members of the very group that it exempts.
    pub(super) fn tests_members(&self) -> bool {
        self.tests_field("recipient") && !matches!(self.how, MatchType::Lacks | MatchType::Missing)
    }

    /// Returns whether the condition tests the name or the media type of an attachment.
    pub fn tests_file_name_or_type(&self) -> bool {
        self.tests_field("attachment-name") || self.tests_field("attachment-type")
    }

    /// Returns whether the condition applies to each attached file instead of the whole message.
    pub(super) fn tests_file(&self) -> bool {
        self.tests_field("attachment") || self.tests_file_name_or_type()
    }

    /// Returns an error message if the condition is invalid.
    pub fn validation_error(&self) -> Option<String> {
        let is_field = |c: char| c.is_ascii_graphic() && c != ':';
        let needs_text = !matches!(self.how, MatchType::Exists | MatchType::Missing);
        match self.field.to_lowercase().as_str() {
            "" => Some("the condition must specify a field".to_owned()),
            _ if !self.field.chars().all(is_field) => {
                Some(format!("{:?} is not a valid header field name", self.field))
            }
            "size" if self.text.trim().parse::<u32>().is_err() => {
                Some("the size must be a whole number of KiB".to_owned())
            }
            "client" => network_group_names(&self.text).err(),
            "attachment" if AttachmentKind::from_name(&self.text).is_none() => Some(
                "the attachment type must be program, macros, encrypted, unchecked or page"
                    .to_owned(),
            ),
            _ if needs_text && self.text.trim().is_empty() => {
                Some(format!("the condition on {} needs a value to compare with", self.field))
            }
            _ if self.how == MatchType::Regex => compile_regex(&self.text).err(),
            _ => None,
        }
    }

    /// Translates the condition to a Sieve test.
    pub(super) fn to_sieve(&self) -> String {
        let field = self.field.to_lowercase();
        if field == "size" {
            return format!("size :over {}K", self.text.trim().parse::<u32>().unwrap_or(u32::MAX));
        }
        let text = &match self.how {
            // Backslashes are doubled, because they are literal in the web UI's patterns but are
            // the escape character in `:matches`.
            MatchType::Matches => self.text.trim().replace('\\', "\\\\"),
            _ => self.text.trim().to_owned(),
        };
        let how = match self.how {
            MatchType::Is => ":is",
            MatchType::Matches => ":matches",
            _ => ":contains",
        };
        let names: Vec<&str> = match field.as_str() {
            "to" => vec!["To", "Cc"],
            name => vec![name],
        };
        let fields = quote_string_list(names.iter().copied());
        let test = match (field.as_str(), self.how) {
            _ if self.tests_phrase() => {
                format!("body :text :regex {}", quote_string(&phrase_pattern(text)))
            }
            ("body", _) => format!("body :text {how} {}", quote_string(text)),
            (_, MatchType::Exists | MatchType::Missing) => {
                format!("header :matches {fields} \"?*\"")
            }
            ("from" | "to", MatchType::Is) => {
                format!("address :all :is {fields} {}", quote_string(text))
            }
            // The text can be meant for an address or for the display name.
            _ if self.tests_addresses() => {
                let arguments = format!("{how} {fields} {}", quote_string(text));
                format!("anyof (address :all {arguments}, header {arguments})")
            }
            _ => format!("header {how} {fields} {}", quote_string(text)),
        };
        match self.how {
            MatchType::Lacks | MatchType::Missing => format!("not {test}"),
            _ => test,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_match_decoded_values_ignoring_case() {
        let message = "From: =?utf-8?q?J=C3=B6rg?= <Joerg@x.test>\r\nTo: a@us.test\r\nCc: b@us.test\r\nSubject: Ihr Angebot\r\nX-Empty:\r\n\r\nHerr SCHMIDT, bitte\r\n";
        let recipients = ["c@us.test".to_owned()];
        let input =
            RuleInput::new(message.as_bytes(), [192, 0, 2, 9].into(), "bounce@x.test", &recipients);
        for (field, how, text, want) in [
            ("from", MatchType::Contains, "jörg", true),
            ("From", MatchType::Is, "joerg@X.test", true),
            ("from", MatchType::Is, "x.test", false),
            ("to", MatchType::Is, "b@us.test", true),
            ("subject", MatchType::Matches, "ihr*bot", true),
            ("subject", MatchType::Matches, "ihr*bo", false),
            ("subject", MatchType::Matches, "*a*g?b*", true),
            ("subject", MatchType::Lacks, "rechnung", true),
            ("body", MatchType::Contains, "schmidt", true),
            ("body", MatchType::Regex, r"\bSchmi(dt|tt)\W", true),
            ("subject", MatchType::Regex, r"^\S+$", false),
            ("x-empty", MatchType::Exists, "", true),
            ("x-empty", MatchType::Missing, "", true),
            ("x-other", MatchType::Missing, "", true),
            ("x-other", MatchType::Exists, "", false),
            ("size", MatchType::Over, "0", true),
            ("size", MatchType::Over, "1", false),
            ("sender", MatchType::Contains, "bounce@", true),
            ("recipient", MatchType::Is, "c@us.test", true),
            ("client", MatchType::Is, "192.0.2.0/24", true),
            ("client", MatchType::Is, "192.0.3.0/24", false),
        ] {
            let condition = Condition { field: field.into(), how, text: text.into() };
            assert_eq!(condition.validation_error(), None, "{condition:?}");
            assert_eq!(input.satisfies(&condition), want, "{condition:?}");
        }
        let hostile = format!("{}b", "a".repeat(20_000));
        assert!(!wildcard_match(&hostile, &format!("{}c", "*a".repeat(200))));
        assert!(!compile_regex("^(a+)+$").unwrap().is_match(hostile.as_str()));
    }

    #[test]
    fn invalid_conditions_are_rejected() {
        for (field, how, text) in [
            ("", MatchType::Contains, "x"),
            ("two words", MatchType::Contains, "x"),
            ("from", MatchType::Contains, " "),
            ("size", MatchType::Over, "big"),
            ("client", MatchType::Is, "everybody"),
            ("body", MatchType::Regex, "(open"),
            ("body", MatchType::Regex, r"(a)\1"),
            ("body", MatchType::Regex, "((a{100}){100}){100}"),
        ] {
            let condition = Condition { field: field.into(), how, text: text.into() };
            assert!(condition.validation_error().is_some(), "{condition:?}");
        }
    }

    #[test]
    fn html_body_is_tested_as_the_reader_sees_it() {
        let message = b"Content-Type: text/html\r\n\r\n<style type=text/css>p {}</style>\
            <td>Top</td><td><a href=https://x.test>secret</a> <object>plan</object></td>";
        let input = RuleInput::new(message, IpAddr::from([192, 0, 2, 1]), "", &[]);
        assert_eq!(input.text(), "top secret plan");
    }
}
