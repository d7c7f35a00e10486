//! Complete sessions over a socket against a real store, directory and authenticator.

use std::time::{Duration, Instant};

use posthouse_directory::{AccountId, AccountKind, AccountState, Delegate, DirectoryUpdate, User};
use posthouse_pop3::{codec::limits::Timeouts, server::LockConfig};
use posthouse_store::SharedMailboxAuditEntry;
use posthouse_testkit::eventually;

use crate::support;
use crate::support::{PASSWORD, TestServer};

#[tokio::test(flavor = "multi_thread")]
async fn list_retr_and_dele_work_and_unique_ids_persist() {
    let server = TestServer::start().await;
    for text in ["Subject: one\r\n\r\n.\r\n..\r\nend\r\n", "Subject: two\r\n\r\nx\r\n", "z\r\n"] {
        server.deliver(server.ada, text.as_bytes()).await;
    }
    let mut c = server.login("ada").await;
    assert!(c.command("STAT").await.starts_with("+OK 3 "));
    let ids = c.multiline_command("UIDL").await;
    let sizes = c.multiline_command("LIST").await;
    assert_eq!((ids.len(), sizes.len()), (4, 4), "{ids:?} {sizes:?}");
    let read = c.multiline_command("RETR 1").await;
    assert_eq!(read[read.len() - 3..], [".", "..", "end"]);
    let octets: usize = read[1..].iter().map(|line| line.len() + 2).sum();
    assert_eq!(sizes[1], format!("1 {octets}"));
    assert_eq!(c.multiline_command("TOP 2 0").await.last().map(String::as_str), Some(""));
    assert!(c.command("DELE 1").await.starts_with("+OK"));
    assert_eq!(server.uids(server.ada).await, [1, 2, 3]);
    let bye = c.command("QUIT").await;
    assert!(bye.starts_with("+OK 1 messages deleted"), "{bye}");
    assert_eq!(c.read_to_end().await, "");
    assert_eq!(server.uids(server.ada).await, [2, 3]);

    // An immediate second login succeeds without `[IN-USE]`.
    let mut c = server.login("ada").await;
    let again = c.multiline_command("UIDL").await;
    let tail = |line: &String| line.split_once(' ').unwrap().1.to_owned();
    let (before, after) = (ids[2..].iter().map(tail), again[1..].iter().map(tail));
    assert!(before.eq(after), "{ids:?} {again:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_commands_retrieve_a_large_message_intact() {
    let server = TestServer::start().await;
    let line = format!(".{}\r\n", "x".repeat(70));
    let text = format!("Subject: large\r\n\r\n{}", line.repeat(100_000));
    server.deliver(server.ada, text.as_bytes()).await;
    server.deliver(server.ada, b"Subject: small\r\n\r\nhello\r\n").await;
    let mut c = server.connect().await;
    let commands = format!(
        "CAPA\r\nUSER ada\r\nPASS {PASSWORD}\r\nSTAT\r\nRETR 1\r\nRETR 2\r\nDELE 1\r\nQUIT\r\n"
    );
    c.send(commands.as_bytes()).await;
    let all = c.read_to_end().await;
    let dotted = all.lines().filter(|line| line.starts_with("..x") && line.len() == 72).count();
    assert_eq!(dotted, 100_000);
    assert!(all.contains("\nhello\n.\n+OK message 1 marked for deletion\n"), "{}", &all[..2000]);
    assert!(all.ends_with("+OK 1 messages deleted, logging out\n"));
    assert_eq!(server.uids(server.ada).await, [2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn stls_and_sasl_work_with_and_without_initial_response() {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let server = TestServer::start().await;
    let plain = STANDARD.encode(format!("\0ada\0{PASSWORD}"));
    let mut c = server.connect_plaintext().await;
    let before = c.multiline_command("CAPA").await;
    assert!(before.iter().any(|line| line == "STLS"), "{before:?}");
    assert!(!before.iter().any(|line| line == "USER" || line.contains("PLAIN")), "{before:?}");
    for refused in [format!("AUTH PLAIN {plain}"), "USER ada".into(), "PASS x".into()] {
        assert!(c.command(&refused).await.starts_with("-ERR"), "{refused}");
    }
    assert!(c.command("STLS").await.starts_with("+OK"));
    let mut c = server.upgrade(c).await;
    let after = c.multiline_command("CAPA").await;
    assert!(after.iter().any(|line| line == "USER"), "{after:?}");
    assert!(!after.iter().any(|line| line == "STLS"), "{after:?}");
    assert!(c.command("STLS").await.starts_with("-ERR"));
    assert!(c.command(&format!("AUTH PLAIN {plain}")).await.starts_with("+OK"));
    c.command("QUIT").await;

    let mut c = server.connect().await;
    assert_eq!(c.command("AUTH PLAIN").await, "+ ");
    assert_eq!(c.command("*").await, "-ERR cancelled");
    assert_eq!(c.command("AUTH LOGIN").await, format!("+ {}", STANDARD.encode("Username:")));
    assert_eq!(
        c.command(&STANDARD.encode("ada")).await,
        format!("+ {}", STANDARD.encode("Password:"))
    );
    assert_eq!(c.command(&STANDARD.encode("wrong")).await, "-ERR [AUTH] authentication failed");
    assert!(c.command("AUTH PLAIN =").await.starts_with("-ERR"));
    assert!(c.command("AUTH PLAIN !!").await.starts_with("-ERR invalid base64"));
    // The fifth failed login closes the connection.
    assert!(c.command("AUTH X-UNKNOWN").await.starts_with("-ERR"));
    assert_eq!(c.read_to_end().await, "");
}

/// The lock is exclusive across all nodes (RFC 1939 §4), and the client is told why its login
/// failed (RFC 2449 §8.1.2).
#[tokio::test(flavor = "multi_thread")]
async fn maildrop_lock_is_exclusive_across_the_cluster() {
    let server = TestServer::start().await;
    let other = server.second_node("other.example.test").await;
    let mut first = server.login("ada").await;
    for address in [server.tls, other] {
        let mut second = server.connect_to(address).await;
        assert_eq!(
            second.login("ada").await,
            "-ERR [IN-USE] the mailbox is locked by another POP3 session"
        );
        assert!(second.login("bob").await.starts_with("+OK"), "others are not concerned");
        second.command("QUIT").await;
    }
    // QUIT releases the lock before its response is sent, and a dropped connection releases it too.
    assert!(first.command("QUIT").await.starts_with("+OK"));
    let mut second = server.connect_to(other).await;
    assert!(second.login("ada").await.starts_with("+OK"));
    drop(second);
    let login = async || server.connect().await.login("ada").await;
    eventually("the release of the lock", login, |line| line.starts_with("+OK")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_is_renewed_while_held_and_stale_locks_are_reclaimed() {
    let lock_config = LockConfig {
        ttl: Duration::from_millis(1_500),
        renewal_interval: Duration::from_millis(300),
    };
    let server = TestServer::with_timeouts(Timeouts::DEFAULT, lock_config).await;
    let mut updates = server.directory.updates();
    let mut holder = server.login("ada").await;
    // The entry that the login wrote expires within `ttl`, so only a renewal can outlast that.
    let started = Instant::now();
    let is_locked = || server.directory.ephemeral("pop3", server.ada.0.as_bytes()).is_some();
    // The first counted update is the acquisition of the lock.
    let mut renewals = 0;
    while renewals < 3 || started.elapsed() <= lock_config.ttl || !is_locked() {
        assert!(started.elapsed() < support::TEST_TIMEOUT, "the lock is not renewed");
        let update = tokio::time::timeout(support::TEST_TIMEOUT, updates.recv()).await.unwrap();
        renewals +=
            usize::from(matches!(update, Ok(DirectoryUpdate::Ephemeral(space)) if space == "pop3"));
    }
    assert!(holder.command("NOOP").await.starts_with("+OK"));
    holder.command("QUIT").await;

    // A lock left by a failed node is reclaimed immediately by the same node, and by other nodes
    // after it expires.
    server.insert_lock(server.ada, "mail.example.test", Duration::from_secs(3600)).await;
    let mut again = server.login("ada").await;
    again.command("QUIT").await;
    let started = Instant::now();
    server.insert_lock(server.ada, "dead.example.test", Duration::from_secs(1)).await;
    let login = async || server.connect().await.login("ada").await;
    let is_unlocked = |line: &String| !line.starts_with("-ERR [IN-USE]");
    let response = eventually("the expiry of the lock", login, is_unlocked).await;
    assert!(response.starts_with("+OK"), "{response}");
    assert!(started.elapsed() >= Duration::from_millis(900), "{:?}", started.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_lost_its_lock_ends_and_deletes_nothing() {
    let server = TestServer::start().await;
    server.deliver(server.ada, b"Subject: x\r\n\r\n").await;
    let mut c = server.login("ada").await;
    assert!(c.command("DELE 1").await.starts_with("+OK"));
    server.insert_lock(server.ada, "other.example.test", Duration::from_secs(60)).await;
    assert_eq!(
        c.command("QUIT").await,
        "-ERR [IN-USE] the mailbox is locked by another POP3 session"
    );
    assert_eq!(c.read_to_end().await, "");
    assert_eq!(server.uids(server.ada).await, [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn disabled_account_is_disconnected_whether_active_or_idle() {
    let server = TestServer::start().await;
    server.deliver(server.ada, b"Subject: x\r\n\r\n").await;
    let mut active = server.login("ada").await;
    let mut silent = server.login("bob").await;
    active.command("DELE 1").await;
    server.disable(server.ada).await;
    server.disable(server.bob).await;
    let expected = "-ERR [SYS/PERM] the account is no longer enabled";
    assert_eq!(active.command("QUIT").await, expected);
    assert_eq!(silent.read_to_end().await.trim_end(), expected);
    assert_eq!(server.uids(server.ada).await, [1], "nothing was deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_in_a_shared_mailbox_is_recorded_under_the_member() {
    let server = TestServer::start().await;
    let state = AccountState::SharedMailbox;
    let info = server.add_account("info", AccountKind::User(User::default()), state).await;
    server.create_mailbox(info, None).await;
    server.change(Delegate { owner: info, delegate: AccountId(server.bob.0) }.set(true)).await;
    server.fill(server.mailbox("info"), "INBOX", 1).await;
    let mut client = server.login("bob/info").await;
    for command in ["DELE 1", "QUIT"] {
        assert!(client.command(command).await.starts_with("+OK"), "{command}");
    }
    let log = server.folder("info", SharedMailboxAuditEntry::FOLDER).await.concat();
    assert!(log.contains("bob@example.test") && log.contains("Deleted: x"), "{log}");
}
