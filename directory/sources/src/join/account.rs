//! Creates, takes over and removes the machine account, and manages its password and SPNs.

use std::collections::HashSet;

use ldap3::{Mod, Scope, ldap_escape};
use posthouse_cluster::Timestamp;
use zeroize::Zeroizing;

use super::{
    JoinError, JoinTarget, SpnConflict, names,
    probe::{MAX_SKEW, skew},
    session::{Access, JoinSession, is_attribute_rejection},
    string_to_key::AES_ONLY,
};
use crate::{BindMethod, BindPassword, SourceError, referrals::dn_to_domain, result_codes::code};

/// UF_WORKSTATION_TRUST_ACCOUNT (MS-SAMR §2.2.1.13).
const WORKSTATION_TRUST: i64 = 0x1000;
/// The other account types: UF_INTERDOMAIN_TRUST_ACCOUNT, UF_SERVER_TRUST_ACCOUNT,
/// UF_NORMAL_ACCOUNT and UF_PARTIAL_SECRETS_ACCOUNT.
const OTHER_ACCOUNT_TYPES: i64 = 0x0800 | 0x2000 | 0x0200 | 0x0400_0000;
/// UF_ACCOUNTDISABLE.
const DISABLED: i64 = 0x2;
/// GUID_COMPUTERS_CONTAINER_W (MS-ADTS §6.1.1.4), the default container for computer accounts.
const COMPUTERS_CONTAINER_GUID: &str = "AA312825768811D1ADED00C04FD8D5CD";
const SPNS_PER_SEARCH: usize = 40;

/// The desired state of the machine account.
#[derive(Clone, Debug)]
pub struct AccountSpec {
    /// The sAMAccountName; see [`super::computer_account_name`].
    pub account: String,
    /// The container, as a full DN or relative to the domain. An empty string selects the domain's
    /// default container.
    pub ou: String,
    /// The host names that clients use. The first is the account's dNSHostName.
    pub hosts: Vec<String>,
    /// The services that need an SPN on each host.
    pub services: Vec<&'static str>,
    /// Whether an existing account of this name may be taken over.
    pub replace: bool,
}

/// The name and password of a directory user who is authorised for the operation.
#[derive(Clone)]
pub struct DirectoryCredentials {
    /// The user name, in the form `Administrator`, `user@domain` or `DOMAIN\user`.
    pub user: String,
    /// The password, which is used once and zeroized.
    pub password: Zeroizing<String>,
}

/// The machine account that a join created or took over.
#[derive(Clone, Debug, Default)]
pub struct JoinResult {
    pub dn: String,
    /// The objectGUID.
    pub guid: Vec<u8>,
    /// The DNS name of the domain, in lower case.
    pub domain: String,
    /// The NetBIOS name of the domain.
    pub netbios: String,
    /// The key version number.
    pub kvno: u32,
    /// Whether the account was created rather than taken over.
    pub created: bool,
    /// The host name of the domain controller that performed the join.
    pub controller: String,
    /// The SPNs that could not be set because of insufficient rights.
    pub missing: Vec<String>,
    pub warnings: Vec<String>,
}

/// The current state of the machine account in the directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountState {
    pub dn: String,
    /// The key version number (msDS-KeyVersionNumber).
    pub kvno: u32,
    /// The account's SPNs.
    pub principals: Vec<String>,
    /// The value of msDS-SupportedEncryptionTypes, if it is set.
    pub etypes: Option<i64>,
    pub disabled: bool,
    /// When the password was last set, in seconds since the Unix epoch.
    pub password_set: Option<i64>,
    /// This node's clock minus the domain controller's, in seconds.
    pub skew: Option<i64>,
    /// The domain controller that was queried.
    pub controller: String,
    /// The method by which the query authenticated.
    pub bind: BindMethod,
    /// The required SPNs that other accounts hold.
    pub conflicts: Vec<SpnConflict>,
}

