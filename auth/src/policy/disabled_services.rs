//! The services that an administrator has turned off for a single user.

use std::collections::BTreeSet;

use posthouse_directory::{AccountId, Change, Document, DocumentSpace, SourceAttributes};
use serde::{Deserialize, Serialize};

use crate::{AuthError, Service, directory_access::DirectoryAccess};

/// The services to which a user cannot sign in, whatever the access rules allow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DisabledServices {
    /// By [`Service::keyword`], so that the services of a newer release are kept.
    disabled_protocols: BTreeSet<String>,
}

impl Document for DisabledServices {
    const SPACE: DocumentSpace = DocumentSpace::DisabledServices;
    type Key = AccountId;
}

impl DisabledServices {
    /// Returns the services that are turned off for a user directly or by the account rules.
    pub(crate) fn of(directory: &dyn DirectoryAccess, user: AccountId) -> Self {
        let mut disabled = Self::own(directory, user);
        disabled.disabled_protocols.extend(directory.protocols_disabled_by_rules(user));
        disabled
    }

    /// Returns the record of a user. An unreadable one disables all services.
    pub(crate) fn own(directory: &dyn DirectoryAccess, user: AccountId) -> Self {
        match directory.get::<Self>(user) {
            Ok(stored) => stored.unwrap_or_default(),
            Err(_) => Self {
                disabled_protocols: Service::ALL
                    .iter()
                    .map(|one| one.keyword().to_owned())
                    .collect(),
            },
        }
    }

    /// Returns whether the service is disabled.
    pub fn contains(&self, service: Service) -> bool {
        self.disabled_protocols.contains(service.keyword())
    }

    /// Enables or disables a service.
    pub fn set_enabled(&mut self, service: Service, is_enabled: bool) {
        if is_enabled {
            self.disabled_protocols.remove(service.keyword());
        } else {
            self.disabled_protocols.insert(service.keyword().to_owned());
        }
    }

    /// Returns the change that stores this record.
    pub fn put(&self, user: AccountId) -> Change {
        Change::put_unless_default(user, self)
    }

    pub(crate) fn check(&self, service: Service) -> Result<(), AuthError> {
        if self.contains(service) {
            return Err(AuthError::ProtocolDisabled(service.title().to_owned()));
        }
        Ok(())
    }
}

/// Refuses the services that need a mailbox to an administrator who has none.
pub(super) fn check_mailbox(
    directory: &dyn DirectoryAccess,
    user: AccountId,
    service: Service,
) -> Result<(), AuthError> {
    let attributes = || directory.get::<SourceAttributes>(user).ok().flatten();
    let is_refused = !matches!(service, Service::Http | Service::Ldap)
        && directory.account(user).is_some_and(|account| account.addresses.is_empty())
        && attributes().is_some_and(|attributes| attributes.without_mailbox);
    if is_refused {
        return Err(AuthError::ProtocolDisabled(service.title().to_owned()));
    }
    Ok(())
}
