//! Tests of identities, submissions, Sieve scripts, quotas and principals. The SMTP tests cover
//! what happens after the submission service accepts a message.

use futures_util::future::BoxFuture;
use posthouse_cluster::Environment;
use posthouse_directory::{
    AccountId, AccountKind, AccountState, AliasInfo, Appearance, Change, Delegate, GroupInfo,
    SendAs, User,
};
use posthouse_filter::rules::UserRules;
use posthouse_store::{
    DeliveryId, OutgoingMessage, Request, Response, Stores, Submission, SubmissionChange,
    SubmissionError, SubmissionRequest, SubmissionService,
};
use serde_json::{Value, json};

use crate::support::{TestServer, TestUser, account};

/// A submission service that accepts every message except those addressed to `nobody`.
pub struct MockSubmissionService(pub Stores);

impl SubmissionService for MockSubmissionService {
    fn submit(
        &self,
        submission: SubmissionRequest,
    ) -> BoxFuture<'_, Result<Submission, SubmissionError>> {
        Box::pin(async move {
            let to: Vec<_> = submission.to.into_iter().map(|one| one.address).collect();
            if let Some(unknown) = to.iter().find(|one| one.starts_with("nobody@")) {
                return Err(SubmissionError::Recipients(vec![(
                    unknown.clone(),
                    "no such mailbox".into(),
                )]));
            }
            assert_eq!(submission.from.parameters, []);
            assert_eq!(submission.sent_copy_mailbox.is_some(), to[0].starts_with("filed@"));
            let id = DeliveryId(Environment::real().random.u128());
            let OutgoingMessage { envelope, recipients, message, .. } = OutgoingMessage::new(
                id.0,
                &submission.from.address,
                &to,
                submission.message.to_vec(),
            );
            let (options, activity_log_entry) = (submission.options.into(), String::new());
            let change = SubmissionChange::Add {
                id,
                options,
                audit_entry: activity_log_entry,
                envelope,
                recipients,
                message,
            };
            match self.0.request(Request::ChangeSubmission(change)).await.unwrap() {
                Response::Submissions(mut accepted) => Ok(accepted.remove(0)),
                other => panic!("{other:?}"),
            }
        })
    }

    fn record_cancellation(&self, _: &Submission) {}

    fn report_cancellation_by<'a>(
        &'a self,
        _: &'a Submission,
        _: posthouse_store::MailboxId,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

/// Returns the recipients of each spool entry.
async fn spooled_recipients(server: &TestServer) -> Vec<Vec<String>> {
    let names = server.spool().await.into_iter().map(|entry| entry.recipients.into_iter());
    names.map(|all| all.map(|one| one.recipient.address).collect()).collect()
}

fn pluck(list: &Value, property: &str) -> Value {
    list.as_array().unwrap().iter().map(|one| one[property].clone()).collect()
}

async fn list(user: &TestUser, kind: &str) -> Value {
    user.call(&format!("{kind}/get"), json!({})).await["list"].take()
}

async fn upload(user: &TestUser, text: &str) -> Value {
    let path = format!("/jmap/upload/{}", user.account_id());
    let response = user.send("POST", &path, &[("content-type", "text/plain")], text.to_owned());
    response.await.json()["blobId"].take()
}

/// Creates a record and returns its server-set properties or the error.
async fn create(user: &TestUser, kind: &str, new: Value) -> Value {
    let mut response = user.call(&format!("{kind}/set"), json!({ "create": { "x": new } })).await;
    let list = if response["created"].is_null() { "notCreated" } else { "created" };
    response[list]["x"].take()
}

/// Updates a record and returns the additional changes that the server made, or the error.
async fn update(user: &TestUser, kind: &str, id: &Value, patch: Value) -> Value {
    let id = id.as_str().unwrap();
    let mut response = user.call(&format!("{kind}/set"), json!({ "update": { id: patch } })).await;
    let list = if response["updated"].is_null() { "notUpdated" } else { "updated" };
    assert!(response[list].get(id).is_some(), "{response}");
    response[list][id].take()
}

