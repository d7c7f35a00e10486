//! The credentials and account state on which a session depends.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, SourcePassword, UnreadableDocument};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    CredentialId, Mechanism,
    context::AuthContext,
    credential::{fixed, verifier_hash},
};

/// A counter that is incremented to end all sessions of an account. Sessions from a different epoch
/// are invalid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionEpoch {
    pub(crate) epoch: u64,
}

impl SessionEpoch {
    pub(crate) fn next(self) -> Self {
        Self { epoch: self.epoch.wrapping_add(1) }
    }
}

impl AuthContext {
    /// Returns the epoch of an account's valid sessions, which a pending sign-out has advanced.
    pub(crate) fn session_epoch(
        &self,
        account: AccountId,
    ) -> Result<SessionEpoch, UnreadableDocument> {
        // A block is removed only after the directory has its epoch, so it is read first.
        let pending = self.blocks.session_epoch(account);
        let stored: Option<SessionEpoch> = self.try_credential(account, fixed::SESSIONS)?;
        Ok(SessionEpoch { epoch: stored.unwrap_or_default().epoch.max(pending) })
    }
}

/// A record of the account's state and credentials at login. The session ends as soon as any of
/// them is no longer valid. A web session stores this record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionGrant {
    pub(crate) account: AccountId,
    pub(crate) mechanism: Mechanism,
    /// The hash of the local password verifier at login. Changing a compromised password thereby
    /// ends the attacker's sessions.
    #[serde(default)]
    pub(crate) password: Option<Vec<u8>>,
    /// The app password or registered certificate that was used.
    #[serde(default)]
    pub(crate) credential: Option<CredentialId>,
    #[serde(default)]
    pub(crate) epoch: u64,
    /// In a session in which one user acts as another, the grant of the user who authenticated. The
    /// session ends when either grant becomes invalid.
    #[serde(default)]
    pub(crate) acting: Option<Box<SessionGrant>>,
    /// Whether the user has presented a second factor.
    #[serde(default)]
    pub(crate) is_multi_factor: bool,
    /// The passkey that was used.
    #[serde(default)]
    pub(crate) passkey: Option<Uuid>,
    /// The time of a login with a passkey or through the identity provider.
    #[serde(default)]
    pub(crate) passwordless_at: Option<Timestamp>,
    /// The time of the login. It is 0 if an earlier release stored the grant.
    #[serde(default)]
    pub(crate) logged_in_at: Timestamp,
    /// How often a mapped user's password had changed in the source at login.
    #[serde(default)]
    pub(crate) password_changes: u64,
    /// When the user changed that password in this session, which the sync reports later.
    #[serde(default)]
    pub(crate) own_password_change: Option<Timestamp>,
    /// Since when the user's entry was missing at login, if the directory admitted the user anyway.
    #[serde(default)]
    pub(crate) missing_since: Option<Timestamp>,
    /// When the directory must confirm a mapped user again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) valid_until: Option<Timestamp>,
    /// See [`crate::Identity::is_password_in_doubt`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_password_in_doubt: bool,
}

impl SessionGrant {
    pub(crate) fn new(
        ctx: &AuthContext,
        account: &Account,
        mechanism: Mechanism,
        credential: Option<CredentialId>,
    ) -> Self {
        let epoch = ctx.session_epoch(account.id).unwrap_or_default();
        let password = verifier_hash(account);
        Self {
            account: account.id,
            mechanism,
            password,
            credential,
            epoch: epoch.epoch,
            acting: None,
            is_multi_factor: false,
            passkey: None,
            passwordless_at: None,
            logged_in_at: ctx.now(),
            password_changes: ctx.password_changes(account.id),
            own_password_change: None,
            missing_since: ctx.source_access(account.id).missing_since,
            valid_until: ctx.valid_until(account.id, mechanism),
            is_password_in_doubt: false,
        }
    }

    /// Limits a login that may have used the previous password to the time in which that works.
    pub(crate) fn doubt_password(&mut self, ctx: &AuthContext) {
        // The sync may not have reported a change that the user has made here.
        let latest = || ctx.now().after(SourcePassword::GRACE_PERIOD);
        self.valid_until = Some(ctx.grace_period_end(self.account).unwrap_or_else(latest));
        self.is_password_in_doubt = true;
    }
}
