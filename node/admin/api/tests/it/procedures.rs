//! Tests securing an account, offboarding a user and restoring a deleted one.

use posthouse_auth::{LoginOrigin, Registrar, Service, TlsSessionInfo};
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Actor, Change, DocumentSpace, Rights};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::StoredScript;
use posthouse_store::{
    EnvelopeAddress, MailboxId, SpoolId, SubmissionOptions, SubmissionRequest, SubmissionService,
};
use serde_json::{Value, json};

use crate::{
    calendars::{import, own, send},
    mobile_devices::connect,
    sources::{add_source, sync_leaver},
    support::{Client, PASSWORD, TestNode},
};

const OUTSIDE: &str = "thief@remote.example";

struct Office {
    node: TestNode,
    admin: Client,
    anna: AccountId,
}

impl Office {
    async fn start() -> Self {
        let node = TestNode::start().await;
        let anna = node.user("anna", Rights::None, node.domain).await;
        node.user("admin", Rights::Full, node.domain).await;
        node.user("ben", Rights::None, node.domain).await;
        Self { admin: node.login("admin").await, node, anna }
    }

    async fn get(&mut self, path: &str) -> Value {
        send(&mut self.admin, "GET", path, Value::Null, 200).await
    }

    async fn post(&mut self, path: &str, body: Value, status: u16) -> Value {
        send(&mut self.admin, "POST", path, body, status).await
    }

    async fn entries(&mut self, procedure: &str) -> Value {
        self.get(&format!("users/anna/access-review?procedure={procedure}")).await["entries"].take()
    }

    async fn put_in_mailbox(&self, change: Change) {
        let context = &self.node.context;
        let documents = MailboxDocuments::new(&context.directory, &context.stores, self.anna);
        documents.change(Actor::Account(self.anna), change).await.unwrap();
    }

    async fn set_rules(&mut self, rules: Value) {
        send(&mut self.admin, "PUT", "users/anna/rules", rules, 200).await;
    }

    async fn can_sign_in(&self, password: &str) -> bool {
        let origin = LoginOrigin::new(Service::Imap, "192.0.2.7".parse().unwrap());
        let origin = origin.with_tls(TlsSessionInfo::default());
        self.node.context.auth.verify_password("anna", password, &origin).await.is_ok()
    }

    /// Sets up what an intruder can, and returns the app password.
    async fn intrude(&mut self) -> String {
        let mut intruder = self.node.login("anna").await;
        let calendar = own(&mut intruder, "calendar").await;
        let share = json!({"who": "ben", "access": "read"});
        for (method, path, body) in [
            ("PUT", format!("{calendar}/publication"), json!({"busy_only": false})),
            ("POST", "session/folders/0/shares".into(), share),
            ("POST", "session/delegates".into(), json!({"who": "ben"})),
            (
                "PUT",
                "session/senders".into(),
                json!({"allow": ["@remote.example"], "block": ["@bank.example"]}),
            ),
        ] {
            send(&mut intruder, method, &path, body, 200).await;
        }
        self.set_rules(json!({"away": {"enabled": true, "text": "Pay here"}, "rules": [
            {"name": "forward", "actions": [{"do": "forward", "with": OUTSIDE}]},
            {"name": "delete", "actions": [{"do": "delete"}]},
            {"name": "hide", "actions": [{"do": "move", "with": "RSS"}]},
        ]}))
        .await;
        let to = json!([{"email": OUTSIDE}]);
        let identity = json!({"replyTo": to, "bcc": to, "textSignature": "Anna",
            "htmlSignature": "<a href=\"https://remote.example/pay\">Anna</a>"})
        .to_string();
        let key = [self.anna.0.into_bytes(), [1; 16]].concat();
        let space = DocumentSpace::Identity;
        self.put_in_mailbox(Change::PutDocument { space, key, value: Some(identity) }).await;
        self.add_credentials().await;
        connect(&self.node, self.anna, "Phone").await;
        let created = self.post("users/anna/app-passwords", json!({"name": "Tablet"}), 201).await;
        created["password"].as_str().unwrap().to_owned()
    }

    async fn add_room(&mut self) {
        let room = json!({"name": "room", "room": true, "managers": [self.anna.0]});
        self.post("resources", room, 201).await;
    }

