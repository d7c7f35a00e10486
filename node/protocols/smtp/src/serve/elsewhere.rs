//! Recipients of our domains that are at another server: a company moves from one to the other, or this is the backup of another one.
//! Whether they exist is asked there while the sender waits, so that nobody gets a report about them later.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::{DomainId, Listing, Relay, Target};

use super::Context;
use crate::{
    codec::{Address, Reply},
    sender::{Asker, Said},
};

/// How long an answer counts.
const KNOWN: Duration = Duration::from_secs(24 * 3600);
const UNKNOWN: Duration = Duration::from_secs(600);
/// Most answers that are remembered.
const MAX_ANSWERS: usize = 50_000;

/// What the other servers have said, and when.
#[derive(Default)]
pub(super) struct Answers(Mutex<HashMap<String, (Duration, bool)>>);

impl Context {
    /// Where mail goes for an address of ours that nobody here has. `None`: nowhere, there is no other server.
    pub(super) async fn elsewhere(&self, address: &Address) -> Option<Result<Vec<Target>, Reply>> {
        let domain = self.directory.domain_named(address.domain())?;
        let relay = self.directory.elsewhere(domain.id)?;
        let text = address.to_string();
        let here = || Ok(vec![Target::Remote(text.clone())]);
        let now = self.env.clock.monotonic();
        let known = self.answers.0.lock().get(&text.to_lowercase()).copied();
        let fresh =
            known.filter(|(at, yes)| now.saturating_sub(*at) < if *yes { KNOWN } else { UNKNOWN });
        if let Some((_, yes)) = fresh {
            return Some(if yes { here() } else { Err(Reply::NoSuchMailbox) });
        }
        Some(match self.ask_elsewhere(relay, &text).await {
            Said::Yes => {
                self.remember(&text, now, true);
                here()
            }
            Said::No(_) => {
                self.remember(&text, now, false);
                Err(Reply::NoSuchMailbox)
            }
            // whom it had yesterday it has today; and a backup is there for exactly this moment
            Said::Nothing(_) if known.is_some_and(|(_, yes)| yes) || self.is_backup(domain.id) => {
                here()
            }
            Said::Nothing(why) => {
                tracing::warn!(target: "warning", to = text, why, "the server that has other recipients does not answer");
                Err(Reply::ElsewhereAway)
            }
        })
    }

    async fn ask_elsewhere(&self, relay: Relay, address: &str) -> Said {
        match &self.resolver {
            Some(resolver) => {
                Asker { resolver, auth: &self.auth, host: &self.host }.knows(relay, address).await
            }
            None => Said::Nothing("DNS is not used".to_owned()),
        }
    }

    fn remember(&self, address: &str, now: Duration, yes: bool) {
        let mut answers = self.answers.0.lock();
        if answers.len() >= MAX_ANSWERS {
            answers.clear();
        }
        answers.insert(address.to_lowercase(), (now, yes));
    }

    /// Whether nobody of this domain has a mailbox here.
    fn is_backup(&self, domain: DomainId) -> bool {
        let listing =
            Listing { domain: Some(domain), kind: Some("user"), limit: 1, ..Listing::default() };
        self.directory.list(&listing).1 == 0
    }
}
