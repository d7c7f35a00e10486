//! The `spam` commands: rule scores, DNS block lists and training.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use posthouse_api_types::AlertView;
use posthouse_filter::{
    api::{DnsblEntry, FolderTrainingResult, SpamFilterPatch, SpamFilterView},
    dnsbl::{DnsblKind, public_name},
    spam_score::format_points,
    spamhaus::without_key,
};
use serde_json::json;

use crate::{CliSession, layout::hanging, output::sanitized, sharing, spam_evaluation::evaluate};

#[derive(Debug, Subcommand)]
pub enum SpamCommand {
    /// Show the training state of each domain, users' markings and the DNS block lists.
    Status,
    /// List the built-in rules and their scores.
    Rules,
    /// Set the score of a built-in rule.
    Score {
        /// The name of the rule.
        rule: String,
        /// The score, such as 2.5. 0 disables the rule. Omit it to restore the default.
        #[arg(allow_negative_numbers = true, value_parser = parse_score)]
        score: Option<i32>,
    },
    /// Add or change a DNS block list. By adding a list, you accept its operator's terms of use.
    Dnsbl {
        /// The DNS zone of the list, such as zen.spamhaus.org.
        zone: String,
        /// Add it as a list of link domains (URIBL) instead of IP addresses.
        #[arg(long)]
        uribl: bool,
        /// The score of a listing. Without this option the stored score is kept; a new list starts
        /// with the built-in rules.
        #[arg(long, allow_negative_numbers = true, value_parser = parse_score)]
        score: Option<i32>,
        /// Remove the list's own score and use the built-in rules.
        #[arg(long, conflicts_with = "score")]
        default_score: bool,
        /// Keep the list, but do not query it.
        #[arg(long)]
        disable: bool,
        /// A description for administrators. An empty text removes it.
        #[arg(long)]
        description: Option<String>,
    },
    /// Use the Spamhaus lists ZEN and DBL with a key for the Data Query Service (DQS), which is
    /// prompted for. By adding them, you accept their terms of use.
    Spamhaus {
        /// Read the key from standard input.
        #[arg(long)]
        key_stdin: bool,
        /// Use the public mirrors, which need no key but refuse many hosting providers.
        #[arg(long, conflicts_with = "key_stdin")]
        public: bool,
    },
    /// Complete the go-live task for DNS block lists without adding a list.
    NoDnsbl,
    /// Train the Bayes classifier now on Junk and on the mail that users have answered or filed.
    Train {
        /// The domain whose users' mail is read. Defaults to the primary domain.
        domain: Option<String>,
    },
    /// Train a temporary classifier on older mail, and show its errors in the newest month.
    Evaluate {
        /// The domain whose users' mail is read. Defaults to the primary domain.
        domain: Option<String>,
    },
}

/// Parses points into tenths of a point.
fn parse_score(text: &str) -> Result<i32, &'static str> {
    let points = text.parse::<f64>().ok().filter(|points| points.abs() <= 100.0);
    points.map(|points| (points * 10.0).round() as i32).ok_or("expected a number from -100 to 100")
}

pub(super) async fn spam(session: &CliSession, command: SpamCommand) -> Result<()> {
    let view = session.get_as::<SpamFilterView>("spam-filter").await?;
    let mut patch = SpamFilterPatch::default();
    match command {
        SpamCommand::Rules if session.json => return session.print_object(&view.json),
        SpamCommand::Status => {
            let problems = list_problems(session, &view.lists).await;
            if session.json {
                let mut status = view.json;
                status["list_problems"] = json!(problems);
                return session.print_object(&status);
            }
            print_status(&view, &problems.unwrap_or_default());
            return Ok(());
        }
        SpamCommand::Rules => {
            print_rules(&view);
            return Ok(());
        }
        SpamCommand::Train { domain } => return train(session, domain.as_deref()).await,
        SpamCommand::Evaluate { domain } => return evaluate(session, domain.as_deref()).await,
        SpamCommand::Score { rule, score } => patch.rules = [(rule, score)].into(),
        SpamCommand::Spamhaus { public: true, .. } => patch.spamhaus_key = Some(String::new()),
        SpamCommand::Spamhaus { key_stdin, .. } => patch.spamhaus_key = Some(read_key(key_stdin)?),
        SpamCommand::NoDnsbl => patch.lists_declined = Some(true),
        SpamCommand::Dnsbl { zone, uribl, score, default_score, disable, description } => {
            let lists = view.lists.iter().map(|list| (&list.zone, list.kind));
            let mut known = lists.chain(view.suggested_lists.iter().map(|it| (&it.zone, it.kind)));
            let given = if uribl { DnsblKind::Domains } else { DnsblKind::Addresses };
            let shown = without_key(&zone);
            let kind = known.find(|it| it.0.eq_ignore_ascii_case(shown)).map_or(given, |it| it.1);
            let stored = view.lists.iter().find(|list| list.zone.eq_ignore_ascii_case(shown));
            let score = score.or(stored.and_then(|list| list.score)).filter(|_| !default_score);
            patch.lists.push(DnsblEntry { zone, kind, enabled: !disable, score, description });
        }
    }
    session
        .print_success("The spam filter was changed.", &session.patch("spam-filter", &patch).await?)
}

