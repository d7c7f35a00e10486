//! The reasons for which Windows and Apple's servers refuse a sign-in, and the codes by which
//! LDAP, Kerberos and Netlogon report them.

use posthouse_directory::SourceKind;

/// LDAP result codes (RFC 4511 appendix A).
pub mod code {
    pub const SUCCESS: u32 = 0;
    pub const SIZE_LIMIT_EXCEEDED: u32 = 4;
    pub const STRONGER_AUTH_REQUIRED: u32 = 8;
    pub const REFERRAL: u32 = 10;
    pub const ADMIN_LIMIT_EXCEEDED: u32 = 11;
    pub const CONFIDENTIALITY_REQUIRED: u32 = 13;
    pub const CONSTRAINT_VIOLATION: u32 = 19;
    pub const NO_SUCH_OBJECT: u32 = 32;
    pub const INVALID_DN_SYNTAX: u32 = 34;
    pub const INAPPROPRIATE_AUTHENTICATION: u32 = 48;
    pub const INVALID_CREDENTIALS: u32 = 49;
    pub const INSUFFICIENT_RIGHTS: u32 = 50;
    pub const BUSY: u32 = 51;
    pub const UNAVAILABLE: u32 = 52;
    pub const UNWILLING_TO_PERFORM: u32 = 53;
    pub const ENTRY_ALREADY_EXISTS: u32 = 68;
}

/// The reason why a directory refuses an account. The message completes a sentence about the
/// account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignInRefusal {
    #[error("its password is wrong")]
    WrongPassword,
    #[error("it does not exist")]
    UnknownUser,
    /// The account is in Protected Users, or an authentication policy restricts it.
    #[error("it may sign in only with Kerberos")]
    TicketsOnly,
    #[error("sign-in is not permitted at this time")]
    LogonHours,
    #[error("sign-in is not permitted from this host")]
    Workstation,
    #[error("it lacks the right to access the domain controller from the network")]
    LogonRight,
    #[error("it is in too many groups")]
    TooManyGroups,
    #[error("its password has expired")]
    PasswordExpired,
    #[error("its password must be changed first")]
    PasswordMustChange,
    #[error("it is disabled")]
    Disabled,
    #[error("it has expired")]
    Expired,
    #[error("it is locked out")]
    LockedOut,
    /// A KDC has refused the account without saying which of three reasons applies.
    #[error("it is disabled, expired or locked out")]
    Revoked,
}

/// A code by which a server reports a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultCode {
    /// A Win32 error in the message of an LDAP bind response (MS-ERREF §2.2).
    Win32(u32),
    /// An NTSTATUS from Netlogon, or in the data of a Kerberos error (MS-ERREF §2.3.1).
    NtStatus(u32),
    /// A Kerberos error (RFC 4120 §7.5.9).
    Kerberos(i32),
    /// The result code of a bind response from Open Directory that has no message.
    OpenDirectory(u32),
}

const CODES: &[(SignInRefusal, &[ResultCode])] = {
    use ResultCode::{Kerberos, NtStatus, OpenDirectory, Win32};
    use SignInRefusal::*;
    &[
        (WrongPassword, &[Win32(0x52e), Win32(0x52b), Win32(0x56)]),
        (WrongPassword, &[NtStatus(0xc000_006a), NtStatus(0xc000_006d)]),
        (WrongPassword, &[Kerberos(24), Kerberos(31)]),
        // Apple's slapd answers every failed simple bind in this way, also for an expired password.
        (WrongPassword, &[OpenDirectory(code::INSUFFICIENT_RIGHTS)]),
        (UnknownUser, &[Win32(0x525), NtStatus(0xc000_0064), Kerberos(6)]),
        (TicketsOnly, &[Win32(0x52f), NtStatus(0xc000_006e)]),
        (LogonHours, &[Win32(0x530), NtStatus(0xc000_006f)]),
        (Workstation, &[Win32(0x531), NtStatus(0xc000_0070)]),
        (LogonRight, &[Win32(0x534), Win32(0x569), NtStatus(0xc000_015b)]),
        (TooManyGroups, &[Win32(0x568), NtStatus(0xc000_015a)]),
        (PasswordExpired, &[Win32(0x532), NtStatus(0xc000_0071), Kerberos(23)]),
        (PasswordMustChange, &[Win32(0x773), NtStatus(0xc000_0224)]),
        (Disabled, &[Win32(0x533), NtStatus(0xc000_0072)]),
        (Expired, &[Win32(0x701), NtStatus(0xc000_0193), Kerberos(1)]),
        (LockedOut, &[Win32(0x775), NtStatus(0xc000_0234)]),
        // Heimdal, and with it Open Directory, reports a disabled account as KDC_ERR_POLICY.
        (Revoked, &[Kerberos(18), Kerberos(12)]),
    ]
};

impl ResultCode {
    /// Extracts the code from the response to a simple bind. Windows puts it into the message, as
    /// in `… data 52e, …`.
    pub fn from_bind_response(kind: SourceKind, result: u32, message: &str) -> Option<Self> {
        if kind == SourceKind::OpenDirectory && message.trim().is_empty() {
            return Some(Self::OpenDirectory(result));
        }
        let data = message.split("data ").nth(1).filter(|_| result == code::INVALID_CREDENTIALS)?;
        let word = data.split(|c: char| !c.is_alphanumeric()).next()?;
        u32::from_str_radix(word, 16).ok().map(Self::Win32)
    }

    /// Returns the refusal that the code stands for, or `None` if it does not concern the account.
    pub fn refusal(self) -> Option<SignInRefusal> {
        CODES.iter().find(|(_, codes)| codes.contains(&self)).map(|(refusal, _)| *refusal)
    }
}

#[cfg(test)]
mod tests {
    use SourceKind::{ActiveDirectory, Ldap, OpenDirectory};

    use super::*;

    #[test]
    fn bind_responses_are_explained() {
        let windows = |data| {
            format!(
                "80090308: LdapErr: DSID-0C0903A9, comment: AcceptSecurityContext error, data {data}, v1db1"
            )
        };
        for (kind, result, message, expected) in [
            (ActiveDirectory, 49, windows("52E"), Some(SignInRefusal::WrongPassword)),
            (ActiveDirectory, 49, windows("52f"), Some(SignInRefusal::TicketsOnly)),
            (ActiveDirectory, 49, windows("773"), Some(SignInRefusal::PasswordMustChange)),
            (ActiveDirectory, 49, windows("51f"), None),
            (ActiveDirectory, 8, windows("52e"), None),
            (ActiveDirectory, 50, String::new(), None),
            (OpenDirectory, 50, String::new(), Some(SignInRefusal::WrongPassword)),
            (OpenDirectory, 50, "no access".to_owned(), None),
            (OpenDirectory, 0, String::new(), None),
            (Ldap, 50, String::new(), None),
            (Ldap, 49, "invalid data supplied".to_owned(), None),
        ] {
            let code = ResultCode::from_bind_response(kind, result, &message);
            assert_eq!(code.and_then(ResultCode::refusal), expected, "{result} {message}");
        }
    }

    #[test]
    fn no_code_has_two_meanings() {
        for (refusal, codes) in CODES {
            assert!(codes.iter().all(|code| code.refusal() == Some(*refusal)), "{refusal:?}");
        }
    }
}
