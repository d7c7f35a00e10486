//! Tests the life cycle of users.

use posthouse_directory::{AccountState, Change, DomainId, SourceState, new_id};
use serde_json::{Value, json};

use crate::support::{ENTERPRISE, Fixture, MAIL_GROUP, account_id};

fn anna() -> Value {
    json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:User", ENTERPRISE],
        "externalId": "5f0c", "userName": "Anna@corp.onmicrosoft.test", "active": true,
        "displayName": "Anna Groß", "password": "never-stored", "roles": [],
        "emails": [
            {"type": "other", "value": "anna@remote.example"},
            {"primary": true, "type": "work", "value": "A.Gross@example.test"},
        ],
        "name": {"familyName": "Groß", "givenName": "Anna"},
        "meta": {"resourceType": "User"},
        ENTERPRISE: {"department": "Sales"},
    })
}

#[tokio::test]
async fn created_user_is_a_mapped_account_and_is_returned_as_sent() {
    let (fixture, client) = Fixture::start().await;
    let by_name = r#"userName eq "anna@corp.onmicrosoft.test""#;
    assert_eq!(client.count("Users", by_name).await, 0);
    let id = client.create("Users", anna()).await;
    assert_eq!(client.count("Users", by_name).await, 1);
    let user = client.get(&format!("Users/{id}")).await;
    for name in ["schemas", "externalId", "userName", "active", "emails", "name", ENTERPRISE] {
        assert_eq!(user[name], anna()[name]);
    }
    assert_eq!(user["meta"]["location"], format!("https://mail.example.test/scim/v2/Users/{id}"));
    assert_eq!(user.get("password"), None);

    let account = fixture.directory.user_by_login("Anna@corp.onmicrosoft.test").unwrap();
    assert_eq!((account.id, &*account.name), (account_id(&id), "anna"));
    assert_eq!(account.addresses, ["a.gross@example.test"]);
    let details = account.user().unwrap();
    assert_eq!((&*details.person.department, &details.password), ("Sales", &None));
    let (status, error) = client.send("POST", "Users", anna()).await;
    assert_eq!((status, &error["scimType"]), (409, &json!("uniqueness")));
}

