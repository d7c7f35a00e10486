//! Changes a mapped user's password in the external directory, through LDAP or at the KDC
//! (RFC 3244).

use std::{collections::HashSet, time::Duration};

use ldap3::{Ldap, LdapResult, Mod, exop::PasswordModify};
use posthouse_directory::{Account, SourceKind, SourceSpec};
use posthouse_net::egress;
use posthouse_sources::{
    PasswordChange, SourceError, UnboundConnection, first_writable,
    join::encode_unicode_pwd,
    result_codes::{SignInRefusal, code},
};
use tokio::time::{Instant, timeout_at};

use super::{
    ExternalDirectories,
    bind_result::check_bind_result,
    directories::{account_source, source_options},
    entry::UserEntry,
    lookup::{self, read},
    mapped::{self, is_verified_by_kdc, primary_principal},
    ppolicy,
    text::Password,
    verify_error::VerifyError,
};
use crate::{AuthError, error::escaped, verify::kerberos::kpasswd};

/// The timeout of a password change, across all controllers.
const TIMEOUT: Duration = Duration::from_secs(15);
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);
/// ERROR_INVALID_PASSWORD and ERROR_PASSWORD_RESTRICTION (MS-ERREF §2.2), as they appear at the
/// start of Active Directory's messages.
const INVALID_PASSWORD: &str = "00000056";
const PASSWORD_RESTRICTION: &str = "0000052D";

/// The method used to change a mapped user's password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeMethod {
    /// A modification of Active Directory's `unicodePwd` attribute (MS-ADTS §3.1.1.3.1.5).
    UnicodePwd,
    /// [`Self::UnicodePwd`], or Kerberos if the user cannot bind, like a member of Protected Users.
    UnicodePwdOrKerberos,
    /// The Password Modify extended operation (RFC 3062).
    Modify,
    /// The Kerberos change password protocol (RFC 3244).
    Kerberos,
}

/// Returns the method for this account, or `None` if its source does not allow password changes
/// through Posthouse.
pub(crate) fn change_method(
    directories: &ExternalDirectories,
    account: &Account,
) -> Option<ChangeMethod> {
    let source = account_source(&directories.ctx, account)?;
    let wanted = source_options(&directories.ctx, &source).ok()?.password_change;
    let is_verified_by_kdc = is_verified_by_kdc(directories, &source);
    select_method(source.kind, wanted, primary_principal(account).is_some(), is_verified_by_kdc)
}

fn select_method(
    kind: SourceKind,
    wanted: PasswordChange,
    has_principal: bool,
    is_verified_by_kdc: bool,
) -> Option<ChangeMethod> {
    let may_use_kdc = wanted == PasswordChange::Auto && has_principal;
    match (kind, wanted) {
        (SourceKind::Scim, _) | (_, PasswordChange::Never) => None,
        (_, PasswordChange::Kerberos) => has_principal.then_some(ChangeMethod::Kerberos),
        // LDAP is preferred, because the Kerberos call reports a failure with some builds of
        // Windows Server 2025 although the password has changed.
        (SourceKind::ActiveDirectory, _) if may_use_kdc && is_verified_by_kdc => {
            Some(ChangeMethod::UnicodePwdOrKerberos)
        }
        (SourceKind::ActiveDirectory, _) => Some(ChangeMethod::UnicodePwd),
        (SourceKind::OpenDirectory, _) if may_use_kdc => Some(ChangeMethod::Kerberos),
        (SourceKind::OpenDirectory | SourceKind::Ldap, _) => Some(ChangeMethod::Modify),
    }
}

/// Changes the password on a single writable controller. The old password must have been verified or have
/// expired. If the directory rejects the new password, the error is [`AuthError::NewPassword`].
pub(crate) async fn change(
    directories: &ExternalDirectories,
    account: &Account,
    old: &Password,
    new: &Password,
) -> Result<(), AuthError> {
    let deadline = Instant::now() + TIMEOUT;
    let source = account_source(&directories.ctx, account)
        .filter(|_| change_method(directories, account).is_some());
    let not_allowed =
        || AuthError::NewPassword("the password must be changed in the directory".to_owned());
    let (source, way) = source.zip(change_method(directories, account)).ok_or_else(not_allowed)?;
    egress::check().map_err(|refusal| AuthError::NewPassword(refusal.to_string()))?;
    let changed = async {
        let _permit = directories.controllers.permit(deadline).await?;
        let bind = match way {
            ChangeMethod::Kerberos => None,
            ChangeMethod::UnicodePwd => {
                Some(bind_as_user(directories, &source, account, old).await?)
            }
            ChangeMethod::UnicodePwdOrKerberos => {
                bind_as_user(directories, &source, account, old).await.ok()
            }
            ChangeMethod::Modify => {
                let changed =
                    change_by_password_modify(directories, &source, account, old, new, deadline);
                return changed.await.map(|()| ChangedBy::Ldap);
            }
        };
        match bind {
            Some(UserBind { entry, ldap: Some(ldap) }) => {
                change_by_unicode_pwd(ldap, &entry, old, new).await.map(|()| ChangedBy::Ldap)
            }
            _ => change_by_kerberos(directories, account, old, new).await.map(|()| ChangedBy::Kdc),
        }
    };
    let timed_out = |_| {
        let text = "the directory did not respond in time; the password may have been changed";
        Err(VerifyError::Unreachable(text.to_owned()))
    };
    let changed = timeout_at(deadline, Box::pin(changed)).await.unwrap_or_else(timed_out);
    match changed.map_err(VerifyError::into_auth_error)? {
        ChangedBy::Ldap => Ok(()),
        ChangedBy::Kdc => confirm_change(directories, account, old, new).await,
    }
}

