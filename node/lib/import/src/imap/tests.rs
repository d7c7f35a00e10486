//! Tests against scripted servers that reproduce the known quirks of real ones.

use bytes::BytesMut;
use posthouse_remote_storage::net::OlderCiphers;
use proptest::prelude::*;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::JoinHandle,
};

use super::{codec::Framer, *};
use crate::{FolderRole, SourceFlags};

const PASSWORD: &str = "canary-1";

/// Starts a server that follows one script per connection. A line with `C: ` is a command that the
/// client must send, without its tag, and a line with `c: ` is an untagged client line. The server
/// sends all other lines, and replaces a leading `$` with the oldest tag that has not been
/// completed.
async fn server(scripts: Vec<String>) -> (u16, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let serve = async move {
        for script in scripts {
            let mut connection = BufReader::new(listener.accept().await.unwrap().0);
            let mut tags = std::collections::VecDeque::new();
            for step in script.lines() {
                let mut received = String::new();
                if let Some(expected) = step.strip_prefix("C: ") {
                    connection.read_line(&mut received).await.unwrap();
                    let (tag, rest) = received.trim_end().split_once(' ').unwrap();
                    assert_eq!(rest, expected);
                    tags.push_back(tag.to_owned());
                } else if let Some(expected) = step.strip_prefix("c:") {
                    connection.read_line(&mut received).await.unwrap();
                    assert_eq!(received.trim_end(), expected.trim());
                } else if step == "nothing more" {
                    connection.read_to_string(&mut received).await.unwrap();
                    assert_eq!(received, "");
                } else {
                    let output = match step.strip_prefix('$') {
                        Some(rest) => format!("{}{rest}\r\n", tags.pop_front().unwrap()),
                        None => format!("{step}\r\n"),
                    };
                    let bytes: Vec<u8> = output.chars().map(|letter| letter as u8).collect();
                    connection.write_all(&bytes).await.unwrap();
                }
            }
        }
    };
    (port, tokio::spawn(serve))
}

fn account(port: u16, method: LoginMethod) -> ImapAccount {
    let (host, login, password) = ("127.0.0.1".into(), "anna".into(), PASSWORD.to_owned().into());
    ImapAccount {
        host,
        port,
        security: ImapSecurity::None,
        fingerprint: None,
        older_ciphers: OlderCiphers::Never,
        login,
        method,
        password,
    }
}

fn greeting(capabilities: &str) -> String {
    format!(
        "* OK The Microsoft Exchange IMAP4 service is ready.\nC: CAPABILITY\n* CAPABILITY IMAP4rev1 {capabilities}\n$ OK\n"
    )
}

fn logged_in(capabilities: &str, then: &str) -> String {
    format!(
        "{}C: LOGIN \"anna\" \"{PASSWORD}\"\n$ OK [CAPABILITY IMAP4rev1 {capabilities}] in\n{then}",
        greeting("")
    )
}

const NO_FOLDERS: &str = "C: LIST \"\" \"*\"\n$ OK\nC: LSUB \"\" \"*\"\n$ OK\n";
const LISTING: &str = "C: UID FETCH 1:* (UID FLAGS INTERNALDATE RFC822.SIZE)";

fn inbox() -> SourceFolder {
    SourceFolder { key: "INBOX".into(), ..SourceFolder::default() }
}

fn entries(uids: &[u32]) -> Vec<SourceItem> {
    uids.iter().map(|uid| SourceItem { key: format!("7:{uid}"), ..SourceItem::default() }).collect()
}

fn body(text: &str) -> FetchResult {
    FetchResult::Bytes(Bytes::copy_from_slice(text.as_bytes()))
}

