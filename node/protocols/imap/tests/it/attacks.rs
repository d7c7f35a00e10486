//! Tests for the attacks in the reliability catalogue that apply to IMAP.

use std::time::Duration;

use cpu_time::ProcessTime;
use posthouse_imap::codec::limits::Timeouts;
use posthouse_testkit::eventually;
use tokio::net::TcpStream;

use crate::support::TestServer;

/// A3: Plaintext sent before the TLS handshake is never treated as input from the TLS session.
#[tokio::test(flavor = "multi_thread")]
async fn commands_injected_before_tls_close_the_connection() {
    let server = TestServer::start().await;
    let mut c = server.connect_plaintext().await;
    c.send(b"a STARTTLS\r\nb NOOP\r\n").await;
    let output = c.read_to_end().await;
    assert!(!output.contains("b OK") && !output.contains("a OK"), "{output}");
}

/// A11, over a socket: The limits apply before login, and other clients are still served.
#[tokio::test(flavor = "multi_thread")]
async fn oversized_literals_and_lines_are_rejected() {
    let server = TestServer::start().await;
    let long = [b"a LOGIN ".to_vec(), vec![b'x'; 1 << 20]].concat();
    for (wire, expected) in [
        (b"a LOGIN {4294967295+}\r\n".to_vec(), "a NO [TOOBIG]"),
        (b"a LOGIN {99999999999999999999}\r\n".to_vec(), "a BAD"),
        (long, "a BAD the command line is too long"),
        (vec![b't'; 1 << 20], "* BYE"),
        ([b"a SEARCH ".to_vec(), vec![b'('; 4_000], b"\r\n".to_vec()].concat(), "a BAD"),
    ] {
        let mut c = server.connect().await;
        // The server may close the connection before the write completes.
        let _ = tokio::io::AsyncWriteExt::write_all(&mut c.stream, &wire).await;
        let _ = tokio::io::AsyncWriteExt::write_all(&mut c.stream, b"\r\nz LOGOUT\r\n").await;
        let output = c.read_to_end().await;
        assert!(output.contains(expected), "{expected}: {output}");
    }
    let mut c = server.login("ada").await;
    let limit = server.directory.integer(posthouse_directory::key::MESSAGE_SIZE_LIMIT);
    let refused = c.command(&format!("APPEND INBOX {{{}}}", limit + 1)).await;
    assert!(refused.contains("NO [TOOBIG]") && !refused.contains("+ "), "{refused}");
    assert!(c.command("NOOP").await.is_ok());
}

/// A12: Each command completes or is rejected within 2 seconds of processor time, so that it barely
/// affects other clients.
#[tokio::test(flavor = "multi_thread")]
async fn algorithmic_bombs_take_under_two_seconds() {
    let server = TestServer::start().await;
    let addresses = "a@b.c, ".repeat(500_000);
    let message = format!("From: x@y.z\r\nTo: {addresses}x@y.z\r\nSubject: s\r\n\r\nbody\r\n");
    let mut c = server.login("ada").await;
    assert!(c.append("INBOX", message.as_bytes()).await.is_ok());
    server.fill(server.ada, "INBOX", 1_000).await;
    assert!(c.command("SELECT INBOX").await.is_ok());
    let ors = format!("SEARCH {}ALL ALL", "OR ALL ".repeat(8_000));
    let set = format!("FETCH {}1:* UID", "1:*,".repeat(15_000));
    let scattered: Vec<String> = (1..=10_000).rev().map(|n| n.to_string()).collect();
    let backwards = format!("UID FETCH {} UID", scattered.join(","));
    let pattern = format!("LIST \"\" \"{}b\"", "*a".repeat(1_900));
    for command in ["FETCH 1 (ENVELOPE BODYSTRUCTURE)", &ors, &set, &backwards, &pattern] {
        let started = ProcessTime::now();
        let response = c.command(command).await;
        let elapsed = started.elapsed();
        let head = &command[..command.len().min(40)];
        println!("{head}: {elapsed:?}, {} bytes", response.0.len());
        assert!(elapsed < Duration::from_secs(2), "{head}: {elapsed:?}");
    }
}

