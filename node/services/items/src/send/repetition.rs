//! Decides whether a request repeats an earlier submission.
//!
//! The client's id for a request cannot decide this alone: some clients reuse one for another
//! message, and others choose a new one for each attempt. Submissions are therefore keyed by the
//! client and the content, or by the client and the event for iMIP, and the note of each records how
//! it was requested.

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;
use posthouse_store::DeliveryId;
use serde::{Deserialize, Serialize};

const HOUR_MILLIS: u64 = 3_600_000;
const DAY_MILLIS: u64 = 24 * HOUR_MILLIS;
/// The time in which a client repeats a request after its timeout or a failover.
const RETRY_MILLIS: u64 = 180_000;
/// No client has given up on a request that is answered within this time.
const PROMPT_MILLIS: u64 = 10_000;
/// The maximum number of messages in a day from one client about one event to the same recipients.
const MAX_MEETING_MESSAGES: usize = 20;

/// The hashes that are stored with a submission.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Note {
    pub(super) client_id: u64,
    pub(super) message_id: Option<u64>,
    pub(super) content: u64,
}

/// An earlier submission with the same key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Earlier {
    pub(super) id: DeliveryId,
    pub(super) sent: Timestamp,
    pub(super) note: Note,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    New,
    Repeats(DeliveryId),
    /// The client has sent too many messages about this event.
    OverLimit,
}

/// The requests without an id that this node has answered while the client still waited. The same
/// message after such a request is sent on purpose.
#[derive(Default)]
pub struct AnsweredRequests(Mutex<Cache<u64, (), 4_096>>);

/// A request to send that has no id of the client's.
pub struct AnonymousRequest {
    pub(super) client_id: u64,
    pub(super) began: Timestamp,
}

impl AnsweredRequests {
    /// A request whose connection is lost is cancelled before it gets here.
    pub fn add(&self, AnonymousRequest { client_id, began }: AnonymousRequest, now: Timestamp) {
        if now.0.saturating_sub(began.0) < PROMPT_MILLIS {
            self.0.lock().insert(client_id, ());
        }
    }

    pub(super) fn contains(&self, client_id: u64) -> bool {
        self.0.lock().get(&client_id).is_some()
    }
}

/// Returns the client id for a request that has none, if the same message has just been submitted.
/// Without a Message-ID, only the time distinguishes a retry from a message that is sent again.
pub(super) fn recent_client_id(note: Note, earlier: &[Earlier], now: Timestamp) -> Option<u64> {
    let is_retried = |one: &&Earlier| {
        (one.note.message_id, one.note.content) == (note.message_id, note.content)
            && now.0.saturating_sub(one.sent.0) < RETRY_MILLIS
    };
    earlier.iter().rfind(is_retried).map(|one| one.note.client_id)
}

