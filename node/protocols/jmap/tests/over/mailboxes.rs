//! Tests of own and shared folders (RFC 8621 §2, RFC 9670).

use posthouse_directory::{Access, Kind, Share, State, User};
use posthouse_store::{FolderUse, MailboxId, Request};
use serde_json::{Value, json};

use crate::{
    letters::{RICH, text},
    support::Site,
};

#[tokio::test]
async fn folders_are_made_moved_and_removed() {
    let site = Site::new().await;
    let (anna, inbox) = (&site.anna, site.anna.folder_for("inbox").await);
    let create = json!({
        "a": { "name": "Below", "parentId": "#b" }, "b": { "name": "Über" }, "c": { "name": "inbox" },
        "d": { "name": "a/b" }, "e": { "name": "x", "role": "trash" }, "f": { "name": "x", "parentId": "#f" },
    });
    let made = anna.call("Mailbox/set", json!({ "create": create })).await;
    let refused = ["c", "d", "e", "f"].map(|name| &made["notCreated"][name]["type"]);
    assert_eq!(
        refused,
        ["alreadyExists", "invalidProperties", "invalidProperties", "invalidProperties"],
        "{made}"
    );
    let (below, above) = (text(&made["created"]["a"]["id"]), text(&made["created"]["b"]["id"]));
    site.put(anna.id, "Über/Below", "Subject: x\r\n\r\nx").await;
    let query = json!({ "filter": { "hasAnyRole": false }, "sort": [{ "property": "name" }], "sortAsTree": true });
    assert_eq!(anna.call("Mailbox/query", query).await["ids"], json!([above, below]));
    let changes = anna.call("Mailbox/changes", json!({ "sinceState": made["oldState"] })).await;
    assert_eq!(changes["created"].as_array().unwrap().len(), 2, "{changes}");

    for (id, patch, kind) in [
        (&above, json!({ "parentId": below }), json!("invalidProperties")),
        (&above, json!({ "totalEmails": 7 }), json!("invalidProperties")),
        (&inbox, json!({ "name": "Post" }), json!("forbidden")),
        (&above, json!({ "name": "Moved", "parentId": inbox, "isSubscribed": false }), json!(null)),
    ] {
        let answer = anna.call("Mailbox/set", json!({ "update": { id: patch } })).await;
        assert_eq!(answer["notUpdated"][id]["type"], kind, "{answer}");
        assert_eq!(answer["oldState"] != answer["newState"], kind.is_null());
    }
    let properties = ["name", "parentId", "isSubscribed", "unreadThreads"];
    assert_eq!(
        anna.call("Mailbox/get", json!({ "ids": [above, below], "properties": properties })).await
            ["list"],
        json!([
            { "id": above, "name": "Moved", "parentId": inbox, "isSubscribed": false, "unreadThreads": 0 },
            { "id": below, "name": "Below", "parentId": above, "isSubscribed": true, "unreadThreads": 1 },
        ])
    );
    let kept = anna.call("Mailbox/set", json!({ "destroy": [above, below] })).await;
    assert_eq!(
        [&above, &below].map(|id| &kept["notDestroyed"][id]["type"]),
        ["mailboxHasChild", "mailboxHasEmail"]
    );
    let gone = anna
        .call("Mailbox/set", json!({ "destroy": [above, below], "onDestroyRemoveEmails": true }))
        .await;
    assert_eq!(gone["destroyed"], json!([below, above]));
}

