//! Joins this data directory to a cluster, for `posthouse join CODE`, the answers file and the
//! set-up wizard. The admission is stored so that, after a crash, the node has either joined or can
//! repeat the join request with the same code and receive the same response.

use std::{net::SocketAddr, path::Path, time::Duration};

use anyhow::{Context, Result, bail};
use clap::{Args, builder::BoolishValueParser};
use posthouse_cluster::{
    Environment, MIN_LEVEL,
    env::BoxFuture,
    join::{Admission, InviteCode, JoinError, JoinRefusal, JoinRequest, request_join},
};
use posthouse_control::{
    cluster::save_branch_answer,
    identity::{self, TrustStore},
    listen::advertised_addresses,
};
use posthouse_datadir::{DataDirectory, NodeConfig, Port, PortProfile};
use posthouse_provisioning::{ClusterJoiner, JoinOutcome};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The interval at which a node that awaits approval repeats its join request.
const APPROVAL_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Options for joining a cluster.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse cluster invite                                 on a node of the cluster: prints the code
  posthouse join CODE --data /var/lib/posthouse            on the new node, before its first start
  posthouse join CODE --host mail2.example.test --site munich --address 10.1.0.2:4041")]
pub(crate) struct JoinArguments {
    /// The code that `posthouse cluster invite` printed.
    code: String,
    /// Host name of this node. Defaults to the system host name.
    #[arg(long)]
    host: Option<String>,
    /// Site of this node. Defaults to the site of the inviting node.
    #[arg(long)]
    site: Option<String>,
    /// If the site is a branch: must it work without its WAN link?
    #[arg(long, requires = "site", value_name = "yes|no", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    independent: Option<bool>,
    /// Address (`host:port`) at which other nodes reach this node. Can be repeated.
    #[arg(long = "address")]
    addresses: Vec<String>,
    /// Ports that the node will use; see `posthouse run --help`.
    #[arg(long, value_enum)]
    listen: Option<PortProfile>,
    /// Rejoin as an existing member that was offline during a CA rotation. The node gets a new
    /// certificate and keeps all its data.
    #[arg(long, conflicts_with_all = ["host", "site", "independent", "addresses", "listen"])]
    again: bool,
}

/// The parameters of a join.
#[derive(Clone, Debug)]
pub(crate) struct JoinOptions {
    /// The invite code.
    pub(crate) code: String,
    pub(crate) host: String,
    /// The site, or empty for the site of the node that handles the request.
    pub(crate) site: String,
    /// The addresses at which other nodes reach this node, or empty to detect them.
    pub(crate) addresses: Vec<String>,
    /// If the site is a branch: whether it must work without its WAN link.
    pub(crate) independent: Option<bool>,
}

/// The result of a successful join.
#[derive(Clone, Debug, serde::Serialize)]
pub(crate) struct JoinSummary {
    /// The name of the cluster.
    pub(crate) cluster: String,
    /// The id assigned to this node.
    pub(crate) node: u64,
}

/// Runs `posthouse join`.
pub(crate) async fn command(data: &Path, arguments: JoinArguments, json: bool) -> Result<()> {
    crate::privileges::switch_to_data_dir_owner(data)?;
    let layout = DataDirectory::create(data)?;
    let mut config = NodeConfig::load(&layout.data)?;
    if arguments.again {
        return rejoin(&layout, &config, &arguments.code, json).await;
    }
    config.profile = arguments.listen.unwrap_or(config.profile);
    let host = arguments
        .host
        .or_else(system_host_name)
        .context("this machine has no host name: specify one with --host")?;
    let (site, addresses) = (arguments.site.unwrap_or_default(), arguments.addresses);
    let independent = arguments.independent;
    let options = JoinOptions { code: arguments.code, host, site, addresses, independent };
    let joined = join_with_retry(&layout, &config, options).await?;
    print_summary(&joined, &layout, json)
}

/// Joins a cluster on behalf of the set-up wizard or the answers file.
#[derive(Clone)]
pub(crate) struct DataDirJoiner {
    /// The data directory of the new node.
    pub(crate) layout: DataDirectory,
    /// The current contents of `node.toml`.
    pub(crate) config: NodeConfig,
}

