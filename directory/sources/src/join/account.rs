//! Creates, takes over and removes the machine account, and manages its password and SPNs.

use std::collections::HashSet;

use ldap3::{Mod, Scope, ldap_escape};
use posthouse_cluster::Timestamp;
use zeroize::Zeroizing;

use super::{
    Conflict, JoinError, Target,
    keys::AES_ONLY,
    look::{MAX_SKEW, skew},
    names,
    session::{Session, may_be_partial},
};
use crate::elsewhere::domain_of;

/// UF_WORKSTATION_TRUST_ACCOUNT (MS-SAMR §2.2.1.13).
const WORKSTATION_TRUST: i64 = 0x1000;
/// The other account types: UF_INTERDOMAIN_TRUST_ACCOUNT, UF_SERVER_TRUST_ACCOUNT,
/// UF_NORMAL_ACCOUNT and UF_PARTIAL_SECRETS_ACCOUNT.
const OTHER_KINDS: i64 = 0x0800 | 0x2000 | 0x0200 | 0x0400_0000;
/// UF_ACCOUNTDISABLE.
const DISABLED: i64 = 0x2;
/// GUID_COMPUTERS_CONTAINER_W (MS-ADTS §6.1.1.4), the default container for computer accounts.
const COMPUTERS: &str = "AA312825768811D1ADED00C04FD8D5CD";
const NAMES_AT_ONCE: usize = 40;
/// LDAP result code `entryAlreadyExists` (RFC 4511 appendix A.2).
const ALREADY_EXISTS: u32 = 68;

