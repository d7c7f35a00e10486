//! Tests for the attacks in the reliability catalogue that apply to IMAP.

use std::time::{Duration, Instant};

use posthouse_imap::codec::limits::Waits;
use tokio::net::TcpStream;

use crate::support::Server;

/// A3: Plaintext sent before the TLS handshake is never treated as input from the TLS session.
#[tokio::test(flavor = "multi_thread")]
async fn commands_injected_before_tls_close_the_connection() {
    let server = Server::start().await;
    let mut c = server.connect_clear().await;
    c.send(b"a STARTTLS\r\nb NOOP\r\n").await;
    let seen = c.end().await;
    assert!(!seen.contains("b OK") && !seen.contains("a OK"), "{seen}");
}

/// A11, over a socket: The limits apply before login, and other clients are still served.
#[tokio::test(flavor = "multi_thread")]
async fn huge_literals_and_lines_end_at_a_stated_limit() {
    let server = Server::start().await;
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
        let seen = c.end().await;
        assert!(seen.contains(expected), "{expected}: {seen}");
    }
    let mut c = server.sign_on("ada").await;
    let limit = server.directory.integer(posthouse_directory::key::SMTP_MAX_MESSAGE);
    let refused = c.command(&format!("APPEND INBOX {{{}}}", limit + 1)).await;
    assert!(refused.has("NO [TOOBIG]") && !refused.has("+ "), "{refused}");
    assert!(c.command("NOOP").await.ok());
}

/// A12: Each command completes or is rejected within 2 seconds, so that it barely affects other
/// clients.
#[tokio::test(flavor = "multi_thread")]
async fn algorithmic_bombs_take_under_two_seconds() {
    let server = Server::start().await;
    let addresses = "a@b.c, ".repeat(500_000);
    let message = format!("From: x@y.z\r\nTo: {addresses}x@y.z\r\nSubject: s\r\n\r\nbody\r\n");
    let mut c = server.sign_on("ada").await;
    assert!(c.append("INBOX", message.as_bytes()).await.ok());
    server.fill(server.ada, "INBOX", 1_000).await;
    assert!(c.command("SELECT INBOX").await.ok());
    let ors = format!("SEARCH {}ALL ALL", "OR ALL ".repeat(8_000));
    let set = format!("FETCH {}1:* UID", "1:*,".repeat(15_000));
    let scattered: Vec<String> = (1..=10_000).rev().map(|n| n.to_string()).collect();
    let backwards = format!("UID FETCH {} UID", scattered.join(","));
    let pattern = format!("LIST \"\" \"{}b\"", "*a".repeat(1_900));
    for command in ["FETCH 1 (ENVELOPE BODYSTRUCTURE)", &ors, &set, &backwards, &pattern] {
        let started = Instant::now();
        let answer = c.command(command).await;
        let took = started.elapsed();
        let head = &command[..command.len().min(40)];
        println!("{head}: {took:?}, {} bytes", answer.0.len());
        assert!(took < Duration::from_secs(2), "{head}: {took:?}");
    }
}

/// A13: MIME bombs are stored and can be fetched unchanged, and their BODYSTRUCTURE has a bounded
/// size.
#[tokio::test(flavor = "multi_thread")]
async fn mime_bombs_are_kept_and_described_within_bounds() {
    let server = Server::start().await;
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
    let mut c = server.sign_on("ada").await;
    assert!(c.command("SELECT INBOX").await.ok());
    for (at, message) in [nested, many, messages].iter().enumerate() {
        let seq = at + 1;
        let started = Instant::now();
        assert!(c.append("INBOX", message.as_bytes()).await.ok());
        let described = c.command(&format!("FETCH {seq} (BODYSTRUCTURE RFC822.SIZE)")).await;
        assert!(described.ok() && described.has(&format!("RFC822.SIZE {}", message.len())));
        assert!(described.0.len() < 1 << 20, "{} bytes", described.0.len());
        let took = started.elapsed();
        println!("{} bytes: {took:?}, described in {}", message.len(), described.0.len());
        assert!(took < Duration::from_secs(5), "{took:?}");
        let whole = c.command(&format!("FETCH {seq} BODY.PEEK[]")).await;
        assert!(whole.has(message));
    }
}

/// A30: No mailbox name gives access to another user's folders.
#[tokio::test(flavor = "multi_thread")]
async fn another_users_folders_do_not_exist() {
    let server = Server::start().await;
    let mut ada = server.sign_on("ada").await;
    assert!(ada.command("CREATE Secret").await.ok());
    assert!(ada.append("Secret", b"Subject: s\r\n\r\nsecret\r\n").await.ok());
    let mut bob = server.sign_on("bob").await;
    assert!(!bob.command("LIST \"\" *").await.has("Secret"));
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
            let answer = bob.command(&format!("{command} \"{name}\"")).await;
            assert!(answer.has(" NO "), "{command} {name}: {answer}");
        }
        assert!(bob.command(&format!("STATUS \"{name}\" (MESSAGES)")).await.has(" NO "));
    }
    assert!(ada.command("STATUS Secret (MESSAGES)").await.has("MESSAGES 1"));
}

