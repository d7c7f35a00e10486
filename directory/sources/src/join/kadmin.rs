//! Creates service keys in a realm without machine accounts, such as that of Open Directory, by
//! running `kadmin` with an administrator's credentials. MIT Kerberos and Heimdal each have their
//! own administration protocol, and the appliance includes both programs.

mod heimdal;
mod mit;
mod program;

use std::path::Path;

use posthouse_directory::{SourceKind, SourceSpec};
use zeroize::Zeroizing;

use self::program::Kadmin;
use super::{DirectoryCredentials, JoinError, KeytabWriter};
use crate::locate;

/// Newly created keys. They have replaced any previous keys on the KDC.
pub struct CreatedKeys {
    pub keytab: Zeroizing<Vec<u8>>,
    /// The error that prevented the remaining keys from being created.
    pub partial_error: Option<JoinError>,
}

#[derive(Clone, Copy)]
enum Protocol {
    Heimdal,
    Mit,
}

impl Protocol {
    async fn existing(
        self,
        kadmin: &Kadmin<'_>,
        principals: &[String],
    ) -> Result<Vec<String>, JoinError> {
        match self {
            Self::Heimdal => heimdal::existing(kadmin, principals).await,
            Self::Mit => mit::existing(kadmin, principals).await,
        }
    }
}

/// Creates new keys for these principals, such as `imap/mail.example.test`. A principal that
/// already has keys is an error unless `replace` is set. The keys are written briefly to
/// `directory`, which only this node may read.
///
/// # Errors
/// Returns [`JoinError::KeysExist`], [`JoinError::WrongPassword`], [`JoinError::NoKeys`] with the
/// KDC's message, or an error if no server is found. In these cases no key was created.
pub async fn create_keys(
    source: &SourceSpec,
    realm: &str,
    credentials: &DirectoryCredentials,
    principals: &[String],
    replace: bool,
    directory: &Path,
) -> Result<CreatedKeys, JoinError> {
    let controllers = locate::controllers(source).await?;
    let hosts: Vec<String> = controllers.into_iter().map(|one| one.host).collect();
    let kadmin = Kadmin::prepare(directory, realm, &hosts, credentials)?;
    let (protocol, existing) = find_protocol(&kadmin, source.kind, principals).await?;
    if !replace && !existing.is_empty() {
        return Err(JoinError::KeysExist(existing));
    }
    let mut keytab = KeytabWriter::new(realm);
    let result = match protocol {
        Protocol::Heimdal => heimdal::create_keys(&kadmin, principals, &mut keytab).await,
        Protocol::Mit => mit::create_keys(&kadmin, principals, &mut keytab).await,
    };
    created_keys(keytab.finish(), result)
}

/// Returns the protocol in which the server responds, and those of the principals that exist.
async fn find_protocol(
    kadmin: &Kadmin<'_>,
    kind: SourceKind,
    principals: &[String],
) -> Result<(Protocol, Vec<String>), JoinError> {
    // Open Directory has used Heimdal since macOS 10.7.
    let (usual, other) = match kind {
        SourceKind::OpenDirectory => (Protocol::Heimdal, Protocol::Mit),
        _ => (Protocol::Mit, Protocol::Heimdal),
    };
    let first = match usual.existing(kadmin, principals).await {
        Err(error) if !is_refusal(&error) => error,
        outcome => return Ok((usual, outcome?)),
    };
    match other.existing(kadmin, principals).await {
        Err(error) if !is_refusal(&error) => Err(first),
        outcome => Ok((other, outcome?)),
    }
}

/// Returns whether the server has understood the request and refused this administrator.
fn is_refusal(error: &JoinError) -> bool {
    match error {
        JoinError::NoKeys(text) => text.contains(program::NO_PRIVILEGE),
        _ => true,
    }
}

/// Keys from before a failure have already replaced the previous ones, so they must be returned.
fn created_keys(
    keytab: Zeroizing<Vec<u8>>,
    result: Result<(), JoinError>,
) -> Result<CreatedKeys, JoinError> {
    if keytab.len() > KeytabWriter::HEADER_LEN {
        return Ok(CreatedKeys { keytab, partial_error: result.err() });
    }
    result.and(Err(JoinError::NoKeys("kadmin wrote no keytab".to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_created_before_a_failure_are_returned() {
        let failure = || Err(JoinError::NoKeys("The KDC is gone".to_owned()));
        let keytab = |bytes: &[u8]| Zeroizing::new(bytes.to_vec());
        let partial = created_keys(keytab(b"\x05\x02keys"), failure()).unwrap();
        assert_eq!(*partial.keytab, b"\x05\x02keys");
        assert!(partial.partial_error.unwrap().to_string().contains("KDC is gone"));
        for (result, expected) in [(failure(), "KDC is gone"), (Ok(()), "wrote no keytab")] {
            let error = created_keys(keytab(b"\x05\x02"), result).err().unwrap();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
