//! `posthouse resolve`: where mail for an address is delivered.

use anyhow::Result;
use posthouse_net::percent;

use super::CliSession;

pub(super) async fn resolve(session: &CliSession, address: &str) -> Result<()> {
    let response = session.get(&format!("resolve?address={}", percent::encode(address))).await?;
    if session.json {
        return session.print_object(&response);
    }
    for step in response["steps"].as_array().into_iter().flatten() {
        say!(
            "{}: {}",
            step["address"].as_str().unwrap_or(""),
            step["found"].as_str().unwrap_or("")
        );
    }
    for removed in response["removed_users"].as_array().into_iter().flatten() {
        let text = |key: &str| removed[key].as_str().unwrap_or("");
        say!("{}: {} (posthouse kept list)", text("address"), text("why"));
    }
    let targets: Vec<_> = response["targets"].as_array().into_iter().flatten().collect();
    if targets.is_empty() {
        say!("Mail for {address} is refused.");
    }
    for target in targets {
        let place = if target["user"].is_null() { "another server" } else { "mailbox" };
        say!("→ {place}: {}", target["address"].as_str().unwrap_or(""));
    }
    Ok(())
}
