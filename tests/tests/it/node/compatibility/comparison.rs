//! Compares the responses of the current program with the recorded ones.

use anyhow::Result;
use serde_json::Value;

use super::{
    fixture::{Artefact, Fixture, matches},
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
    let exceptions = fixture.lines_for(artefact, "exceptions.txt")?;
    let mut comparison = Comparison { exceptions, differences: Vec::new() };
    for (line, recorded) in &fixture.record.responses {
        let current =
            query(server, &anna, line).unwrap_or_else(|error| format!("{error:#}").into());
        comparison.compare(line, recorded, &current);
    }
    Ok(comparison.differences)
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
            // Each start skips UIDs.
            (Value::Number(old), Value::Number(new))
                if path.ends_with("/UIDNEXT") && new.as_u64() > old.as_u64() => {}
            _ => self.differences.push(format!("{path}: was {recorded}, is {current}")),
        }
    }
}
