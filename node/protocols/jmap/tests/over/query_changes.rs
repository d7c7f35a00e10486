//! Tests of `/queryChanges` (RFC 8620 §5.6). The store has the model test for emails.

use posthouse_store::{FolderChange, FolderUse, MailboxId, Request};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::{Value, json};

use crate::support::{TestServer, TestUser};

/// Requests the changes to the result of `query` since `state`.
async fn changes(user: &TestUser, kind: &str, query: &Value, state: &Value) -> Value {
    let mut arguments = query.clone();
    arguments["sinceQueryState"] = state.clone();
    user.call(&format!("{kind}/queryChanges"), arguments).await
}

#[tokio::test]
async fn email_changes_follow_the_exemplar_of_a_thread() {
    let server = TestServer::new().await;
    let (anna, inbox) = (&server.anna, server.anna.folder_with_role("inbox").await);
    let first = server.deliver_to_anna("Message-ID: <a@x>\r\nSubject: A\r\n\r\nx").await;
    let other = server.deliver_to_anna("Subject: B\r\n\r\nx").await;
    let mut query = json!({ "filter": { "inMailbox": inbox }, "collapseThreads": true, "calculateTotal": true });
    let old = anna.call("Email/query", query.clone()).await;
    assert_eq!(old["canCalculateChanges"], true);
    let reply = server.deliver_to_anna("References: <a@x>\r\nSubject: Re: A\r\n\r\nx").await;
    // The query does not use keywords, so this change is not reported.
    anna.call("Email/set", json!({ "update": { &other: { "keywords/$seen": true } } })).await;
    let new = changes(anna, "Email", &query, &old["queryState"]).await;
    assert_eq!(
        json!([new["removed"], new["added"], new["total"], new["oldQueryState"]]),
        json!([[first], [{ "id": reply, "index": 0 }], 2, old["queryState"]])
    );

    anna.call("Email/set", json!({ "destroy": [reply] })).await;
    query["maxChanges"] = json!(3);
    let last = changes(anna, "Email", &query, &new["newQueryState"]).await;
    assert_eq!(
        json!([last["removed"], last["added"]]),
        json!([[reply, first], [{ "id": first, "index": 1 }]])
    );
    query["maxChanges"] = json!(2);
    let refused = changes(anna, "Email", &query, &new["newQueryState"]).await;
    assert_eq!(refused["type"], "tooManyChanges");

    for filter in [json!({ "text": "x" }), json!({ "inMailboxRole": "inbox" })] {
        let query = json!({ "filter": filter });
        let result = anna.call("Email/query", query.clone()).await;
        assert_eq!(result["canCalculateChanges"], false);
        let refused = changes(anna, "Email", &query, &result["queryState"]).await;
        assert_eq!(refused["type"], "cannotCalculateChanges");
    }
}

#[tokio::test]
async fn up_to_id_applies_only_to_immutable_queries() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let deliver =
        async |body: &str| server.deliver_to_anna(&format!("Subject: x\r\n\r\n{body}")).await;
    let medium = deliver("22").await;
    let mut query = json!({ "sort": [{ "property": "size" }], "upToId": medium });
    let state = anna.call("Email/query", query.clone()).await["queryState"].take();
    let small = json!({ "id": deliver("1").await, "index": 0 });
    let large = json!({ "id": deliver("333").await, "index": 2 });
    assert_eq!(changes(anna, "Email", &query, &state).await["added"], json!([small]));
    query["filter"] = json!({ "notKeyword": "$seen" });
    assert_eq!(changes(anna, "Email", &query, &state).await["added"], json!([small, large]));
}

/// Returns a change as an IMAP client would make it. The store refuses many of them.
fn random_folder_change(mailbox: MailboxId, random: &mut StdRng) -> Request {
    const NAMES: [&str; 8] = ["a", "a/b", "a/b/c", "c", "c/a", "Archive", "Archive/b", "INBOX/z"];
    let mut pick = || NAMES[random.random_range(0..NAMES.len())].to_owned();
    let (name, to) = (pick(), pick());
    match random.random_range(0..7) {
        0 => Request::ChangeFolder {
            mailbox,
            change: FolderChange::Create { name, purpose: FolderUse::Archive },
        },
        1 => Request::ChangeFolder {
            mailbox,
            change: FolderChange::Create { name, purpose: FolderUse::None },
        },
        2 | 3 => Request::ChangeFolder { mailbox, change: FolderChange::Rename { from: name, to } },
        4 | 5 => Request::ChangeFolder { mailbox, change: FolderChange::Discard { name } },
        _ => Request::Subscribe { mailbox, name, subscribed: random.random() },
    }
}

#[tokio::test]
async fn spliced_mailbox_changes_equal_a_new_query() {
    let server = TestServer::new().await;
    let (anna, mut random) = (&server.anna, StdRng::seed_from_u64(1));
    let by_name = json!([{ "property": "name", "isAscending": false }]);
    let mut results = Vec::new();
    for query in [
        json!({}),
        json!({ "sort": by_name, "sortAsTree": true }),
        json!({ "filter": { "parentId": null, "hasAnyRole": false }, "sort": by_name }),
        json!({ "filter": { "isSubscribed": true }, "filterAsTree": true }),
    ] {
        results.push((anna.call("Mailbox/query", query.clone()).await, query));
    }
    for _ in 0..20 {
        for _ in 0..3 {
            let change = random_folder_change(MailboxId(anna.id.0), &mut random);
            server.stores.request(change).await.unwrap();
        }
        for (result, query) in &mut results {
            let diff = changes(anna, "Mailbox", query, &result["queryState"]).await;
            let mut ids = result["ids"].as_array().unwrap().clone();
            ids.retain(|id| !diff["removed"].as_array().unwrap().contains(id));
            for item in diff["added"].as_array().unwrap() {
                ids.insert(item["index"].as_u64().unwrap() as usize, item["id"].clone());
            }
            *result = anna.call("Mailbox/query", query.clone()).await;
            assert_eq!(json!(ids), result["ids"], "{query} {diff}");
            assert_eq!(diff["newQueryState"], result["queryState"]);
        }
    }

    // A delivery changes only the counters, on which no query depends.
    server.deliver_to_anna("Subject: x\r\n\r\nx").await;
    let (result, query) = &results[0];
    let diff = changes(anna, "Mailbox", query, &result["queryState"]).await;
    assert_eq!(
        json!([result["canCalculateChanges"], diff["removed"], diff["added"]]),
        json!([true, [], []])
    );
}
