//! Clients may talk to any node, and shall trust one authority and one certificate: what the directory has of both is brought
//! into this node's folder.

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

/// Follows the directory.
pub(super) struct Certificate {
    parts: Parts,
    folder: PathBuf,
    names: Vec<String>,
    told: Option<String>,
    /// What was there when the files were as they should be. Nothing is unsealed or read before one of it is another.
    seen: Option<Seen>,
}

/// What the directory has, sealed, and by what a change of the files shows.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Seen {
    sealed: [Option<Arc<Vec<u8>>>; 2],
    files: [Option<(u64, SystemTime)>; 3],
}

impl Certificate {
    pub(super) fn new(parts: Parts, folder: PathBuf) -> Self {
        Self { parts, folder, names: Vec::new(), told: None, seen: None }
    }

    /// Further names that the certificate should have.
    pub(super) fn names(&self) -> Vec<String> {
        self.names.clone()
    }

    /// Brings the files up to date; true if something has changed.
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
            // an empty one was taken back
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
        // without an authority there is something left to do
        self.seen = known.then_some(Seen { files, ..present });
        Ok(changed)
    }

    /// The authority that the first node made is the one of all.
    async fn publish(&self) -> Result<()> {
        let folder = self.folder.clone();
        let read = move || -> Result<KeyPair> {
            let text = |name: &str| fs::read_to_string(folder.join(name));
            Ok(KeyPair { certificate: text(CA)?, key: text(CA_KEY)?.into(), ..KeyPair::default() })
        };
        let Ok(own) = tokio::task::spawn_blocking(read).await? else {
            // a node with a certificate of its own from the start never made one
            return Ok(());
        };
        let actor = Actor::System("authority of the first node".into());
        Ok(self.parts.auth.put_secret(actor, CLIENT_AUTHORITY, &own.to_bytes()).await?)
    }
}

/// Size and time of change of the files that follow the directory.
fn marks(folder: &Path) -> [Option<(u64, SystemTime)>; 3] {
    [CA, SHARED.0, SHARED_SECOND.0].map(|name| {
        let file = fs::metadata(folder.join(name)).ok()?;
        Some((file.len(), file.modified().ok()?))
    })
}

/// Writes what is not there as it should be; true if something was.
fn bring(folder: &Path, authority: Option<&KeyPair>, given: Option<&KeyPair>) -> Result<bool> {
    let mut changed = false;
    if let Some(authority) = authority
        && !holds(&folder.join(CA), authority)
    {
        // signed by the former one; first, so that a crash leaves none that nobody trusts
        for (certificate, _) in [OWN, OWN_RSA] {
            let _ = fs::remove_file(folder.join(certificate));
        }
        write(folder, (CA, CA_KEY), authority)?;
        changed = true;
    }
    // the second first: the other one says that all is there
    let second = given.and_then(|given| given.second.as_deref());
    changed |= follow(folder, SHARED_SECOND, second)?;
    changed |= follow(folder, SHARED, given)?;
    Ok(changed)
}

/// True if the files were another pair, or should not be there.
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

/// The key first: the certificate says that both are there.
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
