//! MTA-STS (RFC 8461): policies by which a domain requires TLS and restricts its mail hosts.
//!
//! Policies are cached in replicated storage. Otherwise a new leader would start without them and
//! be open to a downgrade attack.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{Arc, OnceLock},
    time::Duration,
};

use hyper::StatusCode;
use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change};
use posthouse_filter::addresses::is_public;
use posthouse_net::{http::HttpEndpoint, tls};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{QueueContext, http_client};

/// The ephemeral key space in which policies are stored.
const POLICY_SPACE: &str = "mta-sts";
/// How long this node caches the result of a policy lookup.
pub(super) const LOCAL_CACHE_TTL: Duration = Duration::from_secs(3600);
/// The age in seconds at which a policy is fetched again even if its id is unchanged. Otherwise an
/// attacker would only have to block the one request that follows its expiry (RFC 8461 §10.2).
const REFRESH_AGE: u64 = 24 * 3600;
/// The timeout and size limit for fetching a policy (RFC 8461 §3.3).
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_POLICY_SIZE: usize = 64 << 10;
/// Maximum lifetime of a policy in seconds (RFC 8461 §3.2).
pub(crate) const MAX_AGE: u64 = 31_557_600;
/// Maximum number of domains cached on this node. An evicted policy stays in replicated storage.
const MAX_CACHED_DOMAINS: usize = 20_000;
const MAX_HOSTS: usize = 100;

/// A domain's MTA-STS policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StsPolicy {
    /// The policy id from the `_mta-sts` TXT record.
    id: String,
    /// The mode is `enforce`, so mail is sent only in compliance with the policy.
    pub(crate) enforce: bool,
    /// The permitted MX patterns. `*.` matches one label.
    pub(crate) mx: Vec<String>,
    /// The lifetime of the policy in seconds.
    pub(crate) max_age: u64,
    /// The time of the last fetch, in milliseconds since the Unix epoch.
    #[serde(default)]
    fetched: u64,
}

impl StsPolicy {
    pub(crate) fn parse(id: &str, text: &str) -> Option<Self> {
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        let fields: Vec<(&str, &str)> =
            fields.map(|(name, value)| (name.trim(), value.trim())).collect();
        let first =
            |wanted: &str| fields.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);
        if first("version")? != "STSv1" {
            return None;
        }
        let enforce = match first("mode")? {
            "enforce" => true,
            "testing" | "none" => false,
            _ => return None,
        };
        let hosts = fields.iter().filter(|(name, _)| *name == "mx").take(MAX_HOSTS);
        let mx: Vec<String> =
            hosts.map(|(_, host)| host.trim_end_matches('.').to_ascii_lowercase()).collect();
        let max_age = first("max_age")?.parse::<u64>().ok()?.min(MAX_AGE);
        (!enforce || !mx.is_empty()).then(|| Self {
            id: id.to_owned(),
            enforce,
            mx,
            max_age,
            fetched: 0,
        })
    }

    fn is_refresh_due(&self, now: Timestamp) -> bool {
        now.0.saturating_sub(self.fetched) / 1000 >= REFRESH_AGE.min(self.max_age / 2)
    }

    /// Returns whether the policy permits this MX host.
    pub(crate) fn allows(&self, host: &str) -> bool {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        self.mx.iter().any(|pattern| match pattern.strip_prefix("*.") {
            Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest == domain),
            None => *pattern == host,
        })
    }
}

/// For each domain, the time of the last lookup and the policy, if any.
type PoliciesByDomain = Cache<String, (Duration, Option<Arc<StsPolicy>>), MAX_CACHED_DOMAINS>;

/// This node's MTA-STS cache.
#[derive(Default)]
pub(super) struct StsCache {
    cached: Mutex<PoliciesByDomain>,
    tls: OnceLock<Result<Arc<rustls::ClientConfig>, String>>,
}

