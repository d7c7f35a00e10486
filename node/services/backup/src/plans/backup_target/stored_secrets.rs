//! Lets a configuration file be compared with the secrets of a plan.

use uuid::Uuid;
use zeroize::Zeroizing;

use super::{BackupPlans, SECRET_CONTEXT};
use crate::Result;

impl BackupPlans {
    /// Returns the password or secret key of a plan's target, which is empty if it needs none.
    pub fn target_secret(&self, plan: Uuid) -> Result<Zeroizing<Vec<u8>>> {
        self.unseal(SECRET_CONTEXT, &self.plan(plan)?.secret)
    }

    /// Returns whether `passphrase` opens the key of a plan. The target is not contacted.
    pub async fn is_passphrase(&self, plan: Uuid, passphrase: &str) -> Result<bool> {
        let wrapped = self.plan(plan)?.wrapped;
        Ok(wrapped.unwrap_key(passphrase).await?.is_some())
    }
}
