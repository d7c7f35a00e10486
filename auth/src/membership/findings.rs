//! The findings of the health checks.

use serde::Serialize;

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckStatus {
    /// The check passed.
    Ok,
    /// Logins work, but the configuration is wrong or will stop working.
    Warning,
    /// Logins fail.
    Failed,
}

/// The finding of one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DoctorFinding {
    /// The name of the check: `controllers`, `controller`, `clock`, `certificate`, `account`, `key version`,
    /// `names`, `encryption`, `password`, `sign-on`, `reading`, `conflicts`, `keytab`, `keys`,
    /// `bind` or `ntlm`.
    pub check: &'static str,
    /// The directory that was checked. It is empty for checks of the node itself.
    pub directory: String,
    /// The result of the check.
    pub verdict: CheckStatus,
    /// A description of the finding.
    pub detail: String,
    /// The suggested remedy. It is empty if the check passed.
    pub remedy: String,
}

/// The findings for one directory.
pub(super) struct Findings {
    directory: String,
    pub(super) all: Vec<DoctorFinding>,
}

impl Findings {
    pub(super) fn new(directory: &str) -> Self {
        Self { directory: directory.to_owned(), all: Vec::new() }
    }

    pub(super) fn add(
        &mut self,
        check: &'static str,
        verdict: CheckStatus,
        detail: String,
        remedy: &str,
    ) {
        let (directory, remedy) = (self.directory.clone(), remedy.to_owned());
        self.all.push(DoctorFinding { check, directory, verdict, detail, remedy });
    }

    pub(super) fn ok(&mut self, check: &'static str, detail: String) {
        self.add(check, CheckStatus::Ok, detail, "");
    }
}
