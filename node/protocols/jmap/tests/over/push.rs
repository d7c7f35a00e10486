//! Tests of push subscriptions. The push service is a mock, so no test opens a connection.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use axum::http::{Request, Response};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use futures_util::future::BoxFuture;
use posthouse_auth::WebSessionId;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{
    Account, AccountKind, AccountState, Actor, Change, Delegate, DocumentSpace, SettingChange,
    Share, ShareAccess, key,
};
use posthouse_jmap::{RemoteImageClient, codec::format_utc_date};
use ring::{aead, agreement, hmac, signature};
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, mpsc},
    time::timeout,
};

use crate::{
    fixtures::text,
    image_client::MockImageClient,
    other_mailboxes::{Role, account_id, grant},
    support::{TestServer, TestUser},
};

const VAPID: &str = "urn:ietf:params:jmap:webpush-vapid";
/// The mock resolves this host to a private and a public address.
const URL: &str = "https://both.example/device";
const TIMEOUT: Duration = Duration::from_secs(60);

type Posted = (Vec<SocketAddr>, Request<Vec<u8>>);

/// Records all requests, and reports that the subscription `/gone` no longer exists.
pub struct MockPushClient(mpsc::UnboundedSender<Posted>, Mutex<mpsc::UnboundedReceiver<Posted>>);

impl Default for MockPushClient {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self(sender, Mutex::new(receiver))
    }
}

impl posthouse_push::PushClient for MockPushClient {
    fn resolve(&self, host: String) -> BoxFuture<'_, Vec<IpAddr>> {
        Box::pin(async move { MockImageClient.resolve(&host).await })
    }

    fn send(
        &self,
        addresses: Vec<SocketAddr>,
        request: Request<Vec<u8>>,
    ) -> BoxFuture<'_, Result<Response<()>, String>> {
        let status: u16 = if request.uri().path() == "/gone" { 410 } else { 201 };
        assert!(self.0.send((addresses, request)).is_ok());
        Box::pin(async move { Ok(Response::builder().status(status).body(()).unwrap()) })
    }
}

/// The receiving side of RFC 8291.
struct Device {
    seed: [u8; 32],
    auth: [u8; 16],
}

impl Device {
    fn new() -> Self {
        Self { seed: [1; 32], auth: [2; 16] }
    }

    // A private key of ring can be used only once, so the same key is derived for each message.
    #[allow(deprecated)]
    fn private_key(&self) -> agreement::EphemeralPrivateKey {
        let random = ring::test::rand::FixedSliceRandom { bytes: &self.seed };
        agreement::EphemeralPrivateKey::generate(&agreement::ECDH_P256, &random).unwrap()
    }

    fn public_key(&self) -> Vec<u8> {
        self.private_key().compute_public_key().unwrap().as_ref().to_vec()
    }

    fn decrypt(&self, body: &[u8]) -> Value {
        let hkdf = |salt: &[u8], secret: &[u8], info: &[u8]| {
            let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, salt), secret);
            let input = [info, b"\x01".as_slice()].concat();
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_ref()), &input).as_ref().to_vec()
        };
        let (salt, server_key, mut record) = (&body[..16], &body[21..86], body[86..].to_vec());
        let peer = agreement::UnparsedPublicKey::new(&agreement::ECDH_P256, server_key);
        let secret = agreement::agree_ephemeral(self.private_key(), &peer, |s| s.to_vec()).unwrap();
        let info = [b"WebPush: info\0".to_vec(), self.public_key(), server_key.to_vec()].concat();
        let material = hkdf(&self.auth, &secret, &info);
        let key = hkdf(salt, &material, b"Content-Encoding: aes128gcm\0");
        let nonce = hkdf(salt, &material, b"Content-Encoding: nonce\0");
        let key = aead::UnboundKey::new(&aead::AES_128_GCM, &key[..16]).unwrap();
        let nonce = aead::Nonce::try_assume_unique_for_key(&nonce[..12]).unwrap();
        let key = aead::LessSafeKey::new(key);
        let plain = key.open_in_place(nonce, aead::Aad::empty(), &mut record).unwrap();
        serde_json::from_slice(&plain[..plain.len() - 1]).unwrap()
    }

    async fn receive(&self, server: &TestServer) -> Value {
        self.decrypt(next_request(server).await.1.body())
    }
}

async fn next_request(server: &TestServer) -> Posted {
    let mut requests = server.push_client.1.lock().await;
    timeout(TIMEOUT, requests.recv()).await.unwrap().unwrap()
}

