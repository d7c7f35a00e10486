//! Reviews the credentials and the mobile devices of a user.

use posthouse_api_types::{AccessKind, Procedure};
use posthouse_auth::Passkey;
use posthouse_cluster::Timestamp;
use posthouse_devices::{AccessState, DeviceStatus};
use posthouse_directory::Change;

use super::{Case, Found, Remedy};

impl Case<'_> {
    pub(super) fn credentials(&self) -> Vec<Found> {
        let auth = &self.admin.auth;
        let user = self.user.id;
        let mut all = Vec::new();
        for one in auth.app_passwords(user) {
            let found = Found::new(AccessKind::AppPassword, one.id, Remedy::AppPassword(one.id));
            let last = one.last_use.as_ref();
            let found = found.used(last.map(|last| last.at), last.map(|last| last.address));
            all.push(found.named(one.name).created(one.created));
        }
        for one in auth.api_tokens(user) {
            let found = Found::new(AccessKind::ApiToken, one.id, Remedy::ApiToken(one.id));
            let last = one.last_use.as_ref();
            let found = found.used(last.map(|last| last.at), last.map(|last| last.address));
            all.push(found.named(one.name).created(one.created));
        }
        for (id, one) in auth.passkeys(user) {
            let remedy = Remedy::Directory(vec![Change::remove::<Passkey>((user.0, id))]);
            all.push(
                Found::new(AccessKind::Passkey, id, remedy).named(one.name).created(one.created),
            );
        }
        if auth.totp(user).enabled {
            all.push(Found::new(AccessKind::AuthenticatorApp, "", Remedy::AuthenticatorApp));
        }
        for (id, one) in auth.certificates(user) {
            let name = if one.label.is_empty() { one.subject } else { one.label };
            let found = Found::new(AccessKind::Certificate, id, Remedy::Certificate(id));
            all.push(found.named(name).created(Timestamp(one.registered)));
        }
        all
    }

    /// Returns the devices that the procedure has not dealt with yet.
    pub(super) async fn devices(&self) -> Vec<Found> {
        let all = self.context.devices.list(Some(self.user.id)).await;
        all.into_iter().filter_map(|status| self.device(status)).collect()
    }

    fn device(&self, status: DeviceStatus) -> Option<Found> {
        let DeviceStatus { key, device, access, wipe, .. } = status;
        let remedy = match self.procedure {
            _ if wipe.is_some() => return None,
            Procedure::Offboard if device.supports_account_wipe => Remedy::WipeDevice(key),
            _ if access == AccessState::Blocked => return None,
            _ => Remedy::BlockDevice(key),
        };
        let information = device.information.unwrap_or_default();
        let names = [information.name, information.model, device.device_type];
        let name = names.into_iter().find(|name| !name.is_empty()).unwrap_or_default();
        let found = Found::new(AccessKind::MobileDevice, key, remedy).named(name);
        Some(found.created(device.first_sync).used(Some(device.last_sync), device.address))
    }
}
