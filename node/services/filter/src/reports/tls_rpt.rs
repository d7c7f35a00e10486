//! Parses SMTP TLS reports (TLS-RPT, RFC 8460).

use mail_auth::report::tlsrpt::TlsReport;

use super::{MAX_ROWS, MAX_SIZE, ReceivedReport, ReportKind, ReportRow};

pub(super) fn parse(message: &[u8]) -> Option<ReceivedReport> {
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
