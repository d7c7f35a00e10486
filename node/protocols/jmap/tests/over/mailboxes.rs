//! Tests of own and shared folders (RFC 8621 §2, RFC 9670).

use posthouse_directory::{AccountKind, AccountState, Delegate, Share, ShareAccess, User};
use posthouse_store::{FolderChange, FolderUse, MailboxId, Request};
use serde_json::{Value, json};

use crate::{
    fixtures::{COMPLEX_MESSAGE, text},
    support::TestServer,
};

#[tokio::test]
async fn folder_changes_are_paged_by_max_changes() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let set = async |arguments: Value| anna.call("Mailbox/set", arguments).await;
    let page = async |state: &Value| {
        anna.call("Mailbox/changes", json!({ "sinceState": state, "maxChanges": 1 })).await
    };
    let old = set(json!({ "create": { "a": { "name": "A" } } })).await;
    let create = json!({ "b": { "name": "B" }, "c": { "name": "C" } });
    let new = set(json!({ "create": create, "destroy": [old["created"]["a"]["id"]] })).await;
    let (mut state, mut pages) = (new["oldState"].clone(), Vec::new());
    for has_more in [true, true, false] {
        let changes = page(&state).await;
        assert_eq!(changes["hasMoreChanges"], has_more, "{changes}");
        pages.push(json!([changes["created"], changes["updated"], changes["destroyed"]]));
        state = changes["newState"].clone();
    }
    assert_eq!(state, new["newState"]);
    for expected in [
        json!([[new["created"]["b"]["id"]], [], []]),
        json!([[new["created"]["c"]["id"]], [], []]),
        json!([[], [], [old["created"]["a"]["id"]]]),
    ] {
        assert!(pages.contains(&expected), "{pages:?}");
    }

    // Continuing after another change could skip a folder.
    let first = page(&new["oldState"]).await;
    set(json!({ "destroy": [first["created"][0]] })).await;
    assert_eq!(page(&first["newState"]).await["type"], "cannotCalculateChanges");
}

#[tokio::test]
async fn folders_are_created_moved_and_destroyed() {
    let server = TestServer::new().await;
    let (anna, inbox) = (&server.anna, server.anna.folder_with_role("inbox").await);
    let create = json!({
        "a": { "name": "Below", "parentId": "#b" }, "b": { "name": "Über" }, "c": { "name": "inbox" },
        "d": { "name": "a/b" }, "e": { "name": "x", "role": "trash" }, "f": { "name": "x", "parentId": "#f" },
    });
    let created = anna.call("Mailbox/set", json!({ "create": create })).await;
    let refused = ["c", "d", "e", "f"].map(|name| &created["notCreated"][name]["type"]);
    assert_eq!(
        refused,
        ["alreadyExists", "invalidProperties", "invalidProperties", "invalidProperties"],
        "{created}"
    );
    let (child, parent) =
        (text(&created["created"]["a"]["id"]), text(&created["created"]["b"]["id"]));
    server.append_message(anna.id, "Über/Below", "Subject: x\r\n\r\nx").await;
    let query = json!({ "filter": { "hasAnyRole": false }, "sort": [{ "property": "name" }], "sortAsTree": true });
    assert_eq!(anna.call("Mailbox/query", query).await["ids"], json!([parent, child]));
    let changes = anna.call("Mailbox/changes", json!({ "sinceState": created["oldState"] })).await;
    assert_eq!(changes["created"].as_array().unwrap().len(), 2, "{changes}");

    for (id, patch, kind) in [
        (&parent, json!({ "parentId": child }), json!("invalidProperties")),
        (&parent, json!({ "totalEmails": 7 }), json!("invalidProperties")),
        (&inbox, json!({ "name": "Post" }), json!("forbidden")),
        (
            &parent,
            json!({ "name": "Moved", "parentId": inbox, "isSubscribed": false }),
            json!(null),
        ),
    ] {
        let response = anna.call("Mailbox/set", json!({ "update": { id: patch } })).await;
        assert_eq!(response["notUpdated"][id]["type"], kind, "{response}");
        assert_eq!(response["oldState"] != response["newState"], kind.is_null());
    }
    let properties = ["name", "parentId", "isSubscribed", "unreadThreads"];
    assert_eq!(
        anna.call("Mailbox/get", json!({ "ids": [parent, child], "properties": properties })).await
            ["list"],
        json!([
            { "id": parent, "name": "Moved", "parentId": inbox, "isSubscribed": false, "unreadThreads": 0 },
            { "id": child, "name": "Below", "parentId": parent, "isSubscribed": true, "unreadThreads": 1 },
        ])
    );
    let rejected = anna.call("Mailbox/set", json!({ "destroy": [parent, child] })).await;
    assert_eq!(
        [&parent, &child].map(|id| &rejected["notDestroyed"][id]["type"]),
        ["mailboxHasChild", "mailboxHasEmail"]
    );
    let destroyed = anna
        .call("Mailbox/set", json!({ "destroy": [parent, child], "onDestroyRemoveEmails": true }))
        .await;
    assert_eq!(destroyed["destroyed"], json!([child, parent]));
}

