//! `posthouse source sites`, `store misplaced` and `store move-to-site`: the sites of mailboxes.

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_api_types::{
    AccountSiteView, MailboxPlacementPage, MailboxPlacementState, MailboxPlacementView,
    SettingInput, SiteAssignmentReason, SiteMovesInput, SiteMovesView, SiteRuleKind, SiteRuleView,
    SiteRulesView,
};
use serde_json::{Value, json};

use super::{
    CliSession,
    output::{TableColumn, sanitized},
    prompt::confirm,
    sources::source_id,
    stores::mailbox_id,
    units::parse_value,
};

const MOVE_RATE_SETTING: &str = "cluster.move_bytes_per_second";

const MAILBOXES: &[TableColumn<MailboxPlacementView>] = &[
    ("MAILBOX", |row| json!(row.name)),
    ("SITE", |row| json!(row.site)),
    ("REASON", |row| json!(describe_reason(row))),
    ("MAILBOX SITE", |row| json!(row.mailbox_site)),
    ("STATE", |row| json!(describe_state(row.state))),
];

const RULES: &[TableColumn<(usize, SiteRuleView)>] = &[
    ("RULE", |(number, _)| json!(number)),
    ("SITE", |(_, rule)| json!(rule.site)),
    ("KIND", |(_, rule)| json!(rule.kind)),
    ("VALUE", |(_, rule)| json!(rule.group_name.as_ref().unwrap_or(&rule.value))),
];

#[derive(Debug, Args)]
pub struct SiteRulesArguments {
    /// Name of the directory connection.
    name: String,
    /// The site of the accounts that match no rule; '' for none.
    #[arg(long, value_name = "SITE")]
    default: Option<String>,
    /// A rule. Can be repeated; the given rules replace all stored sites, and the first match
    /// applies. KIND is ou, group, office, department, title, company, postal_address or
    /// site_attribute. VALUE is a distinguished name, a group name, or a pattern with * and ?.
    #[arg(long, num_args = 3, value_names = ["SITE", "KIND", "VALUE"])]
    rule: Vec<String>,
    /// Remove the sites from all rules.
    #[arg(long, conflicts_with = "rule")]
    no_rules: bool,
    /// Show the result without saving.
    #[arg(long)]
    dry_run: bool,
    /// Maximum number of accounts to list. Those in the wrong site come first.
    #[arg(long, default_value_t = 200)]
    limit: usize,
}

#[derive(Debug, Args)]
pub struct MoveToSiteArguments {
    /// Users and rooms.
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    names: Vec<String>,
    /// Move all mailboxes that `posthouse store misplaced` lists.
    #[arg(long)]
    all: bool,
    /// First set cluster.move_bytes_per_second, which limits all moves from each node, such as
    /// 2MB/s; 0 means unlimited.
    #[arg(long, value_name = "RATE")]
    bandwidth: Option<String>,
    /// Do not ask for confirmation of --all.
    #[arg(long, short)]
    yes: bool,
}

/// Formats the site of an account for a list.
pub(super) fn describe_site(view: &AccountSiteView) -> String {
    match view.effective_site == view.mailbox_site {
        true => view.effective_site.clone(),
        false => format!("{} (mailbox in {})", view.effective_site, view.mailbox_site),
    }
}

fn describe_reason(mailbox: &MailboxPlacementView) -> String {
    match mailbox.reason {
        SiteAssignmentReason::Account => "assigned".to_owned(),
        SiteAssignmentReason::Rule => format!("rule {}", mailbox.rule.unwrap_or_default()),
        SiteAssignmentReason::Default => "default".to_owned(),
        SiteAssignmentReason::Mailbox => "none".to_owned(),
    }
}

fn describe_state(state: MailboxPlacementState) -> &'static str {
    match state {
        MailboxPlacementState::InSite => "in its site",
        MailboxPlacementState::Misplaced => "in the wrong site",
        MailboxPlacementState::Moving => "being moved",
        MailboxPlacementState::NoStore => "its site has no store",
    }
}