async fn enable(server: &TestServer) {
    let setting = SettingChange { name: key::WEB_PUSH.into(), value: Some("true".into()) };
    server.change(Change::Set(setting)).await;
}

/// Calls a method without an `accountId`.
async fn call(user: &TestUser, method: &str, arguments: Value) -> Value {
    user.calls(json!([[format!("PushSubscription/{method}"), arguments, "0"]])).await[0][1].take()
}

/// Returns the created record or the error.
async fn create(user: &TestUser, mut record: Value) -> Value {
    record["deviceClientId"] = json!("device");
    let mut response = call(user, "set", json!({ "create": { "a": record } })).await;
    let list = if response["created"].is_null() { "notCreated" } else { "created" };
    response[list]["a"].take()
}

async fn verify(user: &TestUser, verification: &Value) {
    let id = text(&verification["pushSubscriptionId"]);
    let patch = json!({ "verificationCode": verification["verificationCode"] });
    let response = call(user, "set", json!({ "update": { &id: patch } })).await;
    assert!(response["updated"].get(&id).is_some(), "{response}");
}

async fn wait_until_none_is_stored(server: &TestServer) {
    let mut updates = server.stores.events();
    let space = DocumentSpace::PushSubscription;
    while !server
        .stores
        .in_store(posthouse_testkit::STORE)
        .documents(space.key())
        .await
        .unwrap()
        .is_empty()
    {
        timeout(TIMEOUT, updates.recv()).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn subscriptions_are_validated_limited_and_private() {
    let server = TestServer::new().await;
    let mut anna = server.anna.clone();
    let refusal = create(&anna, json!({ "url": URL })).await;
    assert!(text(&refusal["description"]).contains(key::WEB_PUSH), "{refusal}");
    assert!(anna.get("/jmap/session").await.json()["capabilities"][VAPID].is_null());

    enable(&server).await;
    for (property, value) in [
        ("url", json!("http://both.example/device")),
        ("url", json!("https://both.example:8443/device")),
        ("url", json!("https://anna@both.example/device")),
        ("url", json!("https://[::1]/device")),
        ("keys", json!({ "p256dh": "AAAA", "auth": "AAAA" })),
        ("includeDetails", json!(true)),
        ("expires", json!("2020-01-01T00:00:00Z")),
        ("timeZone", json!("Nowhere")),
        ("verificationCode", json!("guess")),
    ] {
        let mut record = json!({ "url": URL });
        record[property] = value;
        assert_eq!(create(&anna, record).await["properties"], json!([property]));
    }

    let created = create(&anna, json!({ "url": URL, "expires": "2999-01-01T00:00:00Z" })).await;
    let (id, expires) = (text(&created["id"]), text(&created["expires"]));
    assert!(expires.as_str() < "2999", "{expires}");
    let record = json!({
        "id": id, "deviceClientId": "device", "verificationCode": null, "expires": expires, "types": null,
    });
    assert_eq!(call(&anna, "get", json!({})).await, json!({ "list": [record], "notFound": [] }));
    assert_eq!(call(&anna, "get", json!({ "properties": ["url"] })).await["type"], "forbidden");
    for patch in [json!({ "verificationCode": "guess" }), json!({ "url": URL })] {
        let response = call(&anna, "set", json!({ "update": { &id: patch } })).await;
        assert_eq!(response["notUpdated"][&id]["type"], "invalidProperties");
    }
    let destroy = json!({ "destroy": [id] });
    assert_eq!(call(&server.ben, "set", destroy.clone()).await["destroyed"], Value::Null);

    let session = WebSessionId::from_token(&BASE64.encode([1_u8; 32])).unwrap();
    anna.session = Some(session);
    for _ in 1..16 {
        assert!(create(&anna, json!({ "url": URL })).await["id"].is_string());
    }
    assert_eq!(create(&anna, json!({ "url": URL })).await["type"], "overQuota");
    posthouse_push::remove_session_subscriptions(
        &server.directory,
        &server.stores,
        anna.id,
        session,
    )
    .await;
    assert_eq!(call(&anna, "get", json!({})).await["list"].as_array().unwrap().len(), 1);
    assert_eq!(call(&anna, "set", destroy).await["destroyed"], json!([id]));
}

#[tokio::test]
async fn state_changes_are_pushed_until_the_login_or_the_endpoint_ends() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    enable(&server).await;
    tokio::spawn(posthouse_jmap::run_push(server.context.clone()));
    create(anna, json!({ "url": URL, "types": ["Email"] })).await;
    let (addresses, request) = next_request(&server).await;
    assert_eq!(addresses, ["192.0.2.1:443".parse::<SocketAddr>().unwrap()]);

    let session = anna.get("/jmap/session").await.json();
    let public_key = text(&session["capabilities"][VAPID]["applicationServerKey"]);
    let token = request.headers()["authorization"].to_str().unwrap().strip_prefix("vapid t=");
    let token = token.unwrap().strip_suffix(format!(", k={public_key}").as_str()).unwrap();
    let (signed, proof) = token.rsplit_once('.').unwrap();
    let decode = |part: &str| BASE64.decode(part).unwrap();
    signature::UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, decode(&public_key))
        .verify(signed.as_bytes(), &decode(proof))
        .unwrap();
    let claims: Value = serde_json::from_slice(&decode(signed.split_once('.').unwrap().1)).unwrap();
    assert_eq!(claims["aud"], "https://both.example");
    assert_eq!(claims["sub"], "mailto:postmaster@example.test");

    verify(anna, &serde_json::from_slice(request.body()).unwrap()).await;
    server.deliver_to_anna("Subject: One\r\n\r\nText").await;
    let (_, second) = next_request(&server).await;
    assert_eq!(second.headers()["authorization"], request.headers()["authorization"]);
    let change: Value = serde_json::from_slice(second.body()).unwrap();
    let state = anna.call("Email/get", json!({ "ids": [] })).await["state"].take();
    let changed = json!({ anna.account_id(): { "Email": state } });
    assert_eq!(change, json!({ "@type": "StateChange", "changed": changed }));

    server.auth.sign_out(Actor::Account(anna.id), anna.id).await.unwrap();
    server.append_message(anna.id, "INBOX", "Subject: Two\r\n\r\nText").await;
    create(&server.ben, json!({ "url": "https://both.example/gone" })).await;
    assert_eq!(next_request(&server).await.1.uri().path(), "/gone");
    wait_until_none_is_stored(&server).await;
    assert!(server.push_client.1.lock().await.is_empty());
}

