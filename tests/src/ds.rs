//! A lab with 389 Directory Server as `dscreate` sets it up, with its sample entries, its default
//! access rules and 6,500 users. `tests/lab/ds-up` starts it.

use std::{future::Future, ops::Deref, path::PathBuf};

use anyhow::Result;
use serde::Deserialize;

use crate::lab_process::{self, LabProcess, run_with_stdin};

/// The names, addresses and files of a lab, read from its `lab.json`.
#[derive(Clone, Debug, Deserialize)]
pub struct DsInfo {
    /// The lab's working directory.
    pub folder: PathBuf,
    /// The host name of the directory server.
    pub host: String,
    /// The IP address of the directory server.
    pub ip: String,
    /// The IP address of the server under test, `mail.example.test`.
    pub mail_ip: String,
    /// The suffix of the directory.
    pub base: String,
    /// The number of users in the directory.
    pub people: usize,
    /// The password of `cn=Directory Manager`.
    pub manager_password: String,
    /// The password of the read-only bind accounts.
    pub reader_password: String,
    /// The directory's CA certificate (PEM).
    pub ca: PathBuf,
}

/// A running lab. Dropping it stops all its processes and removes its working directory.
#[derive(Debug)]
pub struct DsLab {
    info: DsInfo,
    process: LabProcess,
}

impl Deref for DsLab {
    type Target = DsInfo;

    fn deref(&self) -> &DsInfo {
        &self.info
    }
}

/// The DN of the directory's superuser.
pub const MANAGER: &str = "cn=Directory Manager";

impl DsLab {
    /// Returns the DN of a read-only bind account. `posthouse-read` is set up as the guide
    /// describes, and `half-read` lacks one of the limit settings.
    pub fn reader_dn(&self, name: &str) -> String {
        format!("cn={name},ou=services,{}", self.base)
    }

    /// Returns the password of `dora`, `emil`, `frieda` or `locked`. No other user has one.
    pub fn password(&self, uid: &str) -> String {
        format!("{}{}-Corp-2026", uid[..1].to_uppercase(), &uid[1..])
    }

    /// Applies LDIF in `ldapmodify` syntax as the Directory Manager.
    pub async fn modify(&self, ldif: &str) -> Result<()> {
        let mut command = self.process.exec("mail", "ldapmodify");
        command.args(["-x", "-H", &format!("ldap://{}", self.ip)]);
        command.args(["-D", MANAGER, "-w", &self.manager_password]);
        run_with_stdin(command, ldif.as_bytes()).await?;
        Ok(())
    }
}

/// Starts a lab and runs a test on a runtime whose threads are all inside the lab's host.
///
/// # Panics
///
/// Panics if the lab does not start or the test fails.
pub fn run<F, Fut>(test: F)
where
    F: FnOnce(DsLab) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    let lab = LabProcess::start("ds-up", &[]).map(|(process, info)| DsLab { info, process });
    lab_process::run(lab, |lab| lab.folder.clone(), test);
}
