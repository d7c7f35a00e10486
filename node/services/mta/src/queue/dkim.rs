//! DKIM signing. Mail from local users and DSNs are signed when they are sent, because only then
//! are they in their final form, and a queued message can be older than the key.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::{Domain, DomainId, RelayDkim};
use posthouse_filter::dkim::{DkimKeys, DomainSigner};
use posthouse_mime::{Header, parse_addresses};

use super::{QueueContext, dkim_publication::is_declared_published};
use crate::message::Instruction;

/// How long the result of checking a key's DNS records is cached.
const SIGNER_CACHE_TTL: Duration = Duration::from_secs(600);

/// For each domain, the time of the last DNS check, and the signer if the records are published.
type SignersByDomain = HashMap<DomainId, (Duration, Option<Arc<DomainSigner>>)>;

/// The cache of DKIM signers for local domains.
#[derive(Default)]
pub(super) struct SignerCache(Mutex<SignersByDomain>);

/// Returns whether a local user, device or calendar originated the message. No other sender can
/// produce these header fields.
pub(crate) fn is_locally_submitted(header: &Header<'_>) -> bool {
    let is_local =
        |one: &Instruction| matches!(one, Instruction::FromDevice | Instruction::FromCalendar);
    Instruction::all(header).iter().any(is_local)
        || header.all("Received").next().is_some_and(|field| {
            let text = header.text(&field);
            let with = text.split("(Posthouse) with ").nth(1).unwrap_or_default();
            text.trim_start().starts_with("by ")
                && with.split_ascii_whitespace().next().is_some_and(|with| with.ends_with('A'))
        })
}

/// Returns the DKIM-Signature fields that the next hop accepts, or an empty string on failure.
pub(super) fn sign(signer: &DomainSigner, domain: &str, message: &[u8], dkim: RelayDkim) -> String {
    let signed = match dkim {
        RelayDkim::Both => signer.sign(message),
        RelayDkim::Rsa => signer.sign_for_relay(message),
        RelayDkim::None => return String::new(),
    };
    signed.unwrap_or_else(|error| {
        tracing::warn!(target: "warning", domain, error, "cannot add a DKIM signature to a message");
        String::new()
    })
}

impl QueueContext {
    /// Returns the DKIM-Signature fields for a message with this envelope sender, or an empty
    /// string if it is not signed.
    pub(super) async fn dkim_signatures(
        &self,
        message: &[u8],
        sender: &str,
        dkim: RelayDkim,
    ) -> String {
        if dkim == RelayDkim::None {
            return String::new();
        }
        let Some(domain) = self.signing_domain(&Header::parse(message), sender) else {
            return String::new();
        };
        let Some(signer) = self.signer(domain.id, &domain.name).await else { return String::new() };
        sign(&signer, &domain.name, message, dkim)
    }

    /// Returns the domain that signs a message, or `None` if the message originated elsewhere.
    fn signing_domain(&self, header: &Header<'_>, sender: &str) -> Option<Arc<Domain>> {
        let from = header.text(&header.all("From").next()?);
        let host = parse_addresses(&from, 1).into_iter().find_map(|one| one.host)?;
        if is_locally_submitted(header) {
            return self.directory.domain_by_name(&host);
        }
        // Every message that this server has accepted has a Received field, so a sender cannot
        // obtain a signature by imitating a DSN.
        if !sender.is_empty() || header.all("Received").next().is_some() {
            return None;
        }
        // The author of a DSN is at a node's host name. The signature of a parent domain is aligned
        // with that name for DMARC.
        let parents = std::iter::successors(Some(&*host), |name| Some(name.split_once('.')?.1));
        let primary = self.directory.cluster_name();
        parents.chain([primary.as_str()]).find_map(|name| self.directory.domain_by_name(name))
    }

    /// Returns the signer for a domain, or `None` if its keys have not been published yet.
    pub(super) async fn signer(&self, domain: DomainId, name: &str) -> Option<Arc<DomainSigner>> {
        let now = self.env.clock.monotonic();
        let cached = self.signing.0.lock().get(&domain).cloned();
        if let Some((at, signer)) = cached
            && now.saturating_sub(at) < SIGNER_CACHE_TTL
            && (signer.is_some() || !is_declared_published(&self.directory, name))
        {
            return signer;
        }
        let signer = self.load_signer(domain, name).await;
        self.signing.0.lock().insert(domain, (now, signer.clone()));
        signer
    }

    async fn load_signer(&self, domain: DomainId, name: &str) -> Option<Arc<DomainSigner>> {
        let secret = self.auth.as_ref()?.secret(&dkim_secret_name(domain))?;
        let keys: DkimKeys = serde_json::from_slice(&secret).ok()?;
        let should_sign = self.should_sign(domain, name, &keys).await;
        if should_sign { DomainSigner::new(name, &keys).ok().map(Arc::new) } else { None }
    }
}

/// Returns the name of the directory secret that holds a domain's DKIM keys.
pub fn dkim_secret_name(domain: DomainId) -> String {
    format!("dkim.{}", domain.0)
}
