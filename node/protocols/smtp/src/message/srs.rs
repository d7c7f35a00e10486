//! The Sender Rewriting Scheme (SRS) for forwarded mail. The next hop checks SPF for the domain of
//! the envelope sender, so that domain must be local. Bounces return to this server and are
//! forwarded to the original sender.

/// The base32 alphabet, which survives hosts that convert addresses to lower case.
const LETTERS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
const START: &str = "SRS0=";
/// The number of days after which an SRS address expires.
const VALID: u64 = 30;
/// The day counter in an SRS address wraps around at this value.
const DAYS: u64 = 1024;
/// The length of the hash in characters.
const SEAL: usize = 8;
/// Maximum length of a rewritten local part. RFC 5321 §4.5.3.1.1 guarantees only 64 bytes, but
/// rewritten newsletter senders are longer, and hosts accept them.
const MAX_LOCAL: usize = 200;

fn letter(number: u64) -> char {
    char::from(LETTERS[(number % 32) as usize])
}

fn seal(key: &[u8; 32], text: &str) -> String {
    let hash = blake3::keyed_hash(key, text.to_lowercase().as_bytes());
    hash.as_bytes().iter().take(SEAL).map(|byte| letter(u64::from(*byte))).collect()
}

/// Returns the SRS address for `sender`, or `None` if it would be too long for hosts to accept.
pub(crate) fn wrap(key: &[u8; 32], day: u64, sender: &str, ours: &str) -> Option<String> {
    let (local, domain) = sender.rsplit_once('@')?;
    let day = day % DAYS;
    let rest = format!("{}{}={domain}={local}", letter(day / 32), letter(day));
    let wrapped = format!("{START}{}={rest}", seal(key, &rest));
    (wrapped.len() <= MAX_LOCAL).then(|| format!("{wrapped}@{ours}"))
}

/// Returns whether a local part has the SRS prefix.
pub(crate) fn is_wrapped(local: &str) -> bool {
    local.get(..START.len()).is_some_and(|start| start.eq_ignore_ascii_case(START))
}

/// Returns the original sender of an SRS local part, if its hash is valid and it has not expired.
pub(crate) fn unwrap(key: &[u8; 32], day: u64, local: &str) -> Option<String> {
    let (given, rest) = local.get(START.len()..)?.split_once('=')?;
    if !is_wrapped(local) || !given.eq_ignore_ascii_case(&seal(key, rest)) {
        return None;
    }
    let mut parts = rest.splitn(3, '=');
    let (made, domain, local) = (parts.next()?, parts.next()?, parts.next()?);
    let number = |letter: u8| LETTERS.iter().position(|one| *one == letter.to_ascii_lowercase());
    let [high, low] = made.as_bytes() else { return None };
    let made = (number(*high)? * 32 + number(*low)?) as u64;
    let age = (day % DAYS + DAYS - made) % DAYS;
    (age <= VALID).then(|| format!("{local}@{domain}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_find_back_for_a_month_and_nobody_else_can_make_such_an_address() {
        let key = [7; 32];
        let wrapped = wrap(&key, 20_446, "Anna=x@news.test", "us.test").unwrap();
        let (local, domain) = wrapped.rsplit_once('@').unwrap();
        assert_eq!((domain, is_wrapped(local)), ("us.test", true));
        for (key, day, local, want) in [
            (key, 20_446, local.to_owned(), Some("Anna=x@news.test")),
            (key, 20_476, local.to_lowercase(), Some("anna=x@news.test")),
            (key, 20_477, local.to_owned(), None),
            ([8; 32], 20_446, local.to_owned(), None),
            (key, 20_446, local.replace("news.test", "evil.test"), None),
            (key, 20_446, "SRS0=x".to_owned(), None),
            (key, 20_446, "srs".to_owned(), None),
        ] {
            assert_eq!(unwrap(&key, day, &local).as_deref(), want, "{local} {day}");
        }
        let long = format!("{}@news.test", "a".repeat(64));
        let wrapped = wrap(&key, 1, &long, "us.test").unwrap();
        let (local, _) = wrapped.rsplit_once('@').unwrap();
        assert_eq!(unwrap(&key, 1, local), Some(long));
        assert_eq!(wrap(&key, 1, &format!("{}@news.test", "a".repeat(200)), "us.test"), None);
    }
}