#[tokio::test]
async fn personal_folders_are_found_in_any_list_syntax() {
    let script = r##"C: NAMESPACE
* NAMESPACE (("INBOX." ".")) (("user." ".")) (("" "."))
$ OK
C: LIST "" "*" RETURN (SPECIAL-USE)
$ BAD what
C: LIST "" "*"
* LIST (\HasChildren) "." inbox
* LIST (\Sent) "." "INBOX.Gesendet"
* list () "." INBOX.Entw&APw-rfe.A&-B
* LIST () "." {10}
INBOX.Kö"e
* LIST () "." INBOX.Two words
* LIST () "\" "INBOX.a\\b"
* LIST () NIL "INBOX.R&D.flat" ("OLDNAME" ("x"))
* LIST (\Noselect) "." INBOX.Empty
* LIST (\All) "." INBOX.Everything
* LIST () "." user.bob
* LIST () "." news
some banner
$ OK
C: LSUB "" "*"
* LSUB () "." INBOX.Gesendet
$ OK
C: EXAMINE {10}
+ go
"##;
    let (port, served) =
        server(vec![logged_in("NAMESPACE SPECIAL-USE LIST-EXTENDED", script)]).await;
    let mut imap = ImapSource::new(account(port, LoginMethod::Password));
    let listing = imap.folders().await.unwrap();
    let found: Vec<_> =
        listing.items.iter().map(|it| (it.path.join("|"), it.role, it.subscribed)).collect();
    let expected = [
        ("INBOX", FolderRole::Inbox, true),
        ("Entwürfe|A&B", FolderRole::Mail, false),
        ("Gesendet", FolderRole::Sent, true),
        ("Kö\"e", FolderRole::Mail, false),
        ("R&D.flat", FolderRole::Mail, false),
        ("Two words", FolderRole::Mail, false),
        ("a|b", FolderRole::Mail, false),
    ];
    assert_eq!(found, expected.map(|(path, role, subscribed)| (path.to_owned(), role, subscribed)));
    assert_eq!(listing.problems, []);
    assert!(matches!(imap.list(&listing.items[3]).await, Err(SourceError::Transient(_))));
    served.await.unwrap();
}

#[tokio::test]
async fn fetch_accepts_any_order_and_reports_unreadable_messages() {
    let script = format!(
        r#"C: EXAMINE "INBOX"
* 7 EXISTS
* OK [UIDVALIDITY 7] UIDVALIDITY value {{3}}
$ OK [READ-ONLY]
{LISTING}
* 2 FETCH (RFC822.SIZE 9 INTERNALDATE " 3-Feb-2001 04:05:06 +0100" UID 2)
* 1 FETCH (UID 1 FLAGS (\SEEN \Recent $Forwarded) INTERNALDATE "nonsense" RFC822.SIZE 5)
* 2 FETCH (UID 2 FLAGS (\Flagged))
* 1 FETCH (FLAGS (\Draft))
$ NO Some of the requested messages no longer exist.
C: UID FETCH 1:2 (UID BODY.PEEK[])
C: UID FETCH 3:6,9 (UID BODY.PEEK[])
* 2 FETCH (BODY[] {{5}}
{{1}}
 UID 2)
* 3 FETCH (UID 3 BODY[] "early")
* 1 FETCH (UID 1 BODY[] {{3}}
a
)
$ OK
* 4 FETCH (UID 4 BODY[] NIL)
$ NO The requested message could not be converted to an RFC-822 compatible format.
C: UID FETCH 5 (UID BODY.PEEK[])
$ NO It could not be converted.
C: UID FETCH 6 (UID BODY.PEEK[])
* 6 FETCH (UID 6 BODY[] "Subject: Retrieval using the IMAP4 protocol failed for the following message: 6")
$ OK
C: UID FETCH 9 (UID BODY.PEEK[])
$ OK
C: EXAMINE "INBOX"
$ NO no right
C: LOGOUT
"#
    );
    let (port, served) = server(vec![logged_in("", &script)]).await;
    let (mut imap, inbox) = (ImapSource::new(account(port, LoginMethod::Password)), inbox());
    let listing = imap.list(&inbox).await.unwrap();
    let found: Vec<_> =
        listing.items.iter().map(|it| (&*it.key, it.size, it.received, it.flags.system)).collect();
    assert_eq!(
        found,
        [("7:1", 5, None, SourceFlags::SEEN), ("7:2", 9, Some(981_169_506), SourceFlags::FLAGGED)]
    );
    assert_eq!(listing.items[0].flags.keywords, ["$Forwarded"]);
    assert_eq!(listing.problems[0].subject, "5 messages");
    let next = entries(&[3, 4, 5, 6, 9]);
    let first = imap.fetch(&inbox, &listing.items, &next).await.unwrap();
    assert_eq!(first, [body("a\r\n"), body("{1}\r\n")]);
    let second = imap.fetch(&inbox, &next, &[]).await.unwrap();
    assert_eq!((&second[0], &second[4]), (&body("early"), &FetchResult::Gone));
    for (fetched, part) in
        second[1..4].iter().zip(["no content", "It could not be converted", "Exchange"])
    {
        assert!(
            matches!(fetched, FetchResult::Unreadable(reason) if reason.contains(part)),
            "{fetched:?}"
        );
    }
    assert!(
        matches!(imap.list(&inbox).await, Err(SourceError::FolderUnreadable(reason)) if reason.contains("no right"))
    );
    imap.close().await;
    served.await.unwrap();
}

