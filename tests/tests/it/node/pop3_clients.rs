//! Tests POP3 with curl, fetchmail, mpop and Python's poplib, including Kerberos login against a
//! real Active Directory.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    lab::{self, AdLab},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::Smtp,
};

const HOST: &str = "mail.example.test";
/// The time limit for each client process.
const TIMEOUT_SECONDS: &str = "60";

/// Runs a command with `input` on its standard input.
fn run(command: &mut Command, input: &str) -> Result<Output> {
    use std::io::Write;
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .with_context(|| format!("{command:?} cannot be run: see tests/lab/packages.txt"))?;
    child.stdin.take().context("no stdin")?.write_all(input.as_bytes())?;
    Ok(child.wait_with_output()?)
}

fn client_command(node: &TestNode, name: &str) -> Command {
    let mut command = Command::new("timeout");
    command.args([TIMEOUT_SECONDS, name]).env("HOME", node.scratch());
    command
}

fn text(output: &Output) -> String {
    let (out, err) = (&output.stdout, &output.stderr);
    format!("{}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
}

fn deliver(node: &TestNode, to: &str, count: usize) -> Result<()> {
    let mut smtp = Smtp::connect(node.port("smtp"))?;
    for number in 0..count {
        let message = format!("Subject: message {number}\r\n\r\n..dot of {number}");
        let reply = smtp.deliver(to, &message)?;
        ensure!(reply.starts_with("250"), "{reply}");
    }
    Ok(())
}

fn file(node: &TestNode, name: &str, content: &str) -> Result<PathBuf> {
    let path = node.scratch().join(name);
    fs::write(&path, content)?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600))?;
    Ok(path)
}

/// Counts the messages that a client wrote to a directory, and checks that their dot-stuffing was
/// undone correctly.
fn count_fetched(folder: &Path) -> Result<usize> {
    let mut count = 0;
    for entry in fs::read_dir(folder)? {
        let text = fs::read_to_string(entry?.path())?;
        ensure!(text.contains("\n.dot of "), "{text}");
        count += 1;
    }
    Ok(count)
}

fn count_on_server(node: &TestNode, user: &str) -> Result<usize> {
    let url = format!("pop3s://localhost:{}/", node.port("pop3s").port());
    let mut curl = client_command(node, "curl");
    curl.args(["-sS", "--cacert"]).arg(node.ca()).args(["-u", user, &url]);
    let output = run(&mut curl, "")?;
    ensure!(output.status.success(), "{}", text(&output));
    Ok(text(&output).lines().filter(|line| !line.trim().is_empty()).count())
}

fn maildir(node: &TestNode, name: &str) -> Result<PathBuf> {
    let folder = node.scratch().join(name);
    for part in ["cur", "new", "tmp"] {
        fs::create_dir_all(folder.join(part))?;
    }
    Ok(folder)
}

/// Root's instances of fetchmail share one lock file unless each is given its own.
fn fetchmail(node: &TestNode, rc: &Path) -> Command {
    let mut command = client_command(node, "fetchmail");
    command.arg("-v").arg("-f").arg(rc).env("FETCHMAILHOME", node.scratch());
    command.arg("--pidfile").arg(node.scratch().join("fetchmail.pid"));
    command
}

#[test]
fn curl_lists_fetches_and_deletes_under_tls_only() -> Result<()> {
    let node = TestNode::start()?;
    deliver(&node, "anna@example.test", 3)?;
    let user = format!("anna:{PASSWORD}");
    let (tls, clear) = (node.port("pop3s").port(), node.port("pop3").port());
    for (url, extra_args, expected) in [
        (format!("pop3s://localhost:{tls}/2"), &[][..], "\n.dot of 1"),
        (format!("pop3://localhost:{clear}/2"), &["--ssl-reqd"], "\n.dot of 1"),
        (format!("pop3s://localhost:{tls}/2"), &["--login-options", "AUTH=LOGIN"], "of 1"),
        (format!("pop3://localhost:{clear}/2"), &[], "Login denied"),
        (format!("pop3s://localhost:{tls}/9"), &[], "curl: ("),
        (format!("pop3s://localhost:{tls}/"), &["-X", "UIDL"], "00000002"),
        (
            format!("pop3s://localhost:{tls}/1"),
            &["-v", "-X", "DELE", "--list-only"],
            "< +OK message 1 marked",
        ),
    ] {
        let mut curl = client_command(&node, "curl");
        curl.args(["-sS", "--cacert"]).arg(node.ca()).args(["-u", &user, &url]).args(extra_args);
        let printed = text(&run(&mut curl, "")?);
        ensure!(printed.contains(expected), "{url} {extra_args:?}: {printed}");
    }
    ensure!(count_on_server(&node, &user)? == 2, "one was deleted");
    Ok(())
}

