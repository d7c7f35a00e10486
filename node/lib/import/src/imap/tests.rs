//! Tests against scripted servers that reproduce the known quirks of real ones.

use bytes::BytesMut;
use proptest::prelude::*;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::JoinHandle,
};

use super::{codec::Framer, *};
use crate::{Flags, Role};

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
            let mut line = BufReader::new(listener.accept().await.unwrap().0);
            let mut tags = std::collections::VecDeque::new();
            for step in script.lines() {
                let mut heard = String::new();
                if let Some(wanted) = step.strip_prefix("C: ") {
                    line.read_line(&mut heard).await.unwrap();
                    let (tag, rest) = heard.trim_end().split_once(' ').unwrap();
                    assert_eq!(rest, wanted);
                    tags.push_back(tag.to_owned());
                } else if let Some(wanted) = step.strip_prefix("c:") {
                    line.read_line(&mut heard).await.unwrap();
                    assert_eq!(heard.trim_end(), wanted.trim());
                } else if step == "nothing more" {
                    line.read_to_string(&mut heard).await.unwrap();
                    assert_eq!(heard, "");
                } else {
                    let said = match step.strip_prefix('$') {
                        Some(rest) => format!("{}{rest}\r\n", tags.pop_front().unwrap()),
                        None => format!("{step}\r\n"),
                    };
                    let bytes: Vec<u8> = said.chars().map(|letter| letter as u8).collect();
                    line.write_all(&bytes).await.unwrap();
                }
            }
        }
    };
    (port, tokio::spawn(serve))
}

fn account(port: u16, proof: Proof) -> Account {
    let (host, login, password) = ("127.0.0.1".into(), "anna".into(), PASSWORD.to_owned().into());
    Account { host, port, security: Security::None, fingerprint: None, login, proof, password }
}

fn greeting(can: &str) -> String {
    format!(
        "* OK The Microsoft Exchange IMAP4 service is ready.\nC: CAPABILITY\n* CAPABILITY IMAP4rev1 {can}\n$ OK\n"
    )
}

fn signed_on(can: &str, then: &str) -> String {
    format!(
        "{}C: LOGIN \"anna\" \"{PASSWORD}\"\n$ OK [CAPABILITY IMAP4rev1 {can}] in\n{then}",
        greeting("")
    )
}

const NO_FOLDERS: &str = "C: LIST \"\" \"*\"\n$ OK\nC: LSUB \"\" \"*\"\n$ OK\n";
const LISTING: &str = "C: UID FETCH 1:* (UID FLAGS INTERNALDATE RFC822.SIZE)";

fn inbox() -> Folder {
    Folder { key: "INBOX".into(), ..Folder::default() }
}

fn entries(uids: &[u32]) -> Vec<Entry> {
    uids.iter().map(|uid| Entry { key: format!("7:{uid}"), ..Entry::default() }).collect()
}

fn body(text: &str) -> Fetched {
    Fetched::Bytes(Bytes::copy_from_slice(text.as_bytes()))
}

#[tokio::test]
async fn own_folders_are_found_however_they_are_written() {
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
        server(vec![signed_on("NAMESPACE SPECIAL-USE LIST-EXTENDED", script)]).await;
    let mut imap = Imap::new(account(port, Proof::Login));
    let listing = imap.folders().await.unwrap();
    let found: Vec<_> =
        listing.found.iter().map(|it| (it.path.join("|"), it.role, it.subscribed)).collect();
    let wanted = [
        ("INBOX", Role::Inbox, true),
        ("Entwürfe|A&B", Role::Mail, false),
        ("Gesendet", Role::Sent, true),
        ("Kö\"e", Role::Mail, false),
        ("R&D.flat", Role::Mail, false),
        ("Two words", Role::Mail, false),
        ("a|b", Role::Mail, false),
    ];
    assert_eq!(found, wanted.map(|(path, role, subscribed)| (path.to_owned(), role, subscribed)));
    assert_eq!(listing.problems, []);
    assert!(matches!(imap.list(&listing.found[3]).await, Err(Trouble::Passing(_))));
    served.await.unwrap();
}

