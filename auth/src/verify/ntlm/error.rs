//! Authentication errors that are specific to NTLM.

use serde::Serialize;

/// An authentication error that is specific to NTLM.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize)]
pub enum NtlmError {
    /// The client used LM or NTLMv1.
    #[error("LM and NTLMv1 are not accepted")]
    OldVersion,
    /// The client attempted an anonymous logon.
    #[error("anonymous NTLM is not accepted")]
    Anonymous,
    /// Channel binding is required, and the client sent none.
    #[error("the client did not use TLS channel binding")]
    NoChannelBinding,
    /// An announced MIC is missing or wrong, or the client responded to a different challenge.
    #[error("the exchange was altered in transit: {0}")]
    Altered(String),
    /// The response is too old, or the client's clock is wrong.
    #[error("the response is too old or dated in the future: {0}")]
    Stale(String),
    /// The domain controller denies NTLM for this user or computer.
    #[error("the domain controller rejected NTLM authentication: {0}")]
    ByController(String),
    /// The account requires a smart card.
    #[error("the account requires a smart card to sign in")]
    SmartcardOnly,
}

impl NtlmError {
    /// Returns the label used in metrics.
    pub(crate) const fn label(&self) -> &'static str {
        match self {
            Self::OldVersion => "ntlm_old_version",
            Self::Anonymous => "ntlm_anonymous",
            Self::NoChannelBinding => "no_channel_binding",
            Self::Altered(_) => "ntlm_altered",
            Self::Stale(_) => "ntlm_stale",
            Self::ByController(_) => "ntlm_by_controller",
            Self::SmartcardOnly => "smartcard_only",
        }
    }
}
