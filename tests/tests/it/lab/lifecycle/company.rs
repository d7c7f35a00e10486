//! A company with local users adopts Active Directory, absorbs a second forest and lets people go.
//! No command names a user, and mail arrives all the time.

use std::{
    ops::Range,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    cluster::wait,
    lab::AdminOp,
    lifecycle::{Credentials, Inbox, Installation, script::Forest},
    load::message,
    node::{PASSWORD, TestNode},
    wire::Smtp,
};
use serde_json::{Value, json};

use super::{Samba, TIMEOUT, sign_in, with_samba};

/// People are known by their numbers. The first one manages the leavers.
const STAFF: Range<usize> = 0..150;
const ACQUIRED: Range<usize> = 150..180;
const LEAVERS: Range<usize> = 100..120;
const UNIT: &str = "Company";
const MAIL_INTERVAL: Duration = Duration::from_millis(100);
const MARKER: &str = "company-";

fn login(person: usize) -> String {
    format!("person{person:03}")
}

/// Returns the address that a person has before the changes.
fn address(person: usize) -> String {
    let domain = if STAFF.contains(&person) { "example.test" } else { "partner.test" };
    format!("{}@{domain}", login(person))
}

fn credentials(person: usize) -> Credentials {
    let login = format!("{}\\{}", Forest::Main.netbios(), login(person));
    Credentials { login, password: format!("Directory-{person}-Pass") }
}

/// The outside world, which remembers the messages that the node has accepted.
struct Correspondent<'a> {
    node: &'a TestNode,
    /// The number of people whom the node knows.
    known: AtomicUsize,
    sent: AtomicUsize,
    accepted: Mutex<Vec<(usize, String)>>,
}

impl Correspondent<'_> {
    fn send(&self, person: usize, to: &str) -> Result<()> {
        let id = format!("{MARKER}{:05}-{to}", self.sent.fetch_add(1, Ordering::Relaxed));
        let reply = Smtp::connect(self.node.port("smtp"))?.deliver(to, &message(&id))?;
        ensure!(reply.starts_with("250"), "{to}: {reply}");
        self.accepted.lock().unwrap().push((person, id));
        Ok(())
    }

    /// Writes to new people once, and from then on in turn with the others.
    fn meet(&self, people: Range<usize>) -> Result<()> {
        people.clone().try_for_each(|person| self.send(person, &address(person)))?;
        self.known.store(people.end, Ordering::Relaxed);
        Ok(())
    }

    /// Keeps writing while `work` runs.
    fn write_during(&self, work: impl FnOnce() -> Result<()>) -> Result<()> {
        let (running, ended) = mpsc::channel::<()>();
        thread::scope(|scope| {
            let writer = scope.spawn(move || {
                while ended.recv_timeout(MAIL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    // A prime stride reaches all parts of the company within a few messages.
                    let turn = self.sent.load(Ordering::Relaxed) * 37;
                    let person = turn % self.known.load(Ordering::Relaxed);
                    self.send(person, &address(person))?;
                }
                anyhow::Ok(())
            });
            let outcome = work();
            drop(running);
            outcome.and(writer.join().unwrap())
        })
    }

    fn accepted_for(&self, person: usize) -> Vec<String> {
        let accepted = self.accepted.lock().unwrap();
        let own = accepted.iter().filter(|(to, _)| *to == person);
        let mut ids: Vec<_> = own.map(|(_, id)| id.clone()).collect();
        ids.sort_unstable();
        ids
    }
}

fn cli(samba: &Samba, line: &str) -> Result<Value> {
    samba.node.json(line.split(' '))
}

fn cli_with_file(samba: &Samba, line: &str, name: &str, text: &str) -> Result<Value> {
    let file = samba.node.scratch().join(name);
    std::fs::write(&file, text)?;
    cli(samba, &format!("{line} {}", file.display()))
}

fn count(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}

/// Creates the entries of these people in one transaction. `extra` gives further attributes.
fn add_entries(
    samba: &Samba,
    forest: Forest,
    people: Range<usize>,
    extra: impl Fn(usize) -> Value,
) -> Result<()> {
    let add = |person: usize| {
        let (name, mut attributes) = (login(person), extra(person));
        attributes["givenName"] = "Kim".into();
        attributes["sn"] = format!("Number{person}").into();
        attributes["mail"] = address(person).into();
        let password = match forest {
            Forest::Main => credentials(person).password,
            Forest::Partner => PASSWORD.to_owned(),
        };
        [
            AdminOp::AddUser { name: name.clone(), password: Some(password), attributes },
            AdminOp::Move { name, ou: format!("OU={UNIT}") },
        ]
    };
    samba.edit(forest, &Vec::from_iter(people.flat_map(add)))
}

/// Adds and synchronises a connection, which is named after the forest's DNS domain.
fn connect(samba: &Samba, forest: Forest, base_dn: &str, domain: Option<&Value>) -> Result<()> {
    let mut fields = samba.connection(forest);
    fields["base"] = format!("OU={UNIT},{base_dn}").into();
    if let Some(domain) = domain {
        fields["domain"] = domain["id"].clone();
    }
    // These JSON values are also TOML values.
    let lines = fields.as_object().into_iter().flatten();
    let lines: Vec<_> = lines.map(|(name, value)| format!("{name} = {value}\n")).collect();
    cli_with_file(samba, "source add", "source.toml", &lines.concat())?;
    synchronise(samba, forest)
}

