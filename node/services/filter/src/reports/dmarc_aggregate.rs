//! Parses DMARC aggregate reports (RFC 9990).

use mail_auth::report::{DmarcResult, Report};

use super::{MAX_ROWS, MAX_SIZE, ReceivedReport, ReportKind, ReportRow};

pub(super) fn parse(message: &[u8]) -> Option<ReceivedReport> {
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
