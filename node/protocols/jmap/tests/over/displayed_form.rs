//! Tests of messages with `winmail.dat` or an S/MIME signature, and of attached messages.

use std::{fs, path::Path, process::Command};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Change, SettingChange, key};
use posthouse_filter::attachments::Unpacker;
use posthouse_mime::tnef::testing;
use serde_json::{Value, json};

use crate::{
    fixtures::{COMPLEX_MESSAGE, text},
    support::TestServer,
};

const FROM: &str = "From: carla@paper.example\r\n";
/// The TNEF property id of an HTML body.
const HTML_BODY: u16 = 0x1013;

/// Returns a MIME entity with `text` and a `winmail.dat` that has an HTML body and one file.
fn winmail(text: &str) -> String {
    let stream = testing::stream(&[
        testing::message(&[testing::binary(HTML_BODY, b"<p>Rich body</p>")]),
        testing::file("Offer.txt", b"100 euros", &[]),
    ]);
    format!(
        "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n{text}\r\n--b\r\n\
         Content-Type: application/ms-tnef; name=winmail.dat\r\n\
         Content-Transfer-Encoding: base64\r\n\r\n{}\r\n--b--\r\n",
        STANDARD.encode(stream)
    )
}

fn names(parts: &Value) -> Vec<String> {
    parts.as_array().unwrap().iter().map(|part| text(&part["name"])).collect()
}

