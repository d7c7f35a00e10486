//! Reads a configuration file and the secrets to which it refers.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Result, ensure};
use posthouse_config::{MAX_FILE_BYTES, SecretReference, api::ConfigInput, secret_references};
use posthouse_provisioning::config_file::{ConfigFile, read_secret};
use serde_json::json;

use super::apply::Request;
use crate::input_file::read_unicode;

/// The reason why each of some secrets has no value, by reference.
pub(super) type Unavailable = BTreeMap<String, String>;

/// A configuration file with those of its secrets that are available.
#[derive(Default)]
pub(super) struct Input {
    pub(super) file: ConfigFile,
    pub(super) unavailable: Unavailable,
}

impl Input {
    pub(super) fn read(path: &Path) -> Result<Self> {
        let mut input = Self { file: read_without_secrets(path)?, ..Self::default() };
        let references = secret_references(&input.file.text);
        input.read_secrets(&references, path.parent().unwrap_or(Path::new("")));
        Ok(input)
    }

    pub(super) fn read_secrets(&mut self, references: &[SecretReference], folder: &Path) {
        for reference in references {
            match read_secret(reference, folder) {
                Ok(value) => {
                    self.file.secrets.insert(reference.to_string(), value);
                }
                Err(reason) => {
                    self.unavailable.insert(reference.to_string(), reason);
                }
            }
        }
    }

    pub(super) fn secret_values(&self) -> BTreeMap<String, String> {
        let secrets = self.file.secrets.iter();
        secrets.map(|(reference, value)| (reference.clone(), value.expose().to_owned())).collect()
    }

    pub(super) fn into_request(self, prune: bool) -> Request {
        let secrets = self.secret_values();
        Request {
            name: self.file.name,
            plan_path: "config/plan".to_owned(),
            apply_path: "config/apply".to_owned(),
            body: json!(ConfigInput { text: self.file.text, prune, secrets, plan: None }),
            unavailable: self.unavailable,
        }
    }
}

pub(super) fn read_without_secrets(path: &Path) -> Result<ConfigFile> {
    let name = if path == Path::new("-") { "<stdin>".into() } else { path.display().to_string() };
    let text = read_unicode(path)?;
    ensure!(text.len() <= MAX_FILE_BYTES, "{name} is larger than {} MiB", MAX_FILE_BYTES >> 20);
    // With --prune, the output of a command that has failed would remove everything.
    ensure!(!text.trim().is_empty(), "{name} is empty");
    Ok(ConfigFile { name, text, secrets: BTreeMap::new() })
}
