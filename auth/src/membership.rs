//! This cluster as a member of directories: joining by one form, changing the machine's password, following the cluster's host names,
//! leaving, and the check-up.
//!
//! What is known of each machine account is a document ([`Machine`]) beside its source; the keytab is made of it. An
//! administrator's password is used for one connection, zeroized, and neither stored nor logged.

mod checkup;
mod doctor;
mod error;
mod join;
mod lease;
mod leave;
mod realm;
mod rotate;
mod tend;
mod trust;
mod user;

use std::{collections::HashMap, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use posthouse_directory::{Actor, Change, Directory, SourceId, SourceSpec, SourceTls, Space};
use posthouse_sources::join::{Machine, MachineKey, Target};
use zeroize::Zeroizing;

pub use checkup::Trouble;
pub use doctor::{Finding, Verdict};
pub use error::MembershipError;
pub use join::{JoinReport, JoinRequest};
pub use rotate::RotateReport;

pub use crate::machine::Member;
use crate::{
    Authenticator, Service,
    machine::{PASSWORD_CONTEXT, members, password},
    prove::keytab::Keytab,
};

/// Name of the keytab among the directory's secrets, and context of its encryption.
pub(crate) const KEYTAB: &str = "keytab";

/// Services that a machine account has names for: all that clients ask tickets for, and `host`, which controllers expect.
pub fn services() -> Vec<&'static str> {
    let all = [Service::Imap, Service::Submission, Service::Pop3, Service::Ldap, Service::Http];
    all.into_iter().flat_map(Service::accepted_names).copied().chain(["host"]).collect()
}

/// The same, as it is remembered with an account.
fn service_list() -> Vec<String> {
    services().into_iter().map(str::to_owned).collect()
}

/// The machine accounts of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct Membership {
    auth: Authenticator,
    directory: Directory,
    pauses: Arc<Mutex<HashMap<SourceId, tend::Pause>>>,
}

impl Membership {
    /// What can be done with the directory and the vault of this node.
    pub fn new(auth: Authenticator, directory: Directory) -> Self {
        Self { auth, directory, pauses: Arc::default() }
    }

    /// All machine accounts.
    pub fn members(&self) -> Vec<Member> {
        members(&self.directory)
    }

    /// The machine account of a source.
    pub fn member(&self, source: SourceId) -> Option<Member> {
        self.members().into_iter().find(|member| member.source == source)
    }

    /// Host names that clients use: those given by an administrator first, then those of the nodes.
    pub fn hosts(&self, names: &[String]) -> Vec<String> {
        let nodes = self.directory.nodes();
        let nodes = nodes.iter().filter(|node| node.is_member()).map(|node| node.host.as_str());
        let mut hosts: Vec<String> = Vec::new();
        for host in names.iter().map(String::as_str).chain(nodes) {
            let host = host.trim().trim_end_matches('.').to_lowercase();
            if !host.is_empty() && !hosts.contains(&host) {
                hosts.push(host);
            }
        }
        hosts
    }

    fn source(&self, id: SourceId) -> Option<Arc<SourceSpec>> {
        self.directory.sources().into_iter().find(|spec| spec.id == id)
    }

    fn now(&self) -> posthouse_cluster::Timestamp {
        self.directory.environment().clock.now()
    }

    fn seal(&self, password: &str) -> String {
        STANDARD.encode(self.auth.seal(PASSWORD_CONTEXT, password.as_bytes()))
    }

    /// The key of a password that is set now.
    fn key(&self, kvno: u32, password: &str) -> MachineKey {
        MachineKey {
            kvno,
            secret: self.seal(password),
            made: self.now().0,
            removed_nodes: self.directory.removed_nodes().len(),
            ..MachineKey::default()
        }
    }

    fn open(&self, key: &MachineKey) -> Option<Zeroizing<String>> {
        password(&self.auth.inner.vault, key)
    }

    /// The keytab of this machine and of other realms. Takes some milliseconds for each password.
    async fn keytab_of(&self, machine: &Machine) -> Result<Zeroizing<Vec<u8>>, MembershipError> {
        let present = self.auth.secret(KEYTAB).unwrap_or_default();
        self.keytab_with(vec![machine.clone()], present).await
    }

