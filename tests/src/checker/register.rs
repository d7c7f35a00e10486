//! Checks registers, which are the flags of one message or the value of one setting. Every write to
//! a register has a unique value.
//!
//! [`is_linearizable`] decides whether an order exists in which each operation takes effect at one
//! instant of its interval and each read returns the last write. Because no value is written twice,
//! comparing the zones of the values is sufficient (Gibbons and Korach 1997).

use std::collections::{BTreeMap, HashMap};

use super::{CheckReport, ViolationKind};
use crate::history::{Op, OpOutcome, OpRecord};

/// The name prefix of registers that every node reads from its own replica, such as settings. A
/// read may be stale on any node, but while a node runs, it must not return an older value than one
/// that it has already returned or acknowledged. A restarted node that is partitioned cannot know
/// how much of its log is committed.
pub const LOCAL_READ_PREFIX: &str = "setting:";

/// The value of a register that was never written.
pub const EMPTY: u64 = 0;

/// A write or a read of one register. The end time of a write with an unknown outcome is
/// [`u64::MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterOp {
    /// The start time.
    pub begin: u64,
    /// The end time.
    pub end: u64,
    /// The value that was written or read.
    pub value: u64,
    /// Whether the operation is a write.
    pub write: bool,
    /// Whether the outcome is known.
    pub known: bool,
    /// The node that served the operation.
    pub node: usize,
}

/// Returns the operations on one register, without failed reads and permanently rejected writes.
pub fn steps(history: &[OpRecord], name: &str) -> Vec<RegisterOp> {
    let step = |record: &OpRecord| {
        let (write, value, known) = match (&record.op, &record.outcome) {
            (Op::Write { register, value }, outcome) if register == name => match outcome {
                OpOutcome::Done => (true, *value, true),
                // A temporary error can occur after the command was forwarded, so the write may
                // still take effect.
                OpOutcome::Temporary(_) | OpOutcome::Unknown(_) => (true, *value, false),
                _ => return None,
            },
            (Op::Read { register }, OpOutcome::Value(value)) if register == name => {
                (false, *value, true)
            }
            _ => return None,
        };
        let end = if known { record.end } else { u64::MAX };
        Some(RegisterOp { begin: record.begin, end, value, write, known, node: record.node })
    };
    let mut steps: Vec<_> = history.iter().filter_map(step).collect();
    steps.sort_by_key(|step| step.begin);
    steps
}

pub(super) fn check_registers(history: &[OpRecord], report: &mut CheckReport) {
    let mut names = BTreeMap::new();
    for record in history {
        if let Op::Write { register, .. } | Op::Read { register } = &record.op {
            *names.entry(register.as_str()).or_insert(0_u64) += 1;
        }
    }
    for (name, operations) in names {
        report.registers.0 += operations;
        report.registers.1 += 1;
        let mut steps = steps(history, name);
        if name.starts_with(LOCAL_READ_PREFIX) {
            if let Some(text) = find_non_monotonic_read(&steps, &starts(history)) {
                report.add_violation(ViolationKind::Monotonicity, format!("{name}: {text}"));
            }
            steps.retain(|step| step.write);
        }
        if let Some((one, other)) = find_conflict(&steps) {
            steps.retain(|step| step.value == one || step.value == other);
            let text =
                format!("no order explains {one} and {other} of {name}:{}", format_ops(&steps));
            report.add_violation(ViolationKind::Linearizability, text);
        }
    }
}

fn format_ops(steps: &[RegisterOp]) -> String {
    let one = |step: &RegisterOp| {
        let what = if step.write { "wrote" } else { "read" };
        let end = if step.known { step.end / 1000 } else { 0 };
        format!(" [{}-{end} µs node {} {what} {}]", step.begin / 1000, step.node, step.value)
    };
    steps.iter().map(one).collect()
}

/// Returns whether some order of the operations explains every read.
pub fn is_linearizable(steps: &[RegisterOp]) -> bool {
    find_conflict(steps).is_none()
}

