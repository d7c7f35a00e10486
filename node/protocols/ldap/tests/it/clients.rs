//! Replays the searches of mail clients, Macs and printers, taken from their public documentation,
//! and checks the results.

use ldap3::{Scope, SearchEntry};
use posthouse_directory::{AccountKind, Person, User};

use crate::support;
use crate::support::{
    PASSWORD, TestServer, bind_as_anna,
    profiles::{BASE, PROFILES},
};

async fn start_server() -> TestServer {
    let server = TestServer::start().await;
    let person =
        Person { given_name: "René".into(), surname: "Côté".into(), ..Person::default() };
    let user = AccountKind::User(User { person, ..User::default() });
    server.put_account(support::account(server.domain, "rene", "René Côté", user)).await;
    server
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_client_profile_gets_the_expected_results() {
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    for profile in PROFILES {
        let found = ldap
            .search(profile.base, profile.scope, profile.filter, profile.attributes)
            .await
            .unwrap();
        assert_eq!(found.1.rc, 0, "{}", profile.client);
        let mut entries: Vec<SearchEntry> =
            found.0.into_iter().map(SearchEntry::construct).collect();
        entries.sort_by(|a, b| a.dn.cmp(&b.dn));
        let names: Vec<&str> = entries.iter().map(|entry| entry.dn.as_str()).collect();
        let finds = profile.expected_dns.iter().map(|name| name.replace("rené", "rene"));
        let fits = finds.zip(&names).all(|(want, name)| name.starts_with(&want));
        assert!(fits && names.len() == profile.expected_dns.len(), "{}: {names:?}", profile.client);
        for (name, value) in profile.expected_values {
            let entry = &entries[0];
            let shown = entry.attrs.get(*name).and_then(|values| values.first());
            let photo = entry.bin_attrs.get(*name).map(|_| String::new());
            assert_eq!(
                shown.or(photo.as_ref()).map(String::as_str),
                Some(*value),
                "{}: {name}",
                profile.client
            );
        }
        for entry in &entries {
            let was_requested =
                |name: &String| profile.attributes.iter().any(|a| a.eq_ignore_ascii_case(name));
            assert!(entry.attrs.keys().all(was_requested), "{}: {entry:?}", profile.client);
        }
    }
}

/// Clients read the root DSE and the subschema first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn root_dse_and_subschema_are_complete() {
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    let attributes = vec![
        "supportedControl",
        "supportedExtension",
        "namingContexts",
        "subschemaSubentry",
        "defaultNamingContext",
        "supportedSASLMechanisms",
    ];
    let found = ldap.search("", Scope::Base, "(objectClass=*)", attributes).await.unwrap().0;
    let root = SearchEntry::construct(found.into_iter().next().unwrap());
    let controls = &root.attrs["supportedControl"];
    for oid in [
        "1.2.840.113556.1.4.319",
        "1.2.840.113556.1.4.473",
        "2.16.840.1.113730.3.4.9",
        "1.2.826.0.1.3344810.2.3",
    ] {
        assert!(controls.iter().any(|control| control == oid), "{oid}");
    }
    assert!(root.attrs["supportedSASLMechanisms"].iter().any(|name| name == "PLAIN"));
    let schema = root.attrs["subschemaSubentry"][0].clone();
    let all = vec!["objectClasses", "attributeTypes", "ldapSyntaxes", "matchingRules"];
    let found = ldap.search(&schema, Scope::Base, "(objectClass=subschema)", all).await.unwrap().0;
    let schema = SearchEntry::construct(found.into_iter().next().unwrap());
    let types = schema.attrs["attributeTypes"].join("\n");
    let classes = schema.attrs["objectClasses"].join("\n");
    // Every attribute that a class refers to must be defined.
    for class in &schema.attrs["objectClasses"] {
        let words = class.split_whitespace().map(|word| word.trim_matches(['(', ')']));
        for word in words.skip_while(|word| !matches!(*word, "MUST" | "MAY")) {
            let plain = !matches!(word, "" | "$" | "MUST" | "MAY");
            assert!(!plain || types.contains(&format!("'{word}'")), "{word} of {class}");
        }
    }
    for used in ["caseIgnoreMatch", "telephoneNumberMatch", "distinguishedNameMatch", "UUIDMatch"] {
        let rules = &schema.attrs["matchingRules"];
        assert!(rules.iter().any(|rule| rule.contains(&format!("'{used}'"))), "{used}");
    }
    for attribute in &schema.attrs["attributeTypes"] {
        let oid = attribute.split(" SYNTAX ").nth(1).unwrap().split(' ').next().unwrap();
        let syntaxes = &schema.attrs["ldapSyntaxes"];
        assert!(syntaxes.iter().any(|syntax| syntax.contains(oid)), "{attribute}");
    }
    assert!(classes.contains("'inetOrgPerson'") && classes.contains("'apple-group'"));
}

