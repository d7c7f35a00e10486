//! Converts a filter verdict into an SMTP rejection.

use posthouse_filter::verdict::{DecidedBy, FilterAction, Verdict};
use posthouse_smtp_proto::{Rejection, Reply};

use super::{FilterResult, inbound::ALLOW_IGNORED};

/// Maximum number of rules that a reply names.
const MAX_RULES_IN_REPLY: usize = 3;

pub(super) fn is_virus(verdict: &Verdict) -> bool {
    matches!(verdict.decided_by, DecidedBy::Virus(_))
}

/// Returns the rejection for a filter result, or `None` if the message is accepted.
pub(super) fn rejection(result: &FilterResult) -> Option<Rejection> {
    let verdict = &result.verdict;
    if verdict.action != FilterAction::Reject {
        return result.scanner_unavailable.then(|| Reply::ScannerUnavailable.into());
    }
    Some(match &verdict.decided_by {
        DecidedBy::DmarcPolicy(domain) => Rejection::new(Reply::DmarcRejected, domain.clone()),
        DecidedBy::Spf(domain) => Rejection::new(Reply::SpfRejected, domain.clone()),
        DecidedBy::Virus(name) => Rejection::new(Reply::VirusFound, name.clone()),
        DecidedBy::Attachment(name) => Rejection::new(Reply::AttachmentBlocked, name.clone()),
        DecidedBy::SenderList | DecidedBy::Rule(_) => Reply::SenderBlocked.into(),
        DecidedBy::SpamTrap => Reply::SpamRejected.into(),
        DecidedBy::NotScanned => Reply::ScannerUnavailable.into(),
        DecidedBy::SpamScore => {
            let mut reasons = verdict.reasons.clone();
            // The reply must not tell a forger which addresses are on the allow list.
            reasons.retain(|reason| reason.name != ALLOW_IGNORED);
            reasons.sort_by_key(|reason| -reason.points);
            let names: Vec<_> = reasons
                .iter()
                .take(MAX_RULES_IN_REPLY)
                .map(|reason| reason.name.as_ref())
                .collect();
            Rejection::new(Reply::SpamRejected, names.join(", "))
        }
    })
}
