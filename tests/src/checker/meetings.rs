//! Checks events with an attendee. An acknowledged event must exist, and an event must exist if and
//! only if exactly one invitation does.

use std::collections::{BTreeMap, BTreeSet};

use super::{CheckReport, ViolationKind};
use crate::history::{Op, OpOutcome, OpRecord};

/// The final state after the queue has drained. Each item is the id of the operation that created
/// it.
#[derive(Clone, Debug, Default)]
pub struct FinalMeetings {
    /// The events in the organiser's calendar.
    pub events: Vec<String>,
    /// The invitations in the attendee's INBOX.
    pub invitations: Vec<String>,
    /// The events in the attendee's calendar.
    pub copies: Vec<String>,
}

/// Checks the invitations of a history and adds the results to `report`.
pub fn check_meetings(history: &[OpRecord], last: &FinalMeetings, report: &mut CheckReport) {
    let mut counts: BTreeMap<&str, [usize; 3]> = BTreeMap::new();
    for (index, ids) in [&last.events, &last.invitations, &last.copies].into_iter().enumerate() {
        ids.iter().for_each(|id| counts.entry(id).or_default()[index] += 1);
    }
    let mut attempted = BTreeSet::new();
    for record in history {
        let Op::Invite { id } = &record.op else { continue };
        attempted.insert(id.as_str());
        report.meetings += u64::from(record.outcome.is_done());
        let found = counts.get(id.as_str()).copied().unwrap_or_default();
        let holds = match record.outcome {
            OpOutcome::Done => found == [1; 3],
            OpOutcome::Permanent(_) => found == [0; 3],
            _ => found == [1; 3] || found == [0; 3],
        };
        if !holds {
            let [events, invitations, copies] = found;
            let text = format!(
                "{id} by node {} ({:?}): {events} events, {invitations} invitations, {copies} in the guest's calendar",
                record.node, record.outcome
            );
            report.add_violation(ViolationKind::Meeting, text);
        }
    }
    for id in counts.keys().filter(|id| !attempted.contains(*id)) {
        report.add_violation(ViolationKind::Meeting, format!("nobody has invited to {id}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_exists_with_exactly_one_invitation_or_not_at_all() {
        let (unknown, refused) =
            (OpOutcome::Unknown("broke".into()), OpOutcome::Permanent("403".into()));
        for (outcome, id, [events, invitations, copies], is_valid) in [
            (OpOutcome::Done, "a", [1, 1, 1], true),
            (unknown.clone(), "a", [1, 1, 1], true),
            (unknown.clone(), "a", [0, 0, 0], true),
            (refused.clone(), "a", [0, 0, 0], true),
            (OpOutcome::Done, "a", [0, 0, 0], false),
            (OpOutcome::Done, "a", [1, 2, 1], false),
            (OpOutcome::Done, "a", [1, 1, 0], false),
            (OpOutcome::Done, "a", [1, 1, 2], false),
            (unknown.clone(), "a", [1, 0, 0], false),
            (unknown.clone(), "a", [0, 1, 1], false),
            (refused, "a", [1, 1, 1], false),
            (unknown, "invented", [1, 1, 1], false),
        ] {
            let times = |count| vec![id.to_owned(); count];
            let last = FinalMeetings {
                events: times(events),
                invitations: times(invitations),
                copies: times(copies),
            };
            let op = Op::Invite { id: "a".into() };
            let history = [OpRecord { client: 1, node: 1, begin: 1, end: 2, op, outcome }];
            let mut report = CheckReport::default();
            check_meetings(&history, &last, &mut report);
            assert_eq!(
                report.count(ViolationKind::Meeting),
                usize::from(!is_valid),
                "{history:?} {last:?}"
            );
        }
    }
}
