//! Ends the standby of a restored cluster, and resumes its work with other systems.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use posthouse_api_types::{Takeover, TakeoverStep, TakeoverStepState};
use posthouse_auth::membership::Membership;
use posthouse_backup::BackupPlans;
use posthouse_directory::{
    Actor, Change, ChangeError, DocumentSpace, FloatingAddresses, NodeInfo, SourceId, Standby,
};
use posthouse_jobs::NodeState;
use posthouse_net::egress;
use posthouse_store::SpoolId;
use uuid::Uuid;

use crate::interface::ClusterControl;

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, thiserror::Error)]
pub enum TakeoverError {
    #[error("this cluster is not on standby")]
    NotOnStandby,
    #[error("the original cluster still accepts connections at {}", .0.join(", "))]
    OriginalIsRunning(Vec<String>),
    #[error(transparent)]
    Change(#[from] ChangeError),
}

enum Action {
    /// The step follows from the end of the standby.
    Resume,
    MachineAccount(SourceId),
    BackupJob(Uuid),
    FloatingAddresses(String, FloatingAddresses),
    Manual,
}

type Step = (String, Action);

pub struct TakeoverService<'a> {
    pub parts: NodeState,
    pub plans: &'a BackupPlans,
    pub cluster: &'a dyn ClusterControl,
}

