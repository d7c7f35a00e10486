//! Runs the commands that add or set something twice, as a tool for configuration management does.

use std::{
    fs::{self, File},
    net::TcpListener,
    process::Command,
};

use anyhow::{Context, Result, bail, ensure};
use posthouse_tests::{
    clients::output_to_string,
    fake_ldap::FakeLdap,
    node::{PASSWORD, TestNode, server_binary},
    sasl::TestCa,
};
use serde_json::{Value, json};

use super::compatibility::mock_servers::serve_file;

const ALL_COMMANDS: &str = include_str!("../../../golden/cli.txt");

/// A command, the words that make it another object of the same name, and the command that lists its
/// objects. `OLD>NEW` replaces a word, and a last word with a slash points into the list's JSON.
type Addition = (&'static str, Option<&'static str>, &'static str);

#[rustfmt::skip]
const ADDITIONS: &[Addition] = &[
    ("domain add second.test", None, "domain list"),
    ("domain add-alias second.test third.test", Some("second.test>example.test"), "domain list /1/aliases"),
    ("user add dora --generate-password", Some("--rights full"), "user list"),
    ("group add sales anna --address sales", Some("bob"), "group list"),
    ("alias add orders anna", Some("bob"), "alias list"),
    ("contact add printers service@printers.test", Some("--display-name Other"), "contact list"),
    ("resource add attic anna --capacity 8", Some("8>9"), "resource list"),
    ("shared-mailbox add desk anna", Some("bob"), "shared-mailbox list"),
    ("delegate add anna bob", None, "delegate list anna"),
    ("public-folder add News", None, "public-folder list"),
    ("public-folder add Trips --kind calendar", None, "public-folder list"),
    ("internet-calendar add Tides http://FEED/a.ics", Some("http://FEED/a.ics>http://FEED/b.ics"), "internet-calendar list"),
    ("mailing-list add news description=News", Some("description=News>description=Other"), "mailing-list list"),
    ("template put template.json", None, "template list"),
    ("source add source.toml", Some("source.toml>other-source.toml"), "source list"),
    ("source add-scim cloud", Some("--domain second.test"), "source list"),
    ("token add ansible --owner admin --role full", Some("full>read_only"), "token list"),
    ("auth access add office --service pop3", Some("--network 10.0.0.0/8"), "auth access list"),
    ("auth app-password add anna phone --service imap", Some("imap>smtp"), "auth app-password list anna"),
    ("auth certificate add anna anna.pem", Some("anna>bob"), "auth certificate list anna"),
    ("alert channel add ops --kind mail --to anna@example.test", Some("--to bob@example.test"), "alert channel list"),
    ("archive hold bob@example.test --reason Case", None, "archive holds"),
    ("backup plan add nightly --to BACKUPS --passphrase-file secret --paused true", Some("--rehearsal-days 3"), "backup plan list"),
    ("collection add SERVER anna --deliver-to anna@example.test --enabled false --password-stdin", Some("--description Other"), "collection list"),
    ("etrn add SERVER --domain example.test --every 30", Some("30>60"), "etrn list"),
    ("mail-flow add Videos --if attachment-type+matches+video/* --action remove", Some("remove>reject"), "mail-flow list /rules"),
    ("migration add old --imap SERVER", Some("--tls starttls"), "migration list"),
];

/// They run after [`ADDITIONS`], whose objects they change.
const CHANGES: &[&str] = &[
    "alert channel set ops --min-severity critical",
    "alias set orders targets=bob",
    "appearance set --name Example",
    "auth access set office disabled=true",
    "auth two-factor require --group sales",
    "backup plan set nightly --rehearsal-days 5",
    "collection set anna --description Old",
    "contact set printers display_name=Printers",
    "delegate remove anna bob",
    "disclaimer set example.test --text Regards",
    "domain set second.test description=Second",
    "folder share anna INBOX bob",
    "folder unshare anna INBOX bob",
    "group set sales description=Sales",
    "mailing-list set news description=Letters",
    "migration set old at_once=3",
    "network set lan 10.0.0.0/8",
    "relay set SERVER --user company --password-stdin",
    "journaling set journal@archive.test",
    "resource bookers attic bob",
    "resource managers attic bob",
    "resource set attic capacity=12",
    "retention set --trash 30 --yes",
    "rules set chen rules.json",
    "schedule set office Mon-Fri+08:00-18:00",
    "script set script.sieve",
    "sender set block spam@remote.test",
    "service disable pop3",
    "service set pop3 --address 127.0.0.2",
    "setting set smtp.max_recipients 150",
    "source set office removal_threshold_percent=5",
    "source set office domain=example.test",
    "tls-policy set bank.test",
    "user set anna bob description=Night",
    "user forward anna bob --copy",
    "user must-change bob chen",
    "user disable bob chen",
    "user enable bob chen",
    "http-proxy set SERVER",
];

/// The commands that the tables lack, each with the reason.
const UNREPEATED: &[(&str, &str)] = &[
    ("alert silence add", "its time counts from now"),
    ("auth oidc set", "it needs an identity provider"),
    ("certificate set", "the commands would no longer trust the node"),
    ("cluster set-branch", "it needs several sites"),
    ("cluster set-site", "it needs several sites"),
    ("directory set-names", "it needs a joined domain"),
    ("floating-address set", "it needs a network interface of its own"),
    ("store set-replicas", "it needs several nodes"),
    ("store set-site", "it needs several sites"),
];

/// A node with the files and the servers that the tables name.
struct Fixture {
    node: TestNode,
    /// The placeholders of the tables, with their values.
    values: [(&'static str, String); 3],
    /// The mail server and proxy that the node is told about. It never responds.
    _server: TcpListener,
}

impl Fixture {
    fn start(source: &str) -> Result<Self> {
        let (node, server) = (TestNode::start()?, TcpListener::bind("127.0.0.1:0")?);
        let folder = node.scratch();
        let source = format!("{source}domain = 'second.test'\n");
        let template = json!({ "name": "staff", "domain": "example.test", "groups": ["team"] });
        node.json(["rules", "out-of-office", "admin", "Away"])?;
        for (name, text) in [
            ("anna.pem", TestCa::new()?.issue("anna@example.test")?.chain),
            ("feed.ics", "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nEND:VCALENDAR\r\n".to_owned()),
            ("misspelt-source.toml", format!("{source}user_fliter = '(uid=a*)'\n")),
            ("other-source.toml", format!("{source}user_filter = '(uid=a*)'\n")),
            ("rules.json", String::from_utf8(node.command(["rules", "show", "admin"])?.stdout)?),
            ("script.sieve", "keep;\n".to_owned()),
            ("secret", format!("{PASSWORD}\n")),
            ("source.toml", source),
            ("template.json", template.to_string()),
        ] {
            fs::write(folder.join(name), text)?;
        }
        fs::create_dir(folder.join("backups"))?;
        node.json(["setting", "set", "calendar.internet_calendar_networks", "127.0.0.1"])?;
        let values = [
            ("BACKUPS", folder.join("backups").display().to_string()),
            ("FEED", format!("127.0.0.1:{}", serve_file(folder.join("feed.ics"))?)),
            ("SERVER", server.local_addr()?.to_string()),
        ];
        Ok(Self { node, values, _server: server })
    }

    /// Runs a command with `--json`. `+` is a space within a word. The outer error is a failure of the
    /// test, and the inner one is the text of a refusal.
    fn run(&self, line: &str) -> Result<Result<Value, String>> {
        let word = |word: &str| {
            let values = self.values.iter();
            values.fold(word.replace('+', " "), |word, (name, value)| word.replace(name, value))
        };
        let mut command = Command::new(server_binary());
        command.args(line.split(' ').map(word)).args(["--json", "--data"]).arg(self.node.data());
        let secret = File::open(self.node.scratch().join("secret"))?;
        let output = command.current_dir(self.node.scratch()).stdin(secret).output()?;
        match output.status.code() {
            Some(0) => Ok(Ok(serde_json::from_slice(&output.stdout)?)),
            Some(1) => Ok(Err(output_to_string(&output))),
            _ => bail!("{line}: {}", output_to_string(&output)),
        }
    }

    fn json(&self, line: &str) -> Result<Value> {
        self.run(line)?.map_err(anyhow::Error::msg)
    }

    fn count(&self, list: &str) -> Result<usize> {
        let (line, pointer) = list.split_once(" /").unwrap_or((list, "items"));
        let list = self.json(line)?;
        let items = list.pointer(&format!("/{pointer}")).unwrap_or(&list).as_array();
        Ok(items.with_context(|| format!("no list: {list}"))?.len())
    }

    fn expect_changed(&self, line: &str, expected: bool) -> Result<()> {
        let result = self.json(line)?;
        let parts = result.as_array().cloned().unwrap_or_else(|| vec![result.clone()]);
        let is_right = !parts.is_empty() && parts.iter().all(|part| part["changed"] == expected);
        ensure!(is_right, "expected changed = {expected}: {result}");
        // A secret that was generated for the repetition would not work.
        let has_secret = ["password", "token"].iter().any(|secret| result[*secret].is_string());
        ensure!(expected || !has_secret, "the repetition has a secret: {result}");
        Ok(())
    }

    fn add_twice(&self, &(line, difference, list): &Addition) -> Result<()> {
        let before = self.count(list)?;
        self.expect_changed(line, true)?;
        let after = self.count(list)?;
        ensure!(after > before, "`{list}` lacks the object");
        self.expect_changed(line, false)?;
        if let Some(difference) = difference {
            let other = match difference.split_once('>') {
                Some((old, new)) => line.replacen(&format!(" {old}"), &format!(" {new}"), 1),
                None => format!("{line} {difference}"),
            };
            ensure!(self.run(&other)?.is_err(), "`{other}` was accepted");
            self.expect_changed(line, false)?;
        }
        ensure!(self.count(list)? == after, "`{list}` has a duplicate");
        Ok(())
    }
}

#[test]
fn every_add_and_set_command_is_repeated_or_has_a_reason_not_to_be() {
    let lines = ADDITIONS.iter().map(|(line, ..)| *line).chain(CHANGES.iter().copied());
    let known = Vec::from_iter(lines.chain(UNREPEATED.iter().map(|(command, _)| *command)));
    let commands = ALL_COMMANDS.lines().filter(|line| !line.contains(':'));
    let mut missing = Vec::from_iter(commands.filter_map(|line| line.strip_prefix("posthouse ")));
    missing.retain(|command| {
        let verb = command.rsplit(' ').next().and_then(|word| word.split('-').next());
        matches!(verb, Some("add" | "set"))
    });
    assert!(missing.contains(&"user add"), "the list of commands has another format");
    missing.retain(|command| {
        !known.iter().any(|line| format!("{line} ").starts_with(&format!("{command} ")))
    });
    assert!(missing.is_empty(), "add these to a table: {missing:?}");
}

#[test]
fn second_run_of_a_command_changes_nothing_and_says_so() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let ldap = runtime.block_on(FakeLdap::start(Vec::new()))?;
    let fixture = Fixture::start(&ldap.source("office"))?;

    let mut failures = Vec::new();
    let mut check = |line: &str, result: Result<()>| {
        failures.extend(result.err().map(|error| format!("{line}: {error:#}")));
    };
    for addition in ADDITIONS {
        check(addition.0, fixture.add_twice(addition));
    }
    for line in CHANGES {
        check(line, [true, false].into_iter().try_for_each(|is| fixture.expect_changed(line, is)));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    // Without names, these commands only read.
    for (line, field) in [("managers", "manager_names"), ("bookers", "booker_names")] {
        let room = fixture.json(&format!("resource {line} attic"))?;
        assert!(room[field].to_string().contains("bob") && room["changed"].is_u64(), "{room}");
    }
    assert_eq!(fixture.json("resource managers attic --none")?["managers"], json!([]));
    assert_eq!(fixture.json("resource bookers attic --everyone")?["open_to_all"], true);
    assert_eq!(fixture.json("user forward chen")?, Value::Null);

    for (line, reason) in [
        ("source add misspelt-source.toml", "user_fliter"),
        ("source add misspelt-source.toml --dry-run", "user_fliter"),
        ("delegate remove anna nobody", "nobody"),
        ("user disable bob nobody", "nobody"),
        ("user remove bob nobody", "nobody"),
        ("user password bob chen --password-stdin", "--generate-password"),
    ] {
        let refusal = fixture.run(line)?.err().with_context(|| format!("{line} was accepted"))?;
        assert!(refusal.contains(reason), "{line}: {refusal}");
    }
    assert_eq!(fixture.json("user show anna bob")?[1]["enabled"], true);

    let results = fixture.json("user password bob chen bob@example.test --generate-password")?;
    let [bob, chen] = results.as_array().context("no list")?.as_slice() else { bail!("{results}") };
    assert!(bob["result"]["password"].is_string() && bob["result"] != chen["result"], "{results}");
    Ok(())
}
