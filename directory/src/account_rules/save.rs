//! Saves the rules of a source in one small change. The leader's job does the work for each user.

use std::time::Duration;

use super::{AccountRules, AffectedAccounts};
use crate::{Actor, Change, ChangeError, Directory, SourceId};

/// The number of accounts up to which a save also does the work for each user.
const MAX_AWAITED_ACCOUNTS: usize = 2_000;
/// How long a save waits for that work, which the sync of another source can hold up.
const MAX_WAIT: Duration = Duration::from_secs(10);

impl Directory {
    /// Replaces the rules of a source as an administrator's decision. `audit` describes it.
    pub async fn save_account_rules(
        &self,
        actor: Actor,
        source: SourceId,
        rules: &AccountRules,
        audit: String,
    ) -> Result<(), ChangeError> {
        let mut changes = vec![Change::put_unless_default(source, rules), Change::Audit(audit)];
        changes.extend(self.supersede_rules(source));
        self.change(actor, Change::All(changes)).await?;
        let accounts = self.accounts_of(source);
        if accounts.len() <= MAX_AWAITED_ACCOUNTS {
            let ids = AffectedAccounts::Only(accounts.iter().map(|entry| entry.id()).collect());
            let apply = async {
                match self.accept_retention_of(source).await {
                    Ok(()) => self.follow_account_rules(ids).await,
                    Err(error) => {
                        tracing::warn!(target: "warning", %error, "cannot apply the account rules yet");
                    }
                }
            };
            tokio::select! {
                () = apply => {}
                () = self.environment().clock.sleep(MAX_WAIT) => {}
            }
        }
        Ok(())
    }
}