impl ClusterJoiner for DataDirJoiner {
    fn join(
        &self,
        code: String,
        host: String,
        site: String,
        addresses: Vec<String>,
        independent: Option<bool>,
    ) -> BoxFuture<Result<JoinOutcome, String>> {
        let (layout, config) = (self.layout.clone(), self.config.clone());
        Box::pin(async move {
            let options = JoinOptions { code, host, site, addresses, independent };
            let joined = join(&layout, &config, options).await;
            let joined = joined.map_err(|error| format!("{error:#}"))?;
            Ok(JoinOutcome { cluster: joined.cluster, node: joined.node })
        })
    }
}

/// Obtains a new certificate for an existing member, which must not be running.
async fn rejoin(layout: &DataDirectory, config: &NodeConfig, code: &str, json: bool) -> Result<()> {
    if config.host.is_empty() {
        bail!(
            "{} does not belong to a cluster member: join without --again",
            layout.data.display()
        );
    }
    let folder = layout.links();
    let Some(trust) = TrustStore::load(&folder)? else {
        bail!("this node was never part of a cluster")
    };
    let admission = request_admission(config, code, None, &folder).await?;
    if admission.node.0 != config.id {
        bail!("the cluster identifies this node as {}; nothing was changed", admission.node);
    }
    let (certificate, authorities) = (admission.certificate.clone(), admission.authorities.clone());
    TrustStore { certificate, authorities, peers: admission.peers, ..trust }.save(&folder)?;
    print_summary(&JoinSummary { cluster: admission.cluster, node: config.id }, layout, json)
}

fn print_summary(joined: &JoinSummary, layout: &DataDirectory, json: bool) -> Result<()> {
    if json {
        println!("{}", serde_json::to_string(joined)?);
    } else {
        println!("This is node {} of {} now.", joined.node, joined.cluster);
        println!("Start it with: posthouse run --data {}", layout.data.display());
    }
    Ok(())
}

pub(crate) fn system_host_name() -> Option<String> {
    nix::unistd::gethostname().ok()?.into_string().ok().filter(|name| !name.is_empty())
}

/// Returns whether the same code may succeed later: no member was reachable, the clock is still
/// wrong, the cluster has no quorum, or an administrator has not yet approved the node.
pub(crate) fn is_transient(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref(),
        Some(
            JoinError::Unreachable(_)
                | JoinError::Clock(..)
                | JoinError::Refused(JoinRefusal::NotNow(_) | JoinRefusal::Unconfirmed(_))
        )
    )
}

/// Joins the cluster, and repeats the request until an administrator approves the node or the code
/// expires.
async fn join_with_retry(
    layout: &DataDirectory,
    config: &NodeConfig,
    options: JoinOptions,
) -> Result<JoinSummary> {
    let clock = Environment::real().clock;
    let mut is_waiting = false;
    loop {
        let error = match join(layout, config, options.clone()).await {
            // Once the node is waiting for approval, transient errors are retried as well, because
            // members may become unreachable during the wait.
            Err(error) if is_awaiting_approval(&error) || is_waiting && is_transient(&error) => {
                error
            }
            outcome => return outcome,
        };
        if !std::mem::replace(&mut is_waiting, true) {
            eprintln!(
                "Waiting: {error:#}. Ctrl-C stops waiting but does not withdraw the request."
            );
        }
        clock.sleep(APPROVAL_POLL_INTERVAL).await;
    }
}

fn is_awaiting_approval(error: &anyhow::Error) -> bool {
    let refusal = error.downcast_ref::<JoinError>();
    matches!(refusal, Some(JoinError::Refused(JoinRefusal::Unconfirmed(_))))
}

