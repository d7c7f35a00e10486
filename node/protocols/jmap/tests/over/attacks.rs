//! Tests of attacks by authenticated users, unauthenticated clients and external senders
//! (docs/attacks.md).

use axum::body::{Body, Bytes};
use posthouse_directory::{Appearance, ShareAccess, UserPermissions, key};
use posthouse_mime::{Header, MessageStructure};
use serde_json::{Value, json};

use crate::{
    fixtures::{COMPLEX_MESSAGE, text},
    image_client::GIF,
    support::TestServer,
};

#[tokio::test]
async fn a8_client_input_cannot_inject_header_fields() {
    let server = TestServer::new().await;
    let (anna, drafts) = (&server.anna, server.anna.folder_with_role("drafts").await);
    let blob = anna.upload_blob("x").await;
    let (mut written, mut refused) = (0, 0);
    for bad in [
        "a\r\nEvil: 1",
        "a\nEvil: 1",
        "a\rEvil: 1",
        "a\0",
        "a\r\n\r\nEvil: 1",
        "=?utf-8?Q?a=0D=0AEvil:_1?=",
        "ä\r\n \r\nEvil: 1",
    ] {
        let mut emails = vec![
            json!({ "subject": bad }),
            json!({ "to": [{ "name": bad, "email": "a@b.example" }] }),
            json!({ "to": [{ "email": format!("{bad}@b.example") }] }),
            json!({ "to": [{ "email": format!("a@{bad}") }] }),
            json!({ "header:To:asGroupedAddresses": [{ "name": bad, "addresses": [] }] }),
            json!({ "messageId": [bad] }),
            json!({ "sentAt": bad }),
            json!({ "header:X-A": bad }),
            json!({ "header:X-A:asURLs": [bad] }),
            json!({ format!("header:{bad}"): "x" }),
            json!({ "attachments": [{ "blobId": blob, "language": [bad] }] }),
        ];
        let part_properties =
            ["name", "type", "charset", "disposition", "cid", "location", "header:X-A"];
        emails.extend(
            part_properties.map(|name| json!({ "attachments": [{ "blobId": blob, name: bad }] })),
        );
        emails.iter_mut().for_each(|email| email["mailboxIds"] = json!({ &drafts: true }));
        let create: serde_json::Map<_, _> =
            emails.into_iter().enumerate().map(|(n, email)| (n.to_string(), email)).collect();
        let response = anna.call("Email/set", json!({ "create": create })).await;
        refused += response["notCreated"].as_object().unwrap().len();
        for created in response["created"].as_object().unwrap().values() {
            let raw = anna.download_blob(&created["blobId"]).await;
            let is_clean =
                |line: &str| !line.starts_with("Evil") && !line.contains(['\r', '\n', '\0']);
            assert!(raw.split("\r\n").all(is_clean), "{raw:?}");
            assert_eq!(Header::parse(raw.as_bytes()).all("Content-Type").count(), 1, "{raw:?}");
            assert!(
                MessageStructure::parse(raw.as_bytes())
                    .envelope
                    .to
                    .iter()
                    .filter(|to| to.host.is_some())
                    .count()
                    <= 1
            );
            written += 1;
        }
    }
    assert!(written >= 28 && refused >= 80, "{written} {refused}");
}

