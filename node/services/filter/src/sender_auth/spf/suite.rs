//! Runs the OpenSPF test suite for RFC 7208, which `tests/tools/need-mail-checks` downloads.

use std::collections::HashMap;

use serde_json::Value;

use super::*;
use crate::{dnsbl::reverse_address, sender_auth::tests::mail_checks};

/// DNS records by name, in the format of the test suite.
struct Zone(HashMap<String, Vec<Value>>);

impl Zone {
    fn records(&self, name: &str, kind: &str, aliases: usize) -> LookupResult<&Value> {
        let name = name.trim_end_matches('.').to_lowercase();
        let Some(records) = self.0.get(&name) else {
            return if name.starts_with("error.") {
                Err(AuthResult::TempError)
            } else {
                Ok(vec![])
            };
        };
        let of = |kind: &str| records.iter().filter_map(|one| one.get(kind)).collect::<Vec<_>>();
        if let Some(other) = of("CNAME").first() {
            let left = aliases.checked_sub(1).ok_or(AuthResult::TempError)?;
            return self.records(other.as_str().unwrap(), kind, left);
        }
        // If a name has no TXT entry, its records of the obsolete SPF type are used instead.
        let mut found = if kind == "TXT" && of("TXT").is_empty() { of("SPF") } else { of(kind) };
        found.retain(|value| *value != "NONE");
        let times_out = found.iter().any(|value| *value == "TIMEOUT")
            || found.is_empty() && records.iter().any(|one| one == "TIMEOUT");
        if times_out { Err(AuthResult::TempError) } else { Ok(found) }
    }

    fn map_records<T>(&self, name: &str, kind: &str, one: impl Fn(&Value) -> T) -> LookupResult<T> {
        Ok(self.records(name, kind, 8)?.into_iter().map(one).collect())
    }
}

/// Returns the strings of a value that is either a string or a list of strings.
fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(all) => all.iter().map(|one| one.as_str().unwrap()).collect(),
        one => vec![one.as_str().unwrap()],
    }
}

impl SpfResolver for Zone {
    async fn lookup_txt(&self, name: &str) -> LookupResult<Vec<u8>> {
        self.map_records(name, "TXT", |value| texts(value).concat().into_bytes())
    }

    async fn lookup_addresses(&self, name: &str, v6: bool) -> LookupResult<IpAddr> {
        self.map_records(name, if v6 { "AAAA" } else { "A" }, |value| {
            texts(value)[0].parse().unwrap()
        })
    }

    async fn lookup_mx(&self, name: &str) -> LookupResult<String> {
        self.map_records(name, "MX", |value| texts(value)[1].to_owned())
    }

    async fn lookup_ptr(&self, address: IpAddr) -> LookupResult<String> {
        let zone = if address.is_ipv4() { "in-addr.arpa" } else { "ip6.arpa" };
        self.map_records(&format!("{}.{zone}", reverse_address(address)), "PTR", |value| {
            texts(value).concat()
        })
    }
}

#[tokio::test]
async fn passes_the_openspf_test_suite() {
    let suite = std::fs::read(mail_checks().join("spf.json")).unwrap();
    let (mut count, mut failures) = (0, Vec::new());
    for scenario in serde_json::from_slice::<Vec<Value>>(&suite).unwrap() {
        let names = scenario["zonedata"].as_object().unwrap().iter();
        let names = names.map(|(name, all)| (name.to_lowercase(), all.as_array().unwrap().clone()));
        let zone = Zone(names.collect());
        for (name, case) in scenario["tests"].as_object().unwrap() {
            let [client, helo, sender] = ["host", "helo", "mailfrom"].map(|of| texts(&case[of])[0]);
            let identity = if sender.is_empty() { helo } else { sender };
            let outcome = check(&zone, client.parse().expect(client), helo, identity).await;
            count += 1;
            if !texts(&case["result"]).contains(&outcome.as_str()) {
                failures.push(format!("{name}: {outcome:?}, not {}", case["result"]));
            }
        }
    }
    assert_eq!((count, failures), (203, Vec::new()));
}
