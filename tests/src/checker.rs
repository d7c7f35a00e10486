//! Checks a history of client operations. Every acknowledged message must exist exactly once, UIDs
//! and counters must never decrease, and no read may return a state older than one that a client
//! has already observed.
//!
//! The checks assume only that the clients' timestamps come from one monotonic clock. An operation
//! takes effect at one instant between its start and its end. An operation with an unknown outcome
//! takes effect at any time after its start, or never.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::{Deserialize, Serialize};

use crate::history::{MailboxView, Op, OpOutcome, OpRecord};

pub mod meetings;
pub mod register;
pub mod tally;
#[cfg(test)]
mod tests;

/// A violation of a consistency guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The guarantee that was violated.
    pub kind: ViolationKind,
    /// A human-readable description.
    pub text: String,
}

/// The kinds of violations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ViolationKind {
    /// An acknowledged message is missing.
    Lost,
    /// A message exists more than once.
    Duplicated,
    /// A message was never sent, or its content differs from what was sent.
    Phantom,
    /// A UID was assigned twice, UIDNEXT or HIGHESTMODSEQ decreased, UIDVALIDITY changed, or
    /// appended messages are out of order.
    Uid,
    /// A read missed a message that had been appended or observed before the read started.
    Stale,
    /// An expunged message reappeared.
    Resurrected,
    /// A register had a value that no order of the writes explains.
    Linearizability,
    /// A node returned an older value of a register after a newer one.
    Monotonicity,
    /// An event is lost or does not have exactly one invitation, or an invitation has no event.
    Meeting,
    /// The floating address had two holders for too long, or no single one after the round.
    FloatingAddress,
}

/// The statistics and violations of a checked history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CheckReport {
    /// The number of operations in the history.
    pub operations: u64,
    /// The number of acknowledged messages.
    pub acknowledged: u64,
    /// The number of messages with an unknown outcome, and how many of them were delivered.
    pub unknown: (u64, u64),
    /// The number of messages rejected with a temporary error, and how many of them were delivered
    /// anyway. This is allowed, but the sender will retry them.
    pub refused: (u64, u64),
    /// The numbers of operations that ended with a temporary error, with a permanent error and
    /// without a response.
    pub errors: (u64, u64, u64),
    /// The numbers of checked register operations and of registers.
    pub registers: (u64, u64),
    /// The number of acknowledged events with an attendee.
    #[serde(default)]
    pub meetings: u64,
    /// The number of acknowledged operations in each check of the workloads.
    #[serde(default)]
    pub workloads: BTreeMap<String, u64>,
    pub violations: Vec<Violation>,
}

impl CheckReport {
    pub(crate) fn add_violation(&mut self, kind: ViolationKind, text: String) {
        self.violations.push(Violation { kind, text });
    }

    /// Returns the number of violations of one kind.
    pub fn count(&self, kind: ViolationKind) -> usize {
        self.violations.iter().filter(|violation| violation.kind == kind).count()
    }
}

/// Checks a history. `last` holds the complete final state of the mailboxes after all faults were
/// healed. `damaged` lists the Message-IDs whose content differs from what was sent.
pub fn check_history(
    history: &[OpRecord],
    last: &BTreeMap<String, MailboxView>,
    damaged: &[String],
) -> CheckReport {
    let mut report = CheckReport { operations: history.len() as u64, ..CheckReport::default() };
    for record in history {
        match &record.outcome {
            OpOutcome::Temporary(_) => report.errors.0 += 1,
            OpOutcome::Permanent(_) => report.errors.1 += 1,
            OpOutcome::Unknown(_) => report.errors.2 += 1,
            _ => {}
        }
    }
    for id in damaged {
        report.add_violation(ViolationKind::Phantom, format!("{id} is not what was sent"));
    }
    let expunges = Expunges::from_history(history);
    check_messages(history, last, &expunges, &mut report);
    for (mailbox, view) in last {
        check_uids(mailbox, history, view, &mut report);
        check_reads(mailbox, history, &expunges, &mut report);
    }
    register::check_registers(history, &mut report);
    report
}

/// The attempted expunges. Maps `(mailbox, uid)` to the end time of the acknowledged operation, or
/// to `None` if it was not acknowledged.
struct Expunges(HashMap<(String, u32), Option<u64>>);

impl Expunges {
    fn from_history(history: &[OpRecord]) -> Self {
        let mut all = HashMap::new();
        for record in history {
            if let Op::Expunge { mailbox, uid } = &record.op {
                let done = record.outcome.is_done().then_some(record.end);
                let entry = all.entry((mailbox.clone(), *uid)).or_insert(done);
                *entry = entry.or(done);
            }
        }
        Self(all)
    }
}

fn sent_message(op: &Op) -> Option<(&str, &str)> {
    match op {
        Op::Deliver { mailbox, id } | Op::Append { mailbox, id } => Some((mailbox, id)),
        _ => None,
    }
}

