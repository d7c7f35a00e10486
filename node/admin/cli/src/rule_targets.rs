//! Warns before the removal of an account to which mail flow rules or journaling send mail.

use posthouse_api_types::RuleTarget;

use super::{CliSession, output::sanitized};

impl CliSession {
    /// A failed lookup is ignored, because it must not prevent the removal of an account.
    pub(super) async fn warn_of_rule_targets(&self, account: &str) {
        let Ok(targets) = self.get_as::<Vec<RuleTarget>>("mail-rules/targets").await else {
            return;
        };
        for target in targets.iter().filter(|target| target.account.to_string() == account) {
            eprintln!("Warning: {}", sanitized(&warning(target)));
        }
    }
}

fn warning(RuleTarget { address, journaling, rule, .. }: &RuleTarget) -> String {
    if *journaling {
        return format!(
            "{address} is the journal address. Without this account, the reports stay in the queue."
        );
    }
    let rule = rule.as_ref().map(|name| format!("the mail flow rule {name:?}"));
    format!(
        "{} sends mail to {address}. Without this account, the postmaster receives that mail.",
        rule.as_deref().unwrap_or("a mail flow rule")
    )
}
