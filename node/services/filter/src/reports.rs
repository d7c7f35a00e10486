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
pub enum About {
    /// A DMARC aggregate report, which shows who sends mail in the name of a domain.
    #[default]
    Senders,
    /// An SMTP TLS report, which covers TLS connections to our servers.
    Encryption,
}

/// One row of a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Row {
    /// The type of the report.
    pub about: About,
    /// The local domain that the row concerns.
    pub domain: String,
    /// The sending IP address, or the type of TLS failure.
    pub source: String,
    /// The number of messages or sessions that passed.
    pub right: u64,
    /// The number of messages or sessions that failed.
    pub wrong: u64,
}

/// A report from another server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Received {
    /// The reporting organisation.
    pub by: String,
    /// The reporter's id for the report. The same report may arrive twice.
    pub id: String,
    /// The end of the reporting period, in seconds since the Unix epoch.
    pub until: u64,
    pub rows: Vec<Row>,
}

/// Parses the report that a message carries. Returns `None` if it has none.
pub fn read(message: &[u8]) -> Option<Received> {
    senders(message).or_else(|| encryption(message))
}

fn senders(message: &[u8]) -> Option<Received> {
    let report = Report::parse_rfc5322(message, MAX_SIZE).ok()?;
    let rows = report.records().iter().take(MAX_ROWS).map(|record| {
        let result = &record.row.policy_evaluated;
        let proven = [result.dkim, result.spf].contains(&DmarcResult::Pass);
        let count = u64::from(record.row.count);
        Row {
            about: About::Senders,
            domain: report.domain().to_lowercase(),
            source: record.row.source_ip.map(|address| address.to_string()).unwrap_or_default(),
            right: if proven { count } else { 0 },
            wrong: if proven { 0 } else { count },
        }
    });
    let (by, id) = (report.org_name().to_owned(), report.report_id().to_owned());
    Some(Received { by, id, until: report.date_range_end(), rows: rows.collect() })
}

fn encryption(message: &[u8]) -> Option<Received> {
    let report = TlsReport::parse_rfc5322(message, MAX_SIZE).ok()?;
    let mut rows = Vec::new();
    for policy in &report.policies {
        let domain = policy.policy.policy_domain.to_lowercase();
        let row = |source: String, right, wrong| Row {
            about: About::Encryption,
            domain: domain.clone(),
            source,
            right,
            wrong,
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
    let by = report.organization_name.clone().unwrap_or_default();
    Some(Received { by, id: report.report_id.clone(), until, rows })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::{DMARC, TLS};

    fn mail(kind: &str, name: &str, text: &str) -> String {
        format!(
            "From: a@big.test\r\nMIME-Version: 1.0\r\nContent-Type: {kind}; name=\"{name}\"\r\nContent-Disposition: attachment; filename=\"{name}\"\r\n\r\n{text}\r\n"
        )
    }

    #[test]
    fn reports_of_both_kinds_are_read() {
        let read_one = |kind, name, text| read(mail(kind, name, text).as_bytes()).unwrap();
        let found = read_one("application/xml", "big.test!us.test!1!2.xml", DMARC);
        assert_eq!((found.by.as_str(), found.id.as_str(), found.until), ("big.test", "7", 2000));
        let rows: Vec<_> =
            found.rows.iter().map(|row| (row.source.as_str(), row.right, row.wrong)).collect();
        assert_eq!(rows, [("192.0.2.1", 5, 0), ("198.51.100.9", 0, 3)]);
        let found = read_one("application/tlsrpt+json", "x.json", TLS);
        let rows: Vec<_> =
            found.rows.iter().map(|row| (row.source.as_str(), row.right, row.wrong)).collect();
        assert_eq!(rows, [("", 9, 0), ("CertificateExpired mail.us.test", 0, 1)]);
        assert_eq!(read(b"Subject: x\r\n\r\nhello\r\n"), None);
    }
}
