//! Copies the cluster-wide CA and server certificate from the directory to this node's files.
//! Clients may connect to any node and should have to trust only one CA and one certificate.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::SystemTime,
};

use anyhow::{Context, Result};
use posthouse_datadir::{
    tls::{CA, CA_KEY, NODE_CERT, NODE_CERT_RSA, SHARED, SHARED_SECOND},
    write_file,
};
use posthouse_directory::Actor;
use posthouse_jobs::NodeState;
use time::OffsetDateTime;

use crate::{INTERNAL_CA_SECRET, KeyPair, SERVER_CERTIFICATE_SECRET, files::ca};

/// Keeps the certificate files in sync with the directory.
pub struct CertificateSync {
    parts: NodeState,
    folder: PathBuf,
    names: Vec<String>,
    last_error: Option<String>,
    /// The state after the last successful sync. Nothing is decrypted or read until this state
    /// changes.
    synced: Option<SyncState>,
    /// The encrypted server certificate for which the files were last written. Each reset changes it,
    /// because encryption is randomised.
    applied_certificate: Option<Arc<Vec<u8>>>,
}

/// The encrypted secrets in the directory, and the size and modification time of the local files.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SyncState {
    sealed: [Option<Arc<Vec<u8>>>; 2],
    files: [Option<(u64, SystemTime)>; 3],
    /// The current day if this node is to renew the CA, so that it checks the CA daily.
    renewal_day: Option<u64>,
}

impl CertificateSync {
    pub fn new(parts: NodeState, folder: PathBuf) -> Self {
        let applied_certificate = parts.directory.secret(SERVER_CERTIFICATE_SECRET);
        Self {
            parts,
            folder,
            names: Vec::new(),
            last_error: None,
            synced: None,
            applied_certificate,
        }
    }

    /// Returns the additional names that the certificate should cover.
    pub fn names(&self) -> Vec<String> {
        self.names.clone()
    }

    /// Updates the files, and returns whether the files or the additional names changed.
    pub async fn sync(&mut self) -> bool {
        let changed = match self.try_sync().await {
            Ok(changed) => {
                self.last_error = None;
                changed
            }
            Err(error) => {
                let text = format!("{error:#}");
                if self.last_error.as_ref() != Some(&text) {
                    tracing::warn!(target: "warning",
                        "cannot synchronise the TLS certificate with the configuration database: \
                         {text}");
                    self.last_error = Some(text);
                }
                false
            }
        };
        let names = self.parts.directory.shared_certificate_names();
        let renamed = names != self.names;
        self.names = names;
        changed || renamed
    }

    async fn try_sync(&mut self) -> Result<bool> {
        let sealed = [INTERNAL_CA_SECRET, SERVER_CERTIFICATE_SECRET]
            .map(|name| self.parts.directory.secret(name));
        let status = self.parts.directory.clock_status();
        let may_renew = self.parts.directory.group().leads() && !status.is_paused();
        let renewal_day = may_renew.then(|| status.clock.seconds() / 86_400);
        let current = SyncState { sealed, files: file_stamps(&self.folder), renewal_day };
        if self.synced.as_ref() == Some(&current) {
            return Ok(false);
        }
        let auth = &self.parts.auth;
        let read = |name: &str| {
            // An empty secret means that it was removed.
            let secret = auth.secret(name).filter(|bytes| !bytes.is_empty());
            secret.map(|bytes| {
                KeyPair::from_bytes(&bytes).with_context(|| format!("{name} is damaged"))
            })
        };
        let (ca, certificate) =
            (read(INTERNAL_CA_SECRET).transpose()?, read(SERVER_CERTIFICATE_SECRET).transpose()?);
        if ca.is_none() && self.parts.directory.group().leads() {
            self.publish_ca().await?;
        }
        if let Some(ca) = ca.as_ref().filter(|_| may_renew)
            && let Err(error) = self.renew_ca(ca).await
        {
            tracing::warn!(target: "warning", "cannot renew the built-in CA: {error:#}");
        }
        let [_, sealed_certificate] = current.sealed.clone();
        let was_reset = certificate.is_none() && sealed_certificate != self.applied_certificate;
        let (folder, has_ca) = (self.folder.clone(), ca.is_some());
        let files = move || {
            let changed = write_files(&folder, ca.as_ref(), certificate.as_ref())?;
            if was_reset {
                remove_issued_certificates(&folder);
            }
            anyhow::Ok((changed || was_reset, file_stamps(&folder)))
        };
        let (changed, files) = tokio::task::spawn_blocking(files).await??;
        self.applied_certificate = sealed_certificate;
        // As long as the directory has no CA, the next call must try again.
        self.synced = has_ca.then_some(SyncState { files, ..current });
        Ok(changed)
    }

    /// Stores a renewed CA in the directory if one is due. The next sync writes it to the files.
    async fn renew_ca(&self, current: &KeyPair) -> Result<()> {
        let Some(renewed) = ca::renew_if_due(current, OffsetDateTime::now_utc())? else {
            return Ok(());
        };
        let actor = Actor::System("renewal of the built-in CA".into());
        Ok(self.parts.auth.put_secret(actor, INTERNAL_CA_SECRET, &renewed.to_bytes()).await?)
    }

