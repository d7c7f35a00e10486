//! An Active Directory lab: a Samba domain controller and a host for the server under test, each in
//! its own network namespace. The scripts in `tests/lab` set it up; see the README there.
//!
//! ```no_run
//! posthouse_tests::lab::run(|lab| async move {
//!     let ccache = lab.kinit("alice").await?;
//!     let status = lab.exec("mail", "klist").env("KRB5CCNAME", ccache).status().await?;
//!     assert!(status.success());
//!     Ok(())
//! });
//! ```

mod company;

use std::{collections::BTreeMap, future::Future, ops::Deref, path::PathBuf};

use anyhow::Result;
use serde::{Deserialize, Serialize};

pub use self::company::{CompanyLab, Controller, PartnerForest, Site, run_company};
use crate::lab_process::{self, LabProcess, run_with_stdin};

/// An account in the lab's directory.
#[derive(Clone, Debug, Deserialize)]
pub struct LabAccount {
    pub password: String,
    /// The distinguished name at the time the lab was created.
    pub dn: String,
    /// The userPrincipalName.
    pub upn: String,
}

/// The names, addresses and files of a lab, read from its `lab.json`.
#[derive(Clone, Debug, Deserialize)]
pub struct LabInfo {
    /// The lab's working directory.
    pub folder: PathBuf,
    /// The Kerberos realm.
    pub realm: String,
    /// The DNS name of the Active Directory domain.
    pub dns_domain: String,
    /// The NetBIOS name of the domain.
    pub netbios: String,
    /// The default naming context.
    pub base_dn: String,
    /// The host name of the domain controller.
    pub dc_host: String,
    /// The IP address of `dc_host`.
    pub dc_ip: String,
    /// The host name of the second controller. Except in the company lab, this is a second address
    /// of the first one.
    pub dc2_host: String,
    /// The IP address of `dc2_host`.
    pub dc2_ip: String,
    /// An unused address in the same network.
    pub dead_ip: String,
    /// The host name for which the directory has service principals.
    pub mail_host: String,
    /// The IP address of `mail_host`.
    pub mail_ip: String,
    /// The password of `Administrator`.
    pub admin_password: String,
    /// Whether the controller has a certificate. Without one, it accepts only Kerberos binds that
    /// sign or seal.
    pub has_tls: bool,
    /// The controller's CA certificate (PEM).
    pub ca: PathBuf,
    /// A CA certificate that has signed nothing in the lab.
    pub other_ca: PathBuf,
    /// The krb5.conf for use outside the lab's hosts. Inside them it is `/etc/krb5.conf`.
    pub krb5_conf: PathBuf,
    /// The keytab with the service principals of `mail_host`.
    pub keytab: PathBuf,
    /// The keytab from before the service's last password change, with an older key version.
    pub old_keytab: PathBuf,
    /// The keytab of another service.
    pub other_keytab: PathBuf,
    /// The accounts by sAMAccountName.
    pub accounts: BTreeMap<String, LabAccount>,
}

/// An operation on the running directory. The operations of one call form one transaction. Accounts
/// are identified by sAMAccountName, and `ou` is relative to the domain (`OU=Berlin`).
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "op", rename_all = "snake_case")]
#[allow(missing_docs)]
pub enum AdminOp {
    AddUser {
        name: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        password: Option<String>,
        attributes: serde_json::Value,
    },
    AddContact {
        name: String,
        attributes: serde_json::Value,
    },
    AddGroup {
        name: String,
        members: Vec<String>,
        attributes: serde_json::Value,
    },
    /// Creates the users `prefix0001` and so on in `OU=Bulk`, and adds them to `group`.
    AddMany {
        prefix: String,
        count: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        group: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        mail_domain: Option<String>,
    },
    AddMembers {
        group: String,
        members: Vec<String>,
    },
    RemoveMembers {
        group: String,
        members: Vec<String>,
    },
    /// Replaces attributes. A null value removes the attribute.
    Modify {
        name: String,
        attributes: serde_json::Value,
    },
    /// Changes the sAMAccountName, UPN and CN.
    Rename {
        name: String,
        new_name: String,
    },
    Move {
        name: String,
        ou: String,
    },
    Disable {
        name: String,
    },
    Enable {
        name: String,
    },
    Delete {
        name: String,
    },
    SetPassword {
        name: String,
        password: String,
    },
    AddOu {
        name: String,
    },
}

