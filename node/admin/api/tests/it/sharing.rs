//! Tests mail folder sharing, delegates, shared mailboxes, public folders, booking policies and
//! published calendars.

use posthouse_directory::{AccountId, Rights, Share, ShareAccess};
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

async fn send(client: &mut Client, request: &str, body: Value, status: u16) -> Value {
    let (method, path) = request.split_once(' ').unwrap();
    let body = (!body.is_null()).then_some(body);
    let response = client.send(method, &format!("/api/v1/{path}"), body).await;
    assert_eq!(response.status.as_u16(), status, "{request}: {}", response.text());
    if response.body.is_empty() { Value::Null } else { response.json() }
}

async fn get(client: &mut Client, path: &str) -> Value {
    send(client, &format!("GET {path}"), Value::Null, 200).await
}

fn named<'a>(list: &'a Value, name: &str) -> &'a Value {
    list["items"].as_array().unwrap().iter().find(|one| one["name"] == name).unwrap()
}

fn id(one: &Value) -> &str {
    one["id"].as_str().unwrap()
}

fn account(one: &Value) -> AccountId {
    AccountId(one.as_str().unwrap().parse().unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_can_share_only_their_own_folders() {
    let node = TestNode::start().await;
    let anna_id = node.user("anna", Rights::None, node.domain).await;
    let berta_id = node.user("berta", Rights::None, node.domain).await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    let (mut anna, mut berta) = (node.login("anna").await, node.login("berta").await);
    let directory = &node.context.directory;
    let folders = get(&mut anna, "session/folders").await;
    let inbox = id(named(&folders, "INBOX"));
    let share = format!("POST session/folders/{inbox}/shares");
    send(&mut anna, &share, json!({"who": "berta", "access": "busy"}), 422).await;
    send(&mut berta, &share, json!({"who": "reader", "access": "read"}), 404).await;
    let shares =
        send(&mut anna, &share, json!({"who": "@example.test", "access": "read"}), 200).await;
    assert_eq!(shares[0]["who"]["name"], "Everybody in example.test");
    let opened = directory.mailbox_access(berta_id, anna_id).unwrap();
    assert_eq!(
        (opened.access(inbox.parse().unwrap()), opened.access(Share::ALL)),
        (Some(ShareAccess::Read), None)
    );

    send(&mut anna, "POST session/delegates", json!({"who": "anyone"}), 422).await;
    send(&mut anna, "POST session/delegates", json!({"who": "berta"}), 200).await;
    assert!(directory.acts_for(berta_id, anna_id) && !directory.acts_for(anna_id, berta_id));
    send(&mut anna, &format!("DELETE session/delegates/{}", berta_id.0), Value::Null, 204).await;
    assert!(!directory.acts_for(berta_id, anna_id));

    let calendars = get(&mut anna, "session/calendars").await;
    let calendar = id(named(&calendars, "Calendar"));
    let hide = format!("PUT session/subscriptions/{}/{calendar}", anna_id.0);
    send(&mut berta, &hide, json!({"subscribed": false}), 404).await;
    send(
        &mut anna,
        "POST session/folders/0/shares",
        json!({"who": "berta", "access": "busy"}),
        200,
    )
    .await;
    send(&mut berta, &hide, json!({"subscribed": false}), 204).await;
    let others = get(&mut berta, "session/calendars").await["others"].take();
    assert_eq!(others.as_array().unwrap().len(), 1, "neither tasks nor contacts: {others}");
    assert_eq!((&others[0]["access"], &others[0]["subscribed"]), (&json!("busy"), &json!(false)));

    let path = format!("session/calendars/{calendar}/publication");
    let (publish, withdraw) = (format!("PUT {path}"), format!("DELETE {path}"));
    send(&mut berta, &publish, json!({"busy_only": false}), 404).await;
    let first = send(&mut anna, &publish, json!({"busy_only": false}), 200).await;
    let same = send(&mut anna, &publish, json!({"busy_only": true}), 200).await;
    assert_eq!(first["address"], same["address"]);
    let seen =
        get(&mut node.login("reader").await, &format!("users/{}/calendars", anna_id.0)).await;
    assert_eq!(
        named(&seen, "Calendar")["publication"],
        json!({"address": null, "busy_only": true, "descriptions": false})
    );
    send(&mut anna, &withdraw, Value::Null, 204).await;
    let other = send(&mut anna, &publish, json!({"busy_only": false}), 200).await;
    assert_ne!(first["address"], other["address"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_admin_manages_shared_mailboxes_public_folders_and_rooms() {
    let node = TestNode::start().await;
    let other_domain = node.domain("other.test").await;
    node.user("admin", Rights::OwnDomain, node.domain).await;
    let boss = node.user("boss", Rights::Full, node.domain).await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let zoe = node.user("zoe", Rights::None, other_domain).await;
    let (mut admin, directory) = (node.login("admin").await, &node.context.directory);

    let wanted = |who: &str| json!({"name": "info", "members": [who]});
    send(&mut admin, "POST shared-mailboxes", wanted("zoe@other.test"), 422).await;
    let info = send(&mut admin, "POST shared-mailboxes", wanted("anna"), 201).await;
    assert_eq!(directory.sends_for(anna, "info@example.test"), Some(account(&info["id"])));
    send(&mut admin, &format!("PATCH users/{}", id(&info)), json!({"enabled": true}), 422).await;
    let listed = get(&mut admin, "shared-mailboxes").await;
    assert_eq!(
        (&listed["total"], &listed["items"][0]["members"][0]["mail"]),
        (&json!(1), &json!("anna@example.test"))
    );
    send(&mut admin, &format!("POST users/{}/delegates", boss.0), json!({"who": "admin"}), 403)
        .await;
    send(&mut admin, &format!("POST users/{}/delegates", zoe.0), json!({"who": "admin"}), 404)
        .await;
    send(&mut admin, &format!("POST users/{}/folders", anna.0), json!({"name": "x"}), 403).await;

    send(&mut admin, &format!("POST domains/{}/public-folders", other_domain.0), json!({}), 404)
        .await;
    let path = format!("domains/{}/public-folders", node.domain.0);
    assert_eq!(get(&mut admin, &path).await["mailbox"], Value::Null);
    let begun = send(&mut admin, &format!("POST {path}"), json!({}), 200).await;
    assert_eq!(begun, send(&mut admin, &format!("POST {path}"), json!({}), 200).await);
    let public = account(&begun["mailbox"]);
    let home = format!("users/{}", public.0);
    send(&mut admin, &format!("PUT {home}/state"), json!({"enabled": true}), 422).await;
    assert_eq!(
        directory.restricted_recipient("public-folders@example.test", Some(boss)).unwrap(),
        Some(public)
    );
    let created =
        send(&mut admin, &format!("POST {home}/folders"), json!({"name": "Archive/2026"}), 201)
            .await;
    assert_eq!(created["items"].as_array().unwrap().len(), 2, "{created}");
    let holidays = json!({"name": "Holidays", "kind": "calendar"});
    let holidays = send(&mut admin, &format!("POST {home}/calendars"), holidays, 201).await;
    assert_eq!(get(&mut admin, &format!("{home}/calendars")).await["items"], json!([holidays]));
    let (archive, year) = (named(&created, "Archive"), named(&created, "Archive/2026"));
    for folder in [archive, year, &holidays] {
        let access =
            directory.mailbox_access(anna, public).unwrap().access(id(folder).parse().unwrap());
        assert_eq!(access, Some(ShareAccess::Read), "{folder}");
    }
    assert_eq!(directory.mailbox_access(zoe, public), None);
    let renamed = send(
        &mut admin,
        &format!("PUT {home}/folders/{}", id(archive)),
        json!({"name": "Old"}),
        200,
    )
    .await;
    assert_eq!(id(named(&renamed, "Old/2026")), id(year));
    send(&mut admin, &format!("DELETE {home}/folders/{}", id(archive)), Value::Null, 409).await;
    send(&mut admin, &format!("DELETE {home}/folders/{}", id(year)), Value::Null, 204).await;
    assert_eq!(directory.shares_of(public).len(), 2);

    let mut room = json!({"name": "boardroom", "room": true, "window_days": 2000});
    send(&mut admin, "POST resources", room.clone(), 422).await;
    (room["window_days"], room["open_to_all"], room["bookers"]) =
        (json!(30), json!(false), json!([boss.0]));
    let room = send(&mut admin, "POST resources", room, 201).await;
    let put = format!("PUT resources/{}", id(&room));
    let same = send(&mut admin, &put, json!({"name": "boardroom", "room": true}), 200).await;
    assert_eq!((&same["window_days"], &same["booker_names"]), (&json!(30), &json!(["boss"])));
    let (mut client, show) =
        (node.login("anna").await, format!("PUT session/subscriptions/{}/0", id(&room)));
    assert_eq!(get(&mut client, "session/rooms").await, json!([]));
    send(&mut client, &show, json!({"subscribed": true}), 404).await;
    send(&mut admin, &put, json!({"name": "boardroom", "room": true, "open_to_all": true}), 200)
        .await;
    send(&mut client, &show, json!({"subscribed": true}), 204).await;
    assert_eq!(get(&mut client, "session/rooms").await[0]["subscribed"], true);
    for mut body in [json!({"unavailable": true, "unavailable_reason": "Repairs"}), json!({})] {
        body["name"] = json!("boardroom");
        body["room"] = json!(true);
        let room = send(&mut admin, &put, body, 200).await;
        assert!(room["unavailable"] == true && room["unavailable_reason"] == "Repairs", "{room}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_without_private_items_keeps_the_permission() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let berta = node.user("berta", Rights::None, node.domain).await;
    let mut anna = node.login("anna").await;
    let set = |value: bool| json!({"who": "berta", "private_items": value});
    for (body, permitted) in [
        (json!({"who": "berta"}), json!([])),
        (set(true), json!([berta.0])),
        (json!({"who": "berta"}), json!([berta.0])),
        (set(false), json!([])),
    ] {
        send(&mut anna, "POST session/delegates", body, 200).await;
        assert_eq!(get(&mut anna, "session/folders").await["private_item_delegates"], permitted);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_adds_a_colleagues_calendar_if_the_default_permission_allows_it() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let berta = node.user("berta", Rights::None, node.domain).await;
    let mut client = node.login("anna").await;
    let path = "session/colleague-calendars";
    let add = format!("POST {path}");
    send(&mut client, &add, json!({"who": "berta"}), 422).await;
    let set = "PUT settings/calendar.default_permission";
    send(&mut node.command_line(), set, json!({"value": "read"}), 200).await;
    for (who, status) in [("nobody", 422), ("anna", 422), ("anyone", 422), ("berta", 204)] {
        send(&mut client, &add, json!({ "who": who }), status).await;
    }
    assert_eq!(get(&mut client, path).await["items"][0]["mail"], "berta@example.test");
    let hide = format!("PUT session/subscriptions/{}/0", berta.0);
    send(&mut client, &hide, json!({"subscribed": false}), 204).await;
    assert_eq!(get(&mut client, path).await, json!({"available": true, "items": []}));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delegate_access_changes_the_delegation_and_its_shares_together() {
    const PUT: &str = "PUT session/delegate-access";
    let node = TestNode::start().await;
    let owner = node.user("anna", Rights::None, node.domain).await;
    let berta = node.user("berta", Rights::None, node.domain).await;
    let mut anna = node.login("anna").await;
    let directory = &node.context.directory;
    let permissions = |calendar: Value, inbox: Value, meetings: &str| {
        json!({"calendar": calendar, "inbox": inbox, "contacts": "read", "tasks": null,
            "private_items": true, "meeting_messages": meetings})
    };
    for (wanted, shares) in [
        (permissions(json!("write"), json!("read"), "delegate_only"), 3),
        (permissions(json!("busy"), Value::Null, "owner_only"), 2),
    ] {
        send(&mut anna, PUT, json!({"who": "berta", "permissions": wanted}), 204).await;
        // The older operation keeps the options that it does not know.
        send(&mut anna, "POST session/delegates", json!({"who": "berta"}), 200).await;
        assert_eq!(get(&mut anna, "session/delegate-access").await[0]["permissions"], wanted);
        assert_eq!(directory.shares_of(owner).len(), shares);
        assert!(directory.acts_for(berta, owner) && directory.sees_private_items(berta, owner));
    }

    let shared = json!({"name": "support"});
    send(&mut node.command_line(), "POST shared-mailboxes", shared, 201).await;
    for (who, reason) in [("berta", "already a delegate"), ("support", "a shared mailbox")] {
        let wanted = permissions(json!("write"), Value::Null, "both");
        let body = json!({"who": who, "permissions": wanted, "only_new": true});
        let refusal = send(&mut anna, PUT, body, 422).await;
        assert!(refusal["message"].to_string().contains(reason), "{refusal}");
    }

    node.change(Share::set(owner, Share::ALL, berta, Some(ShareAccess::Read))).await;
    let before = get(&mut anna, "session/delegate-access").await;
    assert_eq!(before[0]["permissions"]["tasks"], "read");
    for (who, inbox) in [("anna", "read"), ("anyone", "read"), ("berta", "busy"), ("berta", "read")]
    {
        let wanted = permissions(json!("write"), json!(inbox), "both");
        send(&mut anna, PUT, json!({"who": who, "permissions": wanted}), 422).await;
    }
    assert_eq!(get(&mut anna, "session/delegate-access").await, before);

    let remove = format!("DELETE session/delegate-access/{}", berta.0);
    send(&mut anna, &remove, Value::Null, 204).await;
    assert!(!directory.acts_for(berta, owner));
    let remaining: Vec<_> = directory.shares_of(owner).iter().map(|share| share.folder).collect();
    assert_eq!(remaining, [Share::ALL]);
    send(&mut anna, &remove, Value::Null, 404).await;
}
