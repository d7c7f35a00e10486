//! Tests message summaries: preview text and attachment detection.

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;

fn multipart_related(html: &str, other: &str) -> String {
    format!(
        "Content-Type: multipart/related; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n{html}\r\n--b\r\n{other}\r\n\r\nx\r\n--b--\r\n"
    )
}

#[test]
fn preview_omits_quotes_signatures_and_markup() {
    let long = "ä".repeat(300);
    for (kind, text, expected) in [
        (
            "plain",
            "Yes,\r\n  gladly.\r\n\r\nOn Monday Ben wrote:\r\n> Lunch?\r\nAt noon.",
            "Yes, gladly. At noon.",
        ),
        ("plain", "Done\r\n-- \r\nAda", "Done"),
        ("plain", "Fine\r\n-----Original Message-----\r\nFrom: Ben", "Fine"),
        ("plain", "---------- Forwarded message ---------\r\n> Look", "Look"),
        ("plain", &long, &long[..512]),
        (
            "html",
            "<head><title>T</title><style>p{a:b}</style></head><div>One &amp;</div><td>two</td>",
            "One & two",
        ),
        (
            "html",
            "<style>p{a:b}</style>Sale <script>x()</script>&zwnj; &nbsp;&zwnj; now",
            "Sale now",
        ),
        (
            "html",
            "Yes<p>Ben wrote:</p><blockquote>a<blockquote>b</blockquote>c</blockquote>Bye",
            "Yes Bye",
        ),
        ("html", "<div>Yes</div><div class=\"gmail_quote\">Earlier</div>", "Yes"),
    ] {
        let message = format!("Content-Type: text/{kind}; charset=utf-8\r\n\r\n{text}");
        assert_eq!(summary::summarise(message.as_bytes()).preview, expected, "{text}");
    }
}

#[test]
fn part_with_content_id_is_attachment_unless_html_references_it() {
    let picture = "Content-Type: image/png\r\nContent-ID: <Logo@x>";
    for (html, other, expected) in [
        ("<img src=\"cid:Logo@x\">", picture, false),
        ("<img src='cid:Logo%40x'>", picture, false),
        ("<img src=\"cid:Logo@xy\">", picture, true),
        (
            "none",
            "Content-Type: application/pdf\r\nContent-ID: <a@x>\r\nContent-Disposition: inline",
            true,
        ),
        ("none", "Content-Type: text/plain; name=notes.txt", true),
        ("none", "Content-Type: message/rfc822", true),
        ("none", "Content-Type: text/plain", false),
        ("none", "Content-Type: application/pkcs7-signature; name=smime.p7s", false),
        ("none", "Content-Type: message/disposition-notification", false),
        ("none", "Content-Type: text/calendar; method=REPLY", false),
        ("none", "Content-Type: text/calendar; name=ticket.ics", true),
    ] {
        assert_eq!(
            summary::summarise(multipart_related(html, other).as_bytes()).has_attachment,
            expected,
            "{html} {other}"
        );
    }
}

#[test]
fn summary_size_is_bounded_for_any_message() {
    let ids: Vec<_> = (0..30).map(|id| format!("<{id}@x>")).collect();
    let html = "<div id=divRplyFwdMsg>ü<blockquote><img src=cid:ä>&#x1F600;</blockquote>";
    let body = multipart_related(html, "Content-ID: <ä>\r\nContent-Type: image/png");
    let message = format!(
        "Message-ID: <a@x>\r\nSubject: AW: [a] b\r\nReferences: {}\r\n{body}",
        ids.join(" ")
    );
    assert_eq!(summary::summarise(message.as_bytes()).links.len(), 11);
    let mut random = StdRng::seed_from_u64(11);
    for _ in 0..1000 {
        let mut bytes = message.clone().into_bytes();
        for _ in 0..random.random_range(1..8) {
            let at = random.random_range(0..bytes.len());
            match random.random_range(0..3) {
                0 => bytes[at] = random.random(),
                1 => bytes.insert(at, b"<>\n:"[at % 4]),
                _ => drop(bytes.remove(at)),
            }
        }
        crate::fuzz::gist(&bytes);
    }
}
