//! `posthouse dns`: compares the DNS records that a domain needs with the published ones.

use anyhow::Result;
use posthouse_api_types::{DnsRecordView, DnsRecords};

use crate::{CliSession, layout::fitted, output::sanitized, sharing};

pub(crate) async fn dns(session: &CliSession, domain: Option<String>) -> Result<()> {
    let id = sharing::domain(session, domain.as_deref()).await?;
    let records = session.get_as::<DnsRecords>(&format!("domains/{id}/records")).await?;
    let lines: Vec<_> = records.items.iter().flat_map(record_lines).collect();
    session.print_success(&lines.join("\n"), &records.json)
}

/// Values are neither cut nor wrapped, so that they can be copied.
fn record_lines(record: &DnsRecordView) -> Vec<String> {
    let DnsRecordView { name, kind, value, found, state, needed, text } = record;
    let note = if *needed { "" } else { " (optional)" };
    let mut lines = vec![format!("{state:8} {kind} {name}{note}")];
    if !value.is_empty() {
        lines.push(format!("  Value:     {value}"));
    }
    let others = found.iter().filter(|one| *one != value);
    lines.extend(others.map(|one| format!("  Published: {one}")));
    if state != "right" {
        lines.extend(fitted("  ", text));
    }
    lines.iter().map(|line| sanitized(line)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_value_is_shown_whole_beside_the_published_one() {
        let value = format!("v=DKIM1; p={}", "A".repeat(400));
        let record = DnsRecordView {
            name: "s._domainkey.a.test".to_owned(),
            kind: "TXT".to_owned(),
            value: value.clone(),
            found: vec!["old\u{1b}".to_owned()],
            state: "wrong".to_owned(),
            needed: true,
            text: "The key differs.".to_owned(),
        };
        let expected = [
            "wrong    TXT s._domainkey.a.test",
            &format!("  Value:     {value}"),
            "  Published: old\u{fffd}",
            "  The key differs.",
        ];
        assert_eq!(record_lines(&record), expected);
    }
}
