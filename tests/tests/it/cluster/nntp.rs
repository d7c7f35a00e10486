//! Tests NNTP on real nodes, with raw commands and with Python's nntplib.

use std::{
    net::{SocketAddr, TcpListener},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, TestCluster, wait},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp},
};
use serde_json::Value;

const NEWS: &str = "example.test.news";

fn run(node: &TestNode, command: &str) -> Result<Value> {
    node.json(command.split(' '))
}

/// Returns the address on which a node listens for `service`. It changes when NNTP is enabled.
pub(crate) fn address(node: &TestNode, service: &str) -> Result<SocketAddr> {
    let text = std::fs::read_to_string(node.data().join("addresses.json"))?;
    let all: Value = serde_json::from_str(&text)?;
    Ok(all[service].as_str().context("not listening")?.parse()?)
}

/// Creates the folder News, to which anna may post and which all users may read, and enables NNTP.
fn enable(node: &TestNode) -> Result<()> {
    run(node, "public-folder add News")?;
    run(node, "folder share public-folders News anna --access write")?;
    run(node, "setting set nntp.enabled true")?;
    wait(TIMEOUT, || address(node, "nntps").map(drop))
}

fn start() -> Result<TestNode> {
    let node = TestNode::start()?;
    enable(&node)?;
    wait(TIMEOUT, || address(&node, "nntp"))?;
    Ok(node)
}

/// Returns whether the server accepts a password.
pub(crate) fn accepts_login(node: &TestNode, user: &str, password: &str) -> Result<bool> {
    let mut client = Client::connect(node)?;
    client.expect(&format!("AUTHINFO USER {user}"), "381")?;
    Ok(client.command(&format!("AUTHINFO PASS {password}"))?.starts_with("281"))
}

struct Client(LineStream);

impl Client {
    fn greet(mut lines: LineStream) -> Result<Self> {
        ensure!(lines.line()?.starts_with("200 "));
        Ok(Self(lines))
    }

    fn connect(node: &TestNode) -> Result<Self> {
        Self::greet(LineStream::tls(address(node, "nntps")?, &node.ca())?)
    }

    fn login(node: &TestNode, user: &str) -> Result<Self> {
        let mut client = Self::connect(node)?;
        client.authenticate(user, PASSWORD, "281")?;
        Ok(client)
    }

    fn authenticate(&mut self, user: &str, password: &str, expected: &str) -> Result<()> {
        self.expect(&format!("AUTHINFO USER {user}"), "381")?;
        self.expect(&format!("AUTHINFO PASS {password}"), expected)
    }

    fn command(&mut self, line: &str) -> Result<String> {
        self.0.send(format!("{line}\r\n").as_bytes())?;
        self.0.line()
    }

    fn expect(&mut self, line: &str, start: &str) -> Result<()> {
        let response = self.command(line)?;
        ensure!(response.starts_with(start), "{line}: expected {start}, got {response}");
        Ok(())
    }

    /// Returns the lines of a multi-line response, still dot-stuffed.
    fn block(&mut self, line: &str, start: &str) -> Result<Vec<String>> {
        self.expect(line, start)?;
        std::iter::repeat_with(|| self.0.line())
            .take_while(|line| !line.as_ref().is_ok_and(|line| line == "."))
            .collect()
    }

    fn post(&mut self, groups: &str, rest: &str) -> Result<String> {
        self.expect("POST", "340")?;
        self.command(&format!("Subject: Lunch\r\nNewsgroups: {groups}\r\n{rest}\r\n."))
    }

    fn assert_refused(&mut self, groups: &str, rest: &str, reason: &str) -> Result<()> {
        let response = self.post(groups, rest)?;
        ensure!(response.starts_with("441") && response.contains(reason), "{reason}: {response}");
        Ok(())
    }
}

