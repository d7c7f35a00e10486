//! Normalises values for comparison by a matching rule (RFC 4517 §4.2, RFC 4518).

use posthouse_directory::name::{fold, search_form, telephone_form};

use crate::{dn::Dn, octets, schema::MatchingRule};

/// Normalises a value, or returns `None` if it is invalid for the matching rule.
pub(crate) fn normalize(rule: MatchingRule, value: &str) -> Option<String> {
    match rule {
        MatchingRule::CaseIgnore => Some(search_form(value)),
        MatchingRule::Telephone => Some(telephone_form(value)),
        MatchingRule::ObjectIdentifier => Some(normalize_oid(value)),
        MatchingRule::Uuid => uuid::Uuid::parse_str(value).ok().map(|uuid| uuid.to_string()),
        MatchingRule::Guid => normalize_guid(value),
        MatchingRule::Integer => parse_integer(value).map(sortable_integer),
        MatchingRule::Time => normalize_time(value),
        MatchingRule::Dn => Dn::parse(value).map(|dn| {
            let parts: Vec<String> = dn.0.iter().map(|(a, v)| format!("{a}={v}")).collect();
            parts.join("\n")
        }),
        MatchingRule::Octets => None,
    }
}

/// Normalises a UUID that is given as text or as 16 octets in Active Directory's byte order
/// (MS-DTYP §2.3.4.2).
fn normalize_guid(value: &str) -> Option<String> {
    let octets = || uuid::Uuid::from_slice_le(&octets::unescape(value)).ok();
    octets().or_else(|| uuid::Uuid::parse_str(value).ok()).map(|uuid| uuid.to_string())
}

/// Parses an integer. A 32-bit value with the top bit set is negative even if it is written
/// unsigned, as in `groupType=2147483656`.
pub(crate) fn parse_integer(value: &str) -> Option<i64> {
    let number: i64 = value.trim().parse().ok()?;
    Some(u32::try_from(number).map_or(number, |bits| i64::from(bits.cast_signed())))
}

/// Formats an integer so that string order equals numeric order.
fn sortable_integer(number: i64) -> String {
    format!("{:020}", number.cast_unsigned() ^ 1 << 63)
}

/// Returns the case-folded name of an object class or attribute. A class may also be given by its
/// OID.
fn normalize_oid(value: &str) -> String {
    let by_oid = crate::schema::OBJECT_CLASSES
        .iter()
        .find(|(_, text)| text.split_whitespace().nth(1) == Some(value.trim()));
    by_oid.map_or_else(|| fold(value.trim()), |(name, _)| fold(name))
}

/// Normalises a GeneralizedTime to whole seconds. Only UTC is accepted.
fn normalize_time(value: &str) -> Option<String> {
    let digits = value.strip_suffix('Z')?;
    let digits = digits.split(['.', ',']).next()?;
    let good = (10..=14).contains(&digits.len()) && digits.len() % 2 == 0;
    let good = good && digits.bytes().all(|b| b.is_ascii_digit());
    good.then(|| format!("{digits:0<14}"))
}
