//! Periodic maintenance of machine accounts, which runs on the leader of the directory group.

use posthouse_cluster::Backoff;
use posthouse_directory::{Actor, Feature, SourceId, key};
use posthouse_sources::join::{self, AccountSpec, DirectoryCredentials, JoinTarget};

use super::{
    MachineAccount, Membership, MembershipError, run_to_completion, service_list, services,
};

/// The backoff after failed maintenance of a machine account.
const BACKOFF: Backoff = Backoff::from_secs(30, 3_600);

const DAY_MILLIS: u64 = 86_400_000;

/// The backoff state of an account whose maintenance has failed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RetryState {
    failures: u32,
    /// The end of the backoff, in milliseconds since the Unix epoch.
    until: u64,
}

impl Membership {
    /// Completes interrupted rotations, removes expired keys, rotates passwords that are too old or
    /// known to a removed node, and updates the SPNs for the cluster's host names. A failure starts
    /// a backoff, because retrying a rejected password would lock the account.
    pub async fn maintain(&self) {
        self.rotate_vault_key().await;
        for member in self.machine_accounts() {
            let (source, account) = (member.source, member.machine.account.clone());
            if !self.needs_maintenance(&member)
                || self.backoffs.lock().get(&source).is_some_and(|p| p.until > self.now().0)
            {
                continue;
            }
            let Err(error) = self.maintain_account(source).await else {
                self.backoffs.lock().remove(&source);
                continue;
            };
            let failures = {
                let mut backoffs = self.backoffs.lock();
                let backoff = backoffs.entry(source).or_default();
                let wait = BACKOFF.delay(backoff.failures);
                backoff.failures = backoff.failures.saturating_add(1);
                backoff.until = self.now().after(wait).0;
                backoff.failures
            };
            tracing::warn!(target: "warning", account, failures, error = error.explain(),
                "machine account maintenance failed");
        }
    }

    /// Replaces the vault key if a removed node knows it. A failed write is repeated in the next
    /// run.
    async fn rotate_vault_key(&self) {
        if !self.directory.supports(Feature::VaultRotation) {
            return;
        }
        if let Err(error) = self.auth.rotate_vault_key(self.directory.removed_nodes().len()).await {
            tracing::warn!(target: "warning", %error, "cannot rotate the vault key");
        }
    }

    /// Returns the account with only the keys whose tickets are still accepted. Those that a
    /// forcibly removed node knows are dropped as soon as a rotation begins, even if no domain
    /// controller can be reached.
    pub(super) fn without_revoked_keys(&self, mut machine: join::Machine) -> join::Machine {
        let is_revoked =
            |key: &join::MachineKey| self.directory.has_forced_removal_since(key.removed_nodes);
        machine.previous.retain(|key| !is_revoked(key));
        if is_revoked(&machine.current)
            && let Some(pending) = machine.pending.take()
        {
            machine.current = pending;
        }
        machine
    }

    fn needs_maintenance(&self, MachineAccount { machine, .. }: &MachineAccount) -> bool {
        let now = self.now().0;
        machine.pending.is_some()
            || self.is_rotation_due(machine)
            || machine.previous.iter().any(|key| key.until <= now)
            || self.hosts(&machine.names) != machine.hosts
            || machine.services != service_list()
    }

    /// Returns whether the password is too old or a node was removed since it was set. A removed
    /// node may still have the keytab, whose service keys allow forging a ticket for any user.
    fn is_rotation_due(&self, machine: &join::Machine) -> bool {
        if machine.current.removed_nodes < self.directory.removed_nodes().len() {
            return true;
        }
        let days = self.directory.integer(key::MACHINE_PASSWORD_DAYS);
        let until = machine.current.made.saturating_add(days.saturating_mul(DAY_MILLIS));
        days > 0 && until <= self.now().0
    }

    /// Performs the most urgent maintenance of one account, if it needs any.
    pub async fn maintain_account(&self, source: SourceId) -> Result<(), MembershipError> {
        let _lease = self.lease().await?;
        let Some(member) =
            self.machine_account(source).filter(|member| self.needs_maintenance(member))
        else {
            return Ok(());
        };
        let actor = || Actor::System("machine account".to_owned());
        if member.machine.pending.is_some() {
            return self.finish_rotation(actor(), member).await.map(drop);
        }
        if self.is_rotation_due(&member.machine) {
            return self.rotate_locked(actor(), source, false).await.map(drop);
        }
        let (now, mut machine) = (self.now().0, member.machine);
        // Expired keys are removed in a separate write, so that a failure to update the SPNs cannot
        // keep them valid.
        if machine.previous.iter().any(|key| key.until <= now) {
            machine.previous.retain(|key| key.until > now);
            self.store_machine(actor(), source, &machine, Vec::new()).await?;
        }
        let hosts = self.hosts(&machine.names);
        if hosts != machine.hosts || machine.services != service_list() {
            let previous_hosts = std::mem::replace(&mut machine.hosts, hosts);
            self.update_spns(source, &mut machine, &previous_hosts).await?;
            machine.services = service_list();
            self.store_machine(actor(), source, &machine, Vec::new()).await?;
        }
        Ok(())
    }