#[tokio::test]
async fn deletion_never_expunges_what_another_client_has_marked() {
    let search = |answer: &str| format!("C: UID SEARCH DELETED\n{answer}\n$ OK\n");
    for (capabilities, then) in [
        ("UIDPLUS", "C: UID EXPUNGE 1,3\n$ OK\n".to_owned()),
        ("", search("* SEARCH 1 3") + "C: EXPUNGE\n$ OK\n"),
        ("", search("* SEARCH 1 2 3")),
        ("", search("* SEARCH 2\n* SEARCH 1 3")),
        ("", search("* ESEARCH UID ALL 1:3")),
    ] {
        let script = format!(
            "C: SELECT \"INBOX\"\n* OK [UIDVALIDITY 7] valid\n$ OK\n\
             C: UID STORE 1,3 +FLAGS.SILENT (\\Deleted)\n$ OK\n{then}C: LOGOUT\n"
        );
        let (port, served) = server(vec![logged_in(capabilities, &script)]).await;
        let mut imap = ImapSource::new(account(port, LoginMethod::Password));
        imap.delete(&inbox(), &entries(&[1, 3])).await.unwrap();
        imap.close().await;
        served.await.unwrap();
    }
}

#[tokio::test]
async fn reconnects_after_connection_loss_or_throttling() {
    let fetching = |validity: u32, then: &str| {
        logged_in("", &format!("C: EXAMINE \"INBOX\"\n* OK [UIDVALIDITY {validity}]\n$ OK\n{then}"))
    };
    let request = "C: UID FETCH 1 (UID BODY.PEEK[])";
    let (port, served) = server(vec![
        fetching(7, &format!("{request}\n* 1 FETCH (UID 1 BODY[] {{500}}\nhalf")),
        fetching(7, &format!("{request}\n$ BAD Request is throttled. Suggested Backoff Time: 60 milliseconds")),
        fetching(7, &format!("{request}\n* BYE Session invalidated")),
        fetching(7, &format!("{request}\n* 1 FETCH (UID 1 BODY[] {{999999999999}}")),
        fetching(8, "C: EXAMINE \"INBOX\"\n* 0 EXISTS\n* OK [UIDVALIDITY 7]\n$ OK\nC: UID FETCH 1 (UID BODY.PEEK[])\n* 1 FETCH (UID 1 BODY[] \"a\")\n$ OK"),
    ])
    .await;
    let (mut imap, inbox, one) =
        (ImapSource::new(account(port, LoginMethod::Password)), inbox(), entries(&[1]));
    for part in ["closed", "throttled", "invalidated", "256 MB"] {
        let began = std::time::Instant::now();
        let error = imap.fetch(&inbox, &one, &[]).await.unwrap_err();
        assert!(
            matches!(&error, SourceError::Transient(reason) if reason.contains(part)),
            "{error}"
        );
        assert!(part != "throttled" || began.elapsed().as_millis() >= 60);
    }
    assert!(
        matches!(imap.fetch(&inbox, &one, &[]).await, Err(SourceError::FolderUnreadable(_))),
        "other uids"
    );
    assert_eq!(imap.list(&inbox).await.unwrap().items, []);
    assert_eq!(imap.fetch(&inbox, &one, &[]).await.unwrap(), [body("a")]);
    served.await.unwrap();
}