fn openssl(directory: &Path, arguments: &str) -> String {
    let mut command = Command::new("openssl");
    let output =
        command.args(arguments.split_whitespace()).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn winmail_is_displayed_and_forwarded_but_stored_unchanged() {
    let (server, message) = (TestServer::new().await, format!("{FROM}{}", winmail("")));
    let (anna, id) = (&server.anna, server.deliver_to_anna(&message).await);
    let properties = ["blobId", "attachments", "files", "quotedHtml", "displayedBlobId"];
    let email = anna.get_email(&id, &properties).await;
    assert_eq!(anna.download_blob(&email["blobId"]).await, message);
    assert_eq!(names(&email["attachments"]), ["winmail.dat"]);
    assert_eq!(names(&email["files"]), ["Offer.txt"]);
    assert_eq!(anna.download_blob(&email["files"][0]["blobId"]).await, "100 euros");
    assert!(text(&email["quotedHtml"]).contains("<p>Rich body</p>"), "{email}");
    assert!(anna.get(&format!("/jmap/view/me/{id}")).await.text.contains("<p>Rich body</p>"));

    let displayed = text(&email["displayedBlobId"]);
    let parsed = anna.call("Email/parse", json!({ "blobIds": [displayed] })).await;
    let blob = &parsed["parsed"][&displayed]["attachments"][0]["blobId"];
    let drafts = anna.folder_with_role("drafts").await;
    let draft = json!({ "mailboxIds": { &drafts: true }, "attachments": [{ "blobId": blob, "type": "text/plain" }] });
    let response = anna.call("Email/set", json!({ "create": { "a": draft } })).await;
    let forwarded = &response["created"]["a"]["attachments"][0]["blobId"];
    assert_eq!(anna.download_blob(forwarded).await, "100 euros");
}

#[tokio::test]
async fn message_embedded_in_renamed_winmail_can_be_opened() {
    let server = TestServer::new().await;
    let subject = testing::message(&[testing::text(0x0037, "Offer")]);
    let item = testing::item("Offer", &[subject, testing::file("a.pdf", b"%PDF-", &[])]);
    let message = format!(
        "{FROM}Content-Type: application/octet-stream; name=ATT00001.dat\r\n\
         Content-Transfer-Encoding: base64\r\n\r\n{}\r\n",
        STANDARD.encode(testing::stream(&[item]))
    );
    let id = server.deliver_to_anna(&message).await;
    let email = server.anna.get_email(&id, &["files"]).await;
    assert_eq!(names(&email["files"]), ["Offer.eml"]);
    let blob = text(&email["files"][0]["blobId"]);
    let parsed = server.anna.call("Email/parse", json!({ "blobIds": [blob] })).await;
    assert_eq!(parsed["parsed"][&blob]["subject"], "Offer");
    assert_eq!(parsed["parsed"][&blob]["attachments"][0]["type"], "application/pdf");
}

#[tokio::test]
async fn html_body_of_winmail_replaces_only_a_text_that_it_repeats() {
    let server = TestServer::new().await;
    for (plain, shown, files) in [
        ("Rich\r\nbody", "<p>Rich body</p>", vec!["Offer.txt"]),
        ("Rich body, and a footer", "a footer", vec!["Offer.txt", "winmail.dat"]),
    ] {
        let id = server.deliver_to_anna(&winmail(plain)).await;
        let email = server.anna.get_email(&id, &["files", "quotedHtml"]).await;
        let html = text(&email["quotedHtml"]);
        assert!(html.contains(shown) && html.matches("Rich").count() == 1, "{html}");
        assert_eq!(names(&email["files"]), files);
    }
}

#[tokio::test]
async fn winmail_is_not_unpacked_twice_and_stays_if_it_is_unreadable() {
    let server = TestServer::new().await;
    let unpacker = Unpacker { tnef: true, uuencode: false };
    let converted = unpacker.unpack(winmail("Plain body").as_bytes()).unwrap().message;
    let unreadable = "Content-Type: application/ms-tnef; name=winmail.dat\r\n\r\nx".to_owned();
    for (message, files) in [
        (String::from_utf8(converted).unwrap(), vec!["Offer.txt", "winmail.dat"]),
        (unreadable, vec!["winmail.dat"]),
    ] {
        let id = server.deliver_to_anna(&message).await;
        let properties = ["files", "displayedBlobId", "smimeStatus"];
        let email = server.anna.get_email(&id, &properties).await;
        assert_eq!(names(&email["files"]), files);
        assert!(email["displayedBlobId"].is_null() && email["smimeStatus"].is_null(), "{email}");
    }
}

#[tokio::test]
async fn signed_messages_are_displayed_and_verified_with_the_configured_cas() {
    let (server, directory) = (TestServer::new().await, tempfile::tempdir().unwrap());
    let (anna, directory) = (&server.anna, directory.path());
    fs::write(directory.join("content"), winmail("")).unwrap();
    openssl(
        directory,
        "req -x509 -config /dev/null -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
         -subj /CN=Carla -addext subjectAltName=email:carla@paper.example -keyout key -out pem",
    );
    let mut ids = Vec::new();
    for options in ["", "-nodetach -stream"] {
        let signed =
            openssl(directory, &format!("cms -sign -in content -signer pem -inkey key {options}"));
        let id = server.deliver_to_anna(&format!("{FROM}{signed}")).await;
        let properties = ["files", "smimeStatus", "smimeErrors", "smimeSignature"];
        let email = anna.get_email(&id, &properties).await;
        assert_eq!(names(&email["files"]), ["Offer.txt"]);
        assert_eq!(anna.download_blob(&email["files"][0]["blobId"]).await, "100 euros");
        assert_eq!(email["smimeStatus"], "signed/failed");
        assert_eq!(email["smimeSignature"]["reason"], "untrusted");
        assert!(text(&email["smimeErrors"][0]).contains("trusted CA"));
        ids.push(id);
    }

    let pem = fs::read_to_string(directory.join("pem")).unwrap();
    let (name, value) = (key::CLIENT_CAS.to_owned(), Some(json!(pem).to_string()));
    server.change(Change::Set(SettingChange { name, value })).await;
    for id in ids {
        let properties = ["smimeStatus", "smimeErrors", "smimeVerifiedAt", "smimeSignature"];
        let email = anna.get_email(&id, &properties).await;
        assert_eq!(email["smimeStatus"], "signed/verified");
        assert!(email["smimeErrors"].is_null() && email["smimeVerifiedAt"].is_string(), "{email}");
        let signer =
            json!({ "name": "Carla", "addresses": ["carla@paper.example"], "issuer": "Carla" });
        let expected = json!({ "reason": null, "signer": signer, "revocationChecked": false });
        assert_eq!(email["smimeSignature"], expected);
    }
}

#[tokio::test]
async fn signature_fails_if_a_configured_ca_has_revoked_its_certificate() {
    const NEW: &str =
        "req -x509 -config /dev/null -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256";
    const CA: &str = "ca -config ca.cnf -keyfile ca.key -cert ca.pem -md sha256";
    let (server, directory) = (TestServer::new().await, tempfile::tempdir().unwrap());
    let directory = directory.path();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    for (name, content) in [
        ("content", "Content-Type: text/plain\r\n\r\nPay.\r\n"),
        ("ca.cnf", "[ca]\ndefault_ca = own\n[own]\ndatabase = index\ncrlnumber = number\n"),
        ("index", ""),
        ("number", "01\n"),
    ] {
        fs::write(directory.join(name), content).unwrap();
    }
    let run = |arguments: String| openssl(directory, &arguments);
    run(format!("{NEW} -subj /CN=ca -addext basicConstraints=CA:TRUE -keyout ca.key -out ca.pem"));
    for name in ["good", "lost"] {
        run(format!(
            "{NEW} -subj /CN={name} -CA ca.pem -CAkey ca.key -keyout {name}.key -out {name}.pem \
             -addext subjectAltName=email:carla@paper.example -addext crlDistributionPoints=URI:{url}"
        ));
    }
    run(format!("{CA} -revoke lost.pem"));
    run(format!("{CA} -gencrl -crldays 1 -out list.pem"));
    run("crl -in list.pem -outform DER -out list".to_owned());
    let list = fs::read(directory.join("list")).unwrap();
    let lists = axum::Router::new().fallback(move || std::future::ready(list.clone()));
    tokio::spawn(async move { axum::serve(listener, lists).await });

    let pem = fs::read_to_string(directory.join("ca.pem")).unwrap();
    let (name, value) = (key::CLIENT_CAS.to_owned(), Some(json!(pem).to_string()));
    server.change(Change::Set(SettingChange { name, value })).await;
    for (name, status, reason) in
        [("good", "signed/verified", None), ("lost", "signed/failed", Some("revoked"))]
    {
        let signed = run(format!("cms -sign -in content -signer {name}.pem -inkey {name}.key"));
        let id = server.deliver_to_anna(&format!("{FROM}{signed}")).await;
        let email = server.anna.get_email(&id, &["smimeStatus", "smimeSignature"]).await;
        assert_eq!(email["smimeStatus"], status, "{email}");
        assert_eq!(email["smimeSignature"]["reason"], json!(reason));
        assert_eq!(email["smimeSignature"]["revocationChecked"], true);
    }
}

#[tokio::test]
async fn view_renders_an_attached_message_only_for_its_owner() {
    let server = TestServer::new().await;
    let (anna, id) = (&server.anna, server.deliver_to_anna(COMPLEX_MESSAGE).await);
    let email = anna.get_email(&id, &["files"]).await;
    let path = |index: usize| {
        format!("/jmap/view/{}/{}", anna.account_id(), text(&email["files"][index]["blobId"]))
    };
    let (pdf, attached) = (path(0), path(2));
    assert!(anna.get(&attached).await.text.contains("inner text"));
    assert_eq!(anna.get(&pdf).await.status, 404);
    assert_eq!(server.ben.get(&attached).await.status, 404);
}
