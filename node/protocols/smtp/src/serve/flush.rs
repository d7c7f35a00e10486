//! Another server is back and asks for the mail that waits here for its domain (ETRN, RFC 1985).

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::DomainId;
use posthouse_store::{Request, Response, SpoolId};

use super::Context;
use crate::codec::Reply;

/// Strangers ask for it as well: once in this time is enough.
const PAUSE: Duration = Duration::from_secs(60);
/// Most messages of a store that are tried at once; the others follow by themselves.
const MAX: u32 = 10_000;

/// When which domain was asked for.
#[derive(Default)]
pub(super) struct Flushed(Mutex<HashMap<DomainId, Duration>>);

impl Context {
    /// Tries to send all mail for a domain that another server has. Says the same whether there is any.
    pub(super) async fn flush(&self, name: &str) -> Reply {
        let domain = self.directory.domain_named(name);
        let Some(domain) = domain.filter(|domain| self.directory.elsewhere(domain.id).is_some())
        else {
            return Reply::NotKeptHere;
        };
        let now = self.env.clock.monotonic();
        {
            let mut flushed = self.flushed.0.lock();
            let before = flushed.get(&domain.id);
            if before.is_some_and(|before| now.saturating_sub(*before) < PAUSE) {
                return Reply::QueueStarted;
            }
            flushed.insert(domain.id, now);
        }
        let is_for = |address: &str| {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.and_then(|host| self.directory.domain_named(host))
                .is_some_and(|one| one.id == domain.id)
        };
        let mut tried = 0;
        for store in self.stores.all() {
            let after = SpoolId::beginning(store);
            let asked = Request::Spool { after, limit: MAX, due: None };
            let Ok(Response::Spool(entries)) = self.stores.request_in(store, asked).await else {
                continue;
            };
            for entry in entries {
                if entry.recipients.iter().any(|to| is_for(&to.recipient.address)) {
                    let retry = Request::SpoolRetry { id: Some(entry.id) };
                    tried += u32::from(self.stores.request_in(store, retry).await.is_ok());
                }
            }
        }
        tracing::info!(target: "mail", domain = domain.name, messages = tried, "another server asks for its mail");
        Reply::QueueStarted
    }
}
