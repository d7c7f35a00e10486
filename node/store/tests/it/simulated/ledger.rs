//! Records the responses that clients received and checks the invariants that follow from them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use posthouse_cluster::sim::history::{Deliveries, History};
use posthouse_store::{BodyHash, MailboxId, Uid};

use super::{
    cluster::{Cluster, KEPT, SORTED},
    emails::Emails,
    meetings::Meetings,
};

/// The state of an INBOX as a client observed it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    pub(crate) uid_next: Uid,
    pub(crate) items: Vec<(Uid, BodyHash)>,
    /// All messages of [`DELETION_MAILBOX`], including recoverable ones. Only the final check sets
    /// this field.
    pub(crate) sorted: Vec<BodyHash>,
}

/// The facts that were certain about an INBOX when a client started to read it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certain {
    uid_next: Uid,
    acknowledged: BTreeSet<u64>,
    removed: BTreeSet<Uid>,
}

#[derive(Default)]
pub(crate) struct Ledger {
    pub(crate) deliveries: Deliveries<u64>,
    pub(crate) settings: History<&'static str, u64>,
    pub(crate) meetings: Meetings,
    pub(crate) emails: Emails,
    pub(crate) violations: Vec<String>,
    /// Maps a body hash to the number of its message.
    texts: HashMap<BodyHash, u64>,
    acknowledged: BTreeSet<u64>,
    /// The message that each UID refers to, which must never change.
    uids: BTreeMap<(MailboxId, Uid), BodyHash>,
    uid_next: BTreeMap<MailboxId, Uid>,
    /// The UIDs that clients have tried to remove from [`DELETION_MAILBOX`], and those whose
    /// removal was acknowledged.
    condemned: BTreeSet<Uid>,
    removed: BTreeSet<Uid>,
    looks: u64,
}

impl Ledger {
    pub(crate) fn offer(&mut self, number: u64, text: &[u8]) {
        self.deliveries.offer(number);
        self.texts.insert(BodyHash(*blake3::hash(text).as_bytes()), number);
    }

    pub(crate) fn acknowledge(&mut self, number: u64) {
        self.deliveries.acknowledge(number);
        self.acknowledged.insert(number);
    }

    /// Picks a UID that no client has tried to remove yet.
    pub(crate) fn condemn(&mut self) -> Option<Uid> {
        let known = self.uids.keys().filter(|(mailbox, _)| *mailbox == SORTED);
        let uid = known.map(|(_, uid)| *uid).find(|uid| !self.condemned.contains(uid))?;
        self.condemned.insert(uid);
        Some(uid)
    }

    pub(crate) fn removed(&mut self, uid: Uid) {
        self.removed.insert(uid);
    }

    /// Returns the facts that the response to a read that starts now must satisfy.
    pub(crate) fn certain(&self, mailbox: MailboxId) -> Certain {
        let removed = if mailbox == SORTED { self.removed.clone() } else { BTreeSet::new() };
        let uid_next = self.uid_next.get(&mailbox).copied().unwrap_or_default();
        Certain { uid_next, acknowledged: self.acknowledged.clone(), removed }
    }

    /// Checks a response against the facts that were certain before the request.
    pub(crate) fn saw(&mut self, mailbox: MailboxId, seen: &Seen, certain: &Certain) {
        self.looks += 1;
        if seen.uid_next < certain.uid_next {
            self.violated(format!("uid_next went from {} to {}", certain.uid_next, seen.uid_next));
        }
        let next = self.uid_next.entry(mailbox).or_default();
        *next = seen.uid_next.max(*next);
        let mut numbers = Vec::new();
        for (uid, hash) in &seen.items {
            let first = *self.uids.entry((mailbox, *uid)).or_insert(*hash);
            if first != *hash {
                self.violated(format!("uid {uid} of {mailbox:?} was another message before"));
            }
            if certain.removed.contains(uid) {
                self.violated(format!("uid {uid} was removed and is there again"));
            }
            match self.texts.get(hash) {
                Some(number) => numbers.push(*number),
                None => self.violated(format!("uid {uid} has a text that nobody sent")),
            }
        }
        let there: BTreeSet<u64> = numbers.iter().copied().collect();
        if there.len() < numbers.len() {
            self.violated(format!("a message is more than once in {mailbox:?}: {numbers:?}"));
        }
        let missing: Vec<_> = certain.acknowledged.difference(&there).collect();
        if mailbox == KEPT && !missing.is_empty() {
            self.violated(format!("acknowledged before the question and not shown: {missing:?}"));
        }
    }

    fn violated(&mut self, what: String) {
        if self.violations.len() < 5 {
            self.violations.push(what);
        }
    }

    /// Checks that all observations are consistent with each other and with the final state of
    /// every node.
    pub(crate) fn judge(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        self.settings.check().map_err(|anomaly| format!("settings: {anomaly}"))?;
        for node in cluster.nodes() {
            let (seen, shown, emails) = cluster.inbox(node, KEPT)?;
            self.emails.judge(&emails).map_err(|what| format!("{node}: {what}"))?;
            self.meetings.judge(&shown).map_err(|what| format!("{node}: {what}"))?;
            let certain = self.certain(KEPT);
            self.saw(KEPT, &seen, &certain);
            let numbers = seen.items.iter().filter_map(|(_, hash)| self.texts.get(hash).copied());
            let wrong = self.deliveries.check(numbers);
            if !wrong.is_nothing() {
                return Err(format!("{node}: {wrong:?}"));
            }
            let numbers = seen.sorted.iter().filter_map(|hash| self.texts.get(hash).copied());
            let wrong = self.deliveries.check(numbers);
            if !wrong.is_nothing() {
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
            self.texts.len(),
            self.removed.len(),
            self.looks,
            self.meetings.acknowledged.len(),
            self.emails.summary(),
            self.settings.len()
        )
    }
}
