//! Authentication errors, and the messages that clients may see.

use serde::Serialize;

use crate::{DirectoryAuthError, NtlmError};

/// The reason why a login failed, for the log and `auth explain`. The client sees only
/// [`AuthError::client_message`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize)]
pub enum AuthError {
    /// The password is wrong. The client cannot distinguish this from an unknown user.
    #[error("incorrect user name or password")]
    WrongPassword,
    /// No user has this name.
    #[error("no such user")]
    UnknownUser,
    /// The credential is valid, but its principal or name maps to no account.
    #[error("no account matches {0}")]
    NotMapped(String),
    /// The account is disabled, locally or in the external directory.
    #[error("the account is disabled: {0}")]
    Disabled(String),
    /// The account has expired.
    #[error("the account has expired")]
    Expired,
    /// The password has expired or must be changed.
    #[error("the password has expired or must be changed")]
    PasswordExpired,
    /// The account or address is locked out after failures, locally or in the external directory.
    #[error("locked out: {0}")]
    LockedOut(String),
    /// The mechanism is not offered on this connection, for example because it requires TLS.
    #[error("{0} is not available on this connection")]
    NotAvailable(String),
    /// The client's message is malformed.
    #[error("the client sent a malformed message: {0}")]
    Malformed(String),
    /// The clock skew is too great. The field describes it.
    #[error("clock skew too great: {0}")]
    ClockSkew(String),
    /// The ticket is for another service.
    #[error("the ticket is for {0}")]
    WrongService(String),
    /// The key that the ticket needs is not in the keytab (kvno, enctype, name).
    #[error("no matching key for the ticket: {0}")]
    NoKey(String),
    /// The Kerberos ticket has expired or is not yet valid.
    #[error("the ticket has expired or is not yet valid: {0}")]
    TicketTime(String),
    /// The channel bindings do not match, which indicates a man in the middle.
    #[error("channel bindings do not match")]
    ChannelBinding,
    /// The Kerberos authenticator has been used before, which indicates a replayed login.
    #[error("the Kerberos authenticator was replayed")]
    Replay,
    /// The directory is unavailable, for example because no domain controller responded.
    #[error("the directory is not available: {0}")]
    DirectoryDown(String),
    /// The session key has a weak encryption type.
    #[error("the ticket's session key is weak: {0}")]
    WeakEncryption(String),
    /// The client certificate is missing or not trusted.
    #[error("the client certificate was rejected: {0}")]
    Certificate(String),
    /// An ID token or access token of the identity provider was rejected.
    #[error("the token was rejected: {0}")]
    Token(String),
    /// The response of a WebAuthn authenticator was rejected.
    #[error("the passkey was rejected: {0}")]
    Passkey(String),
    /// The credential that the mechanism needs is not stored for this user.
    #[error("no {0} are stored for this user")]
    NotKept(String),
    /// The client may not act as the requested authorization identity.
    #[error("not authorised to act as {0}")]
    NotAuthorized(String),
    /// A rule denies the service to this user from this address. The field describes the rule.
    #[error("{0}")]
    NotAllowedHere(String),
    /// The password is correct, but the second factor code is missing.
    #[error("a two-factor authentication code is required")]
    SecondFactorWanted,
    /// The second factor code is wrong or has already been used.
    #[error("the two-factor authentication code is incorrect")]
    SecondFactorWrong,
    /// The account has or needs a second factor, and this login cannot prompt for it.
    #[error("the account uses two-factor authentication, so an app password is required")]
    AppPasswordNeeded,
    /// The old password is correct, but the new one was rejected. The field holds the message for
    /// the user.
    #[error("the new password was rejected: {0}")]
    NewPassword(String),
    /// The client cancelled the exchange.
    #[error("cancelled by the client")]
    Cancelled,
    /// Too many logins are being verified at once. The client can retry later.
    #[error("too many concurrent sign-in attempts")]
    Busy,
    /// An error that is specific to NTLM.
    #[error(transparent)]
    Ntlm(NtlmError),
    /// An error that is specific to password verification by an external directory.
    #[error(transparent)]
    Directory(#[from] DirectoryAuthError),
    /// Any other Kerberos error.
    #[error("{0}")]
    Kerberos(String),
    /// The name (first field) belongs to an account here, but the authenticated SID (second field) is not that account's.
    #[error("{0} was authenticated as {1}, which is not the SID of the account with that name")]
    SidMismatch(String, String),
    /// The ticket of an Active Directory user has no verified Privilege Attribute Certificate (PAC)
    /// that contains the user's SID.
    #[error("the ticket of {0} has no verified PAC")]
    NoPac(String),
    /// This node's replica of the configuration is out of date or cannot be written in time.
    #[error("the configuration database is not available: {0}")]
    ConfigurationUnavailable(String),
    /// An administrator has turned off the named service for this user.
    #[error("{0} is turned off for this user")]
    ProtocolDisabled(String),
    /// The login may have used a password that an administrator has reported as stolen.
    #[error("the password was reported as stolen")]
    PasswordReported,
    /// The Kerberos ticket was obtained with a password that has been replaced since.
    #[error("the ticket was obtained before the password was changed")]
    OutdatedTicket,
    /// The app password, passkey or registered certificate is older than the user's password.
    #[error("the credential was created before the password was changed")]
    OutdatedCredential,
    /// The password is a correct one-time password, but its time has passed.
    #[error("the one-time password has expired")]
    OneTimePasswordExpired,
}

impl AuthError {
    /// Returns the error for any login on a node whose configuration is stale.
    pub fn stale_configuration() -> Self {
        Self::ConfigurationUnavailable("this node's replica is out of date".to_owned())
    }

