//! The Sender Rewriting Scheme (SRS) for forwarded mail. The next hop checks SPF for the domain of
//! the envelope sender, so that domain must be local. Bounces return to this server and are
//! forwarded to the original sender.

/// The base32 alphabet, which survives hosts that convert addresses to lower case.
const BASE32_ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
const SRS_PREFIX: &str = "SRS0=";
/// The number of days after which an SRS address expires.
const MAX_AGE_DAYS: u64 = 30;
/// The day counter in an SRS address wraps around at this value.
const TIMESTAMP_MODULUS: u64 = 1024;
/// The length of the hash in characters.
const HASH_LEN: usize = 8;
/// Maximum length of a rewritten local part. RFC 5321 §4.5.3.1.1 guarantees only 64 bytes, but
/// rewritten newsletter senders are longer, and hosts accept them.
const MAX_LOCAL: usize = 200;

fn base32_char(number: u64) -> char {
    char::from(BASE32_ALPHABET[(number % 32) as usize])
}

fn srs_hash(key: &[u8; 32], text: &str) -> String {
    let hash = blake3::keyed_hash(key, text.to_lowercase().as_bytes());
    hash.as_bytes().iter().take(HASH_LEN).map(|byte| base32_char(u64::from(*byte))).collect()
}

/// Returns the SRS address for `sender`, or `None` if it would be too long for hosts to accept.
pub(crate) fn encode(key: &[u8; 32], day: u64, sender: &str, local_domain: &str) -> Option<String> {
    let (local, domain) = sender.rsplit_once('@')?;
    let day = day % TIMESTAMP_MODULUS;
    let rest = format!("{}{}={domain}={local}", base32_char(day / 32), base32_char(day));
    let wrapped = format!("{SRS_PREFIX}{}={rest}", srs_hash(key, &rest));
    (wrapped.len() <= MAX_LOCAL).then(|| format!("{wrapped}@{local_domain}"))
}

/// Returns whether a local part has the SRS prefix.
pub(crate) fn is_srs(local: &str) -> bool {
    local.get(..SRS_PREFIX.len()).is_some_and(|start| start.eq_ignore_ascii_case(SRS_PREFIX))
}

/// Returns the original sender of an SRS local part, if its hash is valid and it has not expired.
pub(crate) fn decode(key: &[u8; 32], day: u64, local: &str) -> Option<String> {
    let (given, rest) = local.get(SRS_PREFIX.len()..)?.split_once('=')?;
    if !is_srs(local) || !given.eq_ignore_ascii_case(&srs_hash(key, rest)) {
        return None;
    }
    let mut parts = rest.splitn(3, '=');
    let (timestamp, domain, local) = (parts.next()?, parts.next()?, parts.next()?);
    let number =
        |symbol: u8| BASE32_ALPHABET.iter().position(|one| *one == symbol.to_ascii_lowercase());
    let [high, low] = timestamp.as_bytes() else { return None };
    let timestamp = (number(*high)? * 32 + number(*low)?) as u64;
    let age = (day % TIMESTAMP_MODULUS + TIMESTAMP_MODULUS - timestamp) % TIMESTAMP_MODULUS;
    (age <= MAX_AGE_DAYS).then(|| format!("{local}@{domain}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn srs_address_decodes_for_30_days_and_cannot_be_forged() {
        let key = [7; 32];
        let wrapped = encode(&key, 20_446, "Anna=x@news.test", "us.test").unwrap();
        let (local, domain) = wrapped.rsplit_once('@').unwrap();
        assert_eq!((domain, is_srs(local)), ("us.test", true));
        for (key, day, local, want) in [
            (key, 20_446, local.to_owned(), Some("Anna=x@news.test")),
            (key, 20_476, local.to_lowercase(), Some("anna=x@news.test")),
            (key, 20_477, local.to_owned(), None),
            ([8; 32], 20_446, local.to_owned(), None),
            (key, 20_446, local.replace("news.test", "evil.test"), None),
            (key, 20_446, "SRS0=x".to_owned(), None),
            (key, 20_446, "srs".to_owned(), None),
        ] {
            assert_eq!(decode(&key, day, &local).as_deref(), want, "{local} {day}");
        }
        let long = format!("{}@news.test", "a".repeat(64));
        let wrapped = encode(&key, 1, &long, "us.test").unwrap();
        let (local, _) = wrapped.rsplit_once('@').unwrap();
        assert_eq!(decode(&key, 1, local), Some(long));
        assert_eq!(encode(&key, 1, &format!("{}@news.test", "a".repeat(200)), "us.test"), None);
    }
}
