//! Tests with the OpenLDAP command-line clients (Debian package `ldap-utils`).

use std::process::Output;

use tokio::process::Command;

use crate::support::{PASSWORD, TestServer};

async fn ldapsearch(server: &TestServer, url: &str, arguments: &[&str]) -> Output {
    let ca = server.data_dir().join("ca.pem");
    std::fs::write(&ca, &server.ca).unwrap();
    let mut command = Command::new("ldapsearch");
    command.env("LDAPTLS_CACERT", ca).env("LDAPRC", "none").args([
        "-LLL",
        "-o",
        "ldif-wrap=no",
        "-H",
        url,
    ]);
    command.args(arguments).kill_on_drop(true);
    command.output().await.expect("ldapsearch starts: install ldap-utils")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ldapsearch_works_with_every_bind_method() {
    let server = TestServer::start().await;
    // Connect by IP address, because libldap replaces `localhost` with the machine's host name.
    let ldap = format!("ldap://127.0.0.1:{}", server.plain.port());
    let ldaps = format!("ldaps://127.0.0.1:{}", server.tls.port());
    let simple = ["-x", "-D", "anna@example.test", "-w", PASSWORD];
    let plain = ["-Y", "PLAIN", "-U", "anna@example.test", "-w", PASSWORD, "-Q"];
    for (what, url, options, code) in [
        ("simple, LDAPS", &ldaps, simple.to_vec(), 0),
        ("simple, StartTLS", &ldap, [&["-ZZ"][..], &simple].concat(), 0),
        ("simple in the clear", &ldap, simple.to_vec(), 13),
        ("PLAIN, LDAPS", &ldaps, plain.to_vec(), 0),
        ("wrong password", &ldaps, vec!["-x", "-D", "anna", "-w", "wrong"], 49),
        ("paged", &ldaps, [&["-E", "pr=1/noprompt"][..], &simple].concat(), 0),
        ("sorted", &ldaps, [&["-E", "sss=sn"][..], &simple].concat(), 0),
        ("unknown critical control", &ldaps, [&["-E", "!1.2.3.4"][..], &simple].concat(), 12),
        ("anonymous", &ldaps, vec!["-x"], 48),
    ] {
        let arguments = [&options[..], &["-b", "", "(mail=*mueller*)", "cn", "mail"]].concat();
        let output = ldapsearch(&server, url, &arguments).await;
        let text = String::from_utf8_lossy(&output.stdout);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{what}: {text}{errors}");
        assert_eq!(
            text.contains("mail: a.mueller@example.test"),
            code == 0,
            "{what}: {text}{errors}"
        );
    }
}