/// Classifies a request. `earlier` is ordered from oldest to newest.
pub(super) fn classify(
    note: Note,
    is_meeting: bool,
    earlier: &[Earlier],
    now: Timestamp,
) -> Verdict {
    let age = |one: &Earlier| now.0.saturating_sub(one.sent.0);
    let is_same_request = |one: &&Earlier| {
        let is_same_client_id = one.note.client_id == note.client_id;
        one.note.content == note.content
            && match one.note.message_id == note.message_id {
                true => is_same_client_id || note.message_id.is_some(),
                // The client has rebuilt the message for a retry, or reuses its id much later.
                false => is_same_client_id && age(one) < HOUR_MILLIS,
            }
    };
    // Only the latest message about an event counts, so that a user can return to an earlier answer.
    let same_meeting = earlier
        .last()
        .filter(|one| is_meeting && one.note.content == note.content && age(one) < DAY_MILLIS);
    let recent = earlier.iter().filter(|one| age(one) < DAY_MILLIS).count();
    match earlier.iter().find(is_same_request).or(same_meeting) {
        Some(first) => Verdict::Repeats(first.id),
        None if is_meeting && recent >= MAX_MEETING_MESSAGES => Verdict::OverLimit,
        None => Verdict::New,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPEATS: Verdict = Verdict::Repeats(DeliveryId(0));

    fn note(client_id: u64, message_id: u64, content: u64) -> Note {
        Note { client_id, message_id: (message_id > 0).then_some(message_id), content }
    }

    fn verdict_for(request: Note, is_meeting: bool, earlier: &[Note], age: u64) -> Verdict {
        let entry = |(note, id): (&Note, u128)| Earlier {
            id: DeliveryId(id),
            sent: Timestamp(0),
            note: *note,
        };
        let earlier: Vec<_> = earlier.iter().zip(0..).map(entry).collect();
        classify(request, is_meeting, &earlier, Timestamp(age))
    }

    #[test]
    fn a_retry_is_recognised_by_its_client_id_or_its_message_id() {
        for (first, request, age, verdict) in [
            (note(1, 1, 1), note(1, 1, 1), 3 * DAY_MILLIS, REPEATS),
            (note(1, 0, 1), note(1, 0, 1), 3 * DAY_MILLIS, REPEATS),
            (note(1, 1, 1), note(2, 1, 1), 3 * DAY_MILLIS, REPEATS),
            (note(1, 1, 1), note(1, 2, 1), 1000, REPEATS),
            (note(1, 1, 1), note(1, 2, 1), DAY_MILLIS, Verdict::New),
            (note(1, 1, 1), note(2, 2, 1), 1000, Verdict::New),
            (note(1, 0, 1), note(2, 0, 1), 1000, Verdict::New),
        ] {
            assert_eq!(
                verdict_for(request, false, &[first], age),
                verdict,
                "{first:?} {request:?}"
            );
        }
    }

    #[test]
    fn a_request_without_an_id_is_a_retry_only_for_a_short_time() {
        let earlier = [Earlier { id: DeliveryId(0), sent: Timestamp(0), note: note(7, 0, 1) }];
        let id_for = |request, age| recent_client_id(request, &earlier, Timestamp(age));
        assert_eq!(id_for(note(0, 0, 1), RETRY_MILLIS - 1), Some(7));
        assert_eq!(id_for(note(0, 0, 1), RETRY_MILLIS), None);
        assert_eq!(id_for(note(0, 2, 1), 0), None);
    }

    #[test]
    fn only_a_prompt_answer_counts_as_received() {
        let answered = AnsweredRequests::default();
        answered.add(
            AnonymousRequest { client_id: 1, began: Timestamp(5) },
            Timestamp(4 + PROMPT_MILLIS),
        );
        answered.add(
            AnonymousRequest { client_id: 2, began: Timestamp(5) },
            Timestamp(5 + PROMPT_MILLIS),
        );
        assert_eq!([1, 2, 3].map(|id| answered.contains(id)), [true, false, false]);
    }

    #[test]
    fn a_reused_client_id_does_not_suppress_a_different_message() {
        assert_eq!(verdict_for(note(1, 1, 2), true, &[note(1, 1, 1)], 0), Verdict::New);
    }

    #[test]
    fn an_invitation_that_a_phone_sends_again_and_again_goes_out_once_a_day() {
        let (first, again) = (note(1, 1, 1), note(2, 2, 1));
        assert_eq!(verdict_for(again, true, &[first], 23 * HOUR_MILLIS), REPEATS);
        assert_eq!(verdict_for(again, true, &[first], DAY_MILLIS), Verdict::New);
    }

    #[test]
    fn a_user_can_return_to_an_earlier_answer() {
        assert_eq!(
            verdict_for(note(3, 3, 1), true, &[note(1, 1, 1), note(2, 2, 2)], 0),
            Verdict::New
        );
    }

    #[test]
    fn messages_about_one_event_are_limited_per_day() {
        let earlier: Vec<_> = (1..=20).map(|n| note(n, n, n)).collect();
        let next = note(21, 21, 21);
        assert_eq!(verdict_for(next, true, &earlier[1..], 0), Verdict::New);
        assert_eq!(verdict_for(next, true, &earlier, 0), Verdict::OverLimit);
        assert_eq!(verdict_for(next, true, &earlier, DAY_MILLIS), Verdict::New);
        assert_eq!(verdict_for(note(1, 1, 1), true, &earlier, 0), REPEATS);
    }
}
