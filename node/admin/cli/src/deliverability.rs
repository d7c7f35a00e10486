//! `posthouse deliverability`: how large providers treat outbound mail, and the routes to them.

use anyhow::Result;
use clap::{Args, Subcommand};
use posthouse_api_types::{
    Deliverability, DomainRequirementsView, PauseView, ProviderResults, RelayTestInput, RelayView,
    SenderRequirement, SenderRequirementState, SenderRequirements, format_utc,
};

use crate::{
    CliSession,
    output::{sanitized, table},
    relay::{RelayArguments, is_unset, test_relay},
};

const PROVIDERS: [&str; 6] = ["google", "outlook", "microsoft365", "yahoo", "icloud", "gmx"];

#[derive(Debug, Args)]
pub struct DeliverabilityArguments {
    /// The number of days up to and including today, at most 366.
    #[arg(long, default_value_t = 7)]
    days: u16,
    #[command(subcommand)]
    command: Option<RouteCommand>,
}

#[derive(Debug, Subcommand)]
enum RouteCommand {
    /// Send the mail for all domains that a provider hosts through a smart host.
    #[command(
        after_help = "Example:\n  posthouse deliverability route outlook smtp.provider.example --user company"
    )]
    Route {
        /// The provider that receives the mail.
        #[arg(value_parser = PROVIDERS)]
        provider: String,
        #[command(flatten)]
        relay: RelayArguments,
    },
    /// Authenticate to a provider's smart host and check that it accepts a recipient, without
    /// sending mail.
    TestRoute {
        /// The provider that receives the mail.
        #[arg(value_parser = PROVIDERS)]
        provider: String,
        /// A recipient address at that provider.
        recipient: String,
    },
    /// Remove a provider's route, so that its mail is sent like any other.
    RemoveRoute {
        /// The provider that receives the mail.
        #[arg(value_parser = PROVIDERS)]
        provider: String,
    },
}

pub(super) async fn deliverability(
    session: &CliSession,
    arguments: DeliverabilityArguments,
) -> Result<()> {
    let path = |provider: &str| format!("deliverability/routes/{provider}");
    match arguments.command {
        None => show(session, arguments.days).await,
        Some(RouteCommand::Route { provider, relay }) => {
            let input = relay.into_input()?;
            let route = session.put_as::<RelayView>(&path(&provider), &input).await?;
            let text = format!(
                "Mail for {provider} is sent through {}:{}. The SPF records must authorise this \
                 smart host: run posthouse deliverability to check them.",
                route.host, route.port
            );
            session.print_success(&text, &route.json)
        }
        Some(RouteCommand::TestRoute { provider, recipient }) => {
            let input = RelayTestInput { domain: None, provider: Some(provider), recipient };
            test_relay(session, &input).await
        }
        Some(RouteCommand::RemoveRoute { provider }) => {
            let text = match is_unset(session, &path(&provider)).await {
                true => "No route was set for this provider.",
                false => "The route was removed.",
            };
            session.print_state(text, &session.delete(&path(&provider)).await?)
        }
    }
}

async fn show(session: &CliSession, days: u16) -> Result<()> {
    let overview = session.get_as::<Deliverability>(&format!("deliverability?days={days}")).await?;
    // The counts appear before the DNS lookups, which can be slow.
    if !session.json {
        print_lines(&problem_lines(&overview));
        print_lines(&provider_lines(&overview));
    }
    for host in &overview.silent {
        eprintln!("{host} did not respond or runs an older release; its mail is not included.");
    }
    let checked = session.get_as::<SenderRequirements>("deliverability/requirements").await?;
    if session.json {
        let mut both = overview.json;
        both["domains"] = checked.json["domains"].clone();
        return session.print_object(&both);
    }
    print_lines(&requirement_lines(&checked.domains));
    Ok(())
}

/// Replies and DNS records come from other servers, so every line is sanitised.
fn print_lines(lines: &[String]) {
    for line in lines {
        say!("{}", sanitized(line));
    }
}

/// Returns the pauses of all destinations, or `None` after a warning if they cannot be read.
pub(super) async fn pauses(session: &CliSession) -> Option<Vec<PauseView>> {
    let overview = session.get_as::<Deliverability>("deliverability?days=1").await;
    let overview = overview.inspect_err(|error| {
        eprintln!("The paused destinations cannot be read: {}", sanitized(&format!("{error:#}")));
    });
    Some(overview.ok()?.body.providers.into_iter().flat_map(|provider| provider.pauses).collect())
}

pub(super) fn print_pauses(pauses: &[PauseView]) {
    print_lines(&pause_lines(pauses));
}

fn pause_lines(pauses: &[PauseView]) -> Vec<String> {
    let mut lines = Vec::new();
    for pause in pauses.iter().filter(|pause| !pause.resuming) {
        let until = format_utc(pause.until);
        lines.push(format!("Mail to {} is paused until {until}.", pause.destination));
        lines.push(format!("  Reply: {}", pause.reply));
    }
    lines
}

fn problem_lines(overview: &Deliverability) -> Vec<String> {
    let remedy = |text: &str| format!("  Remedy: {text}");
    let mut lines = Vec::new();
    for provider in &overview.providers {
        for refusal in &provider.refusals {
            let (node, since) = (&refusal.node, format_utc(refusal.since));
            lines.push(refusal.description.clone());
            lines.push(format!("  From {node} to {} since {since}", refusal.domains.join(", ")));
            lines.push(format!("  Reply: {}", refusal.reply));
            lines.push(remedy(&refusal.remedy));
        }
        if let Some(id) = &provider.id
            && provider.route.is_none()
            && !provider.refusals.is_empty()
        {
            lines.push(format!("  To use a smart host: posthouse deliverability route {id} HOST"));
        }
        lines.extend(pause_lines(&provider.pauses));
    }
    for report in &overview.reports {
        lines.extend([report.description.clone(), remedy(&report.remedy)]);
    }
    for listing in &overview.listings {
        lines.extend([listing.description.clone(), remedy(&listing.remedy)]);
    }
    if lines.is_empty() {
        lines.push("No refusals, pauses, reported failures or listings are known.".to_owned());
    }
    lines.push(String::new());
    lines
}

