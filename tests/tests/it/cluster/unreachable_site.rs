//! Tests what administrators and the users of shared folders see while the WAN link is cut.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    activesync::Phone,
    cluster::{ClusterOptions, TIMEOUT, TestCluster, wait},
    dav::DavClient,
    link_proxy::LinkConditions,
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream},
};
use serde_json::{Value, json};

const BRANCH: usize = 3;
/// A request that waits for a leader takes 10 seconds.
const NO_WAIT: Duration = Duration::from_secs(9);

/// A user of one site, with whom a user of the other site shares folders.
struct Side {
    node: usize,
    viewer: &'static str,
    owner: &'static str,
    other_site: &'static str,
}

const SIDES: [Side; 2] = [
    Side { node: 1, viewer: "anna", owner: "chen", other_site: "hamburg" },
    Side { node: BRANCH, viewer: "chen", owner: "anna", other_site: "berlin" },
];

fn run(node: &TestNode, command: &str) -> Result<Value> {
    wait(TIMEOUT, || node.json(command.split(' ')))
}

/// Starts two nodes in Berlin, and one in Hamburg whose store works by itself and has Chen's mailbox.
fn start() -> Result<TestCluster> {
    let sites = ["berlin", "berlin", "hamburg"].map(str::to_owned).to_vec();
    let cluster = TestCluster::with(ClusterOptions { sites, ..ClusterOptions::default() })?;
    run(cluster.node(1), "cluster set-branch hamburg independent --yes")?;
    cluster.move_mailbox("chen", 3)?;
    wait(TIMEOUT, || {
        let store = cluster.status(BRANCH)?["stores"][2].take();
        let replicas = store["replicas"].as_array().context("no replicas")?;
        let voters = replicas.iter().filter(|replica| replica["voter"] == true).count();
        ensure!(store["leader"] == BRANCH && (replicas.len(), voters) == (2, 1), "{store}");
        Ok(())
    })?;
    cluster.wait_until_healthy()?;
    Ok(cluster)
}

/// Waits until a node reports exactly these critical problems.
fn wait_for_problems(node: &TestNode, expected: &[&str]) -> Result<()> {
    wait(TIMEOUT, || {
        // The command fails if there is a critical problem.
        let status: Value = serde_json::from_slice(&node.command(["status", "--json"])?.stdout)?;
        let problems = status["problems"].as_array().context("no problems")?;
        let critical =
            problems.iter().filter(|one| one["grave"] == true && one["kind"] != "disk_low");
        let key = |one: &Value| format!("{}/{}", one["kind"], one["subject"]).replace('"', "");
        ensure!(critical.map(key).collect::<Vec<_>>() == expected, "{problems:#?}");
        ensure!(!status["problems"].to_string().contains("cluster recover"), "{problems:#?}");
        Ok(())
    })
}

fn wait_for_cut(cluster: &TestCluster) -> Result<()> {
    SIDES.iter().try_for_each(|side| {
        let expected = format!("site_unreachable/{}", side.other_site);
        wait_for_problems(cluster.node(side.node), &[&expected])
    })
}

#[test]
fn unreachable_site_is_one_finding_on_either_side() -> Result<()> {
    let cluster = start()?;
    cluster.partition(&[BRANCH]);
    wait_for_cut(&cluster)?;
    for Side { node, other_site, .. } in SIDES {
        let text = String::from_utf8(cluster.node(node).command(["cluster", "status"])?.stdout)?;
        let finding = format!("! site {other_site} is unreachable, but may still be working\n");
        ensure!(text.contains(&finding), "{text}");
        for claim in ["unavailable", "NO QUORUM", "! node", "! this node", "! store"] {
            ensure!(!text.contains(claim), "{text}");
        }
    }
    for command in [["user", "disable", "bob"], ["auth", "sign-out", "chen"]] {
        let text = String::from_utf8(cluster.node(1).command(command)?.stdout)?;
        ensure!(text.contains("does not apply in site hamburg"), "{command:?}: {text}");
    }
    cluster.heal()?;
    SIDES.iter().try_for_each(|side| wait_for_problems(cluster.node(side.node), &[]))
}

/// Sends a request for a side's shared folders, and returns the response.
type Probe = fn(&TestNode, &Side) -> Result<String>;

fn imap(node: &TestNode, user: &str, command: &str) -> Result<String> {
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD)?;
    Ok(imap.command(command)?.join("\n"))
}

fn list(node: &TestNode, side: &Side) -> Result<String> {
    imap(node, side.viewer, "LIST \"\" * RETURN (STATUS (MESSAGES))")
}

