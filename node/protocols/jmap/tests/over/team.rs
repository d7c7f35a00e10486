//! Tests of the team inbox and of the labels that belong to a mailbox.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Delegate, DocumentSpace, Share, ShareAccess, User,
};
use posthouse_mailbox::team::{SentMessage, Upkeep};
use posthouse_store::{MailboxId, SharedMailboxAuditEntry};
use serde_json::{Value, json};

use crate::{
    fixtures::text,
    support::{TestServer, TestUser},
};

const QUESTION: &str = "From: carla@paper.example\r\nMessage-ID: <q@paper.example>\r\n\
                        Subject: Order\r\n\r\nWhere is it?";
const ANSWER: &str = "From: Info <INFO@example.test>\r\nMessage-ID: <a@example.test>\r\n\
                      In-Reply-To: <q@paper.example>\r\nSubject: Re: Order\r\n\r\nOn its way.";
const FOLLOW_UP: &str = "From: carla@paper.example\r\nMessage-ID: <f@paper.example>\r\n\
                         In-Reply-To: <q@paper.example>\r\nSubject: Re: Order\r\n\r\nStill waiting.";

/// The shared mailbox info, whose members are Anna and Ben.
struct Team {
    server: TestServer,
    owner: AccountId,
}

impl Team {
    async fn new() -> Self {
        let server = TestServer::new().await;
        let state = AccountState::SharedMailbox;
        let owner = server.add_account("info", AccountKind::User(User::default()), state).await;
        server.create_mailbox(owner, None).await;
        for delegate in [server.anna.id, server.ben.id] {
            server.change(Delegate { owner, delegate }.set(true)).await;
        }
        Self { server, owner }
    }

    async fn call(&self, user: &TestUser, name: &str, mut arguments: Value) -> Value {
        arguments["accountId"] = json!(format!("a{}", self.owner.0.simple()));
        user.call(name, arguments).await
    }

    /// Adds a message, and returns its email id and thread id.
    async fn add(&self, folder: &str, message: &str) -> (String, String) {
        let anna = &self.server.anna;
        let state = self.call(anna, "Email/get", json!({ "ids": [] })).await["state"].take();
        self.server.append_message(self.owner, folder, message).await;
        let changes = self.call(anna, "Email/changes", json!({ "sinceState": state })).await;
        let get = json!({ "ids": changes["created"], "properties": ["threadId"] });
        let email = self.call(anna, "Email/get", get).await["list"][0].take();
        (text(&email["id"]), text(&email["threadId"]))
    }

    async fn conversation(&self, user: &TestUser, thread: &str) -> Value {
        self.call(user, "Conversation/get", json!({ "ids": [thread] })).await["list"][0].take()
    }

    /// Updates a conversation, and returns the type of the error or null.
    async fn update(&self, user: &TestUser, thread: &str, patch: Value) -> Value {
        let set = self.call(user, "Conversation/set", json!({ "update": { thread: patch } })).await;
        assert!(set["newState"].is_string(), "{set}");
        set["notUpdated"][thread]["type"].clone()
    }

    async fn add_note(&self, user: &TestUser, thread: &str, text: &str) -> Value {
        let create = json!({ "create": { "n": { "threadId": thread, "text": text } } });
        self.call(user, "ConversationNote/set", create).await
    }

    /// Counts the open conversations in the Inbox that match a condition.
    async fn count_open(&self, mut filter: Value) -> Value {
        let anna = &self.server.anna;
        let inbox =
            self.call(anna, "Mailbox/query", json!({ "filter": { "role": "inbox" } })).await;
        filter["inMailbox"] = inbox["ids"][0].clone();
        filter["notKeyword"] = json!("$closed");
        let query = json!({ "filter": filter, "collapseThreads": true, "calculateTotal": true });
        self.call(anna, "Email/query", query).await["total"].take()
    }

    async fn upkeep(&self) -> Upkeep<'_> {
        let stores = &self.server.stores;
        let store = stores.store_of(MailboxId(self.owner.0));
        Upkeep::all_in_store(&self.server.directory, stores, store).await.unwrap().pop().unwrap()
    }
}

fn assigned_to(user: &TestUser) -> Value {
    json!({ "someInThreadHaveKeyword": format!("$assignee-{}", user.id.0.simple()) })
}

fn unassigned() -> Value {
    json!({ "noneInThreadHaveKeyword": "$assigned" })
}

