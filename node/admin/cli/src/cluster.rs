//! `posthouse cluster`: commands for the nodes of the cluster.

use anyhow::Result;
use clap::{Subcommand, ValueEnum, builder::BoolishValueParser};
use posthouse_api_types::{ClusterOperation, InviteInput};

use super::{
    CliSession, cluster_diverged, cluster_invites, cluster_operation::ConfirmOptions,
    cluster_status, units,
};

/// Whether a site is a branch, and of which kind.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum BranchKind {
    /// A branch that must work without its WAN link.
    Independent,
    /// A branch whose mailboxes may depend on the WAN link, and fail over to other sites.
    Dependent,
    /// Not a branch.
    None,
}

#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show nodes, stores, connectivity and warnings.
    #[command(after_help = "\
Examples:
  posthouse cluster status
  posthouse cluster status --json | jq '.nodes[] | select(.reachable | not)'")]
    Status,
    /// Create an invite code with which one new node can join.
    #[command(after_help = "\
Examples:
  posthouse cluster invite                            for any node, valid for cluster.invite_minutes
  posthouse cluster invite --host n2.example.test     only for a node with this host name
  posthouse cluster invite --minutes 1d               valid for one day
  posthouse cluster invite --independent yes          for a branch that must work without its WAN link
  posthouse cluster invite --client-host-name mail.example.test
                                                      also set the name by which clients reach the cluster
Then, on the new node:
  posthouse join CODE --host n2.example.test --site berlin")]
    Invite {
        /// Allow only a node with this host name to use the code.
        #[arg(long, default_value = "")]
        host: String,
        /// Validity period in minutes, or with a unit such as 2h; up to seven days.
        #[arg(long, value_parser = units::parse_minutes)]
        minutes: Option<u32>,
        /// Set the host name by which clients reach the cluster (the setting clients.host_name).
        #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        client_host_name: Option<String>,
        /// For a node at a branch: must the branch work without its WAN link?
        #[arg(long, value_name = "yes|no", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
        independent: Option<bool>,
    },
    /// List invites and their state.
    Invites,
    /// Approve a node that is waiting to join. This is required if the setting
    /// cluster.confirm_joins is enabled.
    #[command(after_help = "\
Examples:
  posthouse cluster admit                        approve the waiting node, after confirmation
  posthouse cluster admit n2.example.test --yes")]
    Admit {
        /// Host name of the node. Can be omitted if only one node is waiting.
        host: Option<String>,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
    },
    /// Revoke an invite.
    #[command(
        after_help = "Example:\n  posthouse cluster revoke 0199f2a1-7c1e-7000-8000-1f2e3d4c5b6a"
    )]
    Revoke {
        /// The id or host name that `posthouse cluster invites` shows.
        invite: String,
    },
    /// Permanently remove a node. This is rejected while the node holds the only copy of any data.
    #[command(after_help = "\
