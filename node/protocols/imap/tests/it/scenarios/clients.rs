//! Replays the commands that common mail clients send to delete and redirect messages, create
//! folders and wait in IDLE.

use std::time::Duration;

use posthouse_imap::codec::limits::Timeouts;

use super::MESSAGE;
use crate::support::TestServer;

/// A command and the strings that its response must contain. A string with a `!` prefix must be
/// absent.
type Step = (&'static str, &'static [&'static str]);

/// Starts a server on which Ada has logged in once and has one message.
async fn server_with_one_message() -> TestServer {
    let server = TestServer::start().await;
    server.login("ada").await;
    server.deliver(server.ada, MESSAGE).await;
    server
}

/// Runs one client session against Ada's mailbox. Every command must succeed unless the step
/// expects NO.
async fn run_script(client_name: &str, server: &TestServer, steps: &[Step]) {
    let mut client = server.login("ada").await;
    for (command, expected) in steps {
        let response = match command.strip_prefix("APPEND ") {
            Some(folder) => client.append(folder, MESSAGE).await,
            None => client.command(command).await,
        };
        let may_fail = expected.iter().any(|pattern| pattern.starts_with("NO "));
        assert!(response.is_ok() || may_fail, "{client_name}: {command}: {response}");
        for pattern in *expected {
            let matched = match pattern.strip_prefix('!') {
                Some(pattern) => !response.contains(pattern),
                None => response.contains(pattern),
            };
            assert!(matched, "{client_name}: {command}: {pattern:?} in {response}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn common_clients_delete_create_folders_and_save_sent_mail() {
    let outlook: &[Step] = &[
        ("CAPABILITY", &["IDLE"]),
        ("LIST \"\" \"\"", &["* LIST (\\Noselect) \"/\" \"\""]),
        ("LSUB \"\" \"*\"", &["* LSUB () \"/\" \"Sent\""]),
        ("LIST \"\" \"*\"", &["\\Trash) \"/\" \"Trash\""]),
        ("SELECT \"INBOX\"", &["* 1 EXISTS", "* 0 RECENT"]),
        ("STATUS \"INBOX\" (UNSEEN MESSAGES)", &["(MESSAGES 1 UNSEEN 1)"]),
        ("UID FETCH 1:* (UID FLAGS)", &["* 1 FETCH (UID 1 FLAGS ())"]),
        // Outlook tries its own trash folder and then creates it.
        ("UID COPY 1 \"Deleted Items\"", &["NO [TRYCREATE]"]),
        ("CREATE \"Deleted Items\"", &[]),
        ("SUBSCRIBE \"Deleted Items\"", &[]),
        ("UID COPY 1 \"Deleted Items\"", &["OK [COPYUID "]),
        ("UID STORE 1 +FLAGS (\\Deleted \\Seen)", &["FLAGS (\\Deleted \\Seen)"]),
        ("EXPUNGE", &["* 1 EXPUNGE"]),
        ("LSUB \"\" \"*\"", &["\"Deleted Items\""]),
    ];
    let apple_mail: &[Step] = &[
        ("ID (\"name\" \"Mac OS X Mail\" \"version\" \"16.0\" \"vendor\" \"Apple Inc.\")", &[]),
        (
            "LIST \"\" % RETURN (STATUS (MESSAGES UIDNEXT UIDVALIDITY UNSEEN) SPECIAL-USE)",
            &["* STATUS \"INBOX\" (MESSAGES 1"],
        ),
        ("STATUS INBOX (MESSAGES UIDNEXT UIDVALIDITY UNSEEN HIGHESTMODSEQ)", &["HIGHESTMODSEQ "]),
        ("SELECT INBOX (CONDSTORE)", &["[HIGHESTMODSEQ ", "!NOMODSEQ"]),
        ("UID FETCH 1:* (FLAGS) (CHANGEDSINCE 1)", &["MODSEQ ("]),
        // A redirected message is saved in the Sent folder.
        (
            "APPEND \"Sent\" (\\Seen $NotJunk NotJunk) \"24-Dec-2026 09:30:00 +0100\"",
            &["[APPENDUID "],
        ),
        ("UID STORE 1 +FLAGS.SILENT ($Forwarded)", &["* FLAGS (", "$Forwarded"]),
        ("UID MOVE 1 Trash", &["* OK [COPYUID ", "* 1 EXPUNGE"]),
        ("CREATE Projects", &[]),
        ("CREATE Projects/2027", &[]),
        ("RENAME Projects/2027 \"Projects/Spring 2027\"", &[]),
        ("CLOSE", &[]),
        ("LIST \"\" \"Projects/%\"", &["Spring 2027"]),
    ];
    let thunderbird: &[Step] = &[
        ("ID (\"name\" \"Thunderbird\" \"version\" \"128.5.0\")", &[]),
        ("namespace", &["((\"\" \"/\"))"]),
        ("list (subscribed) \"\" \"*\" return (special-use)", &["\\Subscribed"]),
        ("list \"\" \"INBOX\"", &["\"INBOX\""]),
        ("select \"INBOX\"", &["* 1 EXISTS"]),
        ("getquotaroot \"INBOX\"", &["* QUOTAROOT"]),
        ("UID fetch 1:* (FLAGS)", &["* 1 FETCH (UID 1 FLAGS ())"]),
        // With the setting that lets a folder hold either folders or messages, Thunderbird appends
        // a delimiter to names.
        ("create \"New/\"", &[]),
        ("subscribe \"New/\"", &[]),
        ("list \"\" \"New/\"", &["* LIST (\\HasNoChildren) \"/\" \"New\"\r\n"]),
        ("status \"New/\" (UIDNEXT MESSAGES)", &["\"New\" (MESSAGES 0"]),
        ("uid copy 1 \"New/\"", &["COPYUID"]),
        ("select \"New/\"", &["* 1 EXISTS"]),
        ("create \"New//below\"", &[]),
        ("rename \"New/below/\" \"New/under/\"", &[]),
        ("delete \"New/under/\"", &[]),
        ("select \"INBOX\"", &["* 1 EXISTS"]),
        ("uid store 1 +FLAGS (\\Deleted)", &["\\Deleted"]),
        ("uid expunge 1", &["* 1 EXPUNGE"]),
    ];
    let k9: &[Step] = &[
        ("LIST \"\" \"*\"", &["\\Archive) \"/\" \"Archive\""]),
        ("SELECT \"INBOX\"", &["PERMANENTFLAGS"]),
        ("UID SEARCH 1:* NOT DELETED", &["* SEARCH 1\r\n"]),
        (
            "UID FETCH 1 (UID FLAGS INTERNALDATE RFC822.SIZE BODY.PEEK[HEADER.FIELDS (date subject from content-type to cc)])",
            &["Subject: hello"],
        ),
        ("UID MOVE 1 \"Archive\"", &["COPYUID"]),
        ("CREATE \"Archive/2026\"", &[]),
        ("UNSELECT", &[]),
    ];
    let mutt: &[Step] = &[
        ("SELECT \"INBOX\"", &["[READ-WRITE]"]),
        (
            "FETCH 1:1 (UID FLAGS INTERNALDATE RFC822.SIZE BODY.PEEK[HEADER.FIELDS (DATE FROM SENDER SUBJECT TO CC MESSAGE-ID REFERENCES)])",
            &["Message-ID"],
        ),
        ("UID COPY 1 \"=trash\"", &["NO [TRYCREATE]"]),
        ("UID COPY 1 Trash", &["COPYUID"]),
        ("UID STORE 1 +FLAGS.SILENT (\\Deleted)", &["!FETCH"]),
        ("EXPUNGE", &["* 1 EXPUNGE"]),
        ("LSUB \"\" \"*\"", &["\"Trash\""]),
        ("CLOSE", &[]),
    ];
    let mbsync: &[Step] = &[
        ("NAMESPACE", &["* NAMESPACE"]),
        ("LIST \"\" \"*\"", &["\"INBOX\""]),
        ("SELECT \"INBOX\"", &["UIDVALIDITY"]),
        ("UID FETCH 1:1000000000 (UID FLAGS)", &["* 1 FETCH"]),
        ("UID STORE 1 +FLAGS.SILENT (\\Deleted)", &[]),
        ("UID EXPUNGE 1", &["* 1 EXPUNGE"]),
        ("CREATE \"lists/rust\"", &[]),
        ("APPEND \"lists/rust\" (\\Seen) \"24-Dec-2026 09:30:00 +0000\"", &["APPENDUID"]),
    ];
    let offlineimap: &[Step] = &[
        ("LIST \"\" *", &["INBOX"]),
        ("EXAMINE INBOX", &["[READ-ONLY]"]),
        ("STATUS INBOX (MESSAGES)", &["(MESSAGES 1)"]),
        ("UID FETCH 1:* (FLAGS UID INTERNALDATE)", &["INTERNALDATE"]),
        ("SELECT INBOX", &["[READ-WRITE]"]),
        ("UID STORE 1 +FLAGS (\\Deleted)", &[]),
        ("CLOSE", &[]),
        ("STATUS INBOX (MESSAGES)", &["(MESSAGES 0)"]),
    ];
    let roundcube: &[Step] = &[
        ("LIST (SUBSCRIBED) \"\" \"*\" RETURN (SPECIAL-USE)", &["\\Junk \\Subscribed"]),
        ("CREATE \"R&-D\"", &[]),
        ("SUBSCRIBE \"R&-D\"", &[]),
        ("SELECT INBOX", &["* 1 EXISTS"]),
        ("UID MOVE 1 \"R&-D\"", &["COPYUID"]),
        ("UNSUBSCRIBE \"R&-D\"", &[]),
        ("DELETE \"R&-D\"", &[]),
        ("LIST (SUBSCRIBED) \"\" \"*\"", &["!R&-D"]),
    ];
    let all = [
        ("Outlook", outlook),
        ("Apple Mail", apple_mail),
        ("Thunderbird", thunderbird),
        ("K-9", k9),
        ("mutt", mutt),
        ("mbsync", mbsync),
        ("offlineimap", offlineimap),
        ("Roundcube", roundcube),
    ];
    // Each client needs a mailbox with one message, so each gets its own server, which takes half a
    // second to start.
    for (client_name, steps) in all {
        let server = server_with_one_message().await;
        run_script(client_name, &server, steps).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_without_move_can_delete_when_over_quota() {
    let server = server_with_one_message().await;
    let quota = posthouse_store::Quota { bytes: Some(MESSAGE.len() as u64 + 10), items: None };
    let request = posthouse_store::Request::BeginMailbox { mailbox: server.ada, quota };
    server.stores.request(request).await.unwrap();
    let steps: &[Step] = &[
        ("SELECT INBOX", &["* 1 EXISTS"]),
        ("APPEND Sent", &["NO [OVERQUOTA]"]),
        ("UID COPY 1 Trash", &["COPYUID"]),
        ("UID STORE 1 +FLAGS.SILENT (\\Deleted)", &[]),
        ("EXPUNGE", &["* 1 EXPUNGE"]),
        ("SELECT Trash", &["* 1 EXISTS"]),
        ("COPY 1 INBOX", &["COPYUID"]),
        ("COPY 1 INBOX", &["COPYUID"]),
        ("COPY 1 INBOX", &["COPYUID"]),
        ("COPY 1 INBOX", &["NO [OVERQUOTA]"]),
        ("STORE 1 +FLAGS \\Deleted", &[]),
        ("EXPUNGE", &["* 1 EXPUNGE"]),
    ];
    run_script("a full mailbox", &server, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_folders_keep_subscription_and_special_use() {
    let server = TestServer::start().await;
    let steps: &[Step] = &[
        ("DELETE Sent", &[]),
        ("LIST \"\" *", &["!Sent"]),
        ("SELECT Sent", &["NO [NONEXISTENT]"]),
        ("LSUB \"\" *", &["* LSUB (\\NonExistent \\Noselect) \"/\" \"Sent\""]),
        ("LIST (SUBSCRIBED) \"\" *", &["* LIST (\\NonExistent \\Subscribed) \"/\" \"Sent\""]),
        ("CREATE Sent", &[]),
        (
            "LIST (SUBSCRIBED) \"\" Sent",
            &["* LIST (\\HasNoChildren \\Sent \\Subscribed) \"/\" \"Sent\""],
        ),
        ("LSUB \"\" Sent", &["* LSUB () \"/\" \"Sent\""]),
        ("DELETE Trash", &[]),
        ("CREATE \"Gel&APY-schte Elemente\"", &[]),
        ("LIST (SPECIAL-USE) \"\" *", &["\\Trash) \"/\" \"Gel&APY-schte Elemente\""]),
        ("CREATE Outgoing (USE (\\Sent))", &[]),
        ("CREATE Stars (USE (\\Flagged))", &["NO [USEATTR] CREATE: "]),
        ("LIST \"\" Stars", &["!Stars"]),
        // The subscription remains after the folder and its parent are deleted.
        ("CREATE a/b", &[]),
        ("SUBSCRIBE a/b", &[]),
        ("DELETE a/b", &[]),
        ("DELETE a", &[]),
        (
            "LIST (SUBSCRIBED RECURSIVEMATCH) \"\" %",
            &["* LIST (\\NonExistent) \"/\" \"a\" (\"CHILDINFO\" (\"SUBSCRIBED\"))"],
        ),
        ("UNSUBSCRIBE a/b", &[]),
        ("LSUB \"\" *", &["!a/b"]),
    ];
    run_script("folders", &server, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_names_are_normalised_and_limited_in_depth() {
    let server = TestServer::start().await;
    let deep = ["level"; 40].join("/");
    let too_deep = ["l"; 65].join("/");
    let mut client = server.login("ada").await;
    for (command, expected) in [
        // macOS sends a combining accent, whereas other clients send a precomposed character.
        ("CREATE \"cafe&AwE-\"".to_owned(), "OK"),
        ("CREATE \"caf&AOk-\"".into(), "NO [ALREADYEXISTS]"),
        ("LIST \"\" caf*".into(), "\"caf&AOk-\""),
        ("SELECT \"cafe&AwE-\"".into(), "OK [READ-WRITE]"),
        ("SELECT \"caf\u{e9}\"".into(), "OK [READ-WRITE]"),
        (format!("CREATE {deep}"), "OK"),
        (format!("CREATE {too_deep}"), "NO [LIMIT] limit exceeded: 64 levels in a folder name"),
        ("SELECT R&D".into(), "NO [CANNOT]"),
        ("SELECT INBOX".into(), "OK"),
        ("FETCH 1 FLAGZ".into(), "BAD FETCH: unknown FETCH item at \"FLAGZ\""),
        (
            "STORE 1 +FLAGS \\Important".into(),
            "BAD unknown system flag \\Important; valid flags are ",
        ),
    ] {
        let response = client.command(&command).await;
        assert!(
            response.last_line().contains(expected) || response.contains(expected),
            "{command}: {response}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keywords_in_use_and_initial_highestmodseq_are_reported() {
    let server = server_with_one_message().await;
    let steps: &[Step] = &[
        ("SELECT INBOX", &["* FLAGS (\\Answered \\Flagged \\Deleted \\Seen \\Draft)\r\n"]),
        ("STORE 1 +FLAGS (Work)", &["\\Draft Work)\r\n", "\\Draft Work \\*)]"]),
        ("STORE 1 +FLAGS.SILENT (work Later)", &["\\Draft Work Later)\r\n"]),
        ("STORE 1 -FLAGS (Work)", &["!* FLAGS"]),
        ("SELECT INBOX", &["* FLAGS (\\Answered \\Flagged \\Deleted \\Seen \\Draft Later)\r\n"]),
        ("EXAMINE INBOX", &["Later)\r\n", "[PERMANENTFLAGS ()]"]),
        ("FETCH 1 MODSEQ", &["* OK [HIGHESTMODSEQ ", "* 1 FETCH (MODSEQ ("]),
        ("FETCH 1 MODSEQ", &["!HIGHESTMODSEQ"]),
    ];
    run_script("keywords", &server, steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn appended_binary_part_is_readable_without_binary_extension() {
    let server = TestServer::start().await;
    let mut client = server.login("ada").await;
    let message = b"Subject: x\r\nMIME-Version: 1.0\r\nContent-Type: application/x\r\n\
        Content-Transfer-Encoding: binary\r\n\r\na\0b";
    client.send(format!("a APPEND INBOX ~{{{}+}}\r\n", message.len()).as_bytes()).await;
    client.send(message).await;
    client.send(b"\r\n").await;
    assert!(client.read_response("a").await.is_ok());
    assert!(client.command("SELECT INBOX").await.is_ok());
    let whole = client.command("FETCH 1 (RFC822.SIZE BODY.PEEK[])").await;
    assert!(
        !whole.contains("\0") && whole.contains("Content-Transfer-Encoding: base64\r\n\r\nYQBi)"),
        "{whole}"
    );
    let size = whole.0.split("RFC822.SIZE ").nth(1).unwrap().split(' ').next().unwrap();
    assert!(whole.contains(&format!("BODY[] {{{size}}}")), "{whole}");
    for (command, expected) in [
        ("FETCH 1 BODYSTRUCTURE", "\"base64\" 4 "),
        ("FETCH 1 BODY.PEEK[1]", "BODY[1] {4}\r\nYQBi)"),
        ("FETCH 1 BINARY.PEEK[1]", "BINARY[1] ~{3}\r\na\0b)"),
        ("FETCH 1 BINARY.SIZE[1]", "BINARY.SIZE[1] 3)"),
    ] {
        let response = client.command(command).await;
        assert!(response.contains(expected), "{command}: {response}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_sections_arrive_in_order_and_cannot_multiply_a_message() {
    let server = TestServer::start().await;
    let mut client = server.login("ada").await;
    let [first, second] =
        ["a", "b"].map(|letter| format!("{}\r\n", letter.repeat(98)).repeat(11_000));
    let message = format!(
        "Content-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\n\r\n{first}\r\n--x\r\n\r\n{second}\r\n--x--\r\n"
    );
    assert!(client.append("INBOX", message.as_bytes()).await.is_ok());
    assert!(client.command("EXAMINE INBOX").await.is_ok());
    let response = client.command("FETCH 1 (BODY[2] BODY[1]<0.3> BINARY[1] UID)").await;
    let size = first.len();
    assert!(response.contains(&format!(
        "(BODY[2] {{{size}}}\r\n{second} BODY[1]<0> {{3}}\r\naaa BINARY[1] {{{size}}}\r\n{first} UID 1)"
    )));
    for (length, is_allowed) in [(10, true), (1_000_000, false)] {
        let items = Vec::from_iter((0..100).map(|from| format!("BINARY[1]<{from}.{length}>")));
        let response = client.command(&format!("FETCH 1 ({})", items.join(" "))).await;
        assert_eq!((response.is_ok(), response.contains("[LIMIT]")), (is_allowed, !is_allowed));
    }
}

/// An older release treated everything up to the first empty line as the header, and stored that
/// structure.
#[tokio::test(flavor = "multi_thread")]
async fn structure_from_older_release_gives_consistent_sections() {
    let server = TestServer::start().await;
    let message = b"Subject: x\r\ntext\r\n\r\nmore\r\n";
    let mut client = server.login("ada").await;
    server.deliver(server.ada, message).await;
    let mut old = posthouse_store::MessageStructure::parse(message);
    (old.root.body, old.root.lines) = (20, 1);
    server.set_structure(&old);
    assert!(client.command("SELECT INBOX").await.is_ok());
    for _ in 0..2 {
        for (command, expected) in [
            ("FETCH 1 BODYSTRUCTURE", "\"7bit\" 14 3 "),
            ("FETCH 1 BODY.PEEK[HEADER]", "{12}\r\nSubject: x\r\n)"),
            ("FETCH 1 (BODY.PEEK[HEADER] BODY.PEEK[1])", "BODY[1] {14}\r\ntext\r\n\r\nmore\r\n)"),
        ] {
            let response = client.command(command).await;
            assert!(response.contains(expected), "{command}: {response}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delivered_message_with_nul_is_sent_unchanged() {
    let server = TestServer::start().await;
    let mut client = server.login("ada").await;
    server.deliver(server.ada, b"Subject: x\r\n\r\na\0b").await;
    assert!(client.command("SELECT INBOX").await.is_ok());
    let response = client.command("FETCH 1 (BODY.PEEK[] BODY.PEEK[1])").await;
    assert!(response.contains("{17}\r\nSubject: x\r\n\r\na\0b BODY[1] {3}\r\na\0b)"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_sends_keepalives_when_nothing_changes() {
    let server = TestServer::with_keepalive(Timeouts::DEFAULT, Duration::from_millis(200)).await;
    let mut client = server.login("ada").await;
    assert!(client.command("SELECT INBOX").await.is_ok());
    client.send(b"i IDLE\r\n").await;
    assert_eq!(client.read_line().await.as_deref(), Some("+ idling"));
    for _ in 0..3 {
        assert_eq!(client.read_line().await.as_deref(), Some("* OK still here"));
    }
    server.deliver(server.ada, MESSAGE).await;
    while client.read_line().await.is_some_and(|line| line != "* 1 EXISTS") {}
    client.send(b"done \n").await;
    assert!(client.read_response("i").await.is_ok());
}
