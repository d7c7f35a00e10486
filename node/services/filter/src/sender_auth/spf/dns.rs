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

use super::{LookupResult, SpfResolver};
use crate::sender_auth::AuthResult;

fn extract_records<T>(
    response: Result<Lookup, NetError>,
    extract: impl Fn(&RData) -> Option<T>,
) -> LookupResult<T> {
    match response {
        Ok(found) => {
            Ok(found.answers().iter().filter_map(|record| extract(&record.data)).collect())
        }
        Err(NetError::Dns(DnsError::NoRecordsFound(none)))
            if matches!(none.response_code, ResponseCode::NoError | ResponseCode::NXDomain) =>
        {
            Ok(Vec::new())
        }
        Err(_) => Err(AuthResult::TempError),
    }
}

/// Returns the name without escaping. Macros can produce names with any characters, so labels are
/// passed unchanged in both directions.
fn raw_name(name: &Name) -> String {
    let labels = name.iter().map(String::from_utf8_lossy);
    labels.collect::<Vec<_>>().join(".")
}

async fn query<T>(
    dns: &TokioResolver,
    name: &str,
    kind: RecordType,
    extract: impl Fn(&RData) -> Option<T>,
) -> LookupResult<T> {
    let labels = name.strip_suffix('.').unwrap_or(name).split('.').map(str::as_bytes);
    // A name that cannot be queried is treated as non-existent.
    let Ok(mut name) = Name::from_labels(labels) else { return Ok(Vec::new()) };
    name.set_fqdn(true);
    extract_records(dns.lookup(name, kind).await, extract)
}

impl SpfResolver for TokioResolver {
    async fn lookup_txt(&self, name: &str) -> LookupResult<Vec<u8>> {
        let text = |data: &RData| match data {
            RData::TXT(text) => Some(text.txt_data.concat()),
            _ => None,
        };
        query(self, name, RecordType::TXT, text).await
    }

    async fn lookup_addresses(&self, name: &str, v6: bool) -> LookupResult<IpAddr> {
        let kind = if v6 { RecordType::AAAA } else { RecordType::A };
        query(self, name, kind, RData::ip_addr).await
    }

    async fn lookup_mx(&self, name: &str) -> LookupResult<String> {
        let host = |data: &RData| match data {
            RData::MX(mx) => Some((mx.preference, raw_name(&mx.exchange))),
            _ => None,
        };
        let mut hosts = query(self, name, RecordType::MX, host).await?;
        hosts.sort();
        Ok(hosts.into_iter().map(|(_, host)| host).collect())
    }

    async fn lookup_ptr(&self, address: IpAddr) -> LookupResult<String> {
        let name = |data: &RData| match data {
            RData::PTR(name) => Some(raw_name(name)),
            _ => None,
        };
        extract_records(self.reverse_lookup(address).await, name)
    }
}
