//! The section `[configuration]` of an answers file, which includes a configuration file.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use posthouse_config::{MAX_FILE_BYTES, SecretReference, api::ConfigError, secret_references};
use serde::{Deserialize, Serialize};

use super::AnswersError;
use crate::{
    Password,
    config_file::{ConfigFile, error_lines, escape_controls, read_secret, read_text},
};

/// Returns the errors of a configuration file that can be found without a server.
pub type ConfigurationCheck = fn(&str) -> Vec<ConfigError>;

/// The configuration that is applied when the node runs and has read its directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConfigurationAnswers {
    /// The configuration file, relative to the answers file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<PathBuf>,
    /// The configuration itself, instead of `file`.
    #[serde(default)]
    pub text: String,
    /// The name of the file from which `text` was read, for error messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The values of secrets by reference, such as `env:NAME`. They replace the variable or file.
    #[serde(default)]
    pub secrets: BTreeMap<String, Password>,
}

/// Where the files are that a configuration may use.
#[derive(Clone, Copy, Debug)]
pub enum IncludedFiles<'a> {
    /// Anywhere. Relative paths start at this folder.
    RelativeTo(&'a Path),
    /// Only in this folder, because root reads them and erases those with secrets.
    Within(&'a Path),
    /// Nowhere, because the answers did not arrive as a file.
    Unavailable,
}

impl IncludedFiles<'_> {
    fn locate(self, path: &Path) -> Result<PathBuf, String> {
        match self {
            Self::RelativeTo(folder) => Ok(folder.join(path)),
            Self::Within(folder) => {
                let unreadable = |error| format!("cannot read {}: {error}", path.display());
                let real = folder.join(path).canonicalize().map_err(unreadable)?;
                let is_inside = folder.canonicalize().is_ok_and(|folder| real.starts_with(folder));
                let outside = || format!("{} is not in the answers file's folder", path.display());
                is_inside.then_some(real).ok_or_else(outside)
            }
            Self::Unavailable => Err("these answers have no files beside them".to_owned()),
        }
    }
}

impl ConfigurationAnswers {
    /// Reads and checks the configuration and its secrets, after which it refers to no file or
    /// variable. Returns the files from which secrets were read.
    pub fn load(
        &mut self,
        files: IncludedFiles<'_>,
        check: ConfigurationCheck,
    ) -> Result<Vec<PathBuf>, AnswersError> {
        let folder = self.read_file(files).map_err(AnswersError::Configuration)?;
        let errors = check(&self.text);
        if !errors.is_empty() {
            return Err(AnswersError::Configuration(error_lines(self.name(), &errors)));
        }
        self.read_secrets(files, &folder).map_err(AnswersError::Configuration)
    }

    fn name(&self) -> &str {
        self.name.as_deref().unwrap_or("configuration.text")
    }

    /// Replaces `file` with its text, and returns its folder.
    fn read_file(&mut self, files: IncludedFiles<'_>) -> Result<PathBuf, String> {
        if self.file.is_some() != self.text.is_empty() {
            return Err("[configuration] must have either file or text".to_owned());
        }
        let Some(file) = self.file.take() else { return Ok(PathBuf::new()) };
        self.text = read_text(&files.locate(&file)?, MAX_FILE_BYTES)?;
        if self.text.is_empty() {
            return Err(format!("{} is empty", file.display()));
        }
        self.name = Some(file.display().to_string());
        Ok(file.parent().map(Path::to_owned).unwrap_or_default())
    }

    /// A new cluster has no stored secrets, so each one is required.
    fn read_secrets(
        &mut self,
        files: IncludedFiles<'_>,
        folder: &Path,
    ) -> Result<Vec<PathBuf>, String> {
        let (mut read, mut problems) = (Vec::new(), Vec::new());
        for reference in secret_references(&self.text) {
            let key = reference.to_string();
            if self.secrets.get(&key).is_some_and(|value| !value.expose().is_empty()) {
                continue;
            }
            let value = match &reference {
                SecretReference::Env(_) => read_secret(&reference, folder),
                SecretReference::File(path) => files.locate(&folder.join(path)).and_then(|path| {
                    let located = SecretReference::File(path.display().to_string());
                    read.push(path);
                    read_secret(&located, Path::new(""))
                }),
            };
            match value {
                Ok(value) => {
                    self.secrets.insert(key, value);
                }
                Err(reason) => problems.push(escape_controls(&format!(
                    "{}: {key}: {reason}. Provide it, or add \"{key}\" to [configuration.secrets].",
                    self.name()
                ))),
            }
        }
        read.sort();
        read.dedup();
        if problems.is_empty() { Ok(read) } else { Err(problems.join("\n")) }
    }

    /// Returns the configuration that [`Self::load`] has read.
    pub(crate) fn to_file(&self) -> ConfigFile {
        let (text, secrets) = (self.text.clone(), self.secrets.clone());
        ConfigFile { name: self.name().to_owned(), text, secrets }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn check(text: &str) -> Vec<ConfigError> {
        let (key, message) = ("relai".to_owned(), "unknown".to_owned());
        let error = ConfigError { line: Some(1), key, message, remedy: None };
        Vec::from_iter(text.contains("relai").then_some(error))
    }

    #[test]
    fn configuration_is_loaded_with_its_secrets_or_refused() {
        let top = tempfile::tempdir().unwrap();
        let volume = top.path().join("volume");
        fs::create_dir_all(volume.join("sub")).unwrap();
        fs::write(top.path().join("outside"), "far").unwrap();
        fs::write(volume.join("sub/secret"), "near\n").unwrap();
        fs::write(volume.join("sub/good.toml"), "[relay]\npassword = { file = 'secret' }").unwrap();
        fs::write(volume.join("bad.toml"), "[relai]").unwrap();
        let inline = |reference: &str| format!("text = '''[relay]\npassword = {reference}'''\n");
        let (outside, unset) = (inline("{ file = '../outside' }"), inline("{ env = 'NOT_SET' }"));
        let supplied = format!("{unset}secrets = {{ 'env:NOT_SET' = 'given' }}");
        let (within, none) = (IncludedFiles::Within(&volume), IncludedFiles::Unavailable);
        for (section, files, expected) in [
            ("file = 'sub/good.toml'", within, Ok(("near", 1))),
            (outside.as_str(), IncludedFiles::RelativeTo(&volume), Ok(("far", 1))),
            (supplied.as_str(), none, Ok(("given", 0))),
            (outside.as_str(), within, Err("is not in the answers file's folder")),
            (unset.as_str(), within, Err("env:NOT_SET: the variable is not set")),
            ("file = 'sub/good.toml'", none, Err("no files beside them")),
            ("file = 'bad.toml'", within, Err("bad.toml:1: relai: unknown")),
            ("file = 'absent.toml'", within, Err("cannot read absent.toml")),
            ("file = 'bad.toml'\ntext = '#'", within, Err("either file or text")),
            ("", within, Err("either file or text")),
        ] {
            let mut answers: ConfigurationAnswers = toml::from_str(section).unwrap();
            match (answers.load(files, check), expected) {
                (Ok(read), Ok(expected)) => {
                    let value = answers.secrets.values().next().unwrap().expose();
                    assert_eq!((value, read.len()), expected, "{section}");
                    answers.load(none, check).unwrap();
                }
                (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{error}"),
                (result, _) => panic!("{section}: {result:?}"),
            }
        }
    }
}
