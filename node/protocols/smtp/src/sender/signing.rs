//! Mail of our users is signed when it leaves: it has its last form then, and a queue can be older than a key.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::{DomainId, RelayDkim};
use posthouse_filter::sign::{Keys, Signer};
use posthouse_mime::{Header, addresses};

use super::SenderContext;

/// How long it counts whether DNS has the records of a key.
const LOOKED: Duration = Duration::from_secs(600);

/// Of a domain: when its records were looked for, and with what it signs if they are there.
type Known = HashMap<DomainId, (Duration, Option<Arc<Signer>>)>;

/// What is known of the keys of our domains.
#[derive(Default)]
pub(super) struct Signing(Mutex<Known>);

/// Whether one of our users, devices or calendars has written a message: nobody else can write these fields.
pub(super) fn is_of_user(header: &Header<'_>) -> bool {
    header.all("X-Posthouse-Sender").next().is_some()
        || header.all("Received").next().is_some_and(|field| {
            let text = header.text(&field);
            let with = text.split("(Posthouse) with ").nth(1).unwrap_or_default();
            text.trim_start().starts_with("by ")
                && with.split_ascii_whitespace().next().is_some_and(|with| with.ends_with('A'))
        })
}

impl SenderContext {
    /// The signatures of a message that one of our users has written; empty: there are none.
    pub(super) async fn signatures(&self, message: &[u8], dkim: RelayDkim) -> String {
        let sign = match dkim {
            RelayDkim::Both => Signer::sign,
            RelayDkim::Rsa => Signer::sign_for_relay,
            RelayDkim::None => return String::new(),
        };
        let header = Header::of(message);
        let by_user = is_of_user(&header);
        let from = header.all("From").next().filter(|_| by_user).map(|field| header.text(&field));
        let Some(from) = from else { return String::new() };
        let host = addresses(&from, 1).into_iter().find_map(|one| one.host);
        let Some(domain) = host.and_then(|host| self.directory.domain_named(&host)) else {
            return String::new();
        };
        let Some(signer) = self.signer(domain.id, &domain.name).await else { return String::new() };
        sign(&signer, message).unwrap_or_else(|error| {
            tracing::warn!(target: "warning", domain = %domain.name, error, "a message is not signed");
            String::new()
        })
    }

    /// Nothing is signed with a key before the world can check it.
    async fn signer(&self, domain: DomainId, name: &str) -> Option<Arc<Signer>> {
        let now = self.env.clock.monotonic();
        let known = self.signing.0.lock().get(&domain).cloned();
        if let Some((at, signer)) = known
            && now.saturating_sub(at) < LOOKED
        {
            return signer;
        }
        let signer = self.published(domain, name).await;
        self.signing.0.lock().insert(domain, (now, signer.clone()));
        signer
    }

    async fn published(&self, domain: DomainId, name: &str) -> Option<Arc<Signer>> {
        let secret = self.auth.as_ref()?.secret(&secret_name(domain))?;
        let keys: Keys = serde_json::from_slice(&secret).ok()?;
        let are_there = self.are_in_dns(name, &keys).await;
        if are_there { Signer::new(name, &keys).ok().map(Arc::new) } else { None }
    }

    /// Whether others can check what these keys sign.
    pub async fn are_in_dns(&self, domain: &str, keys: &Keys) -> bool {
        let Ok(records) = keys.records() else { return false };
        for record in records {
            let texts = self.resolver.texts(&format!("{}.{domain}", record.name)).await;
            let key = record.value.rsplit("p=").next().unwrap_or_default();
            if !texts.iter().any(|text| text.replace([' ', '\t'], "").contains(key)) {
                return false;
            }
        }
        true
    }
}

/// Name of a domain's keys among the directory's secrets.
pub fn secret_name(domain: DomainId) -> String {
    format!("dkim.{}", domain.0)
}
