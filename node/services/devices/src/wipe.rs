//! Remote wipe: the request, its cancellation and the device's acknowledgement.

use std::net::IpAddr;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, Document, DocumentSpace, Writes, key, note_write,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{
    DeviceError, DeviceKey, DeviceService, Requester,
    record::{StoredKey, device_key, stored_key},
    system_actor,
};

/// What a wipe removes: only this account's data, or everything on the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = DeviceWipeKind)]
pub enum WipeKind {
    Account,
    Full,
}

impl WipeKind {
    const fn label(self) -> &'static str {
        match self {
            Self::Account => "account-only wipe",
            Self::Full => "full wipe",
        }
    }
}

/// The progress of a wipe. The request is repeated in every state except `acknowledged`.
/// `unverified` means that the acknowledgement came without valid credentials, and `failed` that
/// the device has reported an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = DeviceWipeState)]
pub enum WipeState {
    Pending,
    Acknowledged,
    Unverified,
    Failed,
}

/// A request to wipe a device. While it exists, the device receives no data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wipe {
    pub kind: WipeKind,
    pub state: WipeState,
    pub requester: Requester,
    pub requested: Timestamp,
    /// The time of the device's report.
    pub reported: Option<Timestamp>,
}

impl Document for Wipe {
    const SPACE: DocumentSpace = DocumentSpace::DeviceWipe;
    type Key = StoredKey;
}

/// The user whom a request with rejected credentials has named. It proves nothing, and is only used
/// to find a pending wipe.
// The name may be a password that was typed into the wrong field, so there is no `Debug`.
#[derive(Clone)]
pub struct UnverifiedUser {
    /// The name as the client sent it.
    pub name: String,
    /// The user who has that name now.
    pub account: Option<AccountId>,
}

impl DeviceService {
    /// Returns whether a device has a wipe request, in any state and even if it is unreadable.
    pub fn has_wipe(&self, key: DeviceKey) -> bool {
        self.directory.contains::<Wipe>(stored_key(key))
    }

    /// Returns the wipe request of a device. An unreadable request only blocks the device.
    pub fn wipe(&self, key: DeviceKey) -> Option<Wipe> {
        self.directory.get(stored_key(key)).ok().flatten()
    }

    /// Returns the wipe that a device must be sent. An account-only wipe is never replaced by a full
    /// one, even if the device supports nothing else.
    pub fn wipe_to_deliver(&self, key: DeviceKey, supports_account_wipe: bool) -> Option<WipeKind> {
        let wipe = self.wipe(key).filter(|wipe| wipe.state != WipeState::Acknowledged)?;
        let is_possible = wipe.kind == WipeKind::Full || supports_account_wipe;
        // A request from a backup may have been cancelled since.
        let is_active =
            self.directory.flag(key::ACTIVESYNC_ENABLED) && !self.directory.is_on_standby();
        (is_possible && is_active).then_some(wipe.kind)
    }

    /// Requests a wipe, which replaces an earlier request.
    pub async fn request_wipe(
        &self,
        actor: Actor,
        requester: Requester,
        key: DeviceKey,
        kind: WipeKind,
    ) -> Result<(), DeviceError> {
        let _lock = self.lock_records(key.0).await?;
        let device = self.device(key).ok_or(DeviceError::NotFound)?;
        self.check_wipe_owner(requester, key)?;
        match kind {
            WipeKind::Account if !device.supports_account_wipe => {
                return Err(DeviceError::AccountWipeUnsupported);
            }
            WipeKind::Full if requester == Requester::Owner => return Err(DeviceError::Reserved),
            WipeKind::Account | WipeKind::Full => {}
        }
        let text = format!("requested the {} of {}", kind.label(), self.describe(key.0, &device));
        Ok(self.apply_audited(actor, vec![self.new_wipe(requester, key, kind)], text).await?)
    }

