//! Runs real clients as a directory user who has a Kerberos ticket. Each client authenticates and
//! performs its usual task.

use std::{
    path::{Path, PathBuf},
    process::{Output, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
    process::Command,
};

use crate::{
    node::TestNode,
    wire::{Smtp, tls_config},
};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the standard output of a process followed by its standard error.
pub fn output_to_string(output: &Output) -> String {
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    format!("{out}{err}")
}

/// Makes `curl` sign in to IMAP at `host:port` with STARTTLS and the ticket of `principal`. The
/// certificate is not verified, because tests use host names that only the keytab has.
pub async fn curl_gssapi_login(curl: &mut Command, server: &str, principal: &str) -> Result<()> {
    curl.args(["-sS", "--ssl-reqd", "--insecure", "--login-options", "AUTH=GSSAPI"]);
    curl.args(["-u", &format!("{principal}:"), &format!("imap://{server}/")]);
    let output_text = run_with_input(curl, "").await?;
    ensure!(output_text.contains("* LIST"), "{output_text}");
    Ok(())
}

/// Runs a program with `input` on its standard input and returns its output.
pub async fn run_with_input(command: &mut Command, input: &str) -> Result<String> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().with_context(|| format!("{command:?}"))?;
    let mut stdin = child.stdin.take().context("no stdin")?;
    // A program that reads no input may already have exited.
    let _ = stdin.write_all(input.as_bytes()).await;
    drop(stdin);
    let output = tokio::time::timeout(TIMEOUT, child.wait_with_output());
    Ok(output_to_string(&output.await.with_context(|| format!("{command:?} does not end"))??))
}

/// Runs an installation script in `tests/tools`, and returns the path that it prints.
pub fn installed(script: &str, arguments: &[&str]) -> Result<PathBuf> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tools").join(script);
    let output = std::process::Command::new(script).args(arguments).output()?;
    ensure!(output.status.success(), "{}", output_to_string(&output));
    Ok(String::from_utf8(output.stdout)?.trim().into())
}

/// Prepares a client that runs a scenario of `tests/clients`. The client has a time limit, and
/// inherits no proxy, time zone or configuration from the account that runs the tests.
pub fn scenario_command(node: &TestNode, program: &Path) -> std::process::Command {
    let mut command = std::process::Command::new("timeout");
    command.arg("330").arg(program).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/clients"));
    command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", node.scratch());
    command.env("LANG", "C.UTF-8").env("TZ", "UTC");
    command
}

/// Prepares PowerShell, which trusts the node's CA, to run a script.
pub fn powershell_command(node: &TestNode, script: &str) -> Result<std::process::Command> {
    let mut command = scenario_command(node, &installed("need-powershell", &[])?);
    command.env("POWERSHELL_TELEMETRY_OPTOUT", "1").env("POWERSHELL_UPDATECHECK", "Off");
    command.env("SSL_CERT_FILE", node.ca()).env("NO_COLOR", "1");
    command.args(["-NoProfile", "-NonInteractive", "-File", script]);
    Ok(command)
}

/// Runs a scenario, and fails with its output and the node's log unless it succeeds.
pub fn run_scenario(node: &TestNode, command: &mut std::process::Command) -> Result<()> {
    let output = command.output()?;
    ensure!(output.status.success(), "{}\n{}", output_to_string(&output), node.log());
    Ok(())
}

/// Polls `probe` until it returns a value or the timeout expires.
pub async fn wait_for<T>(what: &str, mut probe: impl AsyncFnMut() -> Option<T>) -> Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = probe().await {
            return Ok(found);
        }
        ensure!(Instant::now() < deadline, "{what} does not happen");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits until a user has been mapped from a directory source.
pub async fn wait_for_mapped_user(node: &TestNode, name: &str) -> Result<()> {
    let is_mapped = async || {
        let users = node.json(["user", "list", name]).ok()?;
        users["items"].as_array()?.iter().any(|user| user["mapped"] == true).then_some(())
    };
    wait_for(&format!("mapping of {name}"), is_mapped).await.with_context(|| node.log())
}

/// The user who runs the clients. The node must listen on the well-known ports of `host`.
pub struct DirectoryUser<'a> {
    /// The node that serves the mailbox.
    pub node: &'a TestNode,
    /// The node's host name as it appears in service tickets.
    pub host: &'a str,
    /// The login name, which is also the local part of the user's address at `example.test`.
    pub name: &'a str,
    /// The Kerberos realm.
    pub realm: &'a str,
    /// The value of `KRB5CCNAME`.
    pub ccache: &'a str,
}