    /// Updates the SPNs for new hosts with the machine account's own rights. SPNs that cannot be
    /// set are recorded and logged.
    async fn update_spns(
        &self,
        source: SourceId,
        machine: &mut join::Machine,
        previous_hosts: &[String],
    ) -> Result<(), MembershipError> {
        let spec = self.source(source);
        let spec = spec.ok_or_else(|| MembershipError::NotJoined(machine.domain.clone()))?;
        let password =
            self.decrypt_password(&machine.current).ok_or(MembershipError::NoPassword)?;
        let own = DirectoryCredentials { user: machine.bind_name(), password };
        let wanted = AccountSpec {
            account: machine.account.clone(),
            ou: String::new(),
            hosts: machine.hosts.clone(),
            services: services(),
            replace: false,
        };
        machine.missing =
            join::set_hosts(&JoinTarget::from_source(&spec), &own, &wanted, previous_hosts).await?;
        if !machine.missing.is_empty() {
            let text = super::join::missing(machine);
            tracing::warn!(target: "warning", account = machine.account, text,
                "machine account is missing service principal names");
        }
        Ok(())
    }

    /// Sets all SPNs of the account with an administrator's rights.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn set_names(
        &self,
        actor: Actor,
        source: SourceId,
        administrator: &DirectoryCredentials,
        names: Option<Vec<String>>,
    ) -> Result<Vec<String>, MembershipError> {
        let (this, administrator) = (self.clone(), administrator.clone());
        run_to_completion(async move {
            let lease = this.lease().await?;
            let set = this.set_names_locked(actor, source, &administrator, names).await;
            drop(lease);
            if set.is_ok() {
                // A new health check clears the finding about missing SPNs.
                tokio::spawn(async move { this.doctor().await });
            }
            set
        })
        .await
    }

    async fn set_names_locked(
        &self,
        actor: Actor,
        source: SourceId,
        administrator: &DirectoryCredentials,
        names: Option<Vec<String>>,
    ) -> Result<Vec<String>, MembershipError> {
        let MachineAccount { mut machine, .. } = self.require_machine_account(source)?;
        let spec = self.source(source);
        let spec = spec.ok_or_else(|| MembershipError::NotJoined(machine.domain.clone()))?;
        if let Some(names) = names {
            machine.names = names;
        }
        let previous_hosts = std::mem::take(&mut machine.hosts);
        machine.hosts = self.hosts(&machine.names);
        let wanted = AccountSpec {
            account: machine.account.clone(),
            ou: String::new(),
            hosts: machine.hosts.clone(),
            services: services(),
            replace: false,
        };
        machine.missing = join::set_hosts(
            &JoinTarget::from_source(&spec),
            administrator,
            &wanted,
            &previous_hosts,
        )
        .await?;
        machine.services = service_list();
        let missing = machine.missing.clone();
        self.store_machine(actor, source, &machine, Vec::new()).await?;
        Ok(missing)
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
    use posthouse_directory::{Change, Directory, DirectoryOptions, MembershipState, NodeInfo};

    use super::*;
    use crate::fake::{MemoryDirectory, authenticator};

    #[tokio::test]
    async fn node_removal_triggers_key_rotation() {
        let folder = tempfile::tempdir().unwrap();
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let (auth, _vault) = authenticator(MemoryDirectory::new()).await;
        let membership = Membership::new(auth, directory.clone());
        let change = async |change| directory.change(Actor::System("test".into()), change).await;
        for id in 1..=3 {
            let level = posthouse_cluster::LEVEL;
            let host = format!("n{id}.example.test");
            let key = vec![id as u8; 32];
            let node = NodeInfo {
                id,
                host,
                key,
                level,
                state: MembershipState::Active,
                ..NodeInfo::default()
            };
            change(Change::PutNode(node)).await.unwrap();
        }
        let machine =
            || join::Machine { current: membership.new_key(2, "x"), ..Default::default() };
        let before = machine();
        assert!(!membership.is_rotation_due(&before));
        change(Change::RemoveNode { id: 3, force: false }).await.unwrap();
        assert!(membership.is_rotation_due(&before));
        let accepted = |machine: &join::Machine| {
            let machine = membership.without_revoked_keys(machine.clone());
            Vec::from_iter(machine.keys().map(|key| key.kvno))
        };
        let key = |kvno| membership.new_key(kvno, "x");
        let previous = vec![before.current.clone()];
        let mut rotated = join::Machine { current: key(3), previous, ..Default::default() };
        assert_eq!(accepted(&rotated), [3, 2], "a planned removal keeps tickets valid");
        let after = machine();
        assert!(!membership.is_rotation_due(&after), "once is enough");
        change(Change::RemoveNode { id: 2, force: true }).await.unwrap();
        assert!(membership.is_rotation_due(&after));
        rotated.pending = Some(key(4));
        assert_eq!(accepted(&rotated), [4]);
    }
}
