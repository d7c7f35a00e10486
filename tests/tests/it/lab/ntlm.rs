//! Tests NTLM with a real domain controller, domain-joined nodes and real clients: which logins
//! succeed, which fail, and what the administrator sees (attacks A24 and A25).

use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TestCluster},
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, LineStream},
};
use serde_json::json;
use tokio::process::Command;

use crate::lab::http_negotiate::{Curl, check_ntlm_connection};

const HOST: &str = "mail.example.test";
const TIMEOUT: Duration = Duration::from_secs(30);

struct NtlmFixture {
    node: TestNode,
    lab: AdLab,
    /// The path of a Python interpreter that has pyspnego.
    python: String,
}

/// Returns the answers file section that joins a new cluster to the lab's domain.
async fn join_answers(lab: &AdLab) -> Result<String> {
    // This account holds the SPNs of the mail service for other tests.
    let attributes = json!({ "servicePrincipalName": null });
    lab.admin(&[AdminOp::Modify { name: "posthouse-mail".into(), attributes }]).await?;
    Ok(format!(
        "[directory]\ndomain = '{}'\n{}\n[directory.join]\nuser = 'Administrator'\npassword = '{}'\n",
        lab.dns_domain,
        super::transports::trust_answer(lab),
        lab.admin_password
    ))
}

async fn python() -> Result<String> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/need-python");
    let output = Command::new(script).args(["pyspnego", "pyspnego==0.12.4"]).output().await?;
    ensure!(output.status.success(), "{output:?}");
    Ok(format!("{}/python", String::from_utf8(output.stdout)?.trim()))
}

/// The parameters of one login attempt.
#[derive(Clone, Copy, Debug)]
struct Attempt<'a> {
    service: &'a str,
    port: &'a str,
    user: &'a str,
    password: &'a str,
    extra_args: &'a [&'a str],
}

impl NtlmFixture {
    async fn start(lab: AdLab) -> Result<Self> {
        let extra_answers = join_answers(&lab).await?;
        let options =
            NodeOptions { extra_answers, listen: Some("standard"), ..NodeOptions::default() };
        let node = TestNode::with(options)?;
        let python = python().await?;
        Ok(Self { node, lab, python })
    }

    async fn set(&self, name: &str, value: &str) -> Result<()> {
        self.node.json(["setting", "set", name, value]).map(|_| ())
    }

    /// Waits until the test users are mapped and NTLM is offered.
    async fn wait_until_ready(&self) -> Result<()> {
        let mapped = || {
            let users = self.node.json(["user", "list", "zo"]).ok()?;
            users["items"].as_array()?.iter().any(|user| user["mapped"] == true).then_some(())
        };
        wait_for("the mapping", mapped).await.with_context(|| self.node.log())?;
        let offered = || self.capabilities().ok()?.contains("AUTH=NTLM").then_some(());
        wait_for("the offer of NTLM", offered).await.with_context(|| self.node.log())
    }

    fn capabilities(&self) -> Result<String> {
        // The connection uses the address that the clients come from, not the loopback address.
        let address = (self.lab.mail_ip.parse::<IpAddr>()?, self.node.port("imaps").port()).into();
        let mut imap = Imap(LineStream::tls(address, &self.node.ca())?);
        imap.0.line()?;
        Ok(imap.ok("CAPABILITY")?.join(" "))
    }

    fn ca(&self) -> String {
        self.node.ca().display().to_string()
    }

    async fn client(&self, attempt: &Attempt<'_>) -> Result<String> {
        let mut client = Command::new(&self.python);
        client.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/ntlm_client.py"));
        client.arg(attempt.service).arg("--ca").arg(self.node.ca());
        client.args(["--port", &self.node.port(attempt.port).port().to_string()]);
        client
            .args(["--user", attempt.user, "--password", attempt.password])
            .args(attempt.extra_args);
        if let Some(level) = attempt.extra_args.iter().find_map(|word| word.strip_prefix("LM=")) {
            client.env("LM_COMPAT_LEVEL", level);
        }
        run(&mut client).await
    }