impl StsCache {
    /// Returns a TLS configuration that trusts the system's CAs. It is built once, because loading
    /// them is slow.
    pub(super) fn tls(&self) -> Result<Arc<rustls::ClientConfig>, String> {
        self.tls.get_or_init(|| tls::verifying("")).clone()
    }
}

impl QueueContext {
    /// Returns the MTA-STS policy of a domain.
    pub(super) async fn policy(&self, domain: &str) -> Option<Arc<StsPolicy>> {
        let now = self.env.clock.monotonic();
        let cached = self.sts.cached.lock().get(domain).cloned();
        if let Some((at, policy)) = cached
            && now.saturating_sub(at) < LOCAL_CACHE_TTL
        {
            return policy;
        }
        self.update_policy(domain).await
    }

    /// Refreshes the policies that this node has used, so that they do not expire between messages.
    pub(super) async fn refresh_policies(&self) {
        let now = self.env.clock.now();
        let is_due = |policy: &StsPolicy| policy.enforce && policy.is_refresh_due(now);
        let due: Vec<String> = {
            let cached = self.sts.cached.lock();
            let due =
                cached.iter().filter(|(_, (_, policy))| policy.as_deref().is_some_and(is_due));
            due.map(|(domain, _)| domain.clone()).collect()
        };
        for domain in &due {
            self.update_policy(domain).await;
        }
    }

    async fn update_policy(&self, domain: &str) -> Option<Arc<StsPolicy>> {
        let resolver = self.dns().for_name(domain);
        let lookup = resolver.txt_records(&format!("_mta-sts.{domain}")).await;
        let records = lookup.as_deref().unwrap_or_default();
        let policy = self.discover_policy(domain, records).await.map(Arc::new);
        // A failed lookup does not show that the domain has no policy, so it is not cached.
        if lookup.is_err() && policy.is_none() {
            return None;
        }
        let now = self.env.clock.monotonic();
        self.sts.cached.lock().insert(domain.to_owned(), (now, policy.clone()));
        policy
    }

    async fn discover_policy(&self, domain: &str, records: &[String]) -> Option<StsPolicy> {
        let stored = self.directory.ephemeral(POLICY_SPACE, domain.as_bytes());
        let stored = stored.and_then(|json| serde_json::from_slice::<StsPolicy>(&json).ok());
        let mut records = records.iter().filter(|text| text.starts_with("v=STSv1"));
        // Unless there is exactly one record, the cached policy remains in effect (RFC 8461 §3.1).
        let record = records.next().filter(|_| records.next().is_none());
        let id = record.and_then(|text| text.split(';').find_map(|f| f.trim().strip_prefix("id=")));
        let id = id.or(stored.as_ref().map(|stored| stored.id.as_str()))?.trim().to_owned();
        let now = self.env.clock.now();
        if stored.as_ref().is_some_and(|stored| stored.id == id && !stored.is_refresh_due(now)) {
            return stored;
        }
        let text = match timeout(FETCH_TIMEOUT, self.fetch_policy(domain)).await {
            Ok(Ok(text)) => text,
            Ok(Err(error)) => {
                tracing::info!(target: "mail", domain, error, "cannot fetch the domain's MTA-STS policy");
                return stored;
            }
            Err(_) => return stored,
        };
        let Some(policy) = StsPolicy::parse(&id, &text) else { return stored };
        let policy = StsPolicy { fetched: now.0, ..policy };
        let change = Change::PutEphemeral {
            space: POLICY_SPACE.to_owned(),
            key: domain.as_bytes().to_vec(),
            value: serde_json::to_vec(&policy).ok(),
            expires: Timestamp(now.0 + policy.max_age * 1000),
            only_new: false,
        };
        if let Err(error) =
            self.directory.change(Actor::System("mail policies".to_owned()), change).await
        {
            tracing::debug!(target: "debug", %error, domain, "cannot cache an MTA-STS policy");
        }
        Some(policy)
    }

