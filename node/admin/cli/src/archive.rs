//! `posthouse archive`: archiving and retention rules, holds and search permissions.

mod search;
mod verify;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use posthouse_mime::utc;
use serde_json::{Value, json};

use super::{CliSession, format_utc, output::Column};

const DIRECTIONS: [&str; 4] = ["in", "out", "internal", "relayed"];
const MILLIS_PER_DAY: u64 = 24 * 3600 * 1000;

const SCOPES: &[Column] = &[("DOMAIN", "domain"), ("ARCHIVED", "directions")];
const RETENTION: &[Column] =
    &[("DOMAIN", "domain"), ("ADDRESS", "address"), ("DIRECTION", "direction"), ("DAYS", "days")];
const VOLUMES: &[Column] = &[
    ("VOLUME", "id"),
    ("MONTH", "month"),
    ("STORE", "store"),
    ("MESSAGES", "messages"),
    ("ERASED", "erased"),
    ("SEALED AT", "seal.number"),
    ("PROBLEM", "problem"),
];
const HOLDS: &[Column] = &[
    ("ID", "id"),
    ("ADDRESS", "address"),
    ("MAILBOX", "mailbox"),
    ("SINCE", "since"),
    ("BEFORE", "before"),
    ("REASON", "reason"),
    ("BY", "by"),
    ("PLACED", "at"),
];
const SEARCHERS: &[Column] = &[("USER", "user"), ("DOMAINS", "domains")];

/// Archive commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "\
Examples:
  posthouse archive on
  posthouse archive keep 3650
  posthouse archive hold anna@example.test --since 2026-01-01 --reason 'case 17'
  posthouse archive grant legal
  posthouse archive search --by legal --person anna@ --words 'offer pump'
  posthouse archive export case-17.zip --by legal --person anna@
  posthouse archive verify")]
pub enum ArchiveCommand {
    /// Show which mail is archived, and for how long.
    Rules,
    /// Start archiving mail.
    On {
        /// Archive only mail in these directions.
        #[arg(value_parser = DIRECTIONS)]
        directions: Vec<String>,
        /// Apply to this domain. By default, applies to all domains that have no rule of their own.
        #[arg(long)]
        domain: Option<String>,
    },
    /// Stop archiving mail. Mail that is already archived remains.
    Off {
        /// Apply to this domain. By default, applies to all domains, including those with their own
        /// rules.
        #[arg(long)]
        domain: Option<String>,
    },
    /// Set the retention period, which also applies to mail that is already archived. The longest
    /// matching rule wins. Without a rule, mail is kept forever.
    Keep {
        /// A number of days, `forever`, or `none` to remove the rule.
        days: String,
        /// Apply to mail of this domain.
        #[arg(long)]
        domain: Option<String>,
        /// Apply to mail from or to this address.
        #[arg(long)]
        address: Option<String>,
        /// Apply to mail in this direction.
        #[arg(long, value_parser = DIRECTIONS)]
        direction: Option<String>,
    },
    /// List the holds.
    Holds,
    /// Place a hold, which prevents a person's mail from being erased from the archive and the
    /// mailbox.
    Hold {
        /// A local or external address, or `*` for all addresses.
        address: String,
        /// The reason for the hold.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        days: DateRange,
    },
    /// Lift a hold.
    Lift {
        /// The id shown by `posthouse archive holds`.
        id: uuid::Uuid,
    },
    /// List the users who may search the archive.
    Searchers,
    /// Allow a user to search, read and export the archive. Administrators also need this
    /// permission.
    Grant {
        /// Name or address.
        user: String,
        /// Restrict the permission to mail of this domain. Can be repeated.
        #[arg(long = "domain")]
        domains: Vec<String>,
    },
    /// Revoke a user's permission to search the archive.
    Revoke {
        /// Name or address.
        user: String,
    },
    #[command(flatten)]
    Search(search::SearchCommand),
    /// List the volumes. With --json, the output includes their seals, which you can store
    /// elsewhere.
    Volumes,
    /// Verify that nothing in the archive, or in an export, was modified or removed.
    Verify {
        /// An export file. If a node runs on this machine, the fingerprint is looked up in its
        /// audit log.
        export: Option<PathBuf>,
        /// Earlier output of `posthouse archive volumes --json`, whose seals must still be valid.
        #[arg(long, conflicts_with = "export")]
        against: Option<PathBuf>,
    },
}

/// A range of dates in UTC.
#[derive(Debug, Args)]
pub struct DateRange {
    /// First day, such as 2026-01-31 (UTC).
    #[arg(long, value_parser = parse_date)]
    since: Option<u64>,
    /// Last day, inclusive.
    #[arg(long, value_parser = parse_date)]
    until: Option<u64>,
}

impl DateRange {
    fn end_exclusive(&self) -> Option<u64> {
        self.until.map(|until| until + MILLIS_PER_DAY)
    }
}

fn parse_date(text: &str) -> Result<u64, String> {
    let seconds = utc::parse_date(text).and_then(|day| u64::try_from(utc::unix_seconds(day)).ok());
    seconds.map(|seconds| seconds * 1000).ok_or_else(|| "write a day such as 2026-01-31".to_owned())
}

