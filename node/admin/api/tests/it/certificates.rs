//! PEM files, PFX files and certificate signing requests. The openssl program creates the files and acts as
//! the CA.

use std::{fs, process::Command};

use axum::http::StatusCode;
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_certificates::{
    KeyPair, SERVER_CERTIFICATE_SECRET,
    admin::{CertificateContext, findings},
};
use posthouse_directory::{Change, NodeInfo, SettingChange, key};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::{Value, json};

use crate::support::{Client, TestNode, TestResponse};

const EC_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
const PASSWORD: &str = "Grüße-7";
const REQUEST: &str = "/api/v1/tls/request";

/// A root CA and an intermediate CA in a temporary directory.
struct Ca(tempfile::TempDir);

impl Ca {
    fn new() -> Self {
        let ca = Self(tempfile::tempdir().unwrap());
        ca.create("root", EC_KEY);
        ca.create("other", EC_KEY);
        ca.create("issuing", &format!("{EC_KEY} -CA root.pem -CAkey root.key"));
        ca.write("unordered.pem", &ca.concat(&["root.pem", "other.pem", "issuing.pem"]));
        ca
    }

    fn openssl(&self, arguments: &str) -> Vec<u8> {
        let mut command = Command::new("openssl");
        command.args(arguments.split_whitespace()).current_dir(self.0.path());
        let output = command.output().unwrap();
        assert!(
            output.status.success(),
            "{arguments}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        output.stdout
    }

    fn create(&self, name: &str, options: &str) {
        let files = format!("-keyout {name}.key -out {name}.pem");
        self.openssl(&format!("req -x509 -nodes -days 9 -subj /CN={name} {options} {files}"));
    }

    fn create_leaf(&self, key: &str) {
        let extensions = "-addext subjectAltName=DNS:mail.example.test";
        self.create("leaf", &format!("{key} {extensions} -CA issuing.pem -CAkey issuing.key"));
    }

    fn export(&self, password: &str, options: &str) -> Vec<u8> {
        let files = "-in leaf.pem -inkey leaf.key -certfile unordered.pem";
        self.openssl(&format!("pkcs12 -export {files} -passout pass:{password} {options}"))
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join(name), text).unwrap();
    }

    fn concat(&self, names: &[&str]) -> String {
        names.iter().map(|name| fs::read_to_string(self.0.path().join(name)).unwrap()).collect()
    }

    /// Asserts that the node stores the chain from the leaf to the root, and nothing else.
    fn assert_installed(&self, node: &TestNode) {
        let der = |pem: &str| -> Vec<Vec<u8>> {
            CertificateDer::pem_slice_iter(pem.as_bytes())
                .map(|one| one.unwrap().to_vec())
                .collect()
        };
        let stored = node.context.auth.secret(SERVER_CERTIFICATE_SECRET).unwrap();
        let stored = KeyPair::from_bytes(&stored).unwrap();
        let expected = self.concat(&["leaf.pem", "issuing.pem", "root.pem"]);
        assert_eq!(der(&stored.certificate), der(&expected));
    }
}

async fn import(client: &mut Client, file: &[u8], password: &str) -> TestResponse {
    let body = json!({"file": STANDARD.encode(file), "password": password});
    client.send("PUT", "/api/v1/tls/pkcs12", Some(body)).await
}

async fn complete(client: &mut Client, certificate: &str) -> TestResponse {
    let body = json!({"certificate": certificate});
    client.send("PUT", "/api/v1/tls/request/certificate", Some(body)).await
}

