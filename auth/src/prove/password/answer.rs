//! Interprets the result of an LDAP bind. Only an explicit rejection of the password counts as a
//! wrong password, because no other error may lead to a lockout.

use ldap3::LdapResult;

use super::{DirectoryRefusal, policy};
use crate::{Reason, reason::escaped};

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
pub(super) fn verdict(result: &LdapResult) -> Result<(), Reason> {
    let text = result.text.trim();
    let not_looked_at = |why: &str| match text {
        "" => DirectoryRefusal::NotLookedAt(why.to_owned()).into(),
        text => DirectoryRefusal::NotLookedAt(format!("{why} ({})", escaped(text))).into(),
    };
    Err(match result.rc {
        code::SUCCESS => return Ok(()),
        code::INVALID_CREDENTIALS => {
            // The message takes precedence, because FreeIPA's control reports "expired" before the
            // password has been checked.
            let told = || policy::told(&result.ctrls);
            by_code(text).or_else(|| by_words(text)).or_else(told).unwrap_or(Reason::WrongPassword)
        }
        code::INAPPROPRIATE_AUTHENTICATION => DirectoryRefusal::NoPassword.into(),
        code::NO_SUCH_OBJECT => DirectoryRefusal::Gone.into(),
        // 389-ds returns this code after too many wrong passwords.
        code::CONSTRAINT_VIOLATION => by_words(text)
            .unwrap_or_else(|| Reason::LockedOut(format!("in the directory ({})", escaped(text)))),
        // 389-ds and FreeIPA return this code for inactivated accounts, among other causes.
        code::UNWILLING_TO_PERFORM => by_words(text)
            .unwrap_or_else(|| Reason::Disabled(format!("in the directory ({})", escaped(text)))),
        code::STRONGER_AUTH_REQUIRED => not_looked_at("it takes no simple binds"),
        code::CONFIDENTIALITY_REQUIRED => not_looked_at("it wants a better protected connection"),
        code::INSUFFICIENT_RIGHTS => not_looked_at("its access rules forbid to compare it"),
        other => not_looked_at(&format!("result {other}")),
    })
}

/// Parses the hexadecimal Win32 error (MS-ERREF §2.2) in an Active Directory message such as
/// `… data 52e, …`.
fn by_code(text: &str) -> Option<Reason> {
    let word = text.split("data ").nth(1)?.split(|c: char| !c.is_alphanumeric()).next()?;
    let locked = || Reason::LockedOut("in the directory".to_owned());
    Some(match u32::from_str_radix(word, 16).ok()? {
        0x56 | 0x52b | 0x52e => Reason::WrongPassword,
        0x525 => DirectoryRefusal::Gone.into(),
        0x52f => DirectoryRefusal::TicketsOnly.into(),
        0x530 => DirectoryRefusal::Hours.into(),
        0x531 => DirectoryRefusal::Computer.into(),
        0x534 | 0x569 => DirectoryRefusal::Right.into(),
        0x568 => DirectoryRefusal::TooManyGroups.into(),
        0x532 | 0x773 => Reason::PasswordExpired,
        0x533 => Reason::Disabled("in the directory".to_owned()),
        0x701 => Reason::Expired,
        0x775 => locked(),
        // The remaining codes concern domain controllers and trusts.
        other if text.contains("LdapErr") => {
            DirectoryRefusal::NotLookedAt(format!("Windows error {other}, hexadecimal {word}"))
                .into()
        }
        _ => return None,
    })
}

/// A fragment of a diagnostic message and the error that it indicates.
type Meaning = (&'static str, fn() -> Reason);

/// Lower-case fragments of other servers' diagnostic messages. The first match wins.
const WORDS: &[Meaning] = &[
    ("retry limit", || Reason::LockedOut("in the directory".to_owned())),
    ("too many failed", || Reason::LockedOut("in the directory".to_owned())),
    ("lockout", || Reason::LockedOut("in the directory".to_owned())),
    ("locked", || Reason::LockedOut("in the directory".to_owned())),
    ("password expired", || Reason::PasswordExpired),
    ("password has expired", || Reason::PasswordExpired),
    // FreeIPA reports this before it has checked the password.
    ("password is expired", || {
        Reason::Disabled("in the directory: its password has expired".to_owned())
    }),
    ("inactiv", || Reason::Disabled("in the directory".to_owned())),
    ("disabled", || Reason::Disabled("in the directory".to_owned())),
    ("expired", || Reason::Expired),
];

fn by_words(text: &str) -> Option<Reason> {
    let text = text.to_lowercase();
    WORDS.iter().find(|(piece, _)| text.contains(piece)).map(|(_, reason)| reason())
}

#[cfg(test)]
mod tests {
    use ldap3::controls::{Control, RawControl};

    use super::*;

    fn label(rc: u32, text: &str) -> (Option<&'static str>, bool) {
        let (matched, text) = (String::new(), text.to_owned());
        let result = LdapResult { rc, matched, text, refs: Vec::new(), ctrls: Vec::new() };
        let reason = verdict(&result).err();
        (reason.as_ref().map(Reason::label), reason.is_some_and(|reason| reason.is_guess()))
    }

    #[test]
    fn only_a_wrong_password_of_active_directory_is_a_guess() {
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
    fn the_control_counts_where_the_text_says_nothing() {
        let raw = |error| RawControl {
            ctype: policy::request().ctype,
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
                verdict(&result).err().as_ref().map(Reason::label),
                Some(what),
                "{rc} {error}"
            );
        }
    }

    #[test]
    fn only_success_is_success_and_each_server_is_understood() {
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
