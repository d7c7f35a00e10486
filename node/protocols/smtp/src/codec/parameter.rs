//! Parameters of MAIL and RCPT: SIZE, BODY, SMTPUTF8, AUTH, RET, ENVID, NOTIFY, ORCPT.
//!
//! They help and are not needed. A value that cannot be used is left out and never costs the mail: many programs fill them with whatever
//! stands in their settings.

use super::{Address, Refused, Reply, decode_xtext};

/// Longest MAIL or RCPT line in bytes: 512 (RFC 5321 §4.5.3.1.4) and what SIZE (26), BODY (16), SMTPUTF8 (10), AUTH (500),
/// and DSN (500 each) add, rounded up.
pub const MAX_MAIL_LINE: usize = 2048;

/// BODY of MAIL (RFC 6152).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BodyType {
    /// 7BIT, or not given.
    #[default]
    SevenBit,
    /// 8BITMIME.
    EightBitMime,
}

/// Parameters of MAIL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MailParameters {
    /// SIZE (RFC 1870).
    pub size: Option<u64>,
    /// BODY.
    pub body: BodyType,
    /// SMTPUTF8 (RFC 6531).
    pub utf8: bool,
    /// RET=FULL (RFC 3461 §4.3).
    pub return_full: bool,
    /// ENVID, decoded (RFC 3461 §4.4).
    pub envelope_id: Option<String>,
}

/// Parameters of RCPT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RcptParameters {
    /// NOTIFY (RFC 3461 §4.1): bits 1 success, 2 failure, 4 delay; 0 never.
    pub notify: u8,
    /// ORCPT as `type;address`, decoded (RFC 3461 §4.2).
    pub original: Option<String>,
}

/// Longest decoded ENVID (RFC 3461 §4.4).
const MAX_ENVID: usize = 100;
/// Longest decoded ORCPT (RFC 3461 §4.2).
const MAX_ORCPT: usize = 500;
/// NOTIFY when nothing is said: failure and delay.
const DEFAULT_NOTIFY: u8 = 6;
/// Longest name of a parameter that is repeated to who used it.
const MAX_SHOWN: usize = 40;

/// Splits `NAME[=value]` words.
fn pairs(text: &str) -> impl Iterator<Item = (String, &str)> {
    text.split([' ', '\t']).filter(|word| !word.is_empty()).map(|word| {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        (name.to_ascii_uppercase(), value)
    })
}

/// What was not offered may change what the message is, so that it cannot be left out.
fn unknown(name: &str) -> Refused {
    let word = name.chars().filter(char::is_ascii_graphic).take(MAX_SHOWN).collect();
    Refused { reply: Reply::UnknownParameter, word: Some(word) }
}

impl MailParameters {
    /// Reads what follows the path of MAIL.
    pub fn parse(text: &str) -> Result<Self, Refused> {
        let mut parsed = Self::default();
        for (name, value) in pairs(text) {
            match name.as_str() {
                "SIZE" => parsed.size = size(value),
                "BODY" => parsed.body = body_type(value)?,
                "SMTPUTF8" => parsed.utf8 = true,
                // Only noted by servers that trust the client (RFC 4954 §5); this one trusts nobody
                "AUTH" => {}
                "RET" => parsed.return_full = value.eq_ignore_ascii_case("FULL"),
                "ENVID" => parsed.envelope_id = plain(value, MAX_ENVID),
                _ => return Err(unknown(&name)),
            }
        }
        Ok(parsed)
    }
}

impl RcptParameters {
    /// Reads what follows the path of RCPT.
    pub fn parse(text: &str) -> Result<Self, Refused> {
        let mut parsed = Self { notify: DEFAULT_NOTIFY, original: None };
        for (name, value) in pairs(text) {
            match name.as_str() {
                "NOTIFY" => parsed.notify = notify(value).unwrap_or(DEFAULT_NOTIFY),
                "ORCPT" => parsed.original = original(value),
                _ => return Err(unknown(&name)),
            }
        }
        Ok(parsed)
    }
}

fn size(value: &str) -> Option<u64> {
    let is_number = !value.is_empty() && value.bytes().all(|b| b.is_ascii_digit());
    is_number.then(|| value.parse().unwrap_or(u64::MAX))
}

fn body_type(value: &str) -> Result<BodyType, Refused> {
    match value.to_ascii_uppercase().as_str() {
        "" | "7BIT" => Ok(BodyType::SevenBit),
        "8BITMIME" | "8BIT" => Ok(BodyType::EightBitMime),
        other => Err(unknown(&format!("BODY={other}"))),
    }
}

fn notify(value: &str) -> Option<u8> {
    let value = value.to_ascii_uppercase();
    if value == "NEVER" {
        return Some(0);
    }
    value.split(',').try_fold(0, |bits, word| match word {
        "SUCCESS" => Some(bits | 1),
        "FAILURE" => Some(bits | 2),
        "DELAY" => Some(bits | 4),
        _ => None,
    })
}

/// `type;xtext`. Only well-formed addresses are kept, because they are repeated to next hops and in reports.
fn original(value: &str) -> Option<String> {
    let (kind, address) = value.split_once(';').unwrap_or(("rfc822", value));
    let is_atom = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
    let address = plain(address, MAX_ORCPT)?;
    let fits = match kind.eq_ignore_ascii_case("rfc822") {
        true => Address::parse(&address).is_some_and(|path| path.address.is_strict()),
        false => !kind.is_empty() && kind.bytes().all(is_atom),
    };
    fits.then(|| format!("{kind};{address}"))
}

/// What xtext stands for, or the text itself where somebody did not encode it.
fn plain(value: &str, max: usize) -> Option<String> {
    let as_given = || value.is_ascii().then(|| value.to_owned());
    decode_xtext(value).or_else(as_given).filter(|text| (1..=max).contains(&text.len()))
}
