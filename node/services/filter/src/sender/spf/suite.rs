//! Runs the OpenSPF test suite for RFC 7208, which `tests/tools/need-mail-checks` downloads.

use std::collections::HashMap;

use serde_json::Value;

use super::*;
use crate::{lists::reversed, sender::tests::mail_checks};

/// DNS records by name, in the format of the test suite.
struct Zone(HashMap<String, Vec<Value>>);

impl Zone {
    fn all(&self, name: &str, kind: &str, aliases: usize) -> Found<&Value> {
        let name = name.trim_end_matches('.').to_lowercase();
        let Some(records) = self.0.get(&name) else {
            return if name.starts_with("error.") { Err(Outcome::TempError) } else { Ok(vec![]) };
        };
        let of = |kind: &str| records.iter().filter_map(|one| one.get(kind)).collect::<Vec<_>>();
        if let Some(other) = of("CNAME").first() {
            let left = aliases.checked_sub(1).ok_or(Outcome::TempError)?;
            return self.all(other.as_str().unwrap(), kind, left);
        }
        // If a name has no TXT entry, its records of the obsolete SPF type are used instead.
        let mut found = if kind == "TXT" && of("TXT").is_empty() { of("SPF") } else { of(kind) };
        found.retain(|value| *value != "NONE");
        let is_silent = found.iter().any(|value| *value == "TIMEOUT")
            || found.is_empty() && records.iter().any(|one| one == "TIMEOUT");
        if is_silent { Err(Outcome::TempError) } else { Ok(found) }
    }

    fn read<T>(&self, name: &str, kind: &str, one: impl Fn(&Value) -> T) -> Found<T> {
        Ok(self.all(name, kind, 8)?.into_iter().map(one).collect())
    }
}

/// Returns the strings of a value that is either a string or a list of strings.
fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(all) => all.iter().map(|one| one.as_str().unwrap()).collect(),
        one => vec![one.as_str().unwrap()],
    }
}

impl Names for Zone {
    async fn texts(&self, name: &str) -> Found<Vec<u8>> {
        self.read(name, "TXT", |value| texts(value).concat().into_bytes())
    }

    async fn addresses(&self, name: &str, v6: bool) -> Found<IpAddr> {
        self.read(name, if v6 { "AAAA" } else { "A" }, |value| texts(value)[0].parse().unwrap())
    }

    async fn exchanges(&self, name: &str) -> Found<String> {
        self.read(name, "MX", |value| texts(value)[1].to_owned())
    }

    async fn names_of(&self, address: IpAddr) -> Found<String> {
        let zone = if address.is_ipv4() { "in-addr.arpa" } else { "ip6.arpa" };
        self.read(&format!("{}.{zone}", reversed(address)), "PTR", |value| texts(value).concat())
    }
}

#[tokio::test]
async fn all_cases_of_the_open_suite_are_right() {
    let suite = std::fs::read(mail_checks().join("spf.json")).unwrap();
    let (mut count, mut wrong) = (0, Vec::new());
    for scenario in serde_json::from_slice::<Vec<Value>>(&suite).unwrap() {
        let names = scenario["zonedata"].as_object().unwrap().iter();
        let names = names.map(|(name, all)| (name.to_lowercase(), all.as_array().unwrap().clone()));
        let zone = Zone(names.collect());
        for (name, case) in scenario["tests"].as_object().unwrap() {
            let [client, helo, sender] = ["host", "helo", "mailfrom"].map(|of| texts(&case[of])[0]);
            let identity = if sender.is_empty() { helo } else { sender };
            let outcome = check(&zone, client.parse().expect(client), helo, identity).await;
            count += 1;
            if !texts(&case["result"]).contains(&outcome.word()) {
                wrong.push(format!("{name}: {outcome:?}, not {}", case["result"]));
            }
        }
    }
    assert_eq!((count, wrong), (203, Vec::new()));
}
