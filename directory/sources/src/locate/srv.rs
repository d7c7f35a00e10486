//! Looks up SRV records and orders them as RFC 2782 specifies.

use std::{net::IpAddr, time::Duration};

use hickory_resolver::{
    Hosts, TokioResolver,
    net::runtime::TokioRuntimeProvider,
    proto::{
        op::Query,
        rr::{Name, RData, RecordType},
    },
    system_conf::read_system_conf,
};
use tokio::time::timeout;

pub(super) const DNS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SrvRecord {
    priority: u16,
    weight: u16,
    host: String,
}

pub(super) fn resolver() -> Result<TokioResolver, String> {
    let (mut config, options) = read_system_conf().map_err(|e| e.to_string())?;
    // The servers are queried concurrently, and a public one denies that an internal domain exists.
    for server in &mut config.name_servers {
        server.trust_negative_responses = false;
    }
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    *builder.options_mut() = options;
    builder.build().map_err(|e| e.to_string())
}

/// Returns the addresses that `/etc/hosts` gives a host. The resolver reads that file too, but then
/// waits for DNS to supply the other address family.
pub(super) fn static_addresses(host: &str) -> Vec<IpAddr> {
    let (Ok(hosts), Ok(name)) = (Hosts::from_system(), Name::from_ascii(host)) else {
        return Vec::new();
    };
    let mut addresses = Vec::new();
    for kind in [RecordType::A, RecordType::AAAA] {
        if let Some(found) = hosts.lookup_static_host(&Query::query(name.clone(), kind)) {
            addresses.extend(found.answers().iter().filter_map(|record| record.data.ip_addr()));
        }
    }
    addresses
}

/// Returns the addresses of the configured name servers.
pub(super) fn name_servers() -> Vec<String> {
    let servers = read_system_conf().map(|(config, _)| config.name_servers).unwrap_or_default();
    servers.iter().map(|server| server.ip.to_string()).collect()
}

/// Returns the targets of the SRV records for `name`, in the order in which they are tried.
pub(super) async fn lookup_hosts(name: &str) -> Result<Vec<String>, String> {
    let response = timeout(DNS_TIMEOUT, resolver()?.srv_lookup(format!("{name}.")))
        .await
        .map_err(|_| "the DNS query timed out".to_owned())?
        .map_err(|error| match error.is_no_records_found() {
            true => format!("DNS has no SRV record for {name}"),
            false => error.to_string(),
        })?;
    let records = response.answers().iter().filter_map(|record| match &record.data {
        RData::SRV(srv) => Some(SrvRecord {
            priority: srv.priority,
            weight: srv.weight,
            host: srv.target.to_utf8().trim_end_matches('.').to_owned(),
        }),
        _ => None,
    });
    Ok(order_by_priority_and_weight(records.collect(), |max| rand::random_range(0..=max)))
}

/// Orders records by ascending priority, and by weighted random selection within a priority.
/// `random` returns a number from 0 up to and including its argument.
fn order_by_priority_and_weight(
    mut records: Vec<SrvRecord>,
    mut random: impl FnMut(u32) -> u32,
) -> Vec<String> {
    records.sort();
    let mut hosts = Vec::with_capacity(records.len());
    while let Some(first) = records.first() {
        let priority = first.priority;
        let same = records.iter().take_while(|record| record.priority == priority);
        let sum = same.clone().map(|record| u32::from(record.weight)).sum();
        let drawn = random(sum);
        let mut running = 0;
        let at = same.clone().position(|record| {
            running += u32::from(record.weight);
            running >= drawn
        });
        hosts.push(records.remove(at.unwrap_or_default()).host);
    }
    hosts
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    fn record(priority: u16, weight: u16, host: &str) -> SrvRecord {
        SrvRecord { priority, weight, host: host.into() }
    }

    #[test]
    fn hosts_are_drawn_by_weight_within_a_priority() {
        let records = vec![
            record(10, 0, "last"),
            record(0, 300, "large"),
            record(0, 100, "small"),
            record(0, 0, "spare"),
        ];
        let mut random = StdRng::seed_from_u64(2782);
        let mut first = [0; 3];
        for _ in 0..4_000 {
            let order =
                order_by_priority_and_weight(records.clone(), |max| random.random_range(0..=max));
            assert_eq!((order.len(), order[3].as_str()), (4, "last"));
            first[["large", "small", "spare"].iter().position(|one| *one == order[0]).unwrap()] +=
                1;
        }
        assert!((2_800..3_200).contains(&first[0]) && first[1] > 800 && first[2] < 50, "{first:?}");
        assert!(order_by_priority_and_weight(Vec::new(), |_| 0).is_empty());
    }
}