#[tokio::test]
async fn new_message_reopens_a_conversation_for_its_assignee() {
    let team = Team::new().await;
    let TestServer { anna, ben, .. } = &team.server;
    let (email, thread) = team.add("INBOX", QUESTION).await;
    assert_eq!(team.count_open(unassigned()).await, 1);
    for assignee in [anna, ben] {
        let patch = json!({ "assigneeId": assignee.account_id() });
        assert_eq!(team.update(anna, &thread, patch).await, Value::Null);
    }
    assert_eq!(team.count_open(unassigned()).await, 0);
    assert_eq!(team.count_open(assigned_to(anna)).await, 0);
    assert_eq!(team.count_open(assigned_to(ben)).await, 1);

    let close = json!({ "update": { email: { "keywords/$closed": true } } });
    team.call(ben, "Email/set", close).await;
    team.add("Sent", ANSWER).await;
    assert_eq!(team.count_open(assigned_to(ben)).await, 0);
    team.add("INBOX", FOLLOW_UP).await;
    assert_eq!(team.count_open(assigned_to(ben)).await, 1);
    assert_eq!(team.conversation(anna, &thread).await["assigneeId"], ben.account_id());

    let log = team.server.folder("info", SharedMailboxAuditEntry::FOLDER).await;
    let actions = ["Assigned to ANNA", "Assigned to BEN", "Closed"];
    assert_eq!(log.len(), actions.len(), "{log:?}");
    for (entry, action) in log.iter().zip(actions) {
        assert!(entry.contains(&format!("{action}\r\n- Order")), "{entry}");
    }
}

#[tokio::test]
async fn only_one_of_two_members_takes_a_conversation() {
    let team = Team::new().await;
    let TestServer { anna, ben, .. } = &team.server;
    for round in 0..10 {
        let (_, thread) = team.add("INBOX", &format!("Subject: {round}\r\n\r\nx")).await;
        let take = async |user: &TestUser| {
            let patch = json!({ "assigneeId": user.account_id(), "previousAssigneeId": null });
            team.update(user, &thread, patch).await
        };
        let results = tokio::join!(take(anna), take(ben));
        let (winner, refusal) =
            if results.0.is_null() { (anna, results.1) } else { (ben, results.0) };
        assert_eq!(refusal, "assigneeChanged");
        assert_eq!(team.conversation(anna, &thread).await["assigneeId"], winner.account_id());
        assert_eq!(take(winner).await, Value::Null, "a repeated request succeeds");
    }
}

#[tokio::test]
async fn former_member_loses_access_and_assignments() {
    let team = Team::new().await;
    let TestServer { anna, ben, .. } = &team.server;
    let (_, thread) = team.add("INBOX", QUESTION).await;
    let (_, kept) = team.add("INBOX", "Subject: Other\r\n\r\nx").await;
    let to_ben = json!({ "assigneeId": ben.account_id() });
    team.update(anna, &thread, to_ben.clone()).await;
    team.update(anna, &kept, json!({ "assigneeId": anna.account_id() })).await;
    team.upkeep().await.release_assignments().await.unwrap();
    assert_eq!(team.count_open(unassigned()).await, 0);

    team.server.change(Delegate { owner: team.owner, delegate: ben.id }.set(false)).await;
    team.server.change(Share::set(team.owner, Share::ALL, ben.id, Some(ShareAccess::Write))).await;
    team.upkeep().await.release_assignments().await.unwrap();
    assert_eq!(team.count_open(unassigned()).await, 1);
    assert_eq!(team.count_open(assigned_to(anna)).await, 1);
    assert_eq!(team.update(anna, &thread, to_ben).await, "invalidProperties");
    let inbox = team.call(anna, "TeamInbox/get", json!({})).await;
    assert_eq!(inbox["list"][0]["members"], json!([{ "id": anna.account_id(), "name": "ANNA" }]));
    for method in [
        "TeamInbox/get",
        "TeamInbox/set",
        "Conversation/get",
        "Conversation/set",
        "ConversationNote/set",
    ] {
        let arguments = json!({ "ids": [thread] });
        let shared = team.call(ben, method, arguments.clone()).await;
        let own = ben.call(method, arguments).await;
        assert_eq!([&shared["type"], &own["type"]], ["accountNotSupportedByMethod"; 2], "{method}");
    }
}

