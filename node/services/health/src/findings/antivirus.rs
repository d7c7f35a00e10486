//! The findings about the built-in virus scanner.

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{BuiltinScannerState, NodeAntivirus};

use crate::Health;

const DAY_MS: u64 = 24 * 3_600_000;
const MAX_SIGNATURE_AGE_MS: u64 = 2 * DAY_MS;
const UPDATE_REMEDY: &str = "Check that the node can reach database.clamav.net or the configured \
    mirror, then select Update now under Mail flow › Virus scanner.";
const FAILURE_REMEDY: &str = "The node restarts the scanner automatically. If it keeps failing, \
    give the machine more memory, or turn the scanner off under Mail flow › Virus scanner.";

pub(super) fn findings(health: &Health) -> Vec<Finding> {
    let node = health.antivirus.status(false);
    let findings = node_findings(&node, health.env.clock.now().0).into_iter();
    findings.map(|finding| finding.on_node(health.node)).collect()
}

fn node_findings(node: &NodeAntivirus, now: u64) -> Vec<Finding> {
    let host = &node.node;
    let failed = |reason: &str, remedy| {
        let message = format!("the built-in virus scanner of {host} is not running: {reason}");
        Finding::new(kind::ANTIVIRUS_FAILED, host, message, remedy)
    };
    let signatures = |kind, message: String| {
        let error = node.update_error.as_ref().map(|error| format!(": {error}"));
        let message = message + &error.unwrap_or_default();
        Finding::new(kind, host, message, UPDATE_REMEDY)
    };
    let mut all = Vec::new();
    match (node.builtin, &node.unmet_requirement, &node.error) {
        (BuiltinScannerState::Off, ..) => return all,
        (_, Some(unmet), _) => all.push(failed(&unmet.message, &unmet.remedy)),
        (BuiltinScannerState::Failed, _, Some(error)) => all.push(failed(error, FAILURE_REMEDY)),
        (BuiltinScannerState::NoSignatures, ..) => {
            let message = format!(
                "the built-in virus scanner of {host} does not scan mail yet, because the first \
                 download of the signatures is not complete"
            );
            // Mail is deferred, so this is as urgent as a failure.
            return vec![signatures(kind::ANTIVIRUS_FAILED, message)];
        }
        _ => {}
    }
    let age = node.signatures_at.map_or(0, |at| now.saturating_sub(at));
    if age > MAX_SIGNATURE_AGE_MS {
        let message = format!("the virus signatures of {host} are {} days old", age / DAY_MS);
        all.push(signatures(kind::VIRUS_SIGNATURES, message));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_signatures_and_failures_are_findings_unless_the_scanner_is_off() {
        let kinds = |builtin, hours: u64| {
            let (signatures_at, error) = (Some(0), Some("clamd exited".to_owned()));
            let node = NodeAntivirus { builtin, signatures_at, error, ..NodeAntivirus::default() };
            let findings = node_findings(&node, hours * 3_600_000);
            findings.iter().map(|finding| finding.kind.name).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(kinds(BuiltinScannerState::Running, 47), "");
        assert_eq!(kinds(BuiltinScannerState::Running, 49), "virus_signatures");
        assert_eq!(kinds(BuiltinScannerState::Failed, 49), "antivirus_failed virus_signatures");
        assert_eq!(kinds(BuiltinScannerState::NoSignatures, 0), "antivirus_failed");
        assert_eq!(kinds(BuiltinScannerState::Off, 49), "");
    }
}
