//! Interprets the result of an LDAP bind. Only an explicit rejection of the password counts as a
//! wrong password, because no other error may lead to a lockout.

use ldap3::LdapResult;
use posthouse_directory::SourceKind;
use posthouse_sources::result_codes::{ResultCode, SignInRefusal, code};

use super::{DirectoryAuthError, ppolicy};
use crate::{AuthError, error::escaped};

impl From<SignInRefusal> for AuthError {
    fn from(refusal: SignInRefusal) -> Self {
        let in_directory = || "in the directory".to_owned();
        match refusal {
            SignInRefusal::WrongPassword => Self::WrongPassword,
            SignInRefusal::UnknownUser => DirectoryAuthError::Gone.into(),
            SignInRefusal::TicketsOnly => DirectoryAuthError::TicketsOnly.into(),
            SignInRefusal::LogonHours => DirectoryAuthError::Hours.into(),
            SignInRefusal::Workstation => DirectoryAuthError::Computer.into(),
            SignInRefusal::LogonRight => DirectoryAuthError::Right.into(),
            SignInRefusal::TooManyGroups => DirectoryAuthError::TooManyGroups.into(),
            SignInRefusal::PasswordExpired | SignInRefusal::PasswordMustChange => {
                Self::PasswordExpired
            }
            SignInRefusal::Disabled => Self::Disabled(in_directory()),
            SignInRefusal::Expired => Self::Expired,
            SignInRefusal::LockedOut => Self::LockedOut(in_directory()),
            SignInRefusal::Revoked => {
                Self::Disabled("disabled, expired or locked in the directory".to_owned())
            }
        }
    }
}

/// Maps a bind result to an authentication result. An unknown result is a rejection, even if it may
/// be temporary.
pub(super) fn check_bind_result(kind: SourceKind, result: &LdapResult) -> Result<(), AuthError> {
    let text = result.text.trim();
    let not_checked = |cause: &str| match text {
        "" => DirectoryAuthError::NotLookedAt(cause.to_owned()).into(),
        text => DirectoryAuthError::NotLookedAt(format!("{cause} ({})", escaped(text))).into(),
    };
    let reported = ResultCode::from_bind_response(kind, result.rc, text);
    if let Some(refusal) = reported.and_then(ResultCode::refusal) {
        return Err(refusal.into());
    }
    if let Some(ResultCode::Win32(error)) = reported.filter(|_| text.contains("LdapErr")) {
        // The remaining codes concern domain controllers and trusts.
        let cause = format!("Windows error {error}, hexadecimal {error:x}");
        return Err(DirectoryAuthError::NotLookedAt(cause).into());
    }
    Err(match result.rc {
        code::SUCCESS => return Ok(()),
        code::INVALID_CREDENTIALS => {
            // The diagnostic message takes precedence over the password policy control, because
            // FreeIPA's control reports "expired" before the password has been checked.
            let from_control = || ppolicy::parse_response(&result.ctrls);
            from_message(text).or_else(from_control).unwrap_or(AuthError::WrongPassword)
        }
        code::INAPPROPRIATE_AUTHENTICATION => DirectoryAuthError::NoPassword.into(),
        code::NO_SUCH_OBJECT => DirectoryAuthError::Gone.into(),
        // 389-ds returns this code after too many wrong passwords.
        code::CONSTRAINT_VIOLATION => from_message(text).unwrap_or_else(|| {
            AuthError::LockedOut(format!("in the directory ({})", escaped(text)))
        }),
        // 389-ds and FreeIPA return this code for inactivated accounts, among other causes.
        code::UNWILLING_TO_PERFORM => from_message(text).unwrap_or_else(|| {
            AuthError::Disabled(format!("in the directory ({})", escaped(text)))
        }),
        code::STRONGER_AUTH_REQUIRED => not_checked("the directory does not accept simple binds"),
        code::CONFIDENTIALITY_REQUIRED => {
            not_checked("the directory requires a more secure connection")
        }
        code::INSUFFICIENT_RIGHTS => {
            not_checked("the directory's access rules do not allow the password comparison")
        }
        other => not_checked(&format!("LDAP result code {other}")),
    })
}