/// Creates or takes over the account and sets its password.
///
/// # Errors
/// After a [`JoinError`], an account that this call created has been deleted, or the error says
/// that it remains.
pub async fn create_account(
    target: &JoinTarget,
    administrator: &DirectoryCredentials,
    spec: &AccountSpec,
    password: &str,
    now: Timestamp,
) -> Result<JoinResult, JoinError> {
    let mut session = open(target, administrator).await?;
    let location = check_preconditions(&mut session, spec, now).await?;
    let mut result = JoinResult {
        domain: dn_to_domain(&session.root.base).unwrap_or_else(|| target.domain.to_lowercase()),
        netbios: read_netbios_name(&mut session).await.unwrap_or_default(),
        controller: session.controller.host.clone(),
        ..JoinResult::default()
    };
    match create_or_take_over(&mut session, location, spec, password, &mut result).await {
        Ok(()) => Ok(result),
        Err(error) if result.created => {
            let left = undo_join(&session.target(), administrator, &spec.account, &error).await;
            Err(left.unwrap_or(error))
        }
        Err(error) => Err(error),
    }
}

/// Deletes the account that a failed join has created. If it remains, returns the error to report
/// in place of `cause`.
pub async fn undo_join(
    target: &JoinTarget,
    administrator: &DirectoryCredentials,
    account: &str,
    cause: &(dyn std::error::Error + Sync),
) -> Option<JoinError> {
    let is_deleted = remove_account(target, administrator, account).await == Ok(true);
    let (account, cause) = (account.to_owned(), cause.to_string());
    (!is_deleted).then_some(JoinError::AccountLeftBehind { account, cause })
}

async fn create_or_take_over(
    session: &mut JoinSession,
    location: AccountLocation,
    spec: &AccountSpec,
    password: &str,
    result: &mut JoinResult,
) -> Result<(), JoinError> {
    match location {
        AccountLocation::Existing(dn) => {
            result.dn = dn;
            take_over(session, spec, password, result).await?;
        }
        AccountLocation::New(dn) => {
            result.dn = dn;
            create(session, spec, password, result).await?;
        }
    }
    let (state, guid) = read_account(session, &spec.account).await?;
    (result.dn, result.kvno, result.guid) = (state.dn, state.kvno, guid);
    Ok(())
}

/// Changes the account's password unless the controller already has the new one, and returns the
/// account's state there.
///
/// # Errors
/// See [`JoinError`].
pub async fn change_password(
    target: &JoinTarget,
    account: &str,
    old: &str,
    new: &str,
) -> Result<AccountState, JoinError> {
    // The new password comes first, because Windows accepts the old one for another hour.
    let password = BindPassword::from(new).or(old);
    let mut session = JoinSession::open(target, Access::Write, account, password).await?;
    if session.used_other_password {
        let (state, _) = read_account(&mut session, account).await?;
        let one = |password: &str| HashSet::from([encode_unicode_pwd(password).to_vec()]);
        let name = b"unicodePwd".to_vec();
        let changes = vec![Mod::Delete(name.clone(), one(old)), Mod::Add(name, one(new))];
        session.modify(&state.dn, changes, "change the machine account's password").await?;
    }
    Ok(read_account(&mut session, account).await?.0)
}

/// Binds as the account, reads its state and checks for SPN conflicts.
///
/// # Errors
/// See [`JoinError`].
pub async fn read_account_state(
    target: &JoinTarget,
    account: &str,
    password: &BindPassword,
    principals: &[String],
    now: Timestamp,
) -> Result<AccountState, JoinError> {
    // A read-only controller may not have replicated a new account or its names yet.
    let mut session = match JoinSession::open(target, Access::Write, account, password).await {
        Err(JoinError::Source(_)) => {
            JoinSession::open(target, Access::Read, account, password).await?
        }
        opened => opened?,
    };
    let (mut state, _) = read_account(&mut session, account).await?;
    state.skew = skew(&session.root, now);
    state.conflicts = find_spn_conflicts(&mut session, principals, account).await?;
    Ok(state)
}

