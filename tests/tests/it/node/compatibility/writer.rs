//! Writes a fixture with the program of any version.

use std::{collections::BTreeMap, env, fs, path::Path};

use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::event,
    fake_ldap::{FakeEntry, FakeLdap},
    node::PASSWORD,
    wire::Smtp,
};
use ring::digest::{SHA384, SHA384_OUTPUT_LEN, digest};

use super::{
    GROUPWARE_LEVEL,
    fixture::{Artefact, DESTINATION, Fixture, PASSPHRASE, RECORD_FILE, Record, pack, read_lines},
    queries::query,
    server::{Machine, REMOTE_SENDER, Server, WRITING_TIME, message},
    sync_states::synchronise,
};
use crate::cluster::user_data::{client::Client, kinds::KINDS};

/// The store keeps larger messages in body files instead of its database.
const MAX_INLINE_BYTES: usize = 16 << 10;

#[test]
#[ignore = "run by tests/tools/write-compatibility-fixture"]
fn write_fixture() -> Result<()> {
    let folder = Fixture::folder(&env::var("FIXTURE_NAME")?);
    ensure!(!folder.exists(), "{} already exists", folder.display());
    let mut server = Machine::at(WRITING_TIME)?.start(env::var("FIXTURE_PROGRAM")?.into())?;
    server.level = server.cluster_level()?;
    populate(&server)?;
    let record = record(&server)?;
    fs::create_dir(&folder)?;
    back_up(&server, &folder)?;
    ensure!(server.node.stop()?.success(), "{}", server.node.log());
    pack(server.machine.path(), "data", &folder.join(Artefact::DataDirectory.file_name()))?;
    Ok(fs::write(folder.join(RECORD_FILE), serde_json::to_string_pretty(&record)? + "\n")?)
}

/// Returns the lines of a file that apply to a program of this level, without their first column.
fn lines_for(level: u32, name: &str) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for line in read_lines(name)? {
        let (since_level, rest) = first_word(&line)?;
        if since_level.parse::<u32>()? <= level {
            lines.push(rest.to_owned());
        }
    }
    Ok(lines)
}

fn first_word(text: &str) -> Result<(&str, &str)> {
    text.split_once(' ').with_context(|| format!("an argument is missing: {text}"))
}

fn populate(server: &Server) -> Result<()> {
    let anna = server.anna()?;
    for kind in KINDS {
        if kind.since_level > server.level {
            println!("not in this version: {}", kind.name);
            continue;
        }
        (kind.create)(&anna).context(kind.name)?;
        ensure!((kind.exists)(&anna).context(kind.name)?, "{} were not created", kind.name);
    }
    let runtime = tokio::runtime::Runtime::new()?;
    let ldap = runtime.block_on(FakeLdap::start(vec![FakeEntry::user(1, "mapped", &[])]))?;
    anna.file("source.toml", &ldap.source("office"))?;
    anna.file("passphrase", PASSPHRASE)?;
    let scratch = server.node.scratch();
    fs::create_dir(scratch.join(DESTINATION))?;
    for step in lines_for(server.level, "steps.txt")? {
        let step = step.replace("SCRATCH", &scratch.to_string_lossy());
        run_step(server, &anna, &step).context(step)?;
    }
    Ok(())
}

fn run_step(server: &Server, anna: &Client<'_>, step: &str) -> Result<()> {
    let (action, arguments) = first_word(step)?;
    let (first, rest) = arguments.split_once(' ').unwrap_or((arguments, ""));
    match action {
        "cli" => anna.cli(arguments).map(drop),
        "file" => anna.file(first, rest).map(drop),
        "imap" => anna.imap(&arguments.split("; ").collect::<Vec<_>>()).map(drop),
        "event" => {
            server.dav("anna")?.put(first, &event(first, &rest.replace(' ', "\r\n"))).map(drop)
        }
        "deliver" => server.deliver(first, &message(REMOTE_SENDER, first, rest)),
        "deliver-large" => {
            server.deliver(first, &(message(REMOTE_SENDER, first, rest) + &large_epilogue()))
        }
        "submit" => submit(anna, first, rest),
        "cli-arguments" => server.node.json(arguments.split("; ")).map(drop),
        "await" => wait(TIMEOUT, || {
            let response = query(server, anna, rest)?.to_string();
            ensure!(response.contains(first), "{response}");
            Ok(())
        }),
        _ => bail!("unknown action"),
    }
}

/// Returns text that is too large to be stored inline, even after compression.
fn large_epilogue() -> String {
    let line =
        |number: usize| format!("\r\n{}", STANDARD.encode(digest(&SHA384, &number.to_le_bytes())));
    (0..=MAX_INLINE_BYTES / SHA384_OUTPUT_LEN).map(line).collect()
}

fn submit(anna: &Client<'_>, recipient: &str, subject: &str) -> Result<()> {
    let sender = anna.address("anna");
    let mut smtp = Smtp::greet(anna.connect("submissions")?)?;
    for command in [
        format!("AUTH PLAIN {}", STANDARD.encode(format!("\0{sender}\0{PASSWORD}"))),
        format!("MAIL FROM:<{sender}>"),
        format!("RCPT TO:<{recipient}>"),
        "DATA".into(),
        message(&sender, recipient, subject) + "\r\n.",
    ] {
        let reply = smtp.command(&command)?;
        ensure!(reply.starts_with(['2', '3']), "{command}: {reply}");
    }
    Ok(())
}

fn record(server: &Server) -> Result<Record> {
    let anna = server.anna()?;
    let sync_states = synchronise(server)?;
    let mut responses = BTreeMap::new();
    for line in lines_for(server.level, "queries.txt")? {
        let response = query(server, &anna, &line).with_context(|| line.clone())?;
        responses.insert(line, response);
    }
    let app_password = fs::read_to_string(server.node.scratch().join("app-password"))?;
    Ok(Record { level: server.level, app_password, sync_states, responses })
}

fn back_up(server: &Server, folder: &Path) -> Result<()> {
    let anna = server.anna()?;
    let scratch = server.node.scratch();
    anna.cli(&format!(
        "backup create {0}/backup --passphrase-file {0}/passphrase",
        scratch.display()
    ))?;
    fs::write(folder.join(Artefact::Backup.file_name()), fs::read(scratch.join("backup"))?)?;
    if server.level >= GROUPWARE_LEVEL {
        anna.cli("backup run")?;
        pack(scratch, DESTINATION, &folder.join(Artefact::RestorePoint.file_name()))?;
    }
    Ok(())
}
