//! Errors from reading a source, with their remedies.

use futures_util::FutureExt;
use posthouse_net::egress::OnStandby;

use crate::{cert_error::ServerCertError, options::OptionsError, result_codes::SignInRefusal};

/// An error from reading a source. The message states the cause, and [`SourceError::remedy`] says
/// what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    #[error(transparent)]
    OnStandby(#[from] OnStandby),
    /// No servers are configured, and DNS lists none.
    #[error("no domain controllers of {domain} were found: {cause}")]
    NoControllers { domain: String, cause: String },
    /// A server's host name does not resolve.
    #[error("the host {host} was not found: {cause}")]
    HostNotFound { host: String, cause: String },
    /// A server does not respond.
    #[error("{host} is not responding: {cause}")]
    Unreachable { host: String, cause: String },
    /// The server's certificate was rejected.
    #[error("the certificate of {host} {reason}")]
    Certificate { host: String, reason: ServerCertError },
    /// TLS failed for a reason other than the certificate.
    #[error("cannot establish TLS with {host}: {cause}")]
    Tls { host: String, cause: String },
    /// The KDC issued no ticket for the server, or the server did not accept it.
    #[error("cannot sign in to {host} with Kerberos: {cause}")]
    Kerberos { host: String, cause: String },
    /// The bind name is a DN or has another domain's NetBIOS name, so its realm is unknown.
    #[error("Kerberos cannot sign in to this domain with the name {0}")]
    NoPrincipal(String),
    /// A change was to be made, and no writable server was found.
    #[error("{host} is a read-only domain controller, and no writable one was found")]
    ReadOnly { host: String },
    /// The configured CA is not a PEM certificate.
    #[error("the CA certificate of the directory connection is not a PEM certificate")]
    InvalidCa,
    /// The name or password of the bind account is wrong.
    #[error("the directory rejected the name or password of the bind account")]
    WrongPassword,
    /// The bind account is not allowed to log in.
    #[error("the directory does not allow the bind account to sign in: {0}")]
    AccountRefused(SignInRefusal),
    /// The password of the source cannot be decrypted on this node.
    #[error("the stored password of the bind account cannot be decrypted")]
    NoPassword,
    /// The search base does not exist in the directory.
    #[error("the search base {0} does not exist in the directory")]
    NoSuchBase(String),
    /// The filter is not an LDAP filter (RFC 4515).
    #[error("{0:?} is not an LDAP filter")]
    BadFilter(String),
    /// The response ended before it was complete.
    #[error("the response from {host} was interrupted: {cause}")]
    Interrupted { host: String, cause: String },
    /// The server returned an error result.
    #[error("{host} rejected the request: {text} (result {code})")]
    Refused {
        host: String,
        /// The LDAP result code (RFC 4511 §4.1.9).
        code: u32,
        /// The diagnostic message.
        text: String,
    },
    /// The response is malformed, or unexpected for this kind of directory.
    #[error("{host} sent a response that is invalid for this type of directory: {cause}")]
    InvalidResponse { host: String, cause: String },
    /// The source was read, but the result could not be written to the cluster's directory.
    #[error("cannot save the synchronised entries: {0}")]
    WriteFailed(String),
    /// The bind account reached the server's size limit.
    #[error("{host} did not return all entries: the size limit of the bind account was reached")]
    SizeLimit { host: String },
    /// The bind account reached the server's limit on entries examined.
    #[error("{host} aborted the search: an administrative limit of the bind account was reached")]
    AdminLimit { host: String },
    /// The search base is on another server.
    #[error("{host} does not hold {base} and returned a referral to {to}")]
    Referral {
        host: String,
        base: String,
        /// The referral URLs.
        to: String,
    },
    /// The source's mapping is invalid.
    #[error(transparent)]
    BadMapping(#[from] OptionsError),
    /// The response exceeds a limit of this crate.
    #[error("the directory has more than {0}")]
    TooLarge(String),
}

impl From<SignInRefusal> for SourceError {
    fn from(refusal: SignInRefusal) -> Self {
        match refusal {
            SignInRefusal::WrongPassword | SignInRefusal::UnknownUser => Self::WrongPassword,
            other => Self::AccountRefused(other),
        }
    }
}

impl SourceError {
    /// Returns advice for the administrator.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::OnStandby(_) => OnStandby::REMEDY,
            Self::NoControllers { .. } => {
                "Check the directory's DNS domain name, such as ad.example.com, and that this \
                 node's DNS server can resolve it, or specify the domain controllers."
            }
            Self::HostNotFound { .. } => {
                "Check the host name of the domain controller and the DNS server of this node."
            }
            Self::Unreachable { .. } => {
                "Check that the domain controller is running and that no firewall blocks port \
                 636 (LDAPS), 389 (StartTLS and Kerberos sealing) or 88 (Kerberos)."
            }
            Self::Certificate { reason, .. } => reason.remedy(),
            Self::Tls { .. } => {
                "Check that the domain controller offers TLS 1.2 or 1.3 on this port. It needs a \
                 certificate for LDAPS and StartTLS. Without one, Active Directory offers Kerberos \
                 sealing (tls = 'kerberos', or --kerberos for a join)."
            }
            Self::Kerberos { .. } => {
                "Check that the server is a controller of this domain, and that its clock differs \
                 from this node's by less than 5 minutes."
            }
            Self::NoPrincipal(_) => "Enter the name as user@domain.",
            Self::ReadOnly { .. } => {
                "Check that DNS lists a writable domain controller, or add one to the directory \
                 connection."
            }
            Self::InvalidCa => "Paste the whole text from BEGIN CERTIFICATE to END CERTIFICATE.",
            Self::WrongPassword => {
                "Check the name and password. Enter the name as user@domain, DOMAIN\\user or a \
                 distinguished name."
            }
            Self::AccountRefused(_) => "Fix the account in the directory, or use another account.",
            Self::NoPassword => "Enter the password of the bind account again.",
            Self::NoSuchBase(_) => {
                "Check the distinguished name, or leave the search base empty to search the \
                 whole directory."
            }
            Self::BadFilter(_) => {
                "Use a filter such as (department=Sales), with balanced parentheses."
            }
            Self::Interrupted { .. } => {
                "No action is needed if this is rare: no accounts were removed, and \
                 synchronisation is retried."
            }
            Self::Refused { .. } => {
                "Check the domain controller's log. The bind account may lack read permission."
            }
            Self::InvalidResponse { .. } => {
                "Check that the host and port belong to a domain controller."
            }
            Self::WriteFailed(_) => {
                "Synchronisation is retried. Check the cluster status and the disk."
            }
            Self::SizeLimit { .. } => {
                "Remove the limit for this account: in 389-ds, set its attributes `nsSizeLimit: \
                 -1` and `nsLookThroughLimit: -1`; in OpenLDAP, use `limits dn.exact=\"…\" \
                 size=unlimited`. Alternatively, map part of the directory with search bases and \
                 filters."
            }
            Self::AdminLimit { .. } => {
                "Remove the limit for this account: 389-ds examines at most 5,000 entries per \
                 search unless the account has `nsLookThroughLimit: -1` (and `nsSizeLimit: -1`); \
                 in OpenLDAP, use `limits dn.exact=\"…\" size=unlimited \
                 size.unchecked=unlimited`."
            }
            Self::Referral { .. } => {
                "Correct the search base. If it belongs to a separate Active Directory domain or \
                 directory, add a directory connection for it."
            }
            Self::BadMapping(_) => "Correct the mapping of the directory connection.",
            Self::TooLarge(_) => {
                "Map only part of the directory by setting a search base or a filter."
            }
        }
    }

    /// Returns whether trying another server may help when binding as `bind_name`.
    pub fn should_fail_over_for(&self, bind_name: &str) -> bool {
        match self {
            Self::HostNotFound { .. }
            | Self::Unreachable { .. }
            | Self::Certificate { .. }
            | Self::Tls { .. }
            | Self::Kerberos { .. }
            | Self::ReadOnly { .. }
            | Self::Interrupted { .. }
            | Self::Refused { .. }
            | Self::InvalidResponse { .. } => true,
            // Trying a wrong password on every server would lock a user account. A controller may
            // not have replicated a computer account or its password yet.
            Self::WrongPassword => crate::bind::is_computer_account(bind_name),
            Self::AccountRefused(_)
            | Self::NoControllers { .. }
            | Self::InvalidCa
            | Self::NoPrincipal(_)
            | Self::NoPassword
            | Self::NoSuchBase(_)
            | Self::BadFilter(_)
            | Self::WriteFailed(_)
            | Self::SizeLimit { .. }
            | Self::AdminLimit { .. }
            | Self::Referral { .. }
            | Self::BadMapping(_)
            | Self::OnStandby(_)
            | Self::TooLarge(_) => false,
        }
    }

    /// Returns the cause followed by the remedy.
    pub fn explain(&self) -> String {
        format!("{self}. {}", self.remedy())
    }
}

