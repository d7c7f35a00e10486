//! The expiry warnings that directories have sent with binds on this node. They are the only way to
//! learn the effect of OpenLDAP's default password policy, which no entry refers to.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::AccountId;

use crate::{context::AuthContext, grant::SessionEpoch};

#[derive(Clone, Copy)]
struct Warning {
    received: Timestamp,
    expires: Timestamp,
    epoch: SessionEpoch,
}

#[derive(Default)]
pub(crate) struct ExpiryWarnings(Mutex<HashMap<AccountId, Warning>>);

impl ExpiryWarnings {
    /// Records what the latest successful bind has reported.
    pub(crate) fn record(&self, ctx: &AuthContext, account: AccountId, left: Option<Duration>) {
        let Some(left) = left else {
            self.0.lock().remove(&account);
            return;
        };
        let (received, epoch) = (ctx.now(), ctx.session_epoch(account).unwrap_or_default());
        self.0.lock().insert(account, Warning { received, expires: received.after(left), epoch });
    }

    /// Returns the expiry time, unless the password has been changed since the warning. A change in
    /// Posthouse advances the `epoch`, and the directory records any other as `changed`.
    pub(crate) fn expiry(
        &self,
        account: AccountId,
        epoch: SessionEpoch,
        changed: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let warning = *self.0.lock().get(&account)?;
        let is_current = warning.epoch == epoch && changed.is_none_or(|at| at <= warning.received);
        is_current.then_some(warning.expires)
    }
}