fn read_key(from_stdin: bool) -> Result<String> {
    let key = match from_stdin {
        true => crate::prompt::read_line()?.as_str().to_owned(),
        false => rpassword::prompt_password("DQS key: ")
            .context("cannot prompt for the key without a terminal: use --key-stdin")?,
    };
    ensure!(!key.trim().is_empty(), "no key was entered: use --public for the public mirrors");
    Ok(key)
}

/// Returns the problem of each failing list by its zone, or `None` after a warning if the alerts
/// cannot be read.
async fn list_problems(
    session: &CliSession,
    lists: &[DnsblEntry],
) -> Option<BTreeMap<String, String>> {
    let alerts = session.get_as::<Vec<AlertView>>("alerts").await.inspect_err(|error| {
        eprintln!("The problems of the lists cannot be read: {}", sanitized(&format!("{error:#}")));
    });
    let alerts = alerts.ok()?.body;
    let problem_of = |list: &DnsblEntry| {
        let (mut all, name) = (alerts.iter().map(|alert| &alert.problem), public_name(&list.zone));
        let problem = all.find(|it| it.kind == "filter_failed" && it.subject == name)?;
        Some((list.zone.clone(), problem.message.clone()))
    };
    Some(lists.iter().filter_map(problem_of).collect())
}

fn print_status(view: &SpamFilterView, problems: &BTreeMap<String, String>) {
    for state in &view.training {
        say!("{}: {}", state.name, if state.active { "active" } else { "not active yet" });
        if state.linear_model {
            say!("  linear model: in use");
        } else {
            say!(
                "  linear model: not in use (it needs 3,000 messages, of which 10 to 60 % are spam)"
            );
        }
        say!("  legitimate messages trained: {} ({} required)", state.ham, view.required_ham);
        say!("  spam messages trained: {} ({} required)", state.spam, view.required_spam);
        say!("  marked by users: {} as spam, {} as not spam", state.marked_spam, state.marked_ham);
    }
    for list in &view.lists {
        let score = list.score.map_or("default".to_owned(), format_points);
        let state = if list.enabled { "enabled" } else { "disabled" };
        say!("{}: {state}, score {score}", list.zone);
        if let Some(description) = &list.description {
            say!("  {}", sanitized(description));
        }
        if let Some(problem) = problems.get(&list.zone) {
            say!("  {}", sanitized(problem));
        }
    }
    for list in &view.suggested_lists {
        say!("{}: not added; terms of use at {}", list.zone, list.website);
    }
}

fn print_rules(view: &SpamFilterView) {
    let width = view.rules.iter().map(|rule| rule.name.len()).max().unwrap_or_default();
    say!("{:width$} {:>6}  MEANING", "RULE", "SCORE");
    for rule in &view.rules {
        let start = format!("{:width$} {:>6}  ", rule.name, format_points(rule.score));
        say!("{}", hanging(&start, &rule.description).join("\n"));
    }
}

async fn train(session: &CliSession, domain: Option<&str>) -> Result<()> {
    let path = format!("domains/{}/spam-training", sharing::domain(session, domain).await?);
    let (mut ham, mut spam, mut next) = (0, 0, Some(0));
    while let Some(offset) = next {
        let path = format!("{path}?offset={offset}");
        let done = session.post_as::<FolderTrainingResult>(&path, &json!({})).await?;
        (ham, spam, next) = (ham + done.ham, spam + done.spam, done.next_offset);
        if let Some(position) = next.filter(|_| !session.json) {
            say!("{position} of {} messages", done.total);
        }
    }
    let text = format!("{ham} legitimate and {spam} spam messages were read.");
    session.print_success(&text, &json!({ "ham": ham, "spam": spam }))
}