#[tokio::test]
async fn messages_come_in_any_order_and_broken_ones_are_named() {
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
    let (port, served) = server(vec![signed_on("", &script)]).await;
    let (mut imap, inbox) = (Imap::new(account(port, Proof::Login)), inbox());
    let listing = imap.list(&inbox).await.unwrap();
    let found: Vec<_> =
        listing.found.iter().map(|it| (&*it.key, it.size, it.received, it.flags.system)).collect();
    assert_eq!(
        found,
        [("7:1", 5, None, Flags::SEEN), ("7:2", 9, Some(981_169_506), Flags::FLAGGED)]
    );
    assert_eq!(listing.found[0].flags.keywords, ["$Forwarded"]);
    assert_eq!(listing.problems[0].what, "5 messages");
    let next = entries(&[3, 4, 5, 6, 9]);
    let first = imap.fetch(&inbox, &listing.found, &next).await.unwrap();
    assert_eq!(first, [body("a\r\n"), body("{1}\r\n")]);
    let second = imap.fetch(&inbox, &next, &[]).await.unwrap();
    assert_eq!((&second[0], &second[4]), (&body("early"), &Fetched::Gone));
    for (fetched, part) in
        second[1..4].iter().zip(["nothing", "It could not be converted", "Exchange"])
    {
        assert!(matches!(fetched, Fetched::Broken(why) if why.contains(part)), "{fetched:?}");
    }
    assert!(
        matches!(imap.list(&inbox).await, Err(Trouble::Folder(why)) if why.contains("no right"))
    );
    imap.close().await;
    served.await.unwrap();
}

#[tokio::test]
async fn a_line_that_drops_or_is_throttled_is_made_anew() {
    let fetching = |validity: u32, then: &str| {
        signed_on("", &format!("C: EXAMINE \"INBOX\"\n* OK [UIDVALIDITY {validity}]\n$ OK\n{then}"))
    };
    let asked = "C: UID FETCH 1 (UID BODY.PEEK[])";
    let (port, served) = server(vec![
        fetching(7, &format!("{asked}\n* 1 FETCH (UID 1 BODY[] {{500}}\nhalf")),
        fetching(7, &format!("{asked}\n$ BAD Request is throttled. Suggested Backoff Time: 60 milliseconds")),
        fetching(7, &format!("{asked}\n* BYE Session invalidated")),
        fetching(7, &format!("{asked}\n* 1 FETCH (UID 1 BODY[] {{999999999999}}")),
        fetching(8, "C: EXAMINE \"INBOX\"\n* 0 EXISTS\n* OK [UIDVALIDITY 7]\n$ OK\nC: UID FETCH 1 (UID BODY.PEEK[])\n* 1 FETCH (UID 1 BODY[] \"a\")\n$ OK"),
    ])
    .await;
    let (mut imap, inbox, one) = (Imap::new(account(port, Proof::Login)), inbox(), entries(&[1]));
    for part in ["closed", "throttled", "invalidated", "256 MB"] {
        let began = std::time::Instant::now();
        let trouble = imap.fetch(&inbox, &one, &[]).await.unwrap_err();
        assert!(matches!(&trouble, Trouble::Passing(why) if why.contains(part)), "{trouble}");
        assert!(part != "throttled" || began.elapsed().as_millis() >= 60);
    }
    assert!(matches!(imap.fetch(&inbox, &one, &[]).await, Err(Trouble::Folder(_))), "other uids");
    assert_eq!(imap.list(&inbox).await.unwrap().found, []);
    assert_eq!(imap.fetch(&inbox, &one, &[]).await.unwrap(), [body("a")]);
    served.await.unwrap();
}

#[tokio::test]
async fn of_all_mail_at_gmail_comes_what_no_other_folder_has() {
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
    let (port, served) = server(vec![signed_on("X-GM-EXT-1", script)]).await;
    let mut imap = Imap::new(account(port, Proof::Login));
    let folders = imap.folders().await.unwrap().found;
    let roles: Vec<_> = folders.iter().map(|folder| folder.role).collect();
    assert_eq!(roles, [Role::Mail, Role::Inbox, Role::Archive, Role::Sent]);
    assert_eq!(imap.list(&folders[2]).await.unwrap(), entries(&[4, 5, 6]).into());
    served.await.unwrap();
}

/// Starts a server that issues one token. Its task returns the request.
async fn authority() -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/token", listener.local_addr().unwrap());
    let serve = async move {
        let (mut stream, mut heard) = (listener.accept().await.unwrap().0, Vec::new());
        while !heard.ends_with(b"canary%2D1") {
            assert!(stream.read_buf(&mut heard).await.unwrap() > 0);
        }
        let answer = b"HTTP/1.1 200 OK\r\nContent-Length: 22\r\n\r\n{\"access_token\":\"tok\"}";
        stream.write_all(answer).await.unwrap();
        String::from_utf8(heard).unwrap()
    };
    (url, tokio::spawn(serve))
}

