//! Split-domain routing: recipients in a local domain may be hosted on another server, during a
//! migration or because this server is a backup MX. They are verified with a callout during RCPT,
//! which avoids backscatter.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::{DomainId, Listing, Relay, Target};

use super::Context;
use crate::{
    codec::{Address, Reply},
    sender::{Asker, Said},
};

/// How long callout results are cached.
const KNOWN: Duration = Duration::from_secs(24 * 3600);
const UNKNOWN: Duration = Duration::from_secs(600);
/// Maximum number of cached callout results.
const MAX_ANSWERS: usize = 50_000;

/// The cached callout results and their times.
#[derive(Default)]
pub(super) struct Answers(Mutex<HashMap<String, (Duration, bool)>>);

impl Context {
    /// Resolves an address in a local domain that has no local recipient. Returns `None` if the
    /// domain has no other server.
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
            // A recipient that was verified earlier is assumed to still exist, and a backup MX
            // exists precisely for such an outage.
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

    /// Returns whether the domain has no local users.
    fn is_backup(&self, domain: DomainId) -> bool {
        let listing =
            Listing { domain: Some(domain), kind: Some("user"), limit: 1, ..Listing::default() };
        self.directory.list(&listing).1 == 0
    }
}