#[tokio::test]
async fn a16_oversized_requests_stop_at_advertised_limits() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let many: Vec<_> = (1..=501).map(|n| format!("e{n}")).collect();
    let deep = (0..50).fold(
        json!({}),
        |within, _| json!({ "operator": "AND", "conditions": [within, {}, {}, {}, {}] }),
    );
    let large =
        server.deliver_to_anna(&format!("X-Large: {}\r\n\r\nx", "x".repeat(1_500_000))).await;
    let fields: Vec<_> = (0..200).map(|n| format!("header:X-{n}")).collect();
    let any_of = |one: fn(u8) -> Value| json!({ "filter": { "operator": "OR", "conditions": (0..5).map(one).collect::<Value>() } });
    for (name, arguments, kind) in [
        ("Email/get", json!({ "ids": many }), "requestTooLarge"),
        ("Email/set", json!({ "destroy": many }), "requestTooLarge"),
        ("Email/parse", json!({ "blobIds": many }), "requestTooLarge"),
        ("SearchSnippet/get", json!({ "emailIds": many }), "requestTooLarge"),
        ("Email/get", json!({ "ids": [large], "properties": fields }), "requestTooLarge"),
        ("Email/query", json!({ "filter": deep }), "unsupportedFilter"),
        (
            "Email/query",
            any_of(|n| json!({ "someInThreadHaveKeyword": format!("k{n}") })),
            "requestTooLarge",
        ),
        ("Email/query", any_of(|n| json!({ "header": [format!("X-{n}")] })), "requestTooLarge"),
        ("Mailbox/query", json!({ "filter": deep }), "unsupportedFilter"),
        ("Email/queryChanges", json!({ "sinceQueryState": "99999999" }), "cannotCalculateChanges"),
        ("Email/changes", json!({ "sinceState": "99999999" }), "cannotCalculateChanges"),
        (
            "Thread/changes",
            json!({ "sinceState": "18446744073709551615_0" }),
            "cannotCalculateChanges",
        ),
    ] {
        assert_eq!(anna.call(name, arguments).await["type"], kind, "{name}");
    }
    let parts = json!({ "subParts": vec![json!({ "partId": "a" }); 900] });
    let email = json!({
        "mailboxIds": { anna.folder_with_role("drafts").await: true },
        "bodyStructure": parts, "bodyValues": { "a": { "value": "x".repeat(1_000_000) } },
    });
    assert_eq!(
        anna.call("Email/set", json!({ "create": { "a": email } })).await["notCreated"]["a"]["type"],
        "tooLarge"
    );

    // One blob is referenced many times. The size error precedes the error for the missing blob,
    // which shows that it occurs before anything is written.
    let mut files = vec![json!({ "blobId": anna.upload_blob(vec![0; 1_000_000]).await }); 900];
    files.push(json!({ "blobId": "m999" }));
    let email = json!({ "mailboxIds": { anna.folder_with_role("drafts").await: true }, "attachments": files });
    let response = anna.call("Email/set", json!({ "create": { "a": email } })).await;
    assert_eq!(response["notCreated"]["a"]["type"], "tooLarge");

    // Each response is four times the size of the previous one.
    let mut calls = vec![json!(["Core/echo", { "a": "x".repeat(100_000) }, "0"])];
    calls.extend((1..32).map(|n| {
        let last = json!({ "resultOf": (n - 1).to_string(), "name": "Core/echo", "path": "" });
        json!(["Core/echo", { "#a": last, "#b": last, "#c": last, "#d": last }, n.to_string()])
    }));
    assert_eq!(anna.calls(calls.into()).await[31][0], "error");

    let max = server.directory.integer(key::MESSAGE_SIZE_LIMIT);
    let announced = anna
        .send("POST", "/jmap/upload/me", &[("content-length", &(max + 1).to_string())], "")
        .await;
    let endless =
        futures_util::stream::repeat(Ok::<_, std::convert::Infallible>(Bytes::from(vec![
            0;
            1 << 20
        ])));
    for response in
        [announced, anna.send("POST", "/jmap/upload/me", &[], Body::from_stream(endless)).await]
    {
        assert_eq!(
            (response.status, response.json()["limit"].take()),
            (413, json!("maxSizeUpload"))
        );
    }
}

