//! The cluster's membership in external directories: joining, rotating the machine password,
//! tracking the cluster's host names, leaving and health checks.
//!
//! Each machine account is stored as a document ([`Machine`]) alongside its source, and the keytab
//! is generated from it. An administrator's password is used for one connection and then zeroized.
//! It is never stored or logged.

mod controller_health;
mod diagnostics;
mod error;
mod findings;
mod health_check;
mod join;
mod lease;
mod leave;
mod maintenance;
mod realm;
mod rotate;
mod service_account;
mod service_keys;
mod trust;
mod trusted_realm;

use std::{collections::HashMap, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use posthouse_directory::{Actor, Change, Directory, DocumentSpace, SourceId, SourceSpec};
use posthouse_sources::{
    BindPassword,
    join::{Machine, MachineKey},
};
use zeroize::Zeroizing;

pub use controller_health::ControllerMonitor;
pub use error::MembershipError;
pub use health_check::HealthProblem;
pub use join::{JoinReport, JoinRequest};
pub use rotate::RotateReport;

pub use crate::machine_account::MachineAccount;
use crate::{
    Authenticator, Service,
    machine_account::{PASSWORD_CONTEXT, bind_password, machine_accounts, password},
    mechanism::SIEVE_SERVICE_NAME,
    verify::keytab::Keytab,
};
pub use findings::{CheckStatus, DoctorFinding};

/// The name of the keytab among the directory's secrets, which is also its encryption context.
pub(crate) const KEYTAB: &str = "keytab";

/// Returns the service classes, such as `imap`, of a machine account's service principal names
/// (SPNs): all those for which clients request tickets, and `host`, which domain controllers
/// expect.
pub fn services() -> Vec<&'static str> {
    let all = [Service::Imap, Service::Submission, Service::Pop3, Service::Ldap, Service::Http];
    all.into_iter()
        .flat_map(Service::accepted_names)
        .copied()
        .chain([SIEVE_SERVICE_NAME, "host"])
        .collect()
}

/// Returns [`services`] in the form that is stored with an account.
fn service_list() -> Vec<String> {
    services().into_iter().map(str::to_owned).collect()
}

/// Manages the cluster's machine accounts. Cloning is cheap.
#[derive(Clone)]
pub struct Membership {
    auth: Authenticator,
    directory: Directory,
    backoffs: Arc<Mutex<HashMap<SourceId, maintenance::RetryState>>>,
}

impl Membership {
    pub fn new(auth: Authenticator, directory: Directory) -> Self {
        Self { auth, directory, backoffs: Arc::default() }
    }

    /// Returns all machine accounts.
    pub fn machine_accounts(&self) -> Vec<MachineAccount> {
        machine_accounts(&self.directory)
    }

    /// Returns the machine account of a source.
    pub fn machine_account(&self, source: SourceId) -> Option<MachineAccount> {
        self.machine_accounts().into_iter().find(|member| member.source == source)
    }

