//! DNS lookups that this node validates with DNSSEC up to the root zone.
//!
//! A name server that does not return signatures is not used for validation at all. With any other
//! server, a lookup that fails or is bogus is an error, because treating it as unsigned would let an
//! attacker disable DANE (RFC 7672 §2.1.2).

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use hickory_resolver::{
    TokioResolver,
    net::{DnsError, NetError},
    proto::{
        dnssec::TrustAnchors,
        op::ResponseCode,
        rr::{Name, RData, Record, RecordType},
    },
};
use parking_lot::Mutex;
use posthouse_net::dns::{host_name, resolver_builder};
use tokio::time::timeout;

use crate::dns_routing::is_private_name;

const DNS_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a name server that returns no signatures is not probed again.
const PROBE_INTERVAL: Duration = Duration::from_secs(300);
/// How long probes must have been failing before the name server counts as one without DNSSEC.
const PROBE_GRACE: Duration = Duration::from_secs(300);
/// The maximum length of a CNAME chain.
const MAX_ALIASES: usize = 8;

/// The result of a validated lookup.
pub(super) enum DnssecAnswer {
    /// The records and all aliases that lead to them are signed. `owner` is the name at the end of
    /// the alias chain.
    Secure {
        owner: String,
        records: Vec<RData>,
    },
    /// The records, or an alias that leads to them, are in an unsigned zone.
    Insecure,
    NoRecords,
}

/// A resolver whose name server returns DNSSEC signatures.
#[derive(Clone)]
pub(super) struct ValidatingResolver(Arc<TokioResolver>);

impl ValidatingResolver {
    /// Looks up the records of one type. An error is temporary.
    pub(super) async fn lookup(
        &self,
        name: &str,
        kind: RecordType,
    ) -> Result<DnssecAnswer, String> {
        // The root zone denies that private zones exist, so their records would be bogus.
        let mut fqdn = match Name::from_ascii(name) {
            Ok(fqdn) if !is_private_name(name) => fqdn,
            _ => return Ok(DnssecAnswer::Insecure),
        };
        fqdn.set_fqdn(true);
        let error = match self.query(fqdn.clone(), kind).await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        if matches!(error, NetError::Dns(DnsError::DnssecBogus))
            && let Ok(Some(answer)) = timeout(DNS_TIMEOUT, self.query_source(&fqdn, kind)).await
        {
            return Ok(answer);
        }
        match timeout(DNS_TIMEOUT, self.is_in_unsigned_zone(&fqdn)).await {
            Ok(true) => Ok(DnssecAnswer::Insecure),
            _ => Err(format!("{kind} {name}: {error}")),
        }
    }

    async fn query(&self, name: Name, kind: RecordType) -> Result<DnssecAnswer, NetError> {
        let found = match timeout(DNS_TIMEOUT, self.0.lookup(name, kind)).await {
            Ok(Ok(found)) => found,
            Ok(Err(error)) if error.is_no_records_found() => return Ok(DnssecAnswer::NoRecords),
            // An NSEC3 record with the opt-out flag denies the records without proving it.
            Ok(Err(NetError::Dns(DnsError::Nsec { proof, .. }))) if proof.is_insecure() => {
                return Ok(DnssecAnswer::Insecure);
            }
            Ok(Err(error)) => return Err(error),
            Err(_) => return Err(NetError::Timeout),
        };
        let of_type = |kind| found.answers().iter().filter(move |one| one.record_type() == kind);
        let Some(first) = of_type(kind).next() else { return Ok(DnssecAnswer::NoRecords) };
        if !of_type(kind).chain(of_type(RecordType::CNAME)).all(|one| one.proof.is_secure()) {
            return Ok(DnssecAnswer::Insecure);
        }
        let records = of_type(kind).map(|one| one.data.clone()).collect();
        Ok(DnssecAnswer::Secure { owner: host_name(&first.name), records })
    }

    /// Validates the data from which a response was derived. Hickory 0.26 calls two kinds of valid
    /// response bogus: an alias whose target has no records of the type, and the expansion of a
    /// wildcard by one label in a zone with NSEC.
    async fn query_source(&self, name: &Name, kind: RecordType) -> Option<DnssecAnswer> {
        let mut target = name.clone();
        for _ in 0..MAX_ALIASES {
            let alias = self.query(target.clone(), RecordType::CNAME).await;
            let Ok(DnssecAnswer::Secure { records, .. }) = alias else { break };
            let Some(RData::CNAME(next)) = records.into_iter().next() else { break };
            target = next.0;
        }
        if target != *name {
            return self.query(target, kind).await.ok();
        }
        match self.query(target.into_wildcard(), kind).await {
            Ok(DnssecAnswer::Secure { records, .. }) => {
                Some(DnssecAnswer::Secure { owner: host_name(name), records })
            }
            _ => None,
        }
    }