    /// The keys of these machines, and what `present` has of other realms. A key that cannot be unsealed is an error: without it
    /// tickets would be refused.
    async fn keytab_with(
        &self,
        machines: Vec<Machine>,
        present: Zeroizing<Vec<u8>>,
    ) -> Result<Zeroizing<Vec<u8>>, MembershipError> {
        let this = self.clone();
        let made = tokio::task::spawn_blocking(move || {
            let mut file = present;
            for machine in machines {
                let made = machine.keytab(&services(), &file, |key| this.open(key));
                file = made.ok_or(MembershipError::NoPassword)?;
            }
            Ok(file)
        });
        made.await.map_err(|e| MembershipError::NotWritten(e.to_string()))?
    }

    /// Takes a keytab of an administrator into use on all nodes. Keys of the machine accounts stay: those of their realms in the file
    /// are passed over. Returns the entries of what is in use then.
    ///
    /// # Errors
    /// [`MembershipError::BadKeytab`], and what keeps it from being written.
    pub async fn put_keytab(
        &self,
        actor: Actor,
        file: &[u8],
    ) -> Result<Vec<String>, MembershipError> {
        let (this, file) = (self.clone(), Zeroizing::new(file.to_vec()));
        whole(async move {
            let given = Keytab::parse_with(&file, true).map_err(MembershipError::BadKeytab)?;
            let lease = this.lease().await?;
            let machines: Vec<Machine> = this.members().into_iter().map(|m| m.machine).collect();
            let ours = |realm: &str| machines.iter().any(|m| m.realm().eq_ignore_ascii_case(realm));
            if !given.entries.is_empty() && given.entries.iter().all(|entry| ours(&entry.realm)) {
                let text = "all its keys are of realms whose keys this cluster makes itself";
                return Err(MembershipError::BadKeytab(text.to_owned()));
            }
            let merged = match machines.is_empty() {
                true => file,
                false => this.keytab_with(machines, file).await?,
            };
            let put = this.auth.put_keytab(actor, &merged).await;
            drop(lease);
            let entries = put.map_err(MembershipError::BadKeytab)?;
            // keys that do not fit are on the start page before somebody's ticket is refused
            let check = this.clone();
            tokio::spawn(async move { check.doctor().await });
            Ok(entries)
        })
        .await
    }

    /// Keeps a machine and its keytab, together with other changes: all or nothing.
    async fn keep(
        &self,
        actor: Actor,
        source: SourceId,
        machine: &Machine,
        mut others: Vec<Change>,
    ) -> Result<(), MembershipError> {
        let keytab = self.keytab_of(machine).await?;
        let value = serde_json::to_string(machine)
            .map_err(|e| MembershipError::NotWritten(e.to_string()))?;
        others.push(Change::PutDocument {
            space: Space::Machine,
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
        written.map_err(|e| MembershipError::NotWritten(e.to_string()))?;
        self.auth.inner.follow_keytab().await;
        Ok(())
    }

    /// The password of the account that a source is read with.
    fn reading_password(&self, spec: &SourceSpec) -> Option<Zeroizing<String>> {
        let secret = self.auth.unseal(SourceSpec::SECRET_CONTEXT, &spec.bind_secret)?;
        String::from_utf8(secret).ok().map(Zeroizing::new)
    }

    /// The source as it binds with this password.
    fn bound(&self, spec: &SourceSpec, machine: &Machine, password: &str) -> SourceSpec {
        SourceSpec {
            bind_name: machine.bind_name(),
            bind_secret: self.auth.seal(SourceSpec::SECRET_CONTEXT, password.as_bytes()),
            ..spec.clone()
        }
    }
}

/// Goes on to the end when who asked hangs up: half of it would leave the directory and this cluster at odds.
async fn whole<T: Send + 'static>(
    work: impl Future<Output = Result<T, MembershipError>> + Send + 'static,
) -> Result<T, MembershipError> {
    let done = tokio::spawn(work).await;
    done.unwrap_or_else(|e| Err(MembershipError::NotWritten(e.to_string())))
}

/// A target with nothing but a name: controllers are found by DNS.
pub fn target(domain: &str) -> Target {
    Target {
        domain: domain.trim().trim_end_matches('.').to_lowercase(),
        controllers: Vec::new(),
        tls: SourceTls::Ldaps,
        ca: String::new(),
    }
}
