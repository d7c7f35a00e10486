//! Determines whether clients can use Kerberos with a host name.

use super::Membership;
use crate::Service;

impl Membership {
    /// Returns whether a client can obtain a ticket for `service` on `host` that this node accepts.
    ///
    /// A key alone is not sufficient, because the keytab of a machine account also has keys for the
    /// SPNs that an administrator has yet to register.
    pub fn accepts_tickets_for(&self, service: Service, host: &str) -> bool {
        let Some(acceptor) = self.auth.inner.keytabs.acceptor() else { return false };
        let principal = format!("{}/{host}", service.kerberos_name());
        let is_principal = |name: &String| name.eq_ignore_ascii_case(&principal);
        let accounts = self.machine_accounts();
        let is_unregistered = |realm: &str| {
            let mut machines = accounts.iter().map(|account| &account.machine);
            machines.any(|one| one.realm() == realm && one.missing.iter().any(is_principal))
        };
        let mut keys = acceptor.keytab.entries.iter();
        keys.any(|key| is_principal(&key.name.join("/")) && !is_unregistered(&key.realm))
    }
}
