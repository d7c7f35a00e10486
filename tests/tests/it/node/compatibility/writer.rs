//! Writes a fixture with the program of any version.

use std::{collections::BTreeMap, env, fs, path::Path};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    fake_ldap::{FakeEntry, FakeLdap},
    node::NodeOptions,
};

use super::{
    GROUPWARE_LEVEL,
    fixture::{
        Artefact, DESTINATION, Fixture, PASSPHRASE, RECORD_FILE, Record, first_word, pack,
        read_lines,
    },
    queries::query,
    server::{Machine, Server, WRITING_TIME, data_folder},
    steps::{Variables, expand, run_steps},
    sync_states::synchronise,
};
use crate::cluster::user_data::kinds::KINDS;

#[test]
#[ignore = "run by tests/tools/write-compatibility-fixture"]
fn write_fixture() -> Result<()> {
    let folder = Fixture::folder(&env::var("FIXTURE_NAME")?);
    ensure!(!folder.exists(), "{} already exists", folder.display());
    let shape = env::var("FIXTURE_SHAPE")?;
    let mut server = start(&shape)?;
    server.level = server.cluster_level()?;
    let variables = populate(&server)?;
    let record = record(&server, &variables)?;
    fs::create_dir(&folder)?;
    if shape == "stopped" {
        back_up(&server, &folder)?;
        ensure!(server.node.stop()?.success(), "{}", server.node.log());
    }
    for node in server.peers.iter_mut().chain([&mut server.node]).filter(|node| node.is_running()) {
        node.kill()?;
    }
    let names: Vec<_> = (1..=1 + server.peers.len()).map(data_folder).collect();
    pack(server.machine.path(), &names, &folder.join(Artefact::DataDirectory.file_name()))?;
    Ok(fs::write(folder.join(RECORD_FILE), serde_json::to_string_pretty(&record)? + "\n")?)
}

/// Starts the nodes for a shape that `tests/tools/write-compatibility-fixture` defines.
fn start(shape: &str) -> Result<Server> {
    let machine = Machine::at(WRITING_TIME)?;
    let binary = Some(env::var("FIXTURE_PROGRAM")?.into());
    let mut options = NodeOptions { binary, ..NodeOptions::default() };
    if shape == "cluster" {
        let mut server = machine.start_new_cluster(&options)?;
        server.wait_for_replicas()?;
        server.peers.last_mut().context("no peer")?.kill()?;
        return Ok(server);
    }
    if shape != "stopped" {
        options.environment.push(("POSTHOUSE_MAX_LEVEL".into(), shape.into()));
    }
    machine.start(&options)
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

pub(super) fn populate(server: &Server) -> Result<Variables> {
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
    run_steps(server, lines_for(server.level, "steps.txt")?)
}

pub(super) fn record(server: &Server, variables: &Variables) -> Result<Record> {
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
        pack(scratch, &[DESTINATION.into()], &folder.join(Artefact::RestorePoint.file_name()))?;
    }
    Ok(())
}