#[tokio::test]
async fn submission_is_held_cancelled_and_deduplicated() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let folders = list(anna, "Mailbox").await;
    let [drafts, sent] = ["drafts", "sent"].map(|role| {
        let mut all = folders.as_array().unwrap().iter();
        all.find(|one| one["role"] == role).unwrap()["id"].as_str().unwrap()
    });
    let draft = json!({
        "mailboxIds": { drafts: true }, "keywords": { "$draft": true }, "subject": "Grüße",
        "from": [{ "email": "anna@example.test" }], "to": [{ "email": "ben@example.test" }],
        "bcc": [{ "email": "boss@far.test" }], "bodyValues": { "1": { "value": "Hello" } },
        "textBody": [{ "partId": "1", "type": "text/plain" }],
        "attachments": [{ "blobId": upload(anna, &"x".repeat(2000)).await, "name": "a.bin", "type": "application/octet-stream" }],
    });
    let email = create(anna, "Email", draft).await["id"].take();
    let plain = json!({ "identityId": list(anna, "Identity").await[0]["id"], "emailId": email });
    let with = |parameters: Value, to: &str| {
        let mut new = plain.clone();
        let from = json!({ "email": "anna@example.test", "parameters": parameters });
        new["envelope"] = json!({ "mailFrom": from, "rcptTo": [{ "email": to }] });
        new
    };
    let submit = async |new: Value| create(anna, "EmailSubmission", new).await;
    for hold in [json!({ "HOLDFOR": "-1" }), json!({ "HOLDUNTIL": "2999-01-01T00:00:00Z" })] {
        assert_eq!(submit(with(hold, "ben@example.test")).await["properties"], json!(["envelope"]));
    }
    let unknown = submit(with(Value::Null, "nobody@example.test")).await;
    assert_eq!(unknown["invalidRecipients"], json!(["nobody@example.test"]), "{unknown}");
    let limit = |max| Appearance { max_attachment_bytes: Some(max), ..Appearance::default() };
    server.change(limit(1900).set(None)).await;
    assert_eq!(submit(plain.clone()).await["type"], "tooLarge");
    server.change(limit(2000).set(None)).await;

    let before = anna.call("EmailSubmission/get", json!({})).await["state"].take();
    let later = with(json!({ "HOLDFOR": "2592000" }), "ben@example.test");
    let held = submit(later.clone()).await;
    assert_eq!(held["undoStatus"], "pending", "{held}");
    assert_eq!(submit(later.clone()).await["id"], held["id"]);
    let pending =
        json!({ "filter": { "undoStatus": "pending" }, "sort": [{ "property": "sentAt" }] });
    assert_eq!(
        anna.call("EmailSubmission/query", pending.clone()).await["ids"],
        json!([held["id"]])
    );
    let named = anna.call("EmailSubmission/get", json!({ "properties": ["subject"] })).await;
    assert_eq!(named["list"][0]["subject"], "Grüße");
    let cancel = json!({ "undoStatus": "canceled" });
    let foreign = update(&server.ben, "EmailSubmission", &held["id"], cancel.clone()).await;
    assert_eq!(
        (&foreign["type"], list(&server.ben, "EmailSubmission").await),
        (&json!("notFound"), json!([]))
    );
    assert_eq!(update(anna, "EmailSubmission", &held["id"], cancel.clone()).await, Value::Null);
    assert_eq!(anna.call("EmailSubmission/query", pending).await["ids"], json!([]));
    let again = submit(later).await;
    assert!(again["id"].is_string() && again["id"] != held["id"], "{again}");
    for (since, created, updated) in [
        (&before, json!([held["id"], again["id"]]), json!([])),
        (&named["state"], json!([again["id"]]), json!([held["id"]])),
    ] {
        let changes = anna.call("EmailSubmission/changes", json!({ "sinceState": since })).await;
        assert_eq!((&changes["created"], &changes["updated"]), (&created, &updated), "{changes}");
    }
    assert!(spooled_recipients(&server).await.is_empty());

    let patch = json!({ "mailboxIds": { sent: true }, "keywords/$draft": null });
    let mut set = json!({ "accountId": "me", "create": { "s": plain }, "onSuccessUpdateEmail": { "#s": patch } });
    let first = anna.calls(json!([["EmailSubmission/set", set, "0"]])).await;
    assert_eq!((&first[1][0], &first[1][2]), (&json!("Email/set"), &json!("0")), "{first}");
    let filed = anna.call("Email/get", json!({ "ids": [email] })).await["list"][0].take();
    assert_eq!((&filed["mailboxIds"], &filed["keywords"]), (&json!({ sent: true }), &json!({})));
    let submitted = &first[0][1]["created"]["s"];
    assert_eq!(
        (&submitted["undoStatus"], &submitted["threadId"]),
        (&json!("final"), &filed["threadId"])
    );
    // The client retries as if the response had been lost. The second retry happens after the email
    // was destroyed.
    set["onSuccessUpdateEmail"] = Value::Null;
    set["onSuccessDestroyEmail"] = json!(["#s"]);
    for destroyed in [json!([email]), Value::Null] {
        let repeated = anna.calls(json!([["EmailSubmission/set", set, "0"]])).await;
        assert_eq!(
            (&repeated[0][1]["created"]["s"], &repeated[1][1]["destroyed"]),
            (submitted, &destroyed)
        );
    }
    assert_eq!(spooled_recipients(&server).await, [["ben@example.test", "boss@far.test"]]);
    assert_eq!(
        update(anna, "EmailSubmission", &submitted["id"], cancel).await["type"],
        "cannotUnsend"
    );
}