/// A running lab. Dropping it stops all its processes and removes its working directory.
#[derive(Debug)]
pub struct AdLab {
    info: LabInfo,
    process: LabProcess,
}

impl Deref for AdLab {
    type Target = LabInfo;

    fn deref(&self) -> &LabInfo {
        &self.info
    }
}

impl AdLab {
    /// Starts a lab. Requires root and the packages in `tests/lab/packages.txt`.
    pub async fn start() -> Result<Self> {
        tokio::task::spawn_blocking(Self::start_blocking).await?
    }

    /// The blocking version of [`AdLab::start`], for use outside a runtime.
    pub fn start_blocking() -> Result<Self> {
        Self::start_with(&[("LAB_KIND", "clean")])
    }

    fn start_with(environment: &[(&str, &str)]) -> Result<Self> {
        let (process, info) = LabProcess::start("ad-up", environment)?;
        Ok(Self { info, process })
    }

    /// Returns the account with this sAMAccountName.
    ///
    /// # Panics
    ///
    /// Panics if the lab was not created with this account.
    pub fn account(&self, name: &str) -> &LabAccount {
        self.accounts.get(name).unwrap_or_else(|| panic!("the lab has no account {name}"))
    }

    /// Prepares a command that runs in a host, such as `dc1`. In `mail`, the child's process id
    /// is that of the command itself. The process is killed when its handle is dropped.
    pub fn exec(
        &self,
        host: &str,
        command: impl AsRef<std::ffi::OsStr>,
    ) -> tokio::process::Command {
        let mut prepared = self.process.exec(host, command);
        prepared.env("KRB5CCNAME", self.ccache("default"));
        prepared
    }

    fn ccache(&self, name: &str) -> String {
        format!("FILE:{}", self.folder.join("cc").join(name).display())
    }

    /// Obtains a ticket for `user` with the user's lab password. Returns the value for
    /// `KRB5CCNAME`.
    pub async fn kinit(&self, user: &str) -> Result<String> {
        let account = self.account(user);
        self.kinit_with(&account.upn, &account.password).await
    }

    /// Returns the answers file section for a node that maps this directory and uses its keytab.
    pub fn answers(&self) -> String {
        format!("{}keytab_file = '{}'\n", self.answers_without_keytab(), self.keytab.display())
    }

    /// Returns the answers file section for a node that only reads this directory.
    pub fn answers_without_keytab(&self) -> String {
        let reader = self.account("posthouse-read");
        let protection = match self.has_tls {
            true => format!("ca_file = '{}'", self.ca.display()),
            false => "tls = 'kerberos'".to_owned(),
        };
        format!(
            "[directory]\ndomain = '{}'\ncontrollers = ['{}']\n{protection}\nbind_name = '{}'\nbind_password = '{}'\n",
            self.dns_domain, self.dc_host, reader.upn, reader.password
        )
    }

    /// Returns the port on which a node reaches the directory: LDAPS, or LDAP with Kerberos sealing.
    pub fn ldap_port(&self) -> u16 {
        if self.has_tls { 636 } else { 389 }
    }

    /// Obtains a ticket for any principal, including enterprise names, with the given password.
    pub async fn kinit_with(&self, principal: &str, password: &str) -> Result<String> {
        let ccache = self.ccache(&principal.replace(['@', '/'], "-"));
        let mut kinit = self.exec("mail", "kinit");
        kinit.args(["-E", "-C", "-c", &ccache, principal]);
        run_with_stdin(kinit, format!("{password}\n").as_bytes()).await?;
        Ok(ccache)
    }

    /// Applies operations to the directory.
    pub async fn admin(&self, operations: &[AdminOp]) -> Result<()> {
        self.admin_on_host("dc1", operations).await
    }

