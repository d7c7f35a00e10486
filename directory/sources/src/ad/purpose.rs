//! Recognises the accounts that belong to no mail user. Names and flags are only hints, so they
//! count only for an account without an address: giving it one always gives it a mailbox.

use posthouse_directory::{SkipReason, dn::parse};

use super::{LdapEntry, map_entry};
use crate::{
    dn,
    mapped::{MappedEntry, MappedKind, MappedUser, MappingError, Purpose},
    options::EffectiveOptions,
};

/// The `msExchRecipientTypeDetails` values of Exchange's own mailboxes.
const EXCHANGE_SYSTEM_TYPES: [i64; 10] = [
    1 << 13, // System Attendant
    1 << 14, // system
    1 << 23, // arbitration
    1 << 24, // mailbox plan
    1 << 29, // discovery
    1 << 36, // public folder mailbox
    1 << 39, // monitoring
    1 << 42, // audit log
    1 << 43, // auxiliary audit log
    1 << 44, // supervisory review
];
const EXCHANGE_SYSTEM_CONTAINER: &str = "Microsoft Exchange System Objects";
/// The prefixes of the accounts that Windows, Exchange and Entra Connect create for themselves.
const GENERATED_PREFIXES: [&str; 7] =
    ["krbtgt_", "msol_", "aad_", "iusr_", "iwam_", "support_388945a0", "$"];
const SERVICE_WORDS: [&str; 2] = ["svc", "srv"];
const SERVICE_CONTAINERS: [&str; 2] = ["service accounts", "serviceaccounts"];
const ADMINISTRATOR_WORDS: [&str; 3] = ["adm", "admin", "administrator"];
/// UF_DONT_EXPIRE_PASSWD in `userAccountControl` (MS-SAMR §2.2.1.13).
const PASSWORD_NEVER_EXPIRES: i64 = 0x1_0000;

/// Maps an entry, and determines the purpose of a user. `bind_name` is the connection's account.
pub(super) fn map_with_purpose(
    entry: &LdapEntry,
    options: &EffectiveOptions,
    bind_name: &str,
) -> Result<MappedEntry, MappingError> {
    let mut mapped = map_entry(entry, options)?;
    if let (MappedKind::User(user), Purpose::Mail) = (&mapped.kind, mapped.mail.purpose) {
        let reason = if is_exchange_system_account(entry) {
            Some(SkipReason::Exchange)
        } else if !mapped.addresses.is_empty() {
            None
        } else if is_service(entry, user, bind_name) {
            Some(SkipReason::Service)
        } else {
            is_administrator(entry, user).then_some(SkipReason::Administrator)
        };
        mapped.mail.purpose = reason.map_or(Purpose::Mail, Purpose::Other);
    }
    Ok(mapped)
}

fn is_exchange_system_account(entry: &LdapEntry) -> bool {
    let recipient_type = entry.number("msexchrecipienttypedetails");
    recipient_type.is_some_and(|number| EXCHANGE_SYSTEM_TYPES.contains(&number))
        || is_in_container(entry, &[EXCHANGE_SYSTEM_CONTAINER])
}

fn is_service(entry: &LdapEntry, user: &MappedUser, bind_name: &str) -> bool {
    // A person's account can have a service principal name, or be borrowed for a connection.
    let is_unattended =
        entry.number("useraccountcontrol").is_some_and(|flags| flags & PASSWORD_NEVER_EXPIRES != 0);
    let has_service = entry.bytes("serviceprincipalname").is_some();
    GENERATED_PREFIXES.iter().any(|prefix| user.account_name.starts_with(prefix))
        || is_in_container(entry, &SERVICE_CONTAINERS)
        || has_word(user, &SERVICE_WORDS)
        || (is_unattended && (has_service || is_bind_account(entry, user, bind_name)))
}

/// `adminCount` alone does not suffice, because in a small company people are administrators with
/// their only account.
fn is_administrator(entry: &LdapEntry, user: &MappedUser) -> bool {
    let is_privileged = entry.number("admincount") == Some(1);
    has_word(user, &ADMINISTRATOR_WORDS)
        || (is_privileged
            && ADMINISTRATOR_WORDS.iter().any(|word| user.account_name.ends_with(word)))
}