#[tokio::test]
async fn each_permitted_sender_address_has_an_identity() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let group = || AccountKind::Group(GroupInfo { members: vec![anna.id], ..GroupInfo::default() });
    server.add_account("closed", group(), AccountState::Enabled).await;
    let team = server.add_account("team", group(), AccountState::Enabled).await;
    server.change(SendAs { members: true }.set(team)).await;
    let info = server
        .add_account("info", AccountKind::User(User::default()), AccountState::SharedMailbox)
        .await;
    for owner in [info, ben.id] {
        server.change(Delegate { owner, delegate: anna.id }.set(true)).await;
    }
    let signature = Some("{name}\nPhone {phone}\n{mail}".to_owned());
    server.change(Appearance { signature, ..Appearance::default() }.set(Some(server.domain))).await;
    let all = list(anna, "Identity").await;
    assert_eq!(pluck(&all, "name"), json!(["ANNA", "BEN", "INFO", "TEAM"]));
    assert_eq!(all[2]["textSignature"], "ANNA\ninfo@example.test");
    let shared =
        anna.call("Identity/get", json!({ "accountId": format!("a{}", info.0.simple()) })).await;
    assert_eq!(shared["list"], json!([all[2]]));

    // The mock submission service checks whether the shared mailbox needs a copy of the sent
    // message.
    server.create_mailbox(info, None).await;
    let in_info = async |name: &str, mut arguments: Value| {
        arguments["accountId"] = shared["accountId"].clone();
        anna.call(name, arguments).await
    };
    let folders = in_info("Mailbox/get", json!({})).await["list"].take();
    let folder = |role: &str| {
        let found = folders.as_array().unwrap().iter().find(|one| one["role"] == role).unwrap();
        json!({ found["id"].as_str().unwrap(): true })
    };
    for (to, role) in [("filed@far.test", "sent"), ("copied@far.test", "trash")] {
        let draft = json!({ "mailboxIds": folder("drafts"), "to": [{ "email": to }] });
        let email = in_info("Email/set", json!({ "create": { "d": draft } })).await;
        let new = json!({ "identityId": all[2]["id"], "emailId": email["created"]["d"]["id"] });
        let moved = json!({ "#s": { "mailboxIds": folder(role) } });
        let set = json!({ "create": { "s": new }, "onSuccessUpdateEmail": moved });
        assert_eq!(
            in_info("EmailSubmission/set", set).await["created"]["s"]["undoStatus"],
            "final"
        );
    }

    let id = &all[0]["id"];
    assert_eq!(
        update(anna, "Identity", id, json!({ "htmlSignature": "<b>A</b>" })).await,
        Value::Null
    );
    let own = list(anna, "Identity").await[0].take();
    assert_eq!((&own["htmlSignature"], &own["textSignature"]), (&json!("<b>A</b>"), &json!("")));
    for bad in [
        json!({ "name": "A\r\nBcc: x@far.test" }),
        json!({ "bcc": [{ "email": "x@far.test\r\nX: y" }] }),
        json!({ "email": "ben@example.test" }),
        json!({ "textSignature": "x".repeat(9000) }),
    ] {
        assert_eq!(update(anna, "Identity", id, bad).await["type"], "invalidProperties");
    }
    let refused = create(ben, "Identity", json!({ "email": "anna@example.test" })).await;
    assert_eq!(refused["type"], "forbiddenFrom");
    let custom =
        create(anna, "Identity", json!({ "email": "ben@example.test", "name": "Office" })).await;
    assert_eq!(custom["mayDelete"], true);
    assert_eq!(pluck(&list(anna, "Identity").await, "name")[4], "Office");
    let destroyed = anna.call("Identity/set", json!({ "destroy": [id] })).await;
    assert_eq!(destroyed["notDestroyed"][id.as_str().unwrap()]["type"], "forbidden");
    server.change(Delegate { owner: ben.id, delegate: anna.id }.set(false)).await;
    assert_eq!(pluck(&list(anna, "Identity").await, "name"), json!(["ANNA", "INFO", "TEAM"]));
}