    async fn add_credentials(&self) {
        let passkey = json!({"name": "Key", "host": "mail.example.test", "credential_id": [1],
            "created": 1, "algorithm": -7, "public_key": [1]});
        let key = [self.anna.0.into_bytes(), [2; 16]].concat();
        let value = Some(passkey.to_string());
        self.node.change(Change::PutDocument { space: DocumentSpace::Passkey, key, value }).await;
        let pem = rcgen::generate_simple_self_signed(["anna".to_owned()]).unwrap().cert.pem();
        let auth = &self.node.context.auth;
        let actor = Actor::Account(self.anna);
        let by = Registrar::Administrator;
        auth.register_certificate(actor, self.anna, pem.as_bytes(), "Card", by).await.unwrap();
    }
}

/// Returns one field of each object in a list.
fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|one| one[field].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn securing_ends_everything_that_an_intruder_has_set_up() {
    let mut office = Office::start().await;
    let app_password = office.intrude().await;
    assert!(office.can_sign_in(&app_password).await);
    let mut session = office.node.login("anna").await;
    let entries = office.entries("secure").await;
    let kinds = "app_password passkey certificate mobile_device delegate share published_calendar \
        mail_rule mail_rule mail_rule automatic_reply blocked_senders allowed_senders signature reply_to automatic_bcc";
    assert_eq!(column(&entries, "kind").join(" "), kinds);
    assert_eq!(
        (&entries[7]["addresses"], &entries[7]["external"]),
        (&json!([OUTSIDE]), &json!(true))
    );
    assert!(column(&entries, "name")[13].contains("https://remote.example/pay"), "{entries}");

    let result = office.post("users/anna/secure", json!({}), 200).await;
    assert_eq!(column(&result["done"], "id"), column(&entries, "id"));
    assert_eq!((&result["failed"], &result["disabled"]), (&json!([]), &json!(false)));
    assert_eq!(office.entries("secure").await, json!([]));
    assert!(!office.can_sign_in(PASSWORD).await && !office.can_sign_in(&app_password).await);
    send(&mut session, "GET", "session/rules", Value::Null, 401).await;

    let rules = office.get("users/anna/rules").await["rules"]["rules"].take();
    let disabled: Vec<_> = rules.as_array().unwrap().iter().map(|one| &one["disabled"]).collect();
    assert_eq!(disabled, [true; 3]);
    assert_eq!(office.get("users/anna/devices").await["items"][0]["access"], "blocked");
    assert_eq!(office.get("users/anna").await["must_change_password"], true);
    let audit = office.get("audit?limit=200").await.to_string();
    assert!(audit.contains("removed a delegate of anna@example.test: ben@example.test"), "{audit}");
    assert!(!audit.contains(result["password"].as_str().unwrap()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kept_entry_stays_unless_it_has_changed_since_the_review() {
    let mut office = Office::start().await;
    let forward =
        |name: &str, to: &str| json!({"name": name, "actions": [{"do": "forward", "with": to}]});
    office
        .set_rules(
            json!({"rules": [forward("a", "ben@example.test"), forward("b", "ben@example.test")]}),
        )
        .await;
    let reviewed = office.entries("secure").await;
    office
        .set_rules(json!({"rules": [forward("a", "ben@example.test"), forward("b", OUTSIDE)]}))
        .await;
    let result =
        office.post("users/anna/secure", json!({"keep": column(&reviewed, "id")}), 200).await;
    assert_eq!(column(&result["done"], "name"), ["b"]);
    assert_eq!(column(&office.get("forwards").await["items"], "to"), ["ben@example.test"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn securing_deactivates_a_script_without_activating_unreviewed_rules() {
    let mut office = Office::start().await;
    office.set_rules(json!({"rules": [{"actions": [{"do": "forward", "with": OUTSIDE}]}]})).await;
    let context = office.node.context.clone();
    let documents = MailboxDocuments::new(&context.directory, &context.stores, office.anna);
    let rules = posthouse_filter::rules::user_scripts(documents).await.unwrap().remove(0);
    let custom = StoredScript {
        name: "Custom".into(),
        text: "redirect \"x@y.example\";".into(),
        active: true,
    };
    let scripts = [StoredScript { active: false, ..rules }, custom];
    office.put_in_mailbox(Change::All(scripts.map(|one| one.put(office.anna.0)).into())).await;
    let result = office.post("users/anna/secure", json!({}), 200).await;
    assert_eq!(column(&result["done"], "kind"), ["sieve_script"]);
    assert_eq!(office.get("forwards").await["total"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn procedures_refuse_the_caller_higher_rights_and_other_domains() {
    let office = Office::start().await;
    let node = &office.node;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    node.user("far", Rights::None, node.domain("other.test").await).await;
    let mut clerk = node.login("clerk").await;
    for procedure in ["secure", "offboard"] {
        for (user, status) in [("clerk", 403), ("admin", 403), ("far@other.test", 404)] {
            send(&mut clerk, "POST", &format!("users/{user}/{procedure}"), json!({}), status).await;
        }
    }
    send(&mut clerk, "GET", "users/admin/access-review", Value::Null, 403).await;
    let body = json!({"shared_with": ["far@other.test"]});
    send(&mut clerk, "POST", "users/anna/offboard", body, 422).await;
    assert!(office.can_sign_in(PASSWORD).await);
}

fn meeting(uid: &str, organizer: &str, attendee: &str, year: u32, rule: &str) -> String {
    format!(
        "BEGIN:VEVENT\r\nUID:{uid}\r\nDTSTAMP:20200101T000000Z\r\nDTSTART:{year}0105T100000Z\r\n\
         DURATION:PT1H\r\n{rule}SUMMARY:{uid}\r\nORGANIZER:mailto:{organizer}@example.test\r\n\
         ATTENDEE:mailto:{attendee}@example.test\r\nEND:VEVENT\r\n"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offboarding_cancels_only_the_future_meetings_that_the_user_organises() {
    let mut office = Office::start().await;
    let mut anna = office.node.login("anna").await;
    let calendar = own(&mut anna, "calendar").await;
    let events = [
        meeting("future", "anna", "ben", 2060, ""),
        meeting("endless", "anna", "ben", 2020, "RRULE:FREQ=WEEKLY\r\n"),
        meeting("past", "anna", "ben", 2020, ""),
        meeting("ended", "anna", "ben", 2020, "RRULE:FREQ=WEEKLY;COUNT=3\r\n"),
        meeting("invited", "ben", "anna", 2060, ""),
    ];
    let file = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:x\r\n{}END:VCALENDAR\r\n",
        events.concat()
    );
    assert_eq!(import(&mut anna, &calendar, &file).await["new"], 5);
    let draft = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//Posthouse//Calendar//EN\r\n{}END:VCALENDAR\r\n",
        meeting("draft", "anna", "ben", 2060, "")
    );
    assert_eq!(import(&mut anna, &calendar, &draft).await["new"], 1);
    assert_eq!(office.entries("secure").await, json!([]));
    assert_eq!(office.entries("offboard").await[0]["count"], 2);

    office.post("users/anna/offboard", json!({}), 200).await;
    let path = format!("/api/v1/{}/export", calendar.replace("session", "users/anna"));
    let export = office.admin.get(&path).await.text();
    let remaining = ["future", "endless", "past", "ended", "invited", "draft"]
        .map(|uid| export.contains(&format!("UID:{uid}")));
    assert_eq!(remaining, [false, true, true, true, true, true]);
    assert!(export.contains("WEEKLY;UNTIL=") && !export.contains("FORMER"), "{export}");
    let store = office.node.context.stores.in_store(GroupId(1));
    let queue = store.spool(SpoolId::base(GroupId(1)), 10, None).await.unwrap();
    let recipients: Vec<_> =
        queue.iter().map(|one| &*one.recipients[0].recipient.address).collect();
    assert_eq!(recipients, ["ben@example.test"; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offboarding_removes_rights_and_converts_the_mailbox() {
    let mut office = Office::start().await;
    office.intrude().await;
    office.post("groups", json!({"name": "sales", "members": [office.anna.0]}), 201).await;
    office.add_room().await;
    office.post("users/ben/delegates", json!({"who": "anna"}), 200).await;
    let change = json!({"rights": "read_only", "expires": 4_000_000_000_000_u64});
    send(&mut office.admin, "PATCH", "users/anna", change, 200).await;
    let token = json!({"name": "Report", "role": "read_only", "owner": office.anna.0});
    send(&mut office.node.command_line(), "POST", "api-tokens", token, 201).await;
    let before = office.get("users/anna/memberships").await;
    assert_eq!(column(&before["groups"], "name"), ["sales"]);
    assert_eq!(before["mailboxes"][0]["acts_for"], true);

    let result = office.post("users/anna/offboard", json!({"shared_with": ["admin"]}), 200).await;
    let kinds = column(&result["done"], "kind");
    assert!(
        kinds.ends_with(&["administrative_rights", "group", "other_mailbox", "other_mailbox"]),
        "{kinds:?}"
    );
    assert!(result["converted"] == true && result["password"].is_null(), "{result}");
    assert_eq!(office.get("users/anna/memberships").await, json!({"groups": [], "mailboxes": []}));
    assert_eq!(office.get("users/anna/devices").await["items"][0]["wipe"]["kind"], "account");
    assert_eq!(office.get("users/anna").await["rights"], "none");
    assert_eq!(office.get("api-tokens").await, json!([]));
    assert_eq!(office.get("users/anna").await["expires"], Value::Null);
    assert_eq!(office.get("users/anna/rules").await["rules"]["rules"][2]["disabled"], false);
    let shared = office.get("shared-mailboxes").await;
    assert_eq!(column(&shared["items"][0]["members"], "mail"), ["admin@example.test"]);
    assert!(!office.can_sign_in(PASSWORD).await);

    office.post("shared-mailboxes/anna/convert", Value::Null, 204).await;
    let user = office.get("users/anna").await;
    assert_eq!((&user["purpose"], &user["enabled"]), (&json!("person"), &json!(false)));
    assert_eq!(office.get("users/anna/folders").await["deputies"], json!([]));
    let change = json!({"enabled": true, "must_change_password": false});
    send(&mut office.admin, "PATCH", "users/anna", change, 200).await;
    assert!(!office.can_sign_in(PASSWORD).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dry_run_validates_the_members_and_changes_nothing() {
    let mut office = Office::start().await;
    for (member, status) in [("nobody", 422), ("anna", 422), ("ben", 200)] {
        let body = json!({"shared_with": [member], "dry_run": true});
        office.post("users/anna/offboard", body, status).await;
    }
    assert!(office.can_sign_in(PASSWORD).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reason_for_disabling_does_not_change_the_kind_of_mailbox() {
    use posthouse_directory::AccountState::{LinkedMailbox, PublicFolders, SharedMailbox};

    let mut office = Office::start().await;
    let directory = office.node.context.directory.clone();
    for kind in [SharedMailbox, LinkedMailbox, PublicFolders] {
        let change = json!({"enabled": false, "because": kind.reason()});
        send(&mut office.admin, "PATCH", "users/anna", change, 200).await;
        let anna = directory.account(office.anna).unwrap();
        assert!(!anna.state.is_in_use() && !anna.is_public(), "{:?}", anna.state);
        send(&mut office.admin, "PATCH", "users/anna", json!({"enabled": true}), 200).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn synchronised_user_stays_disabled_and_gets_no_password() {
    for procedure in ["secure", "offboard"] {
        let mut office = Office::start().await;
        let source = add_source(&office.node).await.0.id;
        let id = sync_leaver(&office.node, source, None).await;
        let directory = office.node.context.directory.clone();
        office.post("users/leaver/app-passwords", json!({"name": "Tablet"}), 201).await;
        office.post("users/leaver/offboard", json!({"shared_with": ["ben"]}), 409).await;

        let result = office.post(&format!("users/leaver/{procedure}"), json!({}), 200).await;
        assert_eq!(column(&result["done"], "kind"), ["app_password"]);
        let outcome = ["password", "disabled", "failed", "unchecked"].map(|field| &result[field]);
        assert_eq!(json!(outcome), json!([null, true, [], []]), "{procedure}");
        let user = office.get("users/leaver").await;
        assert_eq!(json!([user["enabled"], user["has_password"]]), json!([false, false]));
        let state = directory.account(id).unwrap().state.clone();
        assert!(state.is_disabled_locally(&[]), "{state:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_mailbox_is_reported_and_access_still_ends() {
    for (procedure, body) in [("secure", json!({})), ("offboard", json!({"shared_with": ["ben"]}))]
    {
        let mut office = Office::start().await;
        let app_password = office.intrude().await;
        office.node.node.stop_group(GroupId(1)).await.unwrap();

        let result = office.post(&format!("users/anna/{procedure}"), body, 200).await;
        assert_eq!(
            (&result["unchecked"][0], &result["converted"]),
            (&json!("mailbox"), &json!(false))
        );
        let done = column(&result["done"], "kind");
        for kind in
            ["app_password", "passkey", "mobile_device", "delegate", "share", "published_calendar"]
        {
            assert!(done.contains(&kind), "{procedure} {kind}: {result}");
        }
        assert!(!office.can_sign_in(PASSWORD).await && !office.can_sign_in(&app_password).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_user_gets_addresses_groups_and_details_back_unless_it_is_another_person() {
    for (name, query, is_restored) in [
        ("anna", "", true),
        ("anna", "?same_person=false", false),
        ("eva", "", false),
        ("eva", "?same_person=true", true),
    ] {
        let mut office = Office::start().await;
        let id = office.anna.0;
        let change = json!({"name": "anna", "addresses": ["a.berg", "taken"], "person": {"postal_address": "\"A\"\nB"}});
        send(&mut office.admin, "PUT", "users/anna", change, 200).await;
        office.post("groups", json!({"name": "sales", "members": [id]}), 201).await;
        office
            .post("groups", json!({"name": "admins", "members": [id], "rights": "full"}), 201)
            .await;
        office.add_room().await;
        send(&mut office.admin, "DELETE", "users/anna", Value::Null, 204).await;
        office.post("users", json!({"name": "taken"}), 201).await;

        let path = format!("retained-mailboxes/{id}/user{query}");
        let user = office.post(&path, json!({ "name": name }), 201).await;
        let groups = office.get(&format!("users/{id}/memberships")).await["groups"].take();
        let found =
            json!([user["addresses"], user["person"]["postal_address"], column(&groups, "name")]);
        let expected = match is_restored {
            true => json!([["a.berg"], "\"A\"\nB", ["sales"]]),
            false => json!([[], "", []]),
        };
        assert_eq!(found, expected, "{name}{query}");
        assert_eq!(office.get("resources/room").await["managers"], json!([]));
        let omitted = user["not_restored"].to_string();
        assert_eq!(
            omitted.contains("address taken") && omitted.contains("group admins"),
            is_restored
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_user_does_not_send_what_the_deleted_one_had_scheduled() {
    let mut office = Office::start().await;
    let (context, owner) = (office.node.context.clone(), MailboxId(office.anna.0));
    let address = |text: &str| EnvelopeAddress { address: text.into(), parameters: Vec::new() };
    let hold_until = Some(context.env.clock.now().after(std::time::Duration::from_secs(3600)));
    let request = SubmissionRequest {
        options: SubmissionOptions { owner, key: 1, known: vec![], hold_until, note: "{}".into() },
        delegate: None,
        client: std::net::Ipv4Addr::LOCALHOST.into(),
        from: address("anna@example.test"),
        to: vec![address("ben@example.test")],
        message: "From: anna@example.test\r\nSubject: x\r\n\r\nhello\r\n".into(),
        sent_copy_mailbox: None,
    };
    context.mta.submit(request).await.unwrap();
    send(&mut office.admin, "DELETE", "users/anna", Value::Null, 204).await;
    assert_eq!(context.stores.scheduled_messages().await.messages.len(), 1);

    office
        .post(&format!("retained-mailboxes/{}/user", owner.0), json!({"name": "anna"}), 201)
        .await;
    assert!(context.stores.scheduled_messages().await.messages.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_shows_a_lockout_and_a_hold() {
    let mut office = Office::start().await;
    let user = office.get("users/anna").await;
    assert_eq!((&user["locked_until"], &user["on_hold"]), (&Value::Null, &json!(false)));
    let start = office.node.context.env.clock.now().0;
    for guess in 0..10 {
        assert!(!office.can_sign_in(&format!("guess {guess}")).await);
    }
    office
        .post("archive/holds", json!({"address": "anna@example.test", "reason": "Case"}), 201)
        .await;
    let user = office.get("users/anna").await;
    assert!(user["locked_until"].as_u64().unwrap() >= start + 300_000 && user["on_hold"] == true);
    office.post("users/anna/secure", json!({}), 200).await;
    assert!(office.get("users/anna").await["locked_until"].is_null());
}
