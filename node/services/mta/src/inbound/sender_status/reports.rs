//! Turns the DMARC and TLS reports that are believed into problems of our own servers.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::name;
use posthouse_filter::reports::{
    ParsedReport, ReportKind, TlsFailure, TlsFailureKind, TlsPolicyResult,
};
use posthouse_net::dns::Resolver;
use serde::{Deserialize, Serialize};

use super::StatusError;
use crate::{
    deliverability::shared_entries,
    inbound::{Mta, dns_records::NodeHosts, report_intake::Reporter},
};

/// The ephemeral space with the [`LastReport`] of each reporter, kind and local domain.
const SPACE: &str = "reported problems";
/// The number of entries above which only reports of failures add one.
const MAX_QUIET_ENTRIES: usize = 500;
const MAX_ENTRIES: usize = 1_000;
/// How long a report counts after the end of its period. Reports can arrive two days late.
const LIFETIME: Duration = Duration::from_hours(4 * 24);
/// Periods that end less than this many seconds apart count as the same one, which bounds the
/// writes that a reporter can cause.
const SAME_PERIOD: u64 = 3600;
/// Fewer failures than this are no problem, and neither is a share below one in [`MIN_SHARE`].
const MIN_FAILURES: u64 = 5;
const MIN_SHARE: u64 = 5;
/// Maximum number of MX hosts that are resolved to find those that are ours.
const MAX_MX_HOSTS: usize = 10;

/// What has failed according to a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ReportedFailure {
    /// Messages from these addresses of the nodes have failed DMARC.
    Dmarc { addresses: Vec<IpAddr> },
    /// TLS sessions have failed, most of them for `cause`. `hosts` has the names or addresses of the
    /// nodes, and is empty if the report names none.
    Tls { cause: TlsFailureKind, hosts: Vec<String> },
}

/// A problem that the last report of an organisation shows. It holds no text from the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportProblem {
    /// The authenticated domain from which the report came.
    pub reporter: String,
    /// The local domain or domain alias.
    pub domain: String,
    pub failure: ReportedFailure,
    /// The number of messages or sessions that have failed.
    pub failed: u64,
    /// The number of messages from the same addresses, or of sessions, that have passed.
    pub passed: u64,
    /// The start of the reporting period.
    pub since: Timestamp,
    /// The end of the reporting period.
    pub until: Timestamp,
}

impl ReportProblem {
    /// Describes the problem in one sentence.
    pub fn description(&self) -> String {
        let Self { reporter, domain, failed, .. } = self;
        let total = failed + self.passed;
        match &self.failure {
            ReportedFailure::Dmarc { addresses } => {
                let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
                let from = addresses.join(", ");
                format!(
                    "{reporter} reports that {failed} of {total} messages of {domain} from {from} \
                     failed DMARC."
                )
            }
            ReportedFailure::Tls { cause, hosts } => {
                let to = if hosts.is_empty() { domain.clone() } else { hosts.join(", ") };
                let (why, _) = explain(*cause);
                format!(
                    "{reporter} reports that {failed} of {total} TLS sessions with {to} failed, \
                     because {why}."
                )
            }
        }
    }

    pub fn remedy(&self) -> &'static str {
        match &self.failure {
            ReportedFailure::Dmarc { .. } => {
                "Publish the SPF and DKIM records that are listed for the domain. If they are \
                 right, look for another system that sends from the same address."
            }
            ReportedFailure::Tls { cause, .. } => explain(*cause).1,
        }
    }
}

/// Returns the reason for a failure as a clause, and its remedy.
fn explain(cause: TlsFailureKind) -> (&'static str, &'static str) {
    match cause {
        TlsFailureKind::NoStartTls => (
            "STARTTLS was not offered",
            "Turn off SMTP inspection in the firewall, which can hide STARTTLS.",
        ),
        TlsFailureKind::CertificateExpired => {
            ("the certificate had expired", "Renew the TLS certificate.")
        }
        TlsFailureKind::CertificateNameMismatch => (
            "the certificate did not contain the host name",
            "Install a TLS certificate that contains the name in the MX record.",
        ),
        TlsFailureKind::CertificateNotTrusted => (
            "the certificate was not trusted",
            "Install a TLS certificate from a public CA with its intermediate certificates, or \
             enable ACME.",
        ),
        TlsFailureKind::Dane => (
            "DANE validation failed",
            "Publish the TLSA record that is listed for the domain, and check the DNSSEC \
             signatures of its zone.",
        ),
        TlsFailureKind::MtaStsPolicy => (
            "the MTA-STS policy could not be used",
            "Make the domain's host mta-sts reachable on port 443, and add that name to the TLS \
             certificate.",
        ),
        TlsFailureKind::Other => (
            "TLS could not be negotiated",
            "Check the TLS certificate, and the MTA-STS and TLSA records of the domain.",
        ),
    }
}

