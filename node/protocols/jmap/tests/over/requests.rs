//! Tests of the Session object and of request processing (RFC 8620 §2, §3).

use serde_json::json;

use crate::support::TestServer;

const CORE: &str = "urn:ietf:params:jmap:core";

#[tokio::test]
async fn calls_run_in_order_and_invalid_requests_are_rejected() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    assert_eq!(server.anonymous.get("/.well-known/jmap").await.status, 401);
    let session =
        anna.send("GET", "/.well-known/jmap", &[("host", "a.test:8443")], "").await.json();
    assert_eq!(session["apiUrl"], "https://a.test:8443/jmap/api");
    assert_eq!(session["accounts"][anna.account_id()]["name"], "anna@example.test");
    assert!(session["accounts"][server.ben.account_id()].is_null());

    let earlier = json!({ "resultOf": "a", "name": "Core/echo", "path": "/x" });
    let calls = json!([["Core/echo", { "x": 1 }, "a"], ["Core/echo", { "#y": earlier }, "b"]]);
    assert_eq!(anna.calls(calls.clone()).await[1], json!(["Core/echo", { "y": 1 }, "b"]));
    let unused = anna.post(&json!({ "using": [], "methodCalls": calls })).await.json();
    assert_eq!(unused["methodResponses"][0][1]["type"], "unknownMethod");
    assert_eq!(unused["sessionState"], session["state"]);
    assert_eq!(anna.call("No/get", json!({})).await["type"], "unknownMethod");

    let many = vec![json!(["Core/echo", {}, "a"]); 5000];
    let large = json!([["Core/echo", { "x": "x".repeat(10_000_000) }, "a"]]);
    for (request, kind) in [
        (json!({ "using": ["urn:other"], "methodCalls": [] }), "unknownCapability"),
        (json!({ "using": [CORE], "methodCalls": many }), "limit"),
        (json!({ "using": [CORE], "methodCalls": large }), "limit"),
        (json!({ "using": [CORE] }), "notRequest"),
        (json!([[], [], null]), "notRequest"),
    ] {
        let response = anna.post(&request).await;
        assert_eq!(
            (response.status, response.header("content-type")),
            (400, "application/problem+json")
        );
        assert_eq!(response.json()["type"], format!("urn:ietf:params:jmap:error:{kind}"));
    }
    let form = anna.send("POST", "/jmap/api", &[("content-type", "text/plain")], "{}").await;
    assert_eq!(form.json()["type"], "urn:ietf:params:jmap:error:notJSON");
}