enum ChangedBy {
    Ldap,
    Kdc,
}

async fn change_by_kerberos(
    directories: &ExternalDirectories,
    account: &Account,
    old: &Password,
    new: &Password,
) -> Result<(), VerifyError> {
    let name = primary_principal(account).ok_or_else(no_principal_error)?.to_owned();
    let (old, new) = (old.clone(), new.clone());
    let work =
        directories.kdc_pool.run(move || kpasswd::change(&name, old.as_sent(), new.as_sent()));
    work.await.map_err(|_| VerifyError::NotSent(AuthError::Busy))?
}

/// Proves that the real directory has made a change. Neither a KDC's report that a password has
/// expired nor its reply to the change is authenticated, so a spoofed KDC could fake both.
async fn confirm_change(
    directories: &ExternalDirectories,
    account: &Account,
    old: &Password,
    new: &Password,
) -> Result<(), AuthError> {
    // The nearest controller may not have replicated the change yet.
    for password in [new, old] {
        let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
        if Box::pin(mapped::verify(directories, account, password, deadline)).await.is_ok() {
            return Ok(());
        }
    }
    let text = "the password was changed at the KDC, but the new one cannot be verified yet";
    Err(AuthError::DirectoryDown(text.to_owned()))
}

async fn change_by_password_modify(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    account: &Account,
    old: &Password,
    new: &Password,
    deadline: Instant,
) -> Result<(), VerifyError> {
    let UserBind { entry, ldap } = bind_as_user(directories, source, account, old).await?;
    let Some(mut ldap) = ldap else {
        let text = "the directory does not allow an expired password to be changed";
        return Err(VerifyError::Rejected(AuthError::NewPassword(text.to_owned())));
    };
    // The operation changes the password of the bound user, so the entry must be confirmed to be
    // this account's.
    let own_entry = entry.read(&mut ldap).await;
    lookup::confirm_identity(directories, source, account, (&entry, own_entry.as_ref()), deadline)
        .await?;
    let request = PasswordModify {
        user_id: None,
        old_pass: Some(old.as_sent()),
        new_pass: Some(new.as_sent()),
    };
    let answer = ldap.extended(request).await.map_err(connection_error)?;
    check_change_result(&answer.1, None)
}

async fn change_by_unicode_pwd(
    mut ldap: Ldap,
    entry: &UserEntry,
    old: &Password,
    new: &Password,
) -> Result<(), VerifyError> {
    let one =
        |password: &Password| HashSet::from([encode_unicode_pwd(password.as_sent()).to_vec()]);
    let changes = || {
        let name = b"unicodePwd".to_vec();
        vec![Mod::Delete(name.clone(), one(old)), Mod::Add(name, one(new))]
    };
    // The entry is addressed by its GUID, regardless of which user is bound.
    let mut answer = ldap.modify(&entry.object_dn(), changes()).await.map_err(connection_error)?;
    if answer.rc == code::NO_SUCH_OBJECT {
        answer = ldap.modify(&entry.dn, changes()).await.map_err(connection_error)?;
    }
    let rules = if answer.rc == code::SUCCESS { None } else { rules(&mut ldap).await };
    check_change_result(&answer, rules)
}

/// A connection to a writable controller that has accepted a user's old password.
struct UserBind {
    entry: UserEntry,
    /// The connection, or `None` if the password has expired and nobody could bind instead.
    ldap: Option<Ldap>,
}