#[tokio::test]
async fn new_inbox_mail_and_due_reminders_are_pushed_with_encrypted_details() {
    let server = TestServer::new().await;
    let (anna, device) = (&server.anna, Device::new());
    enable(&server).await;
    tokio::spawn(posthouse_jmap::run_push(server.context.clone()));
    let old = server.deliver_to_anna("Subject: Old\r\n\r\nText").await;
    let keys =
        json!({ "p256dh": BASE64.encode(device.public_key()), "auth": BASE64.encode(device.auth) });
    let types = json!(["NewEmail", "CalendarAlert"]);
    create(anna, json!({ "url": URL, "keys": keys, "types": types, "includeDetails": true })).await;
    verify(anna, &device.receive(&server).await).await;

    server.append_message(anna.id, "Junk", "Subject: Spam\r\n\r\nText").await;
    for role in ["trash", "inbox"] {
        let folder = anna.folder_with_role(role).await;
        let patch = json!({ "mailboxIds": { folder: true } });
        anna.call("Email/set", json!({ "update": { &old: patch } })).await;
    }
    let message = "From: =?utf-8?Q?J=C3=B6rg?= <j@far.example>\r\nSubject: Offer\r\n\r\nText";
    let id = server.deliver_to_anna(message).await;
    let emails = json!([{ "id": id, "sender": "Jörg", "subject": "Offer" }]);
    assert_eq!(
        device.receive(&server).await,
        json!({ "@type": "NewEmail", "accountId": anna.account_id(), "count": 1, "emails": emails })
    );

    // The second event is created only after the first reminder, which must not be sent again.
    let calendar = text(&anna.call("Calendar/get", json!({})).await["list"][0]["id"]);
    for (title, delay) in [("Due", 0), ("Soon", 2)] {
        let trigger = Environment::real().clock.now().seconds() as i64 + delay;
        let start = format_utc_date(trigger + 900);
        let event = json!({
            "calendarIds": { &calendar: true }, "title": title, "timeZone": "Etc/UTC",
            "start": start.trim_end_matches('Z'), "alerts": { "a": { "trigger": { "offset": "-PT15M" } } },
        });
        let response = anna.call("CalendarEvent/set", json!({ "create": { "a": event } })).await;
        let alert = device.receive(&server).await;
        assert!(Environment::real().clock.now().seconds() as i64 >= trigger);
        assert_eq!(alert["@type"], "CalendarAlert");
        assert_eq!(alert["calendarEventId"], response["created"]["a"]["id"]);
        assert_eq!(alert["details"]["title"], title);
        assert_eq!(alert["details"]["utcStart"], start);
    }
}

