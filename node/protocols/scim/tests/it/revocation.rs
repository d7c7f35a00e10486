//! Tests that deactivations and removals are applied whatever else a request contains.

use posthouse_directory::{AccountKind, Change, Rights, User};
use serde_json::{Value, json};

use crate::support::{Fixture, account_id};

fn replace(path: &str, value: impl Into<Value>) -> Value {
    json!({"op": "Replace", "path": path, "value": value.into()})
}

#[tokio::test]
async fn user_deleted_in_entra_id_is_disabled_and_keeps_the_name() {
    let (fixture, client) = Fixture::start().await;
    for (name, rights) in [("anna", Rights::Full), ("ben", Rights::None)] {
        let id = client.add_user(name).await;
        fixture.change(Change::SetRights { account: account_id(&id), rights }).await;
        let address = format!("{name}@example.test");
        let deleted = format!("0123456789abcdef0123456789ABCDEF{address}");
        for (user_name, is_active) in [(&deleted, false), (&deleted, true), (&address, true)] {
            let operations =
                json!([replace("userName", user_name.as_str()), replace("active", is_active)]);
            assert_eq!(client.patch("Users", &id, operations).await, 200);
            assert_eq!(client.get(&format!("Users/{id}")).await["userName"], **user_name);
            let account = fixture.account(&id);
            assert_eq!((account.name.as_str(), account.state.is_in_use()), (name, is_active));
            assert_eq!(account.addresses, [address.as_str()]);
        }
    }
}

#[tokio::test]
async fn refused_request_deactivates_but_never_activates() {
    let (fixture, client) = Fixture::start().await;
    fixture.add_local("local", "", AccountKind::User(User::default())).await;
    client.add_user("ben").await;
    let id = client.add_user("anna").await;
    fixture.change(Change::SetRights { account: account_id(&id), rights: Rights::Full }).await;
    for (name, value, status) in [
        ("userName", json!("other@example.test"), 403),
        ("userName", json!("ben@example.test"), 409),
        ("userName", Value::Null, 400),
        ("emails", json!([{"value": "local@example.test"}]), 409),
        ("title", json!("x".repeat(2000)), 400),
    ] {
        let requests = |is_active: bool| {
            let whole = json!({"userName": "anna@example.test", name: value, "active": is_active});
            let operations = [replace(name, value.clone()), replace("active", is_active)];
            [
                ("PATCH", json!({"Operations": operations})),
                ("PATCH", json!({"Operations": [{"op": "replace", "value": whole}]})),
                ("PUT", whole),
            ]
        };
        for (deactivation, activation) in requests(false).into_iter().zip(requests(true)) {
            assert_eq!(client.patch("Users", &id, json!([replace("active", true)])).await, 200);
            for (method, body) in [deactivation, activation] {
                assert_eq!(client.send(method, &format!("Users/{id}"), body).await.0, status);
                let account = fixture.account(&id);
                assert!(!account.state.is_in_use(), "{method} {name}");
                assert_eq!(account.addresses, ["anna@example.test"]);
            }
        }
    }
}

#[tokio::test]
async fn refused_request_removes_members_but_adds_none() {
    let (fixture, client) = Fixture::start().await;
    let leaves = client.add_user("anna").await;
    let stays = client.add_user("ben").await;
    let joins = client.add_user("chen").await;
    let add = |id: &str| json!({"op": "Add", "path": "members", "value": [{"value": id}]});
    let remove = json!({"op": "Remove", "path": "members", "value": [{"value": leaves}]});
    let filtered = json!({"op": "remove", "path": format!("members[value eq \"{leaves}\"]")});
    let members = json!([{"value": stays}, {"value": joins}]);
    for (method, body, status) in [
        ("PATCH", json!({"Operations": [add(&joins), remove]}), 403),
        ("PATCH", json!({"Operations": [filtered, add("unknown")]}), 400),
        ("PATCH", json!({"Operations": [replace("members", 7), remove]}), 400),
        ("PATCH", json!({"Operations": [replace("members", members.clone())]}), 403),
        ("PUT", json!({"displayName": "Admins", "members": members}), 403),
    ] {
        let group =
            json!({"displayName": "Admins", "members": [{"value": leaves}, {"value": stays}]});
        let id = client.create("Groups", group).await;
        fixture.change(Change::SetRights { account: account_id(&id), rights: Rights::Full }).await;
        assert_eq!(client.send(method, &format!("Groups/{id}"), body.clone()).await.0, status);
        let rights = [&leaves, &stays, &joins].map(|id| fixture.directory.rights(account_id(id)));
        assert_eq!(rights, [Rights::None, Rights::Full, Rights::None], "{body}");
        assert_eq!(client.delete("Groups", &id).await, 204);
    }
}