Examples:
  posthouse cluster remove n3 --dry-run      show the steps and anything that blocks them
  posthouse cluster remove n3                a running node: run `posthouse cluster leave` on it to move its mailboxes first
  posthouse cluster remove n3 --force        a failed node that held the only copy of some data")]
    Remove {
        /// Node number or host name.
        node: String,
        /// Remove a node that will not return, even if data is lost. The affected data is listed
        /// first.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Move all data off this node and remove the node from the cluster.
    #[command(
        after_help = "Example, on the node that leaves:\n  posthouse cluster leave --dry-run"
    )]
    Leave {
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Create an invite code for a replacement node, which takes over the stores and the voting
    /// role of a failed node.
    #[command(after_help = "\
Example:
  posthouse cluster replace n3
Then, on the new node:
  posthouse join CODE --host n4.example.test")]
    Replace {
        /// Number or host name of the failed node.
        node: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Assign a node to another site.
    #[command(after_help = "Example:\n  posthouse cluster set-site n3 hamburg")]
    SetSite {
        /// Node number or host name.
        node: String,
        /// Name of the site.
        site: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Declare whether a site is a branch, and whether it must work without its WAN link.
    #[command(after_help = "Example:\n  posthouse cluster set-branch hamburg independent")]
    SetBranch {
        /// Name of the site.
        site: String,
        /// The kind of branch.
        kind: BranchKind,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Rotate the CA that issues node certificates, without downtime.
    #[command(after_help = "\
Examples:
  posthouse cluster rotate-ca                issue certificates from a new CA to all nodes, then retire the old CA
  posthouse cluster status                   show which nodes still need a new certificate
  posthouse cluster rotate-ca --finish       do not wait for offline nodes; they must rejoin with an invite code")]
    RotateCa {
        /// Stop trusting the old CA now, without waiting for offline nodes.
        #[arg(long)]
        finish: bool,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Promote one replica of a store that has permanently lost its quorum. Possible data loss is
    /// reported first.
    #[command(after_help = "\
Example, with two nodes of which the first is lost:
  posthouse cluster promote 1 n2 --dry-run
  posthouse cluster promote 1 n2")]
    Promote {
        /// Number of the store.
        store: u64,
        /// Number or host name of the node whose replica is promoted.
        node: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Skip a log entry that no replica can apply, and restart the nodes that have a replica.
    /// `posthouse alert list` shows the group and the index.
    SkipEntry {
        /// Number of the store, or 0 for the configuration database.
        group: u64,
        /// Index of the entry.
        index: u64,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Resume service on the remaining nodes when permanent node loss has made mailboxes
    /// unavailable or settings read-only.
    Recover(super::recover::RecoverArguments),
    /// Restore or discard replicas that have changes which the cluster has lost.
    #[command(subcommand)]
    Diverged(cluster_diverged::DivergedCommand),
    /// Make all clients synchronise again after this node was restored from a snapshot or a VM
    /// backup.
    #[command(after_help = "Example:\n  posthouse cluster restored")]
    Restored {
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
}

pub(super) async fn cluster(session: &CliSession, command: ClusterCommand) -> Result<()> {
    match command {
        ClusterCommand::Status => status(session).await,
        ClusterCommand::Invite { host, minutes, client_host_name, independent } => {
            let input = InviteInput { host, minutes, independent };
            cluster_invites::create(session, input, client_host_name).await
        }
        ClusterCommand::Invites => cluster_invites::list(session).await,
        ClusterCommand::Admit { host, yes } => {
            cluster_invites::admit(session, host.as_deref(), yes).await
        }
        ClusterCommand::Revoke { invite } => cluster_invites::revoke(session, &invite).await,
        command => run_operation(session, command).await,
    }
}

async fn run_operation(session: &CliSession, command: ClusterCommand) -> Result<()> {
    match command {
        // This arm is never reached, because `dispatch` handles the command itself.
        ClusterCommand::Recover(_) => Ok(()),
        ClusterCommand::Remove { node, force, confirm } => {
            let operation = ClusterOperation::Remove { node: session.node_id(&node).await?, force };
            session
                .run_operation(operation, confirm, &format!("Node {node} is being removed."))
                .await
        }
        ClusterCommand::SkipEntry { group, index, confirm } => {
            let done = "The replicas have recorded the decision, and their nodes are restarting.";
            session.run_operation(ClusterOperation::SkipEntry { group, index }, confirm, done).await
        }
        ClusterCommand::Diverged(command) => cluster_diverged::run(session, command).await,
        ClusterCommand::Restored { confirm } => {
            let done = "The synchronisation states are being renewed.";
            session.run_operation(ClusterOperation::Restored, confirm, done).await
        }
        ClusterCommand::Leave { confirm } => {
            let done =
                "This node is moving its data to other nodes and will then leave the cluster.";
            session.run_operation(ClusterOperation::Leave, confirm, done).await
        }
        ClusterCommand::Replace { node, confirm } => {
            let operation = ClusterOperation::Replace { node: session.node_id(&node).await? };
            let done = format!("The node that joins with this code replaces {node}.");
            session.run_operation(operation, confirm, &done).await
        }
        ClusterCommand::SetSite { node, site, confirm } => {
            let done = format!("Node {node} was assigned to the site {site}.");
            let operation = ClusterOperation::SetSite { node: session.node_id(&node).await?, site };
            session.run_operation(operation, confirm, &done).await
        }
        ClusterCommand::SetBranch { site, kind, confirm } => {
            let independent = match kind {
                BranchKind::Independent => Some(true),
                BranchKind::Dependent => Some(false),
                BranchKind::None => None,
            };
            let done = format!("The site {site} was changed.");
            session
                .run_operation(ClusterOperation::SetBranch { site, independent }, confirm, &done)
                .await
        }
        ClusterCommand::RotateCa { finish, confirm } => {
            let done = if finish {
                "The old CA is no longer trusted."
            } else {
                "The new CA is issuing node certificates. The old CA is retired automatically \
                 when all nodes have one."
            };
            session.run_operation(ClusterOperation::RotateAuthority { finish }, confirm, done).await
        }
        ClusterCommand::Promote { store, node, confirm } => {
            let operation =
                ClusterOperation::Promote { store, node: session.node_id(&node).await? };
            let done = format!("Store {store} continues with the replica on node {node}.");
            session.run_operation(operation, confirm, &done).await
        }
        ClusterCommand::Status
        | ClusterCommand::Invite { .. }
        | ClusterCommand::Invites
        | ClusterCommand::Admit { .. }
        | ClusterCommand::Revoke { .. } => Ok(()),
    }
}

async fn status(session: &CliSession) -> Result<()> {
    if session.json {
        return session.print_object(&session.get("cluster").await?);
    }
    for line in cluster_status::lines(&session.cluster_status().await?) {
        say!("{line}");
    }
    Ok(())
}