#[tokio::test]
async fn sharee_can_access_only_the_shared_folder() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let (inbox, archive) =
        (anna.folder_with_role("inbox").await, anna.folder_with_role("archive").await);
    let hidden = server.deliver_to_anna(COMPLEX_MESSAGE).await;
    server
        .append_message(
            anna.id,
            "Archive",
            "Subject: Re: Grüße <b>\r\nReferences: <rich@far.example>\r\n\r\nopen walnuts",
        )
        .await;
    let share = async |who: String, rights: Value| {
        anna.call(
            "Mailbox/set",
            json!({ "update": { &archive: { format!("shareWith/{who}"): rights } } }),
        )
        .await
    };
    let unknown_sharee =
        share(server.anonymous.account_id(), json!({ "mayReadItems": true })).await;
    assert_eq!(unknown_sharee["notUpdated"][&archive]["properties"], json!(["shareWith"]));
    let shared = share(ben.account_id(), json!({ "mayReadItems": true })).await;
    assert_ne!(shared["oldState"], shared["newState"], "{shared}");
    let call_shared = async |name: &str, mut arguments: Value| {
        arguments["accountId"] = json!(anna.account_id());
        ben.call(name, arguments).await
    };
    let folders = call_shared("Mailbox/get", json!({})).await["list"].take();
    assert_eq!(
        json!([
            folders[0]["id"],
            folders[0]["myRights"]["maySetSeen"],
            folders[0]["shareWith"],
            folders[1]
        ]),
        json!([archive, false, null, null])
    );
    let found = call_shared(
        "Email/query",
        json!({ "filter": { "text": "walnuts" }, "calculateTotal": true }),
    )
    .await;
    let open = text(&found["ids"][0]);
    assert_eq!(found["total"], 1);
    let threads = call_shared("Thread/get", json!({})).await;
    assert_eq!(threads["list"][0]["emailIds"], json!([open]));
    assert_eq!(
        anna.call("Thread/get", json!({})).await["list"][0]["emailIds"],
        json!([hidden, open])
    );

    let seen = json!({ "update": { &open: { "keywords/$seen": true } } });
    let new = json!({ "create": { "a": { "mailboxIds": { &archive: true } } } });
    assert_eq!(
        call_shared("Email/set", seen.clone()).await["notUpdated"][&open]["type"],
        "forbidden"
    );
    assert_eq!(call_shared("Email/set", new.clone()).await["notCreated"]["a"]["type"], "forbidden");
    share(ben.account_id(), json!({ "mayReadItems": true, "maySetSeen": true })).await;
    assert_eq!(call_shared("Email/set", seen).await["updated"], json!({ &open: null }));
    assert!(call_shared("Email/set", new).await["created"]["a"].is_object());
    let away = json!({ "update": { &open: { "mailboxIds": { &inbox: true } } } });
    assert_eq!(
        call_shared("Email/set", away).await["notUpdated"][&open]["type"],
        "invalidProperties"
    );
    for patch in [json!({ "name": "Mine" }), json!({ "shareWith": {} })] {
        assert_eq!(
            call_shared("Mailbox/set", json!({ "update": { &archive: patch } })).await["notUpdated"]
                [&archive]["type"],
            "forbidden"
        );
    }
    call_shared("Mailbox/set", json!({ "update": { &archive: { "isSubscribed": false } } })).await;
    assert_eq!(call_shared("Mailbox/get", json!({})).await["list"][0]["isSubscribed"], false);

    let to = json!({ ben.folder_with_role("inbox").await: true });
    let create =
        json!({ "a": { "id": open, "mailboxIds": to }, "b": { "id": hidden, "mailboxIds": to } });
    let copy = json!({ "accountId": "me", "fromAccountId": anna.account_id(), "create": create, "onSuccessDestroyOriginal": true });
    let responses = ben.calls(json!([["Email/copy", copy, "0"]])).await;
    assert_eq!(
        json!([responses[0][1]["notCreated"]["b"]["type"], responses[1][1]["destroyed"]]),
        json!(["notFound", [open]])
    );
    assert_eq!(
        ben.get_email(&text(&responses[0][1]["created"]["a"]["id"]), &["keywords"]).await["keywords"],
        json!({ "$seen": true })
    );

    // The inbox's content is older than the state, so only the changed state suffix tells Ben's
    // client about it.
    server.share_folder(&inbox, Some(ShareAccess::Read)).await;
    assert_eq!(
        call_shared("Email/changes", json!({ "sinceState": threads["state"] })).await["type"],
        "cannotCalculateChanges"
    );
    server.share_folder(&inbox, None).await;
    share(ben.account_id(), Value::Null).await;
    assert_eq!(call_shared("Mailbox/get", json!({})).await["type"], "accountNotFound");
}