/// Binds as the user with the old password. An expired password cannot bind, so the source's bind
/// account is then used in Active Directory, which lets anyone make the change who knows the old
/// password.
async fn bind_as_user(
    directories: &ExternalDirectories,
    source: &SourceSpec,
    account: &Account,
    old: &Password,
) -> Result<UserBind, VerifyError> {
    let entry = lookup::user_entry(directories, source, account)?;
    let name = entry.name.as_str();
    let bind = |mut connection: UnboundConnection| async move {
        Ok(match try_user_bind(source, &mut connection, name, old).await? {
            Err(AuthError::PasswordExpired) if source.kind == SourceKind::ActiveDirectory => {
                Ok(lookup::bind_as_source(directories, source, &mut connection).await?)
            }
            Err(AuthError::PasswordExpired) => Ok(None),
            bound => bound.map(Some),
        })
    };
    let bound = first_writable(source, bind).await;
    let bound = bound.map_err(|error| VerifyError::Unreachable(error.to_string()))?;
    Ok(UserBind { ldap: bound.map_err(VerifyError::Rejected)?, entry })
}

/// Returns the bound connection or the directory's refusal. An error means that the controller has
/// failed.
async fn try_user_bind(
    source: &SourceSpec,
    connection: &mut UnboundConnection,
    name: &str,
    password: &Password,
) -> Result<Result<Ldap, AuthError>, SourceError> {
    let Some(mut ldap) = connection.over_tls() else {
        return match connection.bind(name, &password.as_sent().into()).await {
            Ok(bound) => Ok(Ok(bound.ldap)),
            Err(SourceError::WrongPassword) => Ok(Err(SignInRefusal::WrongPassword.into())),
            Err(SourceError::AccountRefused(refusal)) => Ok(Err(refusal.into())),
            Err(error) => Err(error),
        };
    };
    let response =
        ldap.with_controls(ppolicy::request()).simple_bind(name, password.as_sent()).await;
    let response = response.map_err(|error| connection.unreachable(&error.to_string()))?;
    Ok(check_bind_result(source.kind, &response).map(|()| ldap))
}

/// Interprets the result of a password change. `rules` describes the directory's password policy.
fn check_change_result(answer: &LdapResult, rules: Option<String>) -> Result<(), VerifyError> {
    let refused = |text: String| Err(VerifyError::Rejected(AuthError::NewPassword(text)));
    match answer.rc {
        code::SUCCESS => Ok(()),
        code::CONSTRAINT_VIOLATION | code::UNWILLING_TO_PERFORM
            if answer.text.contains(INVALID_PASSWORD) =>
        {
            Err(VerifyError::Rejected(AuthError::WrongPassword))
        }
        code::CONSTRAINT_VIOLATION | code::UNWILLING_TO_PERFORM => {
            let cause = cause(&answer.text);
            refused(rules.map_or_else(|| cause.clone(), |rules| format!("{cause}; {rules}")))
        }
        code::INSUFFICIENT_RIGHTS => {
            refused("the directory does not allow you to change your password".to_owned())
        }
        code => {
            let text = format!(
                "the domain controller did not change the password (LDAP result code {code})"
            );
            Err(VerifyError::Rejected(AuthError::DirectoryDown(text)))
        }
    }
}

/// Maps fragments of directory messages to messages for the user. The first match wins.
const REJECTION_MESSAGES: &[(&str, &str)] = &[
    ("too short", "it is too short"),
    ("too young", "the current password was changed too recently"),
    ("history", "it was used before"),
    ("complex", "it is not complex enough"),
];

fn cause(text: &str) -> String {
    let lower = text.to_lowercase();
    let known = REJECTION_MESSAGES.iter().find(|(fragment, _)| lower.contains(fragment));
    match known {
        Some((_, words)) => (*words).to_owned(),
        None if text.is_empty() || text.contains(PASSWORD_RESTRICTION) => {
            "it does not meet the directory's password policy".to_owned()
        }
        None => format!("the directory reported: {}", escaped(text)),
    }
}

/// Describes the domain's password policy (MS-ADTS §3.1.1.4, domain object) if it is readable.
/// Fine-grained policies for individual groups are not considered.
async fn rules(ldap: &mut Ldap) -> Option<String> {
    let root = read(ldap, "", &["defaultNamingContext"]).await?;
    let base = root.attrs.get("defaultNamingContext")?.first()?;
    let names = ["minPwdLength", "pwdHistoryLength", "minPwdAge", "pwdProperties"];
    let domain = read(ldap, base, &names).await?;
    let number = |name: &str| -> i64 {
        let value = domain.attrs.get(name).and_then(|values| values.first());
        value.and_then(|value| value.parse().ok()).unwrap_or(0)
    };
    let [length, history, age, properties] = names.map(number);
    describe_policy(length, history, age, properties)
}

/// Describes a password policy. `age` is in negative 100 ns units, as the directory stores it.
fn describe_policy(length: i64, history: i64, age: i64, properties: i64) -> Option<String> {
    const COMPLEX: i64 = 1;
    const HOUR: i64 = 36_000_000_000;
    let mut requirements = Vec::new();
    if length > 0 {
        requirements.push(format!("at least {length} characters"));
    }
    if properties & COMPLEX != 0 {
        requirements
            .push("three character types (lower case, upper case, digits, symbols)".to_owned());
    }
    if history > 0 {
        requirements.push(format!("no reuse of the last {history} passwords"));
    }
    let hours = age.saturating_neg() / HOUR;
    if hours > 0 {
        requirements.push(format!("{hours} hours between changes"));
    }
    (!requirements.is_empty())
        .then(|| format!("the directory requires {}", requirements.join(", ")))
}