    /// Publishes the CA that the first node created as the CA of all nodes.
    async fn publish_ca(&self) -> Result<()> {
        let folder = self.folder.clone();
        let read = move || -> Result<KeyPair> {
            let text = |name: &str| fs::read_to_string(folder.join(name));
            Ok(KeyPair { certificate: text(CA)?, key: text(CA_KEY)?.into(), ..KeyPair::default() })
        };
        let Ok(own) = tokio::task::spawn_blocking(read).await? else {
            // There is no CA to publish. A node that has had a custom certificate from the start
            // never created one.
            return Ok(());
        };
        let actor = Actor::System("CA of the first node".into());
        Ok(self.parts.auth.put_secret(actor, INTERNAL_CA_SECRET, &own.to_bytes()).await?)
    }
}

/// Returns the size and modification time of each synced file.
fn file_stamps(folder: &Path) -> [Option<(u64, SystemTime)>; 3] {
    [CA, SHARED.0, SHARED_SECOND.0].map(|name| {
        let file = fs::metadata(folder.join(name)).ok()?;
        Some((file.len(), file.modified().ok()?))
    })
}

/// Writes the files that differ from the directory, and returns whether there were any.
fn write_files(folder: &Path, ca: Option<&KeyPair>, shared: Option<&KeyPair>) -> Result<bool> {
    let mut changed = false;
    if let Some(ca) = ca
        && !file_matches(&folder.join(CA), ca)?
    {
        // These certificates were issued by the previous CA. They are removed first, so that a
        // crash cannot leave an untrusted certificate.
        remove_issued_certificates(folder);
        write(folder, (CA, CA_KEY), ca)?;
        changed = true;
    }
    // The optional second certificate is written before the primary one, because the primary
    // certificate signals that all files are in place.
    let second = shared.and_then(|shared| shared.second.as_deref());
    changed |= sync_pair(folder, SHARED_SECOND, second)?;
    changed |= sync_pair(folder, SHARED, shared)?;
    Ok(changed)
}

/// Removes this node's certificates from the built-in CA, so that the next reload issues new ones.
fn remove_issued_certificates(folder: &Path) {
    for (certificate, _) in [NODE_CERT, NODE_CERT_RSA] {
        let _ = fs::remove_file(folder.join(certificate));
    }
}

/// Writes or removes one certificate and its key, and returns whether anything changed.
fn sync_pair(folder: &Path, files: (&str, &str), shared: Option<&KeyPair>) -> Result<bool> {
    let certificate = folder.join(files.0);
    match shared {
        Some(shared) if !file_matches(&certificate, shared)? => write(folder, files, shared)?,
        None if certificate.exists() => {
            fs::remove_file(&certificate)?;
            let _ = fs::remove_file(folder.join(files.1));
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// A file that cannot be read is not a missing one, and must not be replaced.
fn file_matches(path: &Path, pair: &KeyPair) -> Result<bool> {
    match fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(false),
        text => {
            let text = text.with_context(|| format!("{} cannot be read", path.display()))?;
            Ok(text == pair.certificate.as_bytes())
        }
    }
}

/// Writes the key before the certificate, because the certificate signals that both files are
/// present.
fn write(folder: &Path, (certificate, key): (&str, &str), pair: &KeyPair) -> Result<()> {
    let _ = fs::remove_file(folder.join(certificate));
    write_file(&folder.join(key), pair.key.as_bytes(), true)?;
    write_file(&folder.join(certificate), pair.certificate.as_bytes(), false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(text: &str) -> KeyPair {
        let (certificate, key) = (format!("{text} certificate"), format!("{text} key").into());
        KeyPair { certificate, key, ..KeyPair::default() }
    }

    #[test]
    fn files_are_synced_with_the_directory() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let has = |name: &str| fs::read_to_string(folder.join(name)).ok();
        fs::write(folder.join("cert.pem"), "by the former authority").unwrap();
        assert!(!write_files(folder, None, None).unwrap());
        assert!(write_files(folder, Some(&pair("a")), None).unwrap());
        assert_eq!((has(CA), has("cert.pem")), (Some("a certificate".into()), None));
        assert!(!write_files(folder, Some(&pair("a")), None).unwrap());
        assert!(write_files(folder, Some(&pair("a")), Some(&pair("b"))).unwrap());
        assert_eq!(has(SHARED.1), Some("b key".into()));
        assert!(write_files(folder, Some(&pair("a")), None).unwrap());
        assert_eq!((has(SHARED.0), has(SHARED.1)), (None, None));
        let both = KeyPair { second: Some(Box::new(pair("d"))), ..pair("c") };
        assert!(write_files(folder, None, Some(&both)).unwrap());
        assert!(!write_files(folder, None, Some(&both)).unwrap());
        assert_eq!(has(SHARED_SECOND.1), Some("d key".into()));
        assert!(write_files(folder, None, Some(&pair("c"))).unwrap());
        assert_eq!((has(SHARED.1), has(SHARED_SECOND.0)), (Some("c key".into()), None));
    }

    #[test]
    fn file_stamps_detect_touch_change_and_removal() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(CA);
        let mut known = vec![file_stamps(folder.path())];
        let write = |text: &str, time: u64| {
            fs::write(&path, text).unwrap();
            let time = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(time);
            fs::File::options().append(true).open(&path).unwrap().set_modified(time).unwrap();
        };
        for (text, time) in [("a", 1), ("a", 2), ("ab", 2)] {
            write(text, time);
            let now = file_stamps(folder.path());
            assert_eq!(now, file_stamps(folder.path()));
            assert!(!known.contains(&now), "{text} at {time}");
            known.push(now);
        }
        fs::remove_file(&path).unwrap();
        assert_eq!(file_stamps(folder.path()), known[0]);
    }
}
