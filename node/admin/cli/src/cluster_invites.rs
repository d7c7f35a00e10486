//! The invites with which new nodes join the cluster.

use anyhow::{Context, Result, bail, ensure};
use posthouse_api_types::{InviteView, NewInvite, WaitingNode};
use serde_json::json;

use super::{CliSession, prompt::prompt_to_continue, time::format_timestamp};

pub(super) async fn invite(session: &CliSession, host: &str, minutes: Option<u32>) -> Result<()> {
    let body = json!({ "host": host, "minutes": minutes });
    let response = session.post("cluster/invites", &body).await?;
    if session.json {
        return session.print_object(&response);
    }
    let invite: NewInvite = serde_json::from_value(response)
        .context("the node's answer is not the one of this version")?;
    print_invite(&invite);
    Ok(())
}

/// Approves a node that is waiting to join.
pub(super) async fn admit(session: &CliSession, host: Option<&str>, yes: bool) -> Result<()> {
    let invites: Vec<InviteView> = serde_json::from_value(session.get("cluster/invites").await?)
        .context("the node's answer is not the one of this version")?;
    let matches_host =
        |node: &WaitingNode| host.is_none_or(|host| node.host.eq_ignore_ascii_case(host));
    let waiting = invites.into_iter().filter_map(|one| Some((one.id, one.waiting?)));
    let mut waiting: Vec<_> = waiting.filter(|(_, node)| matches_host(node)).collect();
    let Some((invite, node)) = waiting.pop() else {
        bail!("no such node waits; `posthouse cluster invites` lists the codes that were made");
    };
    ensure!(waiting.is_empty(), "several nodes wait: say which, by its host name");
    let WaitingNode { host, from, fingerprint, .. } = node;
    if !session.json {
        say!("{host} at {from} wants to join. The new node must show this fingerprint, too:");
        say!("  {fingerprint}");
    }
    ensure!(yes || prompt_to_continue(session.json)?, "nothing was changed");
    let path = format!("cluster/invites/{invite}/admit");
    let response = session.post(&path, &json!({ "fingerprint": fingerprint })).await?;
    session.print_success(&format!("{host} may join; it knocks again by itself."), &response)
}

/// Prints an invite code with instructions for using it.
pub(super) fn print_invite(invite: &NewInvite) {
    say!("{}", invite.code);
    say!("");
    say!("The code works once, until {}.", format_timestamp(&json!(invite.expires)));
    say!("The set-up of the new node asks for it. Or, where that has a command line:");
    say!("  posthouse join CODE --host HOST --site SITE");
    say!("It has to reach one of: {}", invite.addresses.join(", "));
    say!("To take it back: posthouse cluster revoke {}", invite.id);
}
