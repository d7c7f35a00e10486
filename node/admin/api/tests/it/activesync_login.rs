//! Tests how ActiveSync and EWS are mounted beside the API, and their set-up on Apple devices.

use std::net::IpAddr;

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::Request,
    http::StatusCode,
    routing::post,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::Identity;
use posthouse_directory::{Change, Rights, SettingChange, key};
use posthouse_http::{Peer, resolve_deferred, with_activesync, with_ews};
use tower::ServiceExt;

use crate::support::{PASSWORD, TestNode};

const PATH: &str = "/Microsoft-Server-ActiveSync?Cmd=Ping";
const EWS: &str = "/EWS/Exchange.asmx";

pub(crate) async fn set(node: &TestNode, key: &str, value: &str) {
    node.change(Change::Set(SettingChange { name: key.to_owned(), value: Some(value.to_owned()) }))
        .await;
}

/// Stands in for the protocol, and reports what it was given.
async fn describe(request: Request) -> Result<String, StatusCode> {
    let identity = request.extensions().get::<Identity>().ok_or(StatusCode::UNAUTHORIZED)?;
    let address = request.extensions().get::<IpAddr>().unwrap();
    Ok(format!("{} {address} {}", identity.account.name, request.uri()))
}

async fn send(node: &TestNode, path: &str, headers: &[(&str, &str)]) -> (u16, String) {
    let endpoint = Router::new().route("/Microsoft-Server-ActiveSync", post(describe));
    let (auth, directory) = (node.context.auth.clone(), node.context.directory.clone());
    let others = Router::new().fallback(async || StatusCode::IM_A_TEAPOT);
    let (remote, local) = ("192.0.2.7:5000".parse().unwrap(), "192.0.2.1:443".parse().unwrap());
    let request = Request::post(path).extension(Peer::new(remote, local, Some(Default::default())));
    let request =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let router = with_activesync(others, endpoint, auth.clone(), directory.clone());
    let router = with_ews(router, Router::new().fallback(describe), auth, directory);
    let response = router.oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    let response = resolve_deferred(response).await;
    let status = response.status().as_u16();
    let body = to_bytes(response.into_body(), 1 << 16).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

fn basic(name: &str, password: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn phones_may_vary_the_path_and_the_login_name() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    for (path, name) in [
        (PATH, "anna@example.test"),
        ("/microsoft-server-activesync?Cmd=Ping", r"\anna"),
        ("/MICROSOFT-SERVER-ACTIVESYNC/?Cmd=Ping", r"OFFICE\anna"),
        ("/Microsoft-Server-ActiveSync/default.eas?Cmd=Ping", r"example.test\anna"),
    ] {
        let response = send(&node, path, &[("authorization", &basic(name, PASSWORD))]).await;
        assert_eq!(response, (200, format!("anna 192.0.2.7 {PATH}")), "{path} {name}");
    }
    assert_eq!(send(&node, PATH, &[("authorization", &basic("anna", "wrong"))]).await.0, 401);
    assert_eq!(send(&node, "/Microsoft-Server-ActiveSync2", &[]).await.0, 418);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bearer_probes_count_as_no_failure_and_other_sites_are_refused() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    for _ in 0..=node.context.directory.integer(key::LOCKOUT_ADDRESS) {
        assert_eq!(send(&node, PATH, &[("authorization", "Bearer")]).await.0, 401);
        assert_eq!(send(&node, PATH, &[("authorization", "Bearer token")]).await.0, 401);
        assert_eq!(send(&node, EWS, &[("authorization", "Bearer")]).await.0, 401);
    }
    let credentials = ("authorization", &*basic("anna", PASSWORD));
    assert_eq!(send(&node, PATH, &[credentials]).await.0, 200);
    assert_eq!(send(&node, PATH, &[credentials, ("origin", "https://other.test")]).await.0, 403);
    let add_on = [credentials, ("origin", "moz-extension://1"), ("ms-asprotocolversion", "16.1")];
    assert_eq!(send(&node, PATH, &add_on).await.0, 200);
    for (media_type, status) in [("text/plain; a=text/xml", 403), ("text/xml; charset=utf-8", 200)]
    {
        let headers = [credentials, ("origin", "null"), ("content-type", media_type)];
        assert_eq!(send(&node, EWS, &headers).await.0, status, "{media_type}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ews_clients_may_vary_the_path_and_the_login_name() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let credentials = basic(r"OFFICE\anna", PASSWORD);
    let headers = [("authorization", credentials.as_str())];
    for (path, rest) in [
        (EWS, ""),
        ("/ews/exchange.asmx/", ""),
        ("/ews/EXCHANGE.asmx/s/GetUserPhoto?email=a", "/s/GetUserPhoto?email=a"),
    ] {
        let expected = (200, format!("anna 192.0.2.7 {EWS}{rest}"));
        assert_eq!(send(&node, path, &headers).await, expected);
    }
    for path in ["/EWS", "/ews/Services.wsdl", "/EWS/Exchange.asmx2"] {
        assert_eq!(send(&node, path, &headers).await.0, 404, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn phone_profile_and_url_are_offered_only_while_activesync_is_enabled() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let mut anna = node.login("anna").await;
    let (profile, urls) =
        ("/api/v1/session/apple-profile/activesync", "/api/v1/session/client-setup");
    set(&node, key::ACTIVESYNC_ENABLED, "true").await;
    let text = anna.get(profile).await.text();
    assert!(text.contains("com.apple.eas.account") && !text.contains("caldav"), "{text}");
    let url = "https://mail.example.test/Microsoft-Server-ActiveSync";
    assert_eq!(anna.get(urls).await.json()["activesync_url"], url);
    set(&node, key::ACTIVESYNC_ENABLED, "false").await;
    assert_eq!(anna.get(profile).await.status.as_u16(), 404);
    assert!(anna.get(urls).await.json()["activesync_url"].is_null());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mac_profile_and_url_are_offered_only_while_ews_is_enabled() {
    let node = TestNode::start().await;
    node.user("anna", Rights::None, node.domain).await;
    let mut anna = node.login("anna").await;
    let (profile, urls) = ("/api/v1/session/apple-profile/ews", "/api/v1/session/client-setup");
    let text = anna.get(profile).await.text();
    assert!(text.contains("com.apple.ews.account") && !text.contains("caldav"), "{text}");
    let url = "https://mail.example.test/EWS/Exchange.asmx";
    assert_eq!(anna.get(urls).await.json()["ews_url"], url);
    set(&node, key::EWS_ENABLED, "false").await;
    assert_eq!(anna.get(profile).await.status.as_u16(), 404);
    assert!(anna.get(urls).await.json()["ews_url"].is_null());
}