/// A50: Many concurrent slow clients use few resources, and other clients are still served.
#[tokio::test(flavor = "multi_thread")]
async fn clients_that_never_finish_do_not_disturb_others() {
    let server = Server::start().await;
    let mut slow = Vec::new();
    for _ in 0..100 {
        let mut c = server.connect().await;
        c.send(b"a LOGIN {4000}\r\n").await;
        c.send(b"x").await;
        slow.push(c);
    }
    let started = Instant::now();
    let mut c = server.sign_on("ada").await;
    assert!(c.command("NOOP").await.ok());
    assert!(started.elapsed() < Duration::from_secs(2), "{:?}", started.elapsed());
}

/// A50: Covers trickling input, a stalled handshake, an unfinished literal and a client that never
/// reads.
#[tokio::test(flavor = "multi_thread")]
async fn clients_that_are_too_slow_are_disconnected() {
    let short = Duration::from_millis(400);
    // Each server shortens only the timeouts under test, so that none expires during an ordinary command.
    let waits = Waits { before: short, sign_on: short * 10, ..Waits::STANDARD };
    let server = Server::with_waits(waits).await;

    let started = Instant::now();
    let mut drip = server.connect_clear().await;
    for byte in b"a LOGIN ada and so on, without an end" {
        if tokio::io::AsyncWriteExt::write_all(&mut drip.stream, &[*byte]).await.is_err() {
            break;
        }
        tokio::time::sleep(short / 10).await;
    }
    assert!(drip.end().await.contains("* BYE you were silent for too long"));
    let stalled = TcpStream::connect(server.tls).await.unwrap();
    wait_until_gone(&server).await;
    assert!(started.elapsed() < Duration::from_secs(8), "{:?}", started.elapsed());
    drop(stalled);

    let server = Server::with_waits(Waits { within: short, ..Waits::STANDARD }).await;
    let mut unfinished = server.sign_on("ada").await;
    unfinished.send(b"a APPEND INBOX {1000+}\r\nSubject").await;
    assert!(unfinished.end().await.contains("* BYE"));

    let server = Server::with_waits(Waits { write: short, ..Waits::STANDARD }).await;
    let mut c = server.sign_on("ada").await;
    let large = [b"Subject: large\r\n\r\n".to_vec(), vec![b'x'; 12 << 20]].concat();
    assert!(c.append("INBOX", &large).await.ok());
    assert!(c.command("SELECT INBOX").await.ok());
    c.send(b"a FETCH 1 BODY.PEEK[]\r\n").await;
    // The client never reads the response.
    wait_until_gone(&server).await;
}

async fn wait_until_gone(server: &Server) {
    let deadline = Instant::now() + Duration::from_secs(15);
    while server.gate.connections() > 0 {
        assert!(Instant::now() < deadline, "{} connections", server.gate.connections());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Returns the resident memory of this process in bytes.
fn resident() -> usize {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
    statm.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * 4096
}

/// A11: Measures idle connections that have each sent an incomplete command.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_connection_costs_a_fixed_amount_of_memory() {
    const CONNECTIONS: usize = 400;
    let server = Server::start().await;
    server.set(posthouse_directory::key::SESSIONS_PER_ADDRESS, "5000").await;
    let mut open = vec![server.connect_clear().await];
    let before = resident();
    for _ in 0..CONNECTIONS {
        let mut c = server.connect_clear().await;
        c.send(&[b"a NOOP ".to_vec(), vec![b'x'; 7_000]].concat()).await;
        open.push(c);
    }
    // The response arrives after the server has read all earlier input.
    assert!(open[0].command("NOOP").await.ok());
    let each = resident().saturating_sub(before) / CONNECTIONS;
    println!("{each} bytes for each connection, client and server");
    // The limit includes the buffer of the test client.
    assert!(each < 96 * 1024, "{each}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_address_gets_only_so_many_connections() {
    let server = Server::start().await;
    server.set(posthouse_directory::key::SESSIONS_PER_ADDRESS, "2").await;
    let (_a, _b) = (server.connect_clear().await, server.connect_clear().await);
    let third = server.connect_clear().await;
    assert!(third.greeting.starts_with("* BYE [UNAVAILABLE]"), "{}", third.greeting);
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_leaves_the_company_is_signed_out_within_seconds_also_in_idle() {
    let server = Server::start().await;
    let (mut idle, mut silent) = (server.sign_on("ada").await, server.sign_on("ada").await);
    let mut other = server.sign_on("bob").await;
    idle.command("SELECT INBOX").await;
    idle.send(b"i IDLE\r\n").await;
    idle.line().await;
    let started = Instant::now();
    server.disable(server.ada).await;
    for client in [&mut idle, &mut silent] {
        let seen = client.end().await;
        assert!(seen.contains("* BYE the account is no longer enabled"), "{seen}");
    }
    assert!(started.elapsed() < Duration::from_secs(3), "{:?}", started.elapsed());
    assert!(other.command("NOOP").await.ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn guessing_passwords_ends_the_connection_and_stopping_says_good_bye() {
    let server = Server::start().await;
    let mut c = server.connect().await;
    for _ in 0..4 {
        assert!(c.command("LOGIN ada wrong").await.has("NO [AUTHENTICATIONFAILED]"));
    }
    assert!(c.command("LOGIN ada wrong").await.has(" NO "));
    assert!(c.end().await.contains("* BYE"));
    let mut c = server.connect().await;
    server.stop.cancel();
    assert!(c.end().await.contains("* BYE the server is going down"));
}
