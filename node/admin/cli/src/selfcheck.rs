//! `posthouse check`: tests mail delivery, login and the address book on a running node.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use hyper::Request;
use posthouse_api_types::{AccountInput, AccountView, UserInput, UserView};
use posthouse_datadir::{
    DataDirectory, Port,
    client::{addresses, tls_client},
};
use posthouse_provisioning::Password;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::client::TlsStream;

use super::CliSession;

/// The timeout of each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of lines read for one response.
const MAX_RESPONSE_LINES: usize = 1000;

struct SelfCheck {
    ports: std::collections::BTreeMap<Port, std::net::SocketAddr>,
    tls: Arc<ClientConfig>,
    name: String,
    address: String,
    password: Password,
}

pub(super) async fn check(session: &CliSession, data: &Path) -> Result<()> {
    let layout = DataDirectory::existing(data)?;
    let name = format!("selfcheck-{:08x}", rand::random::<u32>());
    let password = Password::generate();
    let input = UserInput {
        account: AccountInput {
            display_name: "Self-check".to_owned(),
            ..AccountInput::named(&name)
        },
        password: Some(password.expose().to_owned()),
        ..UserInput::default()
    };
    let user = session
        .post_as::<UserView>("users", &input)
        .await
        .context("cannot create the temporary user for the self-check")?;
    let AccountView { id, mail: address, .. } = user.body.account;
    let check = SelfCheck {
        ports: addresses(&layout)?,
        tls: tls_client(&layout.tls())?,
        name,
        address,
        password,
    };
    let outcome = check.run_all().await;
    let removed = session.delete(&format!("users/{id}?remove_mailbox=true")).await;
    outcome?;
    removed.context("cannot remove the temporary user of the self-check")?;
    say!("All checks passed.");
    Ok(())
}

impl SelfCheck {
    async fn run_all(&self) -> Result<()> {
        let token = format!("{:016x}", rand::random::<u64>());
        run_step("deliver a message by SMTP", self.check_smtp(&token)).await?;
        run_step("sign in with a password and read the message by IMAP", self.check_imap(&token))
            .await?;
        run_step("find the user by LDAP", self.check_ldap()).await?;
        run_step("sign in to the web UI", self.check_web_login()).await
    }

    async fn connect(&self, port: Port) -> Result<TcpStream> {
        let address =
            self.ports.get(&port).with_context(|| format!("{} is not listening", port.name()))?;
        TcpStream::connect(address)
            .await
            .with_context(|| format!("cannot connect to {}", port.name()))
    }

    async fn connect_tls(&self, port: Port) -> Result<LineConnection> {
        let stream = self.connect(port).await?;
        let name = ServerName::try_from("localhost")?;
        let stream =
            tokio_rustls::TlsConnector::from(self.tls.clone()).connect(name, stream).await?;
        Ok(LineConnection(BufReader::new(stream)))
    }

    async fn check_smtp(&self, token: &str) -> Result<()> {
        let stream = self.connect(Port::Smtp).await?;
        let mut smtp = LineConnection(BufReader::new(stream));
        smtp.read_until("220 ").await?;
        smtp.command("EHLO selfcheck.invalid", "250 ").await?;
        smtp.command("MAIL FROM:<>", "250 ").await?;
        smtp.command(&format!("RCPT TO:<{}>", self.address), "250 ").await?;
        smtp.command("DATA", "354 ").await?;
        let message = format!(
            "From: Self-check <postmaster@selfcheck.invalid>\r\nTo: <{}>\r\nSubject: {token}\r\n\r\nThis is a test.\r\n.",
            self.address
        );
        smtp.command(&message, "250 ").await?;
        smtp.command("QUIT", "221 ").await?;
        Ok(())
    }

    async fn check_imap(&self, token: &str) -> Result<()> {
        let mut imap = self.connect_tls(Port::Imaps).await?;
        imap.read_until("* OK").await?;
        imap.command(&format!("a LOGIN {} {}", self.name, self.password.expose()), "a ")
            .await?
            .expect_status("a OK")?;
        imap.command("b SELECT INBOX", "b ").await?.expect_status("b OK")?;
        let found = imap.command("c FETCH 1 BODY.PEEK[HEADER.FIELDS (SUBJECT)]", "c ").await?;
        ensure!(found.0.iter().any(|line| line.contains(token)), "the message is not in the INBOX");
        imap.command("d LOGOUT", "d ").await?.expect_status("d OK")
    }

