//! Checks automatic replies against RFC 5230 and RFC 3834.

use posthouse_mime::{Header, decode_quoted_printable};

use super::*;

/// Returns the reply that `vacation` with these arguments sends.
fn reply_to(arguments: &str, mail: &SieveInput<'_>) -> Option<String> {
    let script = format!("require [\"vacation\", \"fcc\"]; vacation {arguments};");
    let result = SieveScript::compile(&script).unwrap().run(mail, &TestHost(vec![])).unwrap();
    result.actions.into_iter().find_map(|action| match action {
        SieveAction::Vacation { message, .. } => Some(String::from_utf8(message).unwrap()),
        _ => None,
    })
}

fn field(message: &str, name: &str) -> String {
    let header = Header::parse(message.as_bytes());
    let values: Vec<_> = header.all(name).map(|field| header.text(&field)).collect();
    values.join("|").trim().to_owned()
}

#[test]
fn only_some_suppress_values_prevent_a_reply() {
    for (line, is_sent) in [
        ("X-Auto-Response-Suppress: DR, RN, NRN", true),
        ("X-Auto-Response-Suppress: None", true),
        ("X-Auto-Response-Suppress: DR, OOF", false),
        ("X-Auto-Response-Suppress: autoreply", false),
        ("X-Auto-Response-Suppress: All", false),
        ("Auto-Submitted: No (typed by hand)", true),
        ("Auto-Submitted: auto-generated; x=no", false),
    ] {
        let message = format!("{line}\r\n{MESSAGE}");
        assert_eq!(reply_to("\"x\"", &mail(&message)).is_some(), is_sent, "{line}");
    }
}

#[test]
fn reply_requires_an_address_of_the_owner_in_the_header() {
    for (recipients, arguments, is_sent) in [
        ("To: a.berg@us.test", "\"x\"", true),
        ("To: x@us.test\r\nResent-To: ANNA@us.test", "\"x\"", true),
        ("To: team@us.test", "\"x\"", false),
        ("Cc: old@else.test", ":addresses [\"a@b.test\", \"Old <OLD@else.test>\"] \"x\"", true),
        ("To: anna@us.test", ":addresses \"bob@out.test\" \"x\"", false),
    ] {
        let message = MESSAGE.replace("To: anna@us.test", recipients);
        assert_eq!(reply_to(arguments, &mail(&message)).is_some(), is_sent, "{recipients}");
    }
}

#[test]
fn spam_gets_a_reply_only_from_a_script_that_tests_for_it() {
    let spam = SieveInput { is_junk: true, ..mail(MESSAGE) };
    assert_eq!(reply_to("\"x\"", &spam), None);
    let script = r#"require ["vacation", "spamtest"]; if spamtest "10" { vacation "x"; }"#;
    assert_eq!(reply(script, &spam).as_deref(), Some("x"));
}

#[test]
fn reply_text_is_encoded_for_transport() {
    for text in [format!("Grüße! ${{Preis}} {}end", "word ".repeat(240)), "x".repeat(1_200)] {
        let message = reply_to(&format!("\"{text}\""), &mail(MESSAGE)).unwrap();
        assert!(message.is_ascii() && message.lines().all(|line| line.len() <= 78), "{message}");
        assert_eq!(field(&message, "Content-Transfer-Encoding"), "quoted-printable");
        let body = decode_quoted_printable(message.split_once("\r\n\r\n").unwrap().1.as_bytes());
        assert_eq!(String::from_utf8(body).unwrap().trim_end(), text);
    }
}

#[test]
fn reply_header_names_the_owner_the_node_and_the_thread() {
    let original = format!("References: <0@out.test>\r\n{}", MESSAGE.replace("Invoice", "Büro"));
    let message = reply_to("\"x\"", &mail(&original)).unwrap();
    assert!(field(&message, "Message-ID").ends_with("@mx1.us.test>"), "{message}");
    assert_eq!(field(&message, "From"), "Anna Berg <anna@us.test>");
    assert_eq!(field(&message, "In-Reply-To"), "<1@out.test>");
    assert_eq!(field(&message, "References"), "<0@out.test> <1@out.test>");
    assert!(message.is_ascii(), "{message}");
    assert_eq!(Header::parse(message.as_bytes()).subject().unwrap(), "Automatic reply: Büro 7");
}

#[test]
fn from_argument_must_be_an_address_of_the_owner() {
    for (from, want) in [
        ("Sales <a.berg@us.test>", "Sales <a.berg@us.test>"),
        ("<a.berg@us.test>", "Anna Berg <a.berg@us.test>"),
        ("team@us.test", "<team@us.test>"),
        ("Boss <boss@us.test>", "Anna Berg <anna@us.test>"),
    ] {
        let message = reply_to(&format!(":from \"{from}\" \"x\""), &mail(MESSAGE)).unwrap();
        assert_eq!(field(&message, "From"), want);
    }
}

#[test]
fn mime_reply_keeps_only_its_content_fields() {
    let arguments = ":mime text:\nMIME-Version: 1.0\nContent-Type: text/html; charset=utf-8\n\
        Content-Disposition: inline\nContent-Transfer-Encoding: 8bit\nBcc: x@y.test\n\n<p>Grüße</p>\n.\n";
    let message = reply_to(arguments, &mail(MESSAGE)).unwrap();
    for (name, want) in [
        ("MIME-Version", "1.0"),
        ("Content-Type", "text/html; charset=utf-8"),
        ("Content-Disposition", "inline"),
        ("Content-Transfer-Encoding", "quoted-printable"),
        ("Bcc", ""),
    ] {
        assert_eq!(field(&message, name), want, "{message}");
    }
    assert!(message.ends_with("\r\n\r\n<p>Gr=C3=BC=C3=9Fe</p>\r\n"), "{message}");
}

#[test]
fn fcc_names_the_folder_and_the_flags_of_the_copy() {
    for (options, create, flags) in
        [("", false, vec![]), (":create :flags \"a\"", true, vec!["a".to_owned()])]
    {
        let script = format!(
            r#"require ["vacation", "fcc", "mailbox", "imap4flags"]; addflag "b"; vacation :fcc "Sent" {options} "x";"#
        );
        let actions = run(&script, MESSAGE, false).unwrap().actions;
        let [SieveAction::Vacation { copy, .. }, SieveAction::Keep { .. }] = &actions[..] else {
            panic!("{actions:?}")
        };
        let folder = FileIntoTarget { name: "Sent".into(), special_use: None, create };
        assert_eq!(*copy, Some((folder, flags)));
    }
}

#[test]
fn variables_in_the_reply_do_not_defeat_response_tracking() {
    let id = |reason: &str, subject: &str| {
        let script = format!(
            r#"require ["vacation", "variables"];
            if header :matches "subject" "*" {{ vacation :subject "Re: ${{1}}" "{reason} ${{1}}"; }}"#
        );
        run(&script, &MESSAGE.replace("Invoice", subject), false).unwrap().duplicate_ids.remove(0)
    };
    assert_eq!(id("Away", "one"), id("Away", "two"));
    assert_ne!(id("Away", "one"), id("Ill", "one"));
}
