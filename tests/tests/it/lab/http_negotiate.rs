//! Checks Negotiate and NTLM on DAV, JMAP and Autodiscover. The tests in `domain_user` and `ntlm`
//! call these checks with their own domain controller and node, on which Alice is mapped.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    auth_fixture::{GssClient, python},
    clients::run_with_input,
    dav::event,
    directory_checks::last_failure_code,
    lab::AdLab,
    node::{PASSWORD, TestNode},
    sasl::{
        HttpResponse, Ntlm, SaslClient, TlsChannel, TlsClientConfig, authorization, http_request,
    },
};
use serde_json::{Value, json};
use tokio::process::Command;

const HOST: &str = "mail.example.test";
const DAV: &str = "PROPFIND /dav/";
const JMAP: &str = "GET /jmap/session";
const AUTODISCOVER: &str = "POST /autodiscover/autodiscover.xml";
const CROSS_ORIGIN_HEADERS: [&str; 3] = [
    "Sec-Fetch-Site: cross-site",
    "Sec-Fetch-Site: same-site",
    "Origin: https://other.example.test",
];

/// Runs curl as Alice, with the options that select the scheme.
pub(crate) struct Curl<'a> {
    pub(crate) node: &'a TestNode,
    pub(crate) ccache: &'a str,
    pub(crate) options: &'a [&'a str],
}

impl Curl<'_> {
    /// Sends a request that must result in `status`, and returns the body of the response.
    async fn send(&self, path: &str, arguments: &[&str], status: u16) -> Result<String> {
        let mut curl = Command::new("curl");
        curl.env("KRB5CCNAME", self.ccache).args(["-sS", "-w", "\n%{http_code}", "--cacert"]);
        curl.arg(self.node.ca()).args(self.options).args(arguments);
        let output = run_with_input(curl.arg(format!("https://{HOST}{path}")), "").await?;
        let body = output.strip_suffix(&format!("\n{status}"));
        let failed = || format!("{:?} {path}: {output}\n{}", self.options, self.node.log());
        Ok(body.with_context(failed)?.to_owned())
    }

    /// Stores an event and a contact under `uid`, and finds both again.
    pub(crate) async fn check_dav(&self, uid: &str) -> Result<()> {
        let query = "<propfind xmlns='DAV:'><prop><current-user-principal/></prop></propfind>";
        let found =
            self.send("/dav/", &["-X", "PROPFIND", "-H", "Depth: 0", "-d", query], 207).await?;
        let id = self.node.json(["user", "show", "alice"])?["id"].clone();
        let id = id.as_str().context("no account id")?;
        ensure!(found.contains(&format!("/dav/principals/{id}/")), "{found}");
        let card = format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{uid}\r\nFN:Zed\r\nN:Zed;;;;\r\nEND:VCARD\r\n"
        );
        for (collection, kind, content) in [
            (
                format!("/dav/cal/{id}/calendar/"),
                "calendar",
                event(uid, "DTSTART:20300101T100000Z"),
            ),
            (format!("/dav/card/{id}/contacts/"), "vcard", card),
        ] {
            let (path, kind) = (format!("{collection}{uid}"), format!("Content-Type: text/{kind}"));
            self.send(&path, &["-X", "PUT", "-H", &kind, "--data-binary", &content], 201).await?;
            let query = "<sync-collection xmlns='DAV:'><sync-token/><sync-level>1</sync-level>\
                         <prop><getetag/></prop></sync-collection>";
            let found = self.send(&collection, &["-X", "REPORT", "-d", query], 207).await?;
            ensure!(found.contains(&path), "{found}");
        }
        Ok(())
    }

    /// Uses the JMAP session, API, upload and download resources.
    pub(crate) async fn check_jmap(&self) -> Result<()> {
        let session: Value = serde_json::from_str(&self.send("/jmap/session", &[], 200).await?)?;
        ensure!(session["username"] == "alice@example.test", "{session}");
        let mail = "urn:ietf:params:jmap:mail";
        let account = session["primaryAccounts"][mail].as_str().context("no account")?;
        let calls = json!([["Mailbox/get", { "accountId": account }, "1"]]);
        let call = json!({ "using": ["urn:ietf:params:jmap:core", mail], "methodCalls": calls });
        let folders = self.send("/jmap/api", &["--json", &call.to_string()], 200).await?;
        ensure!(folders.contains("\"inbox\""), "{folders}");
        // The body is larger than the server's read buffer, so it cannot arrive with the header.
        let (content, file) = ("0123456789".repeat(30_000), self.node.scratch().join("upload"));
        std::fs::write(&file, &content)?;
        let upload =
            ["-H", "Content-Type: text/plain", "--data-binary", &format!("@{}", file.display())];
        let blob = self.send(&format!("/jmap/upload/{account}/"), &upload, 201).await?;
        let blob: Value = serde_json::from_str(&blob)?;
        let blob = blob["blobId"].as_str().context("no blob id")?;
        let download =
            self.send(&format!("/jmap/download/{account}/{blob}/a.txt"), &[], 200).await?;
        ensure!(download == content, "the download differs from the upload");
        Ok(())
    }
}