    async fn fetch_policy(&self, domain: &str) -> Result<String, String> {
        let host = format!("mta-sts.{domain}");
        // Only public addresses are used, so that the domain's owner cannot direct this node to an
        // internal server.
        let addresses: Vec<IpAddr> = self
            .resolver
            .addresses(&host)
            .await?
            .into_iter()
            .filter(|one| is_public(*one))
            .collect();
        let mut last_error = "the policy host has no public IP address".to_owned();
        for address in addresses {
            match get(SocketAddr::new(address, 443), &host, self.sts.tls()?).await {
                Ok(text) => return Ok(text),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }
}

/// Fetches the policy from a host. Redirects are not followed, because they could lead anywhere.
async fn get(
    address: SocketAddr,
    host: &str,
    tls: Arc<rustls::ClientConfig>,
) -> Result<String, String> {
    let endpoint = HttpEndpoint {
        addresses: &[address],
        connect_timeout: None,
        server_name: host,
        tls: Some(tls),
    };
    let response = http_client::get(endpoint, "/.well-known/mta-sts.txt", MAX_POLICY_SIZE).await?;
    if response.status() != StatusCode::OK {
        return Err(format!("{host} returned HTTP status {}", response.status()));
    }
    Ok(String::from_utf8_lossy(response.body()).into_owned())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const TEXT: &str =
        "version: STSv1\r\nmode: enforce\r\nmx: mail.x.test\r\nmx: *.y.test\r\nmax_age: 604800\r\n";

    #[test]
    fn policy_is_parsed_and_matches_mx_patterns() {
        let policy = StsPolicy::parse("1", TEXT).unwrap();
        for (host, allowed) in [
            ("mail.x.test", true),
            ("MAIL.x.test.", true),
            ("a.y.test", true),
            ("a.b.y.test", false),
            ("y.test", false),
            ("x.test", false),
        ] {
            assert_eq!(policy.allows(host), allowed, "{host}");
        }
        let absolute = StsPolicy::parse("1", &TEXT.replace(".test", ".test.")).unwrap();
        assert!(absolute.allows("mail.x.test") && absolute.allows("a.y.test"));
        assert!(!StsPolicy::parse("1", &TEXT.replace("enforce", "testing")).unwrap().enforce);
        for bad in ["", "version: STSv2", "version: STSv1\nmode: enforce\nmax_age: 1", "<html>"] {
            assert_eq!(StsPolicy::parse("1", bad), None, "{bad}");
        }
    }

    #[tokio::test]
    async fn policy_fetch_verifies_host_and_follows_no_redirects() {
        let generated =
            rcgen::generate_simple_self_signed(vec!["mta-sts.x.test".to_owned()]).unwrap();
        let (pem, key) = (generated.cert.pem(), generated.signing_key.serialize_pem());
        let server = posthouse_auth::ServerTls::new(pem.as_bytes(), key.as_bytes()).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let responses = [
                format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{TEXT}", TEXT.len()),
                "HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1/\r\nContent-Length: 0\r\n\r\n"
                    .to_owned(),
                format!(
                    "HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n{}",
                    "x".repeat(MAX_POLICY_SIZE * 2)
                ),
            ];
            for response in responses {
                let (stream, peer) = listener.accept().await.unwrap();
                let Ok((mut stream, _)) = server.accept(stream, peer.ip()).await else { continue };
                let mut buffer = [0; 2048];
                let _ = stream.read(&mut buffer).await;
                let _ = stream.write_all(response.as_bytes()).await;
                let _ = stream.flush().await;
            }
        });
        let tls = || tls::verifying(&pem).unwrap();
        assert_eq!(get(address, "mta-sts.x.test", tls()).await.as_deref(), Ok(TEXT));
        assert!(get(address, "mta-sts.x.test", tls()).await.unwrap_err().contains("302"));
        assert!(get(address, "mta-sts.x.test", tls()).await.is_err(), "far too long");
        assert!(get(address, "mta-sts.other.test", tls()).await.is_err(), "another host");
    }
}