/// Initialises the data directory as a new node of the cluster that issued the code.
pub(crate) async fn join(
    layout: &DataDirectory,
    config: &NodeConfig,
    options: JoinOptions,
) -> Result<JoinSummary> {
    if !config.host.is_empty() {
        bail!(
            "{} belongs to a node that is already set up; nothing was changed. To join, start \
             with an empty data directory",
            layout.data.display()
        );
    }
    config.check_level()?;
    let host = options.host.to_ascii_lowercase();
    let config = NodeConfig { host, ..config.clone() };
    let config = match options.addresses.is_empty() {
        true => config,
        false => NodeConfig { advertise: options.addresses, ..config },
    };
    let config = with_fixed_port(config)?;
    let site = Some(options.site).filter(|site| !site.is_empty());
    let config = NodeConfig { site: site.clone().unwrap_or(config.site), ..config };
    let admission = request_admission(&config, &options.code, site, &layout.links()).await?;
    if admission.level < MIN_LEVEL {
        bail!(
            "the cluster is at level {}, which this release cannot join. Remove node {} there, \
             update all its nodes to the release of level {MIN_LEVEL}, and join with a new code",
            admission.level,
            admission.node.0
        );
    }
    if let Some(independent) = options.independent {
        save_branch_answer(layout, independent)?;
    }
    save_admission(layout, config, &admission)?;
    Ok(JoinSummary { cluster: admission.cluster, node: admission.node.0 })
}

/// Replaces a dynamic cluster port with one that is currently free, because the other nodes learn
/// the port before this node runs.
fn with_fixed_port(mut config: NodeConfig) -> Result<NodeConfig> {
    let is_dynamic =
        |(port, address): &(Port, SocketAddr)| *port == Port::Nodes && address.port() == 0;
    if let Some((_, address)) = config.addresses().into_iter().find(is_dynamic) {
        let free = std::net::TcpListener::bind(address).context("no port is free")?.local_addr()?;
        config.listen.insert(Port::Nodes, vec![free]);
    }
    Ok(config)
}

/// Sends the join request.
async fn request_admission(
    config: &NodeConfig,
    code: &str,
    site: Option<String>,
    links: &Path,
) -> Result<Admission> {
    let code: InviteCode = code.parse()?;
    let key = identity::key(links)?;
    let request = JoinRequest {
        host: config.host.clone(),
        site,
        addresses: advertised_addresses(config, None),
        version: VERSION.to_owned(),
        level: config.level(),
        public_key: Vec::new(),
    };
    Ok(request_join(&Environment::real(), &code, request, &key).await?)
}

/// Stores the admission. `node.toml` is written last, because it marks the node as set up.
fn save_admission(layout: &DataDirectory, config: NodeConfig, admission: &Admission) -> Result<()> {
    posthouse_auth::seed_vault(&layout.auth(), &admission.vault_key)
        .map_err(|error| anyhow::anyhow!("cannot save the cluster's secrets: {error}"))?;
    let trust = TrustStore {
        certificate: admission.certificate.clone(),
        authorities: admission.authorities.clone(),
        peers: admission.peers.clone(),
        joined: true,
    };
    trust.save(&layout.links())?;
    NodeConfig { id: admission.node.0, ..config }.save(&layout.data)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dynamic_cluster_port_is_fixed_before_joining() {
        let config = NodeConfig { profile: PortProfile::Free, ..NodeConfig::default() };
        let fixed = with_fixed_port(config).unwrap();
        let addresses = advertised_addresses(&fixed, None);
        assert!(addresses.len() == 1 && !addresses[0].ends_with(":0"), "{addresses:?}");
        assert_eq!(advertised_addresses(&with_fixed_port(fixed).unwrap(), None), addresses);
    }

    #[tokio::test]
    async fn join_fails_with_invalid_code_or_configured_node() {
        let folder = tempfile::tempdir().unwrap();
        let layout = DataDirectory::create(folder.path()).unwrap();
        let options = JoinOptions {
            code: "nonsense".into(),
            host: "b".into(),
            site: String::new(),
            addresses: Vec::new(),
            independent: None,
        };
        let error = join(&layout, &NodeConfig::default(), options.clone()).await.unwrap_err();
        assert!(!folder.path().join("node.toml").exists(), "{error:#}");
        let config = NodeConfig { host: "a".into(), ..NodeConfig::default() };
        let error = join(&layout, &config, options).await.unwrap_err();
        assert!(error.to_string().contains("already set up"), "{error:#}");
    }
}
