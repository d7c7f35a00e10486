//! Tests the searches of devices and clients that are configured for Active Directory.

use ldap3::{Scope, SearchEntry};
use posthouse_directory::{AccountKind, GroupInfo, ResourceInfo, ResourceKind, Rights};

use crate::support::{PASSWORD, TestServer, account, bind_as_anna, profiles::BASE};

/// Starts a server with the usual accounts, a nested distribution group, a security group, a room
/// and an equipment resource.
async fn start_server() -> TestServer {
    let server = TestServer::start().await;
    let team = server.directory.entries_by_name(server.domain, "team")[0].id();
    let staff = GroupInfo { members: vec![team], ..GroupInfo::default() };
    server
        .put_account(account(server.domain, "staff", "All Staff", AccountKind::Group(staff)))
        .await;
    let desk = GroupInfo { members: Vec::new(), rights: Rights::ReadOnly };
    server.put_account(account(server.domain, "desk", "Help Desk", AccountKind::Group(desk))).await;
    for (name, kind) in [("aquarium", ResourceKind::Room), ("projector", ResourceKind::Equipment)] {
        let info = ResourceInfo { kind, ..ResourceInfo::default() };
        server.put_account(account(server.domain, name, name, AccountKind::Resource(info))).await;
    }
    server
}

/// Returns the matching names in alphabetical order, and the result code. `a@other` is Anna in the
/// other domain, and `pat` is the contact.
async fn search_names(ldap: &mut ldap3::Ldap, base: &str, filter: &str) -> (String, u32) {
    let found = ldap.search(base, Scope::Subtree, filter, vec!["1.1"]).await.unwrap();
    let name = |dn: String| match dn.split([',', '=']).nth(1).unwrap() {
        "anna@other.test" => "a@other".to_owned(),
        _ if dn.starts_with("entryUUID") => "pat".to_owned(),
        name => name.to_owned(),
    };
    let names = found.0.into_iter().map(SearchEntry::construct).map(|entry| name(entry.dn));
    let mut names: Vec<String> = names.collect();
    names.sort();
    (names.join(" "), found.1.rc)
}