    /// Returns the output of `auth explain` for the latest failure.
    fn explain_last_failure(&self) -> Result<String> {
        let output = self.node.command(["auth", "explain", "last", "--limit", "1"])?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    async fn curl(&self, arguments: &[&str], user: &str) -> Result<String> {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--max-time", "20", "--cacert", &self.ca(), "-u", user]).args(arguments);
        run(&mut curl).await
    }
}

async fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = probe() {
            return Ok(found);
        }
        ensure!(Instant::now() < deadline, "{what} does not happen");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn run(command: &mut Command) -> Result<String> {
    let output = tokio::time::timeout(TIMEOUT, command.kill_on_drop(true).output());
    let output = output.await.with_context(|| format!("{command:?} does not end"))??;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok(text(&output.stdout) + &text(&output.stderr))
}

/// The service and port name of every protocol that accepts NTLM.
const SERVICES: &[(&str, &str)] =
    &[("imap", "imaps"), ("smtp", "submissions"), ("pop", "pop3s"), ("http", "https")];

impl NtlmFixture {
    /// Checks that valid users can log in on all protocols, raw and within SPNEGO, with every form
    /// of login name that clients send.
    async fn check_valid_logins(&self) -> Result<()> {
        let alice = &self.lab.account("alice").password;
        for (service, port) in SERVICES {
            for extra_args in [&[][..], &["--spnego"]] {
                let user = "EXAMPLE\\alice";
                let attempt = Attempt { service, port, user, password: alice, extra_args };
                let printed = self.client(&attempt).await?;
                ensure!(
                    printed.trim() == "OK",
                    "{attempt:?}: {printed}\n{}",
                    self.explain_last_failure()?
                );
            }
        }
        let password = |name: &str| self.lab.account(name).password.clone();
        for (user, password) in [
            ("alice@ad.example.test", password("alice")),
            ("ad.example.test\\alice", password("alice")),
            ("heidi@corp.example.test", password("heidi")),
            ("EXAMPLE\\zoë", password("zoë")),
            ("EXAMPLE\\juergen", password("juergen")),
        ] {
            let (service, port) = SERVICES[0];
            let attempt =
                Attempt { service, port, user, password: &password, extra_args: &["--spnego"] };
            let printed = self.client(&attempt).await?;
            ensure!(
                printed.trim() == "OK",
                "{attempt:?}: {printed}\n{}",
                self.explain_last_failure()?
            );
        }
        Ok(())
    }

    /// Checks that invalid logins fail, and that the administrator learns the cause but the client
    /// does not.
    async fn check_invalid_logins(&self) -> Result<()> {
        // The controller gives a smart-card-only account a random password. It is reset here, so
        // that the test uses a correct password.
        let (name, password) =
            ("smartcard".to_owned(), self.lab.account("smartcard").password.clone());
        self.lab.admin(&[AdminOp::SetPassword { name, password }]).await?;
        self.set("auth.ntlm.mail_require_channel_binding", "true").await?;
        let mut public = std::collections::BTreeSet::new();
        for (account, password, extra_args, cause) in [
            ("alice", "Wrong-Pass-2026", &[][..], "password is incorrect"),
            ("alice", "", &["--binding=wrong"], "TLS connection does not terminate at this node"),
            (
                "alice",
                "",
                &["--binding=wrong", "--spnego"],
                "TLS connection does not terminate at this node",
            ),
            ("alice", "", &["--lmv2"], "password is incorrect"),
            ("alice", "", &["--binding=none"], "does not use NTLM channel binding"),
            ("alice", "", &["--replay"], "exchange is inconsistent"),
            ("alice", "", &["--replay", "--spnego"], "exchange is inconsistent"),
            ("nobody", "Wrong-Pass-2026", &[], "No user has this name"),
            ("disabled", "", &[], "disabled"),
            ("expired", "", &[], "expired"),
            ("oldpass", "", &[], "password has expired"),
            ("mustchange", "", &[], "must be changed"),
            ("locked", "", &[], "too many failed sign-in attempts"),
            ("smartcard", "", &[], "sign in with a smart card"),
        ] {
            let password = match password {
                "" => self.lab.account(account).password.as_str(),
                given => given,
            };
            let user = format!("EXAMPLE\\{account}");
            let (service, port) = SERVICES[0];
            let attempt = Attempt { service, port, user: &user, password, extra_args };
            let printed = self.client(&attempt).await?;
            ensure!(printed.starts_with("REFUSED"), "{attempt:?}: {printed}");
            // A client that knows the correct password may learn that it has expired.
            match ["oldpass", "mustchange"].contains(&account) {
                true => ensure!(printed.contains("[EXPIRED]"), "{attempt:?}: {printed}"),
                false => _ = public.insert(printed),
            }
            let explanation = self.explain_last_failure()?;
            ensure!(explanation.contains(cause), "{attempt:?}: {explanation}");
        }
        ensure!(public.len() == 1, "the client must not learn the cause: {public:?}");
        Ok(())
    }

