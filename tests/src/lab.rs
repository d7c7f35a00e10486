//! A real Active Directory on this machine: a Samba domain controller and a host for the server under test, in
//! network namespaces of their own. The work is done by the scripts in `tests/lab`, see the README there.
//!
//! ```no_run
//! posthouse_tests::lab::run(|lab| async move {
//!     let ccache = lab.kinit("alice").await?;
//!     let status = lab.exec("mail", "klist").env("KRB5CCNAME", ccache).status().await?;
//!     assert!(status.success());
//!     Ok(())
//! });
//! ```

use std::{collections::BTreeMap, future::Future, ops::Deref, path::PathBuf};

use anyhow::{Result, bail};
use serde::{Deserialize, Serialize};

use crate::holder::{self, Holder, feed};

/// An account of the lab's directory.
#[derive(Clone, Debug, Deserialize)]
pub struct LabAccount {
    /// Password.
    pub password: String,
    /// Distinguished name when the lab was made.
    pub dn: String,
    /// userPrincipalName.
    pub upn: String,
}

/// Names, addresses and files of a lab (its `lab.json`).
#[derive(Clone, Debug, Deserialize)]
pub struct LabInfo {
    /// Folder of the lab.
    pub folder: PathBuf,
    /// Kerberos realm.
    pub realm: String,
    /// DNS name of the directory's domain.
    pub dns_domain: String,
    /// NetBIOS name of the domain.
    pub netbios: String,
    /// Default naming context.
    pub base_dn: String,
    /// Host name of the controller.
    pub dc_host: String,
    /// Its address.
    pub dc_ip: String,
    /// Name of the second address of the controller, which stands for a second controller.
    pub dc2_host: String,
    /// That address.
    pub dc2_ip: String,
    /// An address in the same network where nobody answers.
    pub dead_ip: String,
    /// Host name whose service principals the directory has.
    pub mail_host: String,
    /// Its address.
    pub mail_ip: String,
    /// Password of `Administrator`.
    pub admin_password: String,
    /// Certificate authority of the controller (PEM).
    pub ca: PathBuf,
    /// A certificate authority that signed nothing here.
    pub other_ca: PathBuf,
    /// krb5.conf, for use outside of the lab's hosts; inside it is `/etc/krb5.conf`.
    pub krb5_conf: PathBuf,
    /// Keytab of the service principals of `mail_host`.
    pub keytab: PathBuf,
    /// The same before the last change of the service's password: an older key version.
    pub old_keytab: PathBuf,
    /// Keytab of another service.
    pub other_keytab: PathBuf,
    /// Accounts by sAMAccountName.
    pub accounts: BTreeMap<String, LabAccount>,
}

/// An operation on the running directory; those of one call are one transaction. Accounts are named by sAMAccountName,
/// `ou` is relative to the domain (`OU=Berlin`).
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
    /// Users `prefix0001` … in `OU=Bulk`, made members of `group`.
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
    /// Replaces attributes; null removes one.
    Modify {
        name: String,
        attributes: serde_json::Value,
    },
    /// New sAMAccountName, UPN and CN.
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

/// A running lab. Dropping it ends every process of it and removes its folder.
#[derive(Debug)]
pub struct AdLab {
    info: LabInfo,
    holder: Holder,
}

impl Deref for AdLab {
    type Target = LabInfo;

    fn deref(&self) -> &LabInfo {
        &self.info
    }
}

impl AdLab {
    /// Starts a lab. Needs root and the packages of `tests/lab/packages.txt`.
    pub async fn start() -> Result<Self> {
        tokio::task::spawn_blocking(Self::start_blocking).await?
    }

    /// [`AdLab::start`] where there is no runtime yet.
    pub fn start_blocking() -> Result<Self> {
        Self::start_kind("clean")
    }

    fn start_kind(kind: &str) -> Result<Self> {
        let (holder, info) = Holder::start("ad-up", &[("LAB_KIND", kind)])?;
        Ok(Self { info, holder })
    }

    /// An account by sAMAccountName.
    ///
    /// # Panics
    /// If the lab was not made with it.
    pub fn account(&self, name: &str) -> &LabAccount {
        self.accounts.get(name).unwrap_or_else(|| panic!("the lab has no account {name}"))
    }

    /// A command that will run in host `mail` or `dc1`. In `mail` its pid is the command's own. It ends when the handle
    /// of the running child is dropped.
    pub fn exec(
        &self,
        host: &str,
        command: impl AsRef<std::ffi::OsStr>,
    ) -> tokio::process::Command {
        let mut prepared = self.holder.exec(host, command);
        prepared.env("KRB5CCNAME", self.ccache("default"));
        prepared
    }

    fn ccache(&self, name: &str) -> String {
        format!("FILE:{}", self.folder.join("cc").join(name).display())
    }

    /// Gets a ticket for `user` with the password of the lab. Returns the value for `KRB5CCNAME`.
    pub async fn kinit(&self, user: &str) -> Result<String> {
        let account = self.account(user);
        self.kinit_with(&account.upn, &account.password).await
    }

    /// Answers for a node that maps this directory and uses its keytab.
    pub fn answers(&self) -> String {
        let reader = self.account("posthouse-read");
        format!(
            "[directory]\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbind_name = '{}'\nbind_password = '{}'\n\
         keytab_file = '{}'\n",
            self.dns_domain,
            self.dc_host,
            self.ca.display(),
            reader.upn,
            reader.password,
            self.keytab.display()
        )
    }

    /// Gets a ticket with any principal (enterprise names allowed) and password.
    pub async fn kinit_with(&self, principal: &str, password: &str) -> Result<String> {
        let ccache = self.ccache(&principal.replace(['@', '/'], "-"));
        let mut kinit = self.exec("mail", "kinit");
        kinit.args(["-E", "-C", "-c", &ccache, principal]);
        feed(kinit, format!("{password}\n").as_bytes()).await?;
        Ok(ccache)
    }

    /// Changes the directory.
    pub async fn admin(&self, operations: &[AdminOp]) -> Result<()> {
        let command = self.exec("dc1", holder::scripts().join("ad-admin"));
        feed(command, &serde_json::to_vec(operations)?).await?;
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
        feed(python, b"").await?;
        Ok(())
    }

    /// Ends the controller: its addresses answer with resets.
    pub async fn dc_stop(&self) -> Result<()> {
        self.holder.script("dc-stop", &[]).await
    }

    /// Starts the controller again and waits until it answers.
    pub async fn dc_start(&self) -> Result<()> {
        self.holder.script("dc-start", &[]).await
    }

    /// Cuts the controller off (packets vanish) or connects it again.
    pub async fn dc_cut(&self, cut: bool) -> Result<()> {
        let state = if cut { "down" } else { "up" };
        let status = self.exec("dc1", "ip").args(["link", "set", "eth0", state]).status().await?;
        if !status.success() {
            bail!("ip link set eth0 {state}: {status}");
        }
        Ok(())
    }
}

/// Starts a lab and runs a test in it, on a runtime whose threads are all inside host `mail`.
///
/// # Panics
/// If the lab does not start or the test fails.
pub fn run<F, Fut>(test: F)
where
    F: FnOnce(AdLab) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    holder::run(AdLab::start_blocking(), |lab| lab.folder.clone(), test);
}

/// As [`run`], in a directory that Exchange was installed in ten years ago: `tests/lab/ad-exchange.py` says what it has.
///
/// # Panics
/// If the lab does not start or the test fails.
pub fn run_exchange<F, Fut>(test: F)
where
    F: FnOnce(AdLab) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    holder::run(AdLab::start_kind("exchange"), |lab| lab.folder.clone(), test);
}