#[tokio::test]
async fn shared_mailbox_keeps_activity_log_and_public_folders_have_no_inbox() {
    let server = TestServer::new().await;
    let mut owners = Vec::new();
    for (name, state) in
        [("sales", AccountState::SharedMailbox), ("public", AccountState::PublicFolders)]
    {
        let id = server.add_account(name, AccountKind::User(User::default()), state).await;
        server.create_mailbox(id, None).await;
        server.change(Share::set(id, Share::ALL, server.ben.id, Some(ShareAccess::Own))).await;
        owners.push(id);
    }
    let call_shared = async |owner: usize, name: &str, mut arguments: Value| {
        arguments["accountId"] = json!(format!("a{}", owners[owner].0.simple()));
        server.ben.call(name, arguments).await
    };
    server.append_message(owners[0], "INBOX", "Subject: An order\r\n\r\nx").await;
    let order = text(&call_shared(0, "Email/query", json!({})).await["ids"][0]);
    let trash = text(
        &call_shared(0, "Mailbox/query", json!({ "filter": { "role": "trash" } })).await["ids"][0],
    );
    let patch = json!({ "keywords/$answered": true, "keywords/$seen": true, "mailboxIds": { &trash: true } });
    call_shared(0, "Email/set", json!({ "update": { &order: patch } })).await;
    let activity_log_ids =
        call_shared(0, "Email/query", json!({ "filter": { "inMailboxOtherThan": [trash] } })).await
            ["ids"]
            .take();
    let entries = call_shared(
        0,
        "Email/get",
        json!({ "ids": activity_log_ids, "properties": ["subject", "from"] }),
    )
    .await["list"]
        .take();
    assert_eq!(
        json!([
            entries[0]["subject"],
            entries[1]["subject"],
            entries[1]["from"][0]["name"],
            entries[2]
        ]),
        json!(["Moved to Trash: An order", "Answered: An order", "BEN", null])
    );
    assert_eq!(
        call_shared(0, "Email/set", json!({ "destroy": activity_log_ids })).await["notDestroyed"]
            [text(&activity_log_ids[0])]["type"],
        "forbidden"
    );

    let (mailbox, name) = (MailboxId(owners[1].0), "Public/News".to_owned());
    server
        .stores
        .request(Request::ChangeFolder {
            mailbox,
            change: FolderChange::Create { name, purpose: FolderUse::None },
        })
        .await
        .unwrap();
    call_shared(1, "Mailbox/set", json!({ "create": { "a": { "name": "Offers" } } })).await;
    let all = call_shared(1, "Mailbox/get", json!({})).await["list"].take();
    assert_eq!(
        json!([all[0]["name"], all[0]["parentId"], all[1]["name"], all[2]]),
        json!(["News", null, "Offers", null])
    );
    assert_eq!(all[1]["shareWith"][format!("a{}", server.domain.0.simple())]["mayReadItems"], true);
}

