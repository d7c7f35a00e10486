//! Pins the postcard encoding of replicated commands and their responses.
//!
//! `NAME.samples.txt` holds the position and the encoded sample of each enum variant. Bytes alone
//! cannot show that two fields of the same type were swapped, so `NAME.order.txt` also holds the
//! position of each field and variant. A name in that file may disappear, which is a rename, but
//! it must not move.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{ChangeOutcome, ChangeRefusedError, Proposal};
use posthouse_store::{MessageStructure, Response, stored::Command};
use serde::{Serialize, de::DeserializeOwned};

use super::{GoldenFile, finish, generator, is_updating};

#[test]
fn directory_commands() {
    assert_encoding::<Proposal>("directory-command");
}

#[test]
fn directory_responses() {
    assert_encoding::<Result<ChangeOutcome, ChangeRefusedError>>("directory-response");
}

#[test]
fn store_commands() {
    assert_encoding::<Command>("store-command");
    // In the Raft log, a version byte precedes the command.
    for line in GoldenFile::open("store-command.samples").lines {
        let entry = [vec![1], from_hex(split(&line).1)].concat();
        assert!(posthouse_store::proposed_at(&entry).is_some(), "the store rejects {line}");
    }
}

#[test]
fn store_responses() {
    assert_encoding::<Response>("store-response");
}

/// Commands carry the MIME structure as opaque bytes, so their samples do not cover it.
#[test]
fn mime_structure() {
    assert_encoding::<MessageStructure>("mime-structure");
}

fn assert_encoding<T: Serialize + DeserializeOwned>(name: &str) {
    let generated = generator::samples::<T>().unwrap();

    let mut samples = GoldenFile::open(&format!("{name}.samples"));
    samples.verify(|line| {
        let bytes = from_hex(split(line).1);
        let value: T = postcard::from_bytes(&bytes)
            .map_err(|error| format!("The sample cannot be decoded: {error}."))?;
        match postcard::to_vec(&value).unwrap() {
            encoded if encoded == bytes => Ok(()),
            encoded => Err(format!("The sample is now encoded as {}.", to_hex(&encoded))),
        }
    });
    let stored = positions(&samples);
    for (position, value) in &generated.values {
        let position = format_position(position);
        if !stored.contains(&position) {
            samples.require(format!("{position} {}", to_hex(&postcard::to_vec(value).unwrap())));
        }
    }

    let names: BTreeMap<String, &str> =
        generated.names.iter().map(|(position, name)| (format_position(position), *name)).collect();
    let mut order = GoldenFile::open(&format!("{name}.order"));
    order.verify(|line| {
        let (position, name) = split(line);
        let mut namesakes = names.iter().filter(|(_, other)| **other == name);
        match namesakes.find(|(other, _)| parent(other) == parent(position)) {
            Some((now, _)) if now != position => Err(format!("The member has moved to {now}.")),
            None if !names.contains_key(position) => Err("The member was removed.".to_owned()),
            _ => Ok(()),
        }
    });
    let stored = positions(&order);
    for (position, name) in &names {
        // A rename needs no update, but an update records the new name.
        if is_updating() || !stored.contains(position) {
            order.require(format!("{position} {name}"));
        }
    }

    finish([samples, order]);
}

fn split(line: &str) -> (&str, &str) {
    line.split_once(' ').unwrap_or_else(|| panic!("malformed line: {line}"))
}

fn positions(file: &GoldenFile) -> BTreeSet<String> {
    file.lines.iter().map(|line| split(line).0.to_owned()).collect()
}

fn format_position(position: &[usize]) -> String {
    let indices: Vec<_> = position.iter().map(|index| format!("{index:02}")).collect();
    format!("/{}", indices.join("/"))
}

fn parent(position: &str) -> &str {
    position.trim_end_matches(|c: char| c.is_ascii_digit())
}

fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

fn from_hex(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}