/// The maximum length of a server message that is passed on.
const MAX_MESSAGE_CHARS: usize = 300;

/// Truncates a server's message and replaces its control characters, so that it fits on one line.
pub(crate) fn sanitize_message(text: &str) -> String {
    let line = text.trim().chars().map(|c| if c.is_control() { ' ' } else { c });
    line.take(MAX_MESSAGE_CHARS).collect()
}

/// Runs an LDAP operation and converts a panic into an error. The LDAP library panics on some
/// malformed responses, which must fail only this operation.
pub(crate) async fn catch_panic<T>(
    host: &str,
    operation: impl Future<Output = Result<T, SourceError>>,
) -> Result<T, SourceError> {
    std::panic::AssertUnwindSafe(operation).catch_unwind().await.unwrap_or_else(|_| {
        Err(SourceError::InvalidResponse {
            host: host.to_owned(),
            cause: "the response violates the LDAP protocol".into(),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_message_is_truncated_to_one_line() {
        let message = sanitize_message(&format!(" a\r\n{}", "ü".repeat(1 << 20)));
        assert_eq!(message.chars().count(), MAX_MESSAGE_CHARS);
        assert!(message.starts_with("a  ü") && !message.contains(char::is_control));
    }

    #[tokio::test]
    async fn panic_in_an_operation_becomes_an_error() {
        let operation = async { Vec::<Result<u8, SourceError>>::new().remove(0) };
        let error = catch_panic("dc1", operation).await.unwrap_err();
        assert!(matches!(error, SourceError::InvalidResponse { .. }), "{error}");
        assert_eq!(catch_panic("dc1", async { Ok(1) }).await, Ok(1));
    }
}