    async fn admin_on_host(&self, host: &str, operations: &[AdminOp]) -> Result<()> {
        let command = self.exec(host, lab_process::scripts_dir().join("ad-admin"));
        run_with_stdin(command, &serde_json::to_vec(operations)?).await?;
        Ok(())
    }

    /// Replaces an attribute directly in the controller's database. The write bypasses the uniqueness checks and changes no update
    /// sequence number, so an incremental sync does not see it.
    pub async fn force_attribute(&self, dn: &str, attribute: &str, value: &str) -> Result<()> {
        const SCRIPT: &str = "
import ldb, sys
base, dn, attribute, value = sys.argv[1:]
file = ldb.Ldb(f'/var/lib/samba/private/sam.ldb.d/{base.upper()}.ldb')
change = ldb.Message(ldb.Dn(file, dn))
change[attribute] = ldb.MessageElement([value], ldb.FLAG_MOD_REPLACE, attribute)
file.modify(change)
";
        let mut python = self.exec("dc1", "/usr/bin/python3");
        python.args(["-c", SCRIPT, &self.base_dn, dn, attribute, value]);
        run_with_stdin(python, b"").await?;
        Ok(())
    }

    /// Stops the controller, so that connections to it are reset.
    pub async fn dc_stop(&self) -> Result<()> {
        self.process.script("dc-stop", &[]).await
    }

    /// Restarts the controller and waits until it responds.
    pub async fn dc_start(&self) -> Result<()> {
        self.process.script("dc-start", &[]).await
    }

    /// Disconnects the controller from the network, so that packets are dropped, or reconnects it.
    pub async fn set_dc_disconnected(&self, disconnected: bool) -> Result<()> {
        self.set_host_disconnected("dc1", disconnected).await
    }

    async fn set_host_disconnected(&self, host: &str, disconnected: bool) -> Result<()> {
        self.process.script("dc-link", &[host, if disconnected { "down" } else { "up" }]).await
    }
}

/// Starts a lab and runs a test on a runtime whose threads are all inside the host `mail`.
///
/// # Panics
///
/// Panics if the lab does not start or the test fails.
pub fn run<F, Fut>(test: F)
where
    F: FnOnce(AdLab) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    lab_process::run(AdLab::start_blocking(), |lab| lab.folder.clone(), test);
}

/// Works like [`run`], but the controller has no certificate, as after the installation of Windows.
///
/// # Panics
///
/// Panics if the lab does not start or the test fails.
pub fn run_without_tls<F, Fut>(test: F)
where
    F: FnOnce(AdLab) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    let lab = AdLab::start_with(&[("LAB_KIND", "clean"), ("LAB_TLS", "off")]);
    lab_process::run(lab, |lab| lab.folder.clone(), test);
}

/// Runs a test twice: over TLS, and over Kerberos sealing with a controller that has no certificate.
///
/// # Panics
///
/// Panics if a lab does not start or the test fails.
pub fn run_both<F, Fut>(test: F)
where
    F: FnOnce(AdLab) -> Fut + Clone + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    run_over_each_transport("clean", test);
}

/// Works like [`run_both`], but with a directory in which Exchange has been in use for ten years.
/// `tests/lab/ad-exchange.py` describes its contents.
///
/// # Panics
///
/// Panics if a lab does not start or the test fails.
pub fn run_exchange<F, Fut>(test: F)
where
    F: FnOnce(AdLab) -> Fut + Clone + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    run_over_each_transport("exchange", test);
}

fn run_over_each_transport<F, Fut>(kind: &str, test: F)
where
    F: FnOnce(AdLab) -> Fut + Clone + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    for (tls, transport) in [("on", "TLS"), ("off", "Kerberos sealing")] {
        // A failed assertion does not say which run it belongs to.
        println!("Over {transport}:");
        let lab = AdLab::start_with(&[("LAB_KIND", kind), ("LAB_TLS", tls)]);
        lab_process::run(lab, |lab| lab.folder.clone(), test.clone());
    }
}
