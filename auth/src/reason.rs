//! Why a sign-on fails, and what the client may know of it.

use serde::Serialize;

use crate::{DirectoryRefusal, NtlmRefusal};

/// Why a sign-on failed: for the log and `auth explain`. The client learns only [`Reason::public`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize)]
pub enum Reason {
    /// Unknown user, wrong password: not told apart to the client.
    #[error("wrong name or password")]
    WrongPassword,
    /// No such user here.
    #[error("no such user")]
    UnknownUser,
    /// The ticket is good, but nobody in the directory has this principal.
    #[error("nobody in the directory is {0}")]
    NotMapped(String),
    /// Disabled here or in the directory.
    #[error("the account is disabled: {0}")]
    Disabled(String),
    /// The account has expired.
    #[error("the account has expired")]
    Expired,
    /// The password has expired or must be changed.
    #[error("the password has expired or must be changed")]
    PasswordExpired,
    /// Locked out here after failures, or in the directory.
    #[error("locked out: {0}")]
    LockedOut(String),
    /// Mechanism not offered here, or not without TLS.
    #[error("{0} is not available here")]
    NotAvailable(String),
    /// The client's bytes make no sense.
    #[error("the client sent a malformed message: {0}")]
    Malformed(String),
    /// Clock skew, in words with the numbers.
    #[error("the clocks differ too much: {0}")]
    ClockSkew(String),
    /// The ticket is for another service.
    #[error("the ticket is for {0}")]
    WrongService(String),
    /// The key that the ticket needs is not in the keytab (kvno, enctype, name).
    #[error("no key for the ticket: {0}")]
    NoKey(String),
    /// The ticket has expired or is not yet valid.
    #[error("the ticket is not valid now: {0}")]
    TicketTime(String),
    /// Channel bindings do not match: somebody sits in the middle.
    #[error("channel bindings do not match")]
    ChannelBinding,
    /// The authenticator was seen before.
    #[error("the authenticator was used before")]
    Replay,
    /// No controller answered.
    #[error("the directory is not available: {0}")]
    DirectoryDown(String),
    /// The session key is of a type that is not taken.
    #[error("the ticket's session key is weak: {0}")]
    WeakEncryption(String),
    /// The client's certificate is not believed, or there is none.
    #[error("the client's certificate is not accepted: {0}")]
    Certificate(String),
    /// The token of OAUTHBEARER is refused.
    #[error("the token is not accepted: {0}")]
    Token(String),
    /// The mechanism needs something of the user that is not kept here.
    #[error("there are no {0} of this user here")]
    NotKept(String),
    /// The client asked to act as somebody else.
    #[error("may not act as {0}")]
    NotAuthorized(String),
    /// A rule forbids the service to this user from this address; in words.
    #[error("{0}")]
    NotAllowedHere(String),
    /// The password is right; the code of the second factor is still wanted.
    #[error("the code of the second factor is wanted")]
    SecondFactorWanted,
    /// The code of the second factor is wrong, or was used before.
    #[error("the code of the second factor is wrong")]
    SecondFactorWrong,
    /// The account has a second factor: outside of the web only application passwords and tickets work.
    #[error("the account has a second factor; an application password is needed here")]
    AppPasswordNeeded,
    /// The old password is right; the new one is not taken, in words for the user.
    #[error("the new password is not taken: {0}")]
    NewPassword(String),
    /// The client gave up.
    #[error("cancelled by the client")]
    Cancelled,
    /// Too many sign-ons are being checked at this moment.
    #[error("too many sign-ons at once")]
    Busy,
    /// What only NTLM is refused for.
    #[error(transparent)]
    Ntlm(NtlmRefusal),
    /// What only passwords of a directory are refused for.
    #[error(transparent)]
    Directory(#[from] DirectoryRefusal),
    /// Anything else that Kerberos says.
    #[error("{0}")]
    Kerberos(String),
    /// The name (first field) belongs to an account here, but the authenticated SID (second field) is not that account's.
    #[error("{0} was authenticated as {1}, which is not the SID of the account with that name")]
    SidMismatch(String, String),
    /// The ticket of an Active Directory user has no verified PAC with a SID.
    #[error("the ticket of {0} has no verified PAC")]
    NoPac(String),
}

impl Reason {
    /// What the client may know.
    pub fn public(&self) -> &'static str {
        match self {
            Self::DirectoryDown(_)
            | Self::Busy
            | Self::Directory(DirectoryRefusal::NotLookedAt(_)) => {
                "sign-on is not available at the moment, try again later"
            }
            Self::NotAvailable(_) => "this mechanism is not available, or not without TLS",
            Self::Malformed(_) => "malformed sign-on",
            Self::Cancelled => "cancelled",
            // Only who knows the password learns it.
            Self::PasswordExpired => {
                "the password has expired or must be changed: change it on the web pages first"
            }
            _ => "sign-on failed",
        }
    }

    /// Whether the same attempt may work later (a temporary reply code).
    pub fn is_temporary(&self) -> bool {
        let not_looked_at = matches!(self, Self::Directory(DirectoryRefusal::NotLookedAt(_)));
        not_looked_at || matches!(self, Self::DirectoryDown(_) | Self::Busy)
    }

    /// A short word for metrics; a closed set.
    pub fn label(&self) -> &'static str {
        match self {
            Self::WrongPassword => "wrong_password",
            Self::UnknownUser => "unknown_user",
            Self::NotMapped(_) => "not_mapped",
            Self::Disabled(_) => "disabled",
            Self::Expired => "expired",
            Self::PasswordExpired => "password_expired",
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
            Self::NotKept(_) => "not_kept",
            Self::NotAuthorized(_) => "not_authorized",
            Self::NotAllowedHere(_) => "not_allowed_here",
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
        }
    }

    /// Whether this was a guess at a password, and counts for the lock-out.
    pub(crate) fn is_guess(&self) -> bool {
        matches!(self, Self::WrongPassword | Self::UnknownUser | Self::SecondFactorWrong)
    }
}

/// Longest name that is kept, in characters.
const MAX_NAME: usize = 256;

/// A name from outside, as it may stand in logs and on pages.
pub(crate) fn escaped(name: &str) -> String {
    let mut out: String = name.chars().take(MAX_NAME).flat_map(char::escape_debug).collect();
    if name.chars().nth(MAX_NAME).is_some() {
        out.push('…');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_from_outside_cannot_forge_lines_or_grow() {
        assert_eq!(escaped("a\r\nb\x1b[0m"), "a\\r\\nb\\u{1b}[0m");
        assert_eq!(escaped(&"é".repeat(5_000)).chars().count(), MAX_NAME + 1);
    }
}
