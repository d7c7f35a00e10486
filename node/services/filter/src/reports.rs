//! Parses reports from other servers: DMARC aggregate reports (RFC 9990) and SMTP TLS reports
//! (RFC 8460).

use mail_auth::report::{DmarcResult, Report, tlsrpt::TlsReport};
use serde::{Deserialize, Serialize};

/// Maximum size of a decompressed report, in bytes.
const MAX_SIZE: usize = 10 << 20;
/// Maximum number of rows that are kept from one report.
pub(crate) const MAX_ROWS: usize = 2_000;

/// The type of a report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReportKind {
    /// A DMARC aggregate report, which shows who sends mail in the name of a domain.
    #[default]
    Senders,
    /// An SMTP TLS report, which covers TLS connections to our servers.
    Encryption,
}

/// One row of a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportRow {
    /// The type of the report.
    pub about: ReportKind,
    /// The local domain that the row concerns.
    pub domain: String,
    /// The sending IP address, or the type of TLS failure.
    pub source: String,
    /// The number of messages or sessions that passed.
    #[serde(rename = "right")]
    pub passed: u64,
    /// The number of messages or sessions that failed.
    #[serde(rename = "wrong")]
    pub failed: u64,
}

/// A report from another server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReceivedReport {
    /// The reporting organisation.
    #[serde(rename = "by")]
    pub reporter: String,
    /// The reporter's id for the report. The same report may arrive twice.
    pub id: String,
    /// The end of the reporting period, in seconds since the Unix epoch.
    pub until: u64,
    pub rows: Vec<ReportRow>,
}

/// Parses the report that a message carries. Returns `None` if it has none.
pub fn parse(message: &[u8]) -> Option<ReceivedReport> {
    parse_dmarc(message).or_else(|| parse_tls(message))
}

fn parse_dmarc(message: &[u8]) -> Option<ReceivedReport> {
    let report = Report::parse_rfc5322(message, MAX_SIZE).ok()?;
    let rows = report.records().iter().take(MAX_ROWS).map(|record| {
        let result = &record.row.policy_evaluated;
        let is_pass = [result.dkim, result.spf].contains(&DmarcResult::Pass);
        let count = u64::from(record.row.count);
        ReportRow {
            about: ReportKind::Senders,
            domain: report.domain().to_lowercase(),
            source: record.row.source_ip.map(|address| address.to_string()).unwrap_or_default(),
            passed: if is_pass { count } else { 0 },
            failed: if is_pass { 0 } else { count },
        }
    });
    let (reporter, id) = (report.org_name().to_owned(), report.report_id().to_owned());
    Some(ReceivedReport { reporter, id, until: report.date_range_end(), rows: rows.collect() })
}

fn parse_tls(message: &[u8]) -> Option<ReceivedReport> {
    let report = TlsReport::parse_rfc5322(message, MAX_SIZE).ok()?;
    let mut rows = Vec::new();
    for policy in &report.policies {
        let domain = policy.policy.policy_domain.to_lowercase();
        let row = |source: String, passed, failed| ReportRow {
            about: ReportKind::Encryption,
            domain: domain.clone(),
            source,
            passed,
            failed,
        };
        rows.push(row(String::new(), u64::from(policy.summary.total_success), 0));
        for failure in &policy.failure_details {
            let kind = format!("{:?}", failure.result_type);
            let host = failure.receiving_mx_hostname.clone().unwrap_or_default();
            let source = format!("{kind} {host}").trim().to_owned();
            rows.push(row(source, 0, u64::from(failure.failed_session_count)));
        }
    }
    rows.truncate(MAX_ROWS);
    let until = u64::try_from(report.date_range.end_datetime.to_timestamp()).unwrap_or(0);
    let reporter = report.organization_name.clone().unwrap_or_default();
    Some(ReceivedReport { reporter, id: report.report_id.clone(), until, rows })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::{DMARC_REPORT, TLS_REPORT};

    fn mail(kind: &str, name: &str, text: &str) -> String {
        format!(
            "From: a@big.test\r\nMIME-Version: 1.0\r\nContent-Type: {kind}; name=\"{name}\"\r\nContent-Disposition: attachment; filename=\"{name}\"\r\n\r\n{text}\r\n"
        )
    }

    #[test]
    fn parses_dmarc_and_tls_reports() {
        let read_one = |kind, name, text| parse(mail(kind, name, text).as_bytes()).unwrap();
        let found = read_one("application/xml", "big.test!us.test!1!2.xml", DMARC_REPORT);
        assert_eq!(
            (found.reporter.as_str(), found.id.as_str(), found.until),
            ("big.test", "7", 2000)
        );
        let rows: Vec<_> =
            found.rows.iter().map(|row| (row.source.as_str(), row.passed, row.failed)).collect();
        assert_eq!(rows, [("192.0.2.1", 5, 0), ("198.51.100.9", 0, 3)]);
        let found = read_one("application/tlsrpt+json", "x.json", TLS_REPORT);
        let rows: Vec<_> =
            found.rows.iter().map(|row| (row.source.as_str(), row.passed, row.failed)).collect();
        assert_eq!(rows, [("", 9, 0), ("CertificateExpired mail.us.test", 0, 1)]);
        assert_eq!(parse(b"Subject: x\r\n\r\nhello\r\n"), None);
    }
}
