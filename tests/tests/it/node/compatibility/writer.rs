//! Writes a fixture with the program of any version.

use std::{collections::BTreeMap, env, fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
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
    api::totp_code,
    fixture::{
        Artefact, DESTINATION, Fixture, PASSPHRASE, RECORD_FILE, Record, first_word, pack,
        read_lines,
    },
    identity_provider,
    queries::query,
    server::{Machine, REMOTE_SENDER, Server, WRITING_TIME, message, send},
    sync_states::synchronise,
};
use crate::cluster::user_data::{client::Client, kinds::KINDS};

/// The store keeps larger messages in body files instead of its database.
const MAX_INLINE_BYTES: usize = 16 << 10;

/// The values that replace `{{NAME}}` in steps and queries.
type Variables = BTreeMap<String, String>;

#[test]
#[ignore = "run by tests/tools/write-compatibility-fixture"]
fn write_fixture() -> Result<()> {
    let folder = Fixture::folder(&env::var("FIXTURE_NAME")?);
    ensure!(!folder.exists(), "{} already exists", folder.display());
    let mut server = Machine::at(WRITING_TIME)?.start(env::var("FIXTURE_PROGRAM")?.into())?;
    server.level = server.cluster_level()?;
    let variables = populate(&server)?;
    let record = record(&server, &variables)?;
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

fn expand(line: String, variables: &Variables) -> String {
    variables
        .iter()
        .fold(line, |line, (name, value)| line.replace(&["{{", name, "}}"].concat(), value))
}

fn populate(server: &Server) -> Result<Variables> {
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
    run_steps(server, &anna)
}

fn run_steps(server: &Server, anna: &Client<'_>) -> Result<Variables> {
    let mut variables = Variables::from([
        ("SCRATCH".into(), server.node.scratch().display().to_string()),
        ("DATA".into(), server.node.data().display().to_string()),
        ("PASSWORD".into(), PASSWORD.into()),
    ]);
    for step in lines_for(server.level, "steps.txt")? {
        let step = expand(step, &variables);
        if let Some(definition) = step.strip_prefix("let ") {
            let (name, expression) = first_word(definition)?;
            let value = evaluate(server, anna, expression).with_context(|| step.clone())?;
            variables.insert(name.into(), value);
        } else {
            run_step(server, anna, &step).context(step)?;
        }
    }
    Ok(variables)
}

/// Returns the value for a step of the form `let NAME EXPRESSION`.
fn evaluate(server: &Server, anna: &Client<'_>, expression: &str) -> Result<String> {
    match first_word(expression)? {
        ("shell", script) => shell(server, script),
        ("port", service) => Ok(server.node.port(service).port().to_string()),
        ("totp-code", secret) => totp_code(secret, server.machine.now()),
        ("identity-provider", files) => {
            let (certificate, key) = first_word(files)?;
            identity_provider::start(certificate.as_ref(), key.as_ref(), &[])
        }
        _ => Ok(serde_json::from_value(query(server, anna, expression)?)?),
    }
}

/// Runs a script in the scratch directory with the node's clock, and returns its output.
fn shell(server: &Server, script: &str) -> Result<String> {
    let mut command = Command::new("env");
    command.args(&server.machine.command_prefix).args(["bash", "-eo", "pipefail", "-c", script]);
    let output = command.current_dir(server.node.scratch()).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?.trim().into())
}

fn run_step(server: &Server, anna: &Client<'_>, step: &str) -> Result<()> {
    let (action, arguments) = first_word(step)?;
    let (first, rest) = arguments.split_once(' ').unwrap_or((arguments, ""));
    match action {
        "shell" => shell(server, arguments).map(drop),
        "device" => server.device(first, rest)?.provisioned().map(drop),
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
        _ => query(server, anna, step).map(drop),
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
    let credentials = STANDARD.encode(format!("\0{sender}\0{PASSWORD}"));
    let reply = smtp.command(&format!("AUTH PLAIN {credentials}"))?;
    ensure!(reply.starts_with("235"), "{reply}");
    send(&mut smtp, &sender, recipient, subject)
}

fn record(server: &Server, variables: &Variables) -> Result<Record> {
    let anna = server.anna()?;
    let sync_states = synchronise(server)?;
    let mut responses = BTreeMap::new();
    for line in lines_for(server.level, "queries.txt")? {
        let line = expand(line, variables);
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
