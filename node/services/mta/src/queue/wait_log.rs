//! Records in the log and in message tracking why a message waits. Each reason is recorded once,
//! although every scan of the spool finds the message again.

use std::collections::{HashMap, HashSet};

use posthouse_cluster::GroupId;
use posthouse_store::{SpoolEntry, SpoolId};

use super::{
    QueueContext,
    delivery_id::delivery,
    sending_policy::{SendingGate, WaitReason},
};
use crate::{
    message::log_id,
    tracking::{EventKind, TrackingEvent},
};

/// The waiting entries of one store that the previous scan and the current scan have found.
#[derive(Default)]
pub(super) struct WaitLog {
    previous: HashSet<(SpoolId, WaitReason)>,
    current: HashSet<(SpoolId, WaitReason)>,
}

impl WaitLog {
    pub(super) fn record(
        &mut self,
        context: &QueueContext,
        gate: &SendingGate<'_>,
        store: GroupId,
        entry: &SpoolEntry,
    ) {
        let mut waiting: HashMap<WaitReason, Vec<&String>> = HashMap::new();
        for state in &entry.recipients {
            if let Some(reason) = gate.wait_reason(entry, state) {
                waiting.entry(reason).or_default().push(&state.recipient.address);
            }
        }
        for (reason, recipients) in waiting {
            let key = (entry.id, reason);
            if !self.current.insert(key) || self.previous.contains(&key) {
                continue;
            }
            let (id, text) = (log_id(delivery(store, entry)), reason.to_string());
            tracing::info!(target: "mail", id, queue = entry.id.0, text, "waiting");
            if let Some(tracker) = &context.tracker {
                tracker.record(TrackingEvent {
                    id,
                    at: context.env.clock.now().0,
                    what: EventKind::Deferred,
                    from: entry.envelope.sender.clone(),
                    to: recipients.into_iter().cloned().collect(),
                    text,
                    ..TrackingEvent::default()
                });
            }
        }
    }

    /// Ends a complete scan, and forgets the entries that no longer wait.
    pub(super) fn end_scan(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }
}