#[track_caller]
fn assert_invalid(response: &TestResponse, field: &str, text: &str) {
    assert_eq!(response.json()["field"], field, "{}", response.text());
    assert!(response.text().contains(text), "{}", response.text());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pem_files_are_ordered_and_checked() {
    let (node, ca) = (TestNode::start().await, Ca::new());
    let mut client = node.command_line();
    let body = |certificates: &[&str], key: &str| {
        Some(json!({"certificate": ca.concat(certificates), "key": ca.concat(&[key])}))
    };
    ca.create_leaf(EC_KEY);
    ca.create("p521", "-newkey ec -pkeyopt ec_paramgen_curve:P-521");
    ca.openssl("pkey -in leaf.key -aes256 -passout pass:secret -out locked.key");
    for (key, reason) in
        [("locked.key", "is encrypted"), ("p521.key", "P-521"), ("other.key", "does not belong")]
    {
        let response = client.send("PUT", "/api/v1/tls", body(&["leaf.pem"], key)).await;
        assert_invalid(&response, "key", reason);
    }
    let alone = client.send("PUT", "/api/v1/tls", body(&["leaf.pem"], "leaf.key")).await;
    assert!(alone.json()["warning"].to_string().contains("issuer CN=issuing"), "{}", alone.text());
    let whole = body(&["unordered.pem", "leaf.pem"], "leaf.key");
    assert_eq!(client.send("PUT", "/api/v1/tls", whole).await.json()["warning"], Value::Null);
    ca.assert_installed(&node);
    let audit = client.get("/api/v1/audit").await;
    assert!(audit.text().contains("for mail.example.test, issued by CN=issuing"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_that_an_uploaded_certificate_lacks_are_a_finding() {
    let (node, ca) = (TestNode::start().await, Ca::new());
    let context = CertificateContext {
        directory: node.context.directory.clone(),
        auth: node.context.auth.clone(),
        tls: node.context.tls.clone(),
        env: node.context.env.clone(),
        host: node.context.host.clone(),
    };
    let is_reported = |name: &str| {
        let mut messages = findings(&context).into_iter().map(|finding| finding.message);
        messages.any(|text| text.contains("does not cover") && text.contains(name))
    };
    let value = Some(json!("imap.example.test").to_string());
    node.change(Change::Set(SettingChange { name: key::TLS_NAMES.to_owned(), value })).await;
    assert!(!is_reported("imap.example.test"), "the built-in CA certifies every name");

    ca.create_leaf(EC_KEY);
    let body = json!({"certificate": ca.concat(&["leaf.pem"]), "key": ca.concat(&["leaf.key"])});
    let upload = node.command_line().send("PUT", "/api/v1/tls", Some(body)).await;
    assert!(upload.status.is_success(), "{}", upload.text());
    let host = "mail2.example.test".to_owned();
    node.change(Change::PutNode(NodeInfo { host, ..context.directory.nodes()[0].clone() })).await;
    let names = ["mail.example.test", "mail2.example.test", "imap.example.test"];
    assert_eq!(names.map(is_reported), [false, true, true]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pfx_files_are_imported_with_an_ordered_chain() {
    let (node, ca) = (TestNode::start().await, Ca::new());
    let mut client = node.command_line();
    let windows = "-keyex -LMK -CSP Microsoft -name exported -iter 2000";
    let triple_des = "-keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1";
    for (key, password, options) in [
        ("-newkey rsa:2048", PASSWORD, windows),
        ("-newkey rsa:2048", PASSWORD, "-legacy"),
        (EC_KEY, PASSWORD, triple_des),
        (EC_KEY, PASSWORD, "-legacy -certpbe PBE-SHA1-RC2-128 -nomaciter"),
        (EC_KEY, PASSWORD, "-keypbe AES-128-CBC -certpbe AES-192-CBC -macalg sha512"),
        (EC_KEY, PASSWORD, "-keypbe NONE -certpbe NONE"),
        (EC_KEY, PASSWORD, "-nomac"),
        (EC_KEY, "", "-legacy"),
        (EC_KEY, "", ""),
    ] {
        ca.create_leaf(key);
        let file = ca.export(password, options);
        let wrong = import(&mut client, &file, "guessed").await;
        assert_invalid(&wrong, "password", "the password is wrong");
        let response = import(&mut client, &file, password).await;
        assert_eq!(response.status, StatusCode::OK, "{options}: {}", response.text());
        assert_eq!(response.json()["names"], json!(["mail.example.test"]));
        ca.assert_installed(&node);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unusable_pfx_files_are_rejected_with_the_reason() {
    let (node, ca) = (TestNode::start().await, Ca::new());
    let mut client = node.command_line();
    ca.create_leaf("-newkey rsa:1024");
    let short_key = ca.export(PASSWORD, "");
    ca.create_leaf(EC_KEY);
    let valid = ca.export(PASSWORD, "");
    for (file, reason) in [
        (Vec::new(), "not a PFX"),
        (ca.concat(&["leaf.pem"]).into_bytes(), "not a PFX"),
        (ca.openssl("x509 -in leaf.pem -outform DER"), "not a PFX"),
        (valid[..valid.len() - 1].to_vec(), "not a PFX"),
        (vec![0; 300_000], "larger than"),
        (short_key, "key is not supported"),
        (ca.export(PASSWORD, "-nokeys"), "no private key"),
        (ca.export(PASSWORD, "-nocerts"), "no certificate"),
        (ca.export(PASSWORD, "-keypbe CAMELLIA-256-CBC"), "unsupported algorithm"),
        (ca.export(PASSWORD, "-iter 3000001 -nomac -certpbe NONE"), "iterations"),
    ] {
        assert_invalid(&import(&mut client, &file, PASSWORD).await, "file", reason);
    }
    assert!(node.context.auth.secret(SERVER_CERTIFICATE_SECRET).is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_pfx_files_never_cause_an_internal_error() {
    let (node, ca) = (TestNode::start().await, Ca::new());
    let mut client = node.command_line();
    let mut random = StdRng::seed_from_u64(7292);
    ca.create_leaf(EC_KEY);
    // Without a MAC, the damage reaches the inner structures.
    for options in ["", "-legacy", "-keypbe NONE -certpbe NONE"] {
        let valid = ca.export(PASSWORD, &format!("{options} -iter 1 -nomac"));
        for _ in 0..200 {
            let mut file = valid.clone();
            for _ in 0..random.random_range(1..4) {
                file[random.random_range(0..valid.len())] = random.random();
            }
            let response = import(&mut client, &file, PASSWORD).await;
            assert!(!response.status.is_server_error(), "{}", STANDARD.encode(&file));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signing_request_is_completed_without_a_key() {
    let (node, ca) = (TestNode::start().await, Ca::new());
    let mut client = node.command_line();
    for (key_type, as_bundle) in [("rsa2048", false), ("ecdsa", true)] {
        let body = json!({"names": ["Mail.example.test", "*.example.org"], "key_type": key_type,
            "organization": "Example Ltd", "country": "de"});
        let request = client.send("POST", REQUEST, Some(body.clone())).await.json();
        assert_eq!(client.send("POST", REQUEST, Some(body)).await.status, StatusCode::CONFLICT);
        let view = client.get("/api/v1/tls").await;
        assert_eq!(view.json()["request"], request);
        assert!(!view.text().contains("PRIVATE KEY"));

        ca.write("leaf.csr", request["pem"].as_str().unwrap());
        let subject = ca.openssl("req -in leaf.csr -noout -subject -nameopt RFC2253");
        let subject = String::from_utf8(subject).unwrap();
        assert_eq!(subject.trim(), "subject=CN=mail.example.test,O=Example Ltd,C=DE");
        ca.openssl(
            "x509 -req -in leaf.csr -CA issuing.pem -CAkey issuing.key -copy_extensions copy \
             -days 9 -out leaf.pem",
        );
        let foreign = complete(&mut client, &ca.concat(&["other.pem"])).await;
        assert_invalid(&foreign, "certificate", "not issued for the pending request");
        let mistaken = complete(&mut client, &ca.concat(&["leaf.csr"])).await;
        assert_invalid(&mistaken, "certificate", "neither a certificate");

        let issued = if as_bundle {
            let bundle = ca.openssl("crl2pkcs7 -nocrl -certfile unordered.pem -certfile leaf.pem");
            String::from_utf8(bundle).unwrap()
        } else {
            ca.concat(&["unordered.pem", "leaf.pem"])
        };
        let view = complete(&mut client, &issued).await.json();
        assert_eq!(view["names"], json!(["mail.example.test", "*.example.org"]), "{view}");
        assert_eq!(view["request"], Value::Null);
        ca.assert_installed(&node);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_signing_request_is_validated_and_can_be_deleted() {
    let node = TestNode::start().await;
    let mut client = node.command_line();
    for (body, field, text) in [
        (json!({"names": []}), "names", "1 to 100"),
        (json!({"names": ["two words"]}), "names", "not a host name"),
        (json!({"names": ["a.test,b.test"]}), "names", "not a host name"),
        (json!({"names": ["a.test"], "country": "Germany"}), "country", "two-letter"),
    ] {
        assert_invalid(&client.send("POST", REQUEST, Some(body)).await, field, text);
    }
    let body = json!({"names": ["a.test"], "key_type": "ecdsa"});
    assert_eq!(client.send("POST", REQUEST, Some(body)).await.status, StatusCode::OK);
    assert_eq!(client.send("DELETE", REQUEST, None).await.status, StatusCode::NO_CONTENT);
    assert_eq!(complete(&mut client, "").await.status, StatusCode::NOT_FOUND);
    let view = client.get("/api/v1/tls").await.json();
    assert_eq!(view["request"], Value::Null);
    assert_eq!(view["presented"]["names"], json!(["mail.example.test"]));
}
