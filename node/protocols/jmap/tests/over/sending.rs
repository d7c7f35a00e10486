//! Tests of identities, submissions, Sieve scripts, quotas and principals. The SMTP tests cover
//! what happens after the submission service accepts a message.

use futures_util::future::BoxFuture;
use posthouse_cluster::Environment;
use posthouse_directory::{
    AccountId, Appearance, Change, Deputy, GroupInfo, Kind, SendAs, State, User,
};
use posthouse_filter::rules::{UserRules, script_in_use};
use posthouse_store::{
    DeliveryId, Letter, Outgoing, PostOffice, Request, Response, SpoolId, Stores, Submission,
    SubmissionChange, Unsent,
};
use serde_json::{Value, json};

use crate::support::{Person, Site, account};

/// A submission service that accepts every message except those addressed to `nobody`.
pub struct Counter(pub Stores);

impl PostOffice for Counter {
    fn submit(&self, letter: Letter) -> BoxFuture<'_, Result<Submission, Unsent>> {
        Box::pin(async move {
            let to: Vec<_> = letter.to.into_iter().map(|one| one.address).collect();
            if let Some(unknown) = to.iter().find(|one| one.starts_with("nobody@")) {
                return Err(Unsent::Recipients(vec![(unknown.clone(), "no such mailbox".into())]));
            }
            assert_eq!(letter.from.parameters, []);
            assert_eq!(letter.filed_in.is_some(), to[0].starts_with("filed@"));
            let id = DeliveryId(Environment::real().random.u128());
            let Outgoing { envelope, recipients, message, .. } =
                Outgoing::new(id.0, &letter.from.address, &to, letter.message.to_vec());
            let (holding, deed) = (letter.holding.into(), String::new());
            let change = SubmissionChange::Add { id, holding, deed, envelope, recipients, message };
            match self.0.request(Request::ChangeSubmission(change)).await.unwrap() {
                Response::Submissions(mut taken) => Ok(taken.remove(0)),
                other => panic!("{other:?}"),
            }
        })
    }

    fn note_cancelled(&self, _: &Submission) {}
}

/// Returns the recipients of each spool entry.
async fn spooled(site: &Site) -> Vec<Vec<String>> {
    let request = Request::Spool { after: SpoolId(0), limit: 100, due: None };
    let Ok(Response::Spool(all)) = site.stores.request(request).await else { panic!() };
    let names = all.into_iter().map(|entry| entry.recipients.into_iter());
    names.map(|all| all.map(|one| one.recipient.address).collect()).collect()
}

fn each(list: &Value, property: &str) -> Value {
    list.as_array().unwrap().iter().map(|one| one[property].clone()).collect()
}

async fn list(person: &Person, kind: &str) -> Value {
    person.call(&format!("{kind}/get"), json!({})).await["list"].take()
}

async fn upload(person: &Person, text: &str) -> Value {
    let path = format!("/jmap/upload/{}", person.account());
    let answer = person.send("POST", &path, &[("content-type", "text/plain")], text.to_owned());
    answer.await.json()["blobId"].take()
}

/// Creates a record and returns its server-set properties or the error.
async fn create(person: &Person, kind: &str, new: Value) -> Value {
    let mut answer = person.call(&format!("{kind}/set"), json!({ "create": { "x": new } })).await;
    let list = if answer["created"].is_null() { "notCreated" } else { "created" };
    answer[list]["x"].take()
}

/// Updates a record and returns the additional changes that the server made, or the error.
async fn update(person: &Person, kind: &str, id: &Value, patch: Value) -> Value {
    let id = id.as_str().unwrap();
    let mut answer = person.call(&format!("{kind}/set"), json!({ "update": { id: patch } })).await;
    let list = if answer["updated"].is_null() { "notUpdated" } else { "updated" };
    assert!(answer[list].get(id).is_some(), "{answer}");
    answer[list][id].take()
}

