//! Checks a history of client operations. Every acknowledged message must exist exactly once, UIDs
//! and counters must never decrease, and no read may return a state older than one that a client
//! has already observed.
//!
//! The checks assume only that the clients' timestamps come from one monotonic clock. An operation
//! takes effect at one instant between its start and its end. An operation with an unknown outcome
//! takes effect at any time after its start, or never.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::{Deserialize, Serialize};

use crate::ledger::{Op, Outcome, Record, View};

pub mod meetings;
pub mod register;
#[cfg(test)]
mod tests;

/// A violation of a consistency guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The guarantee that was violated.
    pub kind: Kind,
    /// A human-readable description.
    pub text: String,
}

/// The kinds of violations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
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
}

/// The statistics and violations of a checked history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Verdict {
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
    pub violations: Vec<Violation>,
}

impl Verdict {
    fn break_promise(&mut self, kind: Kind, text: String) {
        self.violations.push(Violation { kind, text });
    }

    /// Returns the number of violations of one kind.
    pub fn count(&self, kind: Kind) -> usize {
        self.violations.iter().filter(|violation| violation.kind == kind).count()
    }
}

/// Checks a history. `last` holds the complete final state of the mailboxes after all faults were
/// healed. `damaged` lists the Message-IDs whose content differs from what was sent.
pub fn judge(history: &[Record], last: &BTreeMap<String, View>, damaged: &[String]) -> Verdict {
    let mut verdict = Verdict { operations: history.len() as u64, ..Verdict::default() };
    for record in history {
        match &record.outcome {
            Outcome::Temporary(_) => verdict.errors.0 += 1,
            Outcome::Permanent(_) => verdict.errors.1 += 1,
            Outcome::Unknown(_) => verdict.errors.2 += 1,
            _ => {}
        }
    }
    for id in damaged {
        verdict.break_promise(Kind::Phantom, format!("{id} is not what was sent"));
    }
    let expunges = Expunges::of(history);
    messages(history, last, &expunges, &mut verdict);
    for (mailbox, view) in last {
        numbers(mailbox, history, view, &mut verdict);
        readers(mailbox, history, &expunges, &mut verdict);
    }
    register::judge(history, &mut verdict);
    verdict
}

/// The attempted expunges. Maps `(mailbox, uid)` to the end time of the acknowledged operation, or
/// to `None` if it was not acknowledged.
struct Expunges(HashMap<(String, u32), Option<u64>>);

impl Expunges {
    fn of(history: &[Record]) -> Self {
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

fn sent(op: &Op) -> Option<(&str, &str)> {
    match op {
        Op::Deliver { mailbox, id } | Op::Append { mailbox, id } => Some((mailbox, id)),
        _ => None,
    }
}

/// Maps each mailbox and Message-ID to all UIDs under which any listing showed the message.
fn seen(
    history: &[Record],
    last: &BTreeMap<String, View>,
) -> HashMap<(String, String), BTreeSet<u32>> {
    let mut all: HashMap<_, BTreeSet<u32>> = HashMap::new();
    let lists = history.iter().filter_map(|record| match (&record.op, &record.outcome) {
        (Op::List { mailbox, .. }, Outcome::Seen(view)) => Some((mailbox, view)),
        _ => None,
    });
    for (mailbox, view) in lists.chain(last) {
        for (uid, id) in &view.messages {
            all.entry((mailbox.clone(), id.clone())).or_default().insert(*uid);
        }
    }
    all
}

fn messages(
    history: &[Record],
    last: &BTreeMap<String, View>,
    expunges: &Expunges,
    verdict: &mut Verdict,
) {
    let seen = seen(history, last);
    let mut known = BTreeSet::new();
    for record in history {
        let Some((mailbox, id)) = sent(&record.op) else { continue };
        known.insert(id);
        let key = (mailbox.to_owned(), id.to_owned());
        let mut uids = seen.get(&key).cloned().unwrap_or_default();
        if let Outcome::Placed(_, uid) = record.outcome {
            uids.insert(uid);
        }
        let there = last
            .get(mailbox)
            .map_or(0, |view| view.messages.values().filter(|other| *other == id).count());
        let expunged = uids.iter().any(|uid| expunges.0.contains_key(&(mailbox.to_owned(), *uid)));
        if uids.len() > 1 {
            verdict.break_promise(Kind::Duplicated, format!("{id} in {mailbox} has UIDs {uids:?}"));
        }
        match &record.outcome {
            Outcome::Done | Outcome::Placed(..) => {
                verdict.acknowledged += 1;
                if there == 0 && !expunged {
                    let text =
                        format!("{id} to {mailbox} by node {} at {}", record.node, record.end);
                    verdict.break_promise(Kind::Lost, text);
                }
            }
            Outcome::Unknown(_) => {
                verdict.unknown.0 += 1;
                verdict.unknown.1 += u64::from(!uids.is_empty());
            }
            Outcome::Temporary(_) => {
                verdict.refused.0 += 1;
                verdict.refused.1 += u64::from(!uids.is_empty());
            }
            Outcome::Permanent(text) if !uids.is_empty() => {
                let text = format!("{id} was refused for good ({text}) and is there");
                verdict.break_promise(Kind::Phantom, text);
            }
            _ => {}
        }
    }
    for (mailbox, id) in seen.keys() {
        if !known.contains(id.as_str()) {
            verdict
                .break_promise(Kind::Phantom, format!("nobody sent {id}, which is in {mailbox}"));
        }
    }
}

/// The start time, end time and result of one listing of a mailbox.
type Look<'a> = (u64, u64, &'a View);

fn looks<'a>(mailbox: &str, history: &'a [Record]) -> Vec<Look<'a>> {
    history
        .iter()
        .filter_map(|record| match (&record.op, &record.outcome) {
            (Op::List { mailbox: of, .. }, Outcome::Seen(view)) if of == mailbox => {
                Some((record.begin, record.end, view))
            }
            _ => None,
        })
        .collect()
}