    async fn check_ldap(&self) -> Result<()> {
        let url =
            format!("ldaps://{}", self.ports.get(&Port::Ldaps).context("ldaps is not listening")?);
        let settings = ldap3::LdapConnSettings::new().set_config(self.tls.clone());
        let (connection, mut ldap) = ldap3::LdapConnAsync::with_settings(settings, &url).await?;
        let driver = tokio::spawn(connection.drive());
        ldap.simple_bind(&self.address, self.password.expose()).await?.success()?;
        let filter = format!("(mail={}*)", self.name);
        let (entries, _) =
            ldap.search("", ldap3::Scope::Subtree, &filter, vec!["mail"]).await?.success()?;
        ldap.unbind().await?;
        driver.abort();
        ensure!(entries.len() == 1, "the search found {} entries instead of one", entries.len());
        Ok(())
    }

    async fn check_web_login(&self) -> Result<()> {
        let port = if self.ports.contains_key(&Port::Https) { Port::Https } else { Port::Admin };
        let mut sender = posthouse_net::http::handshake(self.connect_tls(port).await?.0).await?;
        let body = json!({ "name": self.name, "password": self.password.expose() }).to_string();
        let request = Request::post(format!("{}/session", posthouse_api_types::API_PREFIX))
            .header("host", "localhost")
            .header(posthouse_api_types::CSRF_HEADER, "1")
            .header("content-type", "application/json")
            .header("content-length", body.len())
            .header("connection", "close")
            .body(body)?;
        let status = sender.send_request(request).await?.status();
        ensure!(status.is_success(), "the sign-in failed with \"HTTP/1.1 {status}\"");
        Ok(())
    }
}

async fn run_step(what: &str, work: impl Future<Output = Result<()>>) -> Result<()> {
    let outcome = match timeout(STEP_TIMEOUT, work).await {
        Ok(outcome) => outcome,
        Err(_) => Err(anyhow::anyhow!("timed out after {} s", STEP_TIMEOUT.as_secs())),
    };
    let mark = if outcome.is_ok() { "ok  " } else { "FAIL" };
    say!("[{mark}] {what}");
    outcome.with_context(|| format!("self-check: {what}"))
}

/// A connection that uses a line-based protocol.
struct LineConnection<S = TlsStream<TcpStream>>(BufReader<S>);

/// The lines of a response. The last line carries the status.
struct ResponseLines(Vec<String>);

impl ResponseLines {
    fn expect_status(&self, start: &str) -> Result<()> {
        match self.0.last() {
            Some(last) if last.starts_with(start) => Ok(()),
            last => bail!("expected {start:?}, got {last:?}"),
        }
    }
}

impl<S: tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin> LineConnection<S> {
    async fn read_line(&mut self) -> Result<String> {
        let mut line = String::new();
        ensure!(self.0.read_line(&mut line).await? > 0, "the connection was closed");
        Ok(line.trim_end().to_owned())
    }

    async fn read_until(&mut self, start: &str) -> Result<ResponseLines> {
        let mut lines = Vec::new();
        while lines.len() < MAX_RESPONSE_LINES {
            let line = self.read_line().await?;
            let refused =
                start.len() == 4 && matches!(line.as_bytes(), [b'4' | b'5', _, _, b' ', ..]);
            ensure!(!refused, "the server rejected the command: {line}");
            let last = line.starts_with(start);
            lines.push(line);
            if last {
                return Ok(ResponseLines(lines));
            }
        }
        bail!("the response is too long")
    }

    async fn command(&mut self, command: &str, end: &str) -> Result<ResponseLines> {
        self.0.write_all(format!("{command}\r\n").as_bytes()).await?;
        self.0.flush().await?;
        self.read_until(end).await
    }
}
