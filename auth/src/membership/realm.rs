//! Service keys in a realm without machine accounts, such as Open Directory. The realm's
//! administrator creates them, and they are used like an uploaded keytab.

use posthouse_directory::{Actor, SourceId, SourceKind};
use posthouse_sources::{
    SourceOptions,
    join::{self, DirectoryCredentials, JoinError, KeytabWriter, MAX_HOSTS},
};

use super::{KEYTAB, Membership, MembershipError, run_to_completion, services};
use crate::verify::keytab::{Keytab, KeytabEntry};

impl Membership {
    /// Creates and activates the missing service keys for all hosts, using a realm administrator's
    /// credentials. Returns the keytab entries then in use.
    ///
    /// With `replace`, every service principal gets new keys, even if another system holds its
    /// keys, and tickets for the old keys are rejected. Unrelated keys are kept. In Active
    /// Directory, `administrator` is the account that owns the SPNs, and the keys are derived from
    /// that account's password.
    ///
    /// # Errors
    /// See [`MembershipError`]. Keys that were created before the error are in use.
    pub async fn create_service_keys(
        &self,
        actor: Actor,
        source: SourceId,
        administrator: DirectoryCredentials,
        names: Vec<String>,
        replace: bool,
    ) -> Result<Vec<String>, MembershipError> {
        let this = self.clone();
        run_to_completion(async move {
            let lease = this.lease().await?;
            let made = this
                .create_service_keys_locked(actor, source, &administrator, &names, replace)
                .await;
            drop(lease);
            made
        })
        .await
    }

    async fn create_service_keys_locked(
        &self,
        actor: Actor,
        source: SourceId,
        administrator: &DirectoryCredentials,
        names: &[String],
        replace: bool,
    ) -> Result<Vec<String>, MembershipError> {
        let no_keys = |text: &str| JoinError::NoKeys(text.to_owned());
        let spec =
            self.source(source).ok_or_else(|| no_keys("there is no such directory connection"))?;
        if spec.kind == SourceKind::ActiveDirectory {
            return self.derive_service_account_keys(actor, &spec, administrator).await;
        }
        let options = SourceOptions::load(&self.directory, source).unwrap_or_default();
        let realm = options.realm_for(&spec.directory_domain);
        let is_for = |entry: &KeytabEntry, name: &str| {
            entry.realm == realm && entry.name.join("/").eq_ignore_ascii_case(name)
        };
        let current = self.auth.secret(KEYTAB).unwrap_or_default();
        let existing = Keytab::parse_with(&current, true).map(|keytab| keytab.entries);
        let existing = existing.unwrap_or_default();
        let hosts = self.hosts(names);
        if hosts.len() > MAX_HOSTS {
            return Err(MembershipError::TooManyHosts(MAX_HOSTS));
        }
        let mut wanted = join::service_principals(&hosts, &services());
        wanted.retain(|name| replace || !existing.iter().any(|entry| is_for(entry, name)));
        if wanted.is_empty() {
            return Ok(self.auth.keytab());
        }
        let folder = &self.auth.inner.options.folder;
        let made =
            join::create_keys(&spec, &realm, administrator, &wanted, replace, folder).await?;
        let entries = Keytab::parse(&made.keytab).map_err(MembershipError::BadKeytab)?.entries;
        let is_created = |name: &String| entries.iter().any(|entry| is_for(entry, name));
        let missing = wanted.iter().find(|name| !is_created(name));
        let mut writer = KeytabWriter::new(&realm);
        writer.copy_except(&current, |name| entries.iter().any(|entry| is_for(entry, name)));
        let mut merged = writer.finish();
        merged.extend_from_slice(made.keytab.get(KeytabWriter::HEADER_LEN..).unwrap_or_default());
        tracing::info!(target: "security", realm, by = ?administrator.user, keys = entries.len(),
            "service keys created with realm administrator credentials");
        let used =
            self.auth.put_keytab(actor, &merged).await.map_err(MembershipError::BadKeytab)?;
        match (made.partial_error, missing) {
            (Some(error), _) => Err(error.into()),
            (None, Some(name)) => Err(no_keys(&format!("the key for {name} is missing")).into()),
            (None, None) => Ok(used),
        }
    }
}
