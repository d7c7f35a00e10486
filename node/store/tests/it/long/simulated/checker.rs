//! Records the responses that clients received and checks the invariants that follow from them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use posthouse_cluster::sim::history::{DeliveryTracker, History};
use posthouse_store::{BodyHash, MailboxId, Uid};

use super::{
    cluster::{APPEND_ONLY_MAILBOX, Cluster, DELETION_MAILBOX},
    emails::EmailChecker,
    meetings::MeetingChecker,
};

/// The state of an INBOX as a client observed it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedInbox {
    pub(crate) uid_next: Uid,
    pub(crate) items: Vec<(Uid, BodyHash)>,
    /// All messages of [`DELETION_MAILBOX`], including recoverable ones. Only the final check sets
    /// this field.
    pub(crate) all_messages: Vec<BodyHash>,
}

/// The facts that were certain about an INBOX when a client started to read it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpectedInbox {
    uid_next: Uid,
    acknowledged: BTreeSet<u64>,
    removed: BTreeSet<Uid>,
}

#[derive(Default)]
pub(crate) struct InvariantChecker {
    pub(crate) deliveries: DeliveryTracker<u64>,
    pub(crate) settings: History<&'static str, u64>,
    pub(crate) meetings: MeetingChecker,
    pub(crate) emails: EmailChecker,
    pub(crate) violations: Vec<String>,
    /// Maps a body hash to the number of its message.
    numbers_by_hash: HashMap<BodyHash, u64>,
    acknowledged: BTreeSet<u64>,
    /// The message that each UID refers to, which must never change.
    uids: BTreeMap<(MailboxId, Uid), BodyHash>,
    uid_next: BTreeMap<MailboxId, Uid>,
    /// The UIDs that clients have tried to remove from [`DELETION_MAILBOX`], and those whose
    /// removal was acknowledged.
    removal_requested: BTreeSet<Uid>,
    removed: BTreeSet<Uid>,
    reads: u64,
}

impl InvariantChecker {
    pub(crate) fn offer(&mut self, number: u64, text: &[u8]) {
        self.deliveries.offer(number);
        self.numbers_by_hash.insert(BodyHash(*blake3::hash(text).as_bytes()), number);
    }

    pub(crate) fn acknowledge(&mut self, number: u64) {
        self.deliveries.acknowledge(number);
        self.acknowledged.insert(number);
    }

    /// Picks a UID that no client has tried to remove yet.
    pub(crate) fn pick_uid_to_remove(&mut self) -> Option<Uid> {
        let known = self.uids.keys().filter(|(mailbox, _)| *mailbox == DELETION_MAILBOX);
        let uid = known.map(|(_, uid)| *uid).find(|uid| !self.removal_requested.contains(uid))?;
        self.removal_requested.insert(uid);
        Some(uid)
    }

    pub(crate) fn removed(&mut self, uid: Uid) {
        self.removed.insert(uid);
    }

    /// Returns the facts that the response to a read that starts now must satisfy.
    pub(crate) fn expected_inbox(&self, mailbox: MailboxId) -> ExpectedInbox {
        let removed =
            if mailbox == DELETION_MAILBOX { self.removed.clone() } else { BTreeSet::new() };
        let uid_next = self.uid_next.get(&mailbox).copied().unwrap_or_default();
        ExpectedInbox { uid_next, acknowledged: self.acknowledged.clone(), removed }
    }

    /// Checks a response against the facts that were certain before the request.
    pub(crate) fn observe(
        &mut self,
        mailbox: MailboxId,
        inbox: &ObservedInbox,
        expected: &ExpectedInbox,
    ) {
        self.reads += 1;
        if inbox.uid_next < expected.uid_next {
            self.record_violation(format!(
                "uid_next went from {} to {}",
                expected.uid_next, inbox.uid_next
            ));
        }
        let next = self.uid_next.entry(mailbox).or_default();
        *next = inbox.uid_next.max(*next);
        let mut numbers = Vec::new();
        for (uid, hash) in &inbox.items {
            let first = *self.uids.entry((mailbox, *uid)).or_insert(*hash);
            if first != *hash {
                self.record_violation(format!(
                    "uid {uid} of {mailbox:?} was another message before"
                ));
            }
            if expected.removed.contains(uid) {
                self.record_violation(format!("uid {uid} was removed and is there again"));
            }
            match self.numbers_by_hash.get(hash) {
                Some(number) => numbers.push(*number),
                None => self.record_violation(format!("uid {uid} has a text that nobody sent")),
            }
        }
        let present: BTreeSet<u64> = numbers.iter().copied().collect();
        if present.len() < numbers.len() {
            self.record_violation(format!(
                "a message is more than once in {mailbox:?}: {numbers:?}"
            ));
        }
        let missing: Vec<_> = expected.acknowledged.difference(&present).collect();
        if mailbox == APPEND_ONLY_MAILBOX && !missing.is_empty() {
            self.record_violation(format!(
                "acknowledged before the question and not shown: {missing:?}"
            ));
        }
    }

    fn record_violation(&mut self, what: String) {
        if self.violations.len() < 5 {
            self.violations.push(what);
        }
    }

    /// Checks that all observations are consistent with each other and with the final state of
    /// every node.
    pub(crate) fn verify(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        self.settings.check().map_err(|anomaly| format!("settings: {anomaly}"))?;
        for node in cluster.nodes() {
            let (inbox, meetings, emails) = cluster.read_final_state(node, APPEND_ONLY_MAILBOX)?;
            self.emails.verify(&emails).map_err(|what| format!("{node}: {what}"))?;
            self.meetings.verify(&meetings).map_err(|what| format!("{node}: {what}"))?;
            let expected = self.expected_inbox(APPEND_ONLY_MAILBOX);
            self.observe(APPEND_ONLY_MAILBOX, &inbox, &expected);
            let numbers =
                inbox.items.iter().filter_map(|(_, hash)| self.numbers_by_hash.get(hash).copied());
            let wrong = self.deliveries.check(numbers);
            if !wrong.is_empty() {
                return Err(format!("{node}: {wrong:?}"));
            }
            let numbers = inbox
                .all_messages
                .iter()
                .filter_map(|hash| self.numbers_by_hash.get(hash).copied());
            let wrong = self.deliveries.check(numbers);
            if !wrong.is_empty() {
                return Err(format!("{node}, with the bin: {wrong:?}"));
            }
        }
        match self.violations.is_empty() {
            true => Ok(()),
            false => Err(self.violations.join("\n")),
        }
    }

    pub(crate) fn summary(&self) -> String {
        format!(
            "{} of {} messages acknowledged, {} removed, {} looks, {} changes of events, {}, {} settings written and read;",
            self.deliveries.acknowledged(),
            self.numbers_by_hash.len(),
            self.removed.len(),
            self.reads,
            self.meetings.acknowledged.len(),
            self.emails.summary(),
            self.settings.len()
        )
    }
}
