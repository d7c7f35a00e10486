//! Checks that the previous release can read every kind of data that a trial has written.

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::{NodeOptions, Release, previous_binary},
};

use super::{
    check_kinds,
    comparison::differences,
    fixture::{Artefact, Fixture},
    server::{Machine, Server, WRITING_TIME},
    writer::{populate, record},
};

fn switch_to(server: &mut Server, release: Release) -> Result<()> {
    ensure!(server.node.stop()?.success(), "{}", server.node.log());
    server.node.install(release)?;
    server.node.spawn()?;
    wait(TIMEOUT, || server.anna().map(drop))
}

#[test]
#[ignore = "run by `make update-test`"]
fn previous_release_shows_all_data_of_a_trial() -> Result<()> {
    let options = NodeOptions { binary: Some(previous_binary()?), ..NodeOptions::default() };
    let mut server = Machine::at(WRITING_TIME)?.start(&options)?;
    server.level = server.cluster_level()?;
    switch_to(&mut server, Release::Trial)?;
    let variables = populate(&server)?;

    // The previous release supplies the record, because the current one may add fields.
    switch_to(&mut server, Release::Previous)?;
    let fixture = Fixture { version: "trial".into(), record: record(&server, &variables)? };
    check_kinds(&fixture, Artefact::DataDirectory, &server)?;

    switch_to(&mut server, Release::Trial)?;
    let found = differences(&fixture, Artefact::DataDirectory, &server)?;
    ensure!(found.is_empty(), "{}", found.join("\n"));
    Ok(())
}