/// A13: MIME bombs are stored and can be fetched unchanged, and their BODYSTRUCTURE has a bounded
/// size.
#[tokio::test(flavor = "multi_thread")]
async fn mime_bombs_are_stored_with_bounded_bodystructure() {
    let server = TestServer::start().await;
    let mut nested = String::new();
    for level in 0..10_000 {
        nested +=
            &format!("Content-Type: multipart/mixed; boundary=b{level}\r\n\r\n--b{level}\r\n");
    }
    let many = format!(
        "Content-Type: multipart/mixed; boundary=b\r\n\r\n{}",
        "--b\r\n\r\nx\r\n".repeat(100_000)
    );
    let messages = "Content-Type: message/rfc822\r\n\r\n".repeat(10_000);
    let mut c = server.login("ada").await;
    assert!(c.command("SELECT INBOX").await.is_ok());
    for (at, message) in [nested, many, messages].iter().enumerate() {
        let seq = at + 1;
        let started = ProcessTime::now();
        assert!(c.append("INBOX", message.as_bytes()).await.is_ok());
        let described = c.command(&format!("FETCH {seq} (BODYSTRUCTURE RFC822.SIZE)")).await;
        assert!(described.is_ok() && described.contains(&format!("RFC822.SIZE {}", message.len())));
        assert!(described.0.len() < 1 << 20, "{} bytes", described.0.len());
        let elapsed = started.elapsed();
        println!("{} bytes: {elapsed:?}, described in {}", message.len(), described.0.len());
        assert!(elapsed < Duration::from_secs(5), "{elapsed:?}");
        let whole = c.command(&format!("FETCH {seq} BODY.PEEK[]")).await;
        assert!(whole.contains(message));
    }
}

/// A30: No mailbox name gives access to another user's folders.
#[tokio::test(flavor = "multi_thread")]
async fn other_users_folders_are_inaccessible() {
    let server = TestServer::start().await;
    let mut ada = server.login("ada").await;
    assert!(ada.command("CREATE Secret").await.is_ok());
    assert!(ada.append("Secret", b"Subject: s\r\n\r\nsecret\r\n").await.is_ok());
    let mut bob = server.login("bob").await;
    assert!(!bob.command("LIST \"\" *").await.contains("Secret"));
    let id = server.ada.0;
    for name in [
        "Secret",
        "../ada/Secret",
        "user/ada/Secret",
        "~ada/Secret",
        "#user/ada",
        "%2e%2e/Secret",
        "/Secret",
        &format!("{id}/Secret"),
    ] {
        for command in ["SELECT", "EXAMINE", "DELETE", "SUBSCRIBE"] {
            let response = bob.command(&format!("{command} \"{name}\"")).await;
            assert!(response.contains(" NO "), "{command} {name}: {response}");
        }
        assert!(bob.command(&format!("STATUS \"{name}\" (MESSAGES)")).await.contains(" NO "));
    }
    assert!(ada.command("STATUS Secret (MESSAGES)").await.contains("MESSAGES 1"));
}

/// A50: Many concurrent slow clients use few resources, and other clients are still served.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_clients_do_not_delay_other_clients() {
    let server = TestServer::start().await;
    let mut slow = Vec::new();
    for _ in 0..100 {
        let mut c = server.connect().await;
        c.send(b"a LOGIN {4000}\r\n").await;
        c.send(b"x").await;
        slow.push(c);
    }
    let mut c = server.login("ada").await;
    assert!(c.command("NOOP").await.is_ok());
    assert_eq!(server.limiter.connections(), slow.len() + 1, "no stalled client had to leave");
}

