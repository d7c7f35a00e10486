//! Checks events with an attendee. An acknowledged event must exist, and an event must exist if and
//! only if exactly one invitation does.

use std::collections::{BTreeMap, BTreeSet};

use super::{Kind, Verdict};
use crate::ledger::{Op, Outcome, Record};

/// The final state after the queue has drained. Each item is the id of the operation that created
/// it.
#[derive(Clone, Debug, Default)]
pub struct Meetings {
    /// The events in the organiser's calendar.
    pub events: Vec<String>,
    /// The invitations in the attendee's INBOX.
    pub invitations: Vec<String>,
    /// The events in the attendee's calendar.
    pub copies: Vec<String>,
}

/// Checks the invitations of a history and adds the results to `report`.
pub fn judge(history: &[Record], last: &Meetings, verdict: &mut Verdict) {
    let mut counts: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
    for (place, ids) in [&last.events, &last.invitations, &last.copies].into_iter().enumerate() {
        ids.iter().for_each(|id| counts.entry(id).or_default()[place] += 1);
    }
    let mut tried = BTreeSet::new();
    for record in history {
        let Op::Invite { id } = &record.op else { continue };
        tried.insert(id.as_str());
        verdict.meetings += u64::from(record.outcome.is_done());
        let found = counts.get(id.as_str()).copied().unwrap_or_default();
        let holds = match record.outcome {
            Outcome::Done => found == [1; 3],
            Outcome::Permanent(_) => found == [0; 3],
            _ => found == [1; 3] || found == [0; 3],
        };
        if !holds {
            let [events, invitations, copies] = found;
            let text = format!(
                "{id} by node {} ({:?}): {events} events, {invitations} invitations, {copies} in the guest's calendar",
                record.node, record.outcome
            );
            verdict.break_promise(Kind::Meeting, text);
        }
    }
    for id in counts.keys().filter(|id| !tried.contains(*id)) {
        verdict.break_promise(Kind::Meeting, format!("nobody has invited to {id}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_there_with_one_invitation_or_not_at_all() {
        let (unknown, refused) =
            (Outcome::Unknown("broke".into()), Outcome::Permanent("403".into()));
        for (outcome, id, [events, invitations, copies], is_right) in [
            (Outcome::Done, "a", [1, 1, 1], true),
            (unknown.clone(), "a", [1, 1, 1], true),
            (unknown.clone(), "a", [0, 0, 0], true),
            (refused.clone(), "a", [0, 0, 0], true),
            (Outcome::Done, "a", [0, 0, 0], false),
            (Outcome::Done, "a", [1, 2, 1], false),
            (Outcome::Done, "a", [1, 1, 0], false),
            (Outcome::Done, "a", [1, 1, 2], false),
            (unknown.clone(), "a", [1, 0, 0], false),
            (unknown.clone(), "a", [0, 1, 1], false),
            (refused, "a", [1, 1, 1], false),
            (unknown, "invented", [1, 1, 1], false),
        ] {
            let times = |count| vec![id.to_owned(); count];
            let last = Meetings {
                events: times(events),
                invitations: times(invitations),
                copies: times(copies),
            };
            let op = Op::Invite { id: "a".into() };
            let history = [Record { client: 1, node: 1, begin: 1, end: 2, op, outcome }];
            let mut verdict = Verdict::default();
            judge(&history, &last, &mut verdict);
            assert_eq!(
                verdict.count(Kind::Meeting),
                usize::from(!is_right),
                "{history:?} {last:?}"
            );
        }
    }
}
