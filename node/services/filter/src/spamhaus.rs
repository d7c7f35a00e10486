//! The zones of the Spamhaus block lists, which setup and the admin console recommend.
//!
//! The key is stored as the first label of each zone. It is write-only: the API shows a zone without
//! it, and adds it to a zone that is sent back in that form.

use posthouse_directory::Directory;
use serde_json::Value;

use crate::dnsbl::DnsblKind;

/// The page with the terms of use, which apply to the public mirrors and to a free key.
pub const TERMS_URL: &str = "https://www.spamhaus.org/organization/dnsblusage/";

/// The parent domain of the zones of the Data Query Service (DQS).
const DQS_DOMAIN: &str = "dq.spamhaus.net";
const KEY_LENGTH: usize = 26;

/// The text is not a DQS key. The error does not quote it, because it may be most of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a DQS key consists of 26 letters and digits; copy it from your Spamhaus account")]
pub struct InvalidKey;

/// Returns the zone for each kind of list: that of the DQS with a key, or that of the public
/// mirrors if `key` is blank. The key may be pasted as one of its zones, such as
/// `KEY.zen.dq.spamhaus.net`. The result contains the key, and is therefore a secret.
pub fn zones(key: &str) -> Result<[(DnsblKind, String); 2], InvalidKey> {
    let key = parse_key(key)?;
    let zone = |list: &str| match &key {
        Some(key) => format!("{key}.{list}.{DQS_DOMAIN}"),
        None => format!("{list}.spamhaus.org"),
    };
    Ok([(DnsblKind::Addresses, zone("zen")), (DnsblKind::Domains, zone("dbl"))])
}

/// Returns a key in its stored form, or `None` if the text is blank.
pub fn parse_key(text: &str) -> Result<Option<String>, InvalidKey> {
    let text = text.replace(char::is_whitespace, "").to_ascii_lowercase();
    if text.is_empty() {
        return Ok(None);
    }
    let key = match text.trim_end_matches('.').split('.').collect::<Vec<_>>()[..] {
        [key] | [key, _, "dq", "spamhaus", "net"] => key,
        _ => return Err(InvalidKey),
    };
    let is_valid = key.len() == KEY_LENGTH && key.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_valid.then(|| Some(key.to_owned())).ok_or(InvalidKey)
}

/// Splits a zone of the DQS into its key, if it has one, and the name of the list.
fn split_zone(zone: &str) -> Option<(Option<&str>, &str)> {
    let length = zone.to_ascii_lowercase().strip_suffix(DQS_DOMAIN)?.strip_suffix('.')?.len();
    match zone.get(..length)?.rsplit_once('.') {
        Some((key, _)) => Some((Some(key), zone.get(key.len() + 1..)?)),
        None => Some((None, zone)),
    }
}

/// Returns whether a zone, with or without a key, belongs to the DQS.
pub fn is_dqs_zone(zone: &str) -> bool {
    split_zone(zone).is_some()
}

/// Returns a zone without its DQS key, such as `zen.dq.spamhaus.net`.
pub fn without_key(zone: &str) -> &str {
    split_zone(zone).map_or(zone, |(_, name)| name)
}

/// Returns a zone of the DQS with this key, or with none. Any other zone is unchanged.
pub fn with_key(zone: &str, key: Option<&str>) -> String {
    match key.filter(|_| is_dqs_zone(zone)) {
        Some(key) => format!("{key}.{}", without_key(zone)),
        None => without_key(zone).to_owned(),
    }
}

fn key_of(zone: &str) -> Option<&str> {
    split_zone(zone)?.0
}

/// Adds the key to a zone of the DQS that lacks one: that of the same list among the `configured`
/// zones, or else that of any other.
pub fn with_stored_key(zone: &str, configured: &[String]) -> String {
    let same = configured.iter().filter(|other| without_key(other).eq_ignore_ascii_case(zone));
    let stored = || same.chain(configured).find_map(|other| key_of(other));
    with_key(zone, key_of(zone).or_else(stored))
}

fn configured_zones(directory: &Directory) -> Vec<String> {
    DnsblKind::ALL.map(|kind| kind.zones(directory)).concat()
}