/// Ben tries every method and route with all of Anna's ids, both in her account and in his own.
#[tokio::test]
async fn a30_another_users_ids_grant_no_access() {
    let server = TestServer::new().await;
    let (anna, ben) = (&server.anna, &server.ben);
    let email = server.deliver_to_anna("Subject: SECRET\r\nContent-Type: text/html\r\n\r\nSECRET <img src=https://pictures.example/a>").await;
    let first = async |name: &str| text(&anna.call(name, json!({})).await["list"][0]["id"]);
    let (inbox, calendar, book) = (
        anna.folder_with_role("inbox").await,
        first("Calendar/get").await,
        first("AddressBook/get").await,
    );
    let upload = anna.upload_blob("Subject: SECRET\r\n\r\nx").await;
    let whole = anna.get_email(&email, &["blobId", "threadId"]).await;
    let blobs = [text(&whole["blobId"]), text(&whole["blobId"]) + "-1", upload];
    let mut ids = [
        &blobs[..],
        &[email.clone(), text(&whole["threadId"]), inbox.clone(), calendar.clone(), book.clone()],
    ]
    .concat();
    for (name, record) in [
        ("Mailbox/set", json!({ "name": "SECRET" })),
        (
            "CalendarEvent/set",
            json!({ "calendarIds": { &calendar: true }, "title": "SECRET", "start": "2026-11-03T10:00:00" }),
        ),
        (
            "ContactCard/set",
            json!({ "addressBookIds": { &book: true }, "name": { "full": "SECRET" } }),
        ),
    ] {
        ids.push(text(
            &anna.call(name, json!({ "create": { "a": record } })).await["created"]["a"]["id"],
        ));
    }
    let view = anna.get(&format!("/jmap/view/me/{email}?remote=1")).await.text;
    let token = image_sources(&view)[0].rsplit('/').next().unwrap().to_owned();
    let methods = posthouse_jmap::method_names();
    let all_of_annas = async || {
        let mut all = Vec::new();
        for name in methods.iter().filter(|name| name.ends_with("/get")) {
            all.push(anna.call(name, json!({})).await["list"].take());
        }
        all
    };
    let (own, patch) =
        (json!({ ben.folder_with_role("inbox").await: true }), json!({ "name": "x" }));
    let each = |make: &dyn Fn(&str) -> Value| {
        ids.iter().map(|id| (id.clone(), make(id))).collect::<serde_json::Map<_, _>>()
    };
    let creations = [
        each(&|id| json!({ "id": id, "mailboxIds": own })),
        each(&|id| json!({ "attachments": [{ "blobId": id }], "mailboxIds": own })),
        each(&|id| json!({ "mailboxIds": { id: true } })),
        each(&|id| json!({ "name": "x", "parentId": id })),
        each(&|id| json!({ "emailId": id, "identityId": id })),
        each(&|id| json!({ "calendarIds": { id: true }, "start": "2026-11-03T10:00:00" })),
        each(&|id| json!({ "addressBookIds": { id: true } })),
    ];
    let routes: Vec<_> = ben.routes().into_iter().filter(|route| route.contains('{')).collect();
    assert!(methods.len() > 40 && routes.len() >= 4, "{methods:?} {routes:?}");

    for is_any_shared in [false, true] {
        if is_any_shared {
            server
                .share_folder(&anna.folder_with_role("junk").await, Some(ShareAccess::Read))
                .await;
        }
        let before = all_of_annas().await;
        for (account, name) in [anna.account_id(), ben.account_id()]
            .iter()
            .flat_map(|account| methods.iter().map(move |name| (account, name)))
        {
            let writes = name.ends_with("/set") || name.ends_with("/copy");
            for create in creations.iter().take(if writes { usize::MAX } else { 1 }) {
                let arguments = json!({
                    "accountId": account, "fromAccountId": anna.account_id(), "ids": ids, "id": ids[0], "blobIds": ids, "blobId": blobs[0],
                    "emailIds": ids, "sinceState": "0", "create": create, "update": each(&|_| patch.clone()), "destroy": ids,
                    "emails": each(&|id| json!({ "blobId": id, "mailboxIds": own })), "onDestroyRemoveEmails": true,
                    "onSuccessDestroyOriginal": true, "fetchAllBodyValues": true,
                });
                let response = ben.call(name, arguments).await;
                assert!(!response.to_string().contains("SECRET"), "{name}: {response}");
                if *account == anna.account_id() && !is_any_shared {
                    assert_eq!(response["type"], "accountNotFound", "{name}");
                }
                let lists = ["created", "updated", "destroyed", "copied", "parsed", "list", "ids"];
                let is_empty = |list: &Value| list.as_array().map_or(list.is_null(), Vec::is_empty);
                let is_mail = ["Email/", "Thread/", "Blob/", "SearchSnippet/"]
                    .iter()
                    .any(|start| name.starts_with(start));
                assert!(
                    !is_mail || lists.iter().all(|list| is_empty(&response[list])),
                    "{name}: {response}"
                );
            }
        }
        for route in &routes {
            for (account, id) in [anna.account_id(), ben.account_id()]
                .iter()
                .flat_map(|account| ids.iter().map(move |id| (account, id)))
            {
                for id in
                    [id.clone(), format!("..%2F{}%2F{id}", anna.account_id()), format!("{id}%00")]
                {
                    let step = |step: &'_ str| match step {
                        "{account}" => account.clone(),
                        "{mark}" => token.clone(),
                        _ if step.starts_with('{') => id.clone(),
                        _ => step.to_owned(),
                    };
                    let path = route.split('/').map(step).collect::<Vec<_>>().join("/");
                    let (response, unknown) =
                        (ben.get(&path).await, server.anonymous.get(&path).await);
                    assert!(
                        matches!((response.status, unknown.status), (404, 401) | (405, 405)),
                        "{path}: {response:?}"
                    );
                }
            }
        }
        assert_eq!(all_of_annas().await, before);
    }
}

fn image_sources(html: &str) -> Vec<&str> {
    html.split(" src=\"").skip(1).map(|rest| rest.split('"').next().unwrap()).collect()
}

#[tokio::test]
async fn a31_message_view_has_no_scripts_and_its_own_csp() {
    let server = TestServer::new().await;
    let hostile = COMPLEX_MESSAGE
        .replace("<p>Walnuts", "<script>alert(1)</script><p onclick=alert(1)>Walnuts")
        .replace("<b>", "</title><script>");
    let id = server
        .deliver_to_anna(
            &hostile.replace("Pl%C3%A4ne", "%3Cscript%3E").replace("Ben B.", "<script>"),
        )
        .await;
    for query in ["", "?print=1"] {
        let view = server.anna.get(&format!("/jmap/view/me/{id}{query}")).await;
        let policy = view.header("content-security-policy");
        assert!(
            policy.starts_with("sandbox ")
                && policy.contains("default-src 'none'")
                && !policy.contains("script"),
            "{policy}"
        );
        assert_eq!(
            (view.header("x-frame-options"), view.header("content-type")),
            ("SAMEORIGIN", "text/html; charset=utf-8")
        );
        assert!(
            view.text.contains("Walnuts")
                && ["<script", "alert", "pictures.example"]
                    .iter()
                    .all(|word| !view.text.contains(word)),
            "{}",
            view.text
        );
        let [image] = image_sources(&view.text)[..] else { panic!("{}", view.text) };
        assert_eq!(server.anna.get(image).await.text, "GIF89a");
    }
}

