//! What a session was begun with.

use posthouse_directory::{Account, AccountId};
use serde::{Deserialize, Serialize};

use crate::{
    CredentialId, Mechanism,
    credential::{fixed, verifier_hash},
    ground::Ground,
};

/// Number of times that all sessions of an account were ended: those that were begun under another number are over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Epoch {
    pub(crate) epoch: u64,
}

impl Epoch {
    pub(crate) fn next(self) -> Self {
        Self { epoch: self.epoch.wrapping_add(1) }
    }
}

/// What a session was begun with, and must still have to go on. Also what is kept of a web session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grant {
    pub(crate) account: AccountId,
    pub(crate) mechanism: Mechanism,
    /// Hash of the local password's verifier at that time: whoever changes a password that somebody else may know puts
    /// that somebody out.
    #[serde(default)]
    pub(crate) password: Option<Vec<u8>>,
    /// The application password that was used.
    #[serde(default)]
    pub(crate) credential: Option<CredentialId>,
    #[serde(default)]
    pub(crate) epoch: u64,
    /// What the service account signed on with, if it acts as this one: the session ends with either.
    #[serde(default)]
    pub(crate) acting: Option<Box<Grant>>,
}

impl Grant {
    pub(crate) fn new(
        ground: &Ground,
        account: &Account,
        mechanism: Mechanism,
        credential: Option<CredentialId>,
    ) -> Self {
        let epoch: Epoch = ground.credential(account.id, fixed::SESSIONS).unwrap_or_default();
        let password = verifier_hash(account);
        Self {
            account: account.id,
            mechanism,
            password,
            credential,
            epoch: epoch.epoch,
            acting: None,
        }
    }
}