#[tokio::test]
async fn both_patch_dialects_have_the_same_effect() {
    let (fixture, client) = Fixture::start().await;
    let (mail, phone) =
        (r#"emails[type eq "work"].value"#, r#"phoneNumbers[type eq "mobile"].value"#);
    let (department, manager) =
        (format!("{ENTERPRISE}:department"), format!("{ENTERPRISE}:manager"));
    let legacy = json!([
        {"op": "Replace", "path": "active", "value": "False"},
        {"op": "Replace", "path": mail, "value": "new@example.test"},
        {"op": "Add", "path": phone, "value": "0170"},
        {"op": "Replace", "path": "name.familyName", "value": "Klein"},
        {"op": "Add", "path": department, "value": "Legal"},
        {"op": "Add", "path": manager, "value": "7"},
        {"op": "Add", "path": "roles[primary eq \"True\"].value", "value": "Admin"},
        {"op": "Remove", "path": "displayName"},
    ]);
    let compliant = json!([
        {"op": "replace", "path": mail, "value": "new@example.test"},
        {"op": "add", "path": phone, "value": "0170"},
        {"op": "replace", "value": {"active": false, "name.familyName": "Klein",
            &department: "Legal", &manager: {"value": "7"}}},
        {"op": "remove", "path": "displayName"},
    ]);
    let id = client.create("Users", anna()).await;
    let path = format!("Users/{id}?excludedAttributes=meta");
    let mut results = Vec::new();
    for operations in [legacy, compliant] {
        assert_eq!(client.send("PUT", &path, anna()).await.0, 200);
        assert_eq!(fixture.account(&id).state, AccountState::Enabled);
        assert_eq!(client.patch("Users", &id, operations).await, 200);
        let account = fixture.account(&id);
        assert_eq!(account.state, SourceState::Disabled.encode());
        assert_eq!((&*account.addresses[0], &*account.display_name), ("new@example.test", ""));
        let person = &account.user().unwrap().person;
        let fields = [&person.given_name, &person.surname, &person.mobile, &person.department];
        assert_eq!(fields, ["Anna", "Klein", "0170", "Legal"]);
        results.push(client.get(&path).await);
    }
    assert_eq!(results[0], results[1]);
}

#[tokio::test]
async fn renamed_user_keeps_the_old_address_and_follows_the_domain() {
    let (fixture, client) = Fixture::start().await;
    let other = DomainId(new_id());
    fixture.add_domain(other, "other.test").await;
    let id = client.add_user("anna").await;
    let rename = json!([{"op": "Replace", "path": "userName", "value": "ann@other.test"}]);
    assert_eq!(client.patch("Users", &id, rename).await, 200);
    let account = fixture.directory.user_by_login("ann@other.test").unwrap();
    assert_eq!((account.id, account.domain), (account_id(&id), other));
    assert_eq!(account.addresses, ["ann@other.test", "anna@example.test"]);
}

#[tokio::test]
async fn deleted_user_keeps_the_mailbox_and_a_namesake_does_not_inherit_it() {
    let (fixture, client) = Fixture::start().await;
    let id = client.add_user("anna").await;
    let locked = AccountState::Disabled("locked by an administrator".into());
    fixture.change(Change::SetState { account: account_id(&id), state: locked.clone() }).await;
    let enable = json!([{"op": "Replace", "path": "active", "value": "True"}]);
    assert_eq!(client.patch("Users", &id, enable.clone()).await, 200);
    assert_eq!(fixture.account(&id).state, locked);

    assert_eq!(client.delete("Users", &id).await, 204);
    let removed = SourceState::Removed.encode();
    assert_eq!(fixture.account(&id).state, removed);
    assert_eq!(client.patch("Users", &id, enable).await, 404);
    assert_eq!(client.get("Users").await["totalResults"], 0);

    let namesake = client.add_user("anna").await;
    assert_eq!(fixture.directory.conflicts(client.source)[0].account, account_id(&namesake));
    fixture.change(Change::RemoveAccount(account_id(&id))).await;
    let account = fixture.directory.user_by_login("anna@example.test").unwrap();
    assert_eq!((account.id, &account.state), (account_id(&namesake), &AccountState::Enabled));
}

/// The paths are spelled as in Microsoft's tutorial for SCIM endpoints.
#[tokio::test]
async fn every_attribute_that_entra_id_documents_is_applied() {
    let (fixture, client) = Fixture::start().await;
    let id = client.add_user("anna").await;
    let [department, number, manager] =
        ["department", "employeeNumber", "manager"].map(|name| format!("{ENTERPRISE}:{name}"));
    let rows = [
        ("active", "False"),
        (department.as_str(), "Sales"),
        ("displayName", "Anna Klein"),
        (number.as_str(), "17"),
        (r#"phoneNumbers[type eq "fax"].value"#, "031"),
        ("name.givenName", "Anna"),
        ("title", "Buyer"),
        (r#"emails[type eq "work"].value"#, "anna@example.test"),
        ("externalId", "aklein"),
        (manager.as_str(), "7"),
        (r#"phoneNumbers[type eq "mobile"].value"#, "0170"),
        (r#"addresses[type eq "work"].postalCode"#, "10115"),
        (r#"emails[type eq "other"].Value"#, "smtp:second@example.test"),
        (r#"addresses[type eq "other"].Formatted"#, "Room 4"),
        (r#"addresses[type eq "work"].streetAddress"#, "Ring 1"),
        ("name.familyName", "Klein"),
        (r#"phoneNumbers[type eq "work"].value"#, "030"),
        ("userName", "anna@example.test"),
    ];
    let operations = rows.map(|(path, value)| json!({"op": "Add", "path": path, "value": value}));
    assert_eq!(client.patch("Users", &id, json!(operations)).await, 200);

    let returned = client.get(&format!("Users/{id}")).await.to_string();
    for (path, value) in rows.into_iter().filter(|(path, _)| *path != "active") {
        assert!(returned.contains(&format!("\"{value}\"")), "{path}: {returned}");
    }
    let account = fixture.account(&id);
    assert_ne!(account.state, AccountState::Enabled);
    assert_eq!(account.display_name, "Anna Klein");
    assert_eq!(account.addresses, ["anna@example.test", "second@example.test"]);
    let person = &account.user().unwrap().person;
    assert_eq!([&person.given_name, &person.surname], ["Anna", "Klein"]);
    assert_eq!([&person.title, &person.department], ["Buyer", "Sales"]);
    assert_eq!([&person.phone, &person.mobile, &person.fax], ["030", "0170", "031"]);
    assert_eq!([&person.office, &person.postal_address], ["Room 4", "Ring 1, 10115"]);
}

#[tokio::test]
async fn only_smtp_proxy_addresses_become_addresses() {
    let (fixture, client) = Fixture::start().await;
    let emails = ["SMTP:a", "smtp:b", "SIP:c", "X500:/o=Corp/cn=d"]
        .map(|start| json!({"type": "other", "value": format!("{start}@example.test")}));
    let user = json!({"userName": "anna@remote.example", "emails": emails});
    let user = client.create("Users", user).await;
    assert_eq!(fixture.account(&user).addresses, ["a@example.test", "b@example.test"]);
    let group = json!({"displayName": "Sales", MAIL_GROUP: {"mail": "SMTP:orders@example.test"}});
    let group = client.create("Groups", group).await;
    assert_eq!(fixture.account(&group).addresses, ["orders@example.test"]);
}