/// A50: Covers trickling input, a stalled handshake, an unfinished literal and a client that never
/// reads.
#[tokio::test(flavor = "multi_thread")]
async fn clients_that_are_too_slow_are_disconnected() {
    let short = Duration::from_millis(400);
    // Each server shortens only the timeouts under test, so that none expires during an ordinary command.
    let timeouts = Timeouts { pre_login: short, login: short * 10, ..Timeouts::DEFAULT };
    let server = TestServer::with_timeouts(timeouts).await;

    let mut slow_client = server.connect_plaintext().await;
    for byte in b"a LOGIN ada and so on, without an end" {
        if tokio::io::AsyncWriteExt::write_all(&mut slow_client.stream, &[*byte]).await.is_err() {
            break;
        }
        tokio::time::sleep(short / 10).await;
    }
    assert!(slow_client.read_to_end().await.contains("* BYE disconnected for inactivity"));
    let stalled = TcpStream::connect(server.tls).await.unwrap();
    wait_until_disconnected(&server).await;
    drop(stalled);

    let server = TestServer::with_timeouts(Timeouts { read: short, ..Timeouts::DEFAULT }).await;
    let mut unfinished = server.login("ada").await;
    unfinished.send(b"a APPEND INBOX {1000+}\r\nSubject").await;
    assert!(unfinished.read_to_end().await.contains("* BYE"));

    let server = TestServer::with_timeouts(Timeouts { write: short, ..Timeouts::DEFAULT }).await;
    let mut c = server.login("ada").await;
    let large = [b"Subject: large\r\n\r\n".to_vec(), vec![b'x'; 12 << 20]].concat();
    assert!(c.append("INBOX", &large).await.is_ok());
    assert!(c.command("SELECT INBOX").await.is_ok());
    c.send(b"a FETCH 1 BODY.PEEK[]\r\n").await;
    // The client never reads the response.
    wait_until_disconnected(&server).await;
}

async fn wait_until_disconnected(server: &TestServer) {
    eventually("no connections", async || server.limiter.connections(), |open| *open == 0).await;
}

/// Returns the resident memory of this process in bytes.
fn resident_bytes() -> usize {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
    statm.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * 4096
}

/// A11: Measures idle connections that have each sent an incomplete command.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_connection_costs_a_fixed_amount_of_memory() {
    const CONNECTIONS: usize = 400;
    let server = TestServer::start().await;
    server.set(posthouse_directory::key::SESSIONS_PER_ADDRESS, "5000").await;
    let mut open = vec![server.connect_plaintext().await];
    let before = resident_bytes();
    for _ in 0..CONNECTIONS {
        let mut c = server.connect_plaintext().await;
        c.send(&[b"a NOOP ".to_vec(), vec![b'x'; 7_000]].concat()).await;
        open.push(c);
    }
    // The response arrives after the server has read all earlier input.
    assert!(open[0].command("NOOP").await.is_ok());
    let per_connection = resident_bytes().saturating_sub(before) / CONNECTIONS;
    println!("{per_connection} bytes for each connection, client and server");
    // The limit includes the buffer of the test client.
    assert!(per_connection < 96 * 1024, "{per_connection}");
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_per_address_are_limited() {
    let server = TestServer::start().await;
    server.set(posthouse_directory::key::SESSIONS_PER_ADDRESS, "2").await;
    let (_a, _b) = (server.connect_plaintext().await, server.connect_plaintext().await);
    let third = server.connect_plaintext().await;
    assert!(third.greeting.starts_with("* BYE [UNAVAILABLE]"), "{}", third.greeting);
}

#[tokio::test(flavor = "multi_thread")]
async fn disabled_account_is_disconnected_promptly_even_in_idle() {
    let server = TestServer::start().await;
    let (mut idle, mut silent) = (server.login("ada").await, server.login("ada").await);
    let mut other = server.login("bob").await;
    idle.command("SELECT INBOX").await;
    idle.send(b"i IDLE\r\n").await;
    idle.read_line().await;
    server.disable(server.ada).await;
    for client in [&mut idle, &mut silent] {
        let output = client.read_to_end().await;
        assert!(output.contains("* BYE the account is no longer enabled"), "{output}");
    }
    assert!(other.command("NOOP").await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_login_failures_and_shutdown_send_bye() {
    let server = TestServer::start().await;
    let mut c = server.connect().await;
    for _ in 0..4 {
        assert!(c.command("LOGIN ada wrong").await.contains("NO [AUTHENTICATIONFAILED]"));
    }
    assert!(c.command("LOGIN ada wrong").await.contains(" NO "));
    assert!(c.read_to_end().await.contains("* BYE"));
    let mut c = server.connect().await;
    server.stop.cancel();
    assert!(c.read_to_end().await.contains("* BYE server shutting down"));
}
