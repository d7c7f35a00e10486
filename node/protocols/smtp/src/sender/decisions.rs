//! Tracks the status of a domain's recipients during one delivery attempt.

use super::outcome::{Failure, Outcome};

/// The current host's response to a recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    NotYet,
    /// The host accepted RCPT, but the connection was lost before it had the message.
    Welcome,
    /// The host rejected the recipient temporarily.
    PutOff,
}

enum Decision {
    /// Another host may still accept the recipient. The failure is the last reply for this
    /// recipient, if any.
    Open(Asked, Option<Failure>),
    Made(Outcome),
    /// The result has been recorded in the spool.
    Settled,
}

/// The status of each recipient, by index.
pub(super) struct Decisions(Vec<Decision>);

impl Decisions {
    pub(super) fn new(recipients: usize) -> Self {
        Self((0..recipients).map(|_| Decision::Open(Asked::NotYet, None)).collect())
    }

    fn which(&self, asked: impl Fn(Asked) -> bool) -> Vec<usize> {
        let all = self.0.iter().enumerate();
        all.filter(|(_, decision)| matches!(decision, Decision::Open(now, _) if asked(*now)))
            .map(|(at, _)| at)
            .collect()
    }

    pub(super) fn open(&self) -> Vec<usize> {
        self.which(|_| true)
    }

    /// Returns whether the current host has yet to give a result for this recipient.
    pub(super) fn is_open(&self, at: usize) -> bool {
        matches!(self.0.get(at), Some(Decision::Open(Asked::NotYet | Asked::Welcome, _)))
    }

    pub(super) fn are_made(&self) -> bool {
        self.open().is_empty()
    }

    /// Starts a session and makes deferred recipients eligible again. Returns the pending
    /// recipients and the number of leading ones that a host has already accepted. Those come
    /// first, so that invalid recipients cannot abort their transaction again.
    pub(super) fn begin(&mut self) -> (Vec<usize>, usize) {
        for decision in &mut self.0 {
            if let Decision::Open(asked @ Asked::PutOff, _) = decision {
                *asked = Asked::NotYet;
            }
        }
        let mut open = self.which(|asked| asked == Asked::Welcome);
        let welcome = open.len();
        open.extend(self.which(|asked| asked == Asked::NotYet));
        (open, welcome)
    }

    /// Returns a measure of progress that grows with each useful reply.
    pub(super) fn known(&self) -> usize {
        self.0.len() - self.which(|asked| asked != Asked::Welcome).len()
    }

    /// Returns whether the current host has yet to give a result for any recipient.
    pub(super) fn are_missing(&self) -> bool {
        !self.which(|asked| asked != Asked::PutOff).is_empty()
    }

    pub(super) fn make(&mut self, at: usize, outcome: Outcome) {
        if let Some(decision) = self.0.get_mut(at) {
            *decision = Decision::Made(outcome);
        }
    }

    pub(super) fn welcome(&mut self, at: usize) {
        if let Some(Decision::Open(asked, _)) = self.0.get_mut(at) {
            *asked = Asked::Welcome;
        }
    }

    /// Records a temporary failure. The next host may still accept the recipient.
    pub(super) fn put_off(&mut self, at: usize, failure: Failure) {
        if let Some(decision @ Decision::Open(..)) = self.0.get_mut(at) {
            *decision = Decision::Open(Asked::PutOff, Some(failure));
        }
    }

    /// Assigns `outcome` to all pending recipients. A deferred recipient keeps the last reply of a
    /// host, if there was one.
    pub(super) fn make_rest(&mut self, outcome: &Outcome) {
        for decision in &mut self.0 {
            let Decision::Open(_, said) = decision else { continue };
            let made = match (outcome, said.take()) {
                (Outcome::Deferred(_), Some(failure)) => Outcome::Deferred(failure),
                _ => outcome.clone(),
            };
            *decision = Decision::Made(made);
        }
    }

    /// Returns the results decided since the last call, by index, and marks them as recorded.
    pub(super) fn take_made(&mut self) -> Vec<(usize, Outcome)> {
        let mut made = Vec::new();
        for (at, decision) in self.0.iter_mut().enumerate() {
            match std::mem::replace(decision, Decision::Settled) {
                Decision::Made(outcome) => made.push((at, outcome)),
                other => *decision = other,
            }
        }
        made
    }
}
