//! Tests administration through the API, with a real directory and a real store.

use axum::http::StatusCode;
use posthouse_directory::{AccountId, Change, Person, Rights};
use posthouse_store::{MailboxId, Request, Response};
use serde_json::{Value, json};

use crate::support::{Client, TestNode, TestResponse};

async fn started() -> (TestNode, Client) {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let client = node.login("admin").await;
    (node, client)
}

fn expect(response: TestResponse, status: u16) -> Value {
    assert_eq!(response.status.as_u16(), status, "{}", response.text());
    if response.body.is_empty() { Value::Null } else { response.json() }
}

async fn mailbox(node: &TestNode, id: &Value) -> Response {
    let mailbox = MailboxId(id.as_str().unwrap().parse().unwrap());
    node.context.stores.request(Request::Quota { mailbox }).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_user_has_a_mailbox_can_log_in_and_can_be_renamed() {
    let (node, mut admin) = started().await;
    let body = json!({
        "name": "Anna", "display_name": "Anna Adler", "addresses": ["anna.adler"],
        "person": {"phone": "+49 30 1234"}, "password": "a good password 1",
        "quota_bytes": 1000000
    });
    let anna = expect(admin.send("POST", "/api/v1/users", Some(body)).await, 201);
    assert_eq!(anna["name"], "anna");
    assert_eq!(anna["has_password"], true);
    assert!(matches!(mailbox(&node, &anna["id"]).await,
        Response::Quota { quota, .. } if quota.bytes == Some(1_000_000)));
    let form = json!({"name": "anna", "password": "a good password 1"});
    expect(node.client().send("POST", "/api/v1/session", Some(form)).await, 200);

    let found = expect(admin.get("/api/v1/users?search=1234").await, 200);
    assert_eq!(found["total"], 1, "found by telephone number");
    let path = format!("/api/v1/users/{}", anna["id"].as_str().unwrap());
    let mut change = anna.clone();
    change["name"] = json!("anna.berger");
    change["quota_bytes"] = json!(2000000);
    expect(admin.send("PUT", &path, Some(change.clone())).await, 200);
    let stale = expect(admin.send("PUT", &path, Some(change)).await, 409);
    assert_eq!(stale["code"], "changed_meanwhile");
    assert!(matches!(mailbox(&node, &anna["id"]).await,
        Response::Quota { quota, .. } if quota.bytes == Some(2_000_000)));
    for address in ["anna@example.test", "anna.berger@example.test", "anna.adler@example.test"] {
        let found = expect(admin.get(&format!("/api/v1/resolve?address={address}")).await, 200);
        assert_eq!(found["targets"][0]["user"], anna["id"], "{address}");
    }
    expect(admin.send("DELETE", &path, None).await, 204);
    assert!(matches!(mailbox(&node, &anna["id"]).await, Response::Quota { .. }), "it is kept");
    expect(admin.get(&path).await, 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validation_errors_name_the_field() {
    let (node, mut admin) = started().await;
    let long = "x".repeat(300);
    for (path, body, status, field) in [
        ("users", json!({"name": ""}), 422, "name"),
        ("users", json!({"name": "two words"}), 422, "name"),
        ("users", json!({"name": "a", "password": "short"}), 422, "password"),
        (
            "users",
            json!({"name": "a", "display_name": "A\r\nBcc: e@evil.example"}),
            422,
            "display_name",
        ),
        ("users", json!({"name": "a", "display_name": long}), 422, "display_name"),
        ("users", json!({"name": "a", "person": {"phone": "1\n2"}}), 422, "phone"),
        (
            "users",
            json!({"name": "a", "domain": "00000000-0000-7000-8000-000000000000"}),
            404,
            "domain",
        ),
        (
            "groups",
            json!({"name": "g", "members": ["00000000-0000-7000-8000-000000000000"]}),
            422,
            "members",
        ),
        ("aliases", json!({"name": "a", "targets": []}), 422, "targets"),
        ("aliases", json!({"name": "a", "targets": ["a@x.test,b@x.test"]}), 422, "targets"),
        ("sources", json!({"directory_domain": "", "bind_name": "x"}), 422, "directory_domain"),
        (
            "sources",
            json!({"directory_domain": "ad.example.test", "bind_name": "x"}),
            422,
            "bind_password",
        ),
    ] {
        let response = admin.send("POST", &format!("/api/v1/{path}"), Some(body.clone())).await;
        let problem = expect(response, status);
        assert_eq!(problem["field"], field, "{body}: {problem}");
    }
    let twice =
        expect(admin.send("POST", "/api/v1/users", Some(json!({"name": "admin"}))).await, 409);
    assert_eq!(twice["code"], "address_taken");
    assert_ne!(twice["remedy"], "");
    let bad = admin.send("POST", "/api/v1/users", Some(json!({"nome": "x"}))).await;
    assert_eq!(bad.header("content-type"), "application/problem+json");
    assert_eq!(expect(bad, 422)["field"], "nome");
    drop(node);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_can_be_managed_and_its_mail_goes_to_its_managers() {
    let (_node, mut admin) = started().await;
    let anna =
        expect(admin.send("POST", "/api/v1/users", Some(json!({"name": "anna"}))).await, 201);
    let body = json!({
        "name": "Room 12", "addresses": ["room12"], "room": true, "capacity": 8, "place": "2nd floor",
        "managers": [anna["id"]],
    });
    let mut room = expect(admin.send("POST", "/api/v1/resources", Some(body)).await, 201);
    assert_eq!((&room["name"], &room["capacity"]), (&json!("room 12"), &json!(8)));
    assert_eq!(room["display_name"], "Room 12");
    let resolve = "/api/v1/resolve?address=room12@example.test";
    assert_eq!(expect(admin.get(resolve).await, 200)["targets"][0]["user"], anna["id"]);

    let path = format!("/api/v1/resources/{}", room["id"].as_str().unwrap());
    room["capacity"] = json!(12);
    room.as_object_mut().unwrap().remove("managers");
    let changed = expect(admin.send("PUT", &path, Some(room.clone())).await, 200);
    assert_eq!((&changed["capacity"], &changed["managers"]), (&json!(12), &json!([anna["id"]])));
    expect(admin.send("PUT", &path, Some(room)).await, 409);
    let nobody = json!({"name": "room 12", "room": false, "managers": ["00000000-0000-7000-8000-000000000000"]});
    assert_eq!(expect(admin.send("PUT", &path, Some(nobody)).await, 422)["field"], "managers");
    expect(admin.send("DELETE", &path, None).await, 204);
    assert_eq!(expect(admin.get("/api/v1/resources").await, 200)["total"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_patch_is_atomic_and_keeps_omitted_fields() {
    let (node, mut admin) = started().await;
    let body = json!({
        "name": "anna", "password": "a good password 1", "quota_items": 7, "description": "first",
        "person": {"title": "Nurse", "department": "Day"},
    });
    let anna = expect(admin.send("POST", "/api/v1/users", Some(body)).await, 201);
    let group = json!({"name": "team", "members": []});
    let group = expect(admin.send("POST", "/api/v1/groups", Some(group)).await, 201);
    let path = format!("/api/v1/users/{}", anna["id"].as_str().unwrap());
    let change = json!({
        "enabled": false, "because": "on leave", "published": false, "person": {"department": "Night"},
        "quota_bytes": 5000, "must_change_password": true, "join": [group["id"]],
    });
    let changed = expect(admin.send("PATCH", &path, Some(change)).await, 200);
    let values = |user: &Value| {
        let fields =
            ["/disabled_because", "/published", "/description", "/quota_bytes", "/quota_items"];
        let more =
            ["/person/title", "/person/department", "/must_change_password", "/has_password"];
        json!(fields.iter().chain(&more).map(|at| user.pointer(at).unwrap()).collect::<Vec<_>>())
    };
    let want = json!(["on leave", false, "first", 5000, 7, "Nurse", "Night", true, true]);
    assert_eq!(values(&changed), want);
    assert!(matches!(mailbox(&node, &anna["id"]).await,
        Response::Quota { quota, .. } if (quota.bytes, quota.items) == (Some(5_000), Some(7))));
    let team = format!("/api/v1/groups/{}", group["id"].as_str().unwrap());
    assert_eq!(expect(admin.get(&team).await, 200)["members"][0]["id"], anna["id"]);

    for (bad, status) in [
        (json!({"description": "x", "join": ["00000000-0000-7000-8000-000000000000"]}), 404),
        (json!({"description": "x", "person": {"shoes": "42"}}), 422),
        (json!({"description": "x", "rigths": "full"}), 422),
    ] {
        expect(admin.send("PATCH", &path, Some(bad)).await, status);
        assert_eq!(values(&expect(admin.get(&path).await, 200)), want);
    }
    let back = json!({"enabled": true, "quota_bytes": 0, "leave": [group["id"]]});
    let back = expect(admin.send("PATCH", &path, Some(back)).await, 200);
    assert_eq!((&back["enabled"], &back["quota_bytes"]), (&json!(true), &Value::Null));
    assert_eq!(expect(admin.get(&team).await, 200)["members"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_edits_leave_other_members_unchanged() {
    let (_node, mut admin) = started().await;
    let mut ids = Vec::new();
    for name in ["anna", "otto", "eva"] {
        let created = admin.send("POST", "/api/v1/users", Some(json!({ "name": name }))).await;
        ids.push(expect(created, 201)["id"].clone());
    }
    let group = json!({"name": "team", "members": [ids[0]]});
    let group = expect(admin.send("POST", "/api/v1/groups", Some(group)).await, 201);
    let path = format!("/api/v1/groups/{}", group["id"].as_str().unwrap());
    let members = format!("{path}/members");
    for (body, left) in [
        (json!({"add": [ids[1], ids[2]]}), 3),
        (json!({"add": [ids[1]], "remove": [ids[0]]}), 2),
        (json!({}), 2),
    ] {
        let group = expect(admin.send("POST", &members, Some(body)).await, 200);
        assert_eq!(group["member_count"], left);
    }
    // An update based on a stale copy of the group is rejected and undoes nothing.
    let mut stale = json!({"name": "team", "members": [ids[0]], "changed": group["changed"]});
    let problem = expect(admin.send("PUT", &path, Some(stale.clone())).await, 409);
    assert_eq!(problem["code"], "changed_meanwhile");
    stale["changed"] = expect(admin.get(&path).await, 200)["changed"].clone();
    assert_eq!(expect(admin.send("PUT", &path, Some(stale)).await, 200)["member_count"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_full_administrator_cannot_be_removed_f8_1_6() {
    let (_node, mut admin) = started().await;
    let me = expect(admin.get("/api/v1/session").await, 200);
    let path = format!("/api/v1/users/{}", me["id"].as_str().unwrap());
    for (method, path, body) in [
        ("PUT", path.clone(), Some(json!({"name": "admin", "rights": "none"}))),
        ("PUT", format!("{path}/state"), Some(json!({"enabled": false}))),
        ("DELETE", path, None),
    ] {
        let problem = expect(admin.send(method, &path, body).await, 409);
        assert_eq!(problem["code"], "last_administrator");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_contain_no_secrets() {
    let (node, mut admin) = started().await;
    const CANARY: &str = "canary-7Qx-secret";
    let user = json!({"name": "anna", "password": CANARY});
    let user = expect(admin.send("POST", "/api/v1/users", Some(user)).await, 201);
    let source = json!({"directory_domain": "ad.example.test", "bind_name": "reader",
        "bind_password": CANARY, "controllers": ["dc1.ad.example.test"]});
    let source = expect(admin.send("POST", "/api/v1/sources", Some(source)).await, 201);
    assert_eq!(source["has_password"], true);
    let mut paths: Vec<String> = posthouse_api::operations()
        .iter()
        .filter(|one| one.method == "GET" && !one.path.contains('{'))
        .map(|one| format!("/api/v1{}", one.path))
        .collect();
    paths.push(format!("/api/v1/users/{}", user["id"].as_str().unwrap()));
    paths.push(format!("/api/v1/sources/{}", source["id"].as_str().unwrap()));
    for path in paths {
        let text = admin.get(&path).await.text();
        assert!(!text.contains(CANARY) && !text.contains("$argon2"), "{path}: {text}");
    }
    drop(node);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_bind_password_is_not_sent_to_another_server() {
    let (node, mut admin) = started().await;
    let body = json!({"directory_domain": "ad.example.test", "bind_name": "reader",
        "bind_password": "first-secret", "controllers": ["dc1.ad.example.test"]});
    let source = expect(admin.send("POST", "/api/v1/sources", Some(body)).await, 201);
    let id = source["id"].clone();
    let path = format!("/api/v1/sources/{}", id.as_str().unwrap());
    let mut same = source.clone();
    same["id"] = id;
    let preview =
        expect(admin.send("POST", "/api/v1/sources/preview", Some(same.clone())).await, 200);
    assert_eq!(preview["users"], 2);
    assert_eq!(*node.sources.passwords.lock().unwrap(), ["first-secret"]);
    for (field, value) in [
        ("controllers", json!(["evil.example"])),
        ("directory_domain", json!("evil.example")),
        ("ca", json!("another authority")),
        ("bind_name", json!("somebody")),
    ] {
        let mut moved = same.clone();
        moved[field] = value;
        for (method, path) in [("POST", "/api/v1/sources/preview"), ("PUT", path.as_str())] {
            let problem = expect(admin.send(method, path, Some(moved.clone())).await, 422);
            assert_eq!(problem["field"], "bind_password", "{field}");
        }
    }
    assert_eq!(node.sources.passwords.lock().unwrap().len(), 1);
    same["name"] = json!("renamed");
    expect(admin.send("PUT", &path, Some(same)).await, 200);
    let report = expect(admin.send("POST", &format!("{path}/sync"), None).await, 200);
    assert_eq!(report["changed"], 3);
    assert_eq!(report["withheld"], 9);
    let report = expect(admin.send("POST", &format!("{path}/confirm"), None).await, 200);
    assert_eq!(report["disabled"], 9);
    let down = json!({"directory_domain": "down.test", "bind_name": "r", "bind_password": "x"});
    let problem = expect(admin.send("POST", "/api/v1/sources/preview", Some(down)).await, 502);
    assert_eq!(problem["message"], "no controller answered");
    expect(admin.send("DELETE", &path, None).await, 204);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_are_validated_stored_and_reset() {
    let (node, mut admin) = started().await;
    let path = "/api/v1/settings/ldap.time_limit_seconds";
    expect(admin.send("PUT", path, Some(json!({"value": 44}))).await, 200);
    assert_eq!(node.context.directory.integer(posthouse_directory::key::LDAP_TIME_LIMIT), 44);
    for bad in [json!(0), json!(100000), json!("44"), json!(-1), json!(1.5), json!([])] {
        let problem = expect(admin.send("PUT", path, Some(json!({"value": bad}))).await, 422);
        assert_eq!(problem["field"], "value");
    }
    let back = expect(admin.send("PUT", path, Some(json!({"value": null}))).await, 200);
    assert_eq!(back["value"], back["default"]);
    let listed = expect(admin.get("/api/v1/settings").await, 200);
    assert_eq!(listed.as_array().unwrap().len(), posthouse_directory::SETTINGS.len());
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(audit.contains("ldap.time_limit_seconds"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lists_of_host_names_accept_trailing_dots() {
    let (node, mut admin) = started().await;
    for name in ["dns.internal_zones", "filter.partner_domains"] {
        let path = format!("/api/v1/settings/{name}");
        for (value, status) in [("a.test., b.test, c.test. ", 200), (".", 422), ("a.test..", 422)] {
            expect(admin.send("PUT", &path, Some(json!({"value": value}))).await, status);
            assert_eq!(node.context.directory.text(name), "a.test, b.test, c.test");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_have_only_their_documented_name() {
    let (_node, mut admin) = started().await;
    let body = || Some(json!({"value": 48}));
    let view =
        expect(admin.send("PUT", "/api/v1/settings/queue.lifetime_hours", body()).await, 200);
    assert_eq!((&view["name"], &view["value"]), (&json!("queue.lifetime_hours"), &json!(48)));
    expect(admin.send("PUT", "/api/v1/settings/queue.give_up_hours", body()).await, 404);
    for path in ["/api/v1/settings", "/api/v1/audit"] {
        let text = admin.get(path).await.text();
        assert!(text.contains("queue.lifetime_hours") && !text.contains("give_up"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domains_are_created_renamed_and_removed_when_empty() {
    let (_node, mut admin) = started().await;
    let branch = json!({"name": "Branch.test", "aliases": ["zweig.test"]});
    let branch = expect(admin.send("POST", "/api/v1/domains", Some(branch)).await, 201);
    let path = format!("/api/v1/domains/{}", branch["id"].as_str().unwrap());
    let user = json!({"name": "anna", "domain": branch["id"]});
    let user = expect(admin.send("POST", "/api/v1/users", Some(user)).await, 201);
    let renamed = json!({"name": "office.test", "aliases": ["zweig.test"]});
    let renamed = expect(admin.send("PUT", &path, Some(renamed)).await, 200);
    assert!(renamed["aliases"].to_string().contains("branch.test"), "{renamed}");
    let problem = expect(admin.send("DELETE", &path, None).await, 409);
    assert_eq!(problem["code"], "domain_in_use");
    let user = format!("/api/v1/users/{}", user["id"].as_str().unwrap());
    expect(admin.send("DELETE", &format!("{user}?remove_mailbox=true"), None).await, 204);
    expect(admin.send("DELETE", &path, None).await, 204);
    let domains = expect(admin.get("/api/v1/domains").await, 200);
    assert_eq!(domains.as_array().unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn demo_users_have_mail_and_can_log_in() {
    let (node, mut admin) = started().await;
    let response = admin.send("POST", "/api/v1/demo/users", Some(json!({"count": 120}))).await;
    assert_eq!(response.status, StatusCode::OK);
    let text = response.text();
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(
        lines.iter().map(|line| line["done"].as_u64().unwrap()).collect::<Vec<_>>(),
        [100, 120, 120]
    );
    let last = lines.last().unwrap();
    assert_eq!(last["finished"], true);
    let users = expect(admin.get("/api/v1/users?limit=1000").await, 200);
    assert_eq!(users["total"], 121);
    let one =
        users["items"].as_array().unwrap().iter().find(|user| user["name"] != "admin").unwrap();
    let mailbox = MailboxId(one["id"].as_str().unwrap().parse().unwrap());
    let request = Request::Folder { mailbox, name: "INBOX".to_owned() };
    let Response::Folder(inbox) = node.context.stores.request(request).await.unwrap() else {
        panic!()
    };
    assert_eq!(inbox.exists, 5);
    let form = json!({"name": one["name"], "password": last["password"]});
    expect(node.client().send("POST", "/api/v1/session", Some(form)).await, 200);
    let objects = async |mailbox| {
        let folders =
            node.context.stores.mailbox(mailbox).object_folders_with_defaults(None).await.unwrap();
        ["calendar", "contacts"]
            .map(|slug| folders.iter().find(|one| one.slug == slug).unwrap().exists)
    };
    assert_eq!(objects(mailbox).await, [5, 5]);
    let wanted = json!({"count": 1, "events": 130, "contacts": 0});
    let again = admin.send("POST", "/api/v1/demo/users", Some(wanted)).await;
    assert!(again.text().contains("\"finished\":true"), "{}", again.text());
    let now = expect(admin.get("/api/v1/users?limit=1000").await, 200);
    let is_new = |user: &&Value| {
        !users["items"].as_array().unwrap().iter().any(|old| old["id"] == user["id"])
    };
    let new = now["items"].as_array().unwrap().iter().find(is_new).unwrap();
    assert_eq!(objects(MailboxId(new["id"].as_str().unwrap().parse().unwrap())).await, [130, 0]);
    let many = json!({"count": 1, "events": 20_001});
    expect(admin.send("POST", "/api/v1/demo/users", Some(many)).await, 422);
    expect(admin.send("POST", "/api/v1/demo/users", Some(json!({"count": 0}))).await, 422);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queue_is_searched_and_changed_in_batches() {
    use posthouse_store::{Envelope, Message, RelayRecipient};
    let (node, mut admin) = started().await;
    for (sender, subject) in
        [("mallory", "Win 100%"), ("anna", "=?utf-8?q?Gr=C3=BC=C3=9Fe?="), ("mallory", "Win")]
    {
        let envelope = Envelope {
            sender: format!("{sender}@example.test"),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        };
        let to = RelayRecipient::new("bob@far.test".to_owned(), None, 6);
        let message = Message(format!("Subject: {subject}\r\n\r\nhello\r\n").into());
        let request = Request::Deliver { envelope, local: Vec::new(), relay: vec![to], message };
        node.context.stores.request(request).await.unwrap();
    }
    for (query, subjects) in [
        ("text=FAR.test", json!(["Win 100%", "Grüße", "Win"])),
        ("text=MALL", json!(["Win 100%", "Win"])),
        ("text=GR%C3%9CSSE", json!(["Grüße"])),
        ("text=%25", json!(["Win 100%"])),
        ("text=_", json!([])),
        ("after=2", json!(["Win"])),
    ] {
        let found = expect(admin.get(&format!("/api/v1/queue/search?{query}")).await, 200);
        let items = found["items"].as_array().unwrap();
        let listed: Vec<Value> = items.iter().map(|item| item["subject"].clone()).collect();
        assert_eq!(json!(listed), subjects, "{query}");
        assert_eq!((&found["next"], &found["incomplete"]), (&Value::Null, &json!(false)));
    }
    let path = "/api/v1/queue/batch";
    for ids in [Vec::new(), (1..=101).collect::<Vec<u64>>()] {
        let body = json!({"action": "delete", "ids": ids});
        assert_eq!(expect(admin.send("POST", path, Some(body)).await, 422)["field"], "ids");
    }
    for (action, left) in [("retry", 3), ("delete", 1)] {
        let body = json!({"action": action, "ids": [1, 3, 3, 77, 1_u64 << 40]});
        let result = expect(admin.send("POST", path, Some(body)).await, 200);
        assert_eq!(result, json!({"done": 2, "missing": 2, "failed": 0, "error": null}));
        let queue = expect(admin.get("/api/v1/queue").await, 200);
        assert_eq!(queue.as_array().unwrap().len(), left);
    }
    assert_eq!(expect(admin.get("/api/v1/queue").await, 200)[0]["sender"], "anna@example.test");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queue_is_listed_retried_and_emptied() {
    use posthouse_store::{Envelope, Message, RelayRecipient};
    let (node, mut admin) = started().await;
    let request = Request::Deliver {
        envelope: Envelope {
            sender: "admin@example.test".to_owned(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        },
        local: Vec::new(),
        relay: vec![RelayRecipient::new("bob@elsewhere.test".to_owned(), None, 6)],
        message: Message("Subject: hello\r\n\r\nhello\r\n".into()),
    };
    node.context.stores.request(request).await.unwrap();
    let queue = expect(admin.get("/api/v1/queue").await, 200);
    assert_eq!(queue[0]["recipients"][0]["address"], "bob@elsewhere.test");
    let id = queue[0]["id"].as_u64().unwrap();
    expect(admin.send("POST", &format!("/api/v1/queue/{id}/retry"), None).await, 204);
    expect(admin.send("POST", "/api/v1/queue/retry", None).await, 204);
    let status = expect(admin.get("/api/v1/status").await, 200);
    assert_eq!(status["counts"]["queue"], 1);
    assert_eq!(status["oldest_queued"], queue[0]["accepted"]);
    expect(admin.send("DELETE", &format!("/api/v1/queue/{id}"), None).await, 204);
    assert_eq!(expect(admin.get("/api/v1/queue").await, 200), json!([]));
    expect(admin.send("DELETE", &format!("/api/v1/queue/{id}"), None).await, 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_command_line_needs_no_session() {
    // Nobody signs in here, because a first sign-in adds an audit entry in the background.
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut command_line = node.command_line();
    assert_eq!(expect(command_line.get("/api/v1/session").await, 200)["rights"], "full");
    let user = json!({"name": "anna"});
    expect(command_line.send_with("POST", "/api/v1/users", Some(user), &[]).await, 201);
    let audit = expect(command_line.get("/api/v1/audit?limit=1").await, 200);
    assert_eq!(audit[0]["who"], "command line");
    let keytab = command_line.send_with("PUT", "/api/v1/keytab", None, &[]).await;
    assert_eq!(expect(keytab, 422)["code"], "bad_keytab");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_used_by_an_access_rule_cannot_be_removed() {
    let (node, mut client) = started().await;
    let group = json!({"name": "interns"});
    let group = expect(client.send("POST", "/api/v1/groups", Some(group)).await, 201);
    let rule =
        json!({"name": "at work", "services": ["pop3"], "group": group["id"], "networks": []});
    expect(client.send("POST", "/api/v1/access-rules", Some(rule)).await, 201);
    let path = format!("/api/v1/groups/{}", group["id"].as_str().unwrap());
    let refused = expect(client.send("DELETE", &path, None).await, 409);
    assert!(refused.to_string().contains("at work"), "{refused}");
    let gone = "refers to a deleted group";
    assert!(!client.get("/api/v1/status").await.text().contains(gone));
    // An older version could remove the group despite the rule.
    let id = group["id"].as_str().unwrap().parse().unwrap();
    node.change(Change::RemoveAccount(AccountId(id))).await;
    assert!(client.get("/api/v1/status").await.text().contains(gone));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_user_has_a_photo_until_it_is_removed() {
    let (node, mut admin) = started().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let (user, path) =
        (format!("/api/v1/users/{}", anna.0), format!("/api/v1/users/{}/photo", anna.0));
    let jpeg = |size: usize| [&b"\xff\xd8\xff"[..], &vec![7; size - 3]].concat();
    expect(admin.get(&path).await, 404);
    for (what, file, status) in [
        ("no JPEG", b"GIF89a".to_vec(), 422),
        ("nothing", Vec::new(), 422),
        ("too large", jpeg(Person::MAX_PHOTO + 1), 422),
        ("as large as it may be", jpeg(Person::MAX_PHOTO), 204),
        ("another one", jpeg(1_000), 204),
    ] {
        let response = admin.send_file("PUT", &path, &file).await;
        assert_eq!(response.status.as_u16(), status, "{what}: {}", response.text());
    }
    let mut changed = expect(admin.get(&user).await, 200);
    assert_eq!(changed["has_photo"], true);
    changed["display_name"] = json!("Anna Berg");
    expect(admin.send("PUT", &user, Some(changed)).await, 200);
    let photo = admin.get(&path).await;
    assert_eq!((photo.header("content-type"), &photo.body[..]), ("image/jpeg", &jpeg(1_000)[..]));
    expect(admin.send("DELETE", &path, None).await, 204);
    expect(admin.get(&path).await, 404);
    assert_eq!(expect(admin.get(&user).await, 200)["has_photo"], false);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_login_is_shown_and_new_users_are_not_idle() {
    let (node, mut admin) = started().await;
    for name in ["anna", "ben"] {
        node.user(name, Rights::None, node.domain).await;
    }
    node.login("anna").await;
    // The last login is recorded asynchronously.
    let anna = loop {
        let found = expect(admin.get("/api/v1/users?search=anna").await, 200)["items"][0].clone();
        if !found["last_sign_on"].is_null() {
            break found;
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    };
    assert_eq!(anna["last_service"], "http");
    // No account is 90 days old, and no user has logged in since the current instant.
    for (days, total) in [(90, 0), (0, 3)] {
        let idle = expect(admin.get(&format!("/api/v1/users?idle_days={days}")).await, 200);
        assert_eq!(idle["total"], total, "{days}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_limits_come_from_user_template_and_groups() {
    let (node, mut admin) = started().await;
    let template = json!({"name": "shift", "own_domain_only": true, "max_message_bytes": 5000});
    let template = expect(admin.send("POST", "/api/v1/templates", Some(template)).await, 201);
    let anna = json!({"name": "anna", "template": template["id"], "max_message_bytes": 7000});
    let mut anna = expect(admin.send("POST", "/api/v1/users", Some(anna)).await, 201);
    assert_eq!(
        (&anna["own_domain_only"], &anna["max_message_bytes"]),
        (&json!(true), &json!(7000))
    );
    let path = format!("/api/v1/users/{}", anna["id"].as_str().unwrap());
    anna["own_domain_only"] = json!(false);
    anna["max_message_bytes"] = Value::Null;
    let anna = expect(admin.send("PUT", &path, Some(anna)).await, 200);
    assert_eq!(
        (&anna["own_domain_only"], &anna["max_message_bytes"]),
        (&json!(false), &Value::Null)
    );
    assert_eq!(anna["effective_own_domain_only"], false);

    let group = json!({"name": "shift", "members": [anna["id"]], "own_domain_only": true});
    let group = expect(admin.send("POST", "/api/v1/groups", Some(group)).await, 201);
    assert_eq!(group["own_domain_only"], true);
    let anna = expect(admin.get(&path).await, 200);
    assert_eq!(anna["own_domain_only"], false);
    assert_eq!(anna["effective_own_domain_only"], true);
    let id = AccountId(anna["id"].as_str().unwrap().parse().unwrap());
    assert!(node.context.directory.mail_limits(id).unwrap().own_domain_only);
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(audit.contains("mail restrictions of shift@example.test: own domain only"), "{audit}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mailbox_transfer_requires_a_valid_target() {
    let (node, mut admin) = started().await;
    let mut paths = Vec::new();
    for (name, quota) in [("anna", None), ("ben", None), ("full", Some(1))] {
        let body = json!({"name": name, "quota_bytes": quota});
        let created = expect(admin.send("POST", "/api/v1/users", Some(body)).await, 201);
        paths.push((created["id"].as_str().unwrap().to_owned(), created["successor"].is_null()));
    }
    let [(anna, _), (ben, _), (full, _)] = &paths[..] else { panic!("{paths:?}") };
    let mailbox = MailboxId(anna.parse().unwrap());
    let flags = posthouse_store::Flags { system: 0, keywords: Vec::new() };
    let message = posthouse_store::Message("Subject: 1\r\n\r\n".into());
    let messages = vec![posthouse_store::NewItem {
        message,
        flags,
        received: posthouse_cluster::Timestamp(1),
    }];
    let append = Request::Append { mailbox, folder: "INBOX".into(), messages };
    node.context.stores.request(append).await.unwrap();

    let remove = |who: &str, more: &str| format!("/api/v1/users/{who}?{more}");
    let nobody = uuid::Uuid::nil();
    for (query, status, code) in [
        (format!("mail_to={nobody}"), 404, "not_found"),
        (format!("mail_to={anna}"), 422, "invalid"),
        (format!("mail_to={ben}&remove_mailbox=true"), 422, "invalid"),
        (format!("mail_to={full}"), 409, "over_quota"),
    ] {
        let refused = expect(admin.send("DELETE", &remove(anna, &query), None).await, status);
        assert_eq!((&refused["code"], &refused["field"]), (&json!(code), &json!("mail_to")));
    }
    let to_ben = format!("mail_to={ben}");
    let tried = format!("{to_ben}&dry_run=true");
    let tried = expect(admin.send("DELETE", &remove(anna, &tried), None).await, 200);
    assert_eq!(tried["messages"], 1);
    let user = format!("/api/v1/users/{anna}");
    assert_eq!(expect(admin.get(&user).await, 200)["enabled"], true, "nothing was done");

    expect(admin.send("DELETE", &remove(anna, &to_ben), None).await, 200);
    let shown = expect(admin.get(&user).await, 200);
    assert_eq!(shown["enabled"], false);
    assert_eq!(shown["successor"]["folder"], "Deleted mailbox - anna@example.test");
    // Until the transfer completes, the account cannot be enabled, and neither it nor the target
    // can be removed.
    let enable = json!({"enabled": true});
    expect(admin.send("PUT", &format!("{user}/state"), Some(enable)).await, 409);
    for who in [anna, ben] {
        expect(admin.send("DELETE", &remove(who, ""), None).await, 409);
    }
    let to_anna = format!("mail_to={anna}");
    expect(admin.send("DELETE", &remove(full, &to_anna), None).await, 422);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_a_mapped_user_only_disables_the_account() {
    use posthouse_directory::{AccountOrigin, SourceId, SourceKind, SourceSpec, SourceState};
    let (node, mut admin) = started().await;
    let source = SourceId(uuid::Uuid::from_u128(7));
    let spec = SourceSpec {
        directory_domain: "ad.example.test".into(),
        bind_name: "reader".into(),
        enabled: false,
        ..SourceSpec::new(source, node.domain, "office", SourceKind::ActiveDirectory)
    };
    node.change(Change::PutSource(Box::new(spec))).await;
    let id = node.user("carla", Rights::None, node.domain).await;
    let mut carla = node.context.directory.account(id).unwrap().as_ref().clone();
    carla.origin = AccountOrigin::Mapped { source, key: vec![1], dn: "CN=Carla".into() };
    node.change(Change::PutAccount(Box::new(carla))).await;
    let path = format!("/api/v1/users/{}", id.0);

    let with_mailbox = format!("{path}?remove_mailbox=true");
    assert_eq!(expect(admin.send("DELETE", &with_mailbox, None).await, 409)["code"], "mapped");
    assert_eq!(expect(admin.send("DELETE", &path, None).await, 200)["stays"], true);
    let shown = expect(admin.get(&path).await, 200);
    assert_eq!((&shown["enabled"], &shown["removable"]), (&json!(false), &json!(false)));

    let state = SourceState::Removed.encode();
    node.change(Change::SetState { account: id, state }).await;
    let enable = |more: Value| Some(json!({"enabled": true, "description": more}));
    for (method, path, body) in [
        ("PUT", format!("{path}/state"), Some(json!({"enabled": true}))),
        ("PATCH", path.clone(), enable(Value::Null)),
        ("PATCH", path.clone(), enable(json!("back"))),
    ] {
        let refusal = expect(admin.send(method, &path, body).await, 409).to_string();
        assert!(refusal.contains("no longer in the directory"), "{refusal}");
    }
    assert_eq!(expect(admin.get(&path).await, 200)["directory_state"], "removed");
    expect(admin.send("DELETE", &path, None).await, 204);
    expect(admin.get(&path).await, 404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_of_0_is_unlimited_however_it_is_given() {
    let (node, mut admin) = started().await;
    let template = json!({"name": "free", "quota_bytes": 0, "quota_items": 0});
    let template = expect(admin.send("POST", "/api/v1/templates", Some(template)).await, 201);
    for (default, shown) in [(0, Value::Null), (5000, json!(0))] {
        let setting = Some(json!({ "value": default }));
        expect(admin.send("PUT", "/api/v1/settings/mailbox.quota_bytes", setting).await, 200);
        let zero = json!({"quota_bytes": 0, "quota_items": 0});
        for (way, body) in [
            ("made", zero.clone()),
            ("template", json!({"template": template["id"]})),
            ("PUT", json!({"quota_bytes": 77, "quota_items": 7})),
            ("PATCH", json!({"quota_bytes": 77, "quota_items": 7})),
        ] {
            let mut body = body;
            body["name"] = json!(format!("{}{default}", way.to_lowercase()));
            let mut user = expect(admin.send("POST", "/api/v1/users", Some(body)).await, 201);
            let path = format!("/api/v1/users/{}", user["id"].as_str().unwrap());
            let change = match way {
                "PUT" => {
                    (user["quota_bytes"], user["quota_items"]) = (json!(0), json!(0));
                    Some(user)
                }
                "PATCH" => Some(zero.clone()),
                _ => None,
            };
            if change.is_some() {
                expect(admin.send(way, &path, change).await, 200);
            }
            let user = expect(admin.get(&path).await, 200);
            assert_eq!(
                (&user["quota_bytes"], &user["quota_items"]),
                (&shown, &Value::Null),
                "{way}"
            );
            assert!(
                matches!(mailbox(&node, &user["id"]).await,
                Response::Quota { quota, .. } if (quota.bytes, quota.items) == (None, None)),
                "{way}"
            );
            // A response can be written back unchanged.
            let again = expect(admin.send("PUT", &path, Some(user.clone())).await, 200);
            assert_eq!(again["quota_bytes"], shown, "{way}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_send_as_is_kept_when_the_field_is_omitted() {
    let (node, mut admin) = started().await;
    let team = json!({"name": "team", "addresses": ["team", "team+x"]});
    let mut team = expect(admin.send("POST", "/api/v1/groups", Some(team)).await, 201);
    assert_eq!(team["members_may_send_as"], false);
    assert_eq!(team["addresses"], json!(["team", "team+x@example.test"]));
    let path = format!("/api/v1/groups/{}", team["id"].as_str().unwrap());
    team["members_may_send_as"] = json!(true);
    let mut team = expect(admin.send("PUT", &path, Some(team)).await, 200);
    assert_eq!(team["members_may_send_as"], true);
    // Simulate a client that does not know the field.
    team.as_object_mut().unwrap().remove("members_may_send_as");
    team["members"] = json!([]);
    let team = expect(admin.send("PUT", &path, Some(team)).await, 200);
    assert_eq!(team["members_may_send_as"], true);
    assert!(
        node.context
            .directory
            .send_as(AccountId(team["id"].as_str().unwrap().parse().unwrap()))
            .members
    );
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(
        audit.contains("members of the group team@example.test may send as the group"),
        "{audit}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_sender_restrictions_can_be_set_and_reset() {
    let (node, mut admin) = started().await;
    let team = json!({"name": "team", "addresses": ["team"]});
    let mut team = expect(admin.send("POST", "/api/v1/groups", Some(team)).await, 201);
    assert_eq!(
        (&team["senders"], &team["senders_decided_here"]),
        (&json!("anyone"), &json!(false))
    );
    let path = format!("/api/v1/groups/{}", team["id"].as_str().unwrap());
    let id = AccountId(team["id"].as_str().unwrap().parse().unwrap());
    for (given, shown, decided) in [
        (json!("inside"), "inside", true),
        // Simulate a client that does not know the field, and one that writes back what it has
        // read.
        (Value::Null, "inside", true),
        (json!("members"), "members", true),
        (json!("anyone"), "anyone", true),
        (json!("directory"), "anyone", false),
        (json!("anyone"), "anyone", false),
    ] {
        team["senders"] = given.clone();
        team = expect(admin.send("PUT", &path, Some(team)).await, 200);
        let got = (&team["senders"], &team["senders_decided_here"]);
        assert_eq!(got, (&json!(shown), &json!(decided)), "{given}");
        assert_eq!(
            node.context.directory.local_sender_restrictions(id).unwrap().is_some(),
            decided
        );
    }
    team["senders"] = json!("some");
    let refused = admin.send("PUT", &path, Some(team)).await;
    assert!(refused.text().contains("at least one sender"));
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(
        audit.contains("allowed senders of the group team@example.test: group members"),
        "{audit}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aliases_allow_subaddresses_and_resolution_lists_steps() {
    let (_node, mut admin) = started().await;
    expect(admin.send("POST", "/api/v1/users", Some(json!({"name": "anna"}))).await, 201);
    let alias = json!({"name": "anna+shop", "targets": ["anna+orders"]});
    let alias = expect(admin.send("POST", "/api/v1/aliases", Some(alias)).await, 201);
    assert_eq!(alias["targets"], json!(["anna+orders@example.test"]));
    let found = expect(admin.get("/api/v1/resolve?address=anna%2Bshop@example.test").await, 200);
    let steps: Vec<_> = found["steps"].as_array().unwrap().iter().map(|s| &s["found"]).collect();
    assert_eq!(
        steps,
        [
            "alias anna+shop → anna+orders@example.test",
            "no exact match; subaddress of anna with the separator +",
            "user anna",
        ]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saving_rules_preserves_hand_written_scripts() {
    use posthouse_filter::rules::{MAX_SCRIPTS, StoredScript, WEB_UI_SCRIPT, user_scripts};
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await.0;
    let mut client = node.login("anna").await;
    let (directory, stores) = (&node.context.directory, &node.context.stores);
    let owner = posthouse_directory::AccountId(anna);
    let documents = posthouse_documents::MailboxDocuments::new(directory, stores, owner);
    let write = async |name: &str, text: &str| {
        let script =
            StoredScript { name: name.into(), text: text.into(), active: name == WEB_UI_SCRIPT };
        documents
            .change(posthouse_directory::Actor::Account(owner), script.put(anna))
            .await
            .unwrap();
    };
    let rules = json!({"away": {"enabled": true, "text": "Away"}});
    let mut save =
        async || client.send("PUT", "/api/v1/session/rules", Some(rules.clone())).await.status;
    for text in ["keep; # 1", "keep; # 2"] {
        write(WEB_UI_SCRIPT, text).await;
        assert_eq!(save().await, StatusCode::OK);
    }
    for number in 3..MAX_SCRIPTS {
        write(&number.to_string(), "stop;").await;
    }
    assert_eq!(save().await, StatusCode::OK, "a script from the web UI needs no copy");
    write(WEB_UI_SCRIPT, "keep; # 3").await;
    assert!(save().await.is_client_error());
    let all = user_scripts(documents).await.unwrap();
    let mut kept: Vec<_> = all.iter().filter_map(|one| one.text.strip_prefix("keep; # ")).collect();
    kept.sort_unstable();
    assert_eq!((all.len(), kept), (MAX_SCRIPTS, vec!["1", "2", "3"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn network_group_used_by_mail_rules_cannot_be_removed() {
    let node = TestNode::start().await;
    let mut client = node.command_line();
    let mut put =
        async |path: &str, body| client.send("PUT", &format!("/api/v1/{path}"), Some(body)).await;
    let list = json!({"allow": ["@Them", "@x.test"]});
    let conditions = json!([{"field": "client", "text": "@them, 192.0.2.7"}]);
    let rules = json!({"rules": [{"name": "r", "conditions": conditions}]});
    assert!(put("senders", list.clone()).await.status.is_client_error());
    assert!(put("mail-rules", rules.clone()).await.status.is_client_error());
    put("networks/them", json!({"networks": "192.0.2.0/24"})).await;
    assert_eq!(put("senders", list).await.json()["allow"], json!(["@them", "x.test"]));
    assert_eq!(put("mail-rules", rules).await.status, StatusCode::OK);
    let refused = client.send("DELETE", "/api/v1/networks/them", None).await.text();
    assert!(
        refused.contains("the mail rule") && refused.contains("an allow or block list"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mta_sts_policy_is_served_for_local_domains() {
    let node = TestNode::start().await;
    let read = async |host| {
        node.client().send_with("GET", "/.well-known/mta-sts.txt", None, &[("host", host)]).await
    };
    for (mode, status) in [("enforce", 200), ("testing", 200), ("none", 404)] {
        let (name, value) = (posthouse_directory::key::MTA_STS.into(), Some(format!("\"{mode}\"")));
        node.change(posthouse_directory::Change::Set(posthouse_directory::SettingChange {
            name,
            value,
        }))
        .await;
        let response = read("MTA-STS.example.test:443").await;
        assert_eq!(response.status.as_u16(), status, "{mode}");
        if status == 200 {
            let policy = format!(
                "version: STSv1\r\nmode: {mode}\r\nmx: mail.example.test\r\nmax_age: 604800\r\n"
            );
            assert_eq!(
                (response.text(), response.header("content-type")),
                (policy, "text/plain; charset=utf-8")
            );
        }
        assert_eq!(read("mta-sts.other.test").await.status, StatusCode::NOT_FOUND);
    }
}