/// One HTTP/1.1 connection.
struct Connection(TlsChannel);

impl Connection {
    fn open(lab: &AdLab, node: &TestNode) -> Result<Self> {
        // The lab's NTLM networks do not include the loopback address.
        let address = (lab.mail_ip.parse::<std::net::IpAddr>()?, node.port("https").port()).into();
        Ok(Self(TlsChannel::open(address, &TlsClientConfig::new(&node.ca(), None)?)?))
    }

    #[track_caller]
    fn expect(&mut self, request: &str, headers: &[&str], status: u16) -> HttpResponse {
        let response =
            http_request(&mut self.0, request, &[headers, &["Depth: 0"]].concat(), "").unwrap();
        assert_eq!(response.status, status, "{request} {headers:?}: {response:?}");
        response
    }
}

/// Checks Kerberos with a client that controls the connection and the headers.
pub(crate) struct KerberosChecks<'a> {
    pub(crate) lab: &'a AdLab,
    pub(crate) node: &'a TestNode,
    pub(crate) ccache: &'a str,
}

impl KerberosChecks<'_> {
    /// Runs all checks. Alice is disabled afterwards.
    pub(crate) async fn run(&self) -> Result<()> {
        let (node, ccache) = (self.node, self.ccache);
        for (uid, version) in [("one", "--http1.1"), ("two", "--http2")] {
            let curl = Curl { node, ccache, options: &["--negotiate", "-u", ":", version] };
            curl.check_dav(uid).await?;
            curl.check_jmap().await?;
        }
        self.check_mutual_authentication_and_replay().await?;
        self.check_cross_origin_requests().await?;
        self.check_webmail_is_excluded().await?;
        self.check_when_connections_stay_authenticated().await?;
        self.check_two_factor_policy().await?;
        self.check_revocation().await
    }

    /// Checks that a ticket alone gives no access while two factors are required.
    async fn check_two_factor_policy(&self) -> Result<()> {
        let (node, ccache) = (self.node, self.ccache);
        let curl = Curl { node, ccache, options: &["--negotiate", "-u", ":"] };
        let require = ["auth", "two-factor", "require", "--everyone", "--grace-days", "0"];
        for (extra, status) in [(None, 401), (Some("--allow-kerberos"), 200)] {
            node.json(require.into_iter().chain(extra))?;
            curl.send("/jmap/session", &[], status).await?;
            let refusal = curl.send("/api/v1/session/negotiate", &[], 401).await?;
            ensure!(refusal.contains("second_step_enrolment"), "{refusal}");
        }
        node.json(["auth", "two-factor", "off"]).map(drop)
    }

    fn connect(&self) -> Result<Connection> {
        Connection::open(self.lab, self.node)
    }

    /// Returns a client and its `Authorization` header, which may be bound to a connection.
    async fn ticket(&self, bound_to: Option<&Connection>) -> Result<(GssClient, String)> {
        let binding: Option<String> =
            bound_to.map(|to| to.0.end_point.iter().map(|byte| format!("{byte:02x}")).collect());
        // With `--sasl`, the client requests mutual authentication and confirms it with an empty token.
        let mut arguments = vec!["spnego", "HTTP@mail.example.test", "--sasl", ""];
        arguments.extend(binding.iter().flat_map(|hex| ["--bindings", hex.as_str()]));
        let mut client = GssClient::start(python(self.lab, self.ccache), &arguments)?;
        let header = authorization("Negotiate", &client.read_token().await?);
        Ok((client, header))
    }

    /// Opens a connection that stays authenticated after `request`.
    async fn authenticated(&self, request: &str, status: u16) -> Result<Connection> {
        let mut connection = self.connect()?;
        let (_, ticket) = self.ticket(Some(&connection)).await?;
        let response = connection.expect(request, &[&ticket], status);
        assert_eq!(response.header("persistent-auth"), ["true"]);
        Ok(connection)
    }

    async fn check_mutual_authentication_and_replay(&self) -> Result<()> {
        for (request, status) in [(DAV, 207), (JMAP, 200), (AUTODISCOVER, 200)] {
            let (mut client, ticket) = self.ticket(None).await?;
            let response = self.connect()?.expect(request, &[&ticket], status);
            client.write_token(&response.token("Negotiate")?.context("no final token")?).await?;
            ensure!(client.read_token().await?.is_empty());
            for replayed_to in [DAV, JMAP] {
                assert_eq!(
                    self.connect()?.expect(replayed_to, &[&ticket], 401).schemes(),
                    ["Basic"]
                );
                assert_eq!(last_failure_code(self.node)?, "replay");
            }
        }
        self.node.wait_for_log(&["login failed", "Negotiate", "authenticator was replayed"])?;
        self.connect()?.expect(DAV, &["Authorization: Negotiate !"], 400);
        self.connect()?.expect(AUTODISCOVER, &[], 200);
        Ok(())
    }

    async fn check_cross_origin_requests(&self) -> Result<()> {
        let mut connection = self.authenticated(DAV, 207).await?;
        for header in CROSS_ORIGIN_HEADERS {
            let (_, ticket) = self.ticket(None).await?;
            for request in [DAV, "POST /dav/", "POST /jmap/api"] {
                self.connect()?.expect(request, &[&ticket, header], 403);
            }
            assert_eq!(connection.expect(DAV, &[header], 401).schemes(), ["Basic"]);
        }
        connection.expect(DAV, &["Sec-Fetch-Site: same-origin", "Origin: https://localhost"], 207);
        self.node.wait_for_log(&["cross-origin request with a Negotiate or NTLM token"]).map(drop)
    }

    /// Webmail without a session must neither be challenged nor use the browser's ticket.
    async fn check_webmail_is_excluded(&self) -> Result<()> {
        let mut connection = self.authenticated(JMAP, 200).await?;
        let (_, ticket) = self.ticket(None).await?;
        let page = "Sec-Fetch-Site: same-origin";
        assert!(connection.expect(JMAP, &[page], 401).schemes().is_empty());
        for header in [page, "X-Posthouse-Request: 1", "Cookie: __Host-posthouse=ended"] {
            assert!(!connection.expect(JMAP, &[header], 401).schemes().contains(&"Negotiate"));
            connection.expect(JMAP, &[header, &ticket], 401);
        }
        // The sign-in of the web UI creates a session and nothing else.
        let mut connection = self.connect()?;
        let (_, ticket) = self.ticket(Some(&connection)).await?;
        connection.expect("GET /api/v1/session/negotiate", &[&ticket], 200);
        for request in ["GET /api/v1/session", JMAP, DAV] {
            connection.expect(request, &[], 401);
        }
        Ok(())
    }

    async fn check_when_connections_stay_authenticated(&self) -> Result<()> {
        let mut connection = self.authenticated(DAV, 207).await?;
        connection.expect(DAV, &[], 207);
        assert_eq!(connection.expect(JMAP, &[], 401).schemes(), ["Negotiate", "Basic"]);
        connection.expect(DAV, &["Via: 1.1 proxy"], 401);
        // A password takes precedence over the connection's user.
        let basic = |password: &str| authorization("Basic", format!("anna:{password}").as_bytes());
        connection.expect(DAV, &[&basic(PASSWORD)], 207);
        connection.expect(DAV, &[&basic("wrong")], 401);
        for (is_bound, header) in [(false, "Accept: */*"), (true, "X-Forwarded-For: 192.0.2.7")] {
            let mut connection = self.authenticated(DAV, 207).await?;
            let (_, ticket) = self.ticket(is_bound.then_some(&connection)).await?;
            let response = connection.expect(DAV, &[&ticket, header], 207);
            assert_eq!(response.header("persistent-auth"), ["false"]);
            assert_eq!(connection.expect(DAV, &[], 401).schemes(), ["Negotiate", "Basic"]);
        }
        Ok(())
    }

    async fn check_revocation(&self) -> Result<()> {
        let mut connection = self.authenticated(DAV, 207).await?;
        let mut events =
            self.authenticated("GET /jmap/events?types=*&closeafter=no&ping=0", 200).await?;
        self.node.json(["auth", "sign-out", "alice"])?;
        connection.expect(DAV, &[], 401);
        // The last chunk ends the event stream.
        while events.0.line()? != "0" {}

        let mut connection = self.authenticated(DAV, 207).await?;
        self.node.json([
            "auth",
            "access",
            "add",
            "office",
            "--service",
            "dav",
            "--network",
            "192.0.2.0/24",
        ])?;
        connection.expect(DAV, &[], 401);
        connection.expect(DAV, &[&self.ticket(None).await?.1], 401);
        assert_eq!(last_failure_code(self.node)?, "not-allowed-here");
        self.node.json(["auth", "access", "remove", "office"])?;

        let mut connection = self.authenticated(JMAP, 200).await?;
        self.node.json(["user", "disable", "alice"])?;
        connection.expect(JMAP, &[], 401);
        connection.expect(JMAP, &[&self.ticket(None).await?.1], 401);
        assert_eq!(last_failure_code(self.node)?, "disabled");
        Ok(())
    }
}