/// The result of the last report. A success is stored too, so that an older report that arrives
/// late, or is replayed, raises nothing.
#[derive(Serialize, Deserialize)]
struct LastReport {
    /// The end of the period, in seconds since the Unix epoch.
    until: u64,
    problem: Option<ReportProblem>,
}

impl LastReport {
    fn replaces(&self, stored: &Self) -> bool {
        if self.until.abs_diff(stored.until) < SAME_PERIOD {
            self.problem.is_some() && stored.problem.is_none()
        } else {
            self.until > stored.until
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Counts {
    passed: u64,
    failed: u64,
}

impl Counts {
    fn is_failing(self) -> bool {
        self.failed >= MIN_FAILURES && self.failed * MIN_SHARE >= self.failed + self.passed
    }

    fn plus(self, other: Self) -> Self {
        Self { passed: self.passed + other.passed, failed: self.failed + other.failed }
    }
}

/// What a report says about our servers.
enum Outcome {
    Failing(ReportedFailure, Counts),
    Working,
    /// The report concerns other servers, or too few messages.
    Silent,
}

impl Outcome {
    fn without_problem(total: Counts) -> Self {
        if total.passed > total.failed { Self::Working } else { Self::Silent }
    }
}

/// Judges each address separately, because a faulty one may send a small part of the mail.
fn dmarc_outcome(report: &ParsedReport, own: &[IpAddr]) -> Outcome {
    let mut sources: BTreeMap<IpAddr, Counts> = BTreeMap::new();
    for row in &report.rows {
        let address = row.source.parse::<IpAddr>().ok().map(|address| address.to_canonical());
        if let Some(address) = address.filter(|address| own.contains(address)) {
            let counts = sources.entry(address).or_default();
            *counts = counts.plus(Counts { passed: row.passed, failed: row.failed });
        }
    }
    let total = sources.values().copied().fold(Counts::default(), Counts::plus);
    sources.retain(|_, counts| counts.is_failing());
    if sources.is_empty() {
        return Outcome::without_problem(total);
    }
    let counts = sources.values().copied().fold(Counts::default(), Counts::plus);
    Outcome::Failing(ReportedFailure::Dmarc { addresses: sources.into_keys().collect() }, counts)
}

/// The names and addresses at which the nodes receive the mail of a domain.
struct OwnServers {
    names: Vec<String>,
    addresses: Vec<IpAddr>,
    /// An MX record of the domain leads to a node.
    is_mx: bool,
}

impl OwnServers {
    /// Returns our name or address that a failure concerns.
    fn named_by(&self, failure: &TlsFailure) -> Option<String> {
        let host = failure.host.clone().filter(|host| self.names.contains(host));
        let address = failure.address.filter(|address| self.addresses.contains(address));
        host.or(address.map(|address| address.to_string()))
    }

    fn is_concerned(&self, failure: &TlsFailure) -> bool {
        let names_no_server = failure.host.is_none() && failure.address.is_none();
        self.named_by(failure).is_some() || (names_no_server && self.is_mx)
    }

    /// Judges each policy separately, because MTA-STS can work while DANE fails.
    fn outcome(&self, policies: &[&TlsPolicyResult]) -> Outcome {
        let mut total = Counts::default();
        for policy in policies {
            let own: Vec<&TlsFailure> =
                policy.failures.iter().filter(|one| self.is_concerned(one)).collect();
            let failed = own.iter().map(|one| one.sessions).sum();
            let counts = Counts { passed: policy.passed, failed };
            if counts.is_failing()
                && let Some(worst) = own.iter().max_by_key(|one| one.sessions)
            {
                let mut hosts: Vec<_> = own.iter().filter_map(|one| self.named_by(one)).collect();
                hosts.sort();
                hosts.dedup();
                return Outcome::Failing(ReportedFailure::Tls { cause: worst.kind, hosts }, counts);
            }
            total = total.plus(counts);
        }
        Outcome::without_problem(total)
    }
}

impl Mta {
    /// Returns the problems that recent reports show. A problem ends when a later report of the
    /// same reporter shows success, or four days after the reporting period.
    pub fn report_problems(&self) -> Vec<ReportProblem> {
        let last = shared_entries::all::<LastReport>(&self.directory, SPACE).into_iter();
        let mut problems: Vec<_> = last.filter_map(|last| last.problem).collect();
        problems.retain(|problem| self.directory.domain_by_name(&problem.domain).is_some());
        problems.sort_by_cached_key(|problem| (problem.domain.clone(), problem.description()));
        problems
    }

    /// Raises or ends the problems of the local domains that a report concerns.
    pub(in crate::inbound) async fn evaluate_report(
        &self,
        reporter: &Reporter,
        report: &ParsedReport,
    ) -> Result<(), StatusError> {
        let is_recent = end_of(report).after(LIFETIME) > self.env.clock.now();
        let domains = self.reported_domains(report);
        let Some(dns) = self.dns().filter(|_| is_recent && !domains.is_empty()) else {
            return Ok(());
        };
        let resolver = dns.public();
        let nodes = self.node_hosts(&resolver).await;
        if nodes.has_failed_lookup() && nodes.addresses().is_empty() {
            return Err(StatusError::Dns);
        }
        for domain in domains {
            let outcome = match report.kind {
                ReportKind::Senders => dmarc_outcome(report, &nodes.addresses()),
                ReportKind::Encryption => {
                    let servers = self.own_servers(&resolver, &domain, &nodes).await?;
                    let policies: Vec<_> =
                        report.tls_policies.iter().filter(|one| one.domain == domain).collect();
                    servers.outcome(&policies)
                }
            };
            self.record_outcome(reporter, report, domain, outcome).await?;
        }
        Ok(())
    }

    /// Returns the local domains in a report. All rows of a DMARC report have the same domain.
    fn reported_domains(&self, report: &ParsedReport) -> Vec<String> {
        let named: Vec<&String> = match report.kind {
            ReportKind::Senders => report.rows.iter().take(1).map(|row| &row.domain).collect(),
            ReportKind::Encryption => report.tls_policies.iter().map(|one| &one.domain).collect(),
        };
        let mut domains: Vec<String> = named.iter().filter_map(|one| name::domain(one)).collect();
        domains.retain(|domain| self.directory.domain_by_name(domain).is_some());
        domains.sort();
        domains.dedup();
        domains
    }

    /// An MX record may give a node another name than its own.
    async fn own_servers(
        &self,
        resolver: &Resolver,
        domain: &str,
        nodes: &NodeHosts,
    ) -> Result<OwnServers, StatusError> {
        let names = nodes.0.iter().map(|host| host.name.clone()).collect();
        let mut servers = OwnServers { names, addresses: nodes.addresses(), is_mx: false };
        let mx_hosts = self.mx_hosts(domain).await.ok_or(StatusError::Dns)?;
        for host in mx_hosts.into_iter().take(MAX_MX_HOSTS) {
            if !servers.names.contains(&host) {
                let addresses = resolver.addresses(&host).await.unwrap_or_default();
                if !addresses.iter().any(|address| servers.addresses.contains(address)) {
                    continue;
                }
                servers.names.push(host);
            }
            servers.is_mx = true;
        }
        Ok(servers)
    }

    async fn record_outcome(
        &self,
        reporter: &Reporter,
        report: &ParsedReport,
        domain: String,
        outcome: Outcome,
    ) -> Result<(), StatusError> {
        let identity = format!("{} {domain} {}", report.kind as u8, reporter.series);
        let key = blake3::hash(identity.as_bytes()).as_bytes().to_vec();
        let until = end_of(report);
        let problem = match outcome {
            Outcome::Silent => return Ok(()),
            Outcome::Working => None,
            Outcome::Failing(failure, Counts { passed, failed }) => {
                let since = Timestamp(report.since.saturating_mul(1000).min(until.0));
                let reporter = reporter.domain.clone();
                Some(ReportProblem { reporter, domain, failure, failed, passed, since, until })
            }
        };
        let limit = if problem.is_some() { MAX_ENTRIES } else { MAX_QUIET_ENTRIES };
        let last = LastReport { until: report.until, problem };
        let is_stored = match shared_entries::get::<LastReport>(&self.directory, SPACE, &key) {
            Some(stored) => last.replaces(&stored),
            None => self.directory.ephemerals(SPACE).len() < limit,
        };
        if !is_stored {
            return Ok(());
        }
        self.put_status_entry(SPACE, key, Some(last), until.after(LIFETIME)).await
    }
}

fn end_of(report: &ParsedReport) -> Timestamp {
    Timestamp(report.until.saturating_mul(1000))
}