fn provider_lines(overview: &Deliverability) -> Vec<String> {
    let row = |provider: &ProviderResults| {
        let route = provider.route.as_ref().map(|route| format!("{}:{}", route.host, route.port));
        vec![
            provider.name.clone(),
            provider.delivered.to_string(),
            provider.deferred.to_string(),
            provider.refused.to_string(),
            state(provider).to_owned(),
            route.unwrap_or_default(),
        ]
    };
    let period = format!("PROVIDER (DAYS: {})", overview.days);
    let heading = [period.as_str(), "DELIVERED", "DEFERRED", "REFUSED", "STATE", "ROUTE"];
    let mut rows = vec![heading.map(String::from).to_vec()];
    rows.extend(overview.providers.iter().map(row));
    let mut lines = table(&rows);
    lines.push(String::new());
    lines
}

fn state(provider: &ProviderResults) -> &'static str {
    if !provider.refusals.is_empty() {
        "refusing"
    } else if provider.pauses.iter().any(|pause| !pause.resuming) {
        "paused"
    } else if !provider.pauses.is_empty() {
        "resuming"
    } else {
        ""
    }
}

const fn heading(requirement: SenderRequirement) -> &'static str {
    match requirement {
        SenderRequirement::Spf => "SPF",
        SenderRequirement::Dkim => "DKIM",
        SenderRequirement::Dmarc => "DMARC",
        SenderRequirement::Alignment => "ALIGNMENT",
        SenderRequirement::Tls => "TLS",
        SenderRequirement::ReverseDnsIpv4 => "PTR4",
        SenderRequirement::ReverseDnsIpv6 => "PTR6",
        SenderRequirement::BlockLists => "DNSBL",
    }
}

/// Returns a table of all checks, followed by the reasons and remedies. A check of the nodes'
/// addresses is the same for all domains, and is explained once.
fn requirement_lines(domains: &[DomainRequirementsView]) -> Vec<String> {
    let Some(first) = domains.first() else { return Vec::new() };
    let headings = first.checks.iter().map(|check| heading(check.requirement));
    let mut rows = vec![["DOMAIN"].into_iter().chain(headings).map(String::from).collect()];
    let mut notes: Vec<([&str; 3], Vec<&str>)> = Vec::new();
    for DomainRequirementsView { domain, checks, .. } in domains {
        let mut row = vec![domain.clone()];
        for check in checks {
            row.push(String::from(match check.state {
                SenderRequirementState::Met => "ok",
                SenderRequirementState::NotMet => "FAILS",
                SenderRequirementState::NotChecked => "unknown",
                SenderRequirementState::NotApplicable => "-",
            }));
            let note = [heading(check.requirement), check.reason.as_str(), check.remedy.as_str()];
            match notes.iter_mut().find(|(known, _)| *known == note) {
                Some((_, names)) => names.push(domain),
                None if check.remedy.is_empty() => {}
                None => notes.push((note, vec![domain.as_str()])),
            }
        }
        rows.push(row);
    }
    let mut lines = table(&rows);
    for ([name, reason, remedy], names) in notes {
        lines.push(format!("{name} of {}: {reason}", names.join(", ")));
        lines.push(format!("  Remedy: {remedy}"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn refusal_comes_with_its_remedy_and_the_command_for_a_route() {
        let refusal = json!({
            "destination": "Outlook.com", "description": "Mail is refused.", "node": "n1",
            "sender_domain": null, "domains": ["a.test"], "reply": "550 no", "remedy": "Ask.",
            "since": 0, "last": 0, "count": 3,
        });
        let outlook = json!({
            "id": "outlook", "name": "Outlook.com", "delivered": 1, "deferred": 2, "refused": 3,
            "route": null, "refusals": [refusal], "pauses": [],
        });
        let overview =
            json!({"days": 7, "providers": [outlook], "reports": [], "listings": [], "silent": []});
        let overview: Deliverability = from_value(overview).unwrap();
        let expected = [
            "Mail is refused.",
            "  From n1 to a.test since 1970-01-01T00:00:00Z",
            "  Reply: 550 no",
            "  Remedy: Ask.",
            "  To use a smart host: posthouse deliverability route outlook HOST",
            "",
            "PROVIDER (DAYS: 7)  DELIVERED  DEFERRED  REFUSED  STATE     ROUTE",
            "Outlook.com         1          2         3        refusing",
            "",
        ];
        assert_eq!([problem_lines(&overview), provider_lines(&overview)].concat(), expected);
    }

    #[test]
    fn fault_that_domains_share_is_explained_once() {
        let checks = json!([
            {"requirement": "spf", "state": "met", "reason": "Fine.", "remedy": ""},
            {"requirement": "reverse_dns_ipv6", "state": "not_met", "reason": "None.", "remedy": "Ask."},
        ]);
        let domains: [DomainRequirementsView; 2] = ["a.test", "b.test"].map(|name| {
            from_value(json!({"domain": name, "is_alias": false, "checks": checks})).unwrap()
        });
        let expected = [
            "DOMAIN  SPF  PTR6",
            "a.test  ok   FAILS",
            "b.test  ok   FAILS",
            "PTR6 of a.test, b.test: None.",
            "  Remedy: Ask.",
        ];
        assert_eq!(requirement_lines(&domains), expected);
    }
}