/// Adds the SPNs of the hosts in `spec` and removes those of the `former` hosts, as far as
/// `credentials` permit. Returns the SPNs that are still missing.
///
/// # Errors
/// See [`JoinError`].
pub async fn set_hosts(
    target: &JoinTarget,
    credentials: &DirectoryCredentials,
    spec: &AccountSpec,
    former: &[String],
) -> Result<Vec<String>, JoinError> {
    let mut session = open(target, credentials).await?;
    let (state, _) = read_account(&mut session, &spec.account).await?;
    let principals = names::service_principals(&spec.hosts, &spec.services);
    let conflicts = find_spn_conflicts(&mut session, &principals, &spec.account).await?;
    if !conflicts.is_empty() {
        return Err(JoinError::DuplicateSpns(conflicts));
    }
    let obsolete: Vec<String> =
        former.iter().filter(|h| !spec.hosts.contains(h)).cloned().collect();
    let obsolete: Vec<String> = names::service_principals(&obsolete, &spec.services)
        .into_iter()
        .filter(|name| contains_spn(&state.principals, name))
        .collect();
    for name in obsolete {
        let change = Mod::Delete(b"servicePrincipalName".to_vec(), value_set([name.as_str()]));
        if let Err(error) =
            session.modify(&state.dn, vec![change], "remove service principal names").await
        {
            tracing::warn!(target: "warning", name, %error, "cannot remove an SPN from the machine account");
        }
    }
    add_spns(&mut session, &state, &principals).await
}

