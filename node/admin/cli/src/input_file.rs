//! Reads request bodies from files.

use anyhow::{Context, Result};
use serde_json::Value;

/// Reads a TOML file as a JSON value.
pub(super) fn read_toml_file(file: &std::path::Path) -> Result<Value> {
    let text =
        std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let value: toml::Value = toml::from_str(&text)
        .map_err(|error| anyhow::anyhow!("{}: {}", file.display(), error.message()))?;
    Ok(serde_json::to_value(value)?)
}

/// Reads JSON from a file, or from standard input if the path is `-`.
pub(super) fn read_json_file(file: &std::path::Path) -> Result<Value> {
    let text = match file.as_os_str() == "-" {
        true => std::io::read_to_string(std::io::stdin())?,
        false => std::fs::read_to_string(file)
            .with_context(|| format!("cannot read {}", file.display()))?,
    };
    serde_json::from_str(&text).with_context(|| format!("{} is not valid JSON", file.display()))
}
