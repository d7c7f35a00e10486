//! Looks up DMARC policy records for `mail-auth`, which by itself would use the first of several
//! records and ignore the `pct` tag.

use std::{borrow::Borrow, collections::HashMap, hash::Hash, time::Instant};

use futures_util::future::join_all;
use hickory_resolver::{
    TokioResolver,
    proto::rr::{Name, RData},
};
use mail_auth::{
    DnsError, Error, ResolverCache, Txt,
    common::{parse::TxtRecordParser, to_a_label},
    dmarc::Dmarc,
};

/// Maximum number of labels in a parent domain that the DNS tree walk visits (RFC 9989 §4.10).
const MAX_PARENT_LABELS: usize = 7;

/// The lookup results for a domain and its parents, in the form of a read-only cache.
pub(super) struct PolicyRecords(HashMap<Box<str>, Txt>);

impl PolicyRecords {
    pub(super) async fn lookup(dns: &TokioResolver, domain: &str) -> Self {
        let domain = to_a_label(domain);
        let parents = domain.rmatch_indices('.').map(|(at, _)| &domain[at + 1..]);
        let domains = parents.take(MAX_PARENT_LABELS).chain([&*domain]);
        // `mail-auth` evaluates no policy for a name with only one label.
        let domains = domains.filter(|_| domain.contains('.'));
        let names: Vec<String> = domains.map(|domain| format!("_dmarc.{domain}.")).collect();
        let records = join_all(names.iter().map(|name| lookup_record(dns, name))).await;
        let entries = names.into_iter().zip(records);
        Self(entries.map(|(name, record)| (name.into(), record.into())).collect())
    }
}

async fn lookup_record(dns: &TokioResolver, name: &str) -> Result<Dmarc, Error> {
    let lookup = dns.txt_lookup(Name::from_str_relaxed(name)?).await?;
    let texts = lookup.answers().iter().filter_map(|record| match &record.data {
        RData::TXT(text) => Some(text.txt_data.concat()),
        _ => None,
    });
    let not_dmarc = Error::Dns(DnsError::InvalidRecordType);
    let mut records =
        texts.map(|text| parse(&text)).filter(|record| record.as_ref().err() != Some(&not_dmarc));
    match (records.next(), records.next()) {
        (Some(record), None) => record,
        // Several records at one name are all discarded (RFC 9989 §4.10).
        _ => Err(not_dmarc.clone()),
    }
}

/// Parses a record. A `pct` below 100 (RFC 7489 §6.6.4) asks that some or all mail get the next
/// lower policy, so it is treated like `t=y`, which has replaced it.
fn parse(text: &[u8]) -> Result<Dmarc, Error> {
    let parsed = Dmarc::parse(text);
    let text = String::from_utf8_lossy(text);
    let mut record = match parsed {
        Err(Error::ParseError) => Dmarc::parse(without_invalid_options(&text).as_bytes())?,
        parsed => parsed?,
    };
    record.t |= text.split(';').filter_map(|tag| tag.split_once('=')).any(|(name, value)| {
        name.trim().eq_ignore_ascii_case("pct") && matches!(value.trim().parse::<u8>(), Ok(0..100))
    });
    Ok(record)
}

/// Removes invalid alignment and reporting tags, so that they take their defaults (RFC 9989 §4.8).
/// `mail-auth` would refuse the whole record, and its policy would not apply.
fn without_invalid_options(text: &str) -> String {
    const OPTIONS: [&str; 5] = ["adkim", "aspf", "fo", "rua", "ruf"];
    let is_kept = |tag: &&str| {
        let name = tag.split_once('=').map_or("", |(name, _)| name.trim());
        !OPTIONS.iter().any(|option| name.eq_ignore_ascii_case(option))
            || Dmarc::parse(format!("v=DMARC1;{tag};").as_bytes()).is_ok()
    };
    text.split(';').filter(is_kept).collect::<Vec<_>>().join(";")
}

impl ResolverCache<Box<str>, Txt> for PolicyRecords {
    fn get<Q>(&self, name: &Q) -> Option<Txt>
    where
        Box<str>: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        self.0.get(name).cloned()
    }

    fn remove<Q>(&self, _: &Q) -> Option<Txt>
    where
        Box<str>: Borrow<Q>,
        Q: Hash + Eq + ?Sized,
    {
        None
    }

    fn insert(&self, _: Box<str>, _: Txt, _: Instant) {}
}