const USERS: &str = "a@other anna bob";
const PERSONS: &str = "a@other anna aquarium bob pat projector";
const GROUPS: &str = "desk staff team";
const ALL_ACCOUNTS: &str = "a@other anna aquarium bob desk pat projector staff team";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn active_directory_filters_match_as_in_ad() {
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    let mut wrong = Vec::new();
    for (device, filter, want) in [
        ("telephone, by name", "(|(cn=ann*)(sn=ann*))", "a@other anna"),
        ("telephone, by name", "(&(telephoneNumber=*)(sn=m*))", "anna"),
        ("telephone, by name", "(&(gn=ann*)(telephoneNumber=*))", "anna"),
        (
            "telephone, by number",
            "(|(telephoneNumber=+4930*)(mobile=+4930*)(ipPhone=+4930*))",
            "anna",
        ),
        ("telephone, who has one", "(&(objectClass=user)(ipPhone=*))", ""),
        ("telephone, who has none", "(&(objectClass=user)(!(ipPhone=*))(!(pager=*)))", USERS),
        (
            "telephone, calls from outside",
            "(|(homePhone=*7755)(otherTelephone=*7755)(telephoneAssistant=*7755))",
            "anna",
        ),
        (
            "call manager, everybody",
            "(&(objectclass=user)(!(objectclass=Computer))(!(UserAccountControl:1.2.840.113556.1.4.803:=2)))",
            USERS,
        ),
        (
            "call manager, lists",
            "(&(objectCategory=group)(groupType:1.2.840.113556.1.4.803:=8)(!(groupType:1.2.840.113556.1.4.803:=2147483648)))",
            "staff team",
        ),
        (
            "call manager, groups with rights",
            "(&(objectCategory=group)(groupType:1.2.840.113556.1.4.803:=2147483656))",
            "desk",
        ),
        ("softphone, what is typed", "(&(objectCategory=person)(anr=smith))", "bob"),
        ("softphone, what is typed", "(&(objectCategory=person)(anr=bob smith))", "bob"),
        ("softphone, what is typed", "(&(objectCategory=person)(anr=müller an))", "anna"),
        ("softphone, exactly", "(anr==anna)", "a@other anna"),
        (
            "softphone, by address",
            "(&(objectCategory=person)(|(msRTCSIP-PrimaryUserAddress=sip:bob@example.test)(mail=bob@example.test)))",
            "bob",
        ),
        (
            "scanner, by name",
            "(&(objectCategory=person)(mail=*)(|(cn=*smith*)(displayName=*smith*)))",
            "bob",
        ),
        ("scanner, by name", "(&(sAMAccountType=805306368)(displayName=ann*))", "a@other anna"),
        (
            "scanner, by name",
            "(&(cn=bob*)(!(userAccountControl:1.2.840.113556.1.4.803:=2)))",
            "bob",
        ),
        ("scanner, by name", "(&(cn=bob*)(!(msExchHideFromAddressLists=TRUE)))", "bob"),
        (
            "scanner, by fax",
            "(&(objectClass=person)(|(facsimileTelephoneNumber=*4500)(otherFacsimileTelephoneNumber=*4500)))",
            "anna",
        ),
        ("scanner, who is at the panel", "(&(objectCategory=user)(sAMAccountName=anna))", "anna"),
        (
            "scanner, who is at the panel",
            "(&(objectClass=user)(userPrincipalName=anna@example.test))",
            "anna",
        ),
        (
            "scanner, who is at the panel",
            "(&(objectClass=user)(userAccountControl=512)(uid=bob))",
            "bob",
        ),
        ("scanner, who left", "(userAccountControl=514)", ""),
        ("scanner, by card", "(|(employeeID=1234)(extensionAttribute1=1234))", ""),
        ("address list of everybody", GLOBAL_ADDRESS_LIST_FILTER, "a@other anna bob pat team"),
        (
            "address list in another mail server",
            "(&(|(cn=*an*)(sn=*an*)(gn=*an*)(mail=*an*))(!(msExchHideFromAddressLists=TRUE))(mailnickname=*)\
             (|(&(objectCategory=person)(objectClass=user)(|(homeMDB=*)(msExchHomeServerName=*)))(objectCategory=group)))",
            "a@other anna",
        ),
        ("address list by name", "(&(objectCategory=user)(showInAddressBook=*)(title=*))", "anna"),
        (
            "address list by name",
            "(showInAddressBook=CN=Default Global Address List,CN=All Global Address Lists,CN=Address Lists Container,DC=x)",
            ALL_ACCOUNTS,
        ),
        ("address list by name", "(showInAddressBook=CN=Pagers,CN=All Address Lists,DC=x)", ""),
        ("rooms", "(msExchRecipientDisplayType=7)", "aquarium"),
        (
            "rooms and things",
            "(|(msExchRecipientTypeDetails=16)(msExchRecipientTypeDetails=32))",
            "aquarium projector",
        ),
        (
            "no rooms",
            "(&(mail=*)(!(msExchRecipientDisplayType=7))(!(msExchRecipientDisplayType=8))(objectCategory=person))",
            "a@other anna bob pat",
        ),
        ("contacts", "(&(objectCategory=person)(objectClass=contact))", "pat"),
        ("contacts", "(&(objectClass=contact)(targetAddress=SMTP:pat@remote.test))", "pat"),
        ("contacts have no account", "(&(objectCategory=person)(!(sAMAccountName=*)))", "pat"),
        (
            "mail gateway",
            "(|(mail=anna@example.test)(proxyAddresses=smtp:anna@example.test))",
            "anna",
        ),
        ("mail gateway", "(proxyAddresses=SMTP:a.mueller@*)", "anna"),
        ("mail gateway", "(proxyAddresses=*@remote.test)", "pat"),
        (
            "mail gateway",
            "(&(proxyAddresses=smtp:*)(!(legacyExchangeDN=*))(objectClass=group))",
            "team",
        ),
        (
            "firewall, of a group",
            "(&(objectCategory=user)(memberOf=CN=team,OU=groups,DC=example,DC=test))",
            "anna bob pat",
        ),
        (
            "firewall, of a group",
            "(memberOf:1.2.840.113556.1.4.1941:=CN=staff,CN=Users,DC=example,DC=test)",
            "anna bob pat team",
        ),
        (
            "firewall, groups of a user",
            "(member:1.2.840.113556.1.4.1941:=uid=bob,ou=people,dc=example,dc=test)",
            "staff team",
        ),
        (
            "firewall, groups of a user",
            "(&(objectClass=group)(member=CN=bob,CN=Users,DC=example,DC=test))",
            "team",
        ),
        (
            "firewall, not of a group",
            "(&(objectClass=user)(!(memberOf=CN=no-mail,OU=groups,DC=example,DC=test)))",
            USERS,
        ),
        ("file share, everybody", "(&(|(objectclass=person))(|(primaryGroupID=513)))", USERS),
        ("file share, groups", "(|(sAMAccountType=268435456)(sAMAccountType=268435457))", GROUPS),
        ("file share, groups", "(&(objectClass=group)(!(isCriticalSystemObject=TRUE)))", GROUPS),
        (
            "file share, one entry",
            "(distinguishedName=uid=bob,ou=people,dc=example,dc=test)",
            "bob",
        ),
        (
            "copy of all, what changed",
            "(&(objectCategory=person)(whenChanged>=20000101000000.0Z)(!(isDeleted=TRUE)))",
            PERSONS,
        ),
        (
            "copy of all, not expired",
            "(&(objectClass=user)(|(accountExpires=0)(accountExpires>=133000000000000000)))",
            USERS,
        ),
        (
            "copy of all, not locked out",
            "(&(objectClass=user)(!(lockoutTime>=1))(!(pwdLastSet=0)))",
            USERS,
        ),
        (
            "by the category's whole name",
            "(objectCategory=CN=Person,CN=Schema,CN=Configuration,DC=example,DC=test)",
            PERSONS,
        ),
        ("any of the bits", "(userAccountControl:1.2.840.113556.1.4.804:=514)", USERS),
        ("none of the bits", "(userAccountControl:1.2.840.113556.1.4.804:=65538)", ""),
        ("bits of what has none", "(cn:1.2.840.113556.1.4.803:=2)", ""),
        ("bits that are none", "(!(userAccountControl:1.2.840.113556.1.4.803:=x))", ""),
        // An unknown attribute or an invalid value evaluates to undefined.
        ("a mistake", "(!(sAMAcountName=anna))", ""),
        ("a mistake", "(!(memberOf=team))", ""),
    ] {
        let found = search_names(&mut ldap, "", filter).await;
        if found != (want.to_owned(), 0) {
            wrong.push(format!("{device}: {filter} finds {found:?}, not {want:?}"));
        }
    }
    assert!(
        wrong.is_empty(),
        "{}",
        wrong.join(
            "
"
        )
    );
}

