//! Errors of machine account operations.

use posthouse_sources::join::JoinError;

/// An error of a machine account operation. The message gives the cause, and
/// [`MembershipError::remedy`] suggests a remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// The external directory returned an error or could not be reached.
    #[error(transparent)]
    Directory(#[from] JoinError),
    /// The account was set up, but a ticket for it could not be obtained or was rejected. A newly
    /// created account has been deleted again.
    #[error("the test sign-in failed: {0}")]
    TestLoginFailed(String),
    /// The replicated directory rejected the write or has no quorum.
    #[error("cannot write to the configuration database: {0}")]
    WriteFailed(String),
    /// There is no such machine account.
    #[error("this cluster has no machine account in {0}")]
    NotJoined(String),
    /// The machine password cannot be decrypted on this node.
    #[error("the stored password of the machine account cannot be decrypted on this node")]
    NoPassword,
    /// The mail domain into which accounts are to be mapped does not exist.
    #[error("there is no such mail domain")]
    NoDomain,
    /// Another machine account operation is in progress.
    #[error("another machine account operation is in progress")]
    Busy,
    /// The takeover of an existing account did not complete.
    #[error(
        "{error}; the account {account} already existed, and its password may have been changed"
    )]
    TakeoverIncomplete {
        /// The account's `sAMAccountName`.
        account: String,
        /// The underlying error.
        error: Box<MembershipError>,
    },
    /// The keytab cannot be used.
    #[error("{0}")]
    BadKeytab(String),
    /// The account would have too many host names.
    #[error("a machine account can have at most {0} host names")]
    TooManyHosts(usize),
}

impl MembershipError {
    /// Returns the remedy to suggest to the administrator.
    pub fn remedy(&self) -> String {
        match self {
            Self::Directory(error) => error.remedy(),
            Self::TestLoginFailed(_) => {
                "Check that this node can reach port 88 (Kerberos) on the domain controllers, \
                 and that the clocks agree."
                    .to_owned()
            }
            Self::WriteFailed(_) => "Check the status of the cluster and the disk.".to_owned(),
            Self::NotJoined(_) => {
                "Join the Active Directory domain first: posthouse directory join.".to_owned()
            }
            Self::NoPassword => {
                "Join again with --replace, which resets the account's password.".to_owned()
            }
            Self::NoDomain => "Specify one of this cluster's mail domains.".to_owned(),
            Self::Busy => "Wait a moment and try again.".to_owned(),
            Self::TakeoverIncomplete { error, .. } => {
                format!("{} Then join again with --replace.", error.remedy())
            }
            Self::BadKeytab(_) => {
                "Create the keytab again with ktutil, ktpass or samba-tool, and upload the new \
                 file."
                    .to_owned()
            }
            Self::TooManyHosts(_) => "Specify only host names that clients use.".to_owned(),
        }
    }

    /// Returns the cause and the remedy as one message.
    pub fn explain(&self) -> String {
        format!("{self}. {}", self.remedy())
    }
}
