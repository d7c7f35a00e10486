//! A lab that simulates Open Directory: slapd with two directories (Open Directory and a generic
//! one), Heimdal for the first and an MIT KDC for the second, in their own namespaces.
//! `tests/lab/od-up` starts it.

use std::{
    collections::BTreeMap,
    future::Future,
    ops::Deref,
    path::{Path, PathBuf},
};

use anyhow::{Result, bail};
use serde::Deserialize;

use crate::lab_process::{self, LabProcess, run_with_stdin};

/// One of the lab's two directories.
#[derive(Clone, Debug, Deserialize)]
pub struct OdDirectory {
    /// The DNS domain.
    pub domain: String,
    /// The Kerberos realm.
    pub realm: String,
    /// The directory suffix.
    pub base: String,
    /// The DN of the read-only bind account.
    pub reader: String,
    /// The DN of the directory administrator.
    pub admin: String,
}

/// The names, addresses and files of a lab, read from its `lab.json`.
#[derive(Clone, Debug, Deserialize)]
pub struct OdInfo {
    /// The lab's working directory.
    pub folder: PathBuf,
    /// The host name of the directory server.
    pub host: String,
    /// A second host name of the directory server.
    pub host2: String,
    /// The IP address of the directory server.
    pub ip: String,
    /// A name of the directory server at the address of the generic directory's KDC.
    pub corp_kdc_host: String,
    /// The host name of the server under test. No service principals exist for it initially.
    pub mail_host: String,
    /// The IP address of `mail_host`.
    pub mail_ip: String,
    /// The password of the read-only bind accounts.
    pub reader_password: String,
    /// The password of the administrators, including `diradmin` in both realms.
    pub admin_password: String,
    /// The directory's CA certificate (PEM).
    pub ca: PathBuf,
    /// A CA certificate that has signed nothing in the lab.
    pub other_ca: PathBuf,
    /// The krb5.conf for use outside the lab's host.
    pub krb5_conf: PathBuf,
    /// The Open Directory instance.
    pub od: OdDirectory,
    /// The generic LDAP directory.
    pub corp: OdDirectory,
    /// The passwords by `uid` (Open Directory) or `uid@corp`.
    pub passwords: BTreeMap<String, String>,
    /// The `apple-generateduid` of each Open Directory user, by `uid`.
    pub guids: BTreeMap<String, String>,
}

/// A running lab. Dropping it stops all its processes and removes its working directory.
#[derive(Debug)]
pub struct OdLab {
    info: OdInfo,
    process: LabProcess,
}

impl Deref for OdLab {
    type Target = OdInfo;

    fn deref(&self) -> &OdInfo {
        &self.info
    }
}

impl OdLab {
    /// Starts a lab. Requires root and the packages in `tests/lab/packages.txt`.
    pub fn start_blocking() -> Result<Self> {
        let (process, info) = LabProcess::start("od-up", &[])?;
        Ok(Self { info, process })
    }

    /// Prepares a command that runs in the lab's host. The process is killed when its handle is
    /// dropped.
    pub fn exec(&self, command: impl AsRef<std::ffi::OsStr>) -> tokio::process::Command {
        self.process.exec("mail", command)
    }

    /// Applies LDIF in `ldapmodify` syntax as the directory's administrator.
    pub async fn modify(&self, directory: &OdDirectory, ldif: &str) -> Result<()> {
        let mut command = self.exec("ldapmodify");
        command.args(["-c", "-x", "-H", &format!("ldap://{}", self.ip)]);
        command.args(["-D", &directory.admin, "-w", &self.admin_password]);
        run_with_stdin(command, ldif.as_bytes()).await?;
        Ok(())
    }

    /// Runs a shell command as root on the KDCs, in the directory `folder`. `kadmin -l` administers
    /// Open Directory's realm, and `kadmin.local` the other one.
    pub async fn on_kdc(&self, line: &str, folder: &Path) -> Result<()> {
        let mut shell = self.exec("sh");
        shell.args(["-c", line]).current_dir(folder).env("PATH", self.path_with("bin"));
        let output = shell.env("KRB5_KDC_PROFILE", self.folder.join("kdc.conf")).output().await?;
        if !output.status.success() {
            bail!("{line}: {}", crate::clients::output_to_string(&output));
        }
        Ok(())
    }

    /// Returns a value for `PATH` with which a node finds Heimdal's `kadmin`, as on the appliance.
    pub fn appliance_path(&self) -> String {
        self.path_with("heimdal/client")
    }

    fn path_with(&self, folder: &str) -> String {
        let inherited = std::env::var("PATH").unwrap_or_default();
        format!("{}:{inherited}", self.folder.join(folder).display())
    }

    /// Disables or enables an Open Directory user as Apple's server does: the group
    /// `com.apple.access_disabled` changes, and the user's entry does not.
    pub async fn set_disabled(&self, uid: &str, is_disabled: bool) -> Result<()> {
        let (change, sign) = if is_disabled { ("add", '+') } else { ("delete", '-') };
        let (base, guid) = (&self.od.base, &self.guids[uid]);
        let ldif = format!(
            "dn: cn=com.apple.access_disabled,cn=groups,{base}\nchangetype: modify\n\
             {change}: apple-group-memberguid\napple-group-memberguid: {guid}\n-\n\
             {change}: memberUid\nmemberUid: {uid}\n"
        );
        self.modify(&self.od, &ldif).await?;
        let command = format!("kadmin -l modify --attributes={sign}disallow-all-tix {uid}");
        self.on_kdc(&command, &self.folder).await
    }

    /// Returns the number of simple binds of this user that Open Directory has refused.
    pub fn refused_binds(&self, uid: &str) -> Result<usize> {
        let log = std::fs::read_to_string(self.folder.join("log/bind.log"))?;
        Ok(log.lines().filter(|line| line.strip_prefix("refused ") == Some(uid)).count())
    }

    /// Obtains a ticket and returns the value for `KRB5CCNAME`.
    pub async fn kinit(&self, principal: &str, password: &str) -> Result<String> {
        let name = principal.replace(['@', '/'], "-");
        let ccache = format!("FILE:{}", self.folder.join("cc").join(name).display());
        let mut kinit = self.exec("kinit");
        kinit.args(["-c", &ccache, principal]);
        run_with_stdin(kinit, format!("{password}\n").as_bytes()).await?;
        Ok(ccache)
    }

    /// Starts or stops slapd. While it is stopped, connections are refused.
    pub async fn set_slapd_running(&self, up: bool) -> Result<()> {
        self.process.script("od-slapd", &[if up { "start" } else { "stop" }]).await
    }
}

/// Starts a lab and runs a test on a runtime whose threads are all inside the lab's host.
///
/// # Panics
///
/// Panics if the lab does not start or the test fails.
pub fn run<F, Fut>(test: F)
where
    F: FnOnce(OdLab) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    lab_process::run(OdLab::start_blocking(), |lab| lab.folder.clone(), test);
}