/// Sends a request for a path in which `ID` stands for the user's id.
fn http(node: &TestNode, user: &str, (method, path): (&str, &str), body: &str) -> Result<String> {
    let client = DavClient::new(node, Vec::new(), user)?;
    let media_type = if body.starts_with('{') { "application/json" } else { "text/xml" };
    let headers = ["Depth: 1", &format!("Content-Type: {media_type}")];
    let response = client.send(method, &path.replace("ID", &client.id), &headers, body)?;
    Ok(format!("HTTP {} {}", response.status, response.text))
}

fn calendars(node: &TestNode, side: &Side) -> Result<String> {
    http(node, side.viewer, ("PROPFIND", "/dav/cal/ID/"), "")
}

fn address_books(node: &TestNode, side: &Side) -> Result<String> {
    http(node, side.viewer, ("PROPFIND", "/dav/card/ID/"), "")
}

fn sync_calendar(node: &TestNode, side: &Side) -> Result<String> {
    let listing = calendars(node, side)?;
    let id = listing.split("/shared-").nth(1).and_then(|rest| rest.split('/').next());
    let path = format!("/dav/cal/ID/shared-{}/", id.context("no shared calendar")?);
    let report = "<sync-collection xmlns='DAV:'><sync-token/><sync-level>1</sync-level>\
        <prop><getetag/></prop></sync-collection>";
    http(node, side.viewer, ("REPORT", &path), report)
}

fn jmap(node: &TestNode, side: &Side, method: &str) -> Result<String> {
    let client = DavClient::new(node, Vec::new(), side.viewer)?;
    let session: Value = serde_json::from_str(&client.send("GET", "/jmap/session", &[], "")?.text)?;
    let mut accounts = session["accounts"].as_object().context("no accounts")?.iter();
    let is_owner =
        |account: &Value| account["name"].to_string().to_lowercase().contains(side.owner);
    let (id, _) = accounts.find(|(_, account)| is_owner(account)).context("no shared account")?;
    let using: Vec<_> = session["capabilities"].as_object().context("none")?.keys().collect();
    let request = json!({ "using": using, "methodCalls": [[method, { "accountId": id }, "0"]] });
    http(node, side.viewer, ("POST", "/jmap/api"), &request.to_string())
}

fn ews(node: &TestNode, side: &Side, folder: &str) -> Result<String> {
    let request = format!(
        "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
         xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
         xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'><s:Body><GetFolder>\
         <FolderShape><t:BaseShape>IdOnly</t:BaseShape></FolderShape><FolderIds>\
         <t:DistinguishedFolderId Id='{folder}'><t:Mailbox><t:EmailAddress>{}@example.test\
         </t:EmailAddress></t:Mailbox></t:DistinguishedFolderId></FolderIds></GetFolder></s:Body>\
         </s:Envelope>",
        side.owner
    );
    http(node, side.viewer, ("POST", "/EWS/Exchange.asmx"), &request)
}

fn newsgroups(node: &TestNode, side: &Side) -> Result<String> {
    let address = wait(TIMEOUT, || super::nntp::address(node, "nntps"))?;
    let mut lines = LineStream::tls(address, &node.ca())?;
    let mut response = lines.line()?;
    let login = [format!("AUTHINFO USER {}", side.viewer), format!("AUTHINFO PASS {PASSWORD}")];
    for command in login.iter().map(String::as_str).chain(["LIST"]) {
        lines.send(format!("{command}\r\n").as_bytes())?;
        response = lines.line()?;
    }
    Ok(response)
}

/// Each request, with the texts that its response must contain during the cut.
const PROBES: [(Probe, &[&str]); 11] = [
    (list, &["/Projects", " OK "]),
    (|node, side| imap(node, side.viewer, "LSUB \"\" *"), &["/Projects", " OK "]),
    (
        |node, side| imap(node, side.viewer, &format!("SELECT Shared/{}/Projects", side.owner)),
        &["NO [UNAVAILABLE]"],
    ),
    (calendars, &["HTTP 207", "/shared-"]),
    (address_books, &["HTTP 207", "/shared-"]),
    (sync_calendar, &["HTTP 503"]),
    (|node, side| jmap(node, side, "Mailbox/get"), &["serverUnavailable"]),
    (|node, side| jmap(node, side, "Calendar/get"), &["serverUnavailable"]),
    (|node, side| jmap(node, side, "AddressBook/get"), &["serverUnavailable"]),
    (|node, side| ews(node, side, "inbox"), &["ErrorServerBusy"]),
    (|node, side| ews(node, side, "calendar"), &["ErrorServerBusy"]),
];

