//! Sends the same requests to the HTTP services over HTTP/1.1 and HTTP/2.

use std::process::Command;

use anyhow::{Result, ensure};
use posthouse_tests::node::{PASSWORD, TestNode};

const HOST: &str = "mail.example.test";
const NTLM_NEGOTIATE: &str = "TlRMTVNTUAABAAAAl4II4gAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA==";
const GET_INBOX: &str = "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
    xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
    xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'><s:Body><GetFolder>\
    <FolderShape><t:BaseShape>IdOnly</t:BaseShape></FolderShape>\
    <FolderIds><t:DistinguishedFolderId Id='inbox'/></FolderIds></GetFolder></s:Body></s:Envelope>";
const ECHO: &str =
    r#"{"using": ["urn:ietf:params:jmap:core"], "methodCalls": [["Core/echo", {}, "0"]]}"#;
const OWN_ORIGIN: &str = "Origin: https://mail.example.test";
const OTHER_ORIGIN: &str = "Origin: https://other.test";
const XML: &str = "Content-Type: text/xml";
const JSON: &str = "Content-Type: application/json";

/// The target, curl's options, and the status and a part of the response.
const REQUESTS: &[(&str, &[&str], u16, &str)] = &[
    ("mta-sts.example.test/.well-known/mta-sts.txt", &[], 200, "mode: testing"),
    ("mta-sts.other.test/.well-known/mta-sts.txt", &[], 404, ""),
    ("localhost/api/v1/session/apple-profile", &[], 200, "<string>localhost</string>"),
    ("other.test:8443/jmap/session", &[], 200, "https://other.test:8443/jmap/api"),
    ("/jmap/api", &["-H", JSON, "-d", ECHO], 200, "Core/echo"),
    ("/", &[], 200, "text/html"),
    ("/api/v1/session", &[], 200, "anna@example.test"),
    ("/.well-known/caldav", &[], 301, "location: /dav/"),
    ("/", &["-X", "PROPFIND", "-H", "Depth: 0"], 207, "href>/<"),
    ("/dav/", &["-X", "PROPFIND", "-H", "Depth: 0"], 207, "href>/dav/<"),
    ("/ews/exchange.asmx", &["-H", XML, "-d", GET_INBOX], 200, "NoError"),
    ("/ews/exchange.asmx", &["-H", OTHER_ORIGIN, "-d", GET_INBOX], 403, "cross-origin"),
    ("/Microsoft-Server-ActiveSync", &["-X", "OPTIONS"], 200, "ms-asprotocolversions"),
    ("/mail/config-v1.1.xml?emailaddress=anna@example.test", &[], 200, "<incomingServer"),
    ("/autodiscover/autodiscover.json?Email=anna@example.test&Protocol=EWS", &[], 200, "/EWS/"),
    ("/scim/v2/Users", &[], 401, ""),
];

/// Returns the response with its header. `target` is a path, which a host name may precede. Every
/// host name leads to the node.
fn curl(node: &TestNode, version: &str, target: &str, options: &[&str]) -> Result<String> {
    let host = if target.starts_with('/') { HOST } else { "" };
    let output = Command::new("curl")
        .args(["--silent", "--show-error", "--insecure", "--include", "--noproxy", "*"])
        .args(["--connect-to", &format!("::{}", node.port("https")), &format!("--http{version}")])
        .args(options)
        .arg(format!("https://{host}{target}"))
        .output()?;
    ensure!(output.status.success(), "{target}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn services_respond_alike_over_both_versions() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["setting", "set", "smtp.mta_sts", "testing"])?;
    let user = format!("anna:{PASSWORD}");
    let mut failures = Vec::new();
    for (target, options, status, part) in REQUESTS {
        for version in ["1.1", "2"] {
            let response = curl(&node, version, target, &[*options, &["--user", &user]].concat())?;
            if !response.starts_with(&format!("HTTP/{version} {status}"))
                || !response.contains(part)
            {
                failures.push(format!("{target}: {}", response.lines().next().unwrap_or_default()));
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    Ok(())
}

#[test]
fn ntlm_client_is_told_to_use_http1() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["setting", "set", "auth.ntlm.networks", "127.0.0.0/8"])?;
    node.json(["setting", "set", "auth.ntlm.local_hashes", "true"])?;
    for (method, path, header) in [
        ("GET", "/api/v1/session/negotiate", OWN_ORIGIN),
        ("GET", "/jmap/session", JSON),
        ("PROPFIND", "/dav/", XML),
        ("PROPFIND", "/", OWN_ORIGIN),
        ("POST", "/EWS/Exchange.asmx", XML),
    ] {
        for scheme in ["NTLM", "Negotiate"] {
            // With a literal header, curl does not know that it uses NTLM and cannot switch by itself.
            let token = format!("Authorization: {scheme} {NTLM_NEGOTIATE}");
            let response = curl(&node, "2", path, &["-X", method, "-H", &token, "-H", header])?;
            let has_challenge = response.contains(&format!("www-authenticate: {scheme} TlRM"));
            assert!(response.starts_with("HTTP/1.1 401") && has_challenge, "{path}: {response}");
        }
    }
    Ok(())
}