/// Formats the timestamps in the `times` columns and substitutes `placeholders` for empty values,
/// unless JSON output is requested.
fn format_for_display(
    session: &CliSession,
    mut list: Value,
    times: &[&str],
    placeholders: &[(&str, &str)],
) -> Value {
    for row in list.as_array_mut().into_iter().flatten().filter(|_| !session.json) {
        for key in times {
            row[*key] = json!(row[*key].as_u64().map(format_utc));
        }
        for (key, word) in placeholders {
            if row[*key].is_null() || row[*key] == json!([]) {
                row[*key] = json!(word);
            }
        }
    }
    list
}

fn show_rules(session: &CliSession, rules: &Value) -> Result<()> {
    if session.json {
        return session.print_object(rules);
    }
    let placeholders = [("domain", "all"), ("directions", "nothing")];
    match rules["scopes"] == json!([]) {
        true => say!("Nothing is archived."),
        false => session.print_list(
            &format_for_display(session, rules["scopes"].clone(), &[], &placeholders),
            SCOPES,
        )?,
    }
    if rules["retention"] == json!([]) {
        say!("\nWhat is in the archive stays for ever.");
        return Ok(());
    }
    say!("");
    let placeholders =
        [("domain", "all"), ("address", "all"), ("direction", "all"), ("days", "for ever")];
    session.print_list(
        &format_for_display(session, rules["retention"].clone(), &[], &placeholders),
        RETENTION,
    )
}

/// Removes the rules of `kind` that match `selector`, and adds a rule with `new_value` if one is
/// given.
async fn replace_rule(
    session: &CliSession,
    kind: &str,
    selector: Value,
    new_value: Option<(&str, Value)>,
) -> Result<()> {
    let mut rules = session.get("archive/rules").await?;
    let list = rules[kind].as_array_mut().context("the node's answer makes no sense")?;
    list.retain(|rule| {
        selector.as_object().into_iter().flatten().any(|(key, value)| rule[key] != *value)
    });
    if let Some((key, value)) = new_value {
        let mut rule = selector;
        rule[key] = value;
        list.push(rule);
    }
    show_rules(session, &session.put("archive/rules", &rules).await?)
}

pub(super) async fn archive(data: &Path, command: ArchiveCommand, json: bool) -> Result<()> {
    if let ArchiveCommand::Verify { export: Some(file), .. } = &command {
        return verify::export(data, file, json).await;
    }
    let session = &CliSession::new(data, json)?;
    let lower = |text: Option<String>| text.map(|text| text.to_lowercase());
    match command {
        ArchiveCommand::Rules => show_rules(session, &session.get("archive/rules").await?),
        ArchiveCommand::On { directions, domain } => {
            let directions =
                if directions.is_empty() { json!(DIRECTIONS) } else { json!(directions) };
            replace_rule(
                session,
                "scopes",
                json!({ "domain": lower(domain) }),
                Some(("directions", directions)),
            )
            .await
        }
        ArchiveCommand::Off { domain: None } => {
            replace_rule(session, "scopes", json!({}), None).await
        }
        ArchiveCommand::Off { domain } => {
            replace_rule(
                session,
                "scopes",
                json!({ "domain": lower(domain) }),
                Some(("directions", json!([]))),
            )
            .await
        }
        ArchiveCommand::Keep { days, domain, address, direction } => {
            let days = match (days.as_str(), days.parse::<u32>()) {
                ("none", _) => None,
                ("forever", _) => Some(Value::Null),
                (_, Ok(days)) => Some(json!(days)),
                _ => bail!("write a number of days, forever or none"),
            };
            let selector = json!({ "domain": lower(domain), "address": lower(address), "direction": direction });
            replace_rule(session, "retention", selector, days.map(|days| ("days", days))).await
        }
        ArchiveCommand::Holds => {
            let (all, times) = (session.get("archive/holds").await?, ["since", "before", "at"]);
            session.print_list(
                &format_for_display(session, all, &times, &[("address", "everybody")]),
                HOLDS,
            )
        }
        ArchiveCommand::Hold { address, reason, days } => {
            let hold = json!({ "address": address, "reason": reason, "since": days.since, "before": days.end_exclusive() });
            let hold = session.post("archive/holds", &hold).await?;
            let text = match hold["mailbox"] == true {
                true => "The hold is placed, on the archive and on the mailbox.",
                false => "The hold is placed on the archive. No mailbox here has this address.",
            };
            session.print_success(text, &hold)
        }
        ArchiveCommand::Lift { id } => session.print_success(
            "The hold is lifted.",
            &session.delete(&format!("archive/holds/{id}")).await?,
        ),
        ArchiveCommand::Searchers => {
            let all = session.get("archive/searchers").await?;
            session.print_list(
                &format_for_display(session, all, &[], &[("domains", "all")]),
                SEARCHERS,
            )
        }
        ArchiveCommand::Grant { user, domains } => {
            let created = session
                .post("archive/searchers", &json!({ "user": user, "domains": domains }))
                .await?;
            session.print_success(&format!("{user} may search the archive."), &created)
        }
        ArchiveCommand::Revoke { user } => {
            let found = session.find("users", &user).await?;
            let id = found["id"].as_str().context("the node's answer makes no sense")?;
            let gone = session.delete(&format!("archive/searchers/{id}")).await?;
            session.print_success(&format!("{user} may search the archive no more."), &gone)
        }
        ArchiveCommand::Search(command) => search::run(session, command).await,
        ArchiveCommand::Volumes => {
            session.print_list(&session.get("archive/volumes").await?, VOLUMES)
        }
        ArchiveCommand::Verify { against, .. } => {
            verify::volumes(session, against.as_deref()).await
        }
    }
}