impl TakeoverService<'_> {
    /// Lists what [`Self::run`] would do.
    pub async fn preview(&self) -> Takeover {
        let Some(standby) = self.standby() else { return Takeover::default() };
        let planned = |(task, action): Step| {
            let is_manual = matches!(action, Action::Manual);
            let state =
                if is_manual { TakeoverStepState::Manual } else { TakeoverStepState::Planned };
            TakeoverStep { task, state, error: None }
        };
        Takeover {
            standby: true,
            backup: Some(standby.backup.0),
            running_nodes: self.running_nodes(standby).await,
            steps: self.steps(standby).await.into_iter().map(planned).collect(),
        }
    }

    /// Takes over. A step that fails does not prevent the others, and names its remedy.
    pub async fn run(&self, actor: Actor, force: bool) -> Result<Takeover, TakeoverError> {
        let standby = self.standby().ok_or(TakeoverError::NotOnStandby)?;
        let running_nodes = self.running_nodes(standby).await;
        if !running_nodes.is_empty() && !force {
            return Err(TakeoverError::OriginalIsRunning(running_nodes));
        }
        let planned = self.steps(standby).await;
        let audit = Change::Audit("took over from the original cluster".to_owned());
        let change = Change::All(vec![Change::remove::<Standby>(Standby::KEY), audit]);
        self.parts.directory.change(actor.clone(), change).await?;
        let mut steps = Vec::new();
        for (task, action) in planned {
            let (state, error) = match self.perform(actor.clone(), action).await {
                Ok(state) => (state, None),
                Err(error) => (TakeoverStepState::Failed, Some(error)),
            };
            steps.push(TakeoverStep { task, state, error });
        }
        Ok(Takeover { standby: false, backup: Some(standby.backup.0), running_nodes, steps })
    }

    /// An unreadable record still means standby, and must not prevent the takeover.
    fn standby(&self) -> Option<Standby> {
        self.parts.directory.get(Standby::KEY).unwrap_or(Some(Standby::default()))
    }

    fn membership(&self) -> Membership {
        Membership::new(self.parts.auth.clone(), self.parts.directory.clone())
    }

    fn original_nodes(&self, standby: Standby) -> Vec<NodeInfo> {
        let mut nodes = self.parts.directory.removed_nodes();
        nodes.retain(|node| node.removed == Some(standby.restored));
        nodes
    }

    fn members(&self) -> Vec<NodeInfo> {
        self.parts.directory.nodes().into_iter().filter(NodeInfo::is_member).collect()
    }

    /// A node of this cluster may have taken the address of an original one.
    async fn running_nodes(&self, standby: Standby) -> Vec<String> {
        let own: Vec<_> = self.members().into_iter().flat_map(|node| node.links).collect();
        let links = self.original_nodes(standby).into_iter().flat_map(|node| node.links);
        let probes = links.filter(|link| !own.contains(link)).map(|link| probe(link, &own));
        join_all(probes.collect::<Vec<_>>()).await.into_iter().flatten().collect()
    }

    async fn steps(&self, standby: Standby) -> Vec<Step> {
        let mut steps = self.resumed_work().await;
        for member in self.membership().machine_accounts() {
            let task =
                format!("Change the password of the computer account {}", member.machine.account);
            steps.push((task, Action::MachineAccount(member.source)));
        }
        for plan in self.plans.list() {
            steps.push((format!("Write backups to {}", plan.place), Action::BackupJob(plan.id)));
        }
        for (site, addresses) in self.parts.directory.get_all::<FloatingAddresses>() {
            let task = format!("Assign the floating address of site {site}");
            steps.push((task, Action::FloatingAddresses(site, addresses)));
        }
        steps.extend(self.manual_tasks(standby).into_iter().map(|task| (task, Action::Manual)));
        steps
    }

    async fn resumed_work(&self) -> Vec<Step> {
        let count = |space| self.parts.directory.documents(space, &[]).len();
        let counted = [
            ("Send the queued messages, which the original may have sent too", self.queued().await),
            ("Synchronise the directory connections", self.parts.directory.ldap_sources().len()),
            ("Collect mail from providers", count(DocumentSpace::CollectionAccount)),
            ("Poll servers with ETRN", count(DocumentSpace::EtrnServer)),
            ("Send alerts and heartbeats to their channels", count(DocumentSpace::AlertChannel)),
        ];
        let counted = counted.into_iter().filter(|(_, count)| *count > 0);
        let always = [
            "Send mail to other servers, and release scheduled messages",
            "Resume certificate orders, migrations, retention, push messages and device wipes",
        ];
        let tasks = counted.map(|(task, count)| format!("{task}: {count}"));
        always.map(str::to_owned).into_iter().chain(tasks).map(|it| (it, Action::Resume)).collect()
    }

    /// Counts the messages in the stores that respond, including the scheduled ones that have become
    /// due during the standby.
    async fn queued(&self) -> usize {
        let scheduled = self.parts.stores.scheduled_messages().await.messages;
        let now = self.parts.env.clock.now();
        let mut count = scheduled.iter().filter(|(_, held)| held.submission.send_at <= now).count();
        for store in self.parts.stores.all() {
            let (client, mut after) = (self.parts.stores.in_store(store), SpoolId(0));
            while let Ok(page) = client.spool(after, u32::MAX, None).await
                && let Some(last) = page.last()
            {
                (after, count) = (last.id, count + page.len());
            }
        }
        count
    }

    fn manual_tasks(&self, standby: Standby) -> Vec<String> {
        let (original, members) = (self.original_nodes(standby), self.members());
        let mut tasks = vec![
            "Point DNS and the firewall at this cluster".to_owned(),
            "Repeat what was changed after the backup, above all disabled users and new passwords"
                .to_owned(),
        ];
        let is_replaced = |node: &&NodeInfo| members.iter().any(|one| one.host == node.host);
        let missing = original.iter().filter(|node| !is_replaced(node));
        let hosts: Vec<_> = missing.map(|node| node.host.as_str()).collect();
        if !hosts.is_empty() {
            tasks.push(format!("Add nodes in place of {}", hosts.join(", ")));
            if !self.membership().machine_accounts().is_empty() {
                tasks.push("Register the service principal names of the added nodes".to_owned());
            }
        }
        if original.iter().map(|node| &node.site).collect::<BTreeSet<_>>().len() > 1 {
            tasks.push("Move the mailboxes back to their sites".to_owned());
        }
        tasks
    }

    async fn perform(&self, actor: Actor, action: Action) -> Result<TakeoverStepState, String> {
        match action {
            Action::Manual => return Ok(TakeoverStepState::Manual),
            Action::Resume => {}
            Action::MachineAccount(source) => {
                self.membership().maintain_account(source).await.map_err(|error| {
                    let remedy = "If the password has changed since the backup, join the domain \
                        again and take over the existing account (directory join --replace).";
                    format!("{error}. {remedy}")
                })?;
            }
            Action::BackupJob(id) => {
                self.plans.take_over(actor, id).await.map_err(|error| {
                    format!("{error}. Then take over this job (backup plan take-over).")
                })?;
            }
            Action::FloatingAddresses(site, saved) => {
                self.activate(actor, site, saved).await.map_err(|error| {
                    format!("{error}. Save the address again when its site has a node.")
                })?;
            }
        }
        Ok(TakeoverStepState::Done)
    }

    async fn activate(
        &self,
        actor: Actor,
        site: String,
        FloatingAddresses { addresses, .. }: FloatingAddresses,
    ) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.members().iter().any(|node| node.site == site),
            "no node is available"
        );
        self.cluster.probe_floating_addresses(site.clone(), addresses.clone()).await?;
        let directory = &self.parts.directory;
        let put = Change::put(site, &FloatingAddresses::new(directory, addresses));
        Ok(directory.change(actor, put).await?)
    }
}

/// Returns `link` if something other than this node accepts a connection there.
async fn probe(link: String, own: &[String]) -> Option<String> {
    let connecting = egress::read_only(egress::connect(link.clone()));
    let stream = tokio::time::timeout(PROBE_TIMEOUT, connecting).await.ok()?.ok()?;
    let (local, peer) = (stream.local_addr().ok()?, stream.peer_addr().ok()?);
    let has_own_port = own.iter().any(|link| link.ends_with(&format!(":{}", peer.port())));
    (local.ip() != peer.ip() || !has_own_port).then_some(link)
}