#[tokio::test]
async fn administrators_sign_on_in_the_way_of_each_server() {
    use base64::{Engine as _, engine::general_purpose::STANDARD};
    let (url, asked) = authority().await;
    let application = Proof::Application { url, client: "app".into(), scope: "a/b".into() };
    let sasl =
        |name: &str, text: &str| format!("C: AUTHENTICATE {name}\n+\nc: {}", STANDARD.encode(text));
    for (proof, can, talk) in [
        (Proof::ActingFor("root".into()), "", sasl("PLAIN", "anna\0root\0canary-1")),
        (Proof::Login, "LOGINDISABLED AUTH=PLAIN", sasl("PLAIN", "\0anna\0canary-1")),
        (application, "", sasl("XOAUTH2", "user=anna\x01auth=Bearer tok\x01\x01")),
        (Proof::Kerio, "", "C: X-MASTERAUTH\n+ <1@kerio>\nc: f52b30cefe721f1cce0f754f8ff9f036\n$ OK\nC: X-SETUSER \"anna\"".into()),
    ] {
        let script = format!("{}{talk}\n$ OK\nC: CAPABILITY\n$ OK\n{NO_FOLDERS}", greeting(can));
        let (port, served) = server(vec![script]).await;
        let folders = Imap::new(account(port, proof)).folders().await;
        served.await.unwrap();
        let Listing { found, problems } = folders.unwrap();
        assert_eq!((found[0].role, &*problems[0].what), (Role::Inbox, "all folders but INBOX"));
    }
    let form = "grant_type=client_credentials&client_id=app&scope=a%2Fb&client_secret=canary%2D1";
    assert!(asked.await.unwrap().ends_with(form));
}

#[tokio::test]
async fn no_password_goes_in_the_clear_or_into_a_message() {
    let login = format!("{}C: LOGIN \"anna\" \"{PASSWORD}\"", greeting(""));
    for (security, script, part) in [
        (
            Security::Starttls,
            "* OK\nC: STARTTLS\n$ BAD unknown\nnothing more".to_owned(),
            "no STARTTLS",
        ),
        (Security::Starttls, "* PREAUTH\nnothing more".to_owned(), "does not greet"),
        (Security::None, format!("{}nothing more", greeting("LOGINDISABLED")), "choose TLS"),
        (Security::None, format!("{login}\n$ NO [AUTHENTICATIONFAILED] Wrong."), "Wrong."),
        (Security::None, format!("{login}\n$ BAD what is {PASSWORD}"), "refuses the sign-on"),
    ] {
        let (port, served) = server(vec![script]).await;
        let mut imap = Imap::new(Account { security, ..account(port, Proof::Login) });
        let Err(Trouble::Lasting(why)) = imap.folders().await else { panic!("{part}") };
        assert!(why.contains(part) && !why.contains(PASSWORD), "{why}");
        served.await.unwrap();
    }
}

fn answers(bytes: &[u8], piece: usize) -> Vec<Answer> {
    let (mut framer, mut buffer, mut all) = (Framer::default(), BytesMut::new(), Vec::new());
    for piece in bytes.chunks(piece) {
        buffer.extend_from_slice(piece);
        while let Ok(Some(answer)) = framer.next(&mut buffer) {
            all.push(answer);
        }
    }
    all
}

#[test]
fn answers_are_bounded() {
    let mut endless = BytesMut::from(vec![b'x'; (1 << 20) + 1].as_slice());
    assert!(Framer::default().next(&mut endless).is_err());
    assert_eq!(answers(format!("* {}\r\n", "(".repeat(500_000)).as_bytes(), 1000).len(), 1);
    let wordy = format!("* 1 FETCH (UID 1 FLAGS ({{1048576}}\r\n{}))\r\n", "x".repeat(1 << 20));
    let wordy = answers(wordy.as_bytes(), usize::MAX).remove(0);
    let mut listed = Listed::new(Examined::default(), None);
    assert_eq!((0..200).position(|_| listed.take(&wordy).is_err()), Some(127));
}

const WORDS: &[&str] = &[
    "* ",
    "1 ",
    "FETCH ",
    "LIST ",
    "LSUB ",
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
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(28), ..ProptestConfig::default() })]

    #[test]
    fn anything_is_read_alike_however_it_arrives(
        words in prop::collection::vec(prop::sample::select(WORDS), 0..120),
        piece in 1..9_usize,
    ) {
        let bytes = words.concat().into_bytes();
        fuzz(&bytes);
        prop_assert_eq!(answers(&bytes, piece), answers(&bytes, usize::MAX));
    }

    #[test]
    fn any_body_comes_as_it_is(sent in prop::collection::vec(any::<u8>(), 0..200), piece in 1..40_usize) {
        let answer = [format!("* 1 FETCH (BODY[] {{{}}}\r\n", sent.len()).as_bytes(), &sent, b" UID 4)\r\n"].concat();
        let bodies: Vec<_> = answers(&answer, piece).iter().map(messages::body).collect();
        prop_assert_eq!(bodies, [Some((4, Some(Bytes::from(sent))))]);
    }
}