    /// Requests an account-only wipe of each of a user's devices that has no wipe request. For a
    /// device that does not support it, the request acts as a block.
    pub async fn wipe_all(&self, actor: Actor, account: AccountId) -> Result<(), ChangeError> {
        let _lock = self.lock_records(account).await?;
        let changes = self.new_account_wipes(Requester::Administrator, account);
        if changes.is_empty() {
            note_write(Writes::Unchanged);
            return Ok(());
        }
        let user = self.user_name(account);
        let text = format!("requested the account-only wipe of all devices of {user}");
        self.apply_audited(actor, changes, text).await
    }

    pub(crate) fn new_account_wipes(
        &self,
        requester: Requester,
        account: AccountId,
    ) -> Vec<Change> {
        let devices = self.directory.get_prefixed::<crate::Device>(account.0.as_bytes());
        let keys = devices.into_iter().map(|(key, _)| key);
        keys.filter(|key| !self.directory.contains::<Wipe>(*key))
            .map(|key| self.new_wipe(requester, device_key(key), WipeKind::Account))
            .collect()
    }

    fn new_wipe(&self, requester: Requester, key: DeviceKey, kind: WipeKind) -> Change {
        let requested = self.env.clock.now();
        let wipe = Wipe { kind, state: WipeState::Pending, requester, requested, reported: None };
        Change::put(stored_key(key), &wipe)
    }

    /// Cancels a wipe that the device has not acknowledged.
    pub async fn cancel_wipe(
        &self,
        actor: Actor,
        requester: Requester,
        key: DeviceKey,
    ) -> Result<(), DeviceError> {
        let _lock = self.lock_records(key.0).await?;
        let device = self.device(key).ok_or(DeviceError::NotFound)?;
        self.check_wipe_owner(requester, key)?;
        if !self.has_open_wipe(key) {
            return Err(DeviceError::NoPendingWipe);
        }
        let text = format!("cancelled the wipe of {}", self.describe(key.0, &device));
        Ok(self.apply_audited(actor, vec![Change::remove::<Wipe>(stored_key(key))], text).await?)
    }

    /// Returns whether a device has a wipe request that is unacknowledged or unreadable.
    pub(crate) fn has_open_wipe(&self, key: DeviceKey) -> bool {
        self.has_wipe(key)
            && self.wipe(key).is_none_or(|wipe| wipe.state != WipeState::Acknowledged)
    }

    /// Prevents a user from replacing or removing a wipe request that someone else has made.
    pub(crate) fn check_wipe_owner(
        &self,
        requester: Requester,
        key: DeviceKey,
    ) -> Result<(), DeviceError> {
        let is_foreign = self.has_wipe(key)
            && self.wipe(key).is_none_or(|wipe| wipe.requester != Requester::Owner);
        if requester == Requester::Owner && is_foreign {
            Err(DeviceError::Reserved)
        } else {
            Ok(())
        }
    }

    /// Records a device's report about a wipe of this kind. A report changes nothing if there is no
    /// such request, or if it is less reliable than an earlier one.
    pub async fn report_wipe(
        &self,
        key: DeviceKey,
        kind: WipeKind,
        state: WipeState,
        address: IpAddr,
    ) -> Result<(), ChangeError> {
        let _lock = self.lock_records(key.0).await?;
        let Some(wipe) = self.wipe(key).filter(|wipe| wipe.kind == kind) else { return Ok(()) };
        let report = match (wipe.state, state) {
            (WipeState::Acknowledged, _) => return Ok(()),
            (_, WipeState::Acknowledged) => "acknowledged",
            (WipeState::Pending, WipeState::Unverified) => {
                "acknowledged, without valid credentials,"
            }
            (WipeState::Pending | WipeState::Unverified, WipeState::Failed) => "failed to perform",
            _ => return Ok(()),
        };
        let device = self.describe(key.0, &self.device(key).unwrap_or_default());
        let text = format!("{device} at {address} {report} its {}", kind.label());
        let wipe = Wipe { state, reported: Some(self.env.clock.now()), ..wipe };
        let changes = vec![Change::put(stored_key(key), &wipe)];
        self.apply_audited(system_actor(), changes, text.clone()).await?;
        tracing::warn!(target: "security", "{text}");
        Ok(())
    }
}
