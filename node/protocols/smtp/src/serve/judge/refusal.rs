//! Converts a filter verdict into an SMTP rejection.

use posthouse_filter::verdict::{Action, By, Verdict};

use super::Judged;
use crate::codec::{Refused, Reply};

/// Maximum number of rules that a reply names.
const MAX_NAMED: usize = 3;

pub(super) fn is_virus(verdict: &Verdict) -> bool {
    matches!(verdict.by, By::Virus(_))
}

/// Returns the rejection for a filter result, or `None` if the message is accepted.
pub(super) fn refusal(judged: &Judged) -> Option<Refused> {
    let verdict = &judged.verdict;
    if verdict.action != Action::Refuse {
        return judged.not_now.then(|| Reply::ScannerAway.into());
    }
    Some(match &verdict.by {
        By::Domain(domain) => Refused::new(Reply::NotFromThere, domain.clone()),
        By::Virus(name) => Refused::new(Reply::HasVirus, name.clone()),
        By::File(name) => Refused::new(Reply::HasProgram, name.clone()),
        By::List | By::Rule(_) => Reply::NotWanted.into(),
        By::Trap => Reply::LooksLikeSpam.into(),
        By::Rating => {
            let mut reasons = verdict.reasons.clone();
            reasons.sort_by_key(|reason| -reason.points);
            let names: Vec<_> =
                reasons.iter().take(MAX_NAMED).map(|reason| reason.name.as_ref()).collect();
            Refused::new(Reply::LooksLikeSpam, names.join(", "))
        }
    })
}
