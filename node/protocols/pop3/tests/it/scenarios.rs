//! Complete sessions over a socket against a real store, directory and authenticator.

use std::time::{Duration, Instant};

use posthouse_directory::Update;
use posthouse_pop3::{codec::limits::Waits, serve::Terms};

use crate::support;
use crate::support::{PASSWORD, Server};

#[tokio::test(flavor = "multi_thread")]
async fn mail_is_listed_read_and_deleted_at_quit_and_keeps_its_unique_ids() {
    let server = Server::start().await;
    for text in ["Subject: one\r\n\r\n.\r\n..\r\nend\r\n", "Subject: two\r\n\r\nx\r\n", "z\r\n"] {
        server.deliver(server.ada, text.as_bytes()).await;
    }
    let mut c = server.sign_on("ada").await;
    assert!(c.say("STAT").await.starts_with("+OK 3 "));
    let ids = c.lines("UIDL").await;
    let sizes = c.lines("LIST").await;
    assert_eq!((ids.len(), sizes.len()), (4, 4), "{ids:?} {sizes:?}");
    let read = c.lines("RETR 1").await;
    assert_eq!(read[read.len() - 3..], [".", "..", "end"]);
    let octets: usize = read[1..].iter().map(|line| line.len() + 2).sum();
    assert_eq!(sizes[1], format!("1 {octets}"));
    assert_eq!(c.lines("TOP 2 0").await.last().map(String::as_str), Some(""));
    assert!(c.say("DELE 1").await.starts_with("+OK"));
    assert_eq!(server.uids(server.ada).await, [1, 2, 3]);
    let bye = c.say("QUIT").await;
    assert!(bye.starts_with("+OK 1 messages deleted"), "{bye}");
    assert_eq!(c.end().await, "");
    assert_eq!(server.uids(server.ada).await, [2, 3]);

    // An immediate second login succeeds without `[IN-USE]`.
    let mut c = server.sign_on("ada").await;
    let again = c.lines("UIDL").await;
    let tail = |line: &String| line.split_once(' ').unwrap().1.to_owned();
    let (before, after) = (ids[2..].iter().map(tail), again[1..].iter().map(tail));
    assert!(before.eq(after), "{ids:?} {again:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_message_is_sent_whole_and_commands_may_come_together() {
    let server = Server::start().await;
    let line = format!(".{}\r\n", "x".repeat(70));
    let text = format!("Subject: large\r\n\r\n{}", line.repeat(100_000));
    server.deliver(server.ada, text.as_bytes()).await;
    server.deliver(server.ada, b"Subject: small\r\n\r\nhello\r\n").await;
    let mut c = server.connect().await;
    let commands = format!(
        "CAPA\r\nUSER ada\r\nPASS {PASSWORD}\r\nSTAT\r\nRETR 1\r\nRETR 2\r\nDELE 1\r\nQUIT\r\n"
    );
    let begin = Instant::now();
    c.send(commands.as_bytes()).await;
    let all = c.end().await;
    println!("{} bytes in {:?}", all.len(), begin.elapsed());
    let dotted = all.lines().filter(|line| line.starts_with("..x") && line.len() == 72).count();
    assert_eq!(dotted, 100_000);
    assert!(all.contains("\nhello\n.\n+OK message 1 goes with QUIT\n"), "{}", &all[..2000]);
    assert!(all.ends_with("+OK 1 messages deleted, good bye\n"));
    assert_eq!(server.uids(server.ada).await, [2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn stls_leads_to_tls_and_sasl_takes_an_initial_response_or_none() {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let server = Server::start().await;
    let plain = STANDARD.encode(format!("\0ada\0{PASSWORD}"));
    let mut c = server.connect_clear().await;
    let before = c.lines("CAPA").await;
    assert!(before.iter().any(|line| line == "STLS"), "{before:?}");
    assert!(!before.iter().any(|line| line == "USER" || line.contains("PLAIN")), "{before:?}");
    for refused in [format!("AUTH PLAIN {plain}"), "USER ada".into(), "PASS x".into()] {
        assert!(c.say(&refused).await.starts_with("-ERR"), "{refused}");
    }
    assert!(c.say("STLS").await.starts_with("+OK"));
    let mut c = server.upgrade(c).await;
    let after = c.lines("CAPA").await;
    assert!(after.iter().any(|line| line == "USER"), "{after:?}");
    assert!(!after.iter().any(|line| line == "STLS"), "{after:?}");
    assert!(c.say("STLS").await.starts_with("-ERR"));
    assert!(c.say(&format!("AUTH PLAIN {plain}")).await.starts_with("+OK"));
    c.say("QUIT").await;

    let mut c = server.connect().await;
    assert_eq!(c.say("AUTH PLAIN").await, "+ ");
    assert_eq!(c.say("*").await, "-ERR cancelled");
    assert_eq!(c.say("AUTH LOGIN").await, format!("+ {}", STANDARD.encode("Username:")));
    assert_eq!(c.say(&STANDARD.encode("ada")).await, format!("+ {}", STANDARD.encode("Password:")));
    assert_eq!(c.say(&STANDARD.encode("wrong")).await, "-ERR [AUTH] sign-on failed");
    assert!(c.say("AUTH PLAIN =").await.starts_with("-ERR"));
    assert!(c.say("AUTH PLAIN !!").await.starts_with("-ERR no base64"));
    // The fifth failed login closes the connection.
    assert!(c.say("AUTH X-UNKNOWN").await.starts_with("-ERR"));
    assert_eq!(c.end().await, "");
}

/// The lock is exclusive across all nodes (RFC 1939 §4), and the client is told why its login
/// failed (RFC 2449 §8.1.2).
#[tokio::test(flavor = "multi_thread")]
async fn a_mailbox_has_one_session_in_the_whole_cluster() {
    let server = Server::start().await;
    let other = server.second_node("other.example.test").await;
    let mut first = server.sign_on("ada").await;
    for address in [server.tls, other] {
        let mut second = server.connect_to(address).await;
        assert_eq!(second.sign_on("ada").await, "-ERR [IN-USE] another session has the mailbox");
        assert!(second.sign_on("bob").await.starts_with("+OK"), "others are not concerned");
        second.say("QUIT").await;
    }
    // QUIT releases the lock before its response is sent, and a dropped connection releases it too.
    assert!(first.say("QUIT").await.starts_with("+OK"));
    let mut second = server.connect_to(other).await;
    assert!(second.sign_on("ada").await.starts_with("+OK"));
    drop(second);
    let deadline = Instant::now() + support::PATIENCE;
    loop {
        let mut third = server.connect().await;
        if third.sign_on("ada").await.starts_with("+OK") {
            break;
        }
        assert!(Instant::now() < deadline, "the lock of a broken connection stays");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_outlives_neither_its_node_nor_its_term_and_is_renewed_meanwhile() {
    let terms =
        Terms { expires: Duration::from_millis(1_500), renewed: Duration::from_millis(300) };
    let server = Server::with(Waits::STANDARD, terms).await;
    let mut updates = server.directory.updates();
    let mut held = server.sign_on("ada").await;
    // The first counted update is the acquisition of the lock.
    let begin = Instant::now();
    let mut renewals = 0;
    while renewals < 3 || begin.elapsed() < terms.expires {
        let update = tokio::time::timeout(support::PATIENCE, updates.recv()).await.unwrap();
        renewals += usize::from(matches!(update, Ok(Update::Ephemeral(space)) if space == "pop3"));
    }
    let other = server.second_node("other.example.test").await;
    let mut second = server.connect_to(other).await;
    assert!(second.sign_on("ada").await.starts_with("-ERR [IN-USE]"), "it was renewed");
    assert!(held.say("NOOP").await.starts_with("+OK"));
    held.say("QUIT").await;

    // A lock left by a failed node is reclaimed immediately by the same node, and by other nodes
    // after it expires.
    server.leave_lock(server.ada, "mail.example.test", Duration::from_secs(3600)).await;
    let mut again = server.sign_on("ada").await;
    again.say("QUIT").await;
    let begin = Instant::now();
    server.leave_lock(server.ada, "dead.example.test", Duration::from_secs(1)).await;
    loop {
        let mut client = server.connect().await;
        let answer = client.sign_on("ada").await;
        if answer.starts_with("+OK") {
            break;
        }
        assert!(answer.starts_with("-ERR [IN-USE]"), "{answer}");
        assert!(begin.elapsed() < support::PATIENCE);
    }
    assert!(begin.elapsed() >= Duration::from_millis(900), "{:?}", begin.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_lost_its_lock_ends_and_deletes_nothing() {
    let server = Server::start().await;
    server.deliver(server.ada, b"Subject: x\r\n\r\n").await;
    let mut c = server.sign_on("ada").await;
    assert!(c.say("DELE 1").await.starts_with("+OK"));
    server.leave_lock(server.ada, "other.example.test", Duration::from_secs(60)).await;
    assert_eq!(c.say("QUIT").await, "-ERR [IN-USE] another session has the mailbox");
    assert_eq!(c.end().await, "");
    assert_eq!(server.uids(server.ada).await, [1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disabled_account_is_out_at_its_next_command_and_when_it_is_silent() {
    let server = Server::start().await;
    server.deliver(server.ada, b"Subject: x\r\n\r\n").await;
    let mut talks = server.sign_on("ada").await;
    let mut silent = server.sign_on("bob").await;
    talks.say("DELE 1").await;
    server.disable(server.ada).await;
    server.disable(server.bob).await;
    let told = "-ERR [SYS/PERM] the account is no longer enabled";
    assert_eq!(talks.say("QUIT").await, told);
    let begin = Instant::now();
    assert_eq!(silent.end().await.trim_end(), told);
    assert!(begin.elapsed() < Duration::from_secs(15), "{:?}", begin.elapsed());
    assert_eq!(server.uids(server.ada).await, [1], "nothing was deleted");
}