#[tokio::test]
async fn a33_only_genuine_images_and_pdfs_are_served_inline() {
    let server = TestServer::new().await;
    let page = "<svg xmlns='http://www.w3.org/2000/svg'><script>alert(1)</script></svg>";
    for (bytes, kind, more, disposition) in [
        (page, "text/html", "", "attachment"),
        (page, "image/svg+xml", "", "attachment"),
        (page, "application/xml", "", "attachment"),
        (page, "image/png", "", "attachment"),
        (page, "application/pdf", "", "attachment"),
        ("GIF89a<script>", "text/html", "", "attachment"),
        ("GIF89a", "image/gif", "", "inline"),
        ("%PDF-1.7", "application/pdf", "", "inline"),
        ("%PDF-1.7", "application/pdf", "&save=1", "attachment"),
    ] {
        let path = format!(
            "/jmap/download/me/{}/%C3%A4%22%0D%0A%E2%80%AE.x?type={kind}{more}",
            server.anna.upload_blob(bytes).await
        );
        let response = server.anna.get(&path).await;
        assert_eq!(
            (
                &*response.text,
                response.header("content-type"),
                response.header("x-content-type-options")
            ),
            (bytes, kind, "nosniff")
        );
        assert_eq!(
            response.header("content-disposition"),
            format!("{disposition}; filename=\"_____.x\"; filename*=UTF-8''%C3%A4____.x")
        );
        assert_eq!(
            response.header("content-security-policy").starts_with("sandbox;"),
            (disposition, kind) != ("inline", "application/pdf")
        );
        for destination in ["script", "serviceworker", "style"] {
            assert_eq!(
                server.anna.send("GET", &path, &[("sec-fetch-dest", destination)], "").await.status,
                404
            );
        }
    }
}

#[tokio::test]
async fn a34_remote_images_are_fetched_from_public_hosts_only() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let good = [
        "https://pictures.example/a",
        "https://both.example/a",
        "http://pictures.example/to?https://192.0.2.1/a",
    ];
    let blocked = [
        "http://127.0.0.1/",
        "http://2130706433/a",
        "http://0x7f.1/b",
        "http://[::1]/",
        "http://[::ffff:10.0.0.1]/",
        "http://169.254.0.1/",
        "http://inside.example/",
        "http://us.example/",
        "http://192.0.2.25/",
        "http://pictures.example:25/",
        "http://u:p@pictures.example/",
        "http://unknown.example/",
        "http://pictures.example/circle",
        "http://pictures.example/drawing",
        "http://pictures.example/missing",
    ];
    let redirected =
        blocked.iter().chain(&["file:///a"]).map(|url| format!("http://pictures.example/to?{url}"));
    let all: Vec<_> =
        good.iter().chain(&blocked).map(|url| (*url).to_owned()).chain(redirected).collect();
    let html: String = all.iter().map(|url| format!("<img src='{url}'>\r\n")).collect();
    let id = server.deliver_to_anna(&format!("Content-Type: text/html\r\n\r\n{html}")).await;
    assert!(image_sources(&anna.get(&format!("/jmap/view/me/{id}")).await.text).is_empty());
    let view = anna.get(&format!("/jmap/view/me/{id}?remote=1")).await.text;
    let paths = image_sources(&view);
    assert_eq!(paths.len(), all.len());
    let unreferenced = anna.get(&format!("{}0", paths[0])).await;
    assert_eq!(unreferenced.status, 404);
    for (url, path) in all.iter().zip(&paths) {
        let expected = if good.contains(&&**url) {
            format!("{GIF} from 192.0.2.1:443")
        } else {
            unreferenced.text.clone()
        };
        assert_eq!(anna.get(path).await.text, expected, "{url}");
    }

    let allow = UserPermissions { remote_pictures: Some(false), ..UserPermissions::default() };
    server.change(Appearance { allow, ..Appearance::default() }.set(Some(server.domain))).await;
    assert_eq!(anna.get(paths[0]).await.status, 404);
    assert!(
        image_sources(&anna.get(&format!("/jmap/view/me/{id}?remote=1")).await.text).is_empty()
    );
    assert_eq!(anna.get_email(&id, &["remotePictures"]).await["remotePictures"], "forbidden");
}