/// Maps each mailbox and Message-ID to all UIDs under which any listing showed the message.
fn listed_uids(
    history: &[OpRecord],
    last: &BTreeMap<String, MailboxView>,
) -> HashMap<(String, String), BTreeSet<u32>> {
    let mut all: HashMap<_, BTreeSet<u32>> = HashMap::new();
    let lists = history.iter().filter_map(|record| match (&record.op, &record.outcome) {
        (Op::List { mailbox, .. }, OpOutcome::Seen(view)) => Some((mailbox, view)),
        _ => None,
    });
    for (mailbox, view) in lists.chain(last) {
        for (uid, id) in &view.messages {
            all.entry((mailbox.clone(), id.clone())).or_default().insert(*uid);
        }
    }
    all
}

fn check_messages(
    history: &[OpRecord],
    last: &BTreeMap<String, MailboxView>,
    expunges: &Expunges,
    report: &mut CheckReport,
) {
    let listed = listed_uids(history, last);
    let mut known = BTreeSet::new();
    for record in history {
        let Some((mailbox, id)) = sent_message(&record.op) else { continue };
        known.insert(id);
        let key = (mailbox.to_owned(), id.to_owned());
        let mut uids = listed.get(&key).cloned().unwrap_or_default();
        if let OpOutcome::Placed(_, uid) = record.outcome {
            uids.insert(uid);
        }
        let present = last
            .get(mailbox)
            .map_or(0, |view| view.messages.values().filter(|other| *other == id).count());
        let expunged = uids.iter().any(|uid| expunges.0.contains_key(&(mailbox.to_owned(), *uid)));
        if uids.len() > 1 {
            report.add_violation(
                ViolationKind::Duplicated,
                format!("{id} in {mailbox} has UIDs {uids:?}"),
            );
        }
        match &record.outcome {
            OpOutcome::Done | OpOutcome::Placed(..) => {
                report.acknowledged += 1;
                if present == 0 && !expunged {
                    let text =
                        format!("{id} to {mailbox} by node {} at {}", record.node, record.end);
                    report.add_violation(ViolationKind::Lost, text);
                }
            }
            OpOutcome::Unknown(_) => {
                report.unknown.0 += 1;
                report.unknown.1 += u64::from(!uids.is_empty());
            }
            OpOutcome::Temporary(_) => {
                report.refused.0 += 1;
                report.refused.1 += u64::from(!uids.is_empty());
            }
            OpOutcome::Permanent(text) if !uids.is_empty() => {
                let text = format!("{id} was rejected permanently ({text}) but is present");
                report.add_violation(ViolationKind::Phantom, text);
            }
            _ => {}
        }
    }
    for (mailbox, id) in listed.keys() {
        if !known.contains(id.as_str()) {
            report.add_violation(
                ViolationKind::Phantom,
                format!("nobody sent {id}, which is in {mailbox}"),
            );
        }
    }
}

/// The start time, end time and result of one listing of a mailbox.
type Observation<'a> = (u64, u64, &'a MailboxView);

fn observations<'a>(mailbox: &str, history: &'a [OpRecord]) -> Vec<Observation<'a>> {
    history
        .iter()
        .filter_map(|record| match (&record.op, &record.outcome) {
            (Op::List { mailbox: of, .. }, OpOutcome::Seen(view)) if of == mailbox => {
                Some((record.begin, record.end, view))
            }
            _ => None,
        })
        .collect()
}

