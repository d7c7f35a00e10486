//! Recognises handshakes that fail for lack of a common protocol version or cipher suite.

use std::io;

use rustls::{AlertDescription, Error, PeerIncompatible};

/// The sign that a server supports none of the protocol versions or cipher suites offered to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error("the server supports only protocol versions and cipher suites older than TLS 1.2")]
    Version,
    #[error(
        "the server refused, which usually means that it has none of the offered cipher suites"
    )]
    CipherSuites,
    /// A network failure looks the same, so a retry may succeed.
    #[error(
        "the server closed the connection, as Windows does if it has none of the offered cipher \
         suites"
    )]
    Closed,
}

impl Mismatch {
    /// Advice for the administrator of the server, without a full stop.
    pub const REMEDY: &str = "The server must offer TLS 1.3, or TLS 1.2 with ECDHE and AES-GCM, \
        for which Windows Server 2012 R2 and older need an ECDSA certificate";

    /// Classifies the error of a client's handshake.
    pub fn of(error: &io::Error) -> Option<Self> {
        if matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset) {
            return Some(Self::Closed);
        }
        match error.get_ref()?.downcast_ref::<Error>()? {
            Error::AlertReceived(AlertDescription::ProtocolVersion)
            | Error::PeerIncompatible(PeerIncompatible::ServerDoesNotSupportTls12Or13) => {
                Some(Self::Version)
            }
            Error::AlertReceived(
                AlertDescription::HandshakeFailure | AlertDescription::InsufficientSecurity,
            ) => Some(Self::CipherSuites),
            _ => None,
        }
    }

    /// Returns the cause followed by the remedy.
    pub fn explain(self) -> String {
        format!("{self}. {}", Self::REMEDY)
    }
}

/// Words the error of a client's handshake as [`Mismatch::explain`] does. Errors with another cause
/// are returned unchanged.
pub fn explain_mismatch(error: io::Error) -> io::Error {
    match Mismatch::of(&error) {
        Some(mismatch) => io::Error::new(error.kind(), mismatch.explain()),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_version_or_cipher_suite_is_a_mismatch() {
        let tls = |error: Error| io::Error::new(io::ErrorKind::InvalidData, error);
        let alert = |description| tls(Error::AlertReceived(description));
        for (error, expected) in [
            (alert(AlertDescription::ProtocolVersion), Some(Mismatch::Version)),
            (tls(PeerIncompatible::ServerDoesNotSupportTls12Or13.into()), Some(Mismatch::Version)),
            (alert(AlertDescription::HandshakeFailure), Some(Mismatch::CipherSuites)),
            (alert(AlertDescription::InsufficientSecurity), Some(Mismatch::CipherSuites)),
            (io::ErrorKind::UnexpectedEof.into(), Some(Mismatch::Closed)),
            (io::ErrorKind::ConnectionReset.into(), Some(Mismatch::Closed)),
            (alert(AlertDescription::InternalError), None),
            (tls(rustls::CertificateError::UnknownIssuer.into()), None),
            (io::ErrorKind::TimedOut.into(), None),
        ] {
            assert_eq!(Mismatch::of(&error), expected, "{error}");
            let text = explain_mismatch(error).to_string();
            assert_eq!(text.contains("cipher suites"), expected.is_some(), "{text}");
        }
    }
}
