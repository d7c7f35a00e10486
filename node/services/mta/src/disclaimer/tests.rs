use posthouse_mime::{
    MessageStructure,
    compose::{MimeWriter, TransferEncoding},
};
use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::*;

fn render(text: &str, html: &str, person: &Person) -> RenderedDisclaimer {
    let disclaimer = Disclaimer { text: text.into(), html: html.into(), ..Disclaimer::default() };
    RenderedDisclaimer::new(&disclaimer, &SenderFields::new("Anna", "anna@x.test", person))
}

fn add(message: impl AsRef<[u8]>) -> Result<Vec<u8>, SkipReason> {
    render("", "<b>Sitz: Köln</b>", &Person::default()).add_to(message.as_ref())
}

/// Adds the disclaimer to a single-part message and returns the decoded body.
fn body_with_disclaimer(subtype: &str, body: &str) -> String {
    let message = add(format!("Content-Type: text/{subtype}\r\n\r\n{body}")).unwrap();
    MessageStructure::parse(&message).root.text(&message)
}

fn multipart(subtype: &str, parts: &[&str]) -> String {
    let parts: String = parts.iter().map(|part| format!("--{subtype}\r\n{part}\r\n")).collect();
    format!("Content-Type: multipart/{subtype}; boundary={subtype}\r\n\r\n{parts}--{subtype}--\r\n")
}

#[test]
fn fields_stay_text_and_lines_with_empty_fields_are_omitted() {
    let (title, postal_address) = ("<i>R&D</i> {mail}".into(), "1 High St\r\nYork".into());
    let person = Person { title, postal_address, ..Person::default() };
    let rendered =
        render("", "{name}, {title}<br>\nFax {fax}<br>\n{postal_address} { x }", &person);
    assert_eq!(
        rendered.html,
        "Anna, &lt;i&gt;R&amp;D&lt;/i&gt; {mail}<br>\r\n1 High St, York { x }"
    );
    assert_eq!(rendered.text, "Anna, <i>R&D</i> {mail}\r\n1 High St, York { x }");
    assert!(render("{title}", "", &person).html.contains("&lt;i&gt;R&amp;D"));
    assert_eq!(render("Fax {fax}", "", &person).add_to(b"\r\nx"), Err(SkipReason::Empty));
}

#[test]
fn empty_field_in_a_list_leaves_no_comma() {
    for (template, expected) in [
        ("{name}, {title}", "Anna"),
        ("{name}, {title}<br>", "Anna<br>"),
        ("<p>{name}, {title}</p>", "<p>Anna</p>"),
        ("{title}, {name}", "Anna"),
        ("{name}, {title}, {mail}", "Anna, anna@x.test"),
        ("{name}, {title}{mail}", "Anna, anna@x.test"),
        ("Regards, <b>{name}</b>,", "Regards, <b>Anna</b>,"),
    ] {
        assert_eq!(render("", template, &Person::default()).html, expected, "{template}");
    }
}

#[test]
fn unknown_placeholders_documents_and_embedded_images_are_refused() {
    assert_eq!(validate_html("<header>{name}</header><img src='https://x.test/logo.png'>"), Ok(()));
    for (html, error) in [
        ("{telephone}", "{telephone} is not a placeholder"),
        ("x</BODY>", "<body> is not allowed"),
        ("<img src = \"data:image/png;base64,AA\">", "embedded images"),
    ] {
        assert!(validate_html(html).unwrap_err().starts_with(error), "{html}");
    }
}

#[test]
fn both_alternatives_get_the_disclaimer_and_attachments_do_not() {
    let body = multipart("alternative", &["\r\nHello", "Content-Type: text/html\r\n\r\n<p>Hello"]);
    let attachments = [
        "Content-Type: message/rfc822\r\n\r\nSubject: attached\r\n\r\ntext",
        "Content-Type: text/plain\r\n\r\nlog",
        "Content-Type: application/pkcs7-mime; name=invoice.p7m\r\n\r\nAAAA",
    ];
    let message = add(multipart("mixed", &[&[body.as_str()][..], &attachments].concat())).unwrap();
    let alternatives = MessageStructure::parse(&message).root.children.remove(0).children;
    assert_eq!(alternatives[0].text(&message), "Hello\r\n\r\nSitz: Köln\r\n");
    assert!(alternatives[1].text(&message).ends_with("<b>Sitz: K&#246;ln</b></div>"));
    let rest = attachments.join("\r\n--mixed\r\n") + "\r\n--mixed--\r\n";
    assert!(message.ends_with(rest.as_bytes()));
}

