//! Message ids for logging and for duplicate detection.

use posthouse_cluster::Timestamp;
use posthouse_mime::Header;
use posthouse_store::DeliveryId;

/// Returns the id that identifies a message in the log, in its Received field and in the reply to
/// the client.
pub fn log_id(delivery: DeliveryId) -> String {
    format!("{:016x}", delivery.0 >> 64)
}

/// The BLAKE3 context string, which provides domain separation.
const HASH_CONTEXT: &str = "Posthouse 2026-12-17 a message with its envelope";

/// The longest period in which a repeated message counts as a duplicate. Clients retry within
/// minutes, so a later repetition is intentional.
const DEDUP_WINDOW_MS: u64 = 6 * 3_600_000;

/// Returns a key that stays the same for several hours for the same message, sender and recipients,
/// because a client that misses the 250 reply sends the whole message again. Returns `None` if
/// Message-ID or Date is missing: two identical messages may then both be intended, such as
/// repeated alerts from a machine.
pub fn dedup_key(
    sender: &str,
    mut recipients: Vec<String>,
    message: &[u8],
    now: Timestamp,
) -> Option<u128> {
    let header = Header::parse(message);
    if ["Message-ID", "Date"].iter().any(|name| header.all(name).next().is_none()) {
        return None;
    }
    recipients.sort_unstable();
    let mut hasher = blake3::Hasher::new_derive_key(HASH_CONTEXT);
    hasher.update(&(now.0 / DEDUP_WINDOW_MS).to_le_bytes());
    let envelope = std::iter::once(sender).chain(recipients.iter().map(String::as_str));
    for part in envelope.map(str::as_bytes).chain([message]) {
        hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
    }
    hasher.finalize().as_bytes().first_chunk().map(|first| u128::from_le_bytes(*first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dedup_key_covers_envelope_content_and_time_window() {
        const MESSAGE: &str = "Date: now\r\nMessage-ID: <1@x>\r\n\r\ntext";
        let at = |sender: &str, to: &[&str], message: &str, now: u64| {
            let to = to.iter().map(ToString::to_string).collect();
            dedup_key(sender, to, message.as_bytes(), Timestamp(now))
        };
        let id =
            |sender: &str, to: &[&str], message: &str| at(sender, to, message, DEDUP_WINDOW_MS);
        let first = id("a@x", &["b@x", "c@x"], MESSAGE);
        assert!(first.is_some());
        assert_eq!(first, id("a@x", &["c@x", "b@x"], MESSAGE));
        assert_eq!(first, at("a@x", &["b@x", "c@x"], MESSAGE, DEDUP_WINDOW_MS + 60_000));
        for other in [
            at("a@x", &["b@x", "c@x"], MESSAGE, 2 * DEDUP_WINDOW_MS),
            id("", &["b@x", "c@x"], MESSAGE),
            id("a@x", &["b@x"], MESSAGE),
            id("a@xb@x", &["c@x"], MESSAGE),
            id("a@x", &["b@x", "c@x"], &MESSAGE.replace("now", "later")),
            id("a@x", &["b@x", "c@x"], &MESSAGE.replace("text", "texts")),
        ] {
            assert!(other.is_some() && other != first);
        }
        for field in ["Date", "Message-ID"] {
            assert_eq!(id("a@x", &["b@x"], &MESSAGE.replace(field, "Other")), None);
        }
    }
}
