use posthouse_mime::{
    MessageStructure,
    compose::{MimeWriter, TransferEncoding},
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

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
fn empty_field_takes_only_its_own_displayed_line_out_of_html() {
    for (template, expected) in [
        ("<p>Phone {phone}</p><p>HRB 4711</p>", "<p>HRB 4711</p>"),
        ("<p>Phone {phone}<br>HRB 4711</p>", "<p>HRB 4711</p>"),
        ("<p>HRB 4711<br/>{phone}</p>", "<p>HRB 4711</p>"),
        ("<p>{name}</p>\n<p>Phone {phone}<br>HRB 4711</p>", "<p>Anna</p>\r\n<p>HRB 4711</p>"),
        ("{name}<br>Fax {fax}<BR>{mail}<!-- end -->", "Anna<br>anna@x.test<!-- end -->"),
        ("<div><p><a href=\"tel:{phone}\">Call</a></p></div>HRB", "HRB"),
        ("<p><b>Fax {fax}<br>HRB</b></p>", "<p><b>HRB</b></p>"),
        ("<p style=x>{title}<br>\nHRB</p>", "<p style=x>\r\nHRB</p>"),
        ("<ul><li>Fax {fax}</li><li>HRB</li></ul><p></p>", "<ul><li>HRB</li></ul><p></p>"),
        ("<p>{title}, {name}</p>", "<p>Anna</p>"),
        ("<p>Fax {fax}</p>", ""),
        // A label is omitted with its value.
        ("<p>Fax:<br>{fax}</p><p>HRB</p>", "<p>HRB</p>"),
        ("<p>Fax<br>{fax}</p>\nHRB", "HRB"),
        ("<td>Fax</td><td>{fax}</td>\nHRB", "HRB"),
        ("<tr><td>Fax</td><td>{fax}</td></tr><tr><td>HRB</td></tr>", "<tr><td>HRB</td></tr>"),
        ("<tr><td><img src=icon></td><td>{fax}</td></tr>HRB", "HRB"),
        ("<tr><td>HRB</td></tr><tr><td>{fax}</td></tr>", "<tr><td>HRB</td></tr>"),
        ("<tr><td>HRB</td><td>Fax {fax}</td></tr>", "<tr><td>HRB</td><td></td></tr>"),
        ("<td><img src=a></td><td>{title}<br>HRB</td>", "<td><img src=a></td><td>HRB</td>"),
    ] {
        assert_eq!(render("", template, &Person::default()).html, expected, "{template}");
    }
}

#[test]
fn html_template_without_empty_fields_is_unchanged() {
    let mut random = StdRng::seed_from_u64(11);
    let pieces = ["<p>", "</p>", "<br>", "<td>", "</b>", "<!--x-->", "<", "ü:", "<a x='", "{name}"];
    for _ in 0..2_000 {
        let template: String = (0..8).map(|_| *pieces.choose(&mut random).unwrap()).collect();
        let html = render("", &template, &Person::default()).html;
        assert_eq!(html, template.replace("{name}", "Anna"));
    }
}

#[test]
fn exchange_attributes_are_refused_with_their_replacements() {
    assert_eq!(
        reject_exchange_attributes("%%DisplayName%%%%Notes%% %%email%% %%DisplayName%%")
            .unwrap_err(),
        "Exchange attributes are not filled in: replace %%DisplayName%% with {name}; remove \
         %%Notes%%, which has no equivalent; replace %%email%% with {mail}"
    );
    for text in ["100%% sure, 50%% off", "https://x.test/a%C3%A4", "%%%%%%", "%%open"] {
        assert_eq!(reject_exchange_attributes(text), Ok(()), "{text}");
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
fn text_that_files_interrupt_gets_the_disclaimer_where_it_ends() {
    let file =
        "Content-Type: application/pdf\r\nContent-Disposition: inline; filename=a.pdf\r\n\r\nx";
    let cite = "<blockquote type=cite>Ready?</blockquote>";
    for (subtype, texts, expected) in [
        ("plain", &["Here it is:", "Regards"][..], 1),
        ("plain", &["", "Regards"], 1),
        ("plain", &["One", "Two", "\u{fffc}"], 1),
        ("plain", &["", ""], 1),
        ("plain", &["Yes.\r\n> Ready?", "> Ben"], 0),
        ("plain", &["Yes.", "\r\n> Ready?"], 0),
        ("plain", &["Hello\r\n> Ready?", "Yes."], 1),
        ("plain", &["FYI\r\nFrom: b@x.test\r\nTo: Anna\r\nSubject: x\r\n\r\nOne", "Two"], 0),
        ("html", &["<body>Here it is:</body>", "<body>Regards</body>"], 1),
        ("html", &["<body></body>", "<body>Regards</body>", "<body>&nbsp;</body>"], 1),
        ("html", &[&format!("<body>Yes{cite}</body>"), &format!("<body>{cite}</body>")], 0),
        ("html", &["<body>Yes</body>", &format!("<body>Regards{cite}</body>")], 1),
    ] {
        let part = |text| format!("Content-Type: text/{subtype}; charset=utf-8\r\n\r\n{text}");
        let parts: Vec<_> = texts.iter().flat_map(|text| [file.to_owned(), part(text)]).collect();
        let mixed = multipart("mixed", &parts[1..].iter().map(String::as_str).collect::<Vec<_>>());
        let message = add(multipart("alternative", &[&mixed])).unwrap();
        let parts = MessageStructure::parse(&message).root.children.remove(0).children;
        let changed = (0..texts.len()).filter(|n| parts[n * 2].text(&message).contains("Sitz"));
        assert_eq!(changed.collect::<Vec<_>>(), [expected], "{texts:?}");
        assert_eq!(add(&message), Err(SkipReason::AlreadyPresent));
    }
}

#[test]
fn html_in_iso_2022_jp_or_utf_16_is_converted_to_utf_8() {
    let html = "<meta http-equiv=Content-Type content='text/html; charset=x'><body>実験</body>";
    // The first character is encoded as `<B`, which looks like a tag.
    let japanese = html.replace("実験", "\x1b$B<B83\x1b(B").into_bytes();
    let wide: Vec<u8> = html.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (charset, content) in [("ISO-2022-JP", japanese), ("utf-16le", wide)] {
        let part =
            MimeWriter::new().field("Content-Type", &format!("text/html; charset={charset}"));
        let part = String::from_utf8(part.body(TransferEncoding::Base64, &content)).unwrap();
        let message = add(multipart("alternative", &["\r\nHello", &part])).unwrap();
        let [plain, html] = MessageStructure::parse(&message).root.children.try_into().unwrap();
        assert!(plain.text(&message).contains("Sitz: Köln"));
        assert_eq!((html.subtype.as_str(), html.param("charset")), ("html", Some("utf-8".into())));
        assert_eq!(
            html.text(&message),
            "<meta charset=\"utf-8\"><body>実験<div style=\"margin:1em 0\"><b>Sitz: K&#246;ln</b></div></body>"
        );
    }
    assert_eq!(add("Content-Type: text/html\r\n\r\n\x1b$B<B"), Err(SkipReason::Charset));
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
        // The author's own labels and colons are not a quote.
        ("Trip\r\nFrom: Berlin\r\nTo: Hamburg\r\nDeparture: 9:00\r\nAnna\r\n", ""),
        ("Trip\r\n------\r\nFrom: Berlin\r\nTo: Hamburg\r\nDate: 3 May\r\n", ""),
        ("Urlaub\r\nVon: 1. Mai\r\nBis: 9. Mai\r\nVertretung: ben@x.test\r\nBetreff: x\r\n", ""),
        ("Trip\r\nFrom: York\r\nTo: Leeds\r\n", "From: Ben\r\nSent: Monday\r\nTo: Anna\r\n"),
        ("Hello,\r\nplease see point 3:\r\n", "> Ready?\r\n"),
        ("Hello,\r\nOn 3 May 2027 I am away.\r\n", "Ben wrote:\r\n> Ready?\r\n"),
        // Attributions and headers wrap, and come in many languages.
        (
            "Yes.\r\n\r\n",
            "On Mon, 4 Jan 2027 at 10:00, Ben <\r\nben@x.test> wrote:\r\n\r\n> Ready?\r\n",
        ),
        (
            "Ja\r\n",
            "Am 04.01.27 um 10:00 schrieb Ben\r\nBeispiel\r\n<ben@x.test>:\r\n> Fertig?\r\n",
        ),
        ("Да\r\n\r\n", "пн, 4 янв. 2027 г. в 10:00, Ben\r\n<ben@x.test>:\r\n> Ready?\r\n"),
        ("Oui\r\n", "De : Ben\r\nEnvoyé : lundi\r\nÀ : Anna\r\n\r\nPrêt ?\r\n"),
        (
            "Yes\r\n",
            "*From:* Ben\r\n*To:* Anna; Carla;\r\nDan; Eve\r\n*Subject:* x\r\n\r\nReady?\r\n",
        ),
        ("FYI\r\n", "----- Forwarded Message -----\r\nSubject: x\r\nDate: y\r\nFrom: b@x.test\r\n"),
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
        ("<body>Trip<hr>From: Berlin<br>To: Hamburg<br>Departure: 9:00", "</body>".into()),
        ("<body>Trip<p style='border-top:1px'>Von: 1. Mai<p>Bis: 9. Mai", "</body>".into()),
        ("<p>Yes</p>", "<hr><b>From</b>: Ben<br><b>Sent</b>: Monday<br>To: Anna<p>Ready?".into()),
        ("<p>Oui</p>", "<p>De&nbsp;: Ben<br>Envoyé&nbsp;: lundi<br>À&nbsp;: Anna</p>Prêt".into()),
        ("Yes<br>", "<div>----- Original -----</div><div>From: b@x.test<br>To: Anna</div>".into()),
        ("<p>Yes</p>", format!("<p>On 2027-01-04 10:00, <a href=x>Ben</a> wrote:</p>{cite}")),
        ("<p>Yes</p><p>See this:</p>", cite.into()),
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

#[tokio::test]
async fn disclaimer_of_an_account_rule_replaces_that_of_the_domain() {
    use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
    use posthouse_directory::{
        Account, AccountKind, AccountOrigin, AccountRule, AccountRules, Actor, Change,
        DirectoryOptions, Domain, DomainId, RuleDisclaimer, SourceId, User, new_id,
    };

    let folder = tempfile::tempdir().unwrap();
    let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.path().join("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let change = async |change: Change| {
        directory.change(Actor::System("test".into()), change).await.unwrap();
    };
    let (id, user, source) = (DomainId(new_id()), AccountId(new_id()), SourceId(new_id()));
    let (name, description) = ("x.test".to_owned(), String::new());
    change(Change::PutDomain(Domain { id, name, aliases: Vec::new(), primary: true, description }))
        .await;
    let origin = AccountOrigin::Mapped { source, key: vec![1], dn: "cn=anna".into() };
    let anna = Account::new(user, id, "anna", AccountKind::User(User::default()));
    change(Change::PutAccount(Box::new(Account { origin, ..anna }))).await;
    let general = Disclaimer { enabled: true, text: "General".into(), ..Disclaimer::default() };
    change(Change::put(id, &general)).await;

    let message = b"From: anna@x.test\r\n\r\nHello\r\n";
    for (ruled, expected) in [(None, "General"), (Some("Branch"), "Branch"), (Some(""), "Hello")] {
        let disclaimer =
            ruled.map(|text| RuleDisclaimer { text: text.into(), ..RuleDisclaimer::default() });
        let rules = vec![AccountRule { disclaimer, ..AccountRule::default() }];
        change(Change::put(source, &AccountRules { default_site: None, rules })).await;
        let selected = select(&directory, user, message).unwrap();
        let sent = selected.map_or(message.to_vec(), |one| one.rendered.add_to(message).unwrap());
        assert_eq!(String::from_utf8(sent).unwrap().trim_end().lines().last(), Some(expected));
    }
}
