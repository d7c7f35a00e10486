//! Tests for the attacks in the reliability catalogue that apply to POP3.

use std::{collections::BTreeSet, time::Duration};

use posthouse_pop3::{codec::limits::Timeouts, server::LockConfig};
use posthouse_testkit::eventually;

use crate::support::TestServer;

/// A3: Plaintext sent before the TLS handshake is never treated as input from the TLS session.
#[tokio::test(flavor = "multi_thread")]
async fn commands_injected_before_tls_close_the_connection() {
    let server = TestServer::start().await;
    for injected in ["NOOP\r\n", "USER ada\r\n", "x"] {
        let mut c = server.connect_plaintext().await;
        c.send(format!("STLS\r\n{injected}").as_bytes()).await;
        assert_eq!(c.read_to_end().await, "", "{injected:?}");
    }
}

/// A14: Hostile input before and after login is rejected at a documented limit, and other clients
/// are still served.
#[tokio::test(flavor = "multi_thread")]
async fn hostile_input_is_rejected_without_affecting_other_clients() {
    let server = TestServer::start().await;
    server.deliver(server.ada, b"Subject: x\r\n\r\nhello\r\n").await;
    let long = "x".repeat(2_000);
    let million = vec![b'A'; 1 << 20];
    for (wire, expected) in [
        (long.clone().into_bytes(), "-ERR the line is too long"),
        ([b"AUTH PLAIN ".to_vec(), million.clone()].concat(), "-ERR the line is too long"),
        (format!("USER {long}").into_bytes(), "-ERR the line is too long"),
        (b"USER a\0b\r\nPASS x".to_vec(), "-ERR malformed authentication request"),
        (b"\xff\xfe\r\nNOOP".to_vec(), "-ERR the line is not UTF-8"),
        (b"XYZZY\r\n".repeat(30), "-ERR unknown command"),
        (b"GET / HTTP/1.1\r\nHost: x\r\n".to_vec(), "-ERR unknown command"),
        ([b"AUTH PLAIN\r\n".to_vec(), million].concat(), "-ERR the line is too long"),
    ] {
        let mut c = server.connect().await;
        // The server may close the connection before the write completes.
        let _ = tokio::io::AsyncWriteExt::write_all(&mut c.stream, &wire).await;
        let _ = tokio::io::AsyncWriteExt::write_all(&mut c.stream, b"\r\nQUIT\r\n").await;
        let output = c.read_to_end().await;
        assert!(output.contains(expected), "{expected}: {output}");
        assert!(output.len() < 4_000, "{} bytes", output.len());
    }
    let mut c = server.login("ada").await;
    for line in ["RETR 4294967297", "RETR 0", "TOP 1 -1", "LIST 1 1", "DELE 2", "UIDL x", "TOP 9 9"]
    {
        assert!(c.command(line).await.starts_with("-ERR"), "{line}");
    }
    assert_eq!(
        c.multiline_command("TOP 1 4294967295").await.last().map(String::as_str),
        Some("hello")
    );
}

/// A14: A hundred concurrent sessions for one mailbox each try to list and delete every message.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_sessions_get_each_message_exactly_once() {
    let server = std::sync::Arc::new(TestServer::start().await);
    for number in 0..20 {
        server.deliver(server.ada, format!("Subject: {number}\r\n\r\n").as_bytes()).await;
    }
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..100 {
        let server = server.clone();
        tasks.spawn(async move {
            let mut c = server.connect().await;
            let response = c.login("ada").await;
            if !response.starts_with("+OK") {
                assert!(response.starts_with("-ERR [IN-USE]"), "{response}");
                return vec![];
            }
            let ids = c.multiline_command("UIDL").await;
            for number in 1..ids.len() {
                assert!(c.command(&format!("DELE {number}")).await.starts_with("+OK"));
            }
            assert!(c.command("QUIT").await.starts_with("+OK"));
            ids[1..].iter().map(|line| line.split_once(' ').unwrap().1.to_owned()).collect()
        });
    }
    let (mut seen, mut total) = (BTreeSet::new(), 0);
    while let Some(ids) = tasks.join_next().await {
        let ids = ids.unwrap();
        total += ids.len();
        seen.extend(ids);
    }
    assert_eq!((total, seen.len()), (20, 20));
    assert!(server.uids(server.ada).await.is_empty());
}