/// Checks that an NTLM exchange belongs to its connection, and that the connection then stays
/// authenticated until the user's sessions are ended.
pub(crate) fn check_ntlm_connection(lab: &AdLab, node: &TestNode) -> Result<()> {
    let (mut connection, mut other) = (Connection::open(lab, node)?, Connection::open(lab, node)?);
    assert_eq!(connection.expect(DAV, &[], 401).schemes(), ["Negotiate", "NTLM", "Basic"]);
    let binding = Some(connection.0.end_point.clone());
    let mut client = Ntlm::new("EXAMPLE", "alice", &lab.account("alice").password, binding);
    let first = authorization("NTLM", &client.initial_response()?.context("no token")?);
    // The client abandons its first exchange, and sends a large body with the next one.
    connection.expect(DAV, &[&first], 401);
    let response = http_request(&mut connection.0, DAV, &[&first], &" ".repeat(500_000))?;
    let challenge = response.token("NTLM")?.with_context(|| format!("{response:?}"))?;
    let last = authorization("NTLM", &client.respond(&challenge)?);
    other.expect(DAV, &[&last], 401);
    assert_eq!(connection.expect(DAV, &[&last], 207).header("persistent-auth"), ["true"]);
    connection.expect(DAV, &[], 207);
    other.expect(DAV, &[], 401);
    node.json(["auth", "sign-out", "alice"])?;
    connection.expect(DAV, &[], 401);
    Ok(())
}
