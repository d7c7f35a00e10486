//! Tests groups and their members.

use futures_util::future::join_all;
use serde_json::json;

use crate::support::{Client, Fixture, MAIL_GROUP, account_id};

#[tokio::test]
async fn members_are_added_and_removed_individually() {
    let (fixture, client) = Fixture::start().await;
    let body = json!({"displayName": "Sales Team", MAIL_GROUP: {"mail": "sales@example.test"}});
    let group = client.create("Groups", body).await;
    assert_eq!(fixture.account(&group).addresses, ["sales@example.test"]);
    let mut users = Vec::new();
    for name in ["anna", "ben", "carla", "dora"] {
        let id = client.add_user(name).await;
        assert_eq!(
            [client.add_member(&group, &id).await, client.add_member(&group, &id).await],
            [200; 2]
        );
        users.push(id);
    }
    assert_eq!(client.members(&group).await, users);
    let is_member = format!(r#"id eq "{group}" and members[value eq "{}"]"#, users[0]);
    assert_eq!(client.count("Groups", &is_member).await, 1);
    let listed = client.get("Groups?excludedAttributes=members").await;
    assert_eq!(listed["Resources"][0]["displayName"], "Sales Team");
    assert_eq!(listed["Resources"][0].get("members"), None);

    let removals = json!([
        {"op": "Remove", "path": "members", "value": [{"$ref": null, "value": users[0]}]},
        {"op": "remove", "path": format!(r#"members[value eq "{}"]"#, users[1])},
    ]);
    assert_eq!(client.patch("Groups", &group, removals).await, 200);
    assert_eq!(client.count("Groups", &is_member).await, 0);
    assert_eq!(client.delete("Users", &users[2]).await, 204);
    assert_eq!(client.members(&group).await, users[3..]);
    assert_eq!(fixture.directory.groups(account_id(&users[3])), [account_id(&group)]);

    assert_eq!(client.delete("Groups", &group).await, 204);
    assert_eq!(fixture.directory.account(account_id(&group)), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_requests_lose_no_update_and_create_no_duplicate() {
    let (fixture, client) = Fixture::start().await;
    let group = client.create("Groups", json!({"displayName": "All"})).await;
    let nodes: Vec<_> =
        (0..8).map(|_| Client { router: fixture.router(), ..client.clone() }).collect();
    let join = nodes.iter().enumerate().map(async |(number, node)| {
        node.add_member(&group, &node.add_user(&format!("user{number}")).await).await
    });
    assert_eq!(join_all(join).await, [200; 8]);
    assert_eq!(client.members(&group).await.len(), 8);

    let user = json!({"userName": "anna@corp.test"});
    let create = nodes.iter().map(async |node| node.send("POST", "Users", user.clone()).await.0);
    let mut statuses = join_all(create).await;
    statuses.sort_unstable();
    assert_eq!(statuses, [201, 409, 409, 409, 409, 409, 409, 409]);
}
