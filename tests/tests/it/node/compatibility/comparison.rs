//! Compares the responses of the current program with the recorded ones.

use anyhow::{Context, Result};
use serde_json::Value;

use super::{
    fixture::{Artefact, Fixture, read_lines},
    queries::query,
    server::Server,
};

/// Repeats the recorded queries, and describes each difference that `exceptions.txt` does not allow.
pub(super) fn differences(
    fixture: &Fixture,
    artefact: Artefact,
    server: &Server,
) -> Result<Vec<String>> {
    let anna = server.anna()?;
    let mut comparison =
        Comparison { exceptions: exceptions(fixture, artefact)?, differences: Vec::new() };
    for (line, recorded) in &fixture.record.responses {
        match query(server, &anna, line) {
            Ok(current) => comparison.compare(line, recorded, &current),
            Err(error) => comparison.differences.push(format!("{line}: {error:#}")),
        }
    }
    Ok(comparison.differences)
}

/// Returns the patterns of the paths that may differ.
fn exceptions(fixture: &Fixture, artefact: Artefact) -> Result<Vec<String>> {
    let operation = if artefact == Artefact::DataDirectory { "upgrade" } else { "restore" };
    let case = format!("{}:{operation}", fixture.version);
    let mut patterns = Vec::new();
    for line in read_lines("exceptions.txt")? {
        let (scopes, pattern) = line.split_once(' ').with_context(|| format!("no path: {line}"))?;
        if scopes.split(',').any(|scope| matches(scope, &case)) {
            patterns.push(pattern.to_owned());
        }
    }
    Ok(patterns)
}

/// Matches a pattern in which `*` stands for any text.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(prefix) else { return false };
    (0..=text.len()).filter_map(|start| text.get(start..)).any(|tail| matches(rest, tail))
}

struct Comparison {
    exceptions: Vec<String>,
    differences: Vec<String>,
}

impl Comparison {
    /// An object may gain fields, but a list must keep its length and order.
    fn compare(&mut self, path: &str, recorded: &Value, current: &Value) {
        if recorded == current || self.exceptions.iter().any(|pattern| matches(pattern, path)) {
            return;
        }
        match (recorded, current) {
            (Value::Object(fields), Value::Object(_)) => {
                for (name, value) in fields {
                    self.compare(&format!("{path}/{name}"), value, &current[name]);
                }
            }
            (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
                for (index, value) in old.iter().enumerate() {
                    self.compare(&format!("{path}/{index}"), value, &new[index]);
                }
            }
            _ => self.differences.push(format!("{path}: was {recorded}, is {current}")),
        }
    }
}