/// Converts a connection error. The controller may have received the old and new passwords, so no
/// other controller is tried.
fn connection_error(error: ldap3::LdapError) -> VerifyError {
    VerifyError::Unreachable(error.to_string())
}

fn no_principal_error() -> VerifyError {
    VerifyError::NotSent(AuthError::NewPassword(
        "the account has no login name in the directory".to_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(rc: u32, text: &str) -> LdapResult {
        let (matched, text) = (String::new(), text.to_owned());
        LdapResult { rc, matched, text, refs: Vec::new(), ctrls: Vec::new() }
    }

    #[test]
    fn active_directory_prefers_ldap_unless_kerberos_is_selected() {
        use ChangeMethod::{Kerberos, Modify, UnicodePwd, UnicodePwdOrKerberos};
        use PasswordChange::{Auto, Never};
        use SourceKind::{ActiveDirectory, OpenDirectory};
        for (kind, wanted, has_principal, is_verified_by_kdc, expected) in [
            (ActiveDirectory, Auto, true, true, Some(UnicodePwdOrKerberos)),
            (ActiveDirectory, Auto, true, false, Some(UnicodePwd)),
            (ActiveDirectory, Auto, false, true, Some(UnicodePwd)),
            (ActiveDirectory, PasswordChange::Ldap, true, true, Some(UnicodePwd)),
            (ActiveDirectory, PasswordChange::Kerberos, true, false, Some(Kerberos)),
            (ActiveDirectory, PasswordChange::Kerberos, false, true, None),
            (ActiveDirectory, Never, true, true, None),
            (OpenDirectory, Auto, true, false, Some(Kerberos)),
            (OpenDirectory, Auto, false, false, Some(Modify)),
            (SourceKind::Ldap, Auto, true, true, Some(Modify)),
            (SourceKind::Scim, Auto, true, true, None),
        ] {
            let method = select_method(kind, wanted, has_principal, is_verified_by_kdc);
            assert_eq!(method, expected, "{kind:?}, {wanted:?}");
        }
    }

    #[test]
    fn directory_rejection_is_translated_for_user() {
        let samba =
            |text| format!("0000052D: Constraint violation - check_password_restrictions: {text}");
        for (rc, text, label, says) in [
            (0, String::new(), None, ""),
            (
                19,
                samba("the password is too short. It should be equal or longer than 7 characters!"),
                Some("new_password"),
                "too short",
            ),
            (
                19,
                samba("the password was already used (in history)!"),
                Some("new_password"),
                "used before",
            ),
            (
                19,
                samba("the password is too young to change!"),
                Some("new_password"),
                "too recently",
            ),
            (
                19,
                samba("the password does not meet the complexity criteria!"),
                Some("new_password"),
                "not complex enough",
            ),
            (
                19,
                "0000052D: SvcErr: DSID-031A12D2, problem 5003, data 0".to_owned(),
                Some("new_password"),
                "password policy",
            ),
            (
                53,
                "0000052D: SvcErr: DSID-031A12D2, problem 5003, data 0".to_owned(),
                Some("new_password"),
                "password policy",
            ),
            (19, "00000056: AtrErr: DSID-03191083".to_owned(), Some("wrong_password"), ""),
            (
                19,
                "Password fails quality checking policy".to_owned(),
                Some("new_password"),
                "quality checking",
            ),
            (19, "two\r\nlines".to_owned(), Some("new_password"), "two\\r\\nlines"),
            (50, String::new(), Some("new_password"), "does not allow you"),
            (1, String::new(), Some("directory_down"), "result code 1"),
        ] {
            let got = check_change_result(&result(rc, &text), None)
                .map_err(VerifyError::into_auth_error)
                .err();
            assert_eq!(got.as_ref().map(AuthError::label), label, "{rc} {text}");
            let words = got.map(|reason| reason.to_string()).unwrap_or_default();
            assert!(words.contains(says), "{rc} {text}: {words}");
        }
    }

    #[test]
    fn domain_policy_is_described_if_present() {
        assert_eq!(describe_policy(0, 0, 0, 0), None);
        let day = -864_000_000_000;
        let words = describe_policy(7, 24, day, 1).unwrap();
        for fragment in ["at least 7", "last 24", "24 hours", "upper case"] {
            assert!(words.contains(fragment), "{words}");
        }
        assert!(describe_policy(7, 0, i64::MIN, 0).is_some());
    }
}
