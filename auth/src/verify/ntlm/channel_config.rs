//! Supplies the Netlogon secure channel with the machine passwords and the domain controller
//! addresses.

use posthouse_netlogon::{BoxFuture, ChannelConfig, ComputerAccount, DomainController, Key};

use super::crypto;
use crate::{
    context::AuthContext,
    machine_account::{self, MachineAccount},
    verify::password::ControllerPool,
};

/// The number of passwords that are tried: the current one, a pending one, and the previous one for
/// controllers that have not replicated the change.
const MAX_SECRETS: usize = 3;

/// The configuration of this node's secure channel to a domain's controllers.
pub(super) struct MachineChannelConfig<'a> {
    pub(super) ctx: &'a AuthContext,
    pub(super) controllers: &'a ControllerPool,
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
            let listed = self.controllers.controllers(spec).await?;
            let mut found: Vec<DomainController> = Vec::new();
            for controller in
                listed.iter().map(|controller| DomainController::new(&controller.host))
            {
                if !found.contains(&controller) {
                    found.push(controller);
                }
            }
            Ok(found)
        })
    }
}
