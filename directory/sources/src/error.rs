//! Errors from reading a source, with their remedies.

use futures_util::FutureExt;

use crate::{flaw::Flaw, options::BadOptions};

/// An error from reading a source. The message states the cause, and [`SourceError::remedy`] says
/// what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// No servers are configured, and DNS lists none.
    #[error("no domain controllers of {domain} were found: {cause}")]
    NoControllers { domain: String, cause: String },
    /// A server's host name does not resolve.
    #[error("the host {host} was not found: {cause}")]
    HostNotFound { host: String, cause: String },
    /// A server does not respond.
    #[error("{host} does not answer: {cause}")]
    Unreachable { host: String, cause: String },
    /// The server's certificate was rejected.
    #[error("the certificate of {host} {flaw}")]
    Certificate { host: String, flaw: Flaw },
    /// TLS failed for a reason other than the certificate.
    #[error("no TLS with {host}: {cause}")]
    Tls { host: String, cause: String },
    /// The configured CA is not a PEM certificate.
    #[error("the certificate authority of the source is not a PEM certificate")]
    BadAuthority,
    /// The name or password of the bind account is wrong.
    #[error("the directory refuses the name or the password of the account for reading")]
    WrongPassword,
    /// The bind account is not allowed to log in.
    #[error("the directory does not let the account for reading sign on: {0}")]
    AccountRefused(String),
    /// The password of the source cannot be decrypted on this node.
    #[error("the stored password of the source cannot be decrypted")]
    NoPassword,
    /// The search base does not exist in the directory.
    #[error("the search base {0} does not exist in the directory")]
    NoSuchBase(String),
    /// The filter is not an LDAP filter (RFC 4515).
    #[error("{0:?} is not an LDAP filter")]
    BadFilter(String),
    /// The response ended before it was complete.
    #[error("the answer of {host} broke off: {cause}")]
    Interrupted { host: String, cause: String },
    /// The server returned an error result.
    #[error("{host} refuses to answer: {text} (result {code})")]
    Refused {
        host: String,
        /// The LDAP result code (RFC 4511 §4.1.9).
        code: u32,
        /// The diagnostic message.
        text: String,
    },
    /// The response is malformed, or unexpected for this kind of directory.
    #[error("{host} does not answer like a directory of this kind: {cause}")]
    Garbled { host: String, cause: String },
    /// The source was read, but the result could not be written to the cluster's directory.
    #[error("what was read could not be written: {0}")]
    NotWritten(String),
    /// The bind account reached the server's size limit.
    #[error(
        "{host} does not give all entries to the account for reading: its size limit is reached"
    )]
    SizeLimit { host: String },
    /// The bind account reached the server's limit on entries examined.
    #[error(
        "{host} breaks the search of the account for reading off: an administrative limit is reached"
    )]
    AdminLimit { host: String },
    /// The search base is on another server.
    #[error("{host} does not have {base}: it refers to {to}")]
    Referred {
        host: String,
        base: String,
        /// The referral URLs.
        to: String,
    },
    /// The source's mapping is invalid.
    #[error(transparent)]
    BadMapping(#[from] BadOptions),
    /// The response exceeds a limit of this crate.
    #[error("the directory has more than {0}")]
    TooLarge(String),
}

