//! Maps a domain controller's NTSTATUS codes to authentication errors (MS-ERREF §2.3.1).

use posthouse_sources::result_codes::ResultCode;

use super::NtlmError;
use crate::AuthError;

/// Returns the error for a logon that failed with this status.
pub(crate) fn reason(status: u32) -> AuthError {
    let by_controller = |text: &str| AuthError::Ntlm(NtlmError::ByController(text.to_owned()));
    let down = |text: &str| AuthError::DirectoryDown(text.to_owned());
    match status {
        0xc000_0064 => AuthError::UnknownUser,
        0xc000_0250 => AuthError::Ntlm(NtlmError::SmartcardOnly),
        0xc000_006e => by_controller("the account is restricted"),
        0xc000_006f => by_controller("the sign-in is outside the permitted logon hours"),
        0xc000_0070 => by_controller("the workstation is not permitted"),
        0xc000_015b => by_controller("the user has not been granted this logon type"),
        0xc000_0413 => by_controller(
            "the user is not allowed to authenticate to this computer (selective authentication)",
        ),
        0xc000_0418 => by_controller("NTLM is blocked in the Active Directory domain"),
        0xc000_0198..=0xc000_019a => by_controller("the account is not a user account"),
        0xc000_005e | 0xc000_0233 | 0xc000_00b5 => {
            down("the domain controller cannot reach a domain controller of the user's domain")
        }
        0xc000_018a..=0xc000_018d => down("the trust between the domains is broken"),
        0xc000_00df => down("the domain controller does not know the user's domain"),
        other => ResultCode::NtStatus(other).refusal().map_or_else(
            || down(&format!("the domain controller returned NTSTATUS 0x{other:08x}")),
            AuthError::from,
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ntstatus_maps_to_auth_error() {
        for (status, label, guess) in [
            (0xc000_006a, "wrong_password", true),
            (0xc000_006d, "wrong_password", true),
            (0xc000_0064, "unknown_user", true),
            (0xc000_0072, "disabled", false),
            (0xc000_0193, "expired", false),
            (0xc000_0071, "password_expired", false),
            (0xc000_0224, "password_expired", false),
            (0xc000_0234, "locked_out", false),
            (0xc000_0250, "smartcard_only", false),
            (0xc000_0418, "ntlm_by_controller", false),
            (0xc000_0070, "ntlm_by_controller", false),
            (0xc000_005e, "directory_down", false),
            (0xc000_0001, "directory_down", false),
        ] {
            let reason = reason(status);
            assert_eq!((reason.label(), reason.is_guess()), (label, guess), "{status:x}");
        }
    }
}
