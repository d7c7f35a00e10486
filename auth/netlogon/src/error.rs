//! Error types, classified by whether the request can be retried.

use serde::{Deserialize, Serialize};

use crate::messages::ACCESS_DENIED;

/// The reason why a logon was not validated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum LogonError {
    /// The controller refused the logon with this NTSTATUS (MS-ERREF §2.3.1).
    #[error("the domain controller returned NTSTATUS 0x{0:08x}")]
    Refused(u32),
    /// No controller has evaluated the request, so it can be retried here or elsewhere.
    #[error("{0}")]
    #[serde(rename = "NotAsked")]
    NotSent(String),
    /// A controller may have evaluated the response and counted a failure, so the request must not
    /// be retried.
    #[error("{0}")]
    #[serde(rename = "Lost")]
    OutcomeUnknown(String),
}

/// An error in the exchange with one controller.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProtocolError {
    #[error("the connection failed: {0}")]
    Io(#[from] std::io::Error),
    /// The response is malformed, or is not sealed with the session key.
    #[error("invalid response from the domain controller: {0}")]
    Malformed(&'static str),
    /// The controller rejected the bind.
    #[error("the RPC bind was rejected (reason {0})")]
    BindRejected(u32),
    /// The controller returned a fault PDU (C706 §12.6.4.7).
    #[error("the RPC call was rejected (0x{status:08x})")]
    Fault {
        status: u32,
        /// Whether the call may have been executed.
        executed: bool,
    },
    /// The call returned this NTSTATUS.
    #[error("the domain controller rejected the machine account (NTSTATUS 0x{0:08x})")]
    Status(u32),
    /// The request exceeds the controller's maximum fragment size.
    #[error("the request is too long")]
    TooLong,
}

impl ProtocolError {
    /// Returns whether the controller rejected the session without evaluating the request, so that
    /// a new session may succeed.
    pub(crate) fn is_session_error(&self) -> bool {
        match self {
            // Problems with the user's account have their own status codes, so `ACCESS_DENIED`
            // means that the controller rejected the secure channel.
            Self::Status(status) => *status == ACCESS_DENIED,
            Self::Fault { executed, .. } => !executed,
            // The request would be too long for a new session as well.
            Self::TooLong => false,
            Self::Io(_) | Self::Malformed(_) | Self::BindRejected(_) => false,
        }
    }
}
