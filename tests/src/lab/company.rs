//! The lab of a company with two sites and a trusted forest. No controller has a certificate.

use std::{collections::BTreeMap, future::Future, ops::Deref, path::PathBuf};

use anyhow::Result;
use serde::Deserialize;

use super::{AdLab, AdminOp, LabAccount, LabInfo};
use crate::lab_process::{self, LabProcess, run_with_stdin};

/// A domain controller of the company lab.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Controller {
    /// The writable controller at headquarters that holds the PDC role.
    Dc1,
    /// The second writable controller at headquarters.
    Dc2,
    /// The read-only controller of the branch. Of the users' passwords, it stores only `alice`'s.
    Rodc,
    /// The controller of the trusted forest.
    Partner,
}

impl Controller {
    /// Returns the name of the controller's host, for [`AdLab::exec`].
    pub fn name(self) -> &'static str {
        match self {
            Self::Dc1 => "dc1",
            Self::Dc2 => "dc2",
            Self::Rodc => "rodc",
            Self::Partner => "partner-dc",
        }
    }
}

/// The site of the host `mail`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    /// `Default-First-Site-Name`, with the writable controllers.
    Headquarters,
    /// `Branch`, which has only the read-only controller.
    Branch,
}

/// The forest that has a two-way trust with the company's domain.
#[derive(Clone, Debug, Deserialize)]
pub struct PartnerForest {
    /// The DNS name of its only domain.
    pub dns_domain: String,
    /// The Kerberos realm.
    pub realm: String,
    /// The NetBIOS name of the domain.
    pub netbios: String,
    /// The default naming context.
    pub base_dn: String,
    /// The accounts by sAMAccountName.
    pub accounts: BTreeMap<String, LabAccount>,
}

#[derive(Deserialize)]
struct CompanyInfo {
    #[serde(flatten)]
    domain: LabInfo,
    partner: PartnerForest,
}

/// A running company lab. The methods of [`AdLab`] act on [`Controller::Dc1`].
#[derive(Debug)]
pub struct CompanyLab {
    lab: AdLab,
    /// The trusted forest.
    pub partner: PartnerForest,
}

impl Deref for CompanyLab {
    type Target = AdLab;

    fn deref(&self) -> &AdLab {
        &self.lab
    }
}

impl CompanyLab {
    fn start_blocking(site: Site, running: &[Controller]) -> Result<Self> {
        let site = match site {
            Site::Headquarters => "headquarters",
            Site::Branch => "branch",
        };
        let names = running.iter().map(|one| one.name()).collect::<Vec<_>>().join(" ");
        let environment = [("LAB_SITE", site), ("LAB_CONTROLLERS", &names)];
        let (process, CompanyInfo { domain, partner }) =
            LabProcess::start("company-up", &environment)?;
        Ok(Self { lab: AdLab { info: domain, process }, partner })
    }

    /// Returns the controller's DNS name.
    pub fn host(&self, controller: Controller) -> String {
        let domain = match controller {
            Controller::Partner => &self.partner.dns_domain,
            _ => &self.dns_domain,
        };
        format!("{}.{domain}", controller.name())
    }

    /// Returns a krb5.conf that sends a client to this controller, as Windows uses the one in its
    /// site. Pass it with `env KRB5_CONFIG=…`, because [`AdLab::exec`] clears that variable.
    pub fn krb5_conf_for(&self, controller: Controller) -> PathBuf {
        self.folder.join(format!("krb5-{}.conf", controller.name()))
    }

    /// Starts a controller and waits until it responds.
    pub async fn start(&self, controller: Controller) -> Result<()> {
        self.process.script("dc-start", &[controller.name()]).await
    }

    /// Stops a controller, so that connections to it are reset.
    pub async fn stop(&self, controller: Controller) -> Result<()> {
        self.process.script("dc-stop", &[controller.name()]).await
    }

    /// Disconnects a controller from the network, so that packets are dropped, or reconnects it.
    pub async fn set_disconnected(&self, controller: Controller, disconnected: bool) -> Result<()> {
        self.set_host_disconnected(controller.name(), disconnected).await
    }

    /// Drops all packets between the two sites, or passes them again.
    pub async fn set_wan_down(&self, is_down: bool) -> Result<()> {
        let mut tee = self.exec("router", "tee");
        tee.arg("/proc/sys/net/ipv4/ip_forward");
        run_with_stdin(tee, if is_down { b"0" } else { b"1" }).await.map(drop)
    }

    /// Keeps a controller from sending and receiving changes. It still serves its clients.
    pub async fn pause_replication(&self, controller: Controller) -> Result<()> {
        self.process.script("dc-replication", &["pause", controller.name()]).await
    }

    /// Ends the pause. The controllers then catch up within about 15 seconds.
    pub async fn resume_replication(&self, controller: Controller) -> Result<()> {
        self.process.script("dc-replication", &["resume", controller.name()]).await
    }

    /// Returns when `to` has all changes of `from`. It fails if either is paused.
    pub async fn replicate(&self, from: Controller, to: Controller) -> Result<()> {
        self.process.script("dc-replication", &["now", from.name(), to.name()]).await
    }

    /// Returns the objectSid of each user in a controller's domain, by sAMAccountName.
    pub async fn sids(&self, controller: Controller) -> Result<BTreeMap<String, Vec<u8>>> {
        const SCRIPT: &str = "
import json
from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB
lp = LoadParm()
lp.load('/etc/samba/smb.conf')
sam = SamDB(url='/var/lib/samba/private/sam.ldb', session_info=system_session(), lp=lp)
users = sam.search(sam.domain_dn(), expression='(objectClass=user)', attrs=['sAMAccountName', 'objectSid'])
print(json.dumps({str(one['sAMAccountName'][0]): list(one['objectSid'][0]) for one in users}))
";
        let mut python = self.exec(controller.name(), "/usr/bin/python3");
        python.args(["-c", SCRIPT]);
        Ok(serde_json::from_slice(&run_with_stdin(python, b"").await?)?)
    }

    /// Applies operations on a writable controller, which need not be running.
    pub async fn admin_on(&self, controller: Controller, operations: &[AdminOp]) -> Result<()> {
        self.admin_on_host(controller.name(), operations).await
    }
}

/// Starts the company lab with the host `mail` in `site`, and runs a test as [`super::run`] does.
/// Only the controllers in `running` are started. The others are in DNS and refuse connections.
///
/// # Panics
///
/// Panics if the lab does not start or the test fails.
pub fn run_company<F, Fut>(site: Site, running: &[Controller], test: F)
where
    F: FnOnce(CompanyLab) -> Fut + Send + 'static,
    Fut: Future<Output = Result<()>>,
{
    lab_process::run(CompanyLab::start_blocking(site, running), |lab| lab.folder.clone(), test);
}
