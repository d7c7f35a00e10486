//! Tests SEARCH, SORT and THREAD with the commands that real clients send.

use std::time::Duration;

use cpu_time::ProcessTime;

use crate::support::{TestClient, TestServer};

/// Builds a message from header fields and a body.
fn message(fields: &[&str], body: &str) -> Vec<u8> {
    format!("{}\r\n\r\n{body}\r\n", fields.join("\r\n")).into_bytes()
}

async fn client_with_messages(server: &TestServer, messages: &[Vec<u8>]) -> TestClient {
    let mut c = server.login("ada").await;
    for message in messages {
        assert!(c.append("INBOX", message).await.is_ok());
    }
    assert!(c.command("SELECT INBOX").await.is_ok());
    c
}

async fn assert_responses(c: &mut TestClient, expected: &[(&str, &str)]) {
    for (command, line) in expected {
        let response = c.command(command).await;
        assert!(
            response.is_ok() && response.contains(&format!("{line}\r\n")),
            "{command}: {response}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sort_and_thread_handle_webmail_client_commands() {
    let server = TestServer::start().await;
    let mut c = client_with_messages(
        &server,
        &[
            message(
                &[
                    "From: Zoe <anna@example.net>",
                    "To: bob@example.test",
                    "Cc: u@example.test",
                    "Subject: Quarter",
                    "Date: Wed, 02 Dec 2026 10:00:00 +0000",
                    "Message-ID: <1@x>",
                ],
                "first",
            ),
            message(
                &[
                    "From: =?utf-8?Q?=C3=84nne?= <zoe@example.net>",
                    "To: ada@example.test",
                    "Subject: RE: quarter (fwd)",
                    "Date: Wed, 02 Dec 2026 12:00:00 +0200",
                    "Message-ID: <2@x>",
                    "In-Reply-To: <1@x>",
                ],
                "second, somewhat longer than the others",
            ),
            message(
                &[
                    "From: mike@example.net",
                    "To: carl@example.test",
                    "Subject: [list] Another",
                    "Date: Tue, 01 Dec 2026 10:00:00 +0000",
                    "Message-ID: <3@x>",
                ],
                "third",
            ),
            message(
                &[
                    "From: ben@example.net",
                    "Subject: Re: Quarter",
                    "Date: Thu, 03 Dec 2026 10:00:00 +0000",
                    "Message-ID: <4@x>",
                    "References: <1@x>\r\n <2@x>",
                ],
                "fourth",
            ),
        ],
    )
    .await;
    let capability = c.command("CAPABILITY").await;
    for name in [" SORT ", " SORT=DISPLAY ", " ESORT ", " THREAD=REFERENCES ", "=ORDEREDSUBJECT "] {
        assert!(capability.contains(name), "{name}: {capability}");
    }
    assert_responses(
        &mut c,
        &[
            // Commands that Roundcube sends.
            ("UID SORT (DATE) US-ASCII ALL", "* SORT 3 1 2 4"),
            ("UID SORT (REVERSE DATE) US-ASCII UNDELETED", "* SORT 4 1 2 3"),
            ("SORT RETURN (COUNT ALL) (REVERSE ARRIVAL) US-ASCII ALL", "ALL 4,3,2,1 COUNT 4"),
            ("UID THREAD REFERENCES US-ASCII ALL", "* THREAD (3)(1 2 4)"),
            // Commands that Horde, SOGo and Gnus send.
            ("UID SORT (SUBJECT DATE) UTF-8 NOT DELETED", "* SORT 3 1 2 4"),
            ("SORT (REVERSE SUBJECT REVERSE DATE) utf-8 1:*", "* SORT 4 1 2 3"),
            ("SORT (FROM) UTF-8 ALL", "* SORT 1 4 3 2"),
            ("SORT (DISPLAYFROM) UTF-8 ALL", "* SORT 2 4 3 1"),
            ("SORT (TO) UTF-8 ALL", "* SORT 4 2 1 3"),
            ("SORT (REVERSE DISPLAYTO) UTF-8 ALL", "* SORT 3 1 2 4"),
            ("SORT (CC) UTF-8 ALL", "* SORT 2 3 4 1"),
            ("SORT (REVERSE SIZE) UTF-8 1,2", "* SORT 2 1"),
            ("THREAD ORDEREDSUBJECT UTF-8 ALL", "* THREAD (3)(1 (2)(4))"),
            ("THREAD REFERENCES UTF-8 NOT 2", "* THREAD (3)(1 4)"),
            ("SORT (DATE) UTF-8 TEXT nonsense", "* SORT"),
            ("THREAD REFERENCES UTF-8 TEXT nonsense", "* THREAD"),
            // MIN and MAX are the first and the last message in sort order (RFC 5267 §3.1).
            ("UID SORT RETURN (MIN MAX) (REVERSE DATE) UTF-8 ALL", ") UID MIN 4 MAX 3"),
            ("UID SORT RETURN (SAVE) (DATE) UTF-8 2:3", "done"),
            ("UID SEARCH $", "* SEARCH 2 3"),
        ],
    )
    .await;
    for command in [
        "SORT () UTF-8 ALL",
        "SORT (SHOE-SIZE) UTF-8 ALL",
        "SORT (DATE) ALL",
        "THREAD JWZ UTF-8 ALL",
        "SORT (DATE) UTF-8",
    ] {
        assert!(!c.command(command).await.is_ok(), "{command}");
    }
    assert!(c.command("SORT (DATE) KOI8-R ALL").await.contains("NO [BADCHARSET"));
}

#[tokio::test(flavor = "multi_thread")]
async fn search_modseq_covers_only_the_returned_messages() {
    let server = TestServer::start().await;
    let one = message(&["Subject: x"], "x");
    let mut c = client_with_messages(&server, &[one.clone(), one.clone(), one]).await;
    assert!(c.command("STORE 2 +FLAGS.SILENT (\\Flagged)").await.is_ok());
    let fetched = c.command("FETCH 1:3 MODSEQ").await;
    let modseqs: Vec<u64> = fetched
        .0
        .lines()
        .filter_map(|line| line.split_once("MODSEQ (")?.1.strip_suffix("))")?.parse().ok())
        .collect();
    let [first, highest, last] = modseqs[..] else { panic!("{fetched}") };
    assert!(first < last && last < highest, "{fetched}");
    for (options, modseq) in [
        ("MIN", first),
        ("MAX", last),
        ("MIN MAX", last),
        ("MIN COUNT", highest),
        ("ALL", highest),
        ("", highest),
    ] {
        let command = format!("SEARCH RETURN ({options}) MODSEQ 1");
        let response = c.command(&command).await;
        assert!(response.contains(&format!(" MODSEQ {modseq}\r\n")), "{command}: {response}");
        let command = format!("SORT RETURN ({options}) (ARRIVAL) UTF-8 MODSEQ 1");
        let response = c.command(&command).await;
        assert!(response.contains(&format!(" MODSEQ {modseq}\r\n")), "{command}: {response}");
    }
    let plain = format!("* SEARCH 1 2 3 (MODSEQ {highest})");
    assert_responses(
        &mut c,
        &[("SEARCH MODSEQ 1", &plain), ("SEARCH RETURN (MIN) MODSEQ 999999", ")")],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn search_matches_decoded_headers_bodies_and_dates() {
    let server = TestServer::start().await;
    let attached = message(
        &[
            "From: \"Berg, Anna\" <anna@example.net>",
            "To: ada@example.test, =?iso-8859-1?Q?J=FCrgen?= <j@example.test>",
            "Subject: a subject that is long enough\r\n\tto be folded =?utf-8?B?R3LD?=\r\n =?utf-8?B?vMOfZQ==?=",
            "Date: Thu, 31 Dec 2026 23:30:00 -0800",
            "Content-Type: multipart/mixed; boundary=b",
        ],
        "--b\r\nContent-Type: text/plain; charset=windows-1251\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n\
         =CF=F0=E8=E2=E5=F2, there are two\r\nlines\r\n--b\r\nContent-Type: application/pdf; name=\"x.pdf\"\r\n\
         Content-Disposition: attachment; filename=\"Rechnung 17.pdf\"\r\n\r\nxx\r\n--b--",
    );
    let other = message(&["Subject: other", "Date: Fri, 01 Jan 2027 09:00:00 +1300"], "nothing");
    let mut c = client_with_messages(&server, &[attached, other]).await;
    assert!(c.command("STORE 2 +FLAGS.SILENT (\\Seen)").await.is_ok());
    let chain = (0..800).map(|n| format!("OR FROM a{n}@example.net ")).collect::<String>();
    let chain = format!("SEARCH {chain}FROM anna");
    let left = format!("SEARCH {}FROM anna{}", "OR ".repeat(800), " TO x@x".repeat(800));
    assert_responses(
        &mut c,
        &[
            ("SEARCH TEXT \"rechnung 17.pdf\"", "* SEARCH 1"),
            ("SEARCH BODY \"rechnung 17.pdf\"", "* SEARCH 1"),
            ("SEARCH SUBJECT \"enough to be\"", "* SEARCH 1"),
            ("SEARCH HEADER Subject \"folded gr\u{fc}\u{df}e\"", "* SEARCH 1"),
            ("SEARCH TEXT \"folded GR\u{dc}SSE\"", "* SEARCH 1"),
            ("SEARCH BODY \"\u{43f}\u{440}\u{438}\u{432}\u{435}\u{442}\"", "* SEARCH 1"),
            ("SEARCH BODY \"two lines\"", "* SEARCH 1"),
            ("SEARCH TO \"j\u{fc}rgen <j@\"", "* SEARCH 1"),
            ("SEARCH FROM \"berg, anna\"", "* SEARCH 1"),
            ("SEARCH FROM anna@example.net", "* SEARCH 1"),
            ("SEARCH CC anna", "* SEARCH"),
            (&chain, "* SEARCH 1"),
            (&left, "* SEARCH 1"),
            // The date is compared as written in the header, regardless of its time zone.
            ("SEARCH SENTON 31-Dec-2026", "* SEARCH 1"),
            ("SEARCH SENTON 1-Jan-2027", "* SEARCH 2"),
            ("SEARCH SENTSINCE 1-Jan-2027", "* SEARCH 2"),
            ("SEARCH SENTBEFORE 1-Jan-2027", "* SEARCH 1"),
            ("SEARCH SENTSINCE 31-Dec-2026 TEXT subject", "* SEARCH 1 2"),
            // Keys that IMAP4rev1 clients use.
            ("SEARCH NEW", "* SEARCH 1"),
            ("SEARCH RECENT", "* SEARCH 1"),
            ("SEARCH OLD", "* SEARCH 2"),
        ],
    )
    .await;
    let nested = format!("{}SEEN{}", "NOT (SEEN ".repeat(90), ")".repeat(90));
    for deep in [nested, "(".repeat(3_000)] {
        let response = c.command(&format!("SEARCH {deep}")).await;
        assert!(response.last_line().contains(" BAD "), "{response}");
    }
}

/// Clients request a sorted page of a large folder every time the user opens it.
#[tokio::test(flavor = "multi_thread")]
async fn large_folder_is_sorted_quickly() {
    let server = TestServer::start().await;
    let mut c = server.login("ada").await;
    server.fill(server.ada, "INBOX", 5_000).await;
    assert!(c.command("SELECT INBOX").await.is_ok());
    for command in [
        "UID SORT (REVERSE DATE) UTF-8 ALL",
        "UID SORT (SUBJECT) UTF-8 ALL",
        "UID THREAD REFERENCES UTF-8 ALL",
        "UID FETCH 1:* (FLAGS)",
        "SEARCH SUBJECT y",
    ] {
        let started = ProcessTime::now();
        assert!(c.command(command).await.is_ok());
        let elapsed = started.elapsed();
        println!("{command}: {elapsed:?}");
        assert!(elapsed < Duration::from_secs(10), "{command}: {elapsed:?}");
    }
}