/// Checks that `value` of each observation is at least the greatest value among the observations
/// that ended before it started.
fn never_back<T: Copy + Ord + std::fmt::Display>(
    looks: &[Look<'_>],
    name: &str,
    mailbox: &str,
    value: impl Fn(&View) -> T,
    verdict: &mut Verdict,
) {
    let mut by_end: Vec<_> = looks.iter().collect();
    by_end.sort_by_key(|look| look.1);
    let (mut ended, mut greatest) = (by_end.into_iter().peekable(), None);
    for (begin, _, view) in looks {
        while let Some(look) = ended.next_if(|look| look.1 < *begin) {
            greatest = greatest.max(Some(value(look.2)));
        }
        if let Some(greatest) = greatest.filter(|greatest| value(view) < *greatest) {
            let text = format!("{name} of {mailbox} went from {greatest} to {}", value(view));
            verdict.break_promise(Kind::Uid, text);
        }
    }
}

fn numbers(mailbox: &str, history: &[Record], last: &View, verdict: &mut Verdict) {
    let mut looks = looks(mailbox, history);
    looks.push((u64::MAX, u64::MAX, last));
    let validities: BTreeSet<u32> = looks.iter().map(|look| look.2.validity).collect();
    if validities.len() > 1 {
        let text = format!("UIDVALIDITY of {mailbox} was {validities:?}");
        verdict.break_promise(Kind::Uid, text);
    }
    never_back(&looks, "UIDNEXT", mailbox, |view| view.next, verdict);
    never_back(&looks, "HIGHESTMODSEQ", mailbox, |view| view.modseq, verdict);

    let mut owner: HashMap<u32, String> = HashMap::new();
    let mut claim = |uid: u32, id: &str, verdict: &mut Verdict| {
        let before = owner.entry(uid).or_insert_with(|| id.to_owned());
        if before != id {
            let text = format!("UID {uid} of {mailbox} was {before} and {id}");
            verdict.break_promise(Kind::Uid, text);
        }
    };
    for (_, _, view) in &looks {
        for (uid, id) in &view.messages {
            claim(*uid, id, verdict);
        }
    }
    let mut appended: Vec<(u64, u64, u32)> = Vec::new();
    for record in history {
        if let (Op::Append { mailbox: of, id }, Outcome::Placed(validity, uid)) =
            (&record.op, &record.outcome)
            && of == mailbox
        {
            claim(*uid, id, verdict);
            appended.push((record.begin, record.end, *uid));
            if *validity != last.validity {
                let text = format!("{id} was put under UIDVALIDITY {validity} of {mailbox}");
                verdict.break_promise(Kind::Uid, text);
            }
        }
    }
    in_order(mailbox, &appended, &looks, verdict);
}

/// Checks that each appended message has a UID above those of earlier appends, and not below any
/// UIDNEXT observed earlier.
fn in_order(
    mailbox: &str,
    appended: &[(u64, u64, u32)],
    looks: &[Look<'_>],
    verdict: &mut Verdict,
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
            verdict.break_promise(Kind::Uid, text);
        }
    }
}

/// Checks that no read misses a message that was already known to exist, or returns one that was
/// already expunged.
fn readers(mailbox: &str, history: &[Record], expunges: &Expunges, verdict: &mut Verdict) {
    // Readers only fetch new UIDs, so the messages that each client has seen are accumulated here.
    let mut known: HashMap<u32, BTreeSet<&str>> = HashMap::new();
    // An appended message is visible once it is acknowledged. A message received by SMTP may first
    // wait in the spool of another store, but once any client has seen it, it must be visible to
    // all.
    let mut known_since: HashMap<&str, u64> = HashMap::new();
    for record in history {
        match (&record.op, &record.outcome) {
            (Op::Append { mailbox: of, id }, Outcome::Placed(..)) if of == mailbox => {
                let since = known_since.entry(id).or_insert(record.end);
                *since = record.end.min(*since);
            }
            (Op::List { mailbox: of, .. }, Outcome::Seen(view)) if of == mailbox => {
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
            (Op::List { mailbox: of, .. }, Outcome::Seen(view)) if of == mailbox => {
                let there = view.messages.iter().filter(|(uid, _)| expunged(**uid));
                gone.extend(there.map(|(_, id)| id.as_str()));
            }
            (Op::Append { mailbox: of, id }, Outcome::Placed(_, uid))
                if of == mailbox && expunged(*uid) =>
            {
                gone.insert(id);
            }
            _ => {}
        }
    }
    for record in history {
        let (Op::List { mailbox: of, .. }, Outcome::Seen(view)) = (&record.op, &record.outcome)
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
                verdict.break_promise(Kind::Stale, text);
                // Each missed message is reported only once per client.
                seen.insert(id);
            }
        }
        for (uid, id) in &view.messages {
            let end = expunges.0.get(&(mailbox.to_owned(), *uid)).copied().flatten();
            if end.is_some_and(|end| end < record.begin) {
                let text = format!("{id} (UID {uid}) is in {mailbox} again");
                verdict.break_promise(Kind::Resurrected, text);
            }
        }
    }
}
