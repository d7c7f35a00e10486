//! Complete sessions over TLS against a real store, directory and authenticator.

mod clients;

use std::time::Duration;

use cpu_time::ProcessTime;

use crate::support::{PASSWORD, TEST_TIMEOUT, TestServer};

const MESSAGE: &[u8] = b"From: Ada <ada@example.test>\r\nTo: bob@example.test\r\n\
Subject: hello\r\nMessage-ID: <1@example.test>\r\nDate: Tue, 24 Nov 2026 10:00:00 +0000\r\n\
Content-Type: multipart/mixed; boundary=b\r\nMIME-Version: 1.0\r\n\r\npreamble\r\n--b\r\n\
Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: base64\r\n\r\naGVsbG8gd29ybGQ=\r\n\
--b\r\nContent-Type: message/rfc822\r\n\r\nSubject: inner\r\n\r\ninner text\r\n--b--\r\n";

#[tokio::test(flavor = "multi_thread")]
async fn append_fetch_store_copy_move_and_expunge_work_end_to_end() {
    let server = TestServer::start().await;
    let mut c = server.login("ada").await;
    let appended = c.append("INBOX", MESSAGE).await;
    assert!(appended.is_ok() && appended.contains("[APPENDUID "), "{appended}");
    let selected = c.command("SELECT inbox").await;
    assert!(
        selected.is_ok() && selected.contains("* 1 EXISTS") && selected.contains("[READ-WRITE]"),
        "{selected}"
    );
    let uid_validity = selected.0.split("UIDVALIDITY ").nth(1).unwrap().split(']').next().unwrap();
    assert!(appended.contains(&format!("[APPENDUID {uid_validity} 1]")), "{appended}");

    for (command, expected) in [
        ("FETCH 1 (UID RFC822.SIZE FLAGS)", format!("* 1 FETCH (UID 1 RFC822.SIZE {} FLAGS ())", MESSAGE.len())),
        ("FETCH 1 ENVELOPE", "* 1 FETCH (ENVELOPE (\"Tue, 24 Nov 2026 10:00:00 +0000\" \"hello\" ((\"Ada\" NIL \"ada\" \"example.test\")) ((\"Ada\" NIL \"ada\" \"example.test\")) ((\"Ada\" NIL \"ada\" \"example.test\")) ((NIL NIL \"bob\" \"example.test\")) NIL NIL NIL \"<1@example.test>\"))".into()),
        ("FETCH 1 BODY", "* 1 FETCH (BODY ((\"text\" \"plain\" (\"charset\" \"utf-8\") NIL NIL \"base64\" 16 1)".into()),
        ("FETCH 1 BODY.PEEK[1]", "* 1 FETCH (BODY[1] {16}\r\naGVsbG8gd29ybGQ=)".into()),
        ("FETCH 1 BODY.PEEK[1.MIME]", "* 1 FETCH (BODY[1.MIME] {78}".into()),
        ("FETCH 1 BINARY.PEEK[1]", "* 1 FETCH (BINARY[1] {11}\r\nhello world)".into()),
        ("FETCH 1 BINARY.SIZE[1]", "* 1 FETCH (BINARY.SIZE[1] 11)".into()),
        ("FETCH 1 BODY.PEEK[2.HEADER.FIELDS (Subject)]", "* 1 FETCH (BODY[2.HEADER.FIELDS (Subject)] {18}\r\nSubject: inner\r\n\r\n)".into()),
        ("FETCH 1 BODY.PEEK[2.TEXT]", "* 1 FETCH (BODY[2.TEXT] {10}\r\ninner text)".into()),
        ("FETCH 1 BODY.PEEK[7]", "* 1 FETCH (BODY[7] NIL)".into()),
        ("FETCH 1 BODY.PEEK[]<5.3>", "* 1 FETCH (BODY[]<5> {3}\r\n Ad)".into()),
        ("FETCH 1 BODY.PEEK[HEADER.FIELDS (SUBJECT)]", "* 1 FETCH (BODY[HEADER.FIELDS (SUBJECT)] {18}\r\nSubject: hello\r\n\r\n)".into()),
        ("SEARCH SUBJECT hello", "* SEARCH 1\r\n".into()),
        ("SEARCH RETURN (MIN MAX COUNT) UNSEEN", " MIN 1 MAX 1 COUNT 1\r\n".into()),
        ("UID SEARCH SEEN", "* SEARCH\r\n".into()),
        // A fetch without PEEK sets \Seen.
        ("FETCH 1 BODY[TEXT]", " FLAGS (\\Seen))".into()),
        ("UID SEARCH SEEN", "* SEARCH 1\r\n".into()),
        ("STORE 1 +FLAGS ($Work \\Flagged)", "* 1 FETCH (UID 1 FLAGS (\\Flagged \\Seen $Work))".into()),
        ("STORE 1 -FLAGS.SILENT (\\Flagged)", "t".into()),
        ("FETCH 1 FLAGS", "* 1 FETCH (FLAGS (\\Seen $Work))".into()),
        ("CREATE \"Entw&APw-rfe/x\"", "OK done".into()),
        ("LIST \"\" \"Entw*\"", "* LIST (\\HasChildren) \"/\" \"Entw&APw-rfe\"".into()),
        ("LIST (SPECIAL-USE) \"\" *", "\\Sent) \"/\" \"Sent\"".into()),
        ("COPY 1 nowhere", "NO [TRYCREATE]".into()),
        ("COPY 1 \"Entw&APw-rfe\"", "OK [COPYUID ".into()),
        ("STATUS \"Entw&APw-rfe\" (MESSAGES UIDNEXT SIZE)", format!("(MESSAGES 1 UIDNEXT 2 SIZE {})", MESSAGE.len())),
        ("MOVE 1 Trash", "* 1 EXPUNGE".into()),
        ("SELECT Trash", "* 1 EXISTS".into()),
        ("STORE 1 +FLAGS (\\Deleted)", "\\Deleted".into()),
        ("EXPUNGE", "* 1 EXPUNGE".into()),
        ("FETCH 1 FLAGS", "BAD".into()),
        ("NOOP", "OK".into()),
        ("DELETE INBOX", "NO [CANNOT]".into()),
        ("DELETE \"Entw&APw-rfe\"", "NO [HASCHILDREN]".into()),
        ("GETQUOTAROOT INBOX", "* QUOTAROOT \"INBOX\" \"\"".into()),
        ("ENABLE IMAP4rev2", "* ENABLED IMAP4rev2".into()),
        ("LIST \"\" \"Entw*\"", "\"Entw\u{fc}rfe/x\"".into()),
        ("ID NIL", "\"support-url\" \"https://mail.example.test/source\"".into()),
        ("LOGOUT", "* BYE".into()),
    ] {
        let response = c.command(command).await;
        assert!(response.contains(&expected), "{command}: {response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_reports_a_delivery_without_any_timer() {
    let (server, _guard) = TestServer::without_timers().await;
    let mut c = server.login("ada").await;
    assert!(c.command("SELECT INBOX").await.is_ok());
    c.send(b"i IDLE\r\n").await;
    assert_eq!(c.read_line().await.as_deref(), Some("+ idling"));
    for count in 1..=20 {
        server.deliver(server.ada, MESSAGE).await;
        assert_eq!(c.read_line().await, Some(format!("* {count} EXISTS")));
    }
    c.send(b"DONE\r\n").await;
    assert!(c.read_response("i").await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_by_other_sessions_are_reported_only_when_allowed() {
    let server = TestServer::start().await;
    let (mut a, mut b) = (server.login("ada").await, server.login("ada").await);
    for _ in 0..5 {
        server.deliver(server.ada, MESSAGE).await;
    }
    assert!(a.command("SELECT INBOX").await.contains("* 5 EXISTS"));
    assert!(b.command("SELECT INBOX").await.contains("* 5 EXISTS"));
    assert!(b.command("STORE 2,4 +FLAGS.SILENT (\\Deleted)").await.is_ok());
    assert!(b.command("EXPUNGE").await.contains("* 4 EXPUNGE\r\n* 2 EXPUNGE"));
    server.deliver(server.ada, MESSAGE).await;
    // Sequence numbers stay stable during commands that use them.
    let fetched = a.command("FETCH 5 UID").await;
    assert!(fetched.contains("* 5 FETCH (UID 5)") && !fetched.contains("EXPUNGE"), "{fetched}");
    let expunged = a.command("FETCH 2 UID").await;
    assert!(expunged.is_ok() && !expunged.contains("FETCH ("), "{expunged}");
    let updates = a.command("NOOP").await;
    assert!(updates.contains("* 4 EXPUNGE\r\n* 2 EXPUNGE\r\n* 4 EXISTS"), "{updates}");
    assert!(a.command("FETCH 4 UID").await.contains("* 4 FETCH (UID 6)"));
    // Flag changes are reported too, except to the session that made them.
    let own = b.command("STORE 1 +FLAGS.SILENT (\\Flagged)").await;
    assert!(own.is_ok() && !own.contains("FETCH"), "{own}");
    assert!(!b.command("NOOP").await.contains("* 1 FETCH"));
    assert!(a.command("NOOP").await.contains("* 1 FETCH (UID 1 FLAGS (\\Flagged))"));
}

#[tokio::test(flavor = "multi_thread")]
async fn condstore_and_qresync_rfc7162() {
    let server = TestServer::start().await;
    let mut a = server.login("ada").await;
    for _ in 0..4 {
        server.deliver(server.ada, MESSAGE).await;
    }
    let selected = a.command("SELECT INBOX (CONDSTORE)").await;
    let number = |after: &str| -> u64 {
        let rest = selected.0.split(after).nth(1).unwrap();
        rest.split(']').next().unwrap().parse().unwrap()
    };
    let (modseq, validity) = (number("HIGHESTMODSEQ "), number("UIDVALIDITY "));
    let stored = a.command("STORE 1 +FLAGS.SILENT (\\Seen)").await;
    assert!(stored.contains("* 1 FETCH (UID 1 MODSEQ ("), "{stored}");
    let conflict =
        a.command(&format!("STORE 1:2 (UNCHANGEDSINCE {modseq}) +FLAGS (\\Flagged)")).await;
    assert!(
        conflict.is_ok() && conflict.contains("[MODIFIED 1]") && conflict.contains("* 2 FETCH"),
        "{conflict}"
    );
    let changed = a.command(&format!("FETCH 1:* FLAGS (CHANGEDSINCE {modseq})")).await;
    assert!(
        changed.contains("* 1 FETCH")
            && changed.contains("* 2 FETCH")
            && !changed.contains("* 3 FETCH"),
        "{changed}"
    );
    assert!(a.command("SEARCH MODSEQ 1").await.contains("(MODSEQ "));
    a.command("UID STORE 3 +FLAGS (\\Deleted)").await;
    assert!(a.command("UID EXPUNGE 3").await.contains("* 3 EXPUNGE"));

    let mut b = server.login("ada").await;
    let resync = format!("SELECT INBOX (QRESYNC ({validity} {modseq}))");
    assert!(!b.command(&resync).await.is_ok());
    assert!(b.command("ENABLE QRESYNC").await.contains("* ENABLED QRESYNC"));
    let resynced = b.command(&resync).await;
    assert!(resynced.is_ok() && resynced.contains("* VANISHED (EARLIER) 3"), "{resynced}");
    assert!(resynced.contains("* 1 FETCH (UID 1 FLAGS (\\Seen)"), "{resynced}");
    a.command("UID STORE 1 +FLAGS (\\Deleted)").await;
    a.command("EXPUNGE").await;
    assert!(b.command("NOOP").await.contains("* VANISHED 1\r\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_select_of_a_large_folder_reads_only_its_counters() {
    let server = TestServer::start().await;
    let mut c = server.login("ada").await;
    let count = 20_000;
    server.fill(server.ada, "Archive", count).await;
    let started = ProcessTime::now();
    let selected = c.command("SELECT Archive").await;
    let select = started.elapsed();
    assert!(selected.contains(&format!("* {count} EXISTS")), "{selected}");
    assert!(c.command(&format!("FETCH {count} UID")).await.contains(&format!("(UID {count})")));
    assert!(select < Duration::from_millis(200), "{select:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_store_and_expunge_work_beyond_the_store_batch_limit() {
    let server = TestServer::start().await;
    let (mut a, mut b) = (server.login("ada").await, server.login("ada").await);
    let count = posthouse_store::Request::MAX_ITEMS_PER_WRITE + 500;
    server.fill(server.ada, "Archive", count).await;
    assert!(a.command("SELECT Archive").await.is_ok());
    assert!(b.command("SELECT Archive").await.is_ok());
    let copied = a.command("COPY 1:* Trash").await;
    assert!(copied.contains(&format!(" 1:{count} 1:{count}] done")), "{copied}");
    assert!(a.command("STORE 1:* +FLAGS.SILENT (\\Deleted)").await.is_ok());
    let flagged = b.command("NOOP").await;
    assert_eq!(flagged.0.lines().filter(|line| line.contains("\\Deleted")).count(), count);
    let expunged = a.command("EXPUNGE").await;
    assert_eq!(expunged.0.lines().filter(|line| line.ends_with(" EXPUNGE")).count(), count);
    server.fill(server.ada, "Archive", 1).await;
    let updates = b.command("NOOP").await;
    assert!(updates.contains("* 1 EXPUNGE\r\n* 1 EXISTS"), "{}", updates.last_line());
}

#[tokio::test(flavor = "multi_thread")]
async fn fetch_returns_every_message_despite_large_envelopes() {
    let server = TestServer::start().await;
    let mut c = server.login("ada").await;
    let addresses = "\"A name that is long enough to add up\" <a@b.example>, ".repeat(4_000);
    let message = format!("From: x@y.z\r\nTo: {addresses}x@y.z\r\n\r\nbody\r\n");
    for _ in 0..40 {
        server.deliver(server.ada, message.as_bytes()).await;
    }
    assert!(c.command("SELECT INBOX").await.is_ok());
    let response = c.command("FETCH 1:* ENVELOPE").await;
    let response_count = response.0.lines().filter(|line| line.starts_with("* ")).count();
    assert!(
        response.is_ok() && response_count == 40,
        "{response_count} of 40 in {} bytes",
        response.0.len()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn login_requires_tls_and_compression_works_after_login() {
    let server = TestServer::start().await;
    let mut c = server.connect_plaintext().await;
    assert!(c.greeting.contains("LOGINDISABLED") && !c.greeting.contains("AUTH=PLAIN"));
    assert!(c.greeting.starts_with("* OK"), "{}", c.greeting);
    for refused in
        [format!("LOGIN ada \"{PASSWORD}\""), "AUTHENTICATE PLAIN".into(), "LOGIN {3}".into()]
    {
        let response = c.command(&refused).await;
        assert!(
            response.contains("NO [PRIVACYREQUIRED]") && !response.contains("+ "),
            "{response}"
        );
    }
    assert!(c.command("SELECT INBOX").await.contains(" BAD "));
    assert!(c.command("STARTTLS").await.is_ok());
    let mut c = server.upgrade(c).await;
    assert!(!c.command("CAPABILITY").await.contains("LOGINDISABLED"));
    let wrong = c.command("LOGIN ada wrong").await;
    let unknown = c.command("LOGIN nobody wrong").await;
    assert_eq!(
        wrong.last_line().split_once(' ').unwrap().1,
        unknown.last_line().split_once(' ').unwrap().1
    );
    c.send(b"s AUTHENTICATE PLAIN\r\n").await;
    assert_eq!(c.read_line().await.as_deref(), Some("+ "));
    c.send(b"*\r\n").await;
    assert!(c.read_response("s").await.contains("s BAD"));
    use base64::Engine as _;
    let plain = base64::engine::general_purpose::STANDARD.encode(format!("\0ada\0{PASSWORD}"));
    let response = c.command(&format!("AUTHENTICATE PLAIN {plain}")).await;
    assert!(response.is_ok() && response.contains("COMPRESS=DEFLATE"), "{response}");
    assert!(c.command("COMPRESS DEFLATE").await.is_ok());
    // Both directions use raw DEFLATE.
    let mut compressor = flate2::Compress::new(flate2::Compression::default(), false);
    let mut out = Vec::with_capacity(1024);
    compressor.compress_vec(b"z NOOP\r\n", &mut out, flate2::FlushCompress::Sync).unwrap();
    c.send(&out).await;
    let mut chunk = [0; 256];
    let read = tokio::io::AsyncReadExt::read(&mut c.stream, &mut chunk);
    let count = tokio::time::timeout(TEST_TIMEOUT, read).await.unwrap().unwrap();
    let mut plain = Vec::with_capacity(1024);
    flate2::Decompress::new(false)
        .decompress_vec(&chunk[..count], &mut plain, flate2::FlushDecompress::Sync)
        .unwrap();
    assert_eq!(plain, b"z OK done\r\n");
}
