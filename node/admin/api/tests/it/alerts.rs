//! Tests alert channels and silences, and the retries of deliveries.

use std::time::Duration;

use posthouse_alerts::{Channel, Dispatcher, Finding, Observation, kind};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
};

use crate::support::TestNode;

const DEADLINE: Duration = Duration::from_secs(60);

async fn send(node: &TestNode, method: &str, path: &str, body: Value, status: u16) -> Value {
    let body = (!body.is_null()).then_some(body);
    let response = node.command_line().send(method, &format!("/api/v1/{path}"), body).await;
    assert_eq!(response.status.as_u16(), status, "{method} {path}: {}", response.text());
    assert!(!response.text().contains("canary"), "{}", response.text());
    if response.body.is_empty() { Value::Null } else { response.json() }
}

/// Adds a channel whose mock server sends `response`. The receiver yields one item per request.
async fn add_webhook(node: &TestNode, name: &str, response: &'static str) -> UnboundedReceiver<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/canary", listener.local_addr().unwrap());
    let (requests, receiver) = unbounded_channel();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.read_u8().await.unwrap();
            requests.send(()).unwrap();
            stream.write_all(response.as_bytes()).await.unwrap();
            let _ = stream.read_to_end(&mut Vec::new()).await;
        }
    });
    let channel = json!({"name": name, "kind": "json", "url": url});
    send(node, "POST", "alerts/channels", channel, 201).await;
    receiver
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn url_is_encrypted_kept_by_an_update_and_never_disclosed() {
    let node = TestNode::start().await;
    let mut requests = add_webhook(&node, "hook", "HTTP/1.1 404 canary\r\n\r\n").await;
    let (id, stored) = node.context.directory.get_all::<Channel>().remove(0);
    assert!(!String::from_utf8_lossy(&stored.sealed_url).contains("canary"));
    let path = format!("alerts/channels/{id}");
    send(&node, "PUT", &path, json!({"name": "renamed", "kind": "json"}), 200).await;
    let result = send(&node, "POST", &format!("{path}/test"), Value::Null, 200).await;
    assert_eq!(result["error"], "the server responded with 404 Not Found");
    assert!(requests.try_recv().is_ok());
    let list = send(&node, "GET", "alerts/channels", Value::Null, 200).await;
    assert_eq!(list[1]["last_result"]["accepted"], false);
    let audit = send(&node, "GET", "audit", Value::Null, 200).await;
    assert!(audit.to_string().contains("saved the alert channel renamed"), "{audit}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_channels_and_silences_are_rejected() {
    let node = TestNode::start().await;
    for (list, body, field) in [
        ("channels", json!({"name": "a", "kind": "teams"}), "url"),
        ("channels", json!({"name": "a", "kind": "slack", "url": "canary.test/a"}), "url"),
        ("channels", json!({"name": "a", "kind": "mail", "addresses": ["a@b.test>"]}), "addresses"),
        ("channels", json!({"name": "administrators", "kind": "mail"}), "name"),
        ("silences", json!({"kind": "node_down", "minutes": 5}), "kind"),
        ("silences", json!({"kind": "disk_full", "minutes": 0}), "minutes"),
    ] {
        assert_eq!(send(&node, "POST", &format!("alerts/{list}"), body, 422).await["field"], field);
    }
    send(&node, "DELETE", &format!("alerts/channels/{}", Channel::BUILT_IN), Value::Null, 422)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_channel_is_retried_on_its_own_schedule() {
    let node = TestNode::start().await;
    let mut stalled = add_webhook(&node, "stalled", "").await;
    let mut failing = add_webhook(&node, "failing", "HTTP/1.1 500 Error\r\n\r\n").await;
    let mut limited =
        add_webhook(&node, "limited", "HTTP/1.1 429 X\r\nRetry-After: 700\r\n\r\n").await;
    let mut dispatcher = Dispatcher::new(node.context.alerts.clone());
    // Each observation advances the uptime by a second. The uptimes of the requests are recorded.
    let (mut of_failing, mut of_limited) = (Vec::new(), Vec::new());
    let observe = async {
        for second in 0.. {
            let observation = Observation {
                uptime: Duration::from_secs(second),
                findings: vec![Finding::new(kind::DISK_FULL, "a", "message", "remedy")],
                has_quorum: true,
                is_leader: true,
                reachable: Vec::new(),
            };
            dispatcher.dispatch(observation, "https://mail.example.test").await;
            tokio::time::sleep(Duration::from_micros(100)).await;
            of_failing.extend(failing.try_recv().map(|()| second));
            of_limited.extend(limited.try_recv().map(|()| second));
            if of_failing.len() >= 4 && of_limited.len() >= 2 {
                break;
            }
        }
    };
    tokio::time::timeout(DEADLINE, observe).await.unwrap();
    assert!(of_failing[3] - of_failing[2] >= 40, "{of_failing:?}");
    assert!(of_limited[1] - of_limited[0] >= 700, "{of_limited:?}");
    assert!(stalled.recv().await.is_some());
}