#[tokio::test]
async fn notes_are_shared_and_only_their_author_deletes_them() {
    let team = Team::new().await;
    let TestServer { anna, ben, .. } = &team.server;
    let (email, thread) = team.add("INBOX", QUESTION).await;
    let added = team.add_note(anna, &thread, " Do not refund <b>. ").await;
    assert_ne!(added["oldState"], added["newState"]);
    let note = &added["created"]["n"];
    assert_eq!(
        (&note["text"], &note["author"]["name"]),
        (&json!("Do not refund <b>."), &json!("ANNA"))
    );
    assert_eq!(team.conversation(ben, &thread).await["notes"], json!([note]));
    let (_, other) = team.add("INBOX", "Subject: Order\r\n\r\nUnrelated").await;
    assert_eq!(team.conversation(ben, &other).await["notes"], json!([]));

    let account = team.owner.0.simple();
    let printout = ben.get(&format!("/jmap/view/a{account}/{email}?print=1&thread=1")).await.text;
    assert!(printout.contains("Where is it?") && !printout.contains("refund"), "{printout}");
    assert_eq!(team.server.inbox("info").await[0], QUESTION);

    for invalid in [" ".to_owned(), "ü".repeat(4001)] {
        let refused = team.add_note(anna, &thread, &invalid).await;
        assert_eq!(refused["notCreated"]["n"]["properties"], json!(["text"]));
    }
    let destroy = json!({ "destroy": [note["id"]] });
    let refused = team.call(ben, "ConversationNote/set", destroy.clone()).await;
    assert_eq!(refused["notDestroyed"][text(&note["id"])]["type"], "forbidden");
    let destroyed = team.call(anna, "ConversationNote/set", destroy).await;
    assert_ne!(destroyed["oldState"], destroyed["newState"]);
    assert_eq!(team.conversation(ben, &thread).await["notes"], json!([]));
}

#[tokio::test]
async fn notes_outlive_single_messages_and_are_erased_after_the_last() {
    let team = Team::new().await;
    let anna = &team.server.anna;
    let stored = async || {
        team.server.document_texts(team.owner, DocumentSpace::ConversationNote).await.len()
    };
    let destroy = async |id: &str| team.call(anna, "Email/set", json!({ "destroy": [id] })).await;
    let sweep = async |time| team.upkeep().await.erase_orphaned_notes(time).await.unwrap();
    let (question, thread) = team.add("INBOX", QUESTION).await;
    let get = json!({ "ids": [question], "properties": ["receivedAt"] });
    let received = team.call(anna, "Email/get", get).await["list"][0]["receivedAt"].take();
    let (follow_up, _) = team.add("INBOX", FOLLOW_UP).await;
    team.add_note(anna, &thread, "Regular customer").await;
    destroy(&question).await;
    assert_eq!(team.conversation(anna, &thread).await["notes"][0]["text"], "Regular customer");

    destroy(&follow_up).await;
    let never = Timestamp(u64::MAX);
    sweep(never).await;
    sweep(team.server.env.clock.now()).await;
    assert_eq!(stored().await, 1, "the conversation may still be recovered");

    let upload = format!("/jmap/upload/a{}", team.owner.0.simple());
    let blob = anna.send("POST", &upload, &[], QUESTION).await.json()["blobId"].take();
    let inbox = team.call(anna, "Mailbox/query", json!({ "filter": { "role": "inbox" } })).await;
    let folders = json!({ text(&inbox["ids"][0]): true });
    let import = json!({ "blobId": blob, "mailboxIds": folders, "receivedAt": received });
    let imported = team.call(anna, "Email/import", json!({ "emails": { "e": import } })).await;
    let recovered = &imported["created"]["e"];
    assert_ne!(recovered["threadId"], thread);
    sweep(never).await;
    let conversation = team.conversation(anna, &text(&recovered["threadId"])).await;
    assert_eq!(conversation["notes"][0]["text"], "Regular customer");

    destroy(&text(&recovered["id"])).await;
    sweep(never).await;
    assert_eq!(stored().await, 1);
    sweep(never).await;
    assert_eq!(stored().await, 0);
}

