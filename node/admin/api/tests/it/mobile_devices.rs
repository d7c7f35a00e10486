//! Tests who may see and manage ActiveSync devices.

use axum::http::StatusCode;
use posthouse_devices::{DeviceId, DeviceRequest};
use posthouse_directory::{AccountId, Rights};
use serde_json::json;

use crate::support::TestNode;

/// Registers a device, and returns its ID in the API.
pub(crate) async fn connect(node: &TestNode, user: AccountId, client_id: &str) -> String {
    let device = DeviceId::from_client_id(client_id);
    let request = DeviceRequest {
        key: (user, device),
        client_id,
        device_type: "iPhone",
        user_agent: "Apple-iPhone",
        protocol_version: "16.1",
        supports_account_wipe: true,
        is_non_provisionable: false,
        policy_key: Some(0),
        address: [192, 0, 2, 7].into(),
    };
    node.context.devices.admit(&request).await.unwrap();
    device.0.to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_wipe_needs_the_device_id_and_account_wipe_does_not() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let device =
        format!("/api/v1/users/{}/devices/{}", anna.0, connect(&node, anna, "Appl1").await);
    let (mut admin, wipe) = (node.command_line(), format!("{device}/wipe"));
    for input in [json!({"kind": "full"}), json!({"kind": "full", "confirm_device_id": "Appl2"})] {
        let response = admin.send("POST", &wipe, Some(input)).await;
        assert_eq!(response.json()["field"], "confirm_device_id");
    }
    assert!(admin.get("/api/v1/devices").await.json()["items"][0]["wipe"].is_null());
    for input in [json!({"kind": "account"}), json!({"kind": "full", "confirm_device_id": "Appl1"})]
    {
        let response = admin.send("POST", &wipe, Some(input.clone())).await;
        assert_eq!(response.json()["wipe"]["kind"], input["kind"]);
    }
    assert_eq!(admin.send("DELETE", &device, None).await.json()["code"], "wipe_pending");
    assert_eq!(admin.send("DELETE", &wipe, None).await.status, StatusCode::OK);
    assert_eq!(admin.send("DELETE", &device, None).await.status, StatusCode::NO_CONTENT);
    let audit = admin.get("/api/v1/audit").await.text();
    assert!(
        audit.contains("requested the full wipe of the device Appl1 (iPhone) of anna@example.test")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_and_domain_administrators_reach_only_their_own_devices() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::OwnDomain, node.domain).await;
    let ben = node.user("ben", Rights::None, node.domain("other.test").await).await;
    let (own, foreign) = (connect(&node, anna, "Own").await, connect(&node, ben, "Foreign").await);
    let mut client = node.login("anna").await;
    for path in ["/api/v1/devices", "/api/v1/session/devices"] {
        let list = client.get(path).await.json();
        assert_eq!(list["items"].as_array().unwrap().len(), 1, "{path}");
        assert_eq!(list["items"][0]["device_id"], "Own");
    }
    for (method, path) in [
        ("POST", format!("session/devices/{foreign}/wipe")),
        ("DELETE", format!("users/{}/devices/{foreign}", ben.0)),
        ("POST", format!("users/{}/activesync/wipe", ben.0)),
        ("GET", format!("users/{}/activesync/trace", ben.0)),
    ] {
        let response = client.send(method, &format!("/api/v1/{path}"), None).await;
        assert_eq!(response.status, StatusCode::NOT_FOUND, "{path}");
    }
    let response = client.send("POST", &format!("/api/v1/session/devices/{own}/wipe"), None).await;
    assert_eq!(response.json()["wipe"]["requester"], "owner");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quarantined_device_is_listed_and_reported_as_a_finding() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    connect(&node, anna, "Allowed").await;
    let path =
        format!("/api/v1/users/{}/devices/{}/access", anna.0, connect(&node, anna, "New").await);
    let mut admin = node.command_line();
    for (access, count) in [("quarantined", 1), ("blocked", 0)] {
        admin.send("PUT", &path, Some(json!({ "access": access }))).await;
        assert_eq!(admin.get("/api/v1/devices?access=quarantined").await.json()["total"], count);
        let findings = posthouse_health::findings::findings(&node.context.health).await;
        assert_eq!(
            findings.iter().filter(|one| one.kind.name == "device_quarantined").count(),
            count
        );
    }
}