/// A14: A unique id always refers to the same message, even if mail is delivered and deleted while
/// sessions start and end.
#[tokio::test(flavor = "multi_thread")]
async fn unique_ids_are_stable_during_delivery_and_deletion() {
    let server = std::sync::Arc::new(TestServer::start().await);
    let deliveries = tokio::spawn({
        let server = server.clone();
        async move {
            for number in 0..60 {
                let text = format!("Subject: {number}\r\n\r\n");
                server.deliver(server.ada, text.as_bytes()).await;
            }
        }
    });
    let mut known = std::collections::BTreeMap::new();
    let mut deleted = BTreeSet::new();
    loop {
        let is_last = deliveries.is_finished();
        let mut c = server.login("ada").await;
        let ids = c.multiline_command("UIDL").await;
        for line in &ids[1..] {
            let (number, id) = line.split_once(' ').unwrap();
            let top = c.multiline_command(&format!("TOP {number} 0")).await[1].clone();
            assert!(!deleted.contains(id), "{id} is back");
            let before = known.insert(id.to_owned(), top.clone());
            assert!(before.is_none_or(|before| before == top), "{id}");
            // Delete every second message.
            if known.len() % 2 == 0 {
                c.command(&format!("DELE {number}")).await;
                deleted.insert(id.to_owned());
            }
        }
        assert!(c.command("QUIT").await.starts_with("+OK"));
        if is_last {
            break;
        }
    }
    deliveries.await.unwrap();
    assert_eq!(known.len(), 60);
    assert_eq!(server.uids(server.ada).await.len(), 60 - deleted.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_per_address_are_limited() {
    let server = TestServer::start().await;
    server.set("sessions.per_address", "5").await;
    let mut open = Vec::new();
    for _ in 0..5 {
        open.push(server.connect_plaintext().await);
    }
    let mut refused = server.connect_plaintext().await;
    assert!(refused.greeting.starts_with("-ERR [SYS/TEMP] too many"), "{}", refused.greeting);
    assert_eq!(refused.read_to_end().await, "");
    open.clear();
    let greeting = async || server.connect_plaintext().await.greeting.clone();
    eventually("a free connection", greeting, |line| line.starts_with("+OK")).await;
}

/// A50: Clients that send nothing or read nothing time out. The lock is released, and nothing is
/// deleted.
#[tokio::test(flavor = "multi_thread")]
async fn idle_and_slow_clients_time_out() {
    let short = Duration::from_millis(700);
    // Each server shortens only the timeout under test, so that none expires during a login.
    let start = |timeouts| TestServer::with_timeouts(timeouts, LockConfig::DEFAULT);

    let pre_login_server = start(Timeouts { pre_login: short, ..Timeouts::DEFAULT }).await;
    let mut silent = pre_login_server.connect_plaintext().await;
    let mut half = pre_login_server.connect_plaintext().await;
    half.send(b"USER a").await;

    let idle_server = start(Timeouts { idle: short, ..Timeouts::DEFAULT }).await;
    let mut authenticated = idle_server.login("bob").await;

    let write_server = start(Timeouts { write: short, ..Timeouts::DEFAULT }).await;
    write_server.deliver(write_server.ada, &[b'x'; 8 << 20]).await;
    let mut stalled_reader = write_server.login("ada").await;
    stalled_reader.command("DELE 1").await;
    stalled_reader.command("RSET").await;
    stalled_reader.send(b"RETR 1\r\n").await;

    assert_eq!(silent.read_to_end().await, "");
    assert_eq!(half.read_to_end().await, "");
    assert_eq!(authenticated.read_to_end().await, "");
    let servers = [&pre_login_server, &idle_server, &write_server];
    let connections = async || servers.map(|server| server.limiter.connections());
    eventually("no connections", connections, |open| *open == [0; 3]).await;
    // A login on another node proves that the idle session has released its lock.
    let other = idle_server.second_node("other.example.test").await;
    assert!(idle_server.connect_to(other).await.login("bob").await.starts_with("+OK"));
    let mut again = write_server.login("ada").await;
    assert!(again.command("STAT").await.starts_with("+OK 1 "));
}

/// A4 and A29: Unknown users and wrong passwords get identical responses.
#[tokio::test(flavor = "multi_thread")]
async fn login_responses_do_not_reveal_whether_a_user_exists() {
    let server = TestServer::start().await;
    let mut seen = BTreeSet::new();
    for name in ["ada", "nobody", "ada@example.test", "*", ""] {
        let mut c = server.connect().await;
        let user = c.command(&format!("USER {name}")).await;
        if user.starts_with("+OK") {
            seen.insert((user, c.command("PASS wrong").await));
        }
    }
    assert_eq!(seen.len(), 1, "{seen:?}");
}
