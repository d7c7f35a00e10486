//! Parameters of MAIL and RCPT: SIZE, BODY, SMTPUTF8, AUTH, RET, ENVID, NOTIFY and ORCPT.
//!
//! These parameters are optional. An unusable value is ignored and never causes a rejection,
//! because many clients copy arbitrary settings into them.

use super::{Address, Rejection, Reply, decode_xtext};

/// Maximum length of a MAIL or RCPT line in bytes: 512 (RFC 5321 §4.5.3.1.4) plus the allowances
/// for SIZE (26), BODY (16), SMTPUTF8 (10), AUTH (500) and DSN (500 each), rounded up.
pub const MAX_MAIL_LINE: usize = 2048;

/// The BODY parameter of MAIL (RFC 6152).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BodyType {
    /// 7BIT, or not given.
    #[default]
    SevenBit,
    EightBitMime,
}

/// Parameters of MAIL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MailParameters {
    /// SIZE (RFC 1870).
    pub size: Option<u64>,
    pub body: BodyType,
    /// SMTPUTF8 (RFC 6531).
    pub utf8: bool,
    /// RET=FULL (RFC 3461 §4.3).
    pub return_full: bool,
    /// The decoded ENVID (RFC 3461 §4.4).
    pub envelope_id: Option<String>,
}

/// Parameters of RCPT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RcptParameters {
    /// NOTIFY (RFC 3461 §4.1) as a bit set: 1 is SUCCESS, 2 is FAILURE and 4 is DELAY. The value 0
    /// is NEVER.
    pub notify: u8,
    /// The decoded ORCPT as `type;address` (RFC 3461 §4.2).
    pub original: Option<String>,
}

/// Maximum length of a decoded ENVID (RFC 3461 §4.4).
const MAX_ENVID: usize = 100;
/// Maximum length of a decoded ORCPT (RFC 3461 §4.2).
const MAX_ORCPT: usize = 500;
/// The default for NOTIFY: FAILURE and DELAY.
const DEFAULT_NOTIFY: u8 = 6;
/// Maximum length of a parameter name that is echoed in a reply.
const MAX_ECHOED_NAME: usize = 40;

/// Splits `text` into `NAME[=value]` pairs.
fn pairs(text: &str) -> impl Iterator<Item = (String, &str)> {
    text.split([' ', '\t']).filter(|word| !word.is_empty()).map(|word| {
        let (name, value) = word.split_once('=').unwrap_or((word, ""));
        (name.to_ascii_uppercase(), value)
    })
}

/// Rejects a parameter that the server did not advertise. It cannot be ignored, because it may
/// change the meaning of the message.
fn unknown_parameter(name: &str) -> Rejection {
    let detail = name.chars().filter(char::is_ascii_graphic).take(MAX_ECHOED_NAME).collect();
    Rejection { reply: Reply::UnknownParameter, detail: Some(detail) }
}

impl MailParameters {
    /// Parses the text after the path of a MAIL command.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let mut parsed = Self::default();
        for (name, value) in pairs(text) {
            match name.as_str() {
                "SIZE" => parsed.size = size(value),
                "BODY" => parsed.body = body_type(value)?,
                "SMTPUTF8" => parsed.utf8 = true,
                // AUTH matters only to servers that trust the client (RFC 4954 §5), and this server
                // trusts no client.
                "AUTH" => {}
                "RET" => parsed.return_full = value.eq_ignore_ascii_case("FULL"),
                "ENVID" => parsed.envelope_id = decode_lenient(value, MAX_ENVID),
                _ => return Err(unknown_parameter(&name)),
            }
        }
        Ok(parsed)
    }
}

impl RcptParameters {
    /// Parses the text after the path of a RCPT command.
    pub fn parse(text: &str) -> Result<Self, Rejection> {
        let mut parsed = Self { notify: DEFAULT_NOTIFY, original: None };
        for (name, value) in pairs(text) {
            match name.as_str() {
                "NOTIFY" => parsed.notify = notify(value).unwrap_or(DEFAULT_NOTIFY),
                "ORCPT" => parsed.original = original(value),
                _ => return Err(unknown_parameter(&name)),
            }
        }
        Ok(parsed)
    }
}

fn size(value: &str) -> Option<u64> {
    let is_number = !value.is_empty() && value.bytes().all(|b| b.is_ascii_digit());
    is_number.then(|| value.parse().unwrap_or(u64::MAX))
}

fn body_type(value: &str) -> Result<BodyType, Rejection> {
    match value.to_ascii_uppercase().as_str() {
        "" | "7BIT" => Ok(BodyType::SevenBit),
        "8BITMIME" | "8BIT" => Ok(BodyType::EightBitMime),
        other => Err(unknown_parameter(&format!("BODY={other}"))),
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

/// Parses an ORCPT value of the form `type;xtext`. Only well-formed addresses are kept, because
/// they are passed to next hops and copied into DSNs.
fn original(value: &str) -> Option<String> {
    let (kind, address) = value.split_once(';').unwrap_or(("rfc822", value));
    let is_atom = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
    let address = decode_lenient(address, MAX_ORCPT)?;
    let is_valid = match kind.eq_ignore_ascii_case("rfc822") {
        true => Address::parse(&address).is_some_and(|path| path.address.is_strict()),
        false => !kind.is_empty() && kind.bytes().all(is_atom),
    };
    is_valid.then(|| format!("{kind};{address}"))
}

/// Decodes xtext, or returns the value unchanged if the client did not encode it.
fn decode_lenient(value: &str, max: usize) -> Option<String> {
    let as_given = || value.is_ascii().then(|| value.to_owned());
    decode_xtext(value).or_else(as_given).filter(|text| (1..=max).contains(&text.len()))
}
