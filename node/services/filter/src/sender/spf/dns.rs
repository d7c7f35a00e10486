//! Implements the SPF lookups with the node's DNS resolver.

use std::net::IpAddr;

use hickory_resolver::{
    TokioResolver,
    lookup::Lookup,
    net::{DnsError, NetError},
    proto::{
        op::ResponseCode,
        rr::{Name, RData, RecordType},
    },
};

use super::{Found, Names};
use crate::sender::Outcome;

fn read<T>(answer: Result<Lookup, NetError>, one: impl Fn(&RData) -> Option<T>) -> Found<T> {
    match answer {
        Ok(found) => Ok(found.answers().iter().filter_map(|record| one(&record.data)).collect()),
        Err(NetError::Dns(DnsError::NoRecordsFound(none)))
            if matches!(none.response_code, ResponseCode::NoError | ResponseCode::NXDomain) =>
        {
            Ok(Vec::new())
        }
        Err(_) => Err(Outcome::TempError),
    }
}

/// Returns the name without escaping. Macros can produce names with any characters, so labels are
/// passed unchanged in both directions.
fn plain(name: &Name) -> String {
    let words = name.iter().map(String::from_utf8_lossy);
    words.collect::<Vec<_>>().join(".")
}

async fn ask<T>(
    dns: &TokioResolver,
    name: &str,
    kind: RecordType,
    one: impl Fn(&RData) -> Option<T>,
) -> Found<T> {
    let words = name.strip_suffix('.').unwrap_or(name).split('.').map(str::as_bytes);
    // A name that cannot be queried is treated as non-existent.
    let Ok(mut name) = Name::from_labels(words) else { return Ok(Vec::new()) };
    name.set_fqdn(true);
    read(dns.lookup(name, kind).await, one)
}

impl Names for TokioResolver {
    async fn texts(&self, name: &str) -> Found<Vec<u8>> {
        let text = |data: &RData| match data {
            RData::TXT(text) => Some(text.txt_data.concat()),
            _ => None,
        };
        ask(self, name, RecordType::TXT, text).await
    }

    async fn addresses(&self, name: &str, v6: bool) -> Found<IpAddr> {
        let kind = if v6 { RecordType::AAAA } else { RecordType::A };
        ask(self, name, kind, RData::ip_addr).await
    }

    async fn exchanges(&self, name: &str) -> Found<String> {
        let host = |data: &RData| match data {
            RData::MX(mx) => Some((mx.preference, plain(&mx.exchange))),
            _ => None,
        };
        let mut hosts = ask(self, name, RecordType::MX, host).await?;
        hosts.sort();
        Ok(hosts.into_iter().map(|(_, host)| host).collect())
    }

    async fn names_of(&self, address: IpAddr) -> Found<String> {
        let name = |data: &RData| match data {
            RData::PTR(name) => Some(plain(name)),
            _ => None,
        };
        read(self.reverse_lookup(address).await, name)
    }
}