    /// Returns the host names that clients use: the client host name, then `names`, then those of
    /// the nodes. A join makes the first one the account's `dNSHostName`.
    pub fn hosts(&self, names: &[String]) -> Vec<String> {
        let nodes = self.directory.nodes();
        let nodes = nodes.iter().filter(|node| node.is_member()).map(|node| node.host.as_str());
        let mut hosts: Vec<String> = Vec::new();
        let client_host = self.directory.client_host_name();
        for host in client_host.iter().chain(names).map(String::as_str).chain(nodes) {
            let host = host.trim().trim_end_matches('.').to_lowercase();
            if !host.is_empty() && !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        hosts
    }

    fn source(&self, id: SourceId) -> Option<Arc<SourceSpec>> {
        self.directory.ldap_sources().into_iter().find(|spec| spec.id == id)
    }

    fn now(&self) -> posthouse_cluster::Timestamp {
        self.directory.environment().clock.now()
    }

    fn seal(&self, password: &str) -> String {
        STANDARD.encode(self.auth.seal(PASSWORD_CONTEXT, password.as_bytes()))
    }

    /// Returns the key record for a password that is being set now.
    fn new_key(&self, kvno: u32, password: &str) -> MachineKey {
        MachineKey {
            kvno,
            secret: self.seal(password),
            made: self.now().0,
            removed_nodes: self.directory.removed_nodes().len(),
            ..MachineKey::default()
        }
    }

    fn decrypt_password(&self, key: &MachineKey) -> Option<Zeroizing<String>> {
        password(&self.auth.inner.vault, key)
    }

    /// Builds a keytab with this machine account's keys and the current keys of other realms. Key
    /// derivation takes several milliseconds per password.
    async fn build_keytab(&self, machine: &Machine) -> Result<Zeroizing<Vec<u8>>, MembershipError> {
        let current = self.auth.secret(KEYTAB).unwrap_or_default();
        self.merge_keytab(vec![machine.clone()], current).await
    }

    /// Builds a keytab with the keys of these machine accounts and the keys that `current` holds
    /// for other realms. A key that cannot be decrypted is an error, because tickets would be
    /// rejected without it.
    async fn merge_keytab(
        &self,
        machines: Vec<Machine>,
        current: Zeroizing<Vec<u8>>,
    ) -> Result<Zeroizing<Vec<u8>>, MembershipError> {
        let this = self.clone();
        let made = tokio::task::spawn_blocking(move || {
            let mut file = current;
            for machine in machines.into_iter().map(|it| this.without_revoked_keys(it)) {
                let made = machine.keytab(&services(), &file, |key| this.decrypt_password(key));
                file = made.ok_or(MembershipError::NoPassword)?;
            }
            Ok(file)
        });
        made.await.map_err(|e| MembershipError::WriteFailed(e.to_string()))?
    }

    /// Activates an uploaded keytab on all nodes and returns the entries then in use. The machine
    /// accounts' keys are kept, and the file's keys for their realms are ignored.
    ///
    /// # Errors
    /// Returns [`MembershipError::BadKeytab`] for an unusable keytab, or the error that prevented
    /// the write.
    pub async fn put_keytab(
        &self,
        actor: Actor,
        file: &[u8],
    ) -> Result<Vec<String>, MembershipError> {
        let (this, file) = (self.clone(), Zeroizing::new(file.to_vec()));
        run_to_completion(async move {
            let uploaded = Keytab::parse_with(&file, true).map_err(MembershipError::BadKeytab)?;
            let lease = this.lease().await?;
            let machines: Vec<Machine> =
                this.machine_accounts().into_iter().map(|m| m.machine).collect();
            let ours = |realm: &str| machines.iter().any(|m| m.realm().eq_ignore_ascii_case(realm));
            if !uploaded.entries.is_empty()
                && uploaded.entries.iter().all(|entry| ours(&entry.realm))
            {
                let text = "the keytab contains only keys for realms whose keys this cluster \
                     manages itself";
                return Err(MembershipError::BadKeytab(text.to_owned()));
            }
            let merged = match machines.is_empty() {
                true => file,
                false => this.merge_keytab(machines, file).await?,
            };
            let put = this.auth.put_keytab(actor, &merged).await;
            drop(lease);
            let entries = put.map_err(MembershipError::BadKeytab)?;
            // A health check is started now, so that the admin console's start page reports
            // mismatched keys before a user's ticket is rejected.
            let check = this.clone();
            tokio::spawn(async move { check.doctor().await });
            Ok(entries)
        })
        .await
    }

    /// Stores a machine account and its keytab atomically with other changes.
    async fn store_machine(
        &self,
        actor: Actor,
        source: SourceId,
        machine: &Machine,
        mut others: Vec<Change>,
    ) -> Result<(), MembershipError> {
        let keytab = self.build_keytab(machine).await?;
        let value = serde_json::to_string(machine)
            .map_err(|e| MembershipError::WriteFailed(e.to_string()))?;
        others.push(Change::PutDocument {
            space: DocumentSpace::MachineAccount,
            key: source.0.as_bytes().to_vec(),
            value: Some(value),
        });
        others.push(self.keytab_change(&keytab));
        self.write(actor, others).await
    }

    fn keytab_change(&self, keytab: &[u8]) -> Change {
        Change::PutSecret { name: KEYTAB.to_owned(), ciphertext: self.auth.seal(KEYTAB, keytab) }
    }

    async fn write(&self, actor: Actor, changes: Vec<Change>) -> Result<(), MembershipError> {
        let written = self.directory.change(actor, Change::All(changes)).await;
        written.map_err(|e| MembershipError::WriteFailed(e.to_string()))?;
        self.auth.inner.reload_kerberos().await;
        Ok(())
    }

    /// Returns the password of the source's bind account.
    fn bind_password(&self, spec: &SourceSpec) -> Option<Zeroizing<String>> {
        let secret = self.auth.unseal(SourceSpec::SECRET_CONTEXT, &spec.bind_secret)?;
        String::from_utf8(secret).ok().map(Zeroizing::new)
    }

    /// Returns the source, configured to bind as the machine account with this password.
    fn with_machine_bind(
        &self,
        spec: &SourceSpec,
        machine: &Machine,
        password: &str,
    ) -> SourceSpec {
        SourceSpec {
            bind_name: machine.bind_name(),
            bind_secret: self.auth.seal(SourceSpec::SECRET_CONTEXT, password.as_bytes()),
            ..spec.clone()
        }
    }
}

/// Runs `work` in its own task so that it completes even if the caller disconnects. An interrupted
/// operation would leave the external directory and the cluster inconsistent.
async fn run_to_completion<T: Send + 'static>(
    work: impl Future<Output = Result<T, MembershipError>> + Send + 'static,
) -> Result<T, MembershipError> {
    let done = tokio::spawn(work).await;
    done.unwrap_or_else(|e| Err(MembershipError::WriteFailed(e.to_string())))
}

impl Authenticator {
    /// Decrypts the passwords with which a source's bind account can bind.
    pub fn bind_password(&self, source: &SourceSpec) -> Option<BindPassword> {
        bind_password(&self.inner.ctx, source)
    }
}