fn expect(node: &TestNode, side: &Side, probe: Probe, parts: &[&str]) -> Result<()> {
    let started = Instant::now();
    let response = probe(node, side)?;
    let elapsed = started.elapsed();
    let is_expected = elapsed < NO_WAIT && parts.iter().all(|part| response.contains(part));
    ensure!(
        is_expected,
        "{} expected {parts:?}, and got after {elapsed:?}: {response}",
        side.viewer
    );
    Ok(())
}

fn wait_until_cached(node: &TestNode, name: &str) -> Result<()> {
    wait(TIMEOUT, || {
        let files = fs::read_dir(node.data().join("folder-cache"))?.flatten();
        let mut contents = files.filter_map(|file| fs::read(file.path()).ok());
        let has_name = contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(name));
        ensure!(has_name, "{name} is not cached");
        Ok(())
    })
}

/// Shares folders in both directions, without any request of the viewers.
fn share_folders(cluster: &TestCluster) -> Result<()> {
    let node = cluster.node(1);
    let share = |Side { owner, viewer, .. }: &Side, folder: &str| {
        run(node, &format!("folder share {owner} {folder} {viewer} --access read")).map(drop)
    };
    run(node, "public-folder add News")?;
    run(node, "setting set nntp.enabled true")?;
    for side in &SIDES {
        imap(node, side.owner, &format!("CREATE First-of-{}", side.owner))?;
        http(node, side.owner, ("PROPFIND", "/dav/cal/ID/"), "")?;
        ["INBOX", "Calendar", "Contacts"].iter().try_for_each(|folder| share(side, folder))?;
    }
    // The next folders are created when the cache already has the mailbox.
    for side in &SIDES {
        wait_until_cached(cluster.node(side.node), &format!("First-of-{}", side.owner))?;
    }
    for side in &SIDES {
        imap(node, side.owner, &format!("CREATE Projects/Of-{}", side.owner))?;
        share(side, "Projects")?;
    }
    SIDES.iter().try_for_each(|side| {
        wait_until_cached(cluster.node(side.node), &format!("Projects/Of-{}", side.owner))
    })
}

#[test]
fn unreachable_shared_folder_is_never_presented_as_deleted() -> Result<()> {
    let mut cluster = start()?;
    share_folders(&cluster)?;
    let mut phone = Phone::set_up(cluster.node(1), "anna", "phone")?;
    phone.id_by_name("Projects")?;

    cluster.partition(&[BRANCH]);
    cluster.kill(BRANCH)?;
    cluster.restart(BRANCH)?;
    wait_for_cut(&cluster)?;
    for side in &SIDES {
        let node = cluster.node(side.node);
        PROBES.iter().try_for_each(|(probe, parts)| expect(node, side, *probe, parts))?;
        let listing = list(node, side)?;
        let is_status = |line: &&str| line.starts_with("* STATUS");
        let mut statuses = listing.lines().filter(is_status);
        ensure!(statuses.all(|line| !line.contains("Shared/")), "outdated counters: {listing}");
        ensure!(!listing.contains("/First-of-"), "a folder is not shared: {listing}");
    }
    ensure!(phone.folder_sync()? == 0, "the phone's folders have changed");

    // Without the cache, a listing fails if it would be incomplete.
    let (branch, side) = (cluster.node(BRANCH), &SIDES[1]);
    fs::remove_dir_all(branch.data().join("folder-cache"))?;
    expect(branch, side, list, &["INBOX", "NO [UNAVAILABLE]"])?;
    expect(branch, side, |node, side| imap(node, side.viewer, "LIST \"\" INBOX"), &[" OK "])?;
    expect(branch, side, calendars, &["HTTP 503"])?;
    expect(branch, side, newsgroups, &["403 "])
}

#[test]
fn mail_in_flight_when_the_link_fails_is_archived_once() -> Result<()> {
    let cluster = start()?;
    let archived = || run(cluster.node(1), "archive search --by anna");
    run(cluster.node(1), "archive on")?;
    run(cluster.node(1), "archive grant anna")?;
    archived()?;
    ensure!(cluster.deliver(1, "chen", "before")?.starts_with("250"));
    cluster.wait_for_inbox(BRANCH, "chen", &["before"])?;

    // The branch still receives requests, but its responses are lost.
    (1..BRANCH).for_each(|node| cluster.proxy.set(BRANCH, node, LinkConditions::BLACKHOLE));
    let reply = cluster.deliver(1, "chen", "in-flight")?;
    ensure!(reply.starts_with("250"), "{reply}");
    cluster.heal()?;
    cluster.wait_until_delivered()?;
    cluster.wait_for_inbox(BRANCH, "chen", &["before", "in-flight"])?;
    let found = archived()?;
    ensure!(found["items"].as_array().map(Vec::len) == Some(2), "{found:#}");
    Ok(())
}