impl SourceError {
    /// Returns advice for the administrator.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::NoControllers { .. } => {
                "Check the name of the directory's domain and that this node asks a DNS server that knows it, or list the controllers."
            }
            Self::HostNotFound { .. } => {
                "Check the spelling of the controller and the DNS server of this node."
            }
            Self::Unreachable { .. } => {
                "Check that the controller runs and that no firewall blocks port 636 (LDAPS) or 389 (StartTLS)."
            }
            Self::Certificate { flaw, .. } => flaw.remedy(),
            Self::Tls { .. } => {
                "Check that the controller offers TLS 1.2 or 1.3 on this port: it needs a certificate for LDAPS and StartTLS."
            }
            Self::BadAuthority => "Paste the whole text from BEGIN CERTIFICATE to END CERTIFICATE.",
            Self::WrongPassword => {
                "Check both; the name may be written user@domain, DOMAIN\\user or as a distinguished name."
            }
            Self::AccountRefused(_) => "Mend the account in the directory, or use another one.",
            Self::NoPassword => "Enter the password of the account for reading again.",
            Self::NoSuchBase(_) => {
                "Check the distinguished name, or leave the base empty for the whole domain."
            }
            Self::BadFilter(_) => "Write the filter as in (department=Sales), brackets in pairs.",
            Self::Interrupted { .. } => {
                "Nothing to do if it is rare: nobody was removed, and it is tried again."
            }
            Self::Refused { .. } => {
                "See the controller's log; the account for reading may lack the right to read."
            }
            Self::Garbled { .. } => "Check that host and port are those of a domain controller.",
            Self::NotWritten(_) => {
                "It is tried again; see the state of the domain group and the disk."
            }
            Self::SizeLimit { .. } => {
                "Lift the limit for this account: 389-ds by its attributes `nsSizeLimit: -1` and `nsLookThroughLimit: -1`, OpenLDAP by `limits dn.exact=\"…\" size=unlimited`; or map parts by bases and filters."
            }
            Self::AdminLimit { .. } => {
                "Lift the limit for this account: 389-ds looks at 5,000 entries for one search unless the account has `nsLookThroughLimit: -1` (and `nsSizeLimit: -1`); OpenLDAP has `limits dn.exact=\"…\" size=unlimited size.unchecked=unlimited`."
            }
            Self::Referred { .. } => {
                "Correct the base; if it is a domain or a directory of its own, add that as a source."
            }
            Self::BadMapping(_) => "Correct the mapping of the source.",
            Self::TooLarge(_) => "Map a part of the directory by a base or a filter.",
        }
    }

    /// Returns whether trying another server may help.
    pub(crate) fn another_may_help(&self) -> bool {
        match self {
            Self::HostNotFound { .. }
            | Self::Unreachable { .. }
            | Self::Certificate { .. }
            | Self::Tls { .. }
            | Self::Interrupted { .. }
            | Self::Refused { .. }
            | Self::Garbled { .. } => true,
            // Trying a wrong password on every server would lock the account.
            Self::WrongPassword | Self::AccountRefused(_) => false,
            Self::NoControllers { .. }
            | Self::BadAuthority
            | Self::NoPassword
            | Self::NoSuchBase(_)
            | Self::BadFilter(_)
            | Self::NotWritten(_)
            | Self::SizeLimit { .. }
            | Self::AdminLimit { .. }
            | Self::Referred { .. }
            | Self::BadMapping(_)
            | Self::TooLarge(_) => false,
        }
    }

    /// Returns the cause followed by the remedy.
    pub fn explain(&self) -> String {
        format!("{self}. {}", self.remedy())
    }
}

/// The maximum length of a server message that is passed on.
const MAX_SAID: usize = 300;

/// Truncates a server's message and replaces its control characters, so that it fits on one line.
pub(crate) fn short(text: &str) -> String {
    let line = text.trim().chars().map(|c| if c.is_control() { ' ' } else { c });
    line.take(MAX_SAID).collect()
}

/// Runs an LDAP operation and converts a panic into an error. The LDAP library panics on some
/// malformed responses, which must fail only this operation.
pub(crate) async fn guarded<T>(
    host: &str,
    reading: impl Future<Output = Result<T, SourceError>>,
) -> Result<T, SourceError> {
    std::panic::AssertUnwindSafe(reading).catch_unwind().await.unwrap_or_else(|_| {
        Err(SourceError::Garbled { host: host.to_owned(), cause: "it breaks the protocol".into() })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_controller_says_is_one_short_line() {
        let said = short(&format!(" a\r\n{}", "ü".repeat(1 << 20)));
        assert_eq!(said.chars().count(), MAX_SAID);
        assert!(said.starts_with("a  ü") && !said.contains(char::is_control));
    }

    #[tokio::test]
    async fn a_panic_in_a_reading_becomes_its_error() {
        let reading = async { Vec::<Result<u8, SourceError>>::new().remove(0) };
        let error = guarded("dc1", reading).await.unwrap_err();
        assert!(matches!(error, SourceError::Garbled { .. }), "{error}");
        assert_eq!(guarded("dc1", async { Ok(1) }).await, Ok(1));
    }
}
