//! Tests that IMAP and JMAP searches find text as the reader sees it.

use super::*;
use crate::{Query, Response, UidSet, read::emails::summary::summarise};

const CELLS: &str = "<div>Best regards</div><div>Dora Lind</div>\
                     <table><tr><td>Order</td><td>884711</td></tr></table>";

fn html(body: &str) -> String {
    format!("Subject: x\r\nContent-Type: text/html; charset=utf-8\r\n\r\n{body}")
}

fn imap_search(bench: &mut TestBench, query: Query) -> UidSet {
    let folder = bench.folder(ADA, "INBOX").id;
    let request = Request::Search { mailbox: ADA, folder, query };
    let Response::Found { uids, .. } = bench.request(request) else { panic!() };
    uids
}

#[test]
fn html_bodies_are_found_by_their_displayed_words() {
    let mut bench = TestBench::with_ada();
    let indexes = indexes(&bench);
    for (body, text, is_found) in [
        (CELLS, "Dora", true),
        (CELLS, "Order 884711", true),
        (CELLS, "Order884711", false),
        (
            "<h1>Agenda</h1>budget<ul><li>travel</li><li>hotel</li></ul>",
            "budget travel hotel",
            true,
        ),
        ("north<BR clear=\"all\">south<hr>east<p class=a>west", "north south east west", true),
        ("<b>In</b>voi<span lang=en>ce</span><wbr>s", "invoices", true),
        ("<style type=\"text/css\">p { color: teal }</style>hello", "teal", false),
        ("<head><meta charset=utf-8><body>unclosed", "unclosed", true),
        ("if a < b then refund", "refund", true),
        ("Auftrags&shy;best&auml;tigung", "Auftragsbestätigung", true),
        ("Liefer&#8203;ter&zwnj;min", "Liefertermin", true),
        ("Kontoauszug", "Konto\u{ad}auszug", true),
        ("aujourd&rsquo;hui", "aujourd'hui", true),
        ("O'Brien", "O’Brien", true),
        ("e&#8209;mail 10&ndash;12", "e-mail 10-12", true),
        ("&bdquo;Atlas&ldquo;", "\"Atlas\"", true),
    ] {
        let uid =
            bench.append(ADA, "INBOX", &[format!("{}<!-- {text} -->", html(body)).as_str()])[0];
        let by_imap = imap_search(&mut bench, Query::Body(text.into())).contains(uid);
        let by_jmap = find(&bench, &indexes, WITH_UPDATE, (SearchField::Body, text)).0;
        assert_eq!((by_imap, by_jmap.contains(&uid)), (is_found, is_found), "{text} in {body}");
    }
}

#[test]
fn header_search_ignores_soft_hyphens_and_the_form_of_apostrophes() {
    let mut bench = TestBench::with_ada();
    let uid = bench.append(ADA, "INBOX", &["Subject: l’at\u{ad}testation\r\n\r\nx"])[0];
    let text = || "l'attestation".to_owned();
    for query in [Query::Header("subject".into(), text()), Query::Text(text())] {
        assert!(imap_search(&mut bench, query).contains(uid));
    }
}

/// Thread links are stored, so a reply must get the same link as under earlier releases.
#[test]
fn thread_links_keep_the_punctuation_of_the_subject() {
    let links = |subject: &str| {
        summarise(format!("Message-ID: <1@x.test>\r\nSubject: {subject}\r\n\r\nx").as_bytes()).links
    };
    assert_eq!(links("L’AN"), links("Re: l’an"));
    assert_ne!(links("l’an"), links("l'an"));
}

#[test]
fn index_of_the_first_format_is_rebuilt() {
    let mut bench = TestBench::with_ada();
    let indexes = indexes(&bench);
    let uids = bench.append(ADA, "INBOX", &[html(CELLS).as_str()]);
    run_maintenance(&indexes, bench.now);
    indexes.close_idle(IDLE_TIMEOUT);
    let db = Connection::open(indexes.path(ADA)).unwrap();
    let version: i32 = db.query_row("PRAGMA user_version", [], |row| row.get(0)).unwrap();
    // The lower 24 bits hold the Unicode versions.
    db.pragma_update(None, "user_version", (1 << 24) | (version & 0xff_ffff)).unwrap();
    db.execute_batch("DELETE FROM words WHERE rowid < 3").unwrap();
    drop(db);
    assert_eq!(find(&bench, &indexes, WITH_UPDATE, (SearchField::Body, "Dora")), (uids, true));
}