#[tokio::test]
async fn manager_of_one_folder_assigns_no_role_and_moves_nothing_by_renaming() {
    let server = TestServer::new().await;
    let store = server.stores.mailbox(MailboxId(server.anna.id.0));
    let archive = server.anna.folder_with_role("archive").await;
    let deep = store.create_folder("Archive/Hidden/Deep", FolderUse::None).await.unwrap();
    let deep = format!("f{}", deep.id.0);
    for folder in [&archive, &deep] {
        server.share_folder(folder, Some(ShareAccess::Own)).await;
    }
    let arguments = json!({
        "accountId": server.anna.account_id(),
        "create": {
            "role": { "name": "A", "parentId": archive, "role": "sent" },
            "quiet": { "name": "B", "parentId": archive, "isSubscribed": false },
        },
        "update": { &deep: { "name": "Renamed" } },
    });
    let response = server.ben.call("Mailbox/set", arguments).await;
    assert_eq!(response["notCreated"]["role"]["properties"], json!(["role"]), "{response}");
    assert_eq!(response["notUpdated"][&deep]["type"], "forbidden", "{response}");
    // The response lists only the properties that differ from the request.
    let created = response["created"]["quiet"].as_object().unwrap();
    assert!(!created.contains_key("isSubscribed"), "{response}");
}

#[tokio::test]
async fn private_emails_are_absent_until_the_owner_permits_them() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let inbox = anna.folder_with_role("inbox").await;
    server.share_folder(&inbox, Some(ShareAccess::Write)).await;
    let shared = async |name: &str, mut arguments: Value| {
        arguments["accountId"] = json!(anna.account_id());
        server.ben.call(name, arguments).await
    };
    let first = "Message-ID: <a@x>\r\nSubject: Nuts\r\n\r\nwalnuts";
    server.append_message(anna.id, "INBOX", first).await;
    let before = shared("Email/get", json!({})).await;
    let open = json!([before["list"][0]["id"]]);
    for private in [
        "References: <a@x>\r\nSubject: Re: Nuts\r\nSensitivity: Private\r\n\r\nwalnuts",
        "Subject: walnuts\r\nContent-Type: text/calendar\r\n\r\nCLASS:PRIVATE\r\n",
    ] {
        server.append_message(anna.id, "INBOX", private).await;
    }
    for filter in [json!({ "inMailbox": inbox }), json!({ "text": "walnuts" })] {
        for collapse in [false, true] {
            let query =
                json!({ "filter": filter, "collapseThreads": collapse, "calculateTotal": true });
            let found = shared("Email/query", query).await;
            assert_eq!((&found["ids"], &found["total"]), (&open, &json!(1)), "{filter}");
        }
    }
    let all = anna.call("Email/query", json!({})).await["ids"].take();
    for id in all.as_array().unwrap() {
        let email = anna.get_email(id.as_str().unwrap(), &["isPrivate"]).await;
        assert_eq!(email["isPrivate"], *id != open[0], "{id}");
    }
    let found = shared("Email/get", json!({ "ids": all })).await;
    assert_eq!(found["notFound"].as_array().unwrap().len(), 2);
    assert_eq!(shared("Thread/get", json!({})).await["list"][0]["emailIds"], open);
    let folder = shared("Mailbox/get", json!({})).await["list"][0].take();
    for counter in ["totalEmails", "unreadEmails", "totalThreads", "unreadThreads"] {
        assert_eq!(folder[counter], 1, "{counter}");
    }
    let since = json!({ "sinceState": before["state"] });
    assert_eq!(shared("Email/changes", since.clone()).await["created"], json!([]));

    server.change(Delegate { owner: anna.id, delegate: server.ben.id }.grant(true)).await;
    assert_eq!(shared("Email/changes", since).await["type"], "cannotCalculateChanges");
    assert_eq!(shared("Email/query", json!({})).await["ids"], all);
}