/// Deletes the account, or disables it if deletion is not permitted. Returns `false` if it was only
/// disabled.
///
/// # Errors
/// See [`JoinError`].
pub async fn remove_account(
    target: &JoinTarget,
    credentials: &DirectoryCredentials,
    account: &str,
) -> Result<bool, JoinError> {
    let mut session = open(target, credentials).await?;
    let (state, _) = match read_account(&mut session, account).await {
        Err(JoinError::AccountNotFound(_)) => return Ok(true),
        found => found?,
    };
    match session.delete(&state.dn, "delete the machine account").await {
        Ok(()) => Ok(true),
        Err(error) if is_attribute_rejection(&error) => {
            let value = (WORKSTATION_TRUST | DISABLED).to_string();
            let change = Mod::Replace(b"userAccountControl".to_vec(), value_set([value.as_str()]));
            session.modify(&state.dn, vec![change], "disable the machine account").await?;
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Binds to a writable controller.
pub(super) async fn open(
    target: &JoinTarget,
    credentials: &DirectoryCredentials,
) -> Result<JoinSession, JoinError> {
    JoinSession::open(target, Access::Write, &credentials.user, credentials.password.as_str()).await
}

/// The DN of the existing account, or of the account to create.
pub(super) enum AccountLocation {
    Existing(String),
    New(String),
}

/// Runs all checks that are possible before the directory is changed.
pub(super) async fn check_preconditions(
    session: &mut JoinSession,
    spec: &AccountSpec,
    now: Timestamp,
) -> Result<AccountLocation, JoinError> {
    if let Some(seconds) = skew(&session.root, now).filter(|skew| skew.abs() > MAX_SKEW) {
        return Err(JoinError::ClockSkew { host: session.controller.host.clone(), seconds });
    }
    let principals = names::service_principals(&spec.hosts, &spec.services);
    let conflicts = find_spn_conflicts(session, &principals, &spec.account).await?;
    if !conflicts.is_empty() {
        return Err(JoinError::DuplicateSpns(conflicts));
    }
    let attributes = ["objectGUID", "objectClass", "userAccountControl"];
    let present = find_account(session, &spec.account, &attributes).await?;
    match present {
        Some(entry) if spec.replace && !is_member_computer(&entry) => {
            Err(JoinError::NotComputer { account: spec.account.clone(), dn: entry.dn })
        }
        Some(entry) if spec.replace => Ok(AccountLocation::Existing(entry.dn)),
        Some(entry) => {
            Err(JoinError::AccountExists { account: spec.account.clone(), dn: entry.dn })
        }
        None => {
            let container = resolve_container(session, &spec.ou).await?;
            let name = spec.account.trim_end_matches('$');
            Ok(AccountLocation::New(format!("CN={name},{container}")))
        }
    }
}

/// Returns whether the entry is an ordinary computer account. Resetting the password of a domain
/// controller or a trust account would break the domain.
fn is_member_computer(entry: &crate::ad::LdapEntry) -> bool {
    let kind = entry.number("useraccountcontrol").unwrap_or_default();
    entry.texts("objectclass").any(|class| class.eq_ignore_ascii_case("computer"))
        && kind & WORKSTATION_TRUST != 0
        && kind & OTHER_ACCOUNT_TYPES == 0
}

async fn resolve_container(session: &mut JoinSession, ou: &str) -> Result<String, JoinError> {
    let base = session.root.base.clone();
    if ou.trim().is_empty() {
        let known = format!("<WKGUID={COMPUTERS_CONTAINER_GUID},{base}>");
        let found = session.read_entry(&known, &["distinguishedName"]).await?;
        return Ok(found.map_or_else(|| format!("CN=Computers,{base}"), |entry| entry.dn));
    }
    let dn = names::container_dn(ou, &base);
    match session.read_entry(&dn, &["distinguishedName"]).await {
        Ok(Some(_)) => Ok(dn),
        // An unparsable DN is reported as a missing container.
        Ok(None) | Err(JoinError::Source(_)) => Err(JoinError::NoSuchContainer(dn)),
        Err(error) => Err(error),
    }
}

async fn create(
    session: &mut JoinSession,
    spec: &AccountSpec,
    password: &str,
    result: &mut JoinResult,
) -> Result<(), JoinError> {
    let account = spec.account.as_str();
    let kind = WORKSTATION_TRUST.to_string();
    let required = vec![
        ("objectClass", value_set(["computer"])),
        ("sAMAccountName", value_set([account])),
        ("userAccountControl", value_set([kind.as_str()])),
        ("unicodePwd", HashSet::from([encode_unicode_pwd(password).to_vec()])),
    ];
    let all: Vec<_> = required.iter().cloned().chain(optional_attributes(spec)).collect();
    let bytes = |list: Vec<(&str, HashSet<Vec<u8>>)>| -> Vec<(Vec<u8>, HashSet<Vec<u8>>)> {
        list.into_iter().map(|(name, values)| (name.as_bytes().to_vec(), values)).collect()
    };
    let what = format!("create the computer account {account}");
    match add_account(session, bytes(all), &what, result).await {
        Ok(()) => return Ok(()),
        Err(JoinError::Refused { code: code::ENTRY_ALREADY_EXISTS, .. }) => {
            let (account, dn) = (account.to_owned(), result.dn.clone());
            return Err(JoinError::AccountExists { account, dn });
        }
        // A user whose only right is to create computer accounts cannot set optional attributes at
        // creation, so the account is created again below with only the required ones.
        Err(error) if is_attribute_rejection(&error) => {}
        Err(error) => return Err(error),
    }
    add_account(session, bytes(required), &what, result).await?;
    set_optional_attributes(session, spec, password, result).await
}

async fn add_account(
    session: &mut JoinSession,
    attributes: Vec<(Vec<u8>, HashSet<Vec<u8>>)>,
    operation: &str,
    result: &mut JoinResult,
) -> Result<(), JoinError> {
    let added = session.add(&result.dn, attributes, operation).await;
    // The controller may have created the account although its response was lost.
    result.created =
        matches!(added, Ok(()) | Err(JoinError::Source(SourceError::Interrupted { .. })));
    added
}

/// Sets the optional attributes one at a time with the administrator's rights, falling back to the
/// machine account's own rights.
async fn set_optional_attributes(
    session: &mut JoinSession,
    spec: &AccountSpec,
    password: &str,
    result: &mut JoinResult,
) -> Result<(), JoinError> {
    let target = session.target();
    let mut own = JoinSession::open(&target, Access::Write, &spec.account, password).await?;
    for (name, values) in optional_attributes(spec) {
        if name == "servicePrincipalName" {
            continue;
        }
        let change = || vec![Mod::Replace(name.as_bytes().to_vec(), values.clone())];
        let what = format!("set {name}");
        if session.modify(&result.dn, change(), &what).await.is_err()
            && let Err(error) = own.modify(&result.dn, change(), &what).await
            && name != "description"
        {
            result.warnings.push(error.to_string());
        }
    }
    let principals = names::service_principals(&spec.hosts, &spec.services);
    let (state, _) = read_account(&mut own, &spec.account).await?;
    let missing = add_spns(session, &state, &principals).await?;
    result.missing = if missing.is_empty() {
        missing
    } else {
        let (state, _) = read_account(&mut own, &spec.account).await?;
        add_spns(&mut own, &state, &principals).await?
    };
    Ok(())
}

async fn take_over(
    session: &mut JoinSession,
    spec: &AccountSpec,
    password: &str,
    result: &mut JoinResult,
) -> Result<(), JoinError> {
    let password_change = Mod::Replace(
        b"unicodePwd".to_vec(),
        HashSet::from([encode_unicode_pwd(password).to_vec()]),
    );
    let what = format!("set the password of {}", spec.account);
    session.modify(&result.dn, vec![password_change], &what).await?;
    let enable = Mod::Replace(
        b"userAccountControl".to_vec(),
        value_set([WORKSTATION_TRUST.to_string().as_str()]),
    );
    if let Err(error) = session.modify(&result.dn, vec![enable], "enable the account").await {
        result.warnings.push(error.to_string());
    }
    set_optional_attributes(session, spec, password, result).await
}

/// Returns the attributes that are not required to create the account.
fn optional_attributes(spec: &AccountSpec) -> Vec<(&'static str, HashSet<Vec<u8>>)> {
    let principals = names::service_principals(&spec.hosts, &spec.services);
    let host = spec.hosts.first().map_or("", String::as_str);
    let etypes = AES_ONLY.to_string();
    vec![
        ("dNSHostName", value_set([host])),
        ("msDS-SupportedEncryptionTypes", value_set([etypes.as_str()])),
        ("description", value_set(["Posthouse: mail for this domain"])),
        ("servicePrincipalName", value_set(principals.iter().map(String::as_str))),
    ]
}

/// Adds the missing SPNs one at a time. Returns those that could not be added because of
/// insufficient rights.
async fn add_spns(
    session: &mut JoinSession,
    state: &AccountState,
    principals: &[String],
) -> Result<Vec<String>, JoinError> {
    let mut missing = Vec::new();
    for name in principals.iter().filter(|name| !contains_spn(&state.principals, name)) {
        let change = Mod::Add(b"servicePrincipalName".to_vec(), value_set([name.as_str()]));
        match session.modify(&state.dn, vec![change], "add service principal names").await {
            Ok(()) => {}
            Err(error) if is_attribute_rejection(&error) => missing.push(name.clone()),
            Err(error) => return Err(error),
        }
    }
    Ok(missing)
}

const STATE_ATTRIBUTES: &[&str] = &[
    "objectGUID",
    "msDS-KeyVersionNumber",
    "servicePrincipalName",
    "msDS-SupportedEncryptionTypes",
    "userAccountControl",
    "pwdLastSet",
];

async fn find_account(
    session: &mut JoinSession,
    account: &str,
    attributes: &[&str],
) -> Result<Option<crate::ad::LdapEntry>, JoinError> {
    let filter = format!("(sAMAccountName={})", ldap_escape(account));
    Ok(session.search_domain(&filter, attributes).await?.into_iter().next())
}

async fn read_account(
    session: &mut JoinSession,
    account: &str,
) -> Result<(AccountState, Vec<u8>), JoinError> {
    let entry = find_account(session, account, STATE_ATTRIBUTES).await?;
    let entry = entry.ok_or_else(|| JoinError::AccountNotFound(account.to_owned()))?;
    let number = |name: &str| entry.number(name);
    let state = AccountState {
        dn: entry.dn.clone(),
        kvno: number("msds-keyversionnumber").and_then(|n| u32::try_from(n).ok()).unwrap_or(0),
        principals: entry.texts("serviceprincipalname").map(str::to_owned).collect(),
        etypes: number("msds-supportedencryptiontypes"),
        disabled: number("useraccountcontrol").is_some_and(|flags| flags & DISABLED != 0),
        password_set: number("pwdlastset").map(|ticks| ticks / 10_000_000 - 11_644_473_600),
        skew: None,
        controller: session.controller.address(),
        bind: session.bind.clone(),
        conflicts: Vec::new(),
    };
    Ok((state, entry.bytes("objectguid").unwrap_or_default().to_vec()))
}

/// Returns those of `principals` that other accounts hold.
async fn find_spn_conflicts(
    session: &mut JoinSession,
    principals: &[String],
    own: &str,
) -> Result<Vec<SpnConflict>, JoinError> {
    let mut found = Vec::new();
    for chunk in principals.chunks(SPNS_PER_SEARCH) {
        let any: String =
            chunk.iter().map(|n| format!("(servicePrincipalName={})", ldap_escape(n))).collect();
        let attributes = &["sAMAccountName", "servicePrincipalName"];
        for entry in session.search_domain(&format!("(|{any})"), attributes).await? {
            let account = entry.text("samaccountname");
            if account.eq_ignore_ascii_case(own) {
                continue;
            }
            let theirs: Vec<String> =
                entry.texts("serviceprincipalname").map(str::to_owned).collect();
            found.extend(chunk.iter().filter(|name| contains_spn(&theirs, name)).map(|name| {
                SpnConflict {
                    principal: name.clone(),
                    account: account.to_owned(),
                    dn: entry.dn.clone(),
                }
            }));
        }
    }
    Ok(found)
}

async fn read_netbios_name(session: &mut JoinSession) -> Option<String> {
    let partitions = format!("CN=Partitions,{}", session.root.configuration);
    let filter =
        format!("(&(objectClass=crossRef)(nCName={}))", ldap_escape(session.root.base.as_str()));
    let found = session.search(&partitions, Scope::OneLevel, &filter, &["nETBIOSName"]).await;
    let name = found.ok()?.first()?.text("netbiosname").to_owned();
    (!name.is_empty()).then_some(name)
}

fn contains_spn(names: &[String], name: &str) -> bool {
    names.iter().any(|present| present.eq_ignore_ascii_case(name))
}

fn value_set<'a>(values: impl IntoIterator<Item = &'a str>) -> HashSet<Vec<u8>> {
    values.into_iter().map(|value| value.as_bytes().to_vec()).collect()
}

/// Encodes a password as a unicodePwd value: quoted, in UTF-16 (MS-ADTS §3.1.1.3.1.5.1).
pub fn encode_unicode_pwd(password: &str) -> Zeroizing<Vec<u8>> {
    let units = format!("\"{password}\"");
    let units = Zeroizing::new(units);
    Zeroizing::new(units.encode_utf16().flat_map(u16::to_le_bytes).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_member_computer_accounts_are_taken_over() {
        let entry = |class: &str, kind: i64| {
            let attribute = |name: &str, value: &str| (name.to_owned(), vec![value.into()]);
            let kind = kind.to_string();
            crate::ad::LdapEntry::new(
                "CN=x",
                [attribute("objectClass", class), attribute("userAccountControl", &kind)],
            )
        };
        for (class, kind, good) in [
            ("computer", 0x1000, true),
            ("computer", 0x1002, true),
            ("computer", 0x0008_2000, false),
            ("computer", 0x0400_1000, false),
            ("user", 0x0200, false),
            ("user", 0x1000, false),
            ("computer", 0, false),
        ] {
            assert_eq!(is_member_computer(&entry(class, kind)), good, "{class} {kind:#x}");
        }
    }

    #[test]
    fn unicode_pwd_is_quoted_utf16() {
        assert_eq!(*encode_unicode_pwd("a"), [0x22, 0, 0x61, 0, 0x22, 0]);
    }
}