#[tokio::test]
async fn subscription_ends_when_its_user_is_disabled_expired_or_removed() {
    let departures: [fn(Account) -> Change; 3] = [
        |account| Change::SetState {
            account: account.id,
            state: AccountState::Disabled("left".into()),
        },
        |mut account| {
            let AccountKind::User(user) = &mut account.kind else { panic!("not a user") };
            user.expires = Some(Timestamp(1_000));
            Change::PutAccount(Box::new(account))
        },
        |account| Change::RemoveAccount(account.id),
    ];
    for departure in departures {
        let server = TestServer::new().await;
        let anna = &server.anna;
        let mailbox = server.mailbox("anna");
        enable(&server).await;
        tokio::spawn(posthouse_jmap::run_push(server.context.clone()));
        create(anna, json!({ "url": URL, "types": ["Email"] })).await;
        let (_, request) = next_request(&server).await;
        verify(anna, &serde_json::from_slice(request.body()).unwrap()).await;
        server.deliver(mailbox, b"Subject: One\r\n\r\nText").await;
        let change: Value = serde_json::from_slice(next_request(&server).await.1.body()).unwrap();
        assert_eq!(change["@type"], "StateChange");

        let account = Account::clone(&server.directory.account(anna.id).unwrap());
        // The delivery looks up the address now, and takes place when it is awaited.
        let delivery = server.deliver(mailbox, b"Subject: Two\r\n\r\nText");
        server.change(departure(account)).await;
        delivery.await;
        wait_until_none_is_stored(&server).await;
        assert!(server.push_client.1.lock().await.is_empty());
    }
}

#[tokio::test]
async fn new_mail_of_a_chosen_mailbox_is_pushed_while_the_access_lasts() {
    let server = TestServer::new().await;
    let (ben, device) = (&server.ben, Device::new());
    enable(&server).await;
    tokio::spawn(posthouse_jmap::run_push(server.context.clone()));
    let keys =
        json!({ "p256dh": BASE64.encode(device.public_key()), "auth": BASE64.encode(device.auth) });
    let mut record =
        json!({ "url": URL, "keys": keys, "types": ["NewEmail"], "includeDetails": true });
    record["mailAccountIds"] = json!([server.anna.account_id()]);
    assert_eq!(create(ben, record.clone()).await["properties"], json!(["mailAccountIds"]));

    let anna = grant(&server, Role::Delegate(ShareAccess::Read)).await;
    let info = grant(&server, Role::Member).await;
    let id = text(&create(ben, record).await["id"]);
    verify(ben, &device.receive(&server).await).await;
    let deliver = async |owner, subject: &str| {
        server.append_message(owner, "INBOX", &format!("Subject: {subject}\r\n\r\nx")).await;
    };
    let next = async || {
        let message = device.receive(&server).await;
        assert_eq!(message["count"], 1, "{message}");
        json!([message["accountId"], message["accountName"], message["emails"][0]["subject"]])
    };
    // The second message is found only after the watcher has read all mailboxes for the first.
    let assert_only_own_mail_is_pushed = async || {
        for subject in ["First", "Second"] {
            deliver(ben.id, subject).await;
            assert_eq!(next().await, json!([ben.account_id(), null, subject]));
        }
    };
    deliver(info, "Not chosen").await;
    deliver(anna, "Secret\r\nSensitivity: Private").await;
    deliver(anna, "Offer").await;
    assert_eq!(next().await, json!([account_id(anna), "ANNA", "Offer"]));
    assert_only_own_mail_is_pushed().await;

    server.change(Share::set(anna, Share::ALL, ben.id, None)).await;
    let patch = json!({ "mailAccountIds": [account_id(anna), account_id(info)] });
    let response = call(ben, "set", json!({ "update": { &id: patch } })).await;
    assert!(response["updated"].get(&id).is_some(), "{response}");
    deliver(anna, "Withdrawn").await;
    assert_only_own_mail_is_pushed().await;
    deliver(info, "Order").await;
    assert_eq!(next().await, json!([account_id(info), "INFO", "Order"]));

    server.change(Delegate { owner: info, delegate: ben.id }.set(false)).await;
    deliver(info, "Removed").await;
    assert_only_own_mail_is_pushed().await;
}
