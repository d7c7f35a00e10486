//! Tests disclaimers on a real node, from the command line to the recipient's mailbox.

use anyhow::{Result, ensure};
use posthouse_tests::{
    activesync::{Phone, tags::compose},
    cluster::{TIMEOUT, wait},
    node::TestNode,
};

use crate::cluster::user_data::client::Client;

#[test]
fn jmap_and_activesync_submissions_get_the_previewed_disclaimer() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    let refused = anna.cli("disclaimer set example.test --text {telephone}").unwrap_err();
    assert!(refused.to_string().contains("{telephone} is not a placeholder"), "{refused}");
    for command in ["set", "preview"] {
        let command = format!("disclaimer {command} example.test --text %%DisplayName%%");
        let refused = anna.cli(&command).unwrap_err().to_string();
        assert!(refused.contains("replace %%DisplayName%% with {name}"), "{refused}");
    }
    let file = anna.file("disclaimer.html", "\u{feff}<p>Sent by {mail}</p>\r\n<p>Fax {fax}</p>")?;
    anna.cli(&format!("disclaimer set example.test --html-file {file} --enabled true"))?;
    let preview = anna.cli("disclaimer preview example.test --sender anna@example.test")?;
    assert_eq!(preview["text"], "Sent by anna@example.test");

    anna.schedule("anna", "JMAP", 1)?;
    let message = "From: anna@example.test\r\nTo: bob@example.test\r\nSubject: Phone\r\n\r\nx\r\n";
    let send = compose::SendMail.of([compose::ClientId.text(1), compose::Mime.opaque(message)]);
    assert_eq!(Phone::set_up(&node, "anna", "phone")?.connection.send(&send)?, None);

    let bob = Client::new(&node, "bob", "example.test")?;
    wait(TIMEOUT, || {
        let bodies = bob.imap(&["SELECT INBOX", "UID FETCH 1:* BODY.PEEK[TEXT]"])?;
        ensure!(bodies.matches("Sent by anna@example.test").count() == 2, "{bodies}");
        Ok(())
    })
}

#[test]
fn exempt_users_and_group_members_get_no_disclaimer() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    let bob = Client::new(&node, "bob", "example.test")?;
    let phone = Phone::set_up(&node, "anna", "phone")?;
    anna.cli("group add robots anna")?;
    anna.cli("disclaimer set example.test --text Footer --enabled true")?;
    // Without `--exempt`, the request omits the field, as that of an earlier release does.
    let cases = [
        ("--exempt anna", false),
        ("--external-only false", false),
        ("--exempt bob", true),
        ("--exempt robots", false),
        ("--exempt", true),
    ];
    for (number, (options, has_footer)) in (1..).zip(cases) {
        anna.cli(&format!("disclaimer set example.test {options}"))?;
        let message =
            format!("From: anna@example.test\r\nTo: bob@example.test\r\n\r\nCase {number}\r\n");
        let parts = [compose::ClientId.text(number), compose::Mime.opaque(message)];
        assert_eq!(phone.connection.send(&compose::SendMail.of(parts))?, None);
        wait(TIMEOUT, || {
            let body = bob.imap(&["SELECT INBOX", "UID FETCH * BODY.PEEK[TEXT]"])?;
            ensure!(body.contains(&format!("Case {number}")), "{body}");
            assert_eq!(body.contains("Footer"), has_footer, "{options}");
            Ok(())
        })?;
    }
    Ok(())
}
