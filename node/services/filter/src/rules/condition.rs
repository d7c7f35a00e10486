//! Rule conditions, as the web UI presents them. Conditions of administrator rules are evaluated
//! here, and those of user rules are translated to Sieve.

use std::{cell::OnceCell, net::IpAddr};

use posthouse_directory::{network_names, networks};
use posthouse_mime::{Header, decode_words};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::script::{quoted, quoted_list};
use crate::attachments::Kind;

/// Maximum number of bytes of body text that are searched.
const MAX_TEXT: usize = 256 << 10;

/// How a value is compared. Comparisons ignore case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum How {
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
}

/// A condition that a message must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Condition {
    /// The field to test: `from`, `to` (including Cc), `subject`, any other header field, `body` or
    /// `size`. Administrator rules can also test `sender` and `recipient` (from the envelope),
    /// `client` (IP addresses, networks and network groups), `attachment` (`program`, `macros`,
    /// `encrypted`, `unchecked` or `page`) and `group` (the address of a local group or user).
    pub field: String,
    /// How the field is compared.
    pub how: How,
    /// The value with which the field is compared.
    pub text: String,
}

/// A message and its envelope, against which conditions are evaluated.
pub struct Seen<'a> {
    message: &'a [u8],
    header: Header<'a>,
    client: IpAddr,
    sender: &'a str,
    recipients: &'a [String],
    text: OnceCell<String>,
}

impl<'a> Seen<'a> {
    pub fn new(
        message: &'a [u8],
        client: IpAddr,
        sender: &'a str,
        recipients: &'a [String],
    ) -> Self {
        let header = Header::of(message);
        Self { message, header, client, sender, recipients, text: OnceCell::new() }
    }

    fn text(&self) -> &str {
        self.text.get_or_init(|| {
            let parsed = mail_parser::MessageParser::new().parse(self.message);
            let mut all = String::new();
            for part in parsed.iter().flat_map(|parsed| &parsed.parts) {
                match &part.body {
                    mail_parser::PartType::Text(text) => all += text,
                    mail_parser::PartType::Html(html) => {
                        all += &mail_parser::decoders::html::html_to_text(html);
                    }
                    _ => {}
                }
                all.truncate(all.floor_char_boundary(MAX_TEXT));
            }
            all.to_lowercase()
        })
    }

    fn values(&self, names: &[&str]) -> Vec<String> {
        let fields = names.iter().flat_map(|name| self.header.all(name));
        fields.map(|field| decode_words(&self.header.text(&field)).trim().to_lowercase()).collect()
    }

    /// Returns whether the message meets the condition.
    pub fn holds(&self, condition: &Condition) -> bool {
        let wanted = condition.text.trim().to_lowercase();
        let values = match condition.field.to_lowercase().as_str() {
            "size" => {
                let most = wanted.parse::<usize>().unwrap_or(usize::MAX);
                return self.message.len() > most.saturating_mul(1024);
            }
            "client" => {
                let client = self.client.to_canonical();
                return networks(&wanted)
                    .is_ok_and(|all| all.iter().any(|net| net.contains(&client)));
            }
            "body" => vec![self.text().to_owned()],
            "sender" => vec![self.sender.to_lowercase()],
            "recipient" => self.recipients.iter().map(|one| one.to_lowercase()).collect(),
            "to" => self.values(&["To", "Cc"]),
            name => self.values(&[name]),
        };
        let any = |test: fn(&str, &str) -> bool| values.iter().any(|value| test(value, &wanted));
        match condition.how {
            How::Contains => any(|value, wanted| value.contains(wanted)),
            How::Lacks => !any(|value, wanted| value.contains(wanted)),
            How::Is => any(|value, wanted| value == wanted || address(value) == wanted),
            How::Matches => any(matches),
            How::Exists => !values.is_empty(),
            How::Missing => values.iter().all(|value| value.is_empty()),
            How::Over => false,
        }
    }
}

/// Returns the address in a field value that has a single address.
fn address(value: &str) -> &str {
    value.rsplit_once('<').and_then(|(_, rest)| rest.split_once('>')).map_or(value, |(one, _)| one)
}

/// Returns whether the text matches a pattern with `*` and `?`. Each character is examined a
/// bounded number of times.
fn matches(text: &str, pattern: &str) -> bool {
    let (text, pattern): (Vec<char>, Vec<char>) =
        (text.chars().collect(), pattern.chars().collect());
    let (mut at, mut of, mut star) = (0, 0, None);
    while at < text.len() {
        match pattern.get(of) {
            Some('*') => {
                star = Some((of, at));
                of += 1;
            }
            Some(sign) if *sign == '?' || text.get(at) == Some(sign) => (at, of) = (at + 1, of + 1),
            _ => {
                let Some((from, taken)) = star else { return false };
                star = Some((from, taken + 1));
                (of, at) = (from + 1, taken + 1);
            }
        }
    }
    pattern.iter().skip(of).all(|sign| *sign == '*')
}