#[tokio::test]
async fn sort_order_is_stored_and_reported_as_a_change() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let create = json!({ "a": { "name": "A" }, "b": { "name": "B", "sortOrder": 20 } });
    let created = anna.call("Mailbox/set", json!({ "create": create })).await;
    let [a, b] = ["a", "b"].map(|name| created["created"][name]["id"].as_str().unwrap());
    let patch = |value: Value| json!({ "update": { a: { "sortOrder": value } } });
    let updated = anna.call("Mailbox/set", patch(json!(42))).await;
    anna.call("Mailbox/set", json!({ "update": { b: { "name": "C" } } })).await;
    for (id, expected) in [(a, 42), (b, 20)] {
        let found = anna.call("Mailbox/get", json!({ "ids": [id] })).await;
        assert_eq!(found["list"][0]["sortOrder"], expected);
    }
    let query = json!({ "filter": { "hasAnyRole": false }, "sort": [{ "property": "sortOrder" }] });
    assert_eq!(anna.call("Mailbox/query", query).await["ids"], json!([b, a]));
    for (state, expected) in [("oldState", json!([b, a])), ("newState", json!([b]))] {
        let changes = anna.call("Mailbox/changes", json!({ "sinceState": updated[state] })).await;
        assert_eq!(changes["updated"], expected, "{changes}");
    }
    for value in [json!(-1), json!("1"), json!(1_u64 << 31)] {
        let refused = anna.call("Mailbox/set", patch(value)).await;
        assert_eq!(refused["notUpdated"][a]["type"], "invalidProperties");
    }

    // The order is the same for everybody, so the right to write is not enough.
    let folder: u64 = a.trim_start_matches('f').parse().unwrap();
    server.change(Share::set(anna.id, folder, ben.id, Some(ShareAccess::Write))).await;
    let mut request = patch(json!(1));
    request["accountId"] = json!(anna.account_id());
    assert_eq!(ben.call("Mailbox/set", request).await["notUpdated"][a]["type"], "forbidden");
}

#[tokio::test]
async fn origins_name_the_visible_folder_from_which_an_email_was_moved() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let moved = server.deliver_to_anna(COMPLEX_MESSAGE).await;
    let unmoved = server.deliver_to_anna("Subject: Other\r\n\r\nText\r\n").await;
    let (archive, trash) =
        (anna.folder_with_role("archive").await, anna.folder_with_role("trash").await);
    for folder in [&archive, &trash] {
        let update = json!({ &moved: { "mailboxIds": { folder: true } } });
        anna.call("Email/set", json!({ "update": update })).await;
    }
    let arguments = json!({ "accountId": anna.account_id(), "ids": [moved, unmoved, "unknown"] });
    let known = json!({ &moved: archive });
    assert_eq!(anna.call("Email/origins", arguments.clone()).await["origins"], known);

    for (shared, expected) in [(&trash, json!({})), (&archive, known)] {
        let folder: u64 = shared.trim_start_matches('f').parse().unwrap();
        server.change(Share::set(anna.id, folder, ben.id, Some(ShareAccess::Read))).await;
        assert_eq!(ben.call("Email/origins", arguments.clone()).await["origins"], expected);
    }
}