#[tokio::test]
async fn sieve_and_vacation_share_the_web_ui_script() {
    let server = TestServer::new().await;
    let (anna, one) = (&server.anna, json!("singleton"));
    let away = json!({ "isEnabled": true, "htmlBody": "<p>Back soon</p>", "toDate": "2027-01-06T12:00:00Z" });
    let server_set = update(anna, "VacationResponse", &one, away.clone()).await;
    assert_eq!(server_set, json!({ "textBody": "Back soon" }));
    assert_eq!(list(anna, "VacationResponse").await[0]["toDate"], away["toDate"]);
    let reversed = json!({ "fromDate": "2027-01-06T13:00:00Z" });
    assert_eq!(update(anna, "VacationResponse", &one, reversed).await["properties"][0], "toDate");
    let in_use = async || server.active_script(anna.id).await.unwrap();
    let stored = UserRules::from_script(&in_use().await.text).unwrap().away;
    assert_eq!((stored.enabled, &*stored.until, &*stored.text), (true, "2027-01-06", "Back soon"));
    assert_eq!(list(anna, "VacationResponse").await[0]["htmlBody"], away["htmlBody"]);
    let large = json!({ "htmlBody": "x".repeat(40_000) });
    assert_eq!(update(anna, "VacationResponse", &one, large).await["properties"][0], "htmlBody");
    let text_only = update(anna, "VacationResponse", &one, json!({ "textBody": "Later" })).await;
    assert_eq!(text_only, json!({ "htmlBody": null }));

    let (good, bad) = (upload(anna, "keep;").await, upload(anna, "if {").await);
    for (blob, error) in [(&good, Value::Null), (&bad, json!("invalidSieve"))] {
        let response = anna.call("SieveScript/validate", json!({ "blobId": blob })).await;
        assert_eq!(response["error"]["type"], error, "{response}");
    }
    let duplicate = create(anna, "SieveScript", json!({ "name": "Rules", "blobId": good })).await;
    assert_eq!(duplicate["type"], "alreadyExists");
    let set = json!({ "create": { "s": { "name": "mine", "blobId": good } }, "onSuccessActivateScript": "#s" });
    let response = anna.call("SieveScript/set", set).await;
    let (created, web_ui_script) =
        (&response["created"]["s"], duplicate["existingId"].as_str().unwrap());
    assert_eq!(
        (&created["isActive"], &response["updated"][web_ui_script]["isActive"]),
        (&json!(true), &json!(false))
    );
    update(anna, "SieveScript", &created["id"], json!({ "name": "renamed" })).await;
    assert_eq!((&*in_use().await.name, &*in_use().await.text), ("renamed", "keep;"));
    let active = anna.call("SieveScript/query", json!({ "filter": { "isActive": true } })).await;
    assert_eq!(active["ids"], json!([created["id"]]));
    let path = format!(
        "/jmap/download/me/{}/x?type=application/sieve",
        created["blobId"].as_str().unwrap()
    );
    assert_eq!((&*anna.get(&path).await.text, server.ben.get(&path).await.status), ("keep;", 404));
    let refused = anna.call("SieveScript/set", json!({ "destroy": [created["id"]] })).await;
    assert_eq!(refused["notDestroyed"][created["id"].as_str().unwrap()]["type"], "sieveIsActive");
    assert_eq!(list(anna, "VacationResponse").await[0]["isEnabled"], false);
    assert_eq!(update(anna, "VacationResponse", &one, away).await["type"], "forbidden");
}