#[tokio::test]
async fn a_colleague_has_the_shared_folder_and_nothing_beside_it() {
    let site = Site::new().await;
    let (anna, ben) = (&site.anna, &site.ben);
    let (inbox, archive) = (anna.folder_for("inbox").await, anna.folder_for("archive").await);
    let hidden = site.for_anna(RICH).await;
    site.put(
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
    let stranger = share(site.stranger.account(), json!({ "mayReadItems": true })).await;
    assert_eq!(stranger["notUpdated"][&archive]["properties"], json!(["shareWith"]));
    let shared = share(ben.account(), json!({ "mayReadItems": true })).await;
    assert_ne!(shared["oldState"], shared["newState"], "{shared}");
    let there = async |name: &str, mut arguments: Value| {
        arguments["accountId"] = json!(anna.account());
        ben.call(name, arguments).await
    };
    let folders = there("Mailbox/get", json!({})).await["list"].take();
    assert_eq!(
        json!([
            folders[0]["id"],
            folders[0]["myRights"]["maySetSeen"],
            folders[0]["shareWith"],
            folders[1]
        ]),
        json!([archive, false, null, null])
    );
    let found =
        there("Email/query", json!({ "filter": { "text": "walnuts" }, "calculateTotal": true }))
            .await;
    let open = text(&found["ids"][0]);
    assert_eq!(found["total"], 1);
    let threads = there("Thread/get", json!({})).await;
    assert_eq!(threads["list"][0]["emailIds"], json!([open]));
    assert_eq!(
        anna.call("Thread/get", json!({})).await["list"][0]["emailIds"],
        json!([hidden, open])
    );

    let seen = json!({ "update": { &open: { "keywords/$seen": true } } });
    let new = json!({ "create": { "a": { "mailboxIds": { &archive: true } } } });
    assert_eq!(there("Email/set", seen.clone()).await["notUpdated"][&open]["type"], "forbidden");
    assert_eq!(there("Email/set", new.clone()).await["notCreated"]["a"]["type"], "forbidden");
    share(ben.account(), json!({ "mayReadItems": true, "maySetSeen": true })).await;
    assert_eq!(there("Email/set", seen).await["updated"], json!({ &open: null }));
    assert!(there("Email/set", new).await["created"]["a"].is_object());
    let away = json!({ "update": { &open: { "mailboxIds": { &inbox: true } } } });
    assert_eq!(there("Email/set", away).await["notUpdated"][&open]["type"], "invalidProperties");
    for patch in [json!({ "name": "Mine" }), json!({ "shareWith": {} })] {
        assert_eq!(
            there("Mailbox/set", json!({ "update": { &archive: patch } })).await["notUpdated"]
                [&archive]["type"],
            "forbidden"
        );
    }
    there("Mailbox/set", json!({ "update": { &archive: { "isSubscribed": false } } })).await;
    assert_eq!(there("Mailbox/get", json!({})).await["list"][0]["isSubscribed"], false);

    let to = json!({ ben.folder_for("inbox").await: true });
    let create =
        json!({ "a": { "id": open, "mailboxIds": to }, "b": { "id": hidden, "mailboxIds": to } });
    let copy = json!({ "accountId": "me", "fromAccountId": anna.account(), "create": create, "onSuccessDestroyOriginal": true });
    let answers = ben.calls(json!([["Email/copy", copy, "0"]])).await;
    assert_eq!(
        json!([answers[0][1]["notCreated"]["b"]["type"], answers[1][1]["destroyed"]]),
        json!(["notFound", [open]])
    );
    assert_eq!(
        ben.email_with(&text(&answers[0][1]["created"]["a"]["id"]), &["keywords"]).await["keywords"],
        json!({ "$seen": true })
    );

    // The inbox's content is older than the state, so only the changed state suffix tells Ben's
    // client about it.
    site.share_folder(&inbox, Some(Access::Read)).await;
    assert_eq!(
        there("Email/changes", json!({ "sinceState": threads["state"] })).await["type"],
        "cannotCalculateChanges"
    );
    site.share_folder(&inbox, None).await;
    share(ben.account(), Value::Null).await;
    assert_eq!(there("Mailbox/get", json!({})).await["type"], "accountNotFound");
}

#[tokio::test]
async fn shared_mailboxes_note_who_did_what_and_public_folders_have_no_inbox() {
    let site = Site::new().await;
    let mut owners = Vec::new();
    for (name, cause) in [("sales", State::SHARED), ("public", State::PUBLIC)] {
        let id = site.add(name, Kind::User(User::default()), State::Disabled(cause.into())).await;
        site.make_mailbox(id, None).await;
        site.change(Share::set(id, Share::ALL, site.ben.id, Some(Access::Own))).await;
        owners.push(id);
    }
    let there = async |owner: usize, name: &str, mut arguments: Value| {
        arguments["accountId"] = json!(format!("a{}", owners[owner].0.simple()));
        site.ben.call(name, arguments).await
    };
    site.put(owners[0], "INBOX", "Subject: An order\r\n\r\nx").await;
    let order = text(&there(0, "Email/query", json!({})).await["ids"][0]);
    let trash =
        text(&there(0, "Mailbox/query", json!({ "filter": { "role": "trash" } })).await["ids"][0]);
    let patch = json!({ "keywords/$answered": true, "keywords/$seen": true, "mailboxIds": { &trash: true } });
    there(0, "Email/set", json!({ "update": { &order: patch } })).await;
    let notes = there(0, "Email/query", json!({ "filter": { "inMailboxOtherThan": [trash] } }))
        .await["ids"]
        .take();
    let told = there(0, "Email/get", json!({ "ids": notes, "properties": ["subject", "from"] }))
        .await["list"]
        .take();
    assert_eq!(
        json!([told[0]["subject"], told[1]["subject"], told[1]["from"][0]["name"], told[2]]),
        json!(["Moved to Trash: An order", "Answered: An order", "BEN", null])
    );
    assert_eq!(
        there(0, "Email/set", json!({ "destroy": notes })).await["notDestroyed"][text(&notes[0])]["type"],
        "forbidden"
    );

    let (mailbox, name) = (MailboxId(owners[1].0), "Public/News".to_owned());
    site.stores
        .request(Request::CreateFolder { mailbox, name, purpose: FolderUse::None })
        .await
        .unwrap();
    there(1, "Mailbox/set", json!({ "create": { "a": { "name": "Offers" } } })).await;
    let all = there(1, "Mailbox/get", json!({})).await["list"].take();
    assert_eq!(
        json!([all[0]["name"], all[0]["parentId"], all[1]["name"], all[2]]),
        json!(["News", null, "Offers", null])
    );
    assert_eq!(all[1]["shareWith"][format!("a{}", site.domain.0.simple())]["mayReadItems"], true);
}
