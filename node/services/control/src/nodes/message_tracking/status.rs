//! Derives the status of a message from the outcomes of its recipients.

use std::collections::{BTreeSet, HashMap};

use posthouse_api_types::{MessageEvent, MessageStatus};

/// Returns the status of a message, given its events in order. `expand` returns the final
/// addresses to which an address leads.
pub(super) fn status_of(
    events: &[MessageEvent],
    expand: impl Fn(&str) -> Vec<String>,
) -> MessageStatus {
    let accepted = events.iter().find(|event| event.what == "accepted");
    let mut recipients =
        Recipients { is_junk: accepted.is_some_and(|event| event.junk), ..Recipients::default() };
    // A message is held under the addresses that its sender used, but released for each mailbox.
    let was_held = events.iter().any(|event| event.what == "held");
    for (event, address) in recipient_events(events, accepted) {
        let mut addresses = if was_held { expand(address) } else { Vec::new() };
        if addresses.is_empty() {
            addresses.push(address.to_owned());
        }
        for address in addresses {
            recipients.note(event, address.to_lowercase());
        }
    }

    let mut outcomes: BTreeSet<MessageStatus> = recipients.outcomes.values().copied().collect();
    // An address may lead elsewhere by now, so what a delivery has recorded comes first.
    let deliveries = events.iter().filter(|event| event.what == "delivered");
    let passed: BTreeSet<&String> = deliveries.flat_map(|event| &event.groups).collect();
    let is_pending = |address: &String| {
        !passed.contains(&address.to_lowercase())
            && !recipients.knows(address)
            && !expand(address).iter().any(|one| recipients.knows(one))
    };
    if accepted.is_some_and(|event| outcomes.is_empty() || event.to.iter().any(is_pending)) {
        let is_junk = recipients.is_junk && outcomes.is_empty();
        outcomes.insert(if is_junk { MessageStatus::Junk } else { MessageStatus::Accepted });
    }
    summarise(&outcomes).unwrap_or_else(|| without_outcome(events))
}

/// Pairs the events with their recipients, without journal reports and the copies of mail flow
/// rules. These have the id of the message, but the null sender.
fn recipient_events<'a>(
    events: &'a [MessageEvent],
    accepted: Option<&'a MessageEvent>,
) -> impl Iterator<Item = (&'a MessageEvent, &'a str)> {
    let has_sender = events.iter().any(|event| !event.from.is_empty());
    let is_named = move |address: &str| {
        accepted.is_none_or(|event| {
            event.to.iter().chain(&event.mailboxes).any(|one| one.eq_ignore_ascii_case(address))
        })
    };
    let all = events.iter().flat_map(|event| event.to.iter().map(move |to| (event, to.as_str())));
    all.filter(move |(event, address)| {
        // The queue lists its own steps as recipients with labels such as "(journal)".
        let is_step = address.starts_with('(');
        !is_step && if has_sender { !event.from.is_empty() } else { is_named(address) }
    })
}

/// What is known about each address, in lower case.
#[derive(Default)]
struct Recipients {
    /// The verdict of the spam filter.
    is_junk: bool,
    /// The addresses for which a rule or list has decided, and whether it chose the Junk folder.
    filed: HashMap<String, bool>,
    outcomes: HashMap<String, MessageStatus>,
}

impl Recipients {
    fn knows(&self, address: &str) -> bool {
        let address = address.to_lowercase();
        self.outcomes.contains_key(&address) || self.filed.contains_key(&address)
    }

    fn note(&mut self, event: &MessageEvent, address: String) {
        let is_junk = self.filed.get(&address).copied().unwrap_or(self.is_junk);
        let has_failed = self.outcomes.get(&address) == Some(&MessageStatus::Failed);
        let outcome = match event.what.as_str() {
            "sorted" => {
                self.filed.insert(address, event.junk);
                return;
            }
            "delivered" if is_junk => MessageStatus::Junk,
            "delivered" => MessageStatus::Delivered,
            "sent" => MessageStatus::Sent,
            "released" => MessageStatus::Released,
            "deferred" => MessageStatus::Deferred,
            "held" => MessageStatus::Held,
            "failed" => MessageStatus::Failed,
            // A discard after a failure says only that no bounce was sent.
            "discarded" if !has_failed => MessageStatus::Discarded,
            _ => return,
        };
        self.outcomes.insert(address, outcome);
    }
}