    /// Returns whether a zone that contains `name` is provably unsigned. Validation sends NS queries
    /// that some load balancers cannot answer, and this must not delay mail to unsigned zones.
    async fn is_in_unsigned_zone(&self, name: &Name) -> bool {
        for labels in 1..=usize::from(name.num_labels()) {
            let zone = name.trim_to(labels);
            let is_unsigned = |record: &Record| record.name == zone && record.proof.is_insecure();
            let found = self.0.lookup(zone.clone(), RecordType::NS).await;
            if found.is_ok_and(|found| found.answers().iter().any(is_unsigned)) {
                return true;
            }
        }
        false
    }
}

/// What the probes have shown about a name server. The times are monotonic.
#[derive(Clone)]
enum DnssecSupport {
    /// This result is final, so that a forged response to a later probe cannot disable DANE.
    Supported(ValidatingResolver),
    Unsupported {
        probed: Duration,
    },
    Unknown {
        failing_since: Duration,
    },
}

/// Determines which name servers return DNSSEC signatures.
#[derive(Default)]
pub(super) struct DnssecResolvers {
    /// Trust anchors that replace those of the root zone, for tests.
    anchors: Option<Arc<TrustAnchors>>,
    servers: Mutex<HashMap<SocketAddr, DnssecSupport>>,
}

impl DnssecResolvers {
    pub(super) fn with_trust_anchors(anchors: Arc<TrustAnchors>) -> Self {
        Self { anchors: Some(anchors), ..Self::default() }
    }

    /// Returns the validating resolver for `server`, or `None` if the server returns no signatures.
    /// An error means that this is not known yet.
    pub(super) async fn get(
        &self,
        server: SocketAddr,
        now: Duration,
    ) -> Result<Option<ValidatingResolver>, String> {
        let known = self.servers.lock().get(&server).cloned();
        match known {
            Some(DnssecSupport::Supported(dns)) => return Ok(Some(dns)),
            Some(DnssecSupport::Unsupported { probed }) if now < probed + PROBE_INTERVAL => {
                return Ok(None);
            }
            _ => {}
        }
        let probe = self.probe(server).await;
        let mut servers = self.servers.lock();
        let support =
            servers.entry(server).or_insert(DnssecSupport::Unknown { failing_since: now });
        match (probe, support.clone()) {
            (Ok(Some(dns)), _) | (_, DnssecSupport::Supported(dns)) => {
                *support = DnssecSupport::Supported(dns.clone());
                return Ok(Some(dns));
            }
            (Err(error), DnssecSupport::Unknown { failing_since })
                if now < failing_since + PROBE_GRACE =>
            {
                return Err(format!("DNSKEY of the root zone: {error}"));
            }
            (_, DnssecSupport::Unknown { .. }) => {
                tracing::info!(target: "operation", %server, "the DNS resolver does not return DNSSEC signatures; DANE is disabled");
            }
            (_, DnssecSupport::Unsupported { .. }) => {}
        }
        *support = DnssecSupport::Unsupported { probed: now };
        Ok(None)
    }

    /// Queries the keys of the root zone, which is known to be signed.
    async fn probe(&self, server: SocketAddr) -> Result<Option<ValidatingResolver>, NetError> {
        let dns = self.resolver(server)?;
        match dns.query(Name::root(), RecordType::DNSKEY).await {
            Ok(DnssecAnswer::Secure { .. }) => Ok(Some(dns)),
            Err(error @ NetError::Dns(DnsError::ResponseCode(ResponseCode::ServFail))) => {
                Err(error)
            }
            Ok(_) | Err(NetError::Dns(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn resolver(&self, server: SocketAddr) -> Result<ValidatingResolver, NetError> {
        let mut builder = resolver_builder(server);
        builder.options_mut().validate = true;
        if let Some(anchors) = &self.anchors {
            builder = builder.with_trust_anchor(anchors.clone());
        }
        Ok(ValidatingResolver(Arc::new(builder.build()?)))
    }
}
