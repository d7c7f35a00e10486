//! Maps errors of the Kerberos library to authentication errors.

use crate::{AuthError, verify::password::VerifyError};

/// The routine error bits of a major status (RFC 2744 §3.9.1).
const ROUTINE_ERROR: u32 = 0x00ff_0000;
const BAD_MECH: u32 = 1 << 16;
const BAD_BINDINGS: u32 = 4 << 16;
const DEFECTIVE_TOKEN: u32 = 9 << 16;
/// GSS_S_DUPLICATE_TOKEN, a supplementary bit.
const DUPLICATE_TOKEN: u32 = 2;

/// A failed GSS-API call: its major status, and its message as captured on the calling thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GssError {
    pub(crate) major: u32,
    pub(crate) text: String,
}

impl From<libgssapi::error::Error> for GssError {
    /// The library stores messages per thread, so the conversion must happen on the thread where
    /// the error occurred.
    fn from(error: libgssapi::error::Error) -> Self {
        Self { major: error.major.bits(), text: strip_gss_prefix(&error.to_string()).to_owned() }
    }
}

/// Strips the library's generic wrapper from the mechanism's message.
fn strip_gss_prefix(text: &str) -> &str {
    let inner =
        text.strip_prefix("Unspecified GSS failure.  Minor code may provide more information (");
    inner.and_then(|inner| inner.strip_suffix(')')).unwrap_or(text)
}