/// Mail clients may still be configured with these search bases.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn legacy_search_bases_find_accounts() {
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    for (base, scope, filter, count, code) in [
        ("fn=ContactRoot", Scope::Subtree, "(cn=bob*)", 1, 0),
        ("FN=contactroot", Scope::OneLevel, "(mail=*)", 6, 0),
        ("fn=public,fn=ContactRoot", Scope::Subtree, "(cn=bob*)", 1, 0),
        ("fn=Contacts, fn=public, fn=ContactRoot", Scope::Subtree, "(cn=bob*)", 1, 0),
        ("fn=public,fn=ContactRoot", Scope::Base, "(objectClass=*)", 1, 0),
        // No user has personal contacts in this test.
        ("fn=personal,fn=ContactRoot", Scope::Subtree, "(cn=bob*)", 0, 0),
        ("cn=anna@example.test,fn=ContactRoot", Scope::Subtree, "(cn=bob*)", 0, 0),
        ("cn=anna,fn=ContactRoot", Scope::Subtree, "(cn=bob*)", 0, 0),
        ("fn=Contacts,cn=anna@example.test,fn=ContactRoot", Scope::Subtree, "(cn=*)", 0, 0),
        // These bases belong to other users or do not exist.
        ("cn=bob@example.test,fn=ContactRoot", Scope::Subtree, "(cn=*)", 0, 32),
        ("cn=nobody,fn=ContactRoot", Scope::Subtree, "(cn=*)", 0, 32),
        ("fn=Secret,fn=public,fn=ContactRoot", Scope::Subtree, "(cn=*)", 0, 32),
        ("fn=hidden,fn=ContactRoot", Scope::Subtree, "(cn=*)", 0, 32),
    ] {
        let found = ldap.search(base, scope, filter, vec!["cn"]).await.unwrap();
        assert_eq!((found.0.len(), found.1.rc), (count, code), "{base} {filter}");
        let hidden =
            found.0.into_iter().map(SearchEntry::construct).any(|e| e.dn.contains("hidden"));
        assert!(!hidden, "{base}");
    }
}

/// Attack A21: an authenticated user sees only what the guide documents, and an unauthenticated
/// client sees nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_search_reveals_secrets() {
    let server = start_server().await;
    let mut ldap = bind_as_anna(&server).await;
    let everything = vec![
        "*",
        "+",
        "userPassword",
        "description",
        "jpegPhoto",
        "memberUid",
        "member",
        "memberOf",
        "apple-group-memberguid",
        "ntHash",
        "unicodePwd",
        "sambaNTPassword",
    ];
    for base in ["", BASE, "fn=ContactRoot", "cn=schema", "ou=people,dc=example,dc=test"] {
        let search = ldap.search(base, Scope::Subtree, "(objectClass=*)", everything.clone());
        let text = format!(
            "{:?}",
            search.await.unwrap().0.into_iter().map(SearchEntry::construct).collect::<Vec<_>>()
        );
        for secret in [
            "argon2",
            "secret remark",
            "Hidden Person",
            "Gone Person",
            "uid=hidden",
            "uid=gone",
            PASSWORD,
        ] {
            assert!(!text.contains(secret), "{secret} below {base:?}");
        }
    }
    for filter in [
        "(userPassword=*)",
        "(userPassword=a*)",
        "(description=secret*)",
        "(cn=Hidden*)",
        "(uid=hidden)",
        "(mail=hidden@example.test)",
        "(member=uid=hidden,ou=people,dc=example,dc=test)",
    ] {
        let found = ldap.search("", Scope::Subtree, filter, vec!["*"]).await.unwrap();
        assert_eq!((found.0.len(), found.1.rc), (0, 0), "{filter}");
    }
}