#[tokio::test]
async fn preferences_quota_and_principals() {
    let server = TestServer::new().await;
    let (anna, one) = (&server.anna, json!("singleton"));
    update(anna, "Preferences", &one, json!({ "keys": false, "list": { "wide": 1 } })).await;
    update(anna, "Preferences", &one, json!({ "keys": null, "list/wide": 2 })).await;
    let large = update(anna, "Preferences", &one, json!({ "x": "x".repeat(70_000) })).await;
    assert_eq!(large["type"], "tooLarge");
    assert_eq!(list(anna, "Preferences").await, json!([{ "id": one, "list": { "wide": 2 } }]));
    assert_eq!(list(&server.ben, "Preferences").await, json!([{ "id": one }]));

    let user = AccountKind::User(User { quota_items: Some(7), ..User::default() });
    let mut hidden = account(server.domain, "bernd", user);
    hidden.published = false;
    let id = |id: AccountId| format!("a{}", id.0.simple());
    let bernd = hidden.id;
    server.create_mailbox(bernd, None).await;
    server.change(Change::PutAccount(Box::new(hidden.clone()))).await;
    let team = server
        .add_account("bees", AccountKind::Group(GroupInfo::default()), AccountState::Enabled)
        .await;
    let found =
        async |filter: Value| anna.call("Principal/query", json!({ "filter": filter })).await;
    assert_eq!(found(json!({ "text": "Be" })).await["ids"], json!([id(team), id(server.ben.id)]));
    assert_eq!(found(json!({ "text": "be", "type": "group" })).await["ids"], json!([id(team)]));
    assert_eq!(found(json!({ "shoe": 4 })).await["type"], "unsupportedFilter");
    let both = json!({ "ids": [id(server.ben.id), id(bernd)] });
    let got = anna.call("Principal/get", both.clone()).await;
    assert_eq!(
        (pluck(&got["list"], "email"), &got["notFound"]),
        (json!(["ben@example.test"]), &json!([id(bernd)]))
    );

    hidden.state = AccountState::SharedMailbox;
    server.change(Change::PutAccount(Box::new(hidden))).await;
    server.change(Delegate { owner: bernd, delegate: anna.id }.set(true)).await;
    let got = anna.call("Principal/get", both).await;
    assert_eq!(got["list"][1]["accounts"][id(bernd)]["isPersonal"], false, "{got}");
    let quota = anna.call("Quota/get", json!({ "accountId": id(bernd), "ids": ["count"] })).await;
    assert_eq!((&quota["list"][0]["hardLimit"], &quota["list"][0]["used"]), (&json!(7), &json!(0)));
}

