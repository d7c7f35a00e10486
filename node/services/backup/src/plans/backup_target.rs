//! The backup target of a plan: its secret, the connection to it, and the repository on it.

mod stored_secrets;

use std::sync::Arc;

use posthouse_remote_storage::{RemoteStorage, StorageLocation};
use uuid::Uuid;
use zeroize::Zeroizing;

use super::{BackupPlan, BackupPlans};
use crate::{
    BackupError, Repository, Result,
    repository::keys::{RepositoryKey, WrappedKey},
};

/// The vault contexts of the repository key and the target's secret.
const KEY_CONTEXT: &str = "backup key";
const SECRET_CONTEXT: &str = "backup place";

/// Opens the backup target at a location, given its secret.
pub(crate) type TargetOpener =
    Arc<dyn Fn(&StorageLocation, &str) -> Result<Arc<dyn RemoteStorage>> + Send + Sync>;
/// A repository with the location and the encrypted secret that were used to open it.
pub(super) type CachedRepository = (StorageLocation, Vec<u8>, Repository);

impl BackupPlans {
    /// Returns the encrypted secret for the target at `location`. `same` is the previous version of
    /// the plan, if it had the same location. Its secret is kept unless a new `secret` is given.
    pub(super) fn seal_secret(
        &self,
        secret: Option<&str>,
        location: &StorageLocation,
        same: Option<&BackupPlan>,
    ) -> Result<Vec<u8>> {
        Ok(match (secret, same) {
            (Some(secret), _) => self.auth.seal(SECRET_CONTEXT, secret.as_bytes()),
            (None, Some(same)) => same.secret.clone(),
            // A new location requires a new secret, so that the secret for one server is never sent
            // to another.
            (None, None) if location.needs_secret() => {
                return Err(BackupError::Invalid(
                    "secret",
                    "the backup destination requires a password or secret key".into(),
                ));
            }
            (None, None) => self.auth.seal(SECRET_CONTEXT, &[]),
        })
    }

    fn unseal(&self, context: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>> {
        let secret = self.auth.unseal(context, sealed).map(Zeroizing::new);
        secret.ok_or_else(|| {
            BackupError::storage(
                "the credentials of the backup job cannot be decrypted: create the job again",
            )
        })
    }

    fn key(&self, plan: &BackupPlan) -> Result<RepositoryKey> {
        RepositoryKey::from_bytes(&self.unseal(KEY_CONTEXT, &plan.key)?)
            .ok_or(BackupError::NewerFormat)
    }

    pub(super) fn open_target(
        &self,
        location: &StorageLocation,
        secret: &[u8],
    ) -> Result<Arc<dyn RemoteStorage>> {
        (self.opener)(location, &String::from_utf8_lossy(&self.unseal(SECRET_CONTEXT, secret)?))
    }

    /// Returns the repository of a plan without contacting its target.
    pub fn repository(&self, plan: Uuid) -> Result<Repository> {
        let plan = self.plan(plan)?;
        if let Some((location, secret, repository)) = self.repositories.lock().get(&plan.id)
            && (location, secret) == (&plan.location, &plan.secret)
        {
            return Ok(repository.clone());
        }
        let repository =
            Repository::new(self.open_target(&plan.location, &plan.secret)?, self.key(&plan)?);
        self.repositories.lock().insert(plan.id, (plan.location, plan.secret, repository.clone()));
        Ok(repository)
    }

    /// Ensures that the target holds the plan's key, wrapped with the passphrase. Returns the key
    /// in vault-encrypted and in wrapped form.
    pub(super) async fn prepare_repository(
        &self,
        target: Arc<dyn RemoteStorage>,
        previous: Option<&BackupPlan>,
        passphrase: Option<&str>,
    ) -> Result<(Vec<u8>, WrappedKey)> {
        let (repository, wrapped) = match (previous, passphrase) {
            (Some(previous), _) => {
                let repository = Repository::new(target, self.key(previous)?);
                let mut wrapped = repository.newest_key(&previous.wrapped).await?;
                if let Some(passphrase) = passphrase {
                    repository.check_owner(self.cluster_id()).await?;
                    wrapped = repository.key().wrap(passphrase, wrapped.generation() + 1).await?;
                }
                (repository, wrapped)
            }
            (None, Some(passphrase)) => match Repository::find(target.clone(), passphrase).await? {
                Some(found)
                    if self.all().iter().any(|plan| found.0.key().authenticates(&plan.wrapped)) =>
                {
                    return Err(BackupError::DifferentRepository);
                }
                Some(found) => found,
                None => Repository::create(target, passphrase).await?,
            },
            (None, None) => {
                return Err(BackupError::Invalid(
                    "passphrase",
                    "a backup job requires a passphrase".into(),
                ));
            }
        };
        match repository.check_owner(self.cluster_id()).await {
            Ok(()) => drop(repository.ensure_key_files(&wrapped).await?),
            // A repository that another cluster owns is accepted, because it can still be read. No
            // key files are written to it.
            Err(BackupError::OwnedByOtherCluster) => {}
            Err(error) => return Err(error),
        }
        Ok((self.auth.seal(KEY_CONTEXT, repository.key().bytes()), wrapped))
    }
}
