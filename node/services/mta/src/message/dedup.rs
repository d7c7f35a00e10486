//! Message ids for logging and for duplicate detection.

use posthouse_cluster::Timestamp;
use posthouse_mime::{Date, Header};
use posthouse_store::DeliveryId;

/// Returns the id that identifies a message in the log, in its Received field and in the reply to
/// the client.
pub fn log_id(delivery: DeliveryId) -> String {
    delivery.log_id()
}

/// The BLAKE3 context string, which provides domain separation.
const HASH_CONTEXT: &str = "Posthouse 2026-12-17 a message with its envelope";

/// While a message's date is this close to the current time, every repetition is a duplicate.
const FRESH_SECONDS: u64 = 24 * 3600;
/// The longest period in which the repetition of any other message counts as a duplicate. A script
/// may send the same file every day.
const DEDUP_WINDOW_MS: u64 = 6 * 3_600_000;

/// The fields that a sender's outbound servers may rewrite for each attempt.
const TRANSIT_FIELDS: [&str; 9] = [
    "Received",
    "X-Received",
    "Received-SPF",
    "Authentication-Results",
    "DKIM-Signature",
    "X-Google-DKIM-Signature",
    "ARC-Seal",
    "ARC-Message-Signature",
    "ARC-Authentication-Results",
];

/// Returns a key that stays the same for the same message, sender and recipients, because a client
/// that gets no 250 reply sends the whole message again.
///
/// Returns `None` if the header has neither Message-ID and Date nor a queue id. Two identical
/// messages may then both be intended, such as repeated alerts from a machine.
pub fn dedup_key(
    sender: &str,
    mut recipients: Vec<String>,
    message: &[u8],
    now: Timestamp,
) -> Option<u128> {
    let header = Header::parse(message);
    let first = |name| header.all(name).next().map(|field| header.text(&field));
    let (date, ignored) = match first("Message-ID").and(first("Date")) {
        Some(date) => (Date::parse(&date), &TRANSIT_FIELDS[..]),
        None => (Some(queued_at(&first("Received")?)?), &[][..]),
    };
    let lines = header.lines().filter_map(|line| match line {
        Ok(field) => (!ignored.iter().any(|name| field.is(name))).then_some(field.raw),
        Err(line) => Some(line),
    });
    recipients.sort_unstable();
    let mut hasher = blake3::Hasher::new_derive_key(HASH_CONTEXT);
    hasher.update(&period(date, now).to_le_bytes());
    hasher.update(&(recipients.len() as u64).to_le_bytes());
    let envelope = std::iter::once(sender).chain(recipients.iter().map(String::as_str));
    let body = message.get(header.bytes().len()..);
    for part in envelope.map(str::as_bytes).chain(lines).chain(body) {
        hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
    }
    hasher.finalize().as_bytes().first_chunk().map(|first| u128::from_le_bytes(*first))
}

/// Returns the time in a Received field, provided that the field has a queue id.
fn queued_at(received: &str) -> Option<Date> {
    let (clauses, date) = received.rsplit_once(';')?;
    clauses.split_ascii_whitespace().find(|word| word.eq_ignore_ascii_case("id"))?;
    Date::parse(date.trim())
}

/// Numbers the period within which repetitions match. For current mail, the period depends on the
/// message's own date, so that no boundary falls between an attempt and its retry.
fn period(date: Option<Date>, now: Timestamp) -> u64 {
    let written = date.and_then(|date| u64::try_from(date.seconds()).ok());
    let is_fresh = written.is_some_and(|at| at.abs_diff(now.seconds()) < FRESH_SECONDS);
    if is_fresh { u64::MAX } else { now.0 / DEDUP_WINDOW_MS }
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
