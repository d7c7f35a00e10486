//! Tests uploaded translations of the server's notices on a real node.

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::TestNode,
    wire::Smtp,
};
use serde_json::json;

use crate::cluster::user_data::client::Client;

#[test]
fn uploaded_language_is_validated_and_falls_back_to_english() -> Result<()> {
    let node = TestNode::start()?;
    let anna = Client::new(&node, "anna", "example.test")?;
    let import = |texts: &str| {
        anna.cli(&format!("notice-language import FR {}", anna.file("fr.json", texts)?))
    };
    let exported = anna.cli("notice-language export de")?;
    assert_eq!(import(&exported.to_string())?["missing"], json!([]));
    let refused = import(r#"{"dsn.greeting": "Ici le serveur."}"#).unwrap_err().to_string();
    assert!(refused.contains("dsn.greeting: the placeholder {host} is missing"), "{refused}");
    assert_eq!(import(r#"{"dsn.greeting": "Ici le serveur {host}.\nBonjour."}"#)?["uploaded"], 1);
    anna.cli("appearance set --domain example.test --language fr")?;

    let mut smtp = Smtp::connect(node.port("smtp"))?;
    smtp.command("MAIL FROM:<anna@example.test>")?;
    smtp.command("RCPT TO:<bob@example.test> NOTIFY=SUCCESS")?;
    smtp.command("DATA")?;
    let reply = smtp.command("From: anna@example.test\r\nSubject: x\r\n\r\nx\r\n.")?;
    assert!(reply.starts_with("250"), "{reply}");
    wait(TIMEOUT, || {
        let dsn = anna.imap(&["SELECT INBOX", "UID FETCH 1:* BODY.PEEK[1]"])?;
        let texts = ["Ici le serveur", ".\r\nBonjour.\r\n", "Your message was delivered to:"];
        ensure!(texts.iter().all(|text| dsn.contains(text)), "{dsn}");
        Ok(())
    })?;

    anna.cli("notice-language remove fr")?;
    assert_eq!(anna.cli("notice-language export fr")?, anna.cli("notice-language export en")?);
    Ok(())
}