fn synchronise(samba: &Samba, forest: Forest) -> Result<()> {
    cli(samba, &format!("source sync {}", forest.dns_domain())).map(drop)
}

fn import_staff(samba: &Samba) -> Result<()> {
    let rows = STAFF.map(|person| format!("{};Kim;Number{person};{PASSWORD}\n", login(person)));
    let table = format!("Name;GivenName;Surname;Password\n{}", Vec::from_iter(rows).concat());
    cli_with_file(samba, "user import", "staff.csv", &table).map(drop)
}

fn adopt(samba: &Samba) -> Result<()> {
    let base_dn = &samba.lab.base_dn;
    let manager = format!("CN={},OU={UNIT},{base_dn}", login(STAFF.start));
    add_entries(samba, Forest::Main, STAFF, |person| match LEAVERS.contains(&person) {
        true => json!({"manager": manager}),
        false => json!({}),
    })?;
    connect(samba, Forest::Main, base_dn, None)?;
    let linked = cli(samba, "user link --all --yes")?;
    ensure!(count(&linked) == STAFF.len(), "{linked}");
    Ok(())
}

fn acquire(samba: &Samba, outside: &Correspondent<'_>) -> Result<()> {
    add_entries(samba, Forest::Partner, ACQUIRED, |_| json!({}))?;
    let domain = cli(samba, "domain add partner.test")?;
    connect(samba, Forest::Partner, &samba.lab.partner.base_dn, Some(&domain))?;
    outside.meet(ACQUIRED)?;

    let sids = samba.sids(Forest::Partner)?;
    let history =
        |person| json!({"sIDHistory": {"base64": STANDARD.encode(&sids[&login(person)])}});
    add_entries(samba, Forest::Main, ACQUIRED, history)?;
    synchronise(samba, Forest::Main)?;
    // Until the acquisition, this mail goes to a second mailbox.
    for person in ACQUIRED {
        outside.send(person, &format!("{}@example.test", login(person)))?;
    }
    let (from, into) = (Forest::Partner.dns_domain(), Forest::Main.dns_domain());
    let linked = cli(samba, &format!("directory acquire --from {from} --into {into} --yes"))?;
    ensure!(count(&linked) == ACQUIRED.len(), "{linked}");
    Ok(())
}

fn change_leavers(samba: &Samba, operation: fn(String) -> AdminOp) -> Result<()> {
    samba.edit(Forest::Main, &Vec::from_iter(LEAVERS.map(login).map(operation)))?;
    synchronise(samba, Forest::Main)
}

fn offboard(samba: &Samba) -> Result<()> {
    cli(samba, "domain leaver-policy example.test --manager-access 0")?;
    change_leavers(samba, |name| AdminOp::Disable { name })?;
    let inboxes = samba.inboxes(&Vec::from_iter(LEAVERS.map(credentials)))?;
    ensure!(!inboxes.iter().any(Inbox::is_ok), "a leaver has signed in: {inboxes:?}");
    let have_status = |status: &str| {
        let page = cli(samba, "leavers list")?;
        let leavers = page["items"].as_array().context("no list")?;
        let matching = leavers.iter().filter(|leaver| leaver["status"] == status).count();
        ensure!(matching == LEAVERS.len() && leavers.len() == matching, "not {status}: {page}");
        anyhow::Ok(())
    };
    wait(TIMEOUT, || have_status("mass_change"))?;
    cli(samba, "leavers confirm")?;
    have_status("running")
}

/// Returns the test's messages in a person's inbox and in the folders of a merged mailbox.
fn messages_of(samba: &Samba, person: usize) -> Result<Vec<String>> {
    let mut imap = sign_in(&samba.node, &credentials(person))?.map_err(|text| anyhow!(text))?;
    let mut ids = imap.message_ids("INBOX")?;
    for line in imap.ok(r#"LIST "" "Merged mailbox*""#)? {
        if let Some((_, folder)) = line.split_once(r#""/" "#)
            && !line.to_lowercase().contains(r"\noselect")
        {
            ids.extend(imap.message_ids(folder)?);
        }
    }
    ids.retain(|id| id.starts_with(MARKER));
    ids.sort_unstable();
    Ok(ids)
}

#[test]
fn adoption_acquisition_and_offboarding_lose_no_message() {
    with_samba(|samba| {
        for forest in Forest::ALL {
            samba.edit(forest, &[AdminOp::AddOu { name: UNIT.into() }])?;
        }
        import_staff(samba)?;
        let (known, sent, accepted) = Default::default();
        let outside = Correspondent { node: &samba.node, known, sent, accepted };
        outside.meet(STAFF)?;
        outside.write_during(|| {
            adopt(samba)?;
            acquire(samba, &outside)?;
            offboard(samba)
        })?;
        ensure!(count(&cli(samba, "user matches")?["items"]) == 0, "a match is left");

        // Only their return lets the leavers show their mail.
        change_leavers(samba, |name| AdminOp::Enable { name })?;
        for person in STAFF.chain(ACQUIRED) {
            let expected = outside.accepted_for(person);
            wait(TIMEOUT, || {
                let found = messages_of(samba, person)?;
                ensure!(found == expected, "{} has {found:?}, not {expected:?}", login(person));
                Ok(())
            })?;
        }
        Ok(())
    });
}
