//! `posthouse resolve`: where mail for an address is delivered.

use anyhow::Result;
use posthouse_api_types::{ForwardSource, ResolutionView};
use posthouse_net::percent;

use super::{CliSession, forwards, output::sanitized};

pub(super) async fn resolve(session: &CliSession, address: &str) -> Result<()> {
    let path = format!("resolve?address={}", percent::encode(address));
    let resolution = session.get_as::<ResolutionView>(&path).await?;
    if session.json {
        return session.print_object(&resolution.json);
    }
    for step in &resolution.steps {
        say!("{}: {}", step.address, step.found);
    }
    for removed in &resolution.removed_users {
        say!("{}: {} (posthouse retained-mailbox list)", removed.address, removed.why);
    }
    if resolution.targets.is_empty() {
        say!("Mail for {address} is rejected.");
    }
    for target in &resolution.targets {
        let destination = if target.user.is_none() { "another server" } else { "mailbox" };
        say!("→ {destination}: {}", target.address);
    }
    for forward in &resolution.forwards {
        let note = if forward.suspended { " (suspended)" } else { "" };
        let source = match forward.source {
            ForwardSource::MailRule | ForwardSource::SieveScript => "the rules of",
            ForwardSource::AdministratorScript => "the administrator's script for",
            ForwardSource::MailFlowRule => "a mail flow rule for",
            ForwardSource::Offboarding => "the offboarding policy of",
            ForwardSource::UserForwarding => "the forwarding of",
            ForwardSource::Alias => "the alias",
            ForwardSource::Directory => "the directory entry of",
        };
        let from = if forward.from == "*" { "all mailboxes" } else { &forward.from };
        let to = forwards::recipient(forward);
        say!("→ {source} {} can forward mail to {}{note}", sanitized(from), sanitized(&to));
    }
    if resolution.forwards_incomplete {
        say!("{}", forwards::INCOMPLETE);
    }
    Ok(())
}
