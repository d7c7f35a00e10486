//! What is kept of a deleted user whose mobile devices must still receive their wipe.

use std::collections::BTreeSet;

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Account, AccountId, Document, DocumentSpace, DomainId};

/// The state machine writes this record when it removes a user who has devices, whose documents
/// then stay. The device service removes both.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedDeviceUser {
    /// The user's name with the domain, for display.
    pub address: String,
    pub domain: DomainId,
    pub deleted: Timestamp,
    /// The names with which the user could sign in, each as [`bare_name`] returns it.
    names: BTreeSet<String>,
}

impl Document for DeletedDeviceUser {
    const SPACE: DocumentSpace = DocumentSpace::DeletedDeviceUser;
    type Key = AccountId;
}

/// Returns a login name without its domain, which a phone may send in any form. In `anna\info`, the
/// mailbox whose device it is comes last.
fn bare_name(login: &str) -> String {
    let last = login.rsplit(['\\', '/']).next().unwrap_or(login);
    last.split('@').next().unwrap_or(last).trim().to_lowercase()
}

impl DeletedDeviceUser {
    pub(crate) fn new(account: &Account, address: String, deleted: Timestamp) -> Self {
        let logins = account.user().into_iter().flat_map(|user| &user.login_names);
        let names = logins.chain(&account.addresses).chain([&account.name]);
        let names = names.map(|name| bare_name(name)).collect();
        Self { address, domain: account.domain, deleted, names }
    }

    /// Returns whether a device of this user may send `login`. Namesakes in other domains match too.
    pub fn had_name(&self, login: &str) -> bool {
        self.names.contains(&bare_name(login))
    }
}

impl DocumentSpace {
    /// Returns whether these documents stay together with a [`DeletedDeviceUser`].
    pub(crate) const fn outlives_device_user(self) -> bool {
        matches!(self, Self::Device | Self::DeviceAccess | Self::DeviceWipe)
    }
}