#[tokio::test]
async fn gmail_all_mail_omits_messages_in_other_folders() {
    let script = r#"C: LIST "" "*"
* LIST () "/" "INBOX"
* LIST () "/" "B&APw-ro"
* LIST (\Noselect) "/" "[Gmail]"
* LIST (\All) "/" "[Gmail]/All Mail"
* LIST (\Important) "/" "[Gmail]/Important"
* LIST (\Flagged) "/" "[Gmail]/Starred"
* LIST (\Sent) "/" "[Gmail]/Sent Mail"
$ OK
C: LSUB "" "*"
$ OK
C: EXAMINE "[Gmail]/All Mail"
* 6 EXISTS
* OK [UIDVALIDITY 7]
$ OK
C: UID FETCH 1:* (UID FLAGS INTERNALDATE RFC822.SIZE X-GM-LABELS)
* 1 FETCH (X-GM-LABELS ("\\Inbox" "\\Important") UID 1)
* 2 FETCH (X-GM-LABELS (\Sent) UID 2)
* 3 FETCH (X-GM-LABELS (B&APw-ro) UID 3)
* 4 FETCH (X-GM-LABELS () UID 4)
* 5 FETCH (X-GM-LABELS ("\\Starred") UID 5)
* 6 FETCH (X-GM-LABELS ("not shown") UID 6)
$ OK [THROTTLED] Success"#;
    let (port, served) = server(vec![logged_in("X-GM-EXT-1", script)]).await;
    let mut imap = ImapSource::new(account(port, LoginMethod::Password));
    let folders = imap.folders().await.unwrap().items;
    let roles: Vec<_> = folders.iter().map(|folder| folder.role).collect();
    assert_eq!(roles, [FolderRole::Mail, FolderRole::Inbox, FolderRole::Archive, FolderRole::Sent]);
    assert_eq!(imap.list(&folders[2]).await.unwrap(), entries(&[4, 5, 6]).into());
    served.await.unwrap();
}

/// Starts a server that issues one token. Its task returns the request.
async fn token_endpoint() -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/token", listener.local_addr().unwrap());
    let serve = async move {
        let (mut stream, mut received) = (listener.accept().await.unwrap().0, Vec::new());
        while !received.ends_with(b"canary-1") {
            assert!(stream.read_buf(&mut received).await.unwrap() > 0);
        }
        let response = b"HTTP/1.1 200 OK\r\nContent-Length: 22\r\n\r\n{\"access_token\":\"tok\"}";
        stream.write_all(response).await.unwrap();
        String::from_utf8(received).unwrap()
    };
    (url, tokio::spawn(serve))
}

#[tokio::test]
async fn each_administrator_login_method_works() {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    let (url, request) = token_endpoint().await;
    let application =
        LoginMethod::ClientCredentials { url, client: "app".into(), scope: "a/b".into() };
    let sasl =
        |name: &str, text: &str| format!("C: AUTHENTICATE {name}\n+\nc: {}", STANDARD.encode(text));
    for (method, capabilities, exchange) in [
        (LoginMethod::ProxyAuth("root".into()), "", sasl("PLAIN", "anna\0root\0canary-1")),
        (LoginMethod::Password, "LOGINDISABLED AUTH=PLAIN", sasl("PLAIN", "\0anna\0canary-1")),
        (application, "", sasl("XOAUTH2", "user=anna\x01auth=Bearer tok\x01\x01")),
        (LoginMethod::KerioMaster, "", "C: X-MASTERAUTH\n+ <1@kerio>\nc: f52b30cefe721f1cce0f754f8ff9f036\n$ OK\nC: X-SETUSER \"anna\"".into()),
    ] {
        let script = format!("{}{exchange}\n$ OK\nC: CAPABILITY\n$ OK\n{NO_FOLDERS}", greeting(capabilities));
        let (port, served) = server(vec![script]).await;
        let folders = ImapSource::new(account(port, method)).folders().await;
        served.await.unwrap();
        let Listing { items, problems } = folders.unwrap();
        assert_eq!((items[0].role, &*problems[0].subject), (FolderRole::Inbox, "all folders except INBOX"));
    }
    let form = "grant_type=client_credentials&client_id=app&scope=a%2Fb&client_secret=canary-1";
    assert!(request.await.unwrap().ends_with(form));
}

