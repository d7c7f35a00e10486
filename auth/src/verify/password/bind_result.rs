//! Interprets the result of an LDAP bind. Only an explicit rejection of the password counts as a
//! wrong password, because no other error may lead to a lockout.

use ldap3::LdapResult;

use super::{DirectoryAuthError, ppolicy};
use crate::{AuthError, error::escaped};

/// LDAP result codes (RFC 4511 appendix A.2).
pub(super) mod code {
    pub(crate) const SUCCESS: u32 = 0;
    pub(crate) const STRONGER_AUTH_REQUIRED: u32 = 8;
    pub(crate) const CONFIDENTIALITY_REQUIRED: u32 = 13;
    pub(crate) const CONSTRAINT_VIOLATION: u32 = 19;
    pub(crate) const NO_SUCH_OBJECT: u32 = 32;
    pub(crate) const INAPPROPRIATE_AUTHENTICATION: u32 = 48;
    pub(crate) const INVALID_CREDENTIALS: u32 = 49;
    pub(crate) const INSUFFICIENT_RIGHTS: u32 = 50;
    pub(crate) const BUSY: u32 = 51;
    pub(crate) const UNAVAILABLE: u32 = 52;
    pub(crate) const UNWILLING_TO_PERFORM: u32 = 53;
}

/// Maps a bind result to an authentication result. An unknown result is a rejection, even if it may
/// be temporary.
pub(super) fn check_bind_result(result: &LdapResult) -> Result<(), AuthError> {
    let text = result.text.trim();
    let not_checked = |cause: &str| match text {
        "" => DirectoryAuthError::NotLookedAt(cause.to_owned()).into(),
        text => DirectoryAuthError::NotLookedAt(format!("{cause} ({})", escaped(text))).into(),
    };
    Err(match result.rc {
        code::SUCCESS => return Ok(()),
        code::INVALID_CREDENTIALS => {
            // The diagnostic message takes precedence over the password policy control, because
            // FreeIPA's control reports "expired" before the password has been checked.
            let from_control = || ppolicy::parse_response(&result.ctrls);
            from_ad_code(text)
                .or_else(|| from_message(text))
                .or_else(from_control)
                .unwrap_or(AuthError::WrongPassword)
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

/// Parses the hexadecimal Win32 error (MS-ERREF §2.2) in an Active Directory message such as
/// `… data 52e, …`.
fn from_ad_code(text: &str) -> Option<AuthError> {
    let word = text.split("data ").nth(1)?.split(|c: char| !c.is_alphanumeric()).next()?;
    let locked = || AuthError::LockedOut("in the directory".to_owned());
    Some(match u32::from_str_radix(word, 16).ok()? {
        0x56 | 0x52b | 0x52e => AuthError::WrongPassword,
        0x525 => DirectoryAuthError::Gone.into(),
        0x52f => DirectoryAuthError::TicketsOnly.into(),
        0x530 => DirectoryAuthError::Hours.into(),
        0x531 => DirectoryAuthError::Computer.into(),
        0x534 | 0x569 => DirectoryAuthError::Right.into(),
        0x568 => DirectoryAuthError::TooManyGroups.into(),
        0x532 | 0x773 => AuthError::PasswordExpired,
        0x533 => AuthError::Disabled("in the directory".to_owned()),
        0x701 => AuthError::Expired,
        0x775 => locked(),
        // The remaining codes concern domain controllers and trusts.
        other if text.contains("LdapErr") => {
            DirectoryAuthError::NotLookedAt(format!("Windows error {other}, hexadecimal {word}"))
                .into()
        }
        _ => return None,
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
        let reason = check_bind_result(&result).err();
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
                check_bind_result(&result).err().as_ref().map(AuthError::label),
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