#[tokio::test]
async fn colleagues_see_who_is_replying_and_who_has_replied() {
    let team = Team::new().await;
    let TestServer { anna, ben, .. } = &team.server;
    let (_, thread) = team.add("INBOX", QUESTION).await;
    let state =
        async || team.call(anna, "Conversation/get", json!({ "ids": [] })).await["state"].take();
    let mark =
        |state: &str, seconds: u64| json!({ "replyState": { "state": state, "seconds": seconds } });
    let before = state().await;
    team.update(ben, &thread, mark("writing", u64::MAX)).await;
    assert_ne!(state().await, before);
    let seen = team.conversation(anna, &thread).await["replying"][0].take();
    assert_eq!([&seen["member"]["name"], &seen["state"]], ["BEN", "writing"]);
    assert!((1..=300).contains(&seen["seconds"].as_u64().unwrap()), "{seen}");
    assert_eq!(team.conversation(ben, &thread).await["replying"], json!([]));
    team.update(ben, &thread, json!({ "replyState": null })).await;
    assert_eq!(team.conversation(anna, &thread).await["replying"], json!([]));
    team.update(ben, &thread, mark("sending", 20)).await;
    assert_eq!(team.conversation(anna, &thread).await["replying"][0]["state"], "sending");
    team.server.advance_clock(Duration::from_secs(21));
    assert_eq!(team.conversation(anna, &thread).await["replying"], json!([]));

    let before = state().await;
    let directory = &team.server.directory;
    for member in [anna, ben] {
        let member = directory.account(member.id).unwrap();
        let sent = SentMessage::new(team.owner, &member, ANSWER.as_bytes()).unwrap();
        sent.record(directory, &team.server.stores).await.unwrap();
    }
    assert_ne!(state().await, before);
    let (answer, _) = team.add("Sent", ANSWER).await;
    team.add("INBOX", &ANSWER.replace("INFO@example.test", "carla@paper.example")).await;
    let authors = json!({ answer: { "id": ben.account_id(), "name": "BEN" } });
    assert_eq!(team.conversation(anna, &thread).await["authors"], authors);
}

#[tokio::test]
async fn team_signature_applies_until_a_member_sets_one() {
    let team = Team::new().await;
    let TestServer { anna, ben, .. } = &team.server;
    let identity = async |user: &TestUser, address: &str| {
        let mut all = user.call("Identity/get", json!({})).await;
        let mut all = all["list"].as_array_mut().unwrap().iter_mut();
        all.find(|one| one["email"] == address).unwrap().take()
    };
    let signature = json!({ "textSignature": "{name}\n{phone}\nSupport", "htmlSignature": "<div>{name}</div><div>Tel. {phone}</div>" });
    team.call(anna, "TeamInbox/set", json!({ "update": { "singleton": signature } })).await;
    let shared = identity(ben, "info@example.test").await;
    assert_eq!(
        [&shared["textSignature"], &shared["htmlSignature"]],
        ["BEN\nSupport", "<div>BEN</div>"]
    );
    assert_eq!(identity(ben, "ben@example.test").await["textSignature"], "");
    for (own, expected) in [(json!("Ben"), "Ben"), (Value::Null, "BEN\nSupport")] {
        let update = json!({ text(&shared["id"]): { "textSignature": own } });
        ben.call("Identity/set", json!({ "update": update })).await;
        assert_eq!(identity(ben, "info@example.test").await["textSignature"], expected);
        assert_eq!(identity(anna, "info@example.test").await["textSignature"], "ANNA\nSupport");
    }
}

#[tokio::test]
async fn labels_follow_the_right_to_the_inbox_and_reveal_no_other_preference() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let labels = json!([{ "keyword": "label-vip", "name": "VIP", "colour": "red" }]);
    let patch =
        |patch: Value| json!({ "accountId": anna.account_id(), "update": { "singleton": patch } });
    let get = json!({ "accountId": anna.account_id() });
    anna.call("Preferences/set", patch(json!({ "picturesFrom": ["a@b.test"] }))).await;
    server.share_folder(&anna.folder_with_role("sent").await, Some(ShareAccess::Own)).await;
    let refused = ben.call("Preferences/get", get.clone()).await;
    assert_eq!(refused["type"], "accountNotSupportedByMethod");

    let inbox = anna.folder_with_role("inbox").await;
    for (access, change, error) in [
        (ShareAccess::Read, json!({ "labels": labels }), json!("forbidden")),
        (ShareAccess::Write, json!({ "picturesFrom": [] }), json!("invalidProperties")),
        (ShareAccess::Write, json!({ "labels/0": 1 }), json!("invalidProperties")),
        (ShareAccess::Write, json!({ "labels": [{ "name": 1 }] }), json!("invalidProperties")),
        (ShareAccess::Write, json!({ "labels": labels }), Value::Null),
    ] {
        server.share_folder(&inbox, Some(access)).await;
        let set = ben.call("Preferences/set", patch(change.clone())).await;
        assert_eq!(set["notUpdated"]["singleton"]["type"], error, "{access:?} {change}");
    }
    let seen = ben.call("Preferences/get", get.clone()).await;
    assert_eq!(seen["list"], json!([{ "id": "singleton", "labels": labels }]));

    tokio::join!(
        ben.call("Preferences/set", patch(json!({ "labels": [] }))),
        anna.call("Preferences/set", patch(json!({ "keys": false }))),
    );
    let expected =
        json!({ "id": "singleton", "labels": [], "keys": false, "picturesFrom": ["a@b.test"] });
    assert_eq!(anna.call("Preferences/get", get).await["list"][0], expected);
}
