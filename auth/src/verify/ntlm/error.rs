//! Authentication errors that are specific to NTLM.

use serde::Serialize;

/// An authentication error that is specific to NTLM.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize)]
pub enum NtlmError {
    /// The client used LM or NTLMv1.
    #[error("LM and NTLMv1 are not taken")]
    OldVersion,
    /// The client attempted an anonymous logon.
    #[error("anonymous NTLM is not taken")]
    Anonymous,
    /// Channel binding is required, and the client sent none.
    #[error("the client is not bound to its TLS connection")]
    NoChannelBinding,
    /// An announced MIC is missing or wrong, or the client responded to a different challenge.
    #[error("the exchange was altered on its way: {0}")]
    Altered(String),
    /// The response is too old, or the client's clock is wrong.
    #[error("the response was made too long ago or in the future: {0}")]
    Stale(String),
    /// The domain controller denies NTLM for this user or computer.
    #[error("the domain controller refuses NTLM: {0}")]
    ByController(String),
    /// The account requires a smart card.
    #[error("the account may sign on with a smart card only")]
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