#[test]
fn fetchmail_downloads_each_message_once_and_deletes_it() -> Result<()> {
    let node = TestNode::start()?;
    deliver(&node, "anna@example.test", 5)?;
    let out = node.scratch().join("out");
    fs::create_dir_all(&out)?;
    let rc = format!(
        "set no bouncemail\npoll localhost proto pop3 port {} uidl user anna password \"{PASSWORD}\"\n\
         ssl sslcertck sslcertfile \"{}\" mda \"cat > {}/$(date +%s%N)\"\n",
        node.port("pop3s").port(),
        node.ca().display(),
        out.display()
    );
    let rc = file(&node, "fetchmailrc", &rc)?;
    for expected in [5, 5] {
        let printed = text(&run(&mut fetchmail(&node, &rc), "")?);
        ensure!(count_fetched(&out)? == expected, "{printed}");
    }
    ensure!(count_on_server(&node, &format!("anna:{PASSWORD}"))? == 0);
    Ok(())
}

#[test]
fn mpop_keeps_mail_on_server_and_fetches_only_new_messages() -> Result<()> {
    let node = TestNode::start()?;
    let maildir = maildir(&node, "mail")?;
    let rc = format!(
        "account default\nhost localhost\nport {}\ntls on\ntls_starttls off\ntls_trust_file {}\nauth plain\nuser anna\n\
         password {PASSWORD}\nkeep on\ndelivery maildir {}\n",
        node.port("pop3s").port(),
        node.ca().display(),
        maildir.display()
    );
    let rc = file(&node, "mpoprc", &rc)?;
    for (delivered, expected) in [(3, 3), (0, 3), (2, 5)] {
        deliver(&node, "anna@example.test", delivered)?;
        let mut mpop = client_command(&node, "mpop");
        let output = run(mpop.arg("-C").arg(&rc), "")?;
        ensure!(output.status.success(), "{}", text(&output));
        ensure!(count_fetched(&maildir.join("new"))? == expected, "{}", text(&output));
    }
    ensure!(count_on_server(&node, &format!("anna:{PASSWORD}"))? == 5);
    Ok(())
}

const POPLIB: &str = r#"
import poplib, ssl, sys
port, clear, ca, user, password = sys.argv[1:]
context = ssl.create_default_context(cafile=ca)
pop = poplib.POP3("localhost", int(clear))
assert "STLS" in pop.capa() and "USER" not in pop.capa()
try:
    pop.user(user)
    raise SystemExit("a name was taken in clear")
except poplib.error_proto:
    pass
pop.stls(context=context)
pop.utf8()
pop.user(user)
pop.pass_(password)
assert pop.stat()[0] == 3, pop.stat()
sizes = {line.split()[0]: int(line.split()[1]) for line in pop.list()[1]}
for number in (1, 2, 3):
    lines = pop.retr(number)[1]
    assert sum(len(line) + 2 for line in lines) == sizes[b"%d" % number]
    assert lines[-1].startswith(b".dot of"), lines
ids = pop.uidl()[1]
assert pop.top(1, 0)[1][-1] == b""
second = poplib.POP3_SSL("localhost", int(port), context=context)
second.user(user)
try:
    second.pass_(password)
    raise SystemExit("two sessions")
except poplib.error_proto as error:
    assert b"[IN-USE]" in error.args[0], error
pop.dele(2)
pop.rset()
pop.dele(1)
pop.quit()
second.user(user)
second.pass_(password)
assert [line.split()[1] for line in second.uidl()[1]] == [line.split()[1] for line in ids[1:]]
second.quit()
print("ok")
"#;