fn is_bind_account(entry: &LdapEntry, user: &MappedUser, bind_name: &str) -> bool {
    let bind_name = bind_name.trim().to_lowercase();
    let login = bind_name.rsplit('\\').next().and_then(|name| name.split('@').next());
    login == Some(user.account_name.as_str())
        || bind_name == user.principal_name
        || dn::normalize(&bind_name).is_some_and(|name| dn::normalize(&entry.dn) == Some(name))
}

fn has_word(user: &MappedUser, words: &[&str]) -> bool {
    user.account_name.split(|c: char| !c.is_alphabetic()).any(|word| words.contains(&word))
}

fn is_in_container(entry: &LdapEntry, names: &[&str]) -> bool {
    let mut containers = parse(&entry.dn).into_iter().flatten().skip(1);
    containers.any(|rdn| names.iter().any(|name| rdn.value.eq_ignore_ascii_case(name)))
}

#[cfg(test)]
mod tests {
    use posthouse_directory::SourceKind;

    use super::*;
    use crate::options::SourceOptions;

    fn purpose(name: &str, container: &str, attributes: &[(&str, &str)]) -> Purpose {
        let fixed =
            [("objectGUID", "0123456789abcdef"), ("objectClass", "user"), ("sAMAccountName", name)];
        let all = fixed.iter().chain(attributes);
        let all = all.map(|(name, value)| ((*name).to_owned(), vec![value.as_bytes().to_vec()]));
        let entry = LdapEntry::new(&format!("CN={name},{container},DC=x"), all);
        let options = EffectiveOptions::new(SourceKind::ActiveDirectory, SourceOptions::default());
        map_with_purpose(&entry, &options, "EXAMPLE\\Reader").unwrap().mail.purpose
    }

    #[test]
    fn system_accounts_are_recognised_and_people_are_not() {
        use SkipReason::{Administrator, Exchange, Service};
        let mail = ("mail", "someone@example.test");
        let unattended = ("userAccountControl", "66048");
        let spn = ("servicePrincipalName", "MSSQLSvc/db");
        let kind = |number| ("msExchRecipientTypeDetails", number);
        let monitoring = "CN=Monitoring Mailboxes,CN=Microsoft Exchange System Objects";
        for (name, container, attributes, expected) in [
            ("HealthMailbox0a1", "CN=Users", &[mail, kind("549755813888")][..], Some(Exchange)),
            ("HealthMailbox0a1", monitoring, &[mail], Some(Exchange)),
            ("SM_1", "CN=Users", &[mail, kind("8388608")], Some(Exchange)),
            ("SM_2", "CN=Users", &[mail, kind("536870912")], Some(Exchange)),
            ("MSOL_12ab", "CN=Users", &[], Some(Service)),
            ("krbtgt_4711", "CN=Users", &[], Some(Service)),
            ("svc-backup", "CN=Users", &[], Some(Service)),
            ("backup", "OU=Service Accounts", &[], Some(Service)),
            ("sql", "CN=Users", &[spn, unattended], Some(Service)),
            ("reader", "CN=Users", &[unattended], Some(Service)),
            ("adm.anna", "CN=Users", &[], Some(Administrator)),
            ("admin2", "CN=Users", &[], Some(Administrator)),
            ("itadmin", "CN=Users", &[("adminCount", "1")], Some(Administrator)),
            ("svc-scanner", "OU=Service Accounts", &[mail, spn, unattended], None),
            ("admin", "CN=Users", &[mail], None),
            ("info", "CN=Users", &[mail, kind("4")], None),
            ("boss", "CN=Users", &[("adminCount", "1"), unattended], None),
            ("developer", "CN=Users", &[spn], None),
            ("reader", "CN=Users", &[], None),
            ("admir", "OU=Service", &[], None),
            ("badmin", "CN=Users", &[], None),
        ] {
            let expected = expected.map_or(Purpose::Mail, Purpose::Other);
            assert_eq!(purpose(name, container, attributes), expected, "{name} {attributes:?}");
        }
    }
}