#[test]
fn python_nntplib_reads_and_posts() -> Result<()> {
    let node = start()?;
    node.json(["public-folder", "add", "Talk/Small Talk"])?;
    node.json([
        "folder",
        "share",
        "public-folders",
        "Talk/Small Talk",
        "anna",
        "--access",
        "write",
    ])?;
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/nntp_scenario.py");
    let mut python = Command::new("timeout");
    python.args(["120", "python3", "-W", "ignore::DeprecationWarning", script]);
    for service in ["nntps", "nntp"] {
        python.arg(address(&node, service)?.port().to_string());
    }
    let output = python.arg(node.ca()).arg(PASSWORD).output()?;
    ensure!(output.stdout == b"ok\n", "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[test]
fn filed_mail_is_served_as_newsreaders_expect() -> Result<()> {
    let node = start()?;
    let mut client = Client::login(&node, "bob")?;
    client.expect(&format!("GROUP {NEWS}"), "211 0 1 0 ")?;
    client.expect("STAT", "420")?;
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    for message in [
        "Subject: deleted\r\n\r\n",
        "Subject: one\r\n\ttwo\r\n.Dotted: field\r\nMessage-ID: <Filed@a.test>\r\n\r\n.text\r\n",
        "Subject: no id\r\n\r\n",
    ] {
        imap.ok(&format!("APPEND Public/News {{{}+}}\r\n{message}", message.len()))?;
    }
    for command in ["SELECT Public/News", "STORE 1 +FLAGS (\\Deleted)", "EXPUNGE"] {
        imap.ok(command)?;
    }
    assert_eq!(client.block("LIST", "215")?, [format!("{NEWS} 3 2 n")]);
    assert_eq!(client.block(&format!("LISTGROUP {NEWS}"), "211 2 2 3 ")?, ["2", "3"]);
    client.expect("ARTICLE 1", "423")?;
    client.expect("LAST", "422")?;
    client.expect("XOVER 4-", "423")?;
    header_lines_are_dot_stuffed_and_stuffing_is_not_counted(&mut client)?;
    xhdr_responds_with_221_and_hdr_with_225(&mut client)?;
    message_id_needs_no_group_but_the_right_to_read(&node)?;
    names_survive_renames_and_are_never_reused(&node, &mut client)
}

fn header_lines_are_dot_stuffed_and_stuffing_is_not_counted(client: &mut Client) -> Result<()> {
    let article = client.block("ARTICLE", "220 2 <Filed@a.test>")?;
    for line in ["..Dotted: field", "..text", "Path: not-for-mail", &format!("Newsgroups: {NEWS}")]
    {
        assert!(article.iter().any(|found| found == line), "{line}: {article:?}");
    }
    let bytes = article.iter().map(|line| line.len() + 2).sum::<usize>() - 2;
    // slrn sends XOVER without a range.
    let overview = client.block("XOVER", "224")?.concat();
    let fields: Vec<_> = overview.split('\t').collect();
    assert_eq!(fields.len(), client.block("LIST OVERVIEW.FMT", "215")?.len() + 1);
    assert_eq!(fields[..2], ["2", "one two"]);
    assert_eq!(fields[4..], ["<Filed@a.test>", "", &bytes.to_string(), "1", ""]);
    Ok(())
}

fn xhdr_responds_with_221_and_hdr_with_225(client: &mut Client) -> Result<()> {
    assert_eq!(client.block("XHDR Subject 1-", "221")?, ["2 one two", "3 no id"]);
    assert_eq!(client.block("HDR Subject <Filed@a.test>", "225")?, ["0 one two"]);
    assert_eq!(client.block("XPAT Subject 1- *[Nn]o i?", "221")?, ["3 no id"]);
    Ok(())
}

fn message_id_needs_no_group_but_the_right_to_read(node: &TestNode) -> Result<()> {
    let mut client = Client::login(node, "chen")?;
    client.expect("STAT <Filed@a.test>", "223 0 <Filed@a.test>")?;
    client.expect("STAT <filed@a.test>", "430")?;
    client.expect("STAT 2", "412")?;
    client.expect(&format!("GROUP {NEWS}"), "211")?;
    let generated = client.command("NEXT")?.strip_prefix("223 3 ").context("no id")?.to_owned();
    client.expect(&format!("STAT {generated}"), "223 0 ")?;
    run(node, "folder unshare public-folders News @example.test")?;
    client.expect("STAT <Filed@a.test>", "430")?;
    client.expect("ARTICLE 2", "412")?;
    client.expect(&format!("GROUP {NEWS}"), "411")?;
    run(node, "folder share public-folders News @example.test --access read").map(drop)
}

fn names_survive_renames_and_are_never_reused(node: &TestNode, client: &mut Client) -> Result<()> {
    run(node, "folder share public-folders News anna --access own")?;
    run(node, "public-folder add Archive")?;
    run(node, "folder share public-folders Archive anna --access own")?;
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD)?;
    imap.ok("RENAME Public/News Public/Archive/Old")?;
    assert_eq!(client.block("LIST NEWSGROUPS *news", "215")?, [format!("{NEWS}\tArchive/Old")]);
    run(node, "public-folder remove Archive/Old")?;
    run(node, "public-folder add News")?;
    assert_eq!(client.block("LIST ACTIVE *news*", "215")?, [format!("{NEWS}-2 0 1 n")]);
    client.expect("ARTICLE 2", "412")
}

#[test]
fn archive_of_a_mailing_list_is_readable_as_a_newsgroup() -> Result<()> {
    let node = start()?;
    run(&node, "mailing-list add talk non_member_posts=allowed subject_prefix=Talk")?;
    run(&node, "mailing-list archive talk News")?;
    let post = "From: sender@remote.example\r\nSubject: Hello\r\n\r\ntext";
    let reply = Smtp::connect(node.port("smtp"))?.deliver("talk@example.test", post)?;
    ensure!(reply.starts_with("250"), "{reply}");
    let mut bob = Client::login(&node, "bob")?;
    wait(TIMEOUT, || bob.expect(&format!("GROUP {NEWS}"), "211 1 "))?;
    assert_eq!(bob.block("HDR Subject", "225")?, ["1 [Talk] Hello"]);
    Ok(())
}

#[test]
fn posts_undergo_the_checks_of_submissions() -> Result<()> {
    let mut node = start()?;
    run(&node, "public-folder add Board")?;
    run(&node, "setting set smtp.max_message_bytes 65536")?;
    // An exemption for somebody else must not apply to a post, which has no mail recipients.
    run(&node, "setting set attachments.exempt bob@example.test")?;
    super::quarantine::start_scanner(&node)?;
    let mut anna = Client::login(&node, "anna")?;
    let executable = "Content-Type: application/octet-stream; name=setup.exe\r\n\r\nMZ";
    let large = format!("\r\n{}", "0123456789\r\n".repeat(6_000));
    for (groups, rest, reason) in [
        ("example.test.news,example.test.board", "\r\n", "no permission to post"),
        ("example.test.news,nowhere", "\r\n", "no newsgroup nowhere"),
        (NEWS, "From: bob@example.test\r\n\r\n", "bob@example.test"),
        (NEWS, "Control: cancel <a@b>\r\n\r\n", "control messages"),
        (NEWS, "\r\nknown-virus", "Test.Worm"),
        (NEWS, executable, "setup.exe"),
        (NEWS, &large, "too large"),
    ] {
        anna.assert_refused(groups, rest, reason)?;
    }
    anna.expect(&format!("GROUP {NEWS}"), "211 0 ")?;
    let article = "Message-ID: <own@a.test>\r\n\r\ntext";
    assert!(anna.post(NEWS, article)?.starts_with("240"));
    anna.assert_refused(NEWS, article, "already exists")?;
    wait(TIMEOUT, || {
        let events = run(&node, "message anna@example.test")?.to_string();
        ensure!(events.contains("posted over NNTP") && events.contains("Test.Worm"), "{events}");
        Ok(())
    })?;
    run(&node, "user set public-folders quota_bytes=1")?;
    wait(TIMEOUT, || anna.assert_refused(NEWS, "\r\n", "full"))?;

    node.kill()?;
    node.spawn()?;
    node.reload_ports()?;
    let mut imap =
        wait(TIMEOUT, || Imap::login(address(&node, "imaps")?, &node.ca(), "bob", PASSWORD))?;
    assert_eq!(imap.message_ids("Public/News")?[0], "own@a.test");
    wait(TIMEOUT, || Client::login(&node, "bob"))?.expect("STAT <own@a.test>", "223")
}

#[test]
fn logins_follow_the_policies_of_the_other_protocols() -> Result<()> {
    let node = start()?;
    let plain = || Client::greet(LineStream::plain(address(&node, "nntp")?)?);
    let mut client = plain()?;
    for (command, code) in [("AUTHINFO USER anna", "483"), ("LIST", "480"), ("POST", "480")] {
        client.expect(command, code)?;
    }
    client.0.send(b"STARTTLS\r\nDATE\r\n")?;
    assert!(client.0.line()?.starts_with("382") && client.0.is_closed());
    let mut client = plain()?;
    client.expect(&"x".repeat(2_000), "400")?;
    anonymous_clients_read_only_opened_groups(&node, &mut plain()?)?;

    let app_password = |service| -> Result<String> {
        let created =
            run(&node, &format!("auth app-password add anna {service} --service {service}"))?;
        Ok(created["password"].as_str().context("no password")?.to_owned())
    };
    let mut anna = Client::connect(&node)?;
    anna.expect("AUTHINFO PASS early", "482")?;
    anna.authenticate("anna", &app_password("imap")?, "481")?;
    anna.authenticate("anna", &app_password("nntp")?, "281")?;
    let connection = &run(&node, "connection list anna")?["items"][0];
    assert_eq!((&connection["protocol"], &connection["tls"]), (&"NNTP".into(), &true.into()));
    run(&node, "user disable anna")?;
    assert!(anna.0.line()?.starts_with("400") && anna.0.is_closed());

    run(&node, "setting set auth.lockout.account_failures 3")?;
    let mut chen = Client::connect(&node)?;
    for password in ["wrong-1", "wrong-2", "wrong-3", PASSWORD] {
        chen.authenticate("chen", password, "4")?;
    }
    let mut bob = Client::login(&node, "bob")?;
    run(&node, &format!("newsgroup allow-anonymous {NEWS}"))?;
    run(&node, "auth access add office --service nntp --network 192.0.2.0/24")?;
    assert!(bob.0.line()?.starts_with("400"));
    Client::connect(&node)?.authenticate("bob", PASSWORD, "481")?;
    plain()?.expect("LIST", "480")
}

fn anonymous_clients_read_only_opened_groups(node: &TestNode, client: &mut Client) -> Result<()> {
    run(node, "public-folder add Board")?;
    run(node, &format!("newsgroup allow-anonymous {NEWS}"))?;
    assert_eq!(client.block("LIST", "215")?, [format!("{NEWS} 0 1 n")]);
    client.expect("GROUP example.test.board", "480")?;
    client.expect("GROUP nowhere", "480")?;
    client.expect(&format!("GROUP {NEWS}"), "211")?;
    client.expect("POST", "480")?;
    client.expect("STAT 1", "423")?;
    run(node, &format!("newsgroup deny-anonymous {NEWS}"))?;
    client.expect("STAT 1", "480")
}

#[test]
fn switch_opens_and_closes_the_ports_of_all_nodes() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let (first, second) = (cluster.node(1), cluster.node(2));
    assert!(address(first, "nntps").is_err() && address(second, "nntp").is_err());
    enable(first)?;
    let mut anna = wait(TIMEOUT, || Client::login(second, "anna"))?;
    assert!(anna.post(NEWS, "Message-ID: <own@a.test>\r\n\r\n")?.starts_with("240"));
    Client::login(first, "bob")?.expect("STAT <own@a.test>", "223")?;
    let port = address(second, "nntps")?;
    run(first, "setting set nntp.enabled false")?;
    assert!(anna.0.line()?.starts_with("400"));
    drop(anna);
    wait(TIMEOUT, || address(second, "nntps").err().map(drop).context("still listening"))?;
    assert!(LineStream::plain(port).is_err());
    Ok(())
}

#[test]
fn busy_nntp_port_is_reported_but_does_not_affect_readiness() -> Result<()> {
    let occupant = TcpListener::bind("127.0.0.1:0")?;
    let node_toml = Some(format!("[listen]\nnntp = ['{}']\n", occupant.local_addr()?));
    let node = TestNode::with(NodeOptions { node_toml, ..NodeOptions::default() })?;
    assert!(!node.log().contains("nntp is not listening"));
    enable(&node)?;
    node.wait_for_log(&["nntp is not listening"])?;
    assert!(node.get("/readyz")?.starts_with("ready"));
    drop(occupant);
    wait(TIMEOUT, || Client::greet(LineStream::plain(address(&node, "nntp")?)?).map(drop))
}