/// A fragment of a diagnostic message and the error that it indicates.
type MessageMapping = (&'static str, fn() -> AuthError);

/// Lower-case fragments of other servers' diagnostic messages. The first match wins.
const KNOWN_MESSAGES: &[MessageMapping] = &[
    ("retry limit", || AuthError::LockedOut("in the directory".to_owned())),
    ("too many failed", || AuthError::LockedOut("in the directory".to_owned())),
    ("lockout", || AuthError::LockedOut("in the directory".to_owned())),
    ("locked", || AuthError::LockedOut("in the directory".to_owned())),
    ("password expired", || AuthError::PasswordExpired),
    ("password has expired", || AuthError::PasswordExpired),
    // FreeIPA reports this before it has checked the password. It is not mapped to
    // `PasswordExpired`, because that error implies that the password was correct.
    ("password is expired", || {
        AuthError::Disabled("in the directory: its password has expired".to_owned())
    }),
    ("inactiv", || AuthError::Disabled("in the directory".to_owned())),
    ("disabled", || AuthError::Disabled("in the directory".to_owned())),
    ("expired", || AuthError::Expired),
];

fn from_message(text: &str) -> Option<AuthError> {
    let text = text.to_lowercase();
    KNOWN_MESSAGES.iter().find(|(fragment, _)| text.contains(fragment)).map(|(_, reason)| reason())
}

#[cfg(test)]
mod tests {
    use ldap3::controls::{Control, RawControl};

    use super::*;

    fn label(rc: u32, text: &str) -> (Option<&'static str>, bool) {
        let (matched, text) = (String::new(), text.to_owned());
        let result = LdapResult { rc, matched, text, refs: Vec::new(), ctrls: Vec::new() };
        let reason = check_bind_result(SourceKind::Ldap, &result).err();
        (reason.as_ref().map(AuthError::label), reason.is_some_and(|reason| reason.is_guess()))
    }

    #[test]
    fn only_ad_wrong_password_counts_as_guess() {
        for (code, what) in [
            ("52e", "wrong_password"),
            ("52E", "wrong_password"),
            ("525", "gone"),
            ("52f", "tickets_only"),
            ("530", "log_on_hours"),
            ("531", "log_on_computer"),
            ("532", "password_expired"),
            ("533", "disabled"),
            ("534", "log_on_right"),
            ("568", "too_many_groups"),
            ("569", "log_on_right"),
            ("701", "expired"),
            ("773", "password_expired"),
            ("775", "locked_out"),
            ("51f", "not_looked_at"),
            ("", "wrong_password"),
        ] {
            let text = format!(
                "80090308: LdapErr: DSID-0C0903A9, comment: AcceptSecurityContext error, data {code}, v1db1"
            );
            assert_eq!(label(49, &text), (Some(what), what == "wrong_password"), "{code}");
        }
    }

    #[test]
    fn result_50_from_open_directory_counts_as_a_guess() {
        let (matched, text) = (String::new(), String::new());
        let result = LdapResult { rc: 50, matched, text, refs: Vec::new(), ctrls: Vec::new() };
        let checked = check_bind_result(SourceKind::OpenDirectory, &result);
        assert_eq!(checked, Err(AuthError::WrongPassword));
    }

    #[test]
    fn policy_control_is_used_when_message_is_unknown() {
        let raw = |error| RawControl {
            ctype: ppolicy::request().ctype,
            crit: false,
            val: Some(vec![0x30, 3, 0x81, 1, error]),
        };
        for (rc, text, error, what) in [
            (49, "", 0, "password_expired"),
            (49, "", 1, "locked_out"),
            (49, "Password is expired.\n", 0, "disabled"),
            (53, "Account inactivated. Contact system administrator.", 1, "disabled"),
        ] {
            let (matched, text) = (String::new(), text.to_owned());
            let ctrls = vec![Control(None, raw(error))];
            let result = LdapResult { rc, matched, text, refs: Vec::new(), ctrls };
            assert_eq!(
                check_bind_result(SourceKind::Ldap, &result).err().as_ref().map(AuthError::label),
                Some(what),
                "{rc} {error}"
            );
        }
    }

    #[test]
    fn bind_results_of_all_server_types_are_mapped() {
        for (rc, text, what) in [
            (0, "", None),
            (49, "", Some("wrong_password")),
            (49, "Invalid credentials", Some("wrong_password")),
            (49, "invalid data supplied", Some("wrong_password")),
            (49, "password expired!", Some("password_expired")),
            (49, "Password is expired.", Some("disabled")),
            (49, "Account locked", Some("locked_out")),
            (19, "Exceed password retry limit. Please try later.", Some("locked_out")),
            (19, "Account inactivity limit exceeded.", Some("disabled")),
            (19, "", Some("locked_out")),
            (53, "Account inactivated. Contact system administrator.", Some("disabled")),
            (53, "Too many failed logins.\n", Some("locked_out")),
            (53, "", Some("disabled")),
            (32, "", Some("gone")),
            (48, "", Some("no_password")),
            (8, "", Some("not_looked_at")),
            (13, "confidentiality required", Some("not_looked_at")),
            (50, "", Some("not_looked_at")),
            (10, "", Some("not_looked_at")), // A referral is never followed with a password.
            (80, "", Some("not_looked_at")),
        ] {
            assert_eq!(label(rc, text), (what, what == Some("wrong_password")), "{rc} {text}");
        }
    }
}
