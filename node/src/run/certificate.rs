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
    tls::{CA, CA_KEY, OWN, OWN_RSA, SHARED, SHARED_SECOND},
    write_file,
};
use posthouse_directory::{Actor, hosts, key};
use posthouse_http::{CLIENT_AUTHORITY, CLIENT_CERTIFICATE, KeyPair};
use posthouse_provisioning::Parts;

/// Keeps the certificate files in sync with the directory.
pub(super) struct Certificate {
    parts: Parts,
    folder: PathBuf,
    names: Vec<String>,
    told: Option<String>,
    /// The state after the last successful sync. Nothing is decrypted or read until this state
    /// changes.
    seen: Option<Seen>,
}

/// The encrypted secrets in the directory, and the size and modification time of the local files.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Seen {
    sealed: [Option<Arc<Vec<u8>>>; 2],
    files: [Option<(u64, SystemTime)>; 3],
}

impl Certificate {
    pub(super) fn new(parts: Parts, folder: PathBuf) -> Self {
        Self { parts, folder, names: Vec::new(), told: None, seen: None }
    }

    /// Returns the additional names that the certificate should cover.
    pub(super) fn names(&self) -> Vec<String> {
        self.names.clone()
    }

    /// Updates the files, and returns whether the files or the additional names changed.
    pub(super) async fn follow(&mut self) -> bool {
        let changed = match self.step().await {
            Ok(changed) => {
                self.told = None;
                changed
            }
            Err(error) => {
                let text = format!("{error:#}");
                if self.told.as_ref() != Some(&text) {
                    tracing::warn!(target: "warning", "the certificate does not follow the directory: {text}");
                    self.told = Some(text);
                }
                false
            }
        };
        let names = hosts(&self.parts.directory.text(key::TLS_NAMES)).unwrap_or_default();
        let renamed = names != self.names;
        self.names = names;
        changed || renamed
    }

    async fn step(&mut self) -> Result<bool> {
        let sealed =
            [CLIENT_AUTHORITY, CLIENT_CERTIFICATE].map(|name| self.parts.directory.secret(name));
        let present = Seen { sealed, files: marks(&self.folder) };
        if self.seen.as_ref() == Some(&present) {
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
        let (authority, certificate) =
            (read(CLIENT_AUTHORITY).transpose()?, read(CLIENT_CERTIFICATE).transpose()?);
        if authority.is_none() && self.parts.directory.group().leads() {
            self.publish().await?;
        }
        let (folder, known) = (self.folder.clone(), authority.is_some());
        let files = move || {
            let changed = bring(&folder, authority.as_ref(), certificate.as_ref())?;
            anyhow::Ok((changed, marks(&folder)))
        };
        let (changed, files) = tokio::task::spawn_blocking(files).await??;
        // As long as the directory has no CA, the next call must try again.
        self.seen = known.then_some(Seen { files, ..present });
        Ok(changed)
    }

    /// Publishes the CA that the first node created as the CA of all nodes.
    async fn publish(&self) -> Result<()> {
        let folder = self.folder.clone();
        let read = move || -> Result<KeyPair> {
            let text = |name: &str| fs::read_to_string(folder.join(name));
            Ok(KeyPair { certificate: text(CA)?, key: text(CA_KEY)?.into(), ..KeyPair::default() })
        };
        let Ok(own) = tokio::task::spawn_blocking(read).await? else {
            // A node that has had a custom certificate from the start never created a CA.
            return Ok(());
        };
        let actor = Actor::System("authority of the first node".into());
        Ok(self.parts.auth.put_secret(actor, CLIENT_AUTHORITY, &own.to_bytes()).await?)
    }
}

/// Returns the size and modification time of each synced file.
fn marks(folder: &Path) -> [Option<(u64, SystemTime)>; 3] {
    [CA, SHARED.0, SHARED_SECOND.0].map(|name| {
        let file = fs::metadata(folder.join(name)).ok()?;
        Some((file.len(), file.modified().ok()?))
    })
}

/// Writes the files that differ from the directory, and returns whether there were any.
fn bring(folder: &Path, authority: Option<&KeyPair>, given: Option<&KeyPair>) -> Result<bool> {
    let mut changed = false;
    if let Some(authority) = authority
        && !holds(&folder.join(CA), authority)
    {
        // These certificates were issued by the previous CA. They are removed first, so that a
        // crash cannot leave an untrusted certificate.
        for (certificate, _) in [OWN, OWN_RSA] {
            let _ = fs::remove_file(folder.join(certificate));
        }
        write(folder, (CA, CA_KEY), authority)?;
        changed = true;
    }
    // The second certificate is written first, because the primary one signals that the set is
    // complete.
    let second = given.and_then(|given| given.second.as_deref());
    changed |= follow(folder, SHARED_SECOND, second)?;
    changed |= follow(folder, SHARED, given)?;
    Ok(changed)
}

/// Writes or removes one certificate and its key, and returns whether anything changed.
fn follow(folder: &Path, files: (&str, &str), given: Option<&KeyPair>) -> Result<bool> {
    let certificate = folder.join(files.0);
    match given {
        Some(given) if !holds(&certificate, given) => write(folder, files, given)?,
        None if certificate.exists() => {
            fs::remove_file(&certificate)?;
            let _ = fs::remove_file(folder.join(files.1));
        }
        _ => return Ok(false),
    }
    Ok(true)
}

fn holds(path: &Path, pair: &KeyPair) -> bool {
    fs::read(path).is_ok_and(|text| text == pair.certificate.as_bytes())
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
    fn files_follow_what_the_directory_has() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        let has = |name: &str| fs::read_to_string(folder.join(name)).ok();
        fs::write(folder.join("cert.pem"), "by the former authority").unwrap();
        assert!(!bring(folder, None, None).unwrap());
        assert!(bring(folder, Some(&pair("a")), None).unwrap());
        assert_eq!((has(CA), has("cert.pem")), (Some("a certificate".into()), None));
        assert!(!bring(folder, Some(&pair("a")), None).unwrap());
        assert!(bring(folder, Some(&pair("a")), Some(&pair("b"))).unwrap());
        assert_eq!(has(SHARED.1), Some("b key".into()));
        assert!(bring(folder, Some(&pair("a")), None).unwrap());
        assert_eq!((has(SHARED.0), has(SHARED.1)), (None, None));
        let both = KeyPair { second: Some(Box::new(pair("d"))), ..pair("c") };
        assert!(bring(folder, None, Some(&both)).unwrap());
        assert!(!bring(folder, None, Some(&both)).unwrap());
        assert_eq!(has(SHARED_SECOND.1), Some("d key".into()));
        assert!(bring(folder, None, Some(&pair("c"))).unwrap());
        assert_eq!((has(SHARED.1), has(SHARED_SECOND.0)), (Some("c key".into()), None));
    }

    #[test]
    fn a_file_that_is_touched_changed_or_gone_is_looked_at_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(CA);
        let mut known = vec![marks(folder.path())];
        let write = |text: &str, time: u64| {
            fs::write(&path, text).unwrap();
            let time = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(time);
            fs::File::options().append(true).open(&path).unwrap().set_modified(time).unwrap();
        };
        for (text, time) in [("a", 1), ("a", 2), ("ab", 2)] {
            write(text, time);
            let now = marks(folder.path());
            assert_eq!(now, marks(folder.path()));
            assert!(!known.contains(&now), "{text} at {time}");
            known.push(now);
        }
        fs::remove_file(&path).unwrap();
        assert_eq!(marks(folder.path()), known[0]);
    }
}