/// Returns the DQS key of the configured lists.
pub fn stored_key(directory: &Directory) -> Option<String> {
    configured_zones(directory).iter().find_map(|zone| key_of(zone)).map(str::to_owned)
}

/// Returns whether `text`, in any form that [`zones`] accepts, is the stored key.
pub fn holds_key(directory: &Directory, text: &str) -> bool {
    parse_key(text).is_ok_and(|key| key == stored_key(directory))
}

/// Removes the DQS key from the value of a setting, if that setting names block lists.
pub fn hide_key_in_setting(name: &str, value: &mut Value) {
    change_zones(name, value, |zone| without_key(zone).to_owned());
}

/// Reverses [`hide_key_in_setting`] for a value that is about to be stored.
pub fn restore_key_in_setting(directory: &Directory, name: &str, value: &mut Value) {
    change_zones(name, value, |zone| with_stored_key(zone, &configured_zones(directory)));
}

fn change_zones(name: &str, value: &mut Value, change: impl Fn(&str) -> String) {
    if let Value::String(list) = value
        && DnsblKind::ALL.iter().any(|kind| kind.setting() == name)
    {
        let change_part = |part: &str| match part.trim() {
            zone if is_dqs_zone(zone) => part.replacen(zone, &change(zone), 1),
            _ => part.to_owned(),
        };
        *list = list.split(',').map(change_part).collect::<Vec<_>>().join(",");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "abcdefghijklm0123456789xyz";

    fn names(key: &str) -> Result<[String; 2], InvalidKey> {
        zones(key).map(|zones| zones.map(|(_, zone)| zone))
    }

    #[test]
    fn pasted_key_selects_the_dqs_and_no_key_the_public_mirrors() {
        assert_eq!(names(" ").unwrap(), ["zen.spamhaus.org", "dbl.spamhaus.org"]);
        let expected = ["zen", "dbl"].map(|list| format!("{KEY}.{list}.dq.spamhaus.net"));
        let spaced = (0..=KEY.len()).map(|at| format!("{}\u{a0} {}\n", &KEY[..at], &KEY[at..]));
        let others = [KEY.to_uppercase(), expected[0].clone(), format!("{}.", expected[1])];
        for text in spaced.chain(others) {
            assert_eq!(names(&text).as_ref(), Ok(&expected), "{text:?}");
        }
    }

    #[test]
    fn zone_that_is_shown_without_its_key_gets_it_back() {
        let configured = ["one.zen.dq.spamhaus.net", "two.dbl.dq.spamhaus.net"].map(String::from);
        for (sent, shown, stored) in [
            ("dbl.dq.spamhaus.net", "dbl.dq.spamhaus.net", "two.dbl.dq.spamhaus.net"),
            ("zrd.dq.spamhaus.net", "zrd.dq.spamhaus.net", "one.zrd.dq.spamhaus.net"),
            ("new.ZEN.DQ.Spamhaus.net", "ZEN.DQ.Spamhaus.net", "new.ZEN.DQ.Spamhaus.net"),
            ("zen.spamhaus.org", "zen.spamhaus.org", "zen.spamhaus.org"),
            ("a.b.xdq.spamhaus.net", "a.b.xdq.spamhaus.net", "a.b.xdq.spamhaus.net"),
        ] {
            assert_eq!(with_stored_key(sent, &configured), stored);
            assert_eq!(without_key(stored), shown);
        }
    }

    #[test]
    fn other_text_is_refused() {
        let altered = (0..KEY.len()).flat_map(|at| {
            ["", "aa", ".", ",", "\"", "-", "é"]
                .map(|text| format!("{}{text}{}", &KEY[..at], &KEY[at + 1..]))
        });
        let zones = [
            "zen.spamhaus.org".to_owned(),
            "your_DQS_key.zen.dq.spamhaus.net".to_owned(),
            format!("{KEY}.zen.dq.example.net"),
        ];
        for text in altered.chain(zones) {
            assert_eq!(names(&text), Err(InvalidKey), "{text:?}");
        }
    }
}