#[tokio::test]
async fn a_submission_is_held_called_back_and_sent_once() {
    let site = Site::new().await;
    let anna = &site.anna;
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
    let limit = |most| Appearance { max_attachment_bytes: Some(most), ..Appearance::default() };
    site.change(limit(1900).set(None)).await;
    assert_eq!(submit(plain.clone()).await["type"], "tooLarge");
    site.change(limit(2000).set(None)).await;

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
    let foreign = update(&site.ben, "EmailSubmission", &held["id"], cancel.clone()).await;
    assert_eq!(
        (&foreign["type"], list(&site.ben, "EmailSubmission").await),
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
    assert!(spooled(&site).await.is_empty());

    let patch = json!({ "mailboxIds": { sent: true }, "keywords/$draft": null });
    let mut set = json!({ "accountId": "me", "create": { "s": plain }, "onSuccessUpdateEmail": { "#s": patch } });
    let first = anna.calls(json!([["EmailSubmission/set", set, "0"]])).await;
    assert_eq!((&first[1][0], &first[1][2]), (&json!("Email/set"), &json!("0")), "{first}");
    let filed = anna.call("Email/get", json!({ "ids": [email] })).await["list"][0].take();
    assert_eq!((&filed["mailboxIds"], &filed["keywords"]), (&json!({ sent: true }), &json!({})));
    let gone = &first[0][1]["created"]["s"];
    assert_eq!((&gone["undoStatus"], &gone["threadId"]), (&json!("final"), &filed["threadId"]));
    // The client retries as if the response had been lost. The second retry happens after the email
    // was destroyed.
    set["onSuccessUpdateEmail"] = Value::Null;
    set["onSuccessDestroyEmail"] = json!(["#s"]);
    for destroyed in [json!([email]), Value::Null] {
        let repeated = anna.calls(json!([["EmailSubmission/set", set, "0"]])).await;
        assert_eq!(
            (&repeated[0][1]["created"]["s"], &repeated[1][1]["destroyed"]),
            (gone, &destroyed)
        );
    }
    assert_eq!(spooled(&site).await, [["ben@example.test", "boss@far.test"]]);
    assert_eq!(update(anna, "EmailSubmission", &gone["id"], cancel).await["type"], "cannotUnsend");
}

#[tokio::test]
async fn there_is_an_identity_for_each_address_that_one_may_write_as() {
    let site = Site::new().await;
    let (anna, ben) = (&site.anna, &site.ben);
    let group = || Kind::Group(GroupInfo { members: vec![anna.id], ..GroupInfo::default() });
    site.add("closed", group(), State::Enabled).await;
    let team = site.add("team", group(), State::Enabled).await;
    site.change(SendAs { members: true }.set(team)).await;
    let info =
        site.add("info", Kind::User(User::default()), State::Disabled(State::SHARED.into())).await;
    for owner in [info, ben.id] {
        site.change(Deputy { owner, who: anna.id }.set(true)).await;
    }
    let signature = Some("{name}\nPhone {phone}\n{mail}".to_owned());
    site.change(Appearance { signature, ..Appearance::default() }.set(Some(site.domain))).await;
    let all = list(anna, "Identity").await;
    assert_eq!(each(&all, "name"), json!(["ANNA", "BEN", "INFO", "TEAM"]));
    assert_eq!(all[2]["textSignature"], "ANNA\ninfo@example.test");
    let shared =
        anna.call("Identity/get", json!({ "accountId": format!("a{}", info.0.simple()) })).await;
    assert_eq!(shared["list"], json!([all[2]]));

    // The mock submission service checks whether the shared mailbox needs a copy of the sent
    // message.
    site.make_mailbox(info, None).await;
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
    let further =
        create(anna, "Identity", json!({ "email": "ben@example.test", "name": "Office" })).await;
    assert_eq!(further["mayDelete"], true);
    assert_eq!(each(&list(anna, "Identity").await, "name")[4], "Office");
    let destroyed = anna.call("Identity/set", json!({ "destroy": [id] })).await;
    assert_eq!(destroyed["notDestroyed"][id.as_str().unwrap()]["type"], "forbidden");
    site.change(Deputy { owner: ben.id, who: anna.id }.set(false)).await;
    assert_eq!(each(&list(anna, "Identity").await, "name"), json!(["ANNA", "INFO", "TEAM"]));
}

#[tokio::test]
async fn scripts_and_the_reply_are_those_of_the_pages() {
    let site = Site::new().await;
    let (anna, one) = (&site.anna, json!("singleton"));
    let away = json!({ "isEnabled": true, "htmlBody": "<p>Back soon</p>", "toDate": "2027-01-06T12:00:00Z" });
    let told = update(anna, "VacationResponse", &one, away.clone()).await;
    assert_eq!(
        told,
        json!({ "toDate": "2027-01-07T00:00:00Z", "textBody": "Back soon", "htmlBody": null })
    );
    let in_use = || script_in_use(&site.directory, anna.id.0).unwrap();
    let kept = UserRules::read(&in_use().text).unwrap().away;
    assert_eq!((kept.enabled, &*kept.until, &*kept.text), (true, "2027-01-06", "Back soon"));

    let (good, bad) = (upload(anna, "keep;").await, upload(anna, "if {").await);
    for (blob, error) in [(&good, Value::Null), (&bad, json!("invalidSieve"))] {
        let answer = anna.call("SieveScript/validate", json!({ "blobId": blob })).await;
        assert_eq!(answer["error"]["type"], error, "{answer}");
    }
    let twin = create(anna, "SieveScript", json!({ "name": "Rules", "blobId": good })).await;
    assert_eq!(twin["type"], "alreadyExists");
    let set = json!({ "create": { "s": { "name": "mine", "blobId": good } }, "onSuccessActivateScript": "#s" });
    let answer = anna.call("SieveScript/set", set).await;
    let (made, pages) = (&answer["created"]["s"], twin["existingId"].as_str().unwrap());
    assert_eq!(
        (&made["isActive"], &answer["updated"][pages]["isActive"]),
        (&json!(true), &json!(false))
    );
    update(anna, "SieveScript", &made["id"], json!({ "name": "renamed" })).await;
    assert_eq!((&*in_use().name, &*in_use().text), ("renamed", "keep;"));
    let active = anna.call("SieveScript/query", json!({ "filter": { "isActive": true } })).await;
    assert_eq!(active["ids"], json!([made["id"]]));
    let path =
        format!("/jmap/download/me/{}/x?type=application/sieve", made["blobId"].as_str().unwrap());
    assert_eq!((&*anna.get(&path).await.text, site.ben.get(&path).await.status), ("keep;", 404));
    let refused = anna.call("SieveScript/set", json!({ "destroy": [made["id"]] })).await;
    assert_eq!(refused["notDestroyed"][made["id"].as_str().unwrap()]["type"], "sieveIsActive");
    assert_eq!(list(anna, "VacationResponse").await[0]["isEnabled"], false);
    assert_eq!(update(anna, "VacationResponse", &one, away).await["type"], "forbidden");
}

#[tokio::test]
async fn preferences_quota_and_principals() {
    let site = Site::new().await;
    let (anna, one) = (&site.anna, json!("singleton"));
    update(anna, "Preferences", &one, json!({ "keys": false, "list": { "wide": 1 } })).await;
    update(anna, "Preferences", &one, json!({ "keys": null, "list/wide": 2 })).await;
    let large = update(anna, "Preferences", &one, json!({ "x": "x".repeat(70_000) })).await;
    assert_eq!(large["type"], "tooLarge");
    assert_eq!(list(anna, "Preferences").await, json!([{ "id": one, "list": { "wide": 2 } }]));
    assert_eq!(list(&site.ben, "Preferences").await, json!([{ "id": one }]));

    let user = Kind::User(User { quota_items: Some(7), ..User::default() });
    let mut hidden = account(site.domain, "bernd", user, State::Enabled);
    hidden.published = false;
    let id = |id: AccountId| format!("a{}", id.0.simple());
    let bernd = hidden.id;
    site.make_mailbox(bernd, None).await;
    site.change(Change::PutAccount(Box::new(hidden.clone()))).await;
    let team = site.add("bees", Kind::Group(GroupInfo::default()), State::Enabled).await;
    let found =
        async |filter: Value| anna.call("Principal/query", json!({ "filter": filter })).await;
    assert_eq!(found(json!({ "text": "Be" })).await["ids"], json!([id(team), id(site.ben.id)]));
    assert_eq!(found(json!({ "text": "be", "type": "group" })).await["ids"], json!([id(team)]));
    assert_eq!(found(json!({ "shoe": 4 })).await["type"], "unsupportedFilter");
    let both = json!({ "ids": [id(site.ben.id), id(bernd)] });
    let got = anna.call("Principal/get", both.clone()).await;
    assert_eq!(
        (each(&got["list"], "email"), &got["notFound"]),
        (json!(["ben@example.test"]), &json!([id(bernd)]))
    );

    hidden.state = State::Disabled(State::SHARED.into());
    site.change(Change::PutAccount(Box::new(hidden))).await;
    site.change(Deputy { owner: bernd, who: anna.id }.set(true)).await;
    let got = anna.call("Principal/get", both).await;
    assert_eq!(got["list"][1]["accounts"][id(bernd)]["isPersonal"], false, "{got}");
    let quota = anna.call("Quota/get", json!({ "accountId": id(bernd), "ids": ["count"] })).await;
    assert_eq!((&quota["list"][0]["hardLimit"], &quota["list"][0]["used"]), (&json!(7), &json!(0)));
}