impl DirectoryUser<'_> {
    /// Prepares a command that uses the user's ticket and the node's CA, and ignores the
    /// configuration of the account that runs the tests.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("KRB5CCNAME", self.ccache).env("LDAPTLS_CACERT", self.node.ca());
        command.env("HOME", self.node.scratch());
        command
    }

    fn ca(&self) -> String {
        self.node.ca().display().to_string()
    }

    fn write_private_file(&self, name: &str, content: &str) -> Result<PathBuf> {
        use std::os::unix::fs::PermissionsExt;
        let path = self.node.scratch().join(name);
        std::fs::write(&path, content)?;
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
        Ok(path)
    }

    /// Runs curl on a mailbox URL. It authenticates with the password if one is given, and with the
    /// ticket otherwise.
    async fn curl(&self, url: &str, password: Option<&str>) -> Result<String> {
        let (mechanism, user) = match password {
            None => ("AUTH=GSSAPI", format!("{}@{}:", self.name, self.realm)),
            Some(password) => ("AUTH=PLAIN", format!("{}@example.test:{password}", self.name)),
        };
        let mut curl = self.command("curl");
        curl.args(["-sS", "--cacert", &self.ca(), "--login-options", mechanism, "-u", &user, url]);
        run_with_input(&mut curl, "").await
    }

    /// Runs imtest or a related Cyrus test client against a port with implicit TLS. A tunnel adds the
    /// TLS, because these clients would use the tls-unique channel binding, which TLS 1.3 lacks.
    /// `-l 0` disables the SASL security layer, which Cyrus would use with GSS-SPNEGO without
    /// negotiating it.
    async fn run_cyrus_client(&self, program: &str, port: u16, quit: &str) -> Result<()> {
        for mechanism in ["GSSAPI", "GSS-SPNEGO"] {
            let entrance = TcpListener::bind((self.host, 0)).await?;
            let mut test = self.command(&format!("/usr/lib/cyrus/bin/{program}"));
            test.args(["-l", "0", "-p", &entrance.local_addr()?.port().to_string()]);
            test.args(["-m", mechanism, "-u", self.name, "-a", self.name, self.host]);
            let output_text = tokio::select! {
                output = run_with_input(&mut test, quit) => output?,
                Err(error) = self.tunnel(entrance, port) => return Err(error),
            };
            let authenticated = output_text.contains("Authenticated.");
            ensure!(authenticated, "{program} {mechanism}: {output_text}\n{}", self.node.log());
        }
        Ok(())
    }

    /// Forwards one cleartext connection to a TLS port of the node.
    async fn tunnel(&self, entrance: TcpListener, port: u16) -> Result<()> {
        let (mut client, _) = entrance.accept().await?;
        let connector = tokio_rustls::TlsConnector::from(tls_config(&self.node.ca())?);
        let socket = TcpStream::connect((self.host, port)).await?;
        let mut server = connector.connect(self.host.to_owned().try_into()?, socket).await?;
        // Either side may reset the connection after the logout.
        let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
        Ok(())
    }

    /// Delivers a message and reads it with curl, imtest and mbsync.
    pub async fn check_imap(&self, password: &str) -> Result<()> {
        let (host, name) = (self.host, self.name);
        let reply = Smtp::connect(self.node.port("smtp"))?.deliver(
            &format!("{name}@example.test"),
            "Subject: first\r\nMessage-ID: <first>\r\n\r\nhello there",
        )?;
        ensure!(reply.starts_with("250"), "{reply}");
        let url = format!("imaps://{host}/INBOX;MAILINDEX=1");
        for password in [None, Some(password)] {
            let output_text = self.curl(&url, password).await?;
            ensure!(
                output_text.contains("hello there"),
                "curl: {output_text}\n{}",
                self.node.log()
            );
        }
        self.run_cyrus_client("imtest", 993, ". LOGOUT\r\n").await?;
        let local = self.node.scratch().join(name);
        std::fs::create_dir_all(&local)?;
        let config = format!(
            "IMAPAccount ours\nHost {host}\nUser {name}\nAuthMechs GSSAPI\nSSLType IMAPS\nCertificateFile {}\n\n\
             IMAPStore far\nAccount ours\n\nMaildirStore near\nPath {}/\nInbox {}/INBOX\n\n\
             Channel mail\nFar :far:\nNear :near:\nPatterns INBOX\nCreate Near\nSync Pull\n",
            self.ca(),
            local.display(),
            local.display()
        );
        let config = self.write_private_file("mbsyncrc", &config)?;
        let output_text =
            run_with_input(self.command("mbsync").arg("-c").arg(config).arg("mail"), "").await?;
        let count = |folder| std::fs::read_dir(local.join(folder)).map_or(0, Iterator::count);
        ensure!(count("INBOX/new") + count("INBOX/cur") == 1, "mbsync: {output_text}");
        Ok(())
    }

    /// Reads the message of `check_imap` over POP3, with curl and pop3test.
    pub async fn check_pop3(&self) -> Result<()> {
        let output_text = self.curl(&format!("pop3s://{}/1", self.host), None).await?;
        ensure!(output_text.contains("hello there"), "curl: {output_text}\n{}", self.node.log());
        self.run_cyrus_client("pop3test", 995, "QUIT\r\n").await
    }

    /// Submits mail with msmtp, authenticates with smtptest, and checks that a forged sender is
    /// rejected.
    pub async fn check_submission(&self) -> Result<()> {
        let (host, name) = (self.host, self.name);
        let config = format!(
            "account default\nhost {host}\nport 587\ntls on\ntls_starttls on\ntls_trust_file {}\nauth gssapi\n\
             user {name}\nfrom {name}@example.test\n",
            self.ca()
        );
        let config = self.write_private_file("msmtprc", &config)?;
        let mut msmtp = self.command("msmtp");
        msmtp.arg("-C").arg(&config).arg("bob@example.test");
        let mail = format!("From: {name}@example.test\nSubject: by ticket\n\nhello bob\n");
        let output_text = run_with_input(&mut msmtp, &mail).await?;
        ensure!(output_text.is_empty(), "msmtp: {output_text}");
        self.run_cyrus_client("smtptest", 465, "QUIT\r\n").await?;
        let mut msmtp = self.command("msmtp");
        msmtp.arg("-C").arg(config).args(["-f", "bob@example.test", "admin@example.test"]);
        let output_text =
            run_with_input(&mut msmtp, "From: bob@example.test\nSubject: forged\n\nx\n").await?;
        ensure!(output_text.contains("55"), "a foreign sender must be refused: {output_text}");
        Ok(())
    }

    /// Searches the address book with ldapsearch over TLS. The SASL security layer is disabled,
    /// because Cyrus SASL would use one with GSS-SPNEGO without negotiating it.
    pub async fn ldapsearch(
        &self,
        mechanism: &str,
        filter: &str,
        attributes: &[&str],
    ) -> Result<String> {
        let url = format!("ldap://{}", self.host);
        let mut search = self.command("ldapsearch");
        search.args(["-LLL", "-Q", "-o", "ldif-wrap=no", "-O", "maxssf=0", "-Y", mechanism]);
        search.args(["-ZZ", "-H", &url, "-b", "", filter]).args(attributes);
        run_with_input(&mut search, "").await
    }

    /// Logs in to the web UI with `curl --negotiate`, and returns the path of the cookie jar.
    pub async fn web_login(&self) -> Result<PathBuf> {
        let url = format!("https://{}/api/v1/session/negotiate", self.host);
        let jar = self.node.scratch().join("cookies");
        let mut curl = self.command("curl");
        curl.args(["-sS", "--cacert", &self.ca(), "--negotiate", "-u", ":", "-i", "-c"]);
        let output_text = run_with_input(curl.arg(&jar).arg(&url), "").await?;
        let good = output_text.contains("HTTP/2 2") || output_text.contains("HTTP/1.1 2");
        ensure!(good, "curl --negotiate: {output_text}\n{}", self.node.log());
        ensure!(output_text.to_lowercase().contains("set-cookie"), "no session: {output_text}");
        Ok(jar)
    }

    /// Sends an API request with the session cookie in `jar`, and returns the status and body.
    pub async fn api_request(
        &self,
        jar: &Path,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<(String, String)> {
        let mut curl = self.command("curl");
        curl.args(["-sS", "--cacert", &self.ca(), "-w", "\n%{http_code}", "-X", method, "-b"]);
        curl.arg(jar).args(["-c"]).arg(jar).args(["-H", "X-Posthouse-Request: 1"]);
        if !body.is_empty() {
            curl.args(["-H", "Content-Type: application/json", "-d", body]);
        }
        let url = format!("https://{}/api/v1{path}", self.host);
        let output_text = run_with_input(curl.arg(url), "").await?;
        let (response_body, status) = output_text.rsplit_once('\n').context("no status")?;
        Ok((status.to_owned(), response_body.to_owned()))
    }

    /// Logs in to the web UI with Chromium, using the ticket.
    pub async fn check_browser_login(&self) -> Result<()> {
        let profile = self.node.scratch().join("chromium");
        std::fs::create_dir_all(&profile)?;
        // Without this setting, the first Negotiate challenge of a new profile fails, because that
        // challenge is what loads the GSSAPI library.
        let state = r#"{"net":{"received_http_auth_negotiate_headers":true}}"#;
        std::fs::write(profile.join("Local State"), state)?;
        let mut chromium = self.command("chromium");
        chromium.arg(format!("--user-data-dir={}", profile.display()));
        chromium.args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-quic"]);
        chromium.args(["--no-first-run", "--disable-background-networking", "--disable-sync"]);
        chromium.args(["--disable-component-update", "--ignore-certificate-errors"]);
        chromium.arg(format!("--auth-server-allowlist={}", self.host)).arg("--dump-dom");
        chromium.arg(format!("https://{}/api/v1/session/negotiate", self.host));
        let output_text = run_with_input(&mut chromium, "").await?;
        ensure!(output_text.contains(self.name), "Chromium by ticket: {output_text}");
        Ok(())
    }
}
