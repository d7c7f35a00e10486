//! The invites with which new nodes join the cluster.

use anyhow::{Result, bail, ensure};
use posthouse_api_types::{
    InviteInput, InviteState, InviteView, NewInvite, NodeApprovalInput, SettingInput, SettingView,
    WaitingNode,
};
use serde_json::{Value, json};

use super::{
    CliSession, cluster_operation::node_name, lookup::pick, output::TableColumn,
    prompt::prompt_to_continue, time::format_utc,
};

const CLIENT_HOST_NAME: &str = "clients.host_name";

/// A row has the name of the node that has joined with the invite.
const INVITES: &[TableColumn<(InviteView, Option<String>)>] = &[
    ("STATE", |(invite, _)| json!(invite.state)),
    ("HOST", |(invite, _)| json!(invite.host)),
    ("EXPIRES", |(invite, _)| json!(format_utc(invite.expires))),
    ("USED BY", |(_, node)| json!(node)),
    ("WAITING", |(invite, _)| json!(invite.waiting.as_ref().map(|node| &node.host))),
    ("ID", |(invite, _)| json!(invite.id)),
];

pub(super) async fn list(session: &CliSession) -> Result<()> {
    let invites = session.get_as::<Vec<InviteView>>("cluster/invites").await?;
    if session.json {
        return session.print_object(&invites.json);
    }
    let status = session.cluster_status().await?;
    let row = |invite: &InviteView| (invite.clone(), invite.node.map(|id| node_name(&status, id)));
    let rows: Vec<_> = invites.body.iter().map(row).collect();
    session.print_rows(&invites.json, &rows, None, INVITES)
}

/// Revokes the invite with this id, or the open one for this host name.
pub(super) async fn revoke(session: &CliSession, wanted: &str) -> Result<()> {
    let invites = session.get_as::<Vec<InviteView>>("cluster/invites").await?.body;
    let is_open = |one: &InviteView| one.state == InviteState::Open;
    let has_open = invites.iter().any(|one| is_open(one) && one.host.eq_ignore_ascii_case(wanted));
    let candidates = invites.into_iter().filter(|one| !has_open || is_open(one));
    let invite = pick(candidates, "invite", wanted, |one| match one.host.as_str() {
        "" => (one.id, one.id.to_string()),
        host => (one.id, host.to_owned()),
    })?;
    if invite.state == InviteState::Revoked {
        session.override_changed(false);
    } else {
        session.delete(&format!("cluster/invites/{}", invite.id)).await?;
    }
    session.print_success("The invite was revoked.", &Value::Null)
}

pub(super) async fn create(
    session: &CliSession,
    input: InviteInput,
    client_host_name: Option<String>,
) -> Result<()> {
    // The name is set first, so that an invalid one does not leave an unused invite behind.
    if let Some(name) = client_host_name {
        let input = SettingInput { value: json!(name) };
        session.put(&format!("settings/{CLIENT_HOST_NAME}"), &input).await?;
    }
    let invite = session.post_as::<NewInvite>("cluster/invites", &input).await?;
    if session.json {
        return session.print_object(&invite.json);
    }
    print_invite(&invite);
    let settings = session.get_as::<Vec<SettingView>>("settings").await?.body;
    if settings.iter().any(|setting| setting.name == CLIENT_HOST_NAME && setting.value == "") {
        say!("");
        say!("The cluster has no client host name, so each client depends on one node. To set it:");
        say!("  posthouse setting set {CLIENT_HOST_NAME} NAME");
    }
    Ok(())
}

/// Approves a node that is waiting to join.
pub(super) async fn admit(session: &CliSession, host: Option<&str>, yes: bool) -> Result<()> {
    let invites = session.get_as::<Vec<InviteView>>("cluster/invites").await?.body;
    let matches_host =
        |node: &WaitingNode| host.is_none_or(|host| node.host.eq_ignore_ascii_case(host));
    let waiting = invites.into_iter().filter_map(|one| Some((one.id, one.waiting?)));
    let mut waiting: Vec<_> = waiting.filter(|(_, node)| matches_host(node)).collect();
    let Some((invite, node)) = waiting.pop() else {
        bail!("no matching node is waiting to join; `posthouse cluster invites` lists the invites");
    };
    ensure!(waiting.is_empty(), "several nodes are waiting to join: specify a host name");
    let WaitingNode { host, from, fingerprint, .. } = node;
    if !session.json {
        say!(
            "{host} at {from} is requesting to join. Verify that the new node shows this \
             fingerprint:"
        );
        say!("  {fingerprint}");
    }
    ensure!(yes || prompt_to_continue(session.json)?, "nothing was changed");
    let path = format!("cluster/invites/{invite}/admit");
    let response = session.post(&path, &NodeApprovalInput { fingerprint }).await?;
    session.print_success(
        &format!("{host} was approved and will retry the join automatically."),
        &response,
    )
}

/// Prints an invite code with instructions for using it.
pub(super) fn print_invite(invite: &NewInvite) {
    say!("{}", invite.code);
    say!("");
    say!("The code can be used once and expires at {}.", format_utc(invite.expires));
    say!("Enter it during the setup of the new node, or run this command there:");
    say!("  posthouse join CODE --host HOST --site SITE");
    say!("The new node must be able to reach one of: {}", invite.addresses.join(", "));
    say!("To revoke the code: posthouse cluster revoke {}", invite.id);
}