impl Condition {
    pub fn is_about(&self, field: &str) -> bool {
        self.field.eq_ignore_ascii_case(field)
    }

    /// Returns an error message if the condition is invalid.
    pub fn problem(&self) -> Option<String> {
        let is_field = |c: char| c.is_ascii_graphic() && c != ':';
        let needs_text = !matches!(self.how, How::Exists | How::Missing);
        match self.field.to_lowercase().as_str() {
            "" => Some("say which field is meant".to_owned()),
            _ if !self.field.chars().all(is_field) => {
                Some(format!("{:?} is no field of a message", self.field))
            }
            "size" if self.text.trim().parse::<u32>().is_err() => {
                Some("a size is a whole number of KiB".to_owned())
            }
            "client" => network_names(&self.text).err(),
            "attachment" if Kind::named(&self.text).is_none() => {
                Some("an attachment is program, macros, encrypted, unchecked or page".to_owned())
            }
            _ if needs_text && self.text.trim().is_empty() => {
                Some(format!("say what {} is compared with", self.field))
            }
            _ => None,
        }
    }

    /// Translates the condition to a Sieve test.
    pub(super) fn test(&self) -> String {
        let field = self.field.to_lowercase();
        if field == "size" {
            return format!("size :over {}K", self.text.trim().parse::<u32>().unwrap_or(u32::MAX));
        }
        let text = &match self.how {
            // Only `*` and `?` are special in the forms, but `:matches` also has an escape character.
            How::Matches => self.text.trim().replace('\\', "\\\\"),
            _ => self.text.trim().to_owned(),
        };
        let how = match self.how {
            How::Is => ":is",
            How::Matches => ":matches",
            _ => ":contains",
        };
        let names: Vec<&str> = match field.as_str() {
            "to" => vec!["To", "Cc"],
            name => vec![name],
        };
        let fields = quoted_list(names.iter().copied());
        let test = match (field.as_str(), self.how) {
            ("body", _) => format!("body :text {how} {}", quoted(text)),
            (_, How::Exists | How::Missing) => format!("header :matches {fields} \"?*\""),
            ("from" | "to", How::Is) => format!("address :all :is {fields} {}", quoted(text)),
            _ => format!("header {how} {fields} {}", quoted(text)),
        };
        match self.how {
            How::Lacks | How::Missing => format!("not {test}"),
            _ => test,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_hold_as_people_read_them() {
        let message = "From: =?utf-8?q?J=C3=B6rg?= <Joerg@x.test>\r\nTo: a@us.test\r\nCc: b@us.test\r\nSubject: Ihr Angebot\r\nX-Empty:\r\n\r\nHerr SCHMIDT, bitte\r\n";
        let recipients = ["c@us.test".to_owned()];
        let seen =
            Seen::new(message.as_bytes(), [192, 0, 2, 9].into(), "bounce@x.test", &recipients);
        for (field, how, text, want) in [
            ("from", How::Contains, "jörg", true),
            ("From", How::Is, "joerg@X.test", true),
            ("from", How::Is, "x.test", false),
            ("to", How::Is, "b@us.test", true),
            ("subject", How::Matches, "ihr*bot", true),
            ("subject", How::Matches, "ihr*bo", false),
            ("subject", How::Matches, "*a*g?b*", true),
            ("subject", How::Lacks, "rechnung", true),
            ("body", How::Contains, "schmidt", true),
            ("x-empty", How::Exists, "", true),
            ("x-empty", How::Missing, "", true),
            ("x-other", How::Missing, "", true),
            ("x-other", How::Exists, "", false),
            ("size", How::Over, "0", true),
            ("size", How::Over, "1", false),
            ("sender", How::Contains, "bounce@", true),
            ("recipient", How::Is, "c@us.test", true),
            ("client", How::Is, "192.0.2.0/24", true),
            ("client", How::Is, "192.0.3.0/24", false),
        ] {
            let condition = Condition { field: field.into(), how, text: text.into() };
            assert_eq!(condition.problem(), None, "{condition:?}");
            assert_eq!(seen.holds(&condition), want, "{condition:?}");
        }
        let hostile = format!("{}b", "a".repeat(20_000));
        assert!(!matches(&hostile, &format!("{}c", "*a".repeat(200))));
    }

    #[test]
    fn what_makes_no_sense_is_named() {
        for (field, how, text) in [
            ("", How::Contains, "x"),
            ("two words", How::Contains, "x"),
            ("from", How::Contains, " "),
            ("size", How::Over, "big"),
            ("client", How::Is, "everybody"),
        ] {
            let condition = Condition { field: field.into(), how, text: text.into() };
            assert!(condition.problem().is_some(), "{condition:?}");
        }
    }
}
