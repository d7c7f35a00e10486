//! What administrators try out before mail depends on it.

use posthouse_directory::{Pickup, Relay};
use posthouse_filter::scan::Place;

use super::Context;
use crate::sender::Asker;

/// How a relay host answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rehearsal {
    /// What both sides said, without passwords.
    pub talk: Vec<String>,
    /// Why it would not take mail; empty: it does.
    pub problem: String,
}

impl Context {
    /// Signs on at a relay host and asks whether it takes mail. Sends none.
    pub async fn rehearse(&self, relay: Relay, sender: &str, recipient: &str) -> Rehearsal {
        let Some(resolver) = &self.resolver else { return Rehearsal::default() };
        let asker = Asker { resolver, auth: &self.auth, host: &self.host };
        let (talk, outcome) = asker.rehearse(relay, (sender, recipient)).await;
        Rehearsal { talk, problem: outcome.err().unwrap_or_default() }
    }

    /// Asks another server to send what waits there for domains of ours.
    pub async fn pick_up(&self, pickup: Pickup) -> Rehearsal {
        let Some(resolver) = &self.resolver else { return Rehearsal::default() };
        let asker = Asker { resolver, auth: &self.auth, host: &self.host };
        let (talk, outcome) = asker.pick_up(pickup.server, &pickup.domains).await;
        Rehearsal { talk, problem: outcome.err().unwrap_or_default() }
    }

    /// What of the filter does not work at the moment, one sentence each.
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
