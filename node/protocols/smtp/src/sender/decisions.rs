//! What is known of the recipients of a domain while its hosts are asked.

use super::outcome::{Failure, Outcome};

/// What the host that is being asked said about a recipient.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    NotYet,
    /// It would take the message, and the line broke before it had it.
    Welcome,
    /// Not now.
    PutOff,
}

enum Decision {
    /// Another host may still take it. With the last answer to this recipient, if there was any.
    Open(Asked, Option<Failure>),
    Made(Outcome),
    /// Recorded.
    Settled,
}

/// What is known of each recipient, by position.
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

    /// Whether the host that is being asked has to say something about this one.
    pub(super) fn is_open(&self, at: usize) -> bool {
        matches!(self.0.get(at), Some(Decision::Open(Asked::NotYet | Asked::Welcome, _)))
    }

    pub(super) fn are_made(&self) -> bool {
        self.open().is_empty()
    }

    /// Whoever was put off may be asked about again. First come those whom a host would have taken, and how many they are:
    /// they must not suffer once more from what the others are.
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

    /// How much is known; grows with each answer that helps.
    pub(super) fn known(&self) -> usize {
        self.0.len() - self.which(|asked| asked != Asked::Welcome).len()
    }

    /// Whether the host has not said about everybody what it thinks.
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

    /// Not now by this host; the next one may take it.
    pub(super) fn put_off(&mut self, at: usize, failure: Failure) {
        if let Some(decision @ Decision::Open(..)) = self.0.get_mut(at) {
            *decision = Decision::Open(Asked::PutOff, Some(failure));
        }
    }

    /// The same outcome for all who have none. Who is to be tried again keeps the words of a host that said some.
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

    /// What was made since the last time, by position.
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