/// Returns two values that no order explains together, or twice a value that was read before it was
/// written. Returns `None` if the operations are linearizable.
fn find_conflict(steps: &[RegisterOp]) -> Option<(u64, u64)> {
    let mut zones: BTreeMap<u64, Zone> = BTreeMap::new();
    zones.insert(EMPTY, Zone { written: Some(0), first_end: 0, last_begin: 0 });
    for step in steps {
        let zone = zones.entry(step.value).or_insert(Zone::NONE);
        if step.write {
            zone.written = Some(step.begin);
        }
        zone.first_end = zone.first_end.min(step.end);
        zone.last_begin = zone.last_begin.max(step.begin);
    }
    // A write with an unknown outcome whose value was never read need not have taken effect.
    zones.retain(|_, zone| zone.first_end != u64::MAX);
    let early = |zone: &Zone| zone.written.is_none_or(|begin| begin > zone.first_end);
    if let Some((value, _)) = zones.iter().find(|(_, zone)| early(zone)) {
        return Some((*value, *value));
    }
    // In a forward zone, the register certainly held this value from the first end to the last
    // start, so these zones must not overlap.
    let mut forward: Vec<_> = zones.iter().filter(|(_, z)| z.first_end < z.last_begin).collect();
    forward.sort_by_key(|(_, zone)| zone.first_end);
    if let Some(pair) = forward.windows(2).find(|pair| pair[0].1.last_begin > pair[1].1.first_end) {
        return Some((*pair[0].0, *pair[1].0));
    }
    // Every other zone needs an instant outside the forward zones.
    zones.iter().filter(|(_, zone)| zone.first_end >= zone.last_begin).find_map(|(value, zone)| {
        let covers = |forward: &Zone| {
            forward.first_end < zone.last_begin && zone.first_end < forward.last_begin
        };
        let (other, _) = forward.iter().find(|(_, forward)| covers(forward))?;
        Some((**other, *value))
    })
}

/// The time bounds of all operations with one value.
struct Zone {
    written: Option<u64>,
    first_end: u64,
    last_begin: u64,
}

impl Zone {
    const NONE: Self = Self { written: None, first_end: u64::MAX, last_begin: 0 };
}

/// Describes a read that returned an older value than its node had already read or acknowledged, if
/// there is one.
fn find_non_monotonic_read(steps: &[RegisterOp], starts: &[(usize, u64)]) -> Option<String> {
    let writes: Vec<_> = steps.iter().filter(|step| step.write).collect();
    let write_by_value: HashMap<u64, &RegisterOp> =
        writes.iter().map(|step| (step.value, *step)).collect();
    for read in steps.iter().filter(|step| !step.write) {
        let Some(seen) = write_by_value.get(&read.value) else {
            if read.value == EMPTY
                && !earlier_ops_on_node(steps, starts, read).any(|step| step.value != EMPTY)
            {
                continue;
            }
            return Some(format!("node {} read {} out of nowhere", read.node, read.value));
        };
        if seen.begin > read.end {
            return Some(format!("node {} read {} before it was written", read.node, read.value));
        }
        // The value had certainly been overwritten by a write that the node already knew.
        let newer = earlier_ops_on_node(steps, starts, read)
            .filter_map(|step| write_by_value.get(&step.value))
            .find(|known| seen.known && known.begin > seen.end && known.value != seen.value);
        if let Some(newer) = newer {
            let text = "after it had known";
            return Some(format!("node {} read {} {text} {}", read.node, read.value, newer.value));
        }
    }
    None
}

/// Returns the operations that the node of `read` completed between its last start and `read`.
fn earlier_ops_on_node<'a>(
    steps: &'a [RegisterOp],
    starts: &[(usize, u64)],
    read: &'a RegisterOp,
) -> impl Iterator<Item = &'a RegisterOp> {
    let before = starts.iter().filter(|(node, at)| *node == read.node && *at <= read.begin);
    let since = before.map(|(_, at)| *at).max().unwrap_or(0);
    steps.iter().filter(move |step| {
        step.node == read.node && step.known && step.end < read.begin && step.begin >= since
    })
}

/// Returns the node and time of every restart.
fn starts(history: &[OpRecord]) -> Vec<(usize, u64)> {
    let start = |record: &&OpRecord| record.op == Op::Start;
    history.iter().filter(start).map(|record| (record.node, record.begin)).collect()
}