    /// Checks that a wrong response counts as one failure at the controller, and that a correct one
    /// is accepted afterwards.
    async fn check_failure_counts_once(&self) -> Result<()> {
        let (name, attributes) = ("locked".to_owned(), json!({ "lockoutTime": "0" }));
        self.lab.admin(&[AdminOp::Modify { name, attributes }]).await?;
        let right = self.lab.account("locked").password.as_str();
        let (service, port) = SERVICES[0];
        for (password, expected, count) in [("Wrong-Pass-2026", "REFUSED", 1), (right, "OK", 0)] {
            let user = "EXAMPLE\\locked";
            let printed =
                self.client(&Attempt { service, port, user, password, extra_args: &[] }).await?;
            ensure!(printed.starts_with(expected), "{printed}\n{}", self.explain_last_failure()?);
            let mut show = self.lab.exec("dc1", "samba-tool");
            let shown =
                run(show.args(["user", "show", "locked", "--attributes=badPwdCount"])).await?;
            ensure!(shown.contains(&format!("badPwdCount: {count}")), "{expected}: {shown}");
        }
        Ok(())
    }

    /// Checks packaged clients: curl uses NTLMv2 without channel binding, and swaks uses NTLMv1.
    async fn check_packaged_clients(&self) -> Result<()> {
        let alice = format!("EXAMPLE\\alice:{}", self.lab.account("alice").password);
        let page = format!("https://{HOST}/api/v1/session/negotiate");
        let web = ["--http1.1", "--ntlm", "-i", page.as_str()];
        let printed = self.curl(&web, &alice).await?;
        ensure!(!printed.to_lowercase().contains("set-cookie"), "unbound: {printed}");
        self.set("auth.ntlm.require_channel_binding", "false").await?;
        let printed = self.curl(&web, &alice).await?;
        ensure!(printed.contains("set-cookie") && printed.contains("alice"), "{printed}");
        let printed = self.curl(&web, "EXAMPLE\\alice:Wrong-Pass-2026").await?;
        ensure!(!printed.to_lowercase().contains("set-cookie"), "{printed}");
        // curl starts with HTTP/2, and must fall back to HTTP/1.1 by itself.
        let curl = Curl { node: &self.node, ccache: "", options: &["--ntlm", "-u", &alice] };
        curl.check_dav("ntlm").await?;
        curl.check_jmap().await?;
        self.set("auth.ntlm.require_channel_binding", "true").await?;
        self.set("auth.ntlm.mail_require_channel_binding", "false").await?;
        let inbox = format!("imaps://{HOST}/INBOX");
        let submission = format!("smtps://{HOST}/");
        let printed = self.curl(&["--login-options", "AUTH=NTLM", &inbox], &alice).await?;
        ensure!(printed.contains("* LIST"), "curl by IMAP: {printed}");
        let mail = self.node.scratch().join("mail.eml");
        std::fs::write(&mail, "From: alice@example.test\r\nSubject: by NTLM\r\n\r\nhello\r\n")?;
        let mail = mail.display().to_string();
        let from_to = ["--mail-from", "alice@example.test", "--mail-rcpt", "bob@example.test"];
        let arguments =
            [&["--login-options", "AUTH=NTLM", "-T", &mail, &submission], &from_to[..]].concat();
        let printed = self.curl(&arguments, &alice).await?;
        ensure!(!printed.contains("curl: ("), "submission: {printed}");

        let mut swaks = Command::new("swaks");
        swaks.args(["--server", HOST, "--port", "465", "--tls-on-connect", "--auth", "NTLM"]);
        swaks.args([
            "--auth-user",
            "alice",
            "--auth-extra",
            "DOMAIN=EXAMPLE",
            "--quit-after",
            "AUTH",
        ]);
        swaks.args(["--auth-password", &self.lab.account("alice").password]);
        let printed = run(&mut swaks).await?;
        ensure!(printed.contains(" 535 "), "NTLMv1: {printed}");
        ensure!(
            self.explain_last_failure()?.contains("NTLMv1"),
            "{}",
            self.explain_last_failure()?
        );
        let by_address = alice.replace("EXAMPLE\\alice", "alice@example.test");
        self.curl(&["--login-options", "AUTH=NTLM", &inbox], &by_address).await?;
        let explained = self.explain_last_failure()?;
        ensure!(explained.contains("only if it is also the UPN"), "{explained}");
        Ok(())
    }