#[tokio::test]
async fn one_of_simultaneous_preference_saves_from_the_same_state_is_stored() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let state = anna.call("Preferences/get", json!({})).await["state"].take();
    let save = |sender: &str| {
        let update = json!({ "singleton": { "picturesFrom": [sender] } });
        anna.call("Preferences/set", json!({ "ifInState": state, "update": update }))
    };
    let (first, second) = tokio::join!(save("first"), save("second"));
    let (stored, refused) =
        if first["updated"].is_null() { ("second", first) } else { ("first", second) };
    let errors = [&refused["type"], &refused["notUpdated"]["singleton"]["type"]];
    assert!(errors.contains(&&json!("stateMismatch")), "{refused}");
    assert_eq!(list(anna, "Preferences").await[0]["picturesFrom"], json!([stored]));
}

#[tokio::test]
async fn alias_of_one_mailbox_is_an_identity_with_its_signature() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    for (name, targets) in [
        ("sales", "anna"),
        ("returns", "ben@example.test"),
        ("rma", "returns"),
        ("both", "anna ben"),
        ("x*", "anna"),
    ] {
        let alias = AliasInfo { targets: targets.split(' ').map(str::to_owned).collect() };
        server.add_account(name, AccountKind::Alias(alias), AccountState::Enabled).await;
    }
    let primary = list(anna, "Identity").await[0]["id"].take();
    update(anna, "Identity", &primary, json!({ "textSignature": "Anna" })).await;
    let identities = list(anna, "Identity").await;
    assert_eq!(pluck(&identities, "email"), json!(["anna@example.test", "sales@example.test"]));
    assert_eq!(pluck(&identities, "textSignature"), json!(["Anna", "Anna"]));
    assert_eq!(
        pluck(&list(anna, "ParticipantIdentity").await, "calendarAddress"),
        json!(["mailto:anna@example.test", "mailto:sales@example.test"])
    );

    update(anna, "Identity", &identities[1]["id"], json!({ "textSignature": "Sales" })).await;
    assert_eq!(pluck(&list(anna, "Identity").await, "textSignature"), json!(["Anna", "Sales"]));

    create(anna, "Identity", json!({ "email": "sales@example.test" })).await;
    server.change(Delegate { owner: server.ben.id, delegate: anna.id }.set(true)).await;
    let expected =
        ["anna", "ben", "returns", "rma", "sales"].map(|name| format!("{name}@example.test"));
    assert_eq!(pluck(&list(anna, "Identity").await, "email"), json!(expected));
}

#[tokio::test]
async fn changes_of_identities_are_listed_in_pages() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let own = anna.call("Identity/get", json!({})).await["list"][0].take();
    let create = json!({ "a": { "email": own["email"] } });
    let old = anna.call("Identity/set", json!({ "create": create })).await;
    let former = &old["created"]["a"]["id"];
    let update = json!({ own["id"].as_str().unwrap(): { "name": "A. Berg" } });
    let set = json!({ "create": create, "update": update, "destroy": [former] });
    let new = anna.call("Identity/set", set).await;
    let (mut state, mut pages) = (old["newState"].clone(), Vec::new());
    for has_more in [true, true, false] {
        let request = json!({ "sinceState": state, "maxChanges": 1 });
        let changes = anna.call("Identity/changes", request).await;
        assert_eq!(changes["hasMoreChanges"], has_more, "{changes}");
        pages.push(json!([changes["created"], changes["updated"], changes["destroyed"]]));
        state = changes["newState"].clone();
    }
    assert_eq!(state, new["newState"]);
    for expected in [
        json!([[new["created"]["a"]["id"]], [], []]),
        json!([[], [own["id"]], []]),
        json!([[], [], [former]]),
    ] {
        assert!(pages.contains(&expected), "{pages:?}");
    }
    let unknown = anna.call("Identity/changes", json!({ "sinceState": "lost" })).await;
    assert_eq!(unknown["type"], "cannotCalculateChanges");
}