/// A fragment of a library message and the error that it indicates.
type ErrorMapping = (&'static str, fn(String) -> AuthError);

/// Maps library messages to errors. The first match wins. The wording is that of MIT krb5 1.20, and
/// the lab test detects changes in other versions.
const TICKET_ERRORS: &[ErrorMapping] = &[
    ("Clock skew too great", |_| {
        AuthError::ClockSkew(
            "the clocks of the client and this node differ by more than five minutes".to_owned(),
        )
    }),
    ("Ticket not yet valid", AuthError::TicketTime),
    ("Ticket expired", AuthError::TicketTime),
    ("replay", |_| AuthError::Replay),
    ("hannel binding", |_| AuthError::ChannelBinding),
    ("Wrong principal", AuthError::WrongService),
    ("Request ticket server", AuthError::NoKey),
    ("No key table entry", AuthError::NoKey),
    ("ey version", AuthError::NoKey),
    ("Cannot decrypt ticket", AuthError::NoKey),
    ("Decrypt integrity check failed", AuthError::NoKey),
    ("ncryption type", AuthError::NoKey),
    ("unavailable", AuthError::DirectoryDown),
    ("Cannot contact any KDC", AuthError::DirectoryDown),
    ("Cannot find KDC", AuthError::DirectoryDown),
    ("unable to reach any KDC", AuthError::DirectoryDown),
];

/// Messages which indicate that no KDC was found or none responded.
const NO_KDC_ERRORS: &[&str] = &[
    "Cannot contact any KDC",
    "Cannot find KDC",
    "unable to reach any KDC",
    "Cannot resolve network address for KDC",
];

/// Maps a KDC's response to a password to an error. Active Directory reports "revoked" for
/// disabled, expired and locked accounts alike, whereas an MIT KDC distinguishes expired accounts.
const PASSWORD_ERRORS: &[ErrorMapping] = &[
    ("Preauthentication failed", |_| AuthError::WrongPassword),
    ("Password incorrect", |_| AuthError::WrongPassword),
    ("Decrypt integrity check failed", |_| AuthError::WrongPassword),
    ("not found in Kerberos database", |_| AuthError::WrongPassword),
    ("Password has expired", |_| AuthError::PasswordExpired),
    ("entry in database has expired", |_| AuthError::Expired),
    ("revoked", |_| AuthError::Disabled("disabled, expired or locked in the directory".to_owned())),
    ("Clock skew too great", |_| {
        AuthError::DirectoryDown("the clocks of the KDC and this node differ too much".to_owned())
    }),
];

impl GssError {
    /// Classifies a failed password verification. An unknown message counts as a rejection, because
    /// the cached verifier may be used only when no KDC responds.
    pub(crate) fn to_verify_error(&self) -> VerifyError {
        if NO_KDC_ERRORS.iter().any(|fragment| self.text.contains(fragment)) {
            return VerifyError::Unreachable(self.text.clone());
        }
        let known = PASSWORD_ERRORS.iter().find(|(fragment, _)| self.text.contains(fragment));
        let reason = known.map_or_else(
            || AuthError::DirectoryDown(self.text.clone()),
            |(_, reason)| reason(self.text.clone()),
        );
        VerifyError::Rejected(reason)
    }

    /// Returns the authentication error for a rejected token.
    pub(crate) fn to_auth_error(&self) -> AuthError {
        match self.major & ROUTINE_ERROR {
            BAD_BINDINGS => return AuthError::ChannelBinding,
            BAD_MECH => return AuthError::NotAvailable("the mechanism of the token".to_owned()),
            _ if self.major & DUPLICATE_TOKEN != 0 => return AuthError::Replay,
            _ => {}
        }
        for (fragment, reason) in TICKET_ERRORS {
            if self.text.contains(fragment) {
                return reason(self.text.clone());
            }
        }
        match self.major & ROUTINE_ERROR {
            DEFECTIVE_TOKEN => AuthError::Malformed(self.text.clone()),
            _ => AuthError::Kerberos(self.text.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generic_gss_prefix_is_stripped() {
        let wrapped =
            "Unspecified GSS failure.  Minor code may provide more information (Clock skew (10 m))";
        assert_eq!(strip_gss_prefix(wrapped), "Clock skew (10 m)");
        assert_eq!(
            strip_gss_prefix("Incorrect channel bindings were supplied"),
            "Incorrect channel bindings were supplied"
        );
    }

    #[test]
    fn only_missing_kdc_counts_as_unreachable() {
        let down = |text: &str| VerifyError::Rejected(AuthError::DirectoryDown(text.to_owned()));
        let unreachable = |text: &str| VerifyError::Unreachable(text.to_owned());
        for (text, outcome) in [
            (
                "Cannot contact any KDC for realm 'A'",
                unreachable("Cannot contact any KDC for realm 'A'"),
            ),
            ("Cannot find KDC for realm \"A\"", unreachable("Cannot find KDC for realm \"A\"")),
            ("Preauthentication failed", VerifyError::Rejected(AuthError::WrongPassword)),
            ("Password has expired", VerifyError::Rejected(AuthError::PasswordExpired)),
            ("Client's entry in database has expired", VerifyError::Rejected(AuthError::Expired)),
            ("KDC policy rejects request", down("KDC policy rejects request")),
            ("something new", down("something new")),
        ] {
            let error = GssError { major: 13 << 16, text: text.to_owned() };
            assert_eq!(error.to_verify_error(), outcome, "{text}");
        }
    }

    #[test]
    fn library_errors_map_to_auth_errors() {
        for (major, text, label) in [
            (13 << 16, "Unspecified GSS failure (Clock skew too great)", "clock_skew"),
            (13 << 16, "… (Ticket not yet valid)", "ticket_time"),
            (12 << 16, "… (Ticket expired)", "ticket_time"),
            (13 << 16, "… (Request is a replay)", "replay"),
            (2, "The token was a duplicate of an earlier token", "replay"),
            (4 << 16, "Incorrect channel bindings were supplied", "channel_binding"),
            (
                13 << 16,
                "Request ticket server imap/x@R not found in keytab (ticket kvno 2)",
                "no_key",
            ),
            (
                13 << 16,
                "Request ticket server imap/x@R kvno 2 found in keytab but not with enctype rc4-hmac",
                "no_key",
            ),
            (13 << 16, "No key table entry found matching imap/x", "no_key"),
            (13 << 16, "Wrong principal in request", "wrong_service"),
            (1 << 16, "An unsupported mechanism was requested", "not_available"),
            (9 << 16, "A token was invalid", "malformed"),
            (13 << 16, "something new", "kerberos"),
        ] {
            let error = GssError { major, text: text.to_owned() };
            assert_eq!(error.to_auth_error().label(), label, "{text}");
        }
    }
}