/// Shows or changes the rules of a source, and previews their result.
pub(super) async fn rules(session: &CliSession, arguments: SiteRulesArguments) -> Result<()> {
    let path = format!("sources/{}/sites", source_id(session, &arguments.name).await?);
    let mut rules = session.get_as::<SiteRulesView>(&path).await?.body;
    let replaces_rules = arguments.no_rules || !arguments.rule.is_empty();
    let saves = (replaces_rules || arguments.default.is_some()) && !arguments.dry_run;
    if replaces_rules {
        rules.rules.clear();
    }
    for words in arguments.rule.as_chunks::<3>().0 {
        rules.rules.push(parse_rule(session, words).await?);
    }
    if let Some(site) = arguments.default {
        rules.default_site = site;
    }
    if saves {
        rules = session.put_as::<SiteRulesView>(&path, &rules).await?.body;
    }
    let path = format!("{path}/preview?limit={}", arguments.limit);
    let preview = session.post_as::<MailboxPlacementPage>(&path, &rules).await?;
    if session.json {
        return session.print_object(&json!({ "rules": rules, "preview": preview.json }));
    }
    let default_site = if rules.default_site.is_empty() { "(none)" } else { &rules.default_site };
    say!("Default site: {}\n\nRules:", sanitized(default_site));
    session.print_rows(&Value::Null, &Vec::from_iter((1..).zip(rules.rules)), None, RULES)?;
    say!("\nAccounts:");
    print_page(session, &preview)?;
    session.print_outcome(
        "The rules were saved. No mailbox was moved; see `posthouse store misplaced`.",
    );
    Ok(())
}

async fn parse_rule(
    session: &CliSession,
    [site, kind, value]: &[String; 3],
) -> Result<SiteRuleView> {
    let kind = serde_json::from_value(json!(kind)).context("invalid KIND for --rule")?;
    let (value, group_name) = match kind {
        SiteRuleKind::Group => (session.id("groups", value).await?, Some(value.clone())),
        _ => (value.clone(), None),
    };
    Ok(SiteRuleView { kind, value, group_name, site: site.clone() })
}

fn print_page(session: &CliSession, page: &MailboxPlacementPage) -> Result<()> {
    session.print_rows(&Value::Null, &page.items, Some(page.total), MAILBOXES)?;
    say!("In the wrong site: {}; being moved: {}", page.misplaced, page.moving);
    for warning in &page.warnings {
        say!("Warning: {}", sanitized(warning));
    }
    Ok(())
}

pub(super) async fn misplaced(session: &CliSession, limit: usize) -> Result<()> {
    let path = format!("sites/misplaced?limit={limit}");
    let page = session.get_as::<MailboxPlacementPage>(&path).await?;
    if session.json || (page.total == 0 && page.moving == 0 && page.warnings.is_empty()) {
        return session.print_success("No mailbox is in the wrong site.", &page.json);
    }
    print_page(session, &page)
}

pub(super) async fn move_to_site(
    session: &CliSession,
    arguments: MoveToSiteArguments,
) -> Result<()> {
    let MoveToSiteArguments { names, all, bandwidth, yes } = arguments;
    let rate = bandwidth.map(|rate| parse_value(MOVE_RATE_SETTING, &rate)).transpose()?;
    let mut accounts = Vec::new();
    for name in &names {
        accounts.push(mailbox_id(session, name).await?);
    }
    if all && !yes && !confirm("Move all mailboxes that are in the wrong site?", session.json)? {
        bail!("nothing was changed");
    }
    if let Some(value) = rate {
        session.put(&format!("settings/{MOVE_RATE_SETTING}"), &SettingInput { value }).await?;
    }
    let input = SiteMovesInput { accounts, all };
    let rate_changed = session.client.take_changed();
    let moves = session.post_as::<SiteMovesView>("sites/moves", &input).await?;
    // The node cannot tell that a request which queues no move has changed nothing.
    session.override_changed(rate_changed == Some(true) || !moves.queued.is_empty());
    let text = format!(
        "Moves queued: {}. `posthouse store moves` shows the progress.",
        moves.queued.len()
    );
    session.print_success(&text, &moves.json)?;
    for skipped in moves.skipped.iter().filter(|_| !session.json) {
        say!("{} was skipped: {}", sanitized(&skipped.name), describe_state(skipped.state));
    }
    if moves.skipped.iter().any(|skipped| skipped.state == MailboxPlacementState::NoStore) {
        bail!(
            "some sites have no store: add a node there, or assign their accounts to another site"
        );
    }
    Ok(())
}
