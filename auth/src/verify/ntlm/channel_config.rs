//! Supplies the Netlogon secure channel with the machine passwords and the domain controller
//! addresses.

use posthouse_netlogon::{BoxFuture, ChannelConfig, ComputerAccount, DomainController, Key};

use super::crypto;
use crate::{
    context::AuthContext,
    machine_account::{self, MachineAccount},
    verify::password::ldap::LdapBinder,
};

/// The number of passwords that are tried: the current one, a pending one, and the previous one for
/// controllers that have not replicated the change.
const MAX_SECRETS: usize = 3;

/// The configuration of this node's secure channel to a domain's controllers.
pub(super) struct MachineChannelConfig<'a> {
    pub(super) ctx: &'a AuthContext,
    pub(super) binder: &'a LdapBinder,
    pub(super) member: &'a MachineAccount,
}

impl ChannelConfig for MachineChannelConfig<'_> {
    fn account(&self) -> ComputerAccount {
        let machine = &self.member.machine;
        ComputerAccount { name: machine.account.clone(), domain: machine.netbios.clone() }
    }

    fn secrets(&self) -> Vec<Key> {
        let keys = self.member.machine.keys().take(MAX_SECRETS);
        let passwords = keys.filter_map(|key| machine_account::password(&self.ctx.vault, key));
        passwords.map(|password| crypto::nt_hash(&password)).collect()
    }

    fn controllers(&self) -> BoxFuture<'_, Result<Vec<DomainController>, String>> {
        Box::pin(async {
            let sources = self.ctx.directory.sources();
            let spec = sources.iter().find(|spec| spec.id == self.member.source);
            let spec = spec.ok_or("the directory connection of the machine account was removed")?;
            let listed = self.binder.controllers(spec).await?;
            let mut found: Vec<DomainController> = Vec::new();
            for controller in
                listed.iter().map(|controller| DomainController::new(host(controller)))
            {
                if !found.contains(&controller) {
                    found.push(controller);
                }
            }
            Ok(found)
        })
    }
}

/// Returns the host part of `host`, `host:port` or `[address]:port`. The port is the LDAP port and
/// does not apply here.
fn host(controller: &str) -> &str {
    let controller = controller.trim();
    if let Some((address, _)) = controller.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        return address;
    }
    match controller.split_once(':') {
        Some((host, port)) if !port.contains(':') => host,
        _ => controller,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ldap_port_is_stripped() {
        for (controller, want) in [
            ("dc1.ad.test", "dc1.ad.test"),
            (" dc1.ad.test:636 ", "dc1.ad.test"),
            ("[2001:db8::1]:636", "2001:db8::1"),
            ("2001:db8::1", "2001:db8::1"),
            ("192.0.2.1:636", "192.0.2.1"),
        ] {
            assert_eq!(host(controller), want);
        }
    }
}
