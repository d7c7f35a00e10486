//! Tests login and logout over HTTP, user imports and the security headers of every response.

use axum::{
    body::Body,
    http::{Request, StatusCode, Version},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::TlsSessionInfo;
use posthouse_directory::{Change, Rights, SettingChange, key};
use posthouse_http::Peer;
use serde_json::{Value, json};
use tower::ServiceExt;

use crate::support::{PASSWORD, TestNode};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_user_and_wrong_password_get_the_same_response() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut responses = Vec::new();
    for (name, password) in [("admin", "wrong"), ("nobody", "wrong"), ("admin", "x")] {
        let mut client = node.client();
        let body = json!({"name": name, "password": password});
        let response = client.send("POST", "/api/v1/session", Some(body)).await;
        assert!(client.cookie.is_none());
        responses.push((response.status, response.text()));
    }
    assert_eq!(responses[0].0, StatusCode::UNAUTHORIZED);
    assert!(responses.iter().all(|response| *response == responses[0]), "{responses:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn login_creates_a_new_session_and_ends_the_previous_one() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut client = node.client();
    client.cookie = Some("__Host-posthouse=chosen-by-somebody-else".to_owned());
    let body = json!({"name": "admin", "password": PASSWORD});
    let response = client.send("POST", "/api/v1/session", Some(body.clone())).await;
    let cookie = response.header("set-cookie").to_owned();
    for part in ["__Host-posthouse=", "; Path=/", "; Secure", "; HttpOnly", "; SameSite=Strict"] {
        assert!(cookie.contains(part), "{cookie}");
    }
    assert!(!cookie.contains("chosen-by-somebody-else"));
    let mut first = client.clone();
    client.send("POST", "/api/v1/session", Some(body)).await;
    assert_eq!(first.get("/api/v1/session").await.status, StatusCode::UNAUTHORIZED);
    let mut copy = client.clone();
    assert_eq!(client.send("DELETE", "/api/v1/session", None).await.status, StatusCode::NO_CONTENT);
    assert_eq!(copy.get("/api/v1/session").await.status, StatusCode::UNAUTHORIZED);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn required_password_change_happens_at_login() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let user = json!({"name": "anna", "password": PASSWORD, "must_change_password": true});
    let anna = admin.send("POST", "/api/v1/users", Some(user)).await.json();
    assert_eq!(anna["must_change_password"], true, "{anna}");
    let path = format!("/api/v1/users/{}", anna["id"].as_str().unwrap());

    let mut client = node.client();
    for (password, new, status, code) in [
        ("wrong", "", 401, "sign_on_failed"),
        (PASSWORD, "", 401, "password_expired"),
        ("wrong", "another pass 99", 401, "sign_on_failed"),
        (PASSWORD, "short", 422, "invalid"),
        (PASSWORD, PASSWORD, 422, "invalid"),
    ] {
        let body = json!({"name": "anna", "password": password, "new_password": new});
        let response = client.send("POST", "/api/v1/session", Some(body)).await;
        assert_eq!(response.status, status, "{password} {new}: {}", response.text());
        assert_eq!(response.json()["code"], code, "{password} {new}");
        assert!(client.cookie.is_none(), "there is no session before");
    }
    let body = json!({"name": "anna", "password": PASSWORD, "new_password": "another pass 99"});
    let response = client.send("POST", "/api/v1/session", Some(body)).await;
    assert_eq!(response.status, StatusCode::OK, "{}", response.text());
    assert_eq!(response.json()["can_change_password"], true);
    let own = client.get("/api/v1/session/password").await.json();
    assert_eq!((&own["can_change"], &own["in_directory"]), (&json!(true), &json!(false)), "{own}");
    assert!(own["changed"].as_u64().is_some(), "{own}");
    assert_eq!(admin.get(&path).await.json()["must_change_password"], false);

    // An administrator can require a password change, or set a password that is valid only for the
    // first login.
    let ask = format!("{path}/must-change-password");
    let asked = admin.send("PUT", &ask, Some(json!({"must_change": true}))).await;
    assert_eq!(asked.status, StatusCode::NO_CONTENT);
    assert_eq!(admin.get(&path).await.json()["must_change_password"], true);
    let body = json!({"password": "from the office", "must_change": true});
    let set = admin.send("PUT", &format!("{path}/password"), Some(body)).await;
    assert_eq!(set.status, StatusCode::NO_CONTENT);
    let body = json!({"name": "anna", "password": "from the office"});
    let response = client.send("POST", "/api/v1/session", Some(body)).await;
    assert_eq!(response.json()["code"], "password_expired");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn password_policy_applies_to_every_way_of_setting_one() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    for (name, value) in [("auth.password.min_length", 14), ("auth.password.classes", 3)] {
        let path = format!("/api/v1/settings/{name}");
        let response = admin.send("PUT", &path, Some(json!({"value": value}))).await;
        assert!(response.status.is_success(), "{}", response.text());
    }
    let me = admin.get("/api/v1/session").await.json()["id"].as_str().unwrap().to_owned();
    for (new, accepted) in [
        ("Short one 1", false),
        ("only small letters", false),
        ("Long enough 7", false),
        ("Password123456!", false),
        ("Long Example, too 7", false),
        ("Long enough, too 7", true),
    ] {
        let table = format!("Name,Password\nimported,{}\n", new.replace(',', ""));
        let import = json!({"text": table});
        let report = admin.send("POST", "/api/v1/users/import", Some(import)).await.json();
        assert_eq!(report["rows"][0]["state"] == "new", accepted, "{new}: {report}");
        for (method, path, body) in [
            ("PUT", "/api/v1/session/password".to_owned(), json!({"old": PASSWORD, "new": new})),
            ("POST", "/api/v1/users".to_owned(), json!({"name": "berta", "password": new})),
            ("PUT", format!("/api/v1/users/{me}/password"), json!({"password": new})),
        ] {
            let response = admin.send(method, &path, Some(body)).await;
            assert_eq!(response.status.is_success(), accepted, "{path} {new}: {}", response.text());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_export_matches_the_imported_table() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let staff = admin.send("POST", "/api/v1/groups", Some(json!({"name": "staff"}))).await.json();
    let text = "Name;FullName;Groups;Phone\nanna;\"Anna; Berg\";staff;+49 30 1\nben;Ben;;\n";
    let import = json!({"text": text, "make": [2, 3]});
    admin.send("POST", "/api/v1/users/import", Some(import)).await;
    for (query, users) in
        [(String::new(), 3), (format!("?group={}", staff["id"].as_str().unwrap()), 1)]
    {
        let found = admin.get(&format!("/api/v1/users/export{query}")).await.json();
        assert_eq!(found["users"], users, "{found}");
        let anna = "\"anna\";\"Anna; Berg\";\"\";\"\";\"staff\"";
        let table = found["table"].as_str().unwrap();
        assert!(table.contains(anna) && table.contains("+49 30 1"), "{table}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn valid_rows_are_imported_and_errors_name_their_column() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    node.domain("second.test").await;
    let mut admin = node.login("admin").await;
    admin.send("POST", "/api/v1/groups", Some(json!({"name": "staff"}))).await;
    let desk = json!({"name": "Desk", "addresses": ["info@example.test"]});
    assert!(admin.send("POST", "/api/v1/contacts", Some(desk)).await.status.is_success());
    let pattern = json!({"name": "all", "addresses": ["{given}.{surname}"]});
    let template = admin.send("POST", "/api/v1/templates", Some(pattern)).await.json();
    let lines = [
        ("anna@example.test;Anna;Berg;;staff;\"Street 1\r\nBerlin\"", "new", ""),
        ("ben@second.test;Ben;Clark;ben.c;;", "new", ""),
        ("sean;Sean;O'Brien;;;", "new", ""),
        (
            "anne;Anna;Berg;;;",
            "bad",
            "from the template: anna.berg@example.test is already used in line 2",
        ),
        ("carl;;;anna;;", "bad", "E-Mail: anna@example.test is already used in line 2"),
        (
            "dora;;;info;;",
            "bad",
            "E-Mail: info@example.test belongs to the contact desk@example.test",
        ),
        ("emil;;;e@other.test;;", "bad", "E-Mail: e@other.test is not in a local domain"),
        (
            "fritz@other.test;;;;;",
            "bad",
            "Login: the domain other.test does not exist on this server",
        ),
        ("o'brien;;;;;", "bad", "Login: o'brien is invalid: use only"),
        ("gina;;;g(x;;", "bad", "E-Mail: g(x is invalid: use only"),
        ("gerd;;;g+x,g.o'neil@example.test;;", "new", ""),
        ("hans;;;;nowhere;", "bad", "Groups: there is no local group nowhere"),
        (";;;;;", "", ""),
        ("anna@example.test;;;;;", "bad", "twice"),
        ("admin;;;;;", "exists", ""),
    ];
    let rows: String = lines.iter().map(|(line, ..)| format!("{line}\r\n")).collect();
    let text = format!("Login;Vorname;Nachname;E-Mail;Groups;PostalAddress\r\n{rows}");
    let mut import = json!({"text": text, "template": template["id"]});
    let path = "/api/v1/users/import";
    let found = admin.send("POST", path, Some(import.clone())).await.json();
    for (at, (line, state, expected)) in lines.iter().enumerate() {
        let row = found["rows"].as_array().unwrap().iter().find(|row| row["line"] == at + 2);
        let Some(row) = row else {
            assert_eq!(*state, "", "{line}: {found}");
            continue;
        };
        assert_eq!(row["state"], *state, "{line}: {row}");
        assert!(row["problem"].as_str().unwrap().contains(expected), "{line}: {row}");
    }
    import["make"] = json!([2, 3, 4]);
    let created = admin.send("POST", path, Some(import)).await.json();
    let created = created["rows"].as_array().unwrap();
    assert!(created.len() == 3 && created.iter().all(|row| row["state"] == "made"), "{created:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_megabyte_table_is_accepted_despite_json_escaping() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let text = format!("Name;FullName\nanna;\"{}\"\n", "\"".repeat(1_000_000));
    let response = admin.send("POST", "/api/v1/users/import", Some(json!({"text": text}))).await;
    assert_eq!(response.status, StatusCode::OK);
    let other = json!({"name": "x".repeat(1_100_000)});
    let response = admin.send("POST", "/api/v1/users", Some(other)).await;
    assert_eq!(response.status, StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn table_is_decoded_from_legacy_charsets() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    let path = "/api/v1/users/import/text";
    let guess = admin.send_file("POST", path, b"Name;FullName\rj;J\xfcrgen M\xfcller\r").await;
    let text = "Name;FullName\rj;Jürgen Müller\r";
    assert_eq!(guess.json(), json!({"text": text, "charset": "windows-1252", "guessed": true}));
    let mac = format!("{path}?charset=macintosh");
    let mac = admin.send_file("POST", &mac, b"Name;FullName\rj;J\x9frgen M\x9fller\r").await;
    assert_eq!(mac.json(), json!({"text": text, "charset": "macintosh", "guessed": false}));
    let said = format!("{path}?charset=windows-1250");
    let said = admin.send_file("POST", &said, b"Name;FullName\np;Pe\xe8ar\n").await.json();
    assert_eq!(said["text"], "Name;FullName\np;Pečar\n");
    let refused = admin.send_file("POST", &format!("{path}?charset=ibm850"), b"Name").await;
    assert_eq!(refused.json()["field"], "charset");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn negotiate_is_not_offered_without_a_keytab() {
    let node = TestNode::start().await;
    let mut client = node.client();
    let response = client.get("/api/v1/session/negotiate").await;
    assert_eq!(response.status, StatusCode::UNAUTHORIZED);
    assert_eq!(response.json()["code"], "not_available");
    assert_eq!(response.header("www-authenticate"), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_sign_on_is_automatic_only_in_the_configured_networks() {
    let node = TestNode::start().await;
    let set = async |name: &str, value: Value| {
        let change = SettingChange { name: name.to_owned(), value: Some(value.to_string()) };
        node.change(Change::Set(change)).await;
    };
    let expect = async |address: &str, is_offered: bool, is_automatic: bool| {
        let mut client = node.client();
        client.address.set_ip(address.parse().unwrap());
        let start = client.get("/api/v1/start").await.json();
        assert_eq!(start["tickets"], is_offered, "{address}");
        assert_eq!(start["automatic_sign_on"], is_automatic, "{address}");
    };
    expect("10.1.2.3", false, false).await;
    // NTLM makes single sign-on available without a keytab.
    set(key::NTLM_NETWORKS, json!("0.0.0.0/0, ::/0")).await;
    set(key::NTLM_LOCAL_HASHES, json!(true)).await;
    set(key::KERBEROS_AUTOMATIC_NETWORKS, json!("0.0.0.0/0, ::/0")).await;
    expect("192.0.2.7", true, true).await;
    set(key::KERBEROS_AUTOMATIC_NETWORKS, json!("10.0.0.0/8, 192.168.0.0/16, fc00::/7")).await;
    for (address, is_automatic) in [
        ("10.1.2.3", true),
        ("::ffff:192.168.1.2", true),
        ("fd00::7", true),
        ("192.0.2.7", false),
        ("2001:db8::7", false),
    ] {
        expect(address, true, is_automatic).await;
    }
    set(key::KERBEROS_AUTOMATIC_NETWORKS, json!("192.0.2.0/24")).await;
    expect("192.0.2.7", true, true).await;
    expect("10.1.2.3", true, false).await;
    set(key::KERBEROS_AUTOMATIC_NETWORKS, json!("")).await;
    expect("192.0.2.7", true, false).await;
}

/// NTLM authenticates a connection, but an HTTP/2 connection is shared between requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_and_negotiated_ntlm_are_rejected_over_http_2() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut admin = node.login("admin").await;
    for (name, value) in
        [("auth.ntlm.networks", json!("192.0.2.0/24")), ("auth.ntlm.local_hashes", json!(true))]
    {
        let path = format!("/api/v1/settings/{name}");
        let response = admin.send("PUT", &path, Some(json!({"value": value}))).await;
        assert!(response.status.is_success(), "{}", response.text());
    }
    let raw = [&b"NTLMSSP\0\x01\0\0\0\x97\x82\x08\xe2"[..], &[0; 24]].concat();
    let spnego = [
        &b"\x60\x48\x06\x06\x2b\x06\x01\x05\x05\x02\xa0\x3e\x30\x3c"[..],
        b"\xa0\x0e\x30\x0c\x06\x0a\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a",
        b"\xa2\x2a\x04\x28",
        &raw,
    ]
    .concat();
    for (scheme, token) in [("NTLM", &raw), ("Negotiate", &raw), ("Negotiate", &spnego)] {
        for version in [Version::HTTP_11, Version::HTTP_2] {
            let peer = ("192.0.2.7:5000".parse().unwrap(), "192.0.2.1:443".parse().unwrap());
            let mut request = Request::get("/api/v1/session/negotiate")
                .version(version)
                .header("host", "mail.example.test")
                .header("authorization", format!("{scheme} {}", STANDARD.encode(token)))
                .body(Body::empty())
                .unwrap();
            let peer = Peer::new(peer.0, peer.1, Some(TlsSessionInfo::default()));
            request.extensions_mut().insert(peer);
            let response = node.router.clone().oneshot(request).await.unwrap();
            assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
            let asked = response.headers()["www-authenticate"].to_str().unwrap();
            let challenged = asked.starts_with(&format!("{scheme} "));
            assert_eq!(challenged, version == Version::HTTP_11, "{scheme} {version:?}: {asked}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_administrator_logins_are_audited() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    node.user("anna", Rights::None, node.domain).await;
    node.login("anna").await;
    let mut admin = node.login("admin").await;
    let audit = admin.get("/api/v1/audit?limit=100").await.json();
    // Data about a verified password is written concurrently with the login, so its entry may come
    // before or after.
    let entries = audit.as_array().unwrap().iter();
    let logins: Vec<_> =
        entries.filter(|entry| entry["text"].as_str().unwrap().contains("signed in")).collect();
    assert_eq!(logins.len(), 1, "{audit}");
    assert_eq!(logins[0]["text"], "signed in as an administrator from 192.0.2.7");
    assert_eq!(logins[0]["who"], "admin@example.test");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_response_carries_the_security_headers() {
    let node = TestNode::start().await;
    for (path, cache_control) in [
        ("/", "no-store"),
        ("/users", "no-store"),
        ("/api/v1/session", "no-store"),
        ("/api/v1/nothing", "no-store"),
        ("/healthz", "no-store"),
        ("/assets/nothing.js", "no-store"),
    ] {
        let response = node.client().get(path).await;
        for (name, value) in [
            ("x-content-type-options", "nosniff"),
            ("referrer-policy", "no-referrer"),
            ("x-frame-options", "DENY"),
            ("cross-origin-opener-policy", "same-origin"),
            ("cache-control", cache_control),
        ] {
            assert_eq!(response.header(name), value, "{path} {name}");
        }
        assert!(response.header("strict-transport-security").starts_with("max-age="), "{path}");
        let policy = response.header("content-security-policy");
        assert!(policy.starts_with("default-src 'none'"), "{path}: {policy}");
        assert!(policy.contains("frame-ancestors 'none'"), "{path}: {policy}");
        assert!(!policy.contains("unsafe"), "{path}: {policy}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_page_gets_a_unique_nonce() {
    let node = TestNode::start().await;
    let mut nonces = Vec::new();
    for _ in 0..2 {
        let response = node.client().get("/").await;
        assert!(response.header("content-type").starts_with("text/html"));
        let policy = response.header("content-security-policy").to_owned();
        let nonce = policy.split("'nonce-").nth(1).unwrap().split('\'').next().unwrap().to_owned();
        assert!(nonce.len() >= 22);
        assert!(!response.text().contains("posthouse-nonce"));
        nonces.push(nonce);
    }
    assert_ne!(nonces[0], nonces[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_require_a_local_client_or_an_administrator() {
    let node = TestNode::start().await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    node.user("anna", Rights::None, node.domain).await;
    assert_eq!(node.client().get("/metrics").await.status, StatusCode::UNAUTHORIZED);
    let mut anna = node.login("anna").await;
    assert_eq!(anna.get("/metrics").await.status, StatusCode::FORBIDDEN);
    let mut reader = node.login("reader").await;
    assert!(reader.get("/metrics").await.text().contains("# TYPE"));
    let mut local = node.client();
    local.address = "127.0.0.1:9".parse().unwrap();
    assert_eq!(local.get("/metrics").await.status, StatusCode::OK);
    assert_eq!(node.client().get("/healthz").await.text(), "ok\n");
    assert_eq!(node.client().get("/readyz").await.text(), "ready\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn basic_authentication_creates_no_session() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut browser = node.login("admin").await;
    let mut created = Vec::new();
    for services in [json!(["http"]), json!([])] {
        let body = json!({"name": "script", "services": services, "password": PASSWORD});
        let response = browser.send("POST", "/api/v1/session/app-passwords", Some(body)).await;
        created.push(response.json()["password"].as_str().unwrap().to_owned());
    }
    let basic = |password: &str| format!("Basic {}", STANDARD.encode(format!("admin:{password}")));
    let [own, app_password, mail] = [PASSWORD, &created[0], &created[1]].map(basic);
    let (wrong, broken) = (basic("wrong"), "Basic =====".to_owned());
    let ours = ("x-posthouse-request", "1");
    let foreign = [ours, ("sec-fetch-site", "cross-site")];
    let elsewhere = [ours, ("origin", "https://evil.example")];
    let retry = ("POST", "/api/v1/queue/retry");
    let (who, users) = (("GET", "/api/v1/session"), ("GET", "/api/v1/users"));
    for (what, credential, (method, path), headers, expected) in [
        ("who", &own, who, &[][..], 200),
        ("reading", &own, users, &[], 200),
        ("changing", &own, retry, &[ours], 200),
        ("changing without the header", &own, retry, &[], 403),
        ("a page of another site", &own, users, &foreign, 403),
        ("a form of another site", &own, retry, &elsewhere, 403),
        ("a wrong password", &wrong, who, &[], 401),
        ("no base64", &broken, who, &[], 401),
        ("an application password", &app_password, who, &[], 200),
        ("administering with it", &app_password, users, &[], 403),
        ("reading metrics with it", &app_password, ("GET", "/metrics"), &[], 200),
        ("changing with it", &app_password, ("DELETE", "/api/v1/session"), &[ours], 403),
        ("one for mail clients", &mail, who, &[], 401),
    ] {
        let mut client = node.client();
        let headers = [headers, &[("authorization", credential)]].concat();
        let response = client.send_with(method, path, None, &headers).await;
        let status = response.status.as_u16();
        let fits = status == expected || (expected == 200 && response.status.is_success());
        assert!(fits, "{what}: {status} {}", response.text());
        assert!(client.cookie.is_none(), "{what}: a session");
        assert_eq!(response.header("www-authenticate"), "", "{what}: browsers would ask");
    }
    // The sign-in form accepts no app password, whatever its services are.
    let body = json!({"name": "admin", "password": created[0]});
    let response = node.client().send("POST", "/api/v1/session", Some(body)).await;
    assert_eq!(response.status, StatusCode::UNAUTHORIZED);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn basic_authentication_is_rejected_without_tls() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let token = STANDARD.encode(format!("admin:{PASSWORD}"));
    let request = Request::get("/api/v1/session").header("authorization", format!("Basic {token}"));
    let mut request = request.body(Body::empty()).unwrap();
    let (there, here) = ("192.0.2.7:5000".parse().unwrap(), "192.0.2.1:80".parse().unwrap());
    request.extensions_mut().insert(Peer::new(there, here, None));
    let response = node.router.clone().oneshot(request).await.unwrap();
    assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
}
