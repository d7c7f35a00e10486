//! Diagnostics for administrators: relay host connection tests, ETRN polling and filter health.

use posthouse_directory::{Pickup, Relay};
use posthouse_filter::scan::Place;

use super::Context;
use crate::sender::Asker;

/// The result of a test session with another server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rehearsal {
    /// The session transcript, without passwords.
    pub talk: Vec<String>,
    /// The reason for the failure, or empty on success.
    pub problem: String,
}

impl Context {
    /// Authenticates to a relay host and checks whether it accepts the sender and recipient. No
    /// message is sent.
    pub async fn rehearse(&self, relay: Relay, sender: &str, recipient: &str) -> Rehearsal {
        let Some(resolver) = &self.resolver else { return Rehearsal::default() };
        let asker = Asker { resolver, auth: &self.auth, host: &self.host };
        let (talk, outcome) = asker.rehearse(relay, (sender, recipient)).await;
        Rehearsal { talk, problem: outcome.err().unwrap_or_default() }
    }

    /// Sends ETRN to another server to request its queued mail for local domains.
    pub async fn pick_up(&self, pickup: Pickup) -> Rehearsal {
        let Some(resolver) = &self.resolver else { return Rehearsal::default() };
        let asker = Asker { resolver, auth: &self.auth, host: &self.host };
        let (talk, outcome) = asker.pick_up(pickup.server, &pickup.domains).await;
        Rehearsal { talk, problem: outcome.err().unwrap_or_default() }
    }

    /// Returns one sentence for each filter component that is currently failing.
    pub fn filter_problems(&self) -> Vec<String> {
        let lists = self.filter.lists.problems().into_iter();
        let mut problems: Vec<String> =
            lists.map(|(list, why)| format!("the DNS list {list} is not used: {why}")).collect();
        if let Some((since, why)) = self.filter.scanners.problem(&self.scanning().places) {
            let minutes = since.as_secs() / 60;
            problems.push(format!("no virus scanner has answered for {minutes} minutes: {why}"));
        }
        for name in
            [posthouse_directory::key::FILTER_SCANNERS, posthouse_directory::key::FILTER_RATER]
        {
            if let Err(error) = Place::list(&self.directory.text(name)) {
                problems.push(format!("{name} cannot be read: {error}"));
            }
        }
        problems
    }
}
