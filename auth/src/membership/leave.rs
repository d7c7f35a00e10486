//! Leaving a directory.

use posthouse_directory::{Actor, Change, DocumentSpace, SourceId, SourceSpec};
use posthouse_sources::join::{self, DirectoryCredentials, JoinTarget, KeytabWriter};

use super::{KEYTAB, Membership, MembershipError, run_to_completion};

impl Membership {
    /// Removes the machine account, its keys and the source, and returns notes for the
    /// administrator.
    ///
    /// Without `administrator`, the account remains in the external directory and a note says so.
    /// Mapped accounts are disabled and keep their mail. With `keep_source`, the source is disabled
    /// instead of removed, and its accounts are unchanged.
    ///
    /// # Errors
    /// See [`MembershipError`]. After an error, the cluster's state is unchanged.
    pub async fn leave(
        &self,
        actor: Actor,
        source: SourceId,
        administrator: Option<DirectoryCredentials>,
        keep_source: bool,
    ) -> Result<Vec<String>, MembershipError> {
        let this = self.clone();
        run_to_completion(async move {
            let lease = this.lease().await?;
            let left = this.leave_locked(actor, source, administrator, keep_source).await;
            drop(lease);
            left
        })
        .await
    }

    async fn leave_locked(
        &self,
        actor: Actor,
        source: SourceId,
        administrator: Option<DirectoryCredentials>,
        keep_source: bool,
    ) -> Result<Vec<String>, MembershipError> {
        let member = self.machine_account(source);
        let member =
            member.ok_or_else(|| MembershipError::NotJoined("this directory".to_owned()))?;
        let machine = member.machine;
        let spec = self.source(source);
        let mut notes = Vec::new();
        match (&spec, administrator) {
            (Some(spec), Some(administrator)) => {
                let target = JoinTarget::from_source(spec);
                if !join::remove_account(&target, &administrator, &machine.account).await? {
                    notes.push(format!(
                        "the machine account {} could not be deleted and was disabled instead",
                        machine.account
                    ));
                }
            }
            _ => notes.push(format!(
                "the machine account {} remains in the directory; delete it there",
                machine.dn
            )),
        }
        let mut writer = KeytabWriter::new(&machine.realm());
        writer.copy_other_realms(&self.auth.secret(KEYTAB).unwrap_or_default());
        let mut changes = vec![
            Change::PutDocument {
                space: DocumentSpace::MachineAccount,
                key: source.0.as_bytes().to_vec(),
                value: None,
            },
            self.keytab_change(&writer.finish()),
            Change::Audit(format!("left the Active Directory domain {}", machine.domain)),
        ];
        match spec {
            Some(spec) if keep_source => {
                let spec =
                    SourceSpec { enabled: false, bind_secret: Vec::new(), ..spec.as_ref().clone() };
                changes.push(Change::PutSource(Box::new(spec)));
            }
            Some(_) => changes.push(Change::RemoveSource(source)),
            None => {}
        }
        self.write(actor, changes).await?;
        tracing::info!(target: "security", domain = machine.domain, "left Active Directory domain");
        Ok(notes)
    }
}
