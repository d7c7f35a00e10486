//! Decides whether a device's request may proceed, and ends waiting requests when that changes.

use std::{net::IpAddr, sync::Arc};

use posthouse_auth::{Identity, LoginOrigin, Service};
use posthouse_directory::{ChangeError, DirectoryUpdate, DocumentSpace, key};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    watch,
};

use crate::{AccessState, DeviceId, DeviceKey, DeviceService, KeyStage, Policy};

/// The id with which Android checks the credentials before it creates an account.
const PROBE_ID: &str = "validate";

/// What one request says about its device.
#[derive(Clone, Copy, Debug)]
pub struct DeviceRequest<'a> {
    pub key: DeviceKey,
    pub client_id: &'a str,
    pub device_type: &'a str,
    pub user_agent: &'a str,
    pub protocol_version: &'a str,
    pub supports_account_wipe: bool,
    /// Whether clients of this type are known to apply no policy.
    pub is_non_provisionable: bool,
    /// The policy key, which is 0 if the device has none. It is `None` if the command needs no key.
    pub policy_key: Option<u32>,
    pub address: IpAddr,
}

/// The decision about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    Allowed,
    /// The device may see its folders, but no items.
    Quarantined,
    Refused(Refusal),
}

/// The reason why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// ActiveSync is turned off for the cluster.
    ServiceDisabled,
    /// The device must fetch a wipe request.
    WipeRequested,
    /// The device was wiped, or has a wipe request that its protocol version cannot express.
    Wiped,
    /// ActiveSync is turned off for the user.
    UserDisabled,
    /// The device is in a loop and must pause.
    Throttled,
    Blocked,
    /// The device is new, and the user has the maximum number of devices.
    TooManyDevices,
    /// The device has not applied a policy yet.
    NotProvisioned,
    /// The device's policy key belongs to another policy.
    PolicyChanged,
    /// The device cannot enforce the policy.
    NotProvisionable,
}

impl DeviceService {
    /// Decides whether a request may proceed. It also registers a new device, and updates the record
    /// of a known one. Only the registration needs a quorum.
    pub async fn admit(
        self: &Arc<Self>,
        request: &DeviceRequest<'_>,
    ) -> Result<Admission, ChangeError> {
        if let Some(refusal) =
            self.refusal_before_access(request.key, request.supports_account_wipe)
        {
            return Ok(Admission::Refused(refusal));
        }
        if self.is_throttled(request.key) {
            return Ok(Admission::Refused(Refusal::Throttled));
        }
        if !is_probe(request.key) && !self.note_request(request).await? {
            return Ok(Admission::Refused(Refusal::TooManyDevices));
        }
        Ok(match self.admission_by_access(request.key) {
            admission @ Admission::Refused(_) => admission,
            admission => self.policy_refusal(request).map_or(admission, Admission::Refused),
        })
    }

    /// Checks the switches and the wipe request. The wipe comes before the user's switch, because a
    /// lost device must receive it whatever else an administrator has done.
    fn refusal_before_access(
        &self,
        key: DeviceKey,
        supports_account_wipe: bool,
    ) -> Option<Refusal> {
        if !self.directory.flag(key::ACTIVESYNC_ENABLED) {
            Some(Refusal::ServiceDisabled)
        } else if self.wipe_to_deliver(key, supports_account_wipe).is_some() {
            Some(Refusal::WipeRequested)
        } else if self.has_wipe(key) {
            Some(Refusal::Wiped)
        } else {
            self.user_options(key.0).disabled.then_some(Refusal::UserDisabled)
        }
    }

    fn admission_by_access(&self, key: DeviceKey) -> Admission {
        let access = match is_probe(key) {
            // Any client can send the probe's id, so it must never give access to items.
            true if self.access_of_new_devices() == AccessState::Blocked => AccessState::Blocked,
            true => AccessState::Quarantined,
            false => self.access(key),
        };
        match access {
            AccessState::Allowed => Admission::Allowed,
            AccessState::Quarantined => Admission::Quarantined,
            AccessState::Blocked => Admission::Refused(Refusal::Blocked),
        }
    }

    fn policy_refusal(&self, request: &DeviceRequest<'_>) -> Option<Refusal> {
        let presented = request.policy_key.filter(|_| !is_probe(request.key))?;
        let policy = Policy::load(&self.directory, request.key.0);
        if presented == policy.key(request.key, KeyStage::Applied) {
            return None;
        }
        let is_optional = self.is_policy_optional(&policy);
        if presented == policy.key(request.key, KeyStage::Partial) {
            // The device is asked again, because its user may have accepted the policy since.
            return (!is_optional).then_some(Refusal::PolicyChanged);
        }
        if request.is_non_provisionable {
            return (!is_optional).then_some(Refusal::NotProvisionable);
        }
        match presented {
            0 => (!policy.is_empty()).then_some(Refusal::NotProvisioned),
            // This also applies to an empty policy, so that the device drops its old requirements.
            _ => Some(Refusal::PolicyChanged),
        }
    }

    /// Returns whether a device may synchronise although it does not enforce all of `policy`.
    pub fn is_policy_optional(&self, policy: &Policy) -> bool {
        policy.is_empty() || self.directory.flag(key::ACTIVESYNC_ALLOW_NON_PROVISIONABLE)
    }

    /// Completes when a waiting request must end, because its login is no longer valid, the device's
    /// admission is no longer `admitted`, or the policy has changed.
    pub async fn admission_changed(
        &self,
        identity: &Identity,
        address: IpAddr,
        device: DeviceId,
        admitted: Admission,
    ) {
        let login =
            self.auth.watch_session(identity, &LoginOrigin::new(Service::ActiveSync, address));
        tokio::select! {
            _ = login.ended() => {}
            () = self.decision_changed((identity.account.id, device), admitted) => {}
        }
    }

    pub(crate) async fn decision_changed(&self, key: DeviceKey, admitted: Admission) {
        let mut decisions = self.decisions.clone();
        decisions.mark_unchanged();
        let policy = Policy::load(&self.directory, key.0);
        while self.refusal_before_access(key, true).is_none()
            && self.admission_by_access(key) == admitted
            && Policy::load(&self.directory, key.0) == policy
        {
            if decisions.changed().await.is_err() {
                return;
            }
        }
    }
}

fn is_probe((_, device): DeviceKey) -> bool {
    device == DeviceId::from_client_id(PROBE_ID)
}

/// Forwards the relevant directory updates until the service is dropped. Waiting requests do not
/// subscribe to the directory themselves, because every login would then wake all of them.
pub(crate) async fn signal_decisions(
    mut updates: broadcast::Receiver<DirectoryUpdate>,
    decisions: watch::Sender<()>,
) {
    use DocumentSpace::{DeviceAccess, DeviceUser, DeviceWipe, RuleExceptions, SiteRules};
    loop {
        let update = tokio::select! {
            update = updates.recv() => update,
            () = decisions.closed() => return,
        };
        match update {
            Ok(DirectoryUpdate::Configuration)
            | Ok(DirectoryUpdate::Document(DeviceAccess | DeviceUser | DeviceWipe))
            | Ok(DirectoryUpdate::Document(RuleExceptions | SiteRules))
            | Err(RecvError::Lagged(_)) => decisions.send_replace(()),
            Ok(_) => {}
            Err(RecvError::Closed) => return,
        }
    }
}