/// The desired state of the machine account.
#[derive(Clone, Debug)]
pub struct Wanted {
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
pub struct Administrator {
    /// `DirectoryCredentials`, `user@domain` or `DOMAIN\user`.
    pub user: String,
    /// The password, which is used once and zeroized.
    pub password: Zeroizing<String>,
}

/// The machine account that a join created or took over.
#[derive(Clone, Debug, Default)]
pub struct Made {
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
    /// The domain controller that performed the join.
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
    /// The required SPNs that other accounts hold.
    pub conflicts: Vec<Conflict>,
}

/// Checks whether the account could be created, without changing anything.
///
/// # Errors
/// Returns any [`JoinError`] that can be detected in advance.
pub async fn preflight(
    target: &Target,
    administrator: &Administrator,
    wanted: &Wanted,
    now: Timestamp,
) -> Result<(), JoinError> {
    let mut session = open(target, administrator).await?;
    check(&mut session, wanted, now).await.map(drop)
}

/// Creates or takes over the account and sets its password.
///
/// # Errors
/// After a [`JoinError`], the directory is either unchanged or has an account that can be taken
/// over.
pub async fn make(
    target: &Target,
    administrator: &Administrator,
    wanted: &Wanted,
    password: &str,
    now: Timestamp,
) -> Result<Made, JoinError> {
    let mut session = open(target, administrator).await?;
    let place = check(&mut session, wanted, now).await?;
    let mut made = Made {
        domain: domain_of(&session.root.base).unwrap_or_else(|| target.domain.to_lowercase()),
        netbios: netbios(&mut session).await.unwrap_or_default(),
        controller: session.controller.address(),
        ..Made::default()
    };
    if let Err(error) = fill(&mut session, place, wanted, password, &mut made).await {
        if made.created
            && let Err(problem) = remove(&session.target(), administrator, &wanted.account).await
        {
            let account = &wanted.account;
            tracing::warn!(target: "warning", account, %problem, "the account of a failed join stays in the directory");
        }
        return Err(error);
    }
    Ok(made)
}

async fn fill(
    session: &mut Session,
    place: Place,
    wanted: &Wanted,
    password: &str,
    made: &mut Made,
) -> Result<(), JoinError> {
    match place {
        Place::Present(dn) => {
            made.dn = dn;
            take_over(session, wanted, password, made).await?;
        }
        Place::New(dn) => {
            made.dn = dn;
            create(session, wanted, password, made).await?;
        }
    }
    let (state, guid) = read(session, &wanted.account).await?;
    (made.dn, made.kvno, made.guid) = (state.dn, state.kvno, guid);
    Ok(())
}

/// Changes the account's password, authenticating with the old one.
///
/// # Errors
/// See [`JoinError`].
pub async fn change_password(
    target: &Target,
    account: &str,
    old: &str,
    new: &str,
) -> Result<(), JoinError> {
    let mut session = open_as(target, account, old).await?;
    let (state, _) = read(&mut session, account).await?;
    let one = |password: &str| HashSet::from([quoted_password(password).to_vec()]);
    let name = b"unicodePwd".to_vec();
    let changes = vec![Mod::Delete(name.clone(), one(old)), Mod::Add(name, one(new))];
    session.modify(&state.dn, changes, "change the machine account's password").await
}

/// Binds as the account, reads its state and checks for SPN conflicts.
///
/// # Errors
/// See [`JoinError`].
pub async fn state(
    target: &Target,
    account: &str,
    password: &str,
    principals: &[String],
    now: Timestamp,
) -> Result<AccountState, JoinError> {
    let mut session = open_as(target, account, password).await?;
    let (mut state, _) = read(&mut session, account).await?;
    state.skew = skew(&session.root, now);
    state.conflicts = owners(&mut session, principals, account).await?;
    Ok(state)
}

/// Adds the SPNs of the hosts in `spec` and removes those of the `former` hosts, as far as
/// `credentials` permit. Returns the SPNs that are still missing.
///
/// # Errors
/// See [`JoinError`].
pub async fn set_hosts(
    target: &Target,
    by: &Administrator,
    wanted: &Wanted,
    former: &[String],
) -> Result<Vec<String>, JoinError> {
    let mut session = open(target, by).await?;
    let (state, _) = read(&mut session, &wanted.account).await?;
    let principals = names::principals(&wanted.hosts, &wanted.services);
    let conflicts = owners(&mut session, &principals, &wanted.account).await?;
    if !conflicts.is_empty() {
        return Err(JoinError::DuplicateNames(conflicts));
    }
    let gone: Vec<String> = former.iter().filter(|h| !wanted.hosts.contains(h)).cloned().collect();
    let gone: Vec<String> = names::principals(&gone, &wanted.services)
        .into_iter()
        .filter(|name| has(&state.principals, name))
        .collect();
    for name in gone {
        let change = Mod::Delete(b"servicePrincipalName".to_vec(), set([name.as_str()]));
        if let Err(error) = session.modify(&state.dn, vec![change], "remove names").await {
            tracing::warn!(target: "warning", name, %error, "a name of the machine account stays");
        }
    }
    add_names(&mut session, &state, &principals).await
}

/// Deletes the account, or disables it if deletion is not permitted. Returns `false` if it was only
/// disabled.
///
/// # Errors
/// See [`JoinError`].
pub async fn remove(target: &Target, by: &Administrator, account: &str) -> Result<bool, JoinError> {
    let mut session = open(target, by).await?;
    let (state, _) = match read(&mut session, account).await {
        Err(JoinError::AccountGone(_)) => return Ok(true),
        found => found?,
    };
    match session.delete(&state.dn, "remove the machine account").await {
        Ok(()) => Ok(true),
        Err(error) if may_be_partial(&error) => {
            let value = (WORKSTATION_TRUST | DISABLED).to_string();
            let change = Mod::Replace(b"userAccountControl".to_vec(), set([value.as_str()]));
            session.modify(&state.dn, vec![change], "disable the machine account").await?;
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

async fn open(target: &Target, administrator: &Administrator) -> Result<Session, JoinError> {
    Session::open(target, &administrator.user, &administrator.password).await
}

async fn open_as(target: &Target, account: &str, password: &str) -> Result<Session, JoinError> {
    Session::open(target, account, password).await
}

/// The DN of the existing account, or of the account to create.
enum Place {
    Present(String),
    New(String),
}

/// Runs all checks that are possible before the directory is changed.
async fn check(session: &mut Session, wanted: &Wanted, now: Timestamp) -> Result<Place, JoinError> {
    if let Some(seconds) = skew(&session.root, now).filter(|skew| skew.abs() > MAX_SKEW) {
        return Err(JoinError::Clock { host: session.controller.host.clone(), seconds });
    }
    let principals = names::principals(&wanted.hosts, &wanted.services);
    let conflicts = owners(session, &principals, &wanted.account).await?;
    if !conflicts.is_empty() {
        return Err(JoinError::DuplicateNames(conflicts));
    }
    let attributes = ["objectGUID", "objectClass", "userAccountControl"];
    let present = find(session, &wanted.account, &attributes).await?;
    match present {
        Some(entry) if wanted.replace && !is_member(&entry) => {
            Err(JoinError::NotComputer { account: wanted.account.clone(), dn: entry.dn })
        }
        Some(entry) if wanted.replace => Ok(Place::Present(entry.dn)),
        Some(entry) => {
            Err(JoinError::AccountExists { account: wanted.account.clone(), dn: entry.dn })
        }
        None => {
            let place = place(session, &wanted.ou).await?;
            let name = wanted.account.trim_end_matches('$');
            Ok(Place::New(format!("CN={name},{place}")))
        }
    }
}

/// Returns whether the entry is an ordinary computer account. Resetting the password of a domain
/// controller or a trust account would break the domain.
fn is_member(entry: &crate::ad::Entry) -> bool {
    let kind = entry.number("useraccountcontrol").unwrap_or_default();
    entry.texts("objectclass").any(|class| class.eq_ignore_ascii_case("computer"))
        && kind & WORKSTATION_TRUST != 0
        && kind & OTHER_KINDS == 0
}

async fn place(session: &mut Session, ou: &str) -> Result<String, JoinError> {
    let base = session.root.base.clone();
    if ou.trim().is_empty() {
        let known = format!("<WKGUID={COMPUTERS},{base}>");
        let found = session.one(&known, &["distinguishedName"]).await?;
        return Ok(found.map_or_else(|| format!("CN=Computers,{base}"), |entry| entry.dn));
    }
    let dn = names::container(ou, &base);
    match session.one(&dn, &["distinguishedName"]).await {
        Ok(Some(_)) => Ok(dn),
        // An unparsable DN is reported as a missing container.
        Ok(None) | Err(JoinError::Source(_)) => Err(JoinError::NoSuchContainer(dn)),
        Err(error) => Err(error),
    }
}

async fn create(
    session: &mut Session,
    wanted: &Wanted,
    password: &str,
    made: &mut Made,
) -> Result<(), JoinError> {
    let account = wanted.account.as_str();
    let kind = WORKSTATION_TRUST.to_string();
    let least = vec![
        ("objectClass", set(["computer"])),
        ("sAMAccountName", set([account])),
        ("userAccountControl", set([kind.as_str()])),
        ("unicodePwd", HashSet::from([quoted_password(password).to_vec()])),
    ];
    let whole: Vec<_> = least.iter().cloned().chain(details(wanted)).collect();
    let bytes = |list: Vec<(&str, HashSet<Vec<u8>>)>| -> Vec<(Vec<u8>, HashSet<Vec<u8>>)> {
        list.into_iter().map(|(name, values)| (name.as_bytes().to_vec(), values)).collect()
    };
    let what = format!("make the computer account {account}");
    match session.add(&made.dn, bytes(whole), &what).await {
        Ok(()) => {
            made.created = true;
            return Ok(());
        }
        Err(JoinError::Refused { code: ALREADY_EXISTS, .. }) => {
            let (account, dn) = (account.to_owned(), made.dn.clone());
            return Err(JoinError::AccountExists { account, dn });
        }
        // A user who may only create computer accounts is limited to the required attributes at
        // creation.
        Err(error) if may_be_partial(&error) => {}
        Err(error) => return Err(error),
    }
    session.add(&made.dn, bytes(least), &what).await?;
    made.created = true;
    complete(session, wanted, password, made).await
}

/// Sets the optional attributes one at a time with the administrator's rights, falling back to the
/// machine account's own rights.
async fn complete(
    session: &mut Session,
    wanted: &Wanted,
    password: &str,
    made: &mut Made,
) -> Result<(), JoinError> {
    let target = session.target();
    let mut own = open_as(&target, &wanted.account, password).await?;
    for (name, values) in details(wanted) {
        if name == "servicePrincipalName" {
            continue;
        }
        let change = || vec![Mod::Replace(name.as_bytes().to_vec(), values.clone())];
        let what = format!("set {name}");
        if session.modify(&made.dn, change(), &what).await.is_err()
            && let Err(error) = own.modify(&made.dn, change(), &what).await
            && name != "description"
        {
            made.warnings.push(error.to_string());
        }
    }
    let principals = names::principals(&wanted.hosts, &wanted.services);
    let (state, _) = read(&mut own, &wanted.account).await?;
    let missing = add_names(session, &state, &principals).await?;
    made.missing = if missing.is_empty() {
        missing
    } else {
        let (state, _) = read(&mut own, &wanted.account).await?;
        add_names(&mut own, &state, &principals).await?
    };
    Ok(())
}

async fn take_over(
    session: &mut Session,
    wanted: &Wanted,
    password: &str,
    made: &mut Made,
) -> Result<(), JoinError> {
    let password_change =
        Mod::Replace(b"unicodePwd".to_vec(), HashSet::from([quoted_password(password).to_vec()]));
    let what = format!("set the password of {}", wanted.account);
    session.modify(&made.dn, vec![password_change], &what).await?;
    let enable =
        Mod::Replace(b"userAccountControl".to_vec(), set([WORKSTATION_TRUST.to_string().as_str()]));
    if let Err(error) = session.modify(&made.dn, vec![enable], "enable the account").await {
        made.warnings.push(error.to_string());
    }
    complete(session, wanted, password, made).await
}

/// Returns the attributes that are not required to create the account.
fn details(wanted: &Wanted) -> Vec<(&'static str, HashSet<Vec<u8>>)> {
    let principals = names::principals(&wanted.hosts, &wanted.services);
    let host = wanted.hosts.first().map_or("", String::as_str);
    let etypes = AES_ONLY.to_string();
    vec![
        ("dNSHostName", set([host])),
        ("msDS-SupportedEncryptionTypes", set([etypes.as_str()])),
        ("description", set(["Posthouse: mail for this domain"])),
        ("servicePrincipalName", set(principals.iter().map(String::as_str))),
    ]
}

/// Adds the missing SPNs one at a time. Returns those that could not be added because of
/// insufficient rights.
async fn add_names(
    session: &mut Session,
    state: &AccountState,
    principals: &[String],
) -> Result<Vec<String>, JoinError> {
    let mut missing = Vec::new();
    for name in principals.iter().filter(|name| !has(&state.principals, name)) {
        let change = Mod::Add(b"servicePrincipalName".to_vec(), set([name.as_str()]));
        match session.modify(&state.dn, vec![change], "add names").await {
            Ok(()) => {}
            Err(error) if may_be_partial(&error) => missing.push(name.clone()),
            Err(error) => return Err(error),
        }
    }
    Ok(missing)
}

const STATE: &[&str] = &[
    "objectGUID",
    "msDS-KeyVersionNumber",
    "servicePrincipalName",
    "msDS-SupportedEncryptionTypes",
    "userAccountControl",
    "pwdLastSet",
];

async fn find(
    session: &mut Session,
    account: &str,
    attributes: &[&str],
) -> Result<Option<crate::ad::Entry>, JoinError> {
    let filter = format!("(sAMAccountName={})", ldap_escape(account));
    Ok(session.find(&filter, attributes).await?.into_iter().next())
}

async fn read(session: &mut Session, account: &str) -> Result<(AccountState, Vec<u8>), JoinError> {
    let entry = find(session, account, STATE).await?;
    let entry = entry.ok_or_else(|| JoinError::AccountGone(account.to_owned()))?;
    let number = |name: &str| entry.number(name);
    let state = AccountState {
        dn: entry.dn.clone(),
        kvno: number("msds-keyversionnumber").and_then(|n| u32::try_from(n).ok()).unwrap_or(0),
        principals: entry.texts("serviceprincipalname").map(str::to_owned).collect(),
        etypes: number("msds-supportedencryptiontypes"),
        disabled: number("useraccountcontrol").is_some_and(|flags| flags & DISABLED != 0),
        password_set: number("pwdlastset").map(|ticks| ticks / 10_000_000 - 11_644_473_600),
        skew: None,
        controller: session.controller.to_string(),
        conflicts: Vec::new(),
    };
    Ok((state, entry.bytes("objectguid").unwrap_or_default().to_vec()))
}

/// Returns those of `principals` that other accounts hold.
async fn owners(
    session: &mut Session,
    principals: &[String],
    own: &str,
) -> Result<Vec<Conflict>, JoinError> {
    let mut found = Vec::new();
    for some in principals.chunks(NAMES_AT_ONCE) {
        let any: String =
            some.iter().map(|n| format!("(servicePrincipalName={})", ldap_escape(n))).collect();
        let attributes = &["sAMAccountName", "servicePrincipalName"];
        for entry in session.find(&format!("(|{any})"), attributes).await? {
            let account = entry.text("samaccountname");
            if account.eq_ignore_ascii_case(own) {
                continue;
            }
            let theirs: Vec<String> =
                entry.texts("serviceprincipalname").map(str::to_owned).collect();
            found.extend(some.iter().filter(|name| has(&theirs, name)).map(|name| Conflict {
                principal: name.clone(),
                account: account.to_owned(),
                dn: entry.dn.clone(),
            }));
        }
    }
    Ok(found)
}

async fn netbios(session: &mut Session) -> Option<String> {
    let partitions = format!("CN=Partitions,{}", session.root.configuration);
    let filter =
        format!("(&(objectClass=crossRef)(nCName={}))", ldap_escape(session.root.base.as_str()));
    let found = session.search(&partitions, Scope::OneLevel, &filter, &["nETBIOSName"]).await;
    let name = found.ok()?.first()?.text("netbiosname").to_owned();
    (!name.is_empty()).then_some(name)
}

fn has(names: &[String], name: &str) -> bool {
    names.iter().any(|present| present.eq_ignore_ascii_case(name))
}

fn set<'a>(values: impl IntoIterator<Item = &'a str>) -> HashSet<Vec<u8>> {
    values.into_iter().map(|value| value.as_bytes().to_vec()).collect()
}

/// Encodes a password as a unicodePwd value: quoted, in UTF-16 (MS-ADTS §3.1.1.3.1.5.1).
pub fn quoted_password(password: &str) -> Zeroizing<Vec<u8>> {
    let units = format!("\"{password}\"");
    let units = Zeroizing::new(units);
    Zeroizing::new(units.encode_utf16().flat_map(u16::to_le_bytes).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_account_of_a_member_computer_is_taken_over() {
        let entry = |class: &str, kind: i64| {
            let attribute = |name: &str, value: &str| (name.to_owned(), vec![value.into()]);
            let kind = kind.to_string();
            crate::ad::Entry::new(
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
            assert_eq!(is_member(&entry(class, kind)), good, "{class} {kind:#x}");
        }
    }

    #[test]
    fn a_password_is_written_in_quotes_as_utf_16() {
        assert_eq!(*quoted_password("a"), [0x22, 0, 0x61, 0, 0x22, 0]);
    }
}