#[test]
fn declared_charset_and_transfer_encoding_match_the_new_bytes() {
    let latin =
        b"Content-Type: text/plain; charset=iso-8859-1; format=flowed\r\nContent-MD5: x\r\n\
                  Content-Transfer-Encoding: 8bit\r\n\r\nGr\xfc\xdfe\r\n";
    assert_eq!(
        String::from_utf8(add(latin).unwrap()).unwrap(),
        "MIME-Version: 1.0\r\nContent-Type: text/plain; charset=\"utf-8\"; format=\"flowed\"\r\n\
         Content-Transfer-Encoding: quoted-printable\r\n\r\n\
         Gr=C3=BC=C3=9Fe\r\n\r\nSitz: K=C3=B6ln\r\n"
    );
    let html = add(b"Content-Type: text/html\r\n\r\n<meta charset=koi8-r>\xf0</body>\r\n").unwrap();
    let content = MessageStructure::parse(&html).root.content(&html).into_owned();
    assert!(content.starts_with(b"<meta charset=koi8-r>\xf0<div"));
    assert!(content.ends_with(b"K&#246;ln</b></div></body>\r\n"));
}

#[test]
fn disclaimer_follows_the_authors_text_and_precedes_the_quoted_thread() {
    for (own, quote) in [
        ("Yes.\r\n\r\n", "On Monday, Ben wrote:\r\n\r\n> Ready?\r\n>\r\n> Ben\r\n"),
        (
            "Yes.\r\n\r\n",
            "-----Original Message-----\r\nFrom: Ben\r\nSent: Monday\r\n\r\nReady?\r\n",
        ),
        ("Ja.\r\n\r\n", "Von: Ben\r\nGesendet: Montag\r\nAn: Anna\r\n\r\nFertig?\r\n"),
        ("Hello,\r\n> Ready?\r\nYes.\r\n\r\n", "> Bye\r\n"),
        ("Ben wrote:\r\n> Ready?\r\n\r\nYes.\r\n\r\n", ""),
        ("> Ready?\r\n\r\n", ""),
        ("Train\r\nFrom: York\r\nto Leeds\r\n-----\r\nAnna\r\n", ""),
    ] {
        let body = body_with_disclaimer("plain", &format!("{own}{quote}"));
        let (before, after) = body.split_once("Sitz: Köln").unwrap();
        assert_eq!((before.trim(), after.trim()), (own.trim(), quote.trim()));
    }
    let cite = "<blockquote type=\"cite\">Ready?<blockquote>Old</blockquote>Ben</blockquote>";
    for (own, rest) in [
        ("<p>Yes", format!("<div data-quoted=\"\"><div>Ben wrote:</div>{cite}</div>")),
        ("<body>Yes", format!("<div class=\"moz-cite-prefix\">Ben wrote:</div>{cite}</body>")),
        ("Yes<br>", "<hr><div id=divRplyFwdMsg><b>From:</b> Ben</div>Ready?".into()),
        ("Ja", "<div style='border:none;border-top:solid'><p><b>Von:</b> Ben</div>Fertig?".into()),
        (&*format!("<body>Hello{cite}Yes"), "</body></html>".into()),
        ("<body>One<hr>Two<blockquote>Indented</blockquote>", "</body>".into()),
    ] {
        let body = body_with_disclaimer("html", &format!("{own}{rest}\r\n"));
        assert!(body.starts_with(&format!("{own}<div style=\"margin")), "{body}");
        assert!(body.ends_with(&format!("ln</b></div>{rest}\r\n")), "{body}");
    }
}

#[test]
fn disclaimer_is_not_repeated_in_a_reply_that_quotes_it() {
    for reply in [
        "\r\nYes.\r\n\r\n> > Sitz:\r\n> > Köln\r\n",
        "Content-Type: text/html\r\n\r\nYes<blockquote type=cite>Sitz:&nbsp;K&ouml;ln</blockquote>",
    ] {
        assert_eq!(add(reply), Err(SkipReason::AlreadyPresent), "{reply}");
    }
}

