//! Checks the HTML version of the out-of-office reply.

use mail_parser::MessageParser;

use super::*;

fn away(text: &str, html: Option<&str>) -> OutOfOffice {
    let (text, html) = (text.to_owned(), html.map(str::to_owned));
    OutOfOffice { enabled: true, text, html, ..OutOfOffice::default() }
}

#[test]
fn html_reply_is_sent_as_multipart_alternative() {
    let text = "Grüße\r\n--=_alternative--\r\n.\r\nAnna";
    let html = format!(r#"<p title="${{a}} \">{}</p>"#, "Grüße".repeat(1000));
    let script = |outside: &str| {
        let away = OutOfOffice { outside: outside.into(), ..away(text, Some(&html)) };
        UserRules { away, ..UserRules::default() }.to_script().unwrap()
    };
    for (outside, is_internal) in [("", false), ("Closed.", true)] {
        let input = SieveInput { is_internal, ..mail(MESSAGE) };
        let compiled = SieveScript::compile(&script(outside)).unwrap();
        let result = compiled.run(&input, &TestHost(vec![])).unwrap();
        let Some(SieveAction::Vacation { message, .. }) = result.actions.first() else {
            panic!("{result:?}")
        };
        assert!(String::from_utf8_lossy(message).contains("multipart/alternative"));
        let parsed = MessageParser::new().parse(message.as_slice()).unwrap();
        assert_eq!(
            parsed.body_text(0).unwrap().trim_end().replace('\r', ""),
            text.replace('\r', "")
        );
        assert_eq!(parsed.body_html(0).unwrap().trim_end(), html);
    }
    assert_eq!(reply(&script("Closed."), &mail(MESSAGE)).as_deref(), Some("Closed."));
}

#[test]
fn html_version_never_outlives_its_text() {
    let (old, new) = (Some("<b>Old</b>"), Some("<div>New</div><div>Anna</div>"));
    for (mut requested, expected) in [
        (away("Old", None), away("Old", old)),
        (away("Old", old), away("Old", old)),
        (away("Old", Some("")), away("Old", None)),
        (away("New", None), away("New", None)),
        (away("New", old), away("New", None)),
        (away("New", new), away("New", new)),
        (away("", new), away("New\nAnna", new)),
    ] {
        requested.reconcile_html(&away("Old", old));
        assert_eq!(requested, expected);
    }
}

#[test]
fn external_html_is_sent_and_is_kept_until_its_text_changes() {
    let external = |text: &str, html: Option<&str>| OutOfOffice {
        outside: text.into(),
        outside_html: html.map(Into::into),
        ..away("In hospital", None)
    };
    let stored = external("Closed", Some("<b>Closed</b>"));
    for (text, html, expected) in [
        ("Closed", None, Some("<b>Closed</b>")),
        ("Closed", Some(""), None),
        ("Open", None, None),
        ("Open", Some("<b>Closed</b>"), None),
        ("Open", Some("<i>Open</i>"), Some("<i>Open</i>")),
        ("", Some("<i>Open</i>"), None),
    ] {
        let mut new = external(text, html);
        new.reconcile_html(&stored);
        assert_eq!(new.outside_html.as_deref(), expected, "{text} {html:?}");
    }
    let script = UserRules { away: stored, ..UserRules::default() }.to_script().unwrap();
    let input = SieveInput { is_internal: false, ..mail(MESSAGE) };
    let result = SieveScript::compile(&script).unwrap().run(&input, &TestHost(vec![])).unwrap();
    let Some(SieveAction::Vacation { message, .. }) = result.actions.first() else { panic!() };
    let message = String::from_utf8_lossy(message);
    assert!(message.contains("<b>Closed</b>") && !message.contains("hospital"), "{message}");
}
