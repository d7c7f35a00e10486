//! Tests of the subject, the text and the header fields that need no training.

use mail_parser::{Message, PartType};
use posthouse_mime::html::to_visible_text;

/// Maximum number of bytes of text that are examined.
const MAX_TEXT: usize = 4 << 10;

/// Phrases of one kind of unwanted mail, in lower case. A single phrase also occurs in ordinary
/// mail, so the rules require two.
pub(super) type Phrases = &'static [&'static str];

pub(super) const ADVANCE_FEE: Phrases = &[
    "next of kin",
    "million united states",
    "million us dollars",
    "million u.s",
    "foreign account",
    "strictly confidential",
    "utmost confiden",
    "business proposal",
    "my late husband",
    "my late father",
    "barrister",
    "security company",
    "risk free transaction",
    "% of the total",
    "unclaimed fund",
    "claims agent",
    "winning notification",
    "nächster angehöriger",
    "millionen us-dollar",
    "geschäftsvorschlag",
];
pub(super) const ACCOUNT_THREAT: Phrases = &[
    "verify your account",
    "confirm your identity",
    "validate your mailbox",
    "will be suspended",
    "will be deactivated",
    "has been suspended",
    "exceeded its storage",
    "keep your current password",
    "failure to verify",
    "konto wurde gesperrt",
    "konto wird gesperrt",
    "bestätigen sie ihre daten",
    "verifizieren sie ihr konto",
];
pub(super) const EXTORTION: Phrases = &[
    "my bitcoin",
    "my btc",
    "i recorded you",
    "your webcam",
    "i have hacked",
    "i hacked your",
    "to all your contacts",
    "to all of your contacts",
    "meine bitcoin",
    "an alle ihre kontakte",
];
pub(super) const BULK_DISCLAIMER: Phrases = &[
    "this is not spam",
    "not unsolicited",
    "never sent unsolicited",
    "one time mailing",
    "one-time mailing",
    "to be removed",
    "remove in the subject",
    "\"remove\"",
    "future mailings",
    "marketing partners",
    "further mailings",
    "removal instructions",
    "dies ist kein spam",
];
pub(super) const SALES_PITCH: Phrases = &[
    "no prescription",
    "viagra",
    "lose weight",
    "weight loss",
    "no credit check",
    "bad credit",
    "financial freedom",
    "extra income",
    "get out of debt",
    "100% guaranteed",
    "no obligation",
    "make money",
    "be your own boss",
    "act now",
    "guaranteed return",
    "ohne rezept",
    "ohne schufa",
];

/// What the content rules test.
#[derive(Debug, Default)]
pub(super) struct ContentFeatures {
    /// The start of the first text part, in lower case and with single spaces.
    text: String,
    pub(super) is_shouting: bool,
    pub(super) has_disguised_link: bool,
    pub(super) has_password_field: bool,
}

impl ContentFeatures {
    pub(super) fn from_message(message: &Message<'_>) -> Self {
        let mut features = Self::default();
        for part in message.parts.iter().take(20) {
            let (PartType::Text(text) | PartType::Html(text)) = &part.body else { continue };
            let is_html = matches!(part.body, PartType::Html(_));
            let source = start(text, if is_html { 4 * MAX_TEXT } else { MAX_TEXT });
            features.has_disguised_link |= has_disguised_link(source);
            features.has_password_field |= is_html && has_password_field(source);
            if features.text.is_empty() && is_html {
                features.read(start(&to_visible_text(source), MAX_TEXT));
            } else if features.text.is_empty() {
                features.read(source);
            }
        }
        features
    }

    fn read(&mut self, text: &str) {
        let capitals = text.bytes().filter(u8::is_ascii_uppercase).count();
        let words: Vec<&str> = text.split_ascii_whitespace().collect();
        self.is_shouting = words.len() >= 50 && capitals * 2 > text.len();
        self.text = words.join(" ").to_lowercase();
    }

    pub(super) fn has_two_of(&self, phrases: Phrases) -> bool {
        phrases.iter().filter(|phrase| self.text.contains(*phrase)).nth(1).is_some()
    }
}

fn start(text: &str, bytes: usize) -> &str {
    (0..=bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

/// Returns whether a web link hides its host behind a user name or in percent-encoding.
fn has_disguised_link(text: &str) -> bool {
    let starts = text.match_indices("http").filter_map(|(at, _)| text.get(at + 4..));
    starts.filter_map(|rest| rest.trim_start_matches('s').strip_prefix("://")).any(|rest| {
        let is_authority = |c: char| c.is_ascii_alphanumeric() || ".-:@%_".contains(c);
        let authority = start(rest, 256).split(|c| !is_authority(c)).next().unwrap_or_default();
        authority.starts_with('%') && authority.matches('%').count() > 3
            || authority.split_once('@').is_some_and(|(user, _)| user.contains('.'))
    })
}

fn has_password_field(html: &str) -> bool {
    let is_input = |tag: &&str| tag.get(..5).is_some_and(|name| name.eq_ignore_ascii_case("input"));
    let tags = html.split('<').filter(is_input).filter_map(|tag| tag.split('>').next());
    tags.map(|tag| tag.to_ascii_lowercase().replace(['"', '\'', ' '], ""))
        .any(|tag| tag.contains("type=password"))
}

/// Returns whether a Cyrillic letter stands between Latin letters or the reverse, which imitates a
/// name without matching it. Product names in Russian text have only one such boundary.
pub(super) fn has_lookalike_letters(text: &str) -> bool {
    let is_cyrillic = |c: &char| ('\u{400}'..='\u{4ff}').contains(c);
    !text.is_ascii()
        && text.split(|c: char| !c.is_alphabetic()).any(|word| {
            let letters = word.chars().filter(|c| is_cyrillic(c) || c.is_ascii());
            let scripts = letters.map(|c| c.is_ascii());
            scripts.clone().zip(scripts.skip(1)).filter(|(a, b)| a != b).count() > 1
        })
}

/// Returns whether a text is padded with spaces, or has invisible characters inside Latin words.
pub(super) fn is_obfuscated(text: &str) -> bool {
    let pieces = text.split(['\u{200b}', '\u{200c}', '\u{200d}', '\u{2060}', '\u{feff}']);
    let splits_word = |(before, after): (&str, &str)| {
        before.ends_with(|c: char| c.is_ascii_alphabetic())
            && after.starts_with(|c: char| c.is_ascii_alphabetic())
    };
    text.trim().contains("            ") || pieces.clone().zip(pieces.skip(1)).any(splits_word)
}