#[test]
fn signed_encrypted_and_machine_readable_mail_is_left_alone() {
    use SkipReason::*;
    let (text, typed) = ("\r\nHello", |kind: &str| format!("Content-Type: {kind}\r\n\r\nAAAA"));
    let signed = multipart("signed", &[text, &typed("application/pgp-signature")]);
    for (message, reason) in [
        (multipart("mixed", &[&signed, text]), Protected),
        (signed, Protected),
        (multipart("encrypted", &[&typed("application/pgp-encrypted"), text]), Protected),
        (typed("application/pkcs7-mime; name=smime.p7m"), Protected),
        ("\r\n-----BEGIN PGP SIGNED MESSAGE-----\r\nHello".into(), Protected),
        ("DKIM-Signature: v=1\r\n\r\nHello".into(), Protected),
        ("Resent-From: a@x.test\r\n\r\nHello".into(), Resent),
        (multipart("mixed", &[text, &typed("application/ms-tnef")]), Tnef),
        (multipart("alternative", &[text, &typed("text/calendar; method=REQUEST")]), Meeting),
        (multipart("report", &[text, &typed("message/disposition-notification")]), Report),
        (typed("text/plain; name=notes.txt"), NoText),
        (typed("text/plain; charset=x-unknown"), Charset),
        (typed("multipart/mixed; boundary=absent"), Malformed),
        ("Content-Transfer-Encoding: x-uuencode\r\n\r\nbegin".into(), Malformed),
    ] {
        assert_eq!(add(&message), Err(reason), "{message}");
    }
}

#[test]
fn multipart_whose_header_has_no_blank_line_is_not_changed() {
    let message = multipart("mixed", &["\r\nHello", "\r\nlog"]).replacen("\r\n\r\n", "\r\n", 1);
    assert_eq!(MessageStructure::parse(message.as_bytes()).root.children.len(), 2);
    assert_eq!(add(&message), Err(SkipReason::Malformed));
}

#[test]
fn disclaimer_cannot_end_its_part_with_a_delimiter() {
    let rendered = render("Legal\n--mixed--\nnotice", "", &Person::default());
    let message =
        rendered.add_to(multipart("mixed", &["\r\nHello", "\r\nlog"]).as_bytes()).unwrap();
    let parts = MessageStructure::parse(&message).root.children;
    assert_eq!(parts[0].text(&message), "Hello\r\n\r\nLegal\r\n--mixed--\r\nnotice\r\n");
    assert_eq!(parts[1].text(&message), "log");
}

/// Generates a random tree of parts. `id` makes the boundaries unique.
fn random_part(random: &mut StdRng, id: &str) -> Vec<u8> {
    if id.len() < 4 && random.random_bool(0.6) {
        let subtype = ["mixed", "alternative", "related"].choose(random).unwrap();
        let parts: Vec<_> = (0..random.random_range(1..4))
            .map(|n| random_part(random, &format!("{id}{n}")))
            .collect();
        return MimeWriter::new().multipart(
            &format!("multipart/{subtype}"),
            &format!("{id}="),
            parts,
        );
    }
    if random.random_bool(0.1) {
        let attached = random_part(random, &format!("{id}m"));
        return MimeWriter::new().field("Content-Type", "message/rfc822").verbatim_body(&attached);
    }
    let long = "x".repeat(1200);
    let pieces = ["Hi ", "Grüße", "\r\n", "\r\n> ", "=", "--", "<p>", "</body>", "\t", &long];
    let text: String =
        (0..random.random_range(0..8)).map(|_| *pieces.choose(random).unwrap()).collect();
    let kinds = ["text/plain", "text/html; charset=utf-8", "text/plain; name=a.txt", "image/png"];
    let encodings =
        [TransferEncoding::EightBit, TransferEncoding::QuotedPrintable, TransferEncoding::Base64];
    MimeWriter::new()
        .field("Content-Type", kinds.choose(random).unwrap())
        .body(*encodings.choose(random).unwrap(), text.as_bytes())
}

#[test]
fn all_other_parts_stay_byte_identical() {
    let mut random = StdRng::seed_from_u64(7);
    let mut changed = 0;
    for _ in 0..2_000 {
        let message = random_part(&mut random, "b");
        crate::fuzz::disclaimer(&message);
        match add(&message) {
            Ok(_) => changed += 1,
            Err(reason) => assert_eq!(reason, SkipReason::NoText, "{}", message.escape_ascii()),
        }
    }
    assert!(changed > 500, "{changed}");
}

#[test]
fn derived_text_keeps_links_and_is_recognised_with_or_without_them() {
    let rendered =
        render("", "Our <a href=\"https://x.test/t\">terms</a> apply", &Person::default());
    assert_eq!(rendered.text, "Our terms <https://x.test/t> apply");
    for (subtype, quote) in [
        ("html", rendered.html.as_str()),
        ("plain", rendered.text.as_str()),
        ("plain", "Our terms apply"),
    ] {
        let message = format!("Content-Type: text/{subtype}\r\n\r\nYes\r\n> {quote}\r\n");
        assert_eq!(rendered.add_to(message.as_bytes()), Err(SkipReason::AlreadyPresent), "{quote}");
    }
}
