//! The errors that a new node reports when it cannot join.

use super::JoinRefusal;

/// An error from joining a cluster. The messages address the administrator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    /// None of the addresses in the code responds.
    #[error(
        "no cluster member is reachable ({0}): check that this machine can connect to the \
         cluster port (4041) of a member"
    )]
    Unreachable(String),
    /// The server does not belong to the cluster that issued the code.
    #[error(
        "the server at {0} is not the cluster that issued the invite code, so no data was sent \
         to it: the cluster's CA has been rotated (create a new code), another cluster now has \
         this address, or the connection is being intercepted"
    )]
    OtherCluster(String),
    /// The server's certificate is not valid according to the local clock.
    #[error("the clock of this machine or of the member at {0} is wrong: {1}")]
    Clock(String, String),
    /// A member refused the request.
    #[error(transparent)]
    Refused(JoinRefusal),
    /// The response is malformed or unsupported.
    #[error(
        "{0} sent an invalid response ({1}): install the same version of Posthouse on both nodes"
    )]
    Protocol(String, String),
    /// A local operation failed.
    #[error("this node cannot send a join request: {0}")]
    Local(String),
}

impl JoinError {
    /// Ranks errors, so that the most informative of several is reported.
    pub(super) fn priority(&self) -> u8 {
        match self {
            Self::Refused(_) => 5,
            Self::Clock(..) => 4,
            Self::OtherCluster(_) => 3,
            Self::Protocol(..) => 2,
            Self::Local(_) => 1,
            Self::Unreachable(_) => 0,
        }
    }

    /// Returns whether the error is a refusal that every other member would repeat.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Self::Refused(refusal) if !matches!(refusal, JoinRefusal::NotNow(_)))
    }
}
