//! The findings about destinations that refuse our mail, and about what reports and block lists say
//! of this server.

use std::collections::BTreeMap;

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{ReportProblemKind, ReportProblemView};
use posthouse_mta::{
    deliverability::{Destination, Refusal, refusals},
    sender_status::OwnListing,
};

use crate::{
    Health,
    deliverability::{report_view, shareable_reply, summary},
};

/// The number of MX hosts that get a finding of their own. Anybody can operate many of them.
const MAX_HOSTS: usize = 10;
/// The number of refusals or reports that one finding describes.
const MAX_DETAILS: usize = 3;

pub(super) fn findings(health: &Health) -> Vec<Finding> {
    let mut all = refused(refusals(&health.directory));
    let reports = health.mta.report_problems();
    let reports = grouped(reports.iter().map(report_view), |report| {
        (report.kind == ReportProblemKind::Tls, report.domain.clone())
    });
    all.extend(reports.iter().map(|group| reported(group)));
    let listings = grouped(health.mta.own_listings(), |listing| listing.address);
    all.extend(listings.iter().map(|group| listed(group)));
    all
}

/// Returns the groups of items with the same key. No group is empty.
fn grouped<T, K: Ord>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<Vec<T>> {
    let mut groups = BTreeMap::<K, Vec<T>>::new();
    for item in items {
        groups.entry(key(&item)).or_default().push(item);
    }
    groups.into_values().collect()
}

fn distinct_remedies<'a>(remedies: impl Iterator<Item = &'a str>) -> String {
    let mut all: Vec<&str> = remedies.collect();
    all.sort_unstable();
    all.dedup();
    all.join(" ")
}

fn subject(refusal: &Refusal) -> &str {
    match &refusal.destination {
        Destination::Provider(provider) => provider.id(),
        Destination::Host(host) | Destination::Relay { host, .. } => host,
    }
}

/// Returns whether much mail is affected. An arbitrary server cannot cause such a refusal.
fn is_critical(group: &[Refusal]) -> bool {
    group.iter().any(|refusal| !matches!(refusal.destination, Destination::Host(_)))
}

fn refused(refusals: Vec<Refusal>) -> Vec<Finding> {
    let groups = grouped(refusals, |refusal| subject(refusal).to_owned());
    let (critical, mut hosts): (Vec<_>, Vec<_>) =
        groups.into_iter().partition(|group| is_critical(group));
    // The oldest come first, so that a new host does not end the finding of another.
    hosts.sort_by_key(|group| group[0].since);
    let further = hosts.len().saturating_sub(MAX_HOSTS);
    hosts.truncate(MAX_HOSTS);
    let mut all: Vec<Finding> = critical.into_iter().chain(hosts).map(refused_by_one).collect();
    if further > 0 {
        let message = format!("mail to further servers is refused ({further})");
        let remedy = "See their replies under Mail flow › Deliverability.";
        let finding = Finding::new(kind::DELIVERY_REFUSED, "further servers", message, remedy);
        all.push(finding.critical_if(false));
    }
    all
}

fn refused_by_one(mut group: Vec<Refusal>) -> Finding {
    let is_critical = is_critical(&group);
    // Several nodes usually meet the same refusal.
    group.sort_by_cached_key(summary);
    group.dedup_by_key(|refusal| summary(refusal));
    group.truncate(MAX_DETAILS);
    let describe = |refusal: &Refusal| {
        let (domains, reply) = (refusal.domains.join(", "), shareable_reply(&refusal.reply));
        format!("{} (recipients at {domains}): \"{reply}\"", summary(refusal))
    };
    let message = group.iter().map(describe).collect::<Vec<_>>().join("; ");
    let remedy = distinct_remedies(group.iter().map(|refusal| refusal.remedy()));
    Finding::new(kind::DELIVERY_REFUSED, subject(&group[0]), message, &remedy)
        .critical_if(is_critical)
}

fn reported(group: &[ReportProblemView]) -> Finding {
    let kind = match group[0].kind {
        ReportProblemKind::Dmarc => kind::DMARC_FAILURES,
        ReportProblemKind::Tls => kind::TLS_FAILURES,
    };
    let shown = &group[..group.len().min(MAX_DETAILS)];
    let texts: Vec<&str> = shown.iter().map(|one| one.description.trim_end_matches('.')).collect();
    let remedy = distinct_remedies(shown.iter().map(|one| one.remedy.as_str()));
    Finding::new(kind, &group[0].domain, texts.join("; "), &remedy)
}

fn listed(group: &[OwnListing]) -> Finding {
    let address = group[0].address.to_string();
    let lists: Vec<&str> = group.iter().map(|listing| listing.list.as_str()).collect();
    let message = format!("this server's address {address} is listed by {}", lists.join(", "));
    Finding::new(kind::ADDRESS_LISTED, &address, message, group[0].remedy())
}

#[cfg(test)]
mod tests {
    use posthouse_alerts::Severity::{Critical, Warning};
    use posthouse_cluster::Timestamp;
    use posthouse_mta::deliverability::{
        Provider,
        RefusalCause::{self, BlockList, Spf},
    };

    use super::*;

    fn refusal(destination: Destination, cause: RefusalCause, since: u64) -> Refusal {
        Refusal {
            destination,
            cause,
            node: format!("node{since}"),
            sender_domain: None,
            domains: vec!["far.test".to_owned()],
            reply: "550 no".to_owned(),
            since: Timestamp(since),
            last: Timestamp(since),
            count: 3,
        }
    }

    #[test]
    fn a_destination_has_one_finding_that_names_each_cause_once() {
        let outlook = || Destination::Provider(Provider::Outlook);
        let refusals = [(BlockList, 1), (Spf, 2), (BlockList, 3)];
        let found = refused(refusals.map(|(cause, at)| refusal(outlook(), cause, at)).to_vec());
        let [finding] = found.as_slice() else { panic!("{found:?}") };
        assert_eq!((finding.subject.as_str(), finding.severity), ("outlook", Critical));
        for cause in [BlockList, Spf] {
            assert_eq!(finding.message.matches(cause.description()).count(), 1, "{finding:?}");
            assert_eq!(finding.remedy.matches(cause.remedy()).count(), 1, "{finding:?}");
        }
    }

    #[test]
    fn arbitrary_hosts_raise_few_findings_and_no_critical_one() {
        let host = |at: u64| refusal(Destination::Host(format!("mx{}.test", 99 - at)), Spf, at);
        let relay = Destination::Relay { host: "relay.test".to_owned(), user: String::new() };
        let found = refused((0..50).map(host).chain([refusal(relay, Spf, 60)]).collect());
        assert_eq!(found.len(), MAX_HOSTS + 2);
        assert_eq!((found[0].subject.as_str(), found[0].severity), ("relay.test", Critical));
        assert_eq!(found[1].subject, "mx99.test");
        assert!(found[1..].iter().all(|finding| finding.severity == Warning));
        assert!(found[MAX_HOSTS + 1].message.ends_with("(40)"));
    }
}