    /// Returns the message that may be sent to the client.
    pub fn client_message(&self) -> &'static str {
        match self {
            Self::DirectoryDown(_)
            | Self::Busy
            | Self::ConfigurationUnavailable(_)
            | Self::Directory(DirectoryAuthError::NotLookedAt(_)) => {
                "authentication is temporarily unavailable, try again later"
            }
            Self::NotAvailable(_) => "this mechanism is not available or requires TLS",
            Self::Malformed(_) => "malformed authentication request",
            Self::Cancelled => "cancelled",
            // Only a client that knows the password gets this far.
            Self::PasswordExpired => {
                "the password has expired or must be changed: sign in with a web browser to \
                 change it"
            }
            Self::OutdatedCredential => {
                "the account's password has changed, which has ended this \
                 credential"
            }
            Self::OneTimePasswordExpired => "the one-time password has expired: ask for a new one",
            _ => "authentication failed",
        }
    }

    /// Returns whether the same attempt may succeed later, so that a temporary reply code applies.
    pub fn is_temporary(&self) -> bool {
        let not_checked = matches!(self, Self::Directory(DirectoryAuthError::NotLookedAt(_)));
        not_checked
            || matches!(
                self,
                Self::DirectoryDown(_) | Self::Busy | Self::ConfigurationUnavailable(_)
            )
    }

    /// Returns the label used in metrics. The set of labels is fixed.
    pub fn label(&self) -> &'static str {
        match self {
            Self::WrongPassword => "wrong_password",
            Self::UnknownUser => "unknown_user",
            Self::NotMapped(_) => "not_mapped",
            Self::Disabled(_) => "disabled",
            Self::Expired => "expired",
            Self::PasswordExpired => "password_expired",
            Self::PasswordReported => "password_reported",
            Self::OutdatedTicket => "outdated_ticket",
            Self::OutdatedCredential => "outdated_credential",
            Self::OneTimePasswordExpired => "one_time_password_expired",
            Self::LockedOut(_) => "locked_out",
            Self::NotAvailable(_) => "not_available",
            Self::Malformed(_) => "malformed",
            Self::ClockSkew(_) => "clock_skew",
            Self::WrongService(_) => "wrong_service",
            Self::NoKey(_) => "no_key",
            Self::TicketTime(_) => "ticket_time",
            Self::ChannelBinding => "channel_binding",
            Self::Replay => "replay",
            Self::DirectoryDown(_) => "directory_down",
            Self::WeakEncryption(_) => "weak_encryption",
            Self::Certificate(_) => "certificate",
            Self::Token(_) => "token",
            Self::Passkey(_) => "passkey",
            Self::NotKept(_) => "not_kept",
            Self::NotAuthorized(_) => "not_authorized",
            Self::NotAllowedHere(_) => "not_allowed_here",
            Self::ProtocolDisabled(_) => "protocol_disabled",
            Self::SecondFactorWanted => "second_factor_wanted",
            Self::SecondFactorWrong => "second_factor_wrong",
            Self::AppPasswordNeeded => "app_password_needed",
            Self::NewPassword(_) => "new_password",
            Self::Cancelled => "cancelled",
            Self::Busy => "busy",
            Self::Ntlm(refusal) => refusal.label(),
            Self::Directory(refusal) => refusal.label(),
            Self::Kerberos(_) => "kerberos",
            Self::SidMismatch(..) => "sid_mismatch",
            Self::NoPac(_) => "no_pac",
            Self::ConfigurationUnavailable(_) => "configuration_unavailable",
        }
    }

    /// Returns whether the failure was a guess at a credential and counts towards the lockout.
    pub(crate) fn is_guess(&self) -> bool {
        matches!(self, Self::WrongPassword | Self::UnknownUser | Self::SecondFactorWrong)
    }
}

/// The length at which a logged name is truncated, in characters.
const MAX_LOGGED_NAME_CHARS: usize = 256;

/// Escapes and truncates an untrusted name for the log and the web UI.
pub(crate) fn escaped(name: &str) -> String {
    let mut out: String =
        name.chars().take(MAX_LOGGED_NAME_CHARS).flat_map(char::escape_debug).collect();
    if name.chars().nth(MAX_LOGGED_NAME_CHARS).is_some() {
        out.push('…');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_names_are_escaped_and_truncated() {
        assert_eq!(escaped("a\r\nb\x1b[0m"), "a\\r\\nb\\u{1b}[0m");
        assert_eq!(escaped(&"é".repeat(5_000)).chars().count(), MAX_LOGGED_NAME_CHARS + 1);
    }
}
