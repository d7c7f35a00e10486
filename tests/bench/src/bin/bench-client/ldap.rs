//! Generates concurrent searches of an LDAP address book.

use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::task::JoinSet;

use crate::tls;

/// The parameters of the LDAP benchmark.
pub(crate) struct LdapLoad<'a> {
    pub(crate) url: &'a str,
    pub(crate) dn: &'a str,
    pub(crate) password: &'a str,
    pub(crate) base: &'a str,
    /// The number of people in the address book.
    pub(crate) people: usize,
    /// The number of searches per filter, summed over all clients.
    pub(crate) searches: usize,
    pub(crate) clients: usize,
}

/// The name and template of each search filter. `{}` is replaced by a number.
const FILTERS: &[(&str, &str)] = &[
    ("equality", "(mail=person{}@example.test)"),
    ("prefix", "(cn=Person {}*)"),
    ("substring", "(cn=*on {}7*)"),
    ("or of three", "(|(cn=*erson {}1*)(mail=person{}1*)(sn=Family{}1))"),
];

/// Measures the rate, the 99th percentile latency and the number of entries for each filter.
pub(crate) async fn run(load: &LdapLoad<'_>) -> Result<serde_json::Value> {
    let mut bound = Vec::new();
    for _ in 0..load.clients.max(1) {
        let settings = ldap3::LdapConnSettings::new().set_config(tls()?);
        let (connection, mut ldap) =
            ldap3::LdapConnAsync::with_settings(settings, load.url).await?;
        ldap3::drive!(connection);
        ldap.simple_bind(load.dn, load.password).await?.success()?;
        bound.push(ldap);
    }
    let mut found = serde_json::Map::new();
    for (kind, filter) in FILTERS {
        let start = Instant::now();
        let mut tasks = JoinSet::new();
        for (at, ldap) in bound.iter().enumerate() {
            let numbers = (at..load.searches).step_by(bound.len());
            let filters: Vec<String> = numbers
                .map(|number| filter.replace("{}", &((number * 7_919) % load.people).to_string()))
                .collect();
            tasks.spawn(run_client(ldap.clone(), load.base.to_owned(), filters));
        }
        let (mut entries, mut times) = (0, Vec::new());
        while let Some(ended) = tasks.join_next().await {
            let (some, took) = ended??;
            entries += some;
            times.extend(took);
        }
        let rate = times.len() as f64 / start.elapsed().as_secs_f64();
        times.sort_unstable();
        let slow = times.get(times.len() * 99 / 100).copied().unwrap_or_default();
        found.insert((*kind).to_owned(), rate.into());
        found.insert(format!("{kind}: p99 ms"), (slow.as_secs_f64() * 1_000.0).into());
        found.insert(format!("{kind}: entries"), entries.into());
    }
    Ok(found.into())
}

/// Runs the searches of one client sequentially. Returns the number of entries and the latencies.
async fn run_client(
    mut ldap: ldap3::Ldap,
    base: String,
    filters: Vec<String>,
) -> Result<(usize, Vec<Duration>)> {
    let (mut entries, mut times) = (0, Vec::with_capacity(filters.len()));
    for filter in filters {
        let begin = Instant::now();
        let attributes = vec!["cn", "mail", "telephoneNumber"];
        let search = ldap.search(&base, ldap3::Scope::Subtree, &filter, attributes);
        entries += search.await?.success()?.0.len();
        times.push(begin.elapsed());
    }
    Ok((entries, times))
}