#[test]
fn python_poplib_completes_a_session() -> Result<()> {
    let node = TestNode::start()?;
    deliver(&node, "anna@example.test", 3)?;
    let mut python = client_command(&node, "python3");
    python.args(["-c", POPLIB]);
    python.args([node.port("pop3s").port().to_string(), node.port("pop3").port().to_string()]);
    python.arg(node.ca()).args(["anna", PASSWORD]);
    let printed = text(&run(&mut python, "")?);
    ensure!(printed.trim() == "ok", "{printed}");
    Ok(())
}

/// Starts a node on the well-known ports of the lab's mail host, and waits until alice is mapped.
fn node_in(lab: &AdLab) -> Result<TestNode> {
    let reader = lab.account("posthouse-read");
    let extra_answers = format!(
        "[directory]\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbind_name = '{}'\n\
         bind_password = '{}'\nkeytab_file = '{}'\n",
        lab.dns_domain,
        lab.dc_host,
        lab.ca.display(),
        reader.upn,
        reader.password,
        lab.keytab.display()
    );
    let options = NodeOptions { extra_answers, listen: Some("standard"), ..NodeOptions::default() };
    let node = TestNode::with(options)?;
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let users = node.json(["user", "list", "alice"])?;
        let users = users["items"].as_array().context("no list")?;
        if users.iter().any(|user| user["mapped"] == true) {
            return Ok(node);
        }
        ensure!(Instant::now() < deadline, "alice is not mapped: {}", node.log());
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn with_ticket(lab: &AdLab, ccache: &str) -> Result<()> {
    let node = node_in(lab)?;
    deliver(&node, "alice@example.test", 2)?;
    let ca = node.ca().display().to_string();
    let mut curl = client_command(&node, "curl");
    curl.env("KRB5CCNAME", ccache).args(["-sS", "--cacert", &ca]);
    curl.args(["--login-options", "AUTH=GSSAPI", "-u", "alice@AD.EXAMPLE.TEST:"]);
    let printed = text(&run(curl.arg(format!("pop3s://{HOST}/1")), "")?);
    ensure!(printed.contains(".dot of 0"), "curl: {printed}\n{}", node.log());
    for mechanism in ["GSSAPI", "GSS-SPNEGO"] {
        let mut pop3test = client_command(&node, "/usr/lib/cyrus/bin/pop3test");
        // A valid ticket is refused without TLS.
        pop3test.env("KRB5CCNAME", ccache);
        pop3test.args(["-l", "0", "-m", mechanism, "-u", "alice", "-a", "alice", HOST]);
        let printed = text(&run(&mut pop3test, "QUIT\r\n")?);
        ensure!(
            printed.contains("Authentication failed"),
            "{mechanism}: {printed}\n{}",
            node.log()
        );
    }
    let maildir = maildir(&node, "mail")?;
    let rc = format!(
        "account default\nhost {HOST}\nport 110\ntls on\ntls_starttls on\ntls_trust_file {ca}\nauth gssapi\n\
         user alice\nkeep on\ndelivery maildir {}\n",
        maildir.display()
    );
    let rc = file(&node, "mpoprc", &rc)?;
    let mut mpop = client_command(&node, "mpop");
    let output = run(mpop.env("KRB5CCNAME", ccache).arg("-C").arg(&rc), "")?;
    ensure!(count_fetched(&maildir.join("new"))? == 2, "mpop: {}\n{}", text(&output), node.log());
    let out = node.scratch().join("out");
    fs::create_dir_all(&out)?;
    let rc = format!(
        "set no bouncemail\npoll {HOST} proto pop3 port 995 auth gssapi user alice\n\
         ssl sslcertck sslcertfile \"{ca}\" mda \"cat > {}/$(date +%s%N)\"\n",
        out.display()
    );
    let rc = file(&node, "fetchmailrc", &rc)?;
    let printed = text(&run(fetchmail(&node, &rc).env("KRB5CCNAME", ccache), "")?);
    ensure!(count_fetched(&out)? == 2, "fetchmail: {printed}\n{}", node.log());
    Ok(())
}

mod privileged {
    use super::*;

    #[test]
    fn a_domain_user_fetches_mail_with_a_ticket() {
        lab::run(|lab| async move {
            let ccache = lab.kinit("alice").await?;
            tokio::task::spawn_blocking(move || with_ticket(&lab, &ccache)).await?
        });
    }
}