    /// Checks that a local user can log in once an NT hash is stored, and only while the setting is
    /// enabled.
    async fn check_local_users(&self) -> Result<()> {
        let (service, port) = SERVICES[0];
        let anna = Attempt { service, port, user: "anna", password: PASSWORD, extra_args: &[] };
        let printed = self.client(&anna).await?;
        ensure!(printed.starts_with("REFUSED"), "without a hash: {printed}");
        self.set("auth.ntlm.local_hashes", "true").await?;
        let inbox = format!("imaps://{HOST}/INBOX");
        let user = format!("anna:{PASSWORD}");
        let printed = self.curl(&["--login-options", "AUTH=PLAIN", &inbox], &user).await?;
        ensure!(!printed.contains("curl: ("), "{printed}");
        let deadline = Instant::now() + TIMEOUT;
        while self.client(&anna).await?.trim() != "OK" {
            ensure!(
                Instant::now() < deadline,
                "the hash is not kept: {}",
                self.explain_last_failure()?
            );
            // The failed attempts in the meantime must not lock the account.
            self.node.command(["auth", "unlock", "anna"])?;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        for extra_args in [&["--spnego"][..], &["--spnego", "--binding=wrong"]] {
            let printed = self.client(&Attempt { extra_args, ..anna }).await?;
            let bound = !extra_args.contains(&"--binding=wrong");
            ensure!(
                printed.starts_with(if bound { "OK" } else { "REFUSED" }),
                "{extra_args:?}: {printed}"
            );
        }
        self.set("auth.ntlm.local_hashes", "false").await?;
        let printed = self.client(&anna).await?;
        ensure!(printed.starts_with("REFUSED"), "with the setting off: {printed}");
        Ok(())
    }

    /// A login name that the domain has reassigned does not open the previous owner's account before the next sync.
    async fn check_reassigned_name(&self) -> Result<()> {
        // The built-in administrator has no account here, and no sync notices these writes.
        let administrator = format!("CN=Administrator,CN=Users,{}", self.lab.base_dn);
        for (dn, name) in [(&self.lab.account("dave").dn, "david"), (&administrator, "dave")] {
            self.lab.force_attribute(dn, "sAMAccountName", name).await?;
        }
        let (service, port) = SERVICES[0];
        let (user, password) = ("EXAMPLE\\dave", self.lab.admin_password.as_str());
        let printed =
            self.client(&Attempt { service, port, user, password, extra_args: &[] }).await?;
        ensure!(printed.starts_with("REFUSED"), "the new dave opens the old account: {printed}");
        ensure!(
            self.explain_last_failure()?.contains("the SIDs differ"),
            "{}",
            self.explain_last_failure()?
        );
        Ok(())
    }

    /// Checks that Kerberos within SPNEGO still works while NTLM is enabled.
    async fn check_kerberos_still_works(&self) -> Result<()> {
        let ccache = self.lab.kinit("alice").await?;
        let url = format!("https://{HOST}/api/v1/session/negotiate");
        let mut curl = Command::new("curl");
        curl.env("KRB5CCNAME", ccache).args(["-sS", "--cacert", &self.ca()]);
        let printed = run(curl.args(["--negotiate", "-u", ":", "-i", &url])).await?;
        ensure!(printed.to_lowercase().contains("set-cookie"), "{printed}");
        ensure!(printed.contains("Negotiate"), "{printed}");
        Ok(())
    }

    /// Checks that a login fails with a temporary error if the controller is unresponsive or
    /// stopped. The client waits for 20 seconds, so it gets the reply only if the server times out.
    async fn check_controller_outage(&self) -> Result<()> {
        ensure!(self.doctor_finding()?.contains(&self.lab.dc_host), "{}", self.doctor_finding()?);
        let password = &self.lab.account("alice").password;
        let (service, port) = SERVICES[1];
        let user = "EXAMPLE\\alice";
        let attempt = Attempt { service, port, user, password, extra_args: &[] };
        self.lab.set_dc_disconnected(true).await?;
        let begin = Instant::now();
        let printed = self.client(&attempt).await?;
        ensure!(printed.contains("454"), "{printed}");
        println!("refused after {:?} with an unresponsive controller", begin.elapsed());
        self.lab.set_dc_disconnected(false).await?;
        self.wait_for_login(&attempt).await?;
        self.lab.dc_stop().await?;
        let begin = Instant::now();
        let printed = self.client(&attempt).await?;
        ensure!(printed.contains("454"), "{printed}");
        println!("refused after {:?} without a controller", begin.elapsed());
        ensure!(self.doctor_finding()?.contains("TCP ports 135"), "{}", self.doctor_finding()?);
        self.lab.dc_start().await?;
        self.wait_for_login(&attempt).await
    }

    async fn wait_for_login(&self, attempt: &Attempt<'_>) -> Result<()> {
        let begin = Instant::now();
        while self.client(attempt).await?.trim() != "OK" {
            ensure!(begin.elapsed() < TIMEOUT, "{}", self.explain_last_failure()?);
        }
        println!("signed in {:?} after the controller came back", begin.elapsed());
        Ok(())
    }

    /// Returns the doctor's finding about NTLM.
    fn doctor_finding(&self) -> Result<String> {
        let output = self.node.command(["auth", "doctor", "--json"])?;
        let findings: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        let mut findings = findings.as_array().context("no findings")?.iter();
        let finding = findings.find(|finding| finding["check"] == "ntlm");
        Ok(finding.context("nothing about NTLM")?.to_string())
    }

    /// Checks that logins succeed while the machine password is rotated repeatedly.
    async fn check_key_rotation(&self) -> Result<()> {
        let password = &self.lab.account("alice").password;
        let (service, port) = SERVICES[0];
        let user = "EXAMPLE\\alice";
        let attempt = Attempt { service, port, user, password, extra_args: &[] };
        let changing = async {
            for _ in 0..3 {
                let mut rotate = Command::new(posthouse_tests::node::server_binary());
                rotate.args(["directory", "rotate-key", "--data"]).arg(self.node.data());
                let printed = run(&mut rotate).await?;
                ensure!(printed.contains("version"), "{printed}");
            }
            Ok(())
        };
        tokio::pin!(changing);
        let mut count = 0;
        loop {
            tokio::select! {
                changed = &mut changing => {
                    changed?;
                    break;
                }
                printed = self.client(&attempt) => {
                    let printed = printed?;
                    ensure!(printed.trim() == "OK", "{printed}\n{}", self.explain_last_failure()?);
                    count += 1;
                }
            }
        }
        println!("{count} sign-ins while the key was changed three times");
        // Restarting the controller forces a new secure channel, which uses the new password.
        self.lab.dc_stop().await?;
        self.lab.dc_start().await?;
        self.wait_for_login(&attempt).await
    }
}

#[test]
fn ntlm_authenticates_only_valid_domain_and_local_users() {
    lab::run_both(|lab| async move {
        let fixture = NtlmFixture::start(lab).await?;
        ensure!(!fixture.capabilities()?.contains("NTLM"), "NTLM is off unless it is switched on");
        fixture.set("auth.ntlm.networks", "10.77.0.0/24").await?;
        fixture.wait_until_ready().await?;
        fixture.check_valid_logins().await?;
        check_ntlm_connection(&fixture.lab, &fixture.node)?;
        fixture.check_reassigned_name().await?;
        fixture.check_invalid_logins().await?;
        fixture.check_failure_counts_once().await?;
        fixture.check_packaged_clients().await?;
        fixture.check_local_users().await?;
        fixture.check_kerberos_still_works().await?;
        fixture.set("auth.ntlm.networks", "192.0.2.0/24").await?;
        ensure!(!fixture.capabilities()?.contains("NTLM"), "this network is not in the list");
        fixture.set("auth.ntlm.networks", "10.77.0.0/24").await?;
        fixture.wait_until_ready().await?;
        fixture.check_key_rotation().await?;
        fixture.check_controller_outage().await
    });
}

/// Authenticates Alice on a cluster node. It uses submission, which needs no mailbox.
async fn ntlm_login_at(
    cluster: &TestCluster,
    number: usize,
    python: &str,
    password: &str,
) -> Result<String> {
    let (node, host) = (cluster.node(number), TestCluster::host(number));
    let port = node.port("submissions").port().to_string();
    let mut client = Command::new(python);
    client.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/ntlm_client.py"));
    client.args(["smtp", "--user", "EXAMPLE\\alice", "--password", password]);
    client.args(["--host", &host, "--port", &port]).arg("--ca").arg(node.ca());
    run(&mut client).await
}

#[test]
fn ntlm_works_on_all_nodes_concurrently_and_without_a_leader() {
    lab::run_both(|lab| async move {
        let extra_answers = join_answers(&lab).await?;
        let options = ClusterOptions { extra_answers, ..ClusterOptions::nodes(3) };
        let mut cluster = TestCluster::with(options)?;
        let python = python().await?;
        // This thread runs inside the lab's host, whose files are discarded with the lab.
        let mut hosts = std::fs::read_to_string("/etc/hosts")?;
        ensure!(hosts.contains(&lab.dc_host), "not inside the lab");
        for number in 1..=3 {
            let address = cluster.node(number).port("imaps").ip();
            hosts += &format!("{address} {}\n", TestCluster::host(number));
        }
        std::fs::write("/etc/hosts", hosts)?;
        cluster.node(1).json(["setting", "set", "auth.ntlm.networks", "127.0.0.0/8"])?;
        let password = &lab.account("alice").password;
        for number in 1..=3 {
            let begin = Instant::now();
            while ntlm_login_at(&cluster, number, &python, password).await?.trim() != "OK" {
                ensure!(begin.elapsed() < TIMEOUT, "{}", cluster.node(number).log());
                // Until the user is mapped, the attempts fail and could lock out the address.
                cluster.node(number).command(["auth", "unlock", "127.0.0.1"])?;
            }
        }
        for _ in 0..5 {
            let at = |number| ntlm_login_at(&cluster, number, &python, password);
            let (a, b, c) = tokio::join!(at(1), at(2), at(3));
            for printed in [a?, b?, c?] {
                ensure!(printed.trim() == "OK", "{printed}");
            }
        }
        let holders = |cluster: &TestCluster| -> Vec<usize> {
            let holds = |number: &usize| {
                cluster
                    .node(*number)
                    .log()
                    .contains("secure channel to domain controller established")
            };
            (1..=3).filter(holds).collect()
        };
        let leader = cluster.leader(1, 0)?.context("no leader")?;
        // On a busy machine, the first node may have lost leadership, and every former leader has
        // opened a secure channel.
        let held = holders(&cluster);
        ensure!(leader != 1 || held == [leader], "{held:?}, led by {leader}");
        // Without the other nodes, there is no leader to forward the request to.
        let survivor = leader % 3 + 1;
        for number in (1..=3).filter(|number| *number != survivor) {
            cluster.kill(number)?;
        }
        let begin = Instant::now();
        while ntlm_login_at(&cluster, survivor, &python, password).await?.trim() != "OK" {
            ensure!(begin.elapsed() < TIMEOUT, "{}", cluster.node(survivor).log());
        }
        println!("signed in {:?} after all other nodes died", begin.elapsed());
        Ok(())
    });
}
