//! Looks up the forward-confirmed reverse name of an address (RFC 8601 §3).

use std::{net::IpAddr, time::Duration};

use hickory_resolver::proto::rr::{Name, RData, RecordType};
use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_net::dns::{DnsLookup, Resolver, host_name};

/// Maximum number of PTR names that are resolved for one address.
const MAX_PTR_NAMES: usize = 10;
/// How long after the check at RCPT a message can use its result.
const REUSE_TIME: Duration = Duration::from_mins(5);

/// The reason why an address has no confirmed name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReverseDnsError {
    NoName,
    /// None of the names resolves to the address.
    Mismatch,
    Unavailable,
}

/// The result of one or both steps of the lookup.
#[derive(Clone)]
pub(crate) enum ReverseName {
    /// The names in the PTR records, of which there is at least one.
    Claimed(Vec<String>),
    Confirmed(String),
}

impl ReverseName {
    /// Looks up the PTR records of an address.
    pub(crate) async fn claimed(
        resolver: &Resolver,
        address: IpAddr,
    ) -> Result<Self, ReverseDnsError> {
        let owner = Name::from(address.to_canonical()).to_ascii();
        let records = match resolver.lookup(&owner, RecordType::PTR).await {
            DnsLookup::Records(records) => records,
            DnsLookup::NoRecords => Vec::new(),
            DnsLookup::TempError(_) => return Err(ReverseDnsError::Unavailable),
        };
        let name = |record: &RData| match record {
            RData::PTR(name) => Some(host_name(&name.0)),
            _ => None,
        };
        let names: Vec<String> = records.iter().filter_map(name).take(MAX_PTR_NAMES).collect();
        if names.is_empty() { Err(ReverseDnsError::NoName) } else { Ok(Self::Claimed(names)) }
    }

    /// Returns the first name that resolves to the address.
    pub(crate) async fn confirm(
        self,
        resolver: &Resolver,
        address: IpAddr,
    ) -> Result<String, ReverseDnsError> {
        let names = match self {
            Self::Claimed(names) => names,
            Self::Confirmed(name) => return Ok(name),
        };
        let address = address.to_canonical();
        let kind = if address.is_ipv4() { RecordType::A } else { RecordType::AAAA };
        let is_address = |record: &RData| record.ip_addr() == Some(address);
        let mut failure = ReverseDnsError::Mismatch;
        for name in names {
            match resolver.lookup(&name, kind).await {
                DnsLookup::Records(records) if records.iter().any(is_address) => return Ok(name),
                DnsLookup::Records(_) | DnsLookup::NoRecords => {}
                DnsLookup::TempError(_) => failure = ReverseDnsError::Unavailable,
            }
        }
        Err(failure)
    }
}

/// Returns the first PTR name of an address that resolves to it.
pub(crate) async fn confirmed_name(
    resolver: &Resolver,
    address: IpAddr,
) -> Result<String, ReverseDnsError> {
    ReverseName::claimed(resolver, address).await?.confirm(resolver, address).await
}

/// The names with which clients have passed the check at RCPT, so that the filter does not look
/// them up again. Times are monotonic.
#[derive(Default)]
pub(crate) struct CheckedNames(Mutex<Cache<IpAddr, (Duration, ReverseName), 1_024>>);

impl CheckedNames {
    pub(crate) fn record(&self, client: IpAddr, name: ReverseName, now: Duration) {
        self.0.lock().insert(client.to_canonical(), (now, name));
    }

    /// Like [`confirmed_name`], without the steps that a recent check has taken.
    pub(crate) async fn confirmed_name(
        &self,
        resolver: &Resolver,
        client: IpAddr,
        now: Duration,
    ) -> Result<String, ReverseDnsError> {
        let checked = self.0.lock().get(&client.to_canonical()).cloned();
        match checked.filter(|(at, _)| now.saturating_sub(*at) < REUSE_TIME) {
            Some((_, name)) => name.confirm(resolver, client).await,
            None => confirmed_name(resolver, client).await,
        }
    }
}