/// Checks that `value` of each observation is at least the greatest value among the observations
/// that ended before it started.
fn check_monotonic<T: Copy + Ord + std::fmt::Display>(
    looks: &[Observation<'_>],
    name: &str,
    mailbox: &str,
    value: impl Fn(&MailboxView) -> T,
    report: &mut CheckReport,
) {
    let mut by_end: Vec<_> = looks.iter().collect();
    by_end.sort_by_key(|observation| observation.1);
    let (mut ended, mut greatest) = (by_end.into_iter().peekable(), None);
    for (begin, _, view) in looks {
        while let Some(observation) = ended.next_if(|observation| observation.1 < *begin) {
            greatest = greatest.max(Some(value(observation.2)));
        }
        if let Some(greatest) = greatest.filter(|greatest| value(view) < *greatest) {
            let text = format!("{name} of {mailbox} went from {greatest} to {}", value(view));
            report.add_violation(ViolationKind::Uid, text);
        }
    }
}

fn check_uids(mailbox: &str, history: &[OpRecord], last: &MailboxView, report: &mut CheckReport) {
    let mut looks = observations(mailbox, history);
    looks.push((u64::MAX, u64::MAX, last));
    let validities: BTreeSet<u32> =
        looks.iter().map(|observation| observation.2.validity).collect();
    if validities.len() > 1 {
        let text = format!("UIDVALIDITY of {mailbox} was {validities:?}");
        report.add_violation(ViolationKind::Uid, text);
    }
    check_monotonic(&looks, "UIDNEXT", mailbox, |view| view.next, report);
    check_monotonic(&looks, "HIGHESTMODSEQ", mailbox, |view| view.modseq, report);

    let mut owner: HashMap<u32, String> = HashMap::new();
    let mut claim = |uid: u32, id: &str, report: &mut CheckReport| {
        let before = owner.entry(uid).or_insert_with(|| id.to_owned());
        if before != id {
            let text = format!("UID {uid} of {mailbox} was {before} and {id}");
            report.add_violation(ViolationKind::Uid, text);
        }
    };
    for (_, _, view) in &looks {
        for (uid, id) in &view.messages {
            claim(*uid, id, report);
        }
    }
    let mut appended: Vec<(u64, u64, u32)> = Vec::new();
    for record in history {
        if let (Op::Append { mailbox: of, id }, OpOutcome::Placed(validity, uid)) =
            (&record.op, &record.outcome)
            && of == mailbox
        {
            claim(*uid, id, report);
            appended.push((record.begin, record.end, *uid));
            if *validity != last.validity {
                let text = format!("{id} was put under UIDVALIDITY {validity} of {mailbox}");
                report.add_violation(ViolationKind::Uid, text);
            }
        }
    }
    check_append_order(mailbox, &appended, &looks, report);
}

/// Checks that each appended message has a UID above those of earlier appends, and not below any
/// UIDNEXT observed earlier.
fn check_append_order(
    mailbox: &str,
    appended: &[(u64, u64, u32)],
    looks: &[Observation<'_>],
    report: &mut CheckReport,
) {
    let mut floors: Vec<(u64, u32)> =
        appended.iter().map(|(_, end, uid)| (*end, uid + 1)).collect();
    floors.extend(looks.iter().map(|(_, end, view)| (*end, view.next)));
    floors.sort_unstable();
    let (mut floors, mut floor) = (floors.into_iter().peekable(), 0);
    let mut appended = appended.to_vec();
    appended.sort_unstable();
    for (begin, _, uid) in appended {
        while let Some((_, next)) = floors.next_if(|(end, _)| *end < begin) {
            floor = floor.max(next);
        }
        if uid < floor {
            let text = format!("UID {uid} of {mailbox} was given when UIDNEXT had been {floor}");
            report.add_violation(ViolationKind::Uid, text);
        }
    }
}

/// Checks that no read misses a message that was already known to exist, or returns one that was
/// already expunged.
fn check_reads(mailbox: &str, history: &[OpRecord], expunges: &Expunges, report: &mut CheckReport) {
    // Readers only fetch new UIDs, so the messages that each client has seen are accumulated here.
    let mut known: HashMap<u32, BTreeSet<&str>> = HashMap::new();
    // An appended message is visible once it is acknowledged. A message received by SMTP may first
    // wait in the spool of another store, but once any client has seen it, it must be visible to
    // all.
    let mut known_since: HashMap<&str, u64> = HashMap::new();
    for record in history {
        match (&record.op, &record.outcome) {
            (Op::Append { mailbox: of, id }, OpOutcome::Placed(..)) if of == mailbox => {
                let since = known_since.entry(id).or_insert(record.end);
                *since = record.end.min(*since);
            }
            (Op::List { mailbox: of, .. }, OpOutcome::Seen(view)) if of == mailbox => {
                for id in view.messages.values() {
                    let since = known_since.entry(id).or_insert(record.end);
                    *since = record.end.min(*since);
                }
            }
            _ => {}
        }
    }
    let mut acknowledged: Vec<(u64, &str)> =
        known_since.into_iter().map(|(id, since)| (since, id)).collect();
    acknowledged.sort_unstable();
    // A message that was or may have been expunged does not have to be visible.
    let mut gone: BTreeSet<&str> = BTreeSet::new();
    let expunged = |uid: u32| expunges.0.contains_key(&(mailbox.to_owned(), uid));
    for record in history {
        match (&record.op, &record.outcome) {
            (Op::List { mailbox: of, .. }, OpOutcome::Seen(view)) if of == mailbox => {
                let present = view.messages.iter().filter(|(uid, _)| expunged(**uid));
                gone.extend(present.map(|(_, id)| id.as_str()));
            }
            (Op::Append { mailbox: of, id }, OpOutcome::Placed(_, uid))
                if of == mailbox && expunged(*uid) =>
            {
                gone.insert(id);
            }
            _ => {}
        }
    }
    for record in history {
        let (Op::List { mailbox: of, .. }, OpOutcome::Seen(view)) = (&record.op, &record.outcome)
        else {
            continue;
        };
        if of != mailbox {
            continue;
        }
        let seen = known.entry(record.client).or_default();
        seen.extend(view.messages.values().map(String::as_str));
        for (end, id) in &acknowledged {
            if *end >= record.begin {
                break;
            }
            if !seen.contains(id) && !gone.contains(id) {
                let text = format!(
                    "client {} on node {} did not see {id} in {mailbox} at {} µs, known {} µs before",
                    record.client,
                    record.node,
                    record.begin / 1000,
                    (record.begin - end) / 1000
                );
                report.add_violation(ViolationKind::Stale, text);
                // Each missed message is reported only once per client.
                seen.insert(id);
            }
        }
        for (uid, id) in &view.messages {
            let end = expunges.0.get(&(mailbox.to_owned(), *uid)).copied().flatten();
            if end.is_some_and(|end| end < record.begin) {
                let text = format!("{id} (UID {uid}) is in {mailbox} again");
                report.add_violation(ViolationKind::Resurrected, text);
            }
        }
    }
}