#[tokio::test]
async fn password_is_not_leaked_in_clear_text_or_errors() {
    let login = format!("{}C: LOGIN \"anna\" \"{PASSWORD}\"", greeting(""));
    for (security, script, part) in [
        (
            ImapSecurity::Starttls,
            "* OK\nC: STARTTLS\n$ BAD unknown\nnothing more".to_owned(),
            "does not support STARTTLS",
        ),
        (
            ImapSecurity::Starttls,
            "* PREAUTH\nnothing more".to_owned(),
            "did not send an IMAP greeting",
        ),
        (ImapSecurity::None, format!("{}nothing more", greeting("LOGINDISABLED")), "choose TLS"),
        (ImapSecurity::None, format!("{login}\n$ NO [AUTHENTICATIONFAILED] Wrong."), "Wrong."),
        (ImapSecurity::None, format!("{login}\n$ BAD what is {PASSWORD}"), "rejected the login"),
    ] {
        let (port, served) = server(vec![script]).await;
        let mut imap =
            ImapSource::new(ImapAccount { security, ..account(port, LoginMethod::Password) });
        let Err(SourceError::Permanent(reason)) = imap.folders().await else { panic!("{part}") };
        assert!(reason.contains(part) && !reason.contains(PASSWORD), "{reason}");
        served.await.unwrap();
    }
}

fn parse_responses(bytes: &[u8], chunk: usize) -> Vec<ImapResponse> {
    let (mut framer, mut buffer, mut all) = (Framer::default(), BytesMut::new(), Vec::new());
    for chunk in bytes.chunks(chunk) {
        buffer.extend_from_slice(chunk);
        while let Ok(Some(response)) = framer.next(&mut buffer) {
            all.push(response);
        }
    }
    all
}

#[test]
fn response_sizes_are_bounded() {
    let mut endless = BytesMut::from(vec![b'x'; (1 << 20) + 1].as_slice());
    assert!(Framer::default().next(&mut endless).is_err());
    assert_eq!(parse_responses(format!("* {}\r\n", "(".repeat(500_000)).as_bytes(), 1000).len(), 1);
    let oversized = format!("* 1 FETCH (UID 1 FLAGS ({{1048576}}\r\n{}))\r\n", "x".repeat(1 << 20));
    let oversized = parse_responses(oversized.as_bytes(), usize::MAX).remove(0);
    let mut listed = MessageList::new(ExamineResult::default(), None);
    assert_eq!((0..200).position(|_| listed.handle(&oversized).is_err()), Some(127));
}

const WORDS: &[&str] = &[
    "* ",
    "1 ",
    "FETCH ",
    "LIST ",
    "LSUB ",
    "ACL ",
    "NAMESPACE ",
    "OK ",
    "NO ",
    "[UIDVALIDITY ",
    "]",
    "(",
    ")",
    "\"",
    "\\",
    "{2}\r\n",
    "{",
    "}",
    "~",
    "\r\n",
    "\n",
    "UID ",
    "BODY[] ",
    "FLAGS ",
    "NIL ",
    "+",
    "&",
    "-",
    "é",
    "\t",
    "INBOX",
    "X-GM-LABELS ",
    "INTERNALDATE ",
];

proptest! {
    #[test]
    fn parsing_is_independent_of_chunking(
        words in prop::collection::vec(prop::sample::select(WORDS), 0..120),
        chunk in 1..9_usize,
    ) {
        let bytes = words.concat().into_bytes();
        fuzz(&bytes);
        prop_assert_eq!(parse_responses(&bytes, chunk), parse_responses(&bytes, usize::MAX));
    }

    #[test]
    fn any_body_is_returned_unchanged(sent in prop::collection::vec(any::<u8>(), 0..200), chunk in 1..40_usize) {
        let response = [format!("* 1 FETCH (BODY[] {{{}}}\r\n", sent.len()).as_bytes(), &sent, b" UID 4)\r\n"].concat();
        let bodies: Vec<_> = parse_responses(&response, chunk).iter().map(messages::body).collect();
        prop_assert_eq!(bodies, [Some((4, Some(Bytes::from(sent))))]);
    }
}