/// The filter as Exchange writes it.
const GLOBAL_ADDRESS_LIST_FILTER: &str = "(&(mailnickname=*)(|\
    (&(objectCategory=person)(objectClass=user)(!(homeMDB=*))(!(msExchHomeServerName=*)))\
    (&(objectCategory=person)(objectClass=user)(|(homeMDB=*)(msExchHomeServerName=*)))\
    (&(objectCategory=person)(objectClass=contact))\
    (objectCategory=group)(objectCategory=publicFolder)(objectCategory=msExchDynamicDistributionList)))";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn active_directory_search_bases_resolve() {
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    for (base, want, code) in [
        ("DC=Example,DC=Test", "anna", 0),
        ("CN=Users,DC=example,DC=test", "anna", 0),
        ("cn=anna,cn=users,dc=example,dc=test", "anna", 0),
        ("cn=nobody,cn=users,dc=example,dc=test", "", 32),
        ("cn=hidden,cn=users,dc=example,dc=test", "", 32),
        ("OU=Staff,DC=example,DC=test", "", 32),
        ("DC=ad,DC=example,DC=test", "", 32),
    ] {
        let filter = "(&(objectClass=user)(sAMAccountName=anna)(cn=*müller))";
        assert_eq!(search_names(&mut ldap, base, filter).await, (want.to_owned(), code), "{base}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn active_directory_bind_names_are_accepted() {
    let server = start_server().await;
    let verifier = server.auth.hash_password(PASSWORD).await;
    let user = posthouse_directory::User { password: Some(verifier), ..Default::default() };
    let mut scanner =
        account(server.domain, "scanner", "Scanner, 2nd floor", AccountKind::User(user));
    scanner.published = false;
    server.put_account(scanner).await;
    for (name, want) in [
        ("EXAMPLE\\scanner", 0),
        ("example.test\\Scanner", 0),
        ("OTHER\\scanner", 49),
        ("ELSEWHERE\\scanner", 49),
        ("\\scanner", 49),
        ("scanner@EXAMPLE.TEST", 0),
        ("CN=scanner,CN=Users,DC=example,DC=test", 0),
        ("CN=scanner,OU=Devices,OU=Berlin,DC=example,DC=test", 0),
        ("uid=scanner,ou=people,dc=example,dc=test", 0),
        ("CN=scanner,CN=Users,DC=elsewhere,DC=test", 49),
        ("CN=scanner", 49),
        ("ou=scanner,dc=example,dc=test", 49),
    ] {
        let settings = ldap3::LdapConnSettings::new().set_no_tls_verify(true);
        let url = format!("ldaps://localhost:{}", server.tls.port());
        let (driver, mut ldap) = ldap3::LdapConnAsync::with_settings(settings, &url).await.unwrap();
        ldap3::drive!(driver);
        assert_eq!(ldap.simple_bind(name, PASSWORD).await.unwrap().rc, want, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guids_and_integers_use_active_directory_formats() {
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    let names = vec![
        "objectGUID;binary",
        "USERACCOUNTCONTROL",
        "sAMAccountType",
        "objectCategory",
        "whenChanged",
        "homeMDB",
        "ipPhone",
        " sn",
    ];
    let one = ldap.search(BASE, Scope::Subtree, "(sAMAccountName=anna)", names).await.unwrap().0;
    let anna = SearchEntry::construct(one.into_iter().next().unwrap());
    assert_eq!(anna.attrs["USERACCOUNTCONTROL"], ["512"]);
    assert_eq!(anna.attrs["sAMAccountType"], ["805306368"]);
    assert_eq!(anna.attrs["sn"], ["Müller"]);
    let category = "CN=Person,CN=Schema,CN=Configuration,dc=example,dc=test";
    assert_eq!(anna.attrs["objectCategory"], [category]);
    assert!(anna.attrs["whenChanged"][0].ends_with(".0Z"));
    assert!(!anna.attrs.contains_key("homeMDB") && !anna.attrs.contains_key("ipPhone"));

    let id = server.directory.user_by_login("anna").unwrap().id.0;
    let guid = anna.bin_attrs.get("objectGUID;binary").map(|all| all[0].clone());
    let guid = guid.unwrap_or_else(|| anna.attrs["objectGUID;binary"][0].clone().into_bytes());
    assert_eq!(guid, id.to_bytes_le());
    let escaped: String = guid.iter().map(|octet| format!("\\{octet:02x}")).collect();
    for (filter, want) in [
        (format!("(objectGUID={escaped})"), "anna"),
        (format!("(&(objectClass=user)(objectGUID={escaped}))"), "anna"),
        (format!("(objectGUID={id})"), "anna"),
        (format!("(entryUUID={id})"), "anna"),
        ("(objectGUID=\\ff\\fe)".to_owned(), ""),
        // Devices without UTF-8 support send Latin-1.
        ("(sn=m\\fcll*)".to_owned(), "anna"),
        ("(cn=ANNA M\\dcLLER)".to_owned(), "anna"),
    ] {
        assert_eq!(search_names(&mut ldap, "", &filter).await, (want.to_owned(), 0), "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paging_handles_size_zero_and_a_size_limit() {
    use ldap3::{SearchOptions, controls::PagedResults};
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    let mut page = async |size: i32, cookie: Vec<u8>, limit: i32| {
        let control = PagedResults { size, cookie };
        ldap.with_controls(control).with_search_options(SearchOptions::new().sizelimit(limit));
        let found = ldap.search(BASE, Scope::Subtree, "(mail=*)", vec!["mail"]).await.unwrap();
        let ldap3::controls::Control(_, raw) = found.1.ctrls[0].clone();
        (found.0.len(), found.1.rc, raw.parse::<PagedResults>().cookie)
    };
    assert_eq!(page(0, Vec::new(), 0).await, (5, 0, Vec::new()), "one page of all");
    // With a size limit of three and pages of two, the first page succeeds and the last one reports
    // sizeLimitExceeded.
    let (count, code, cookie) = page(2, Vec::new(), 3).await;
    assert_eq!((count, code, cookie.is_empty()), (2, 0, false));
    assert_eq!(page(2, cookie, 3).await, (1, 4, Vec::new()));
}