/// Returns the worst outcome, unless the message has reached only some of its recipients.
fn summarise(outcomes: &BTreeSet<MessageStatus>) -> Option<MessageStatus> {
    let (best, worst) = (*outcomes.first()?, *outcomes.last()?);
    let is_partial = best < MessageStatus::Accepted && worst > MessageStatus::Accepted;
    Some(if is_partial { MessageStatus::PartlyDelivered } else { worst })
}

/// Returns the status of a message that was not accepted, or whose events name no recipient.
fn without_outcome(events: &[MessageEvent]) -> MessageStatus {
    let status = |event: &MessageEvent| match event.what.as_str() {
        "refused" => Some(MessageStatus::Refused),
        "postponed" => Some(MessageStatus::Postponed),
        "discarded" => Some(MessageStatus::Discarded),
        _ => None,
    };
    events.iter().rev().find_map(status).unwrap_or(MessageStatus::Accepted)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses the type, the recipients and optionally `junk`, `via:ADDRESS` or `<>` for the null
    /// sender.
    fn event(text: &str) -> MessageEvent {
        let words: Vec<&str> = text.split(' ').collect();
        MessageEvent {
            what: words[0].into(),
            to: words[1].split(',').map(str::to_owned).collect(),
            from: if words.contains(&"<>") { String::new() } else { "sender".into() },
            junk: words.contains(&"junk"),
            groups: words.iter().filter_map(|one| Some(one.strip_prefix("via:")?.into())).collect(),
            ..MessageEvent::default()
        }
    }

    #[test]
    fn status_is_the_worst_outcome_among_the_real_recipients() {
        let expand = |address: &str| match address {
            "team" => vec!["a".to_owned(), "b".to_owned()],
            _ => Vec::new(),
        };
        for (history, expected) in [
            ("accepted a", "accepted"),
            ("accepted a junk", "junk"),
            ("accepted A; delivered a", "delivered"),
            ("accepted team; delivered a,b", "delivered"),
            ("accepted Former; delivered a via:former", "delivered"),
            ("accepted former,b; delivered a via:former", "accepted"),
            ("accepted a,b; sent a", "accepted"),
            ("accepted a,b; deferred a; sent b", "partly_delivered"),
            ("accepted a,b; failed a; sent b", "partly_delivered"),
            ("accepted a,b; failed a; deferred b", "failed"),
            ("accepted a,b; deferred a; sent b; sent a", "sent"),
            ("accepted a; failed a; discarded a", "failed"),
            ("accepted a; sorted a junk; delivered a", "junk"),
            ("accepted a junk; sorted a; delivered a; corrected a", "delivered"),
            ("accepted a junk; delivered a; sent journal <>", "junk"),
            ("accepted a; deferred (journal); delivered a; failed journal <>", "delivered"),
            ("accepted a <>; delivered a <>; sent journal <>", "delivered"),
            ("deferred a <>", "deferred"),
            ("accepted team; held team", "held"),
            ("accepted team; held team; released a", "partly_delivered"),
            ("accepted team; held team; released a; released b", "released"),
            ("accepted a; held a; discarded a", "discarded"),
            ("postponed a; accepted a; delivered a", "delivered"),
            ("postponed a; refused a; corrected a", "refused"),
        ] {
            let events: Vec<MessageEvent> = history.split("; ").map(event).collect();
            let status = serde_json::to_value(status_of(&events, expand)).unwrap();
            assert_eq!(status, expected, "{history}");
        }
    }
}
