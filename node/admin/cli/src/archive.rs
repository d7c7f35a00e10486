//! `posthouse archive`: archiving and retention rules, holds and search permissions.

mod rules;
mod search;
mod verify;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use posthouse_api_types::ErasurePreview;
use posthouse_archive::api::{ArchiveVolume, HoldInput, HoldView, SearcherInput, SearcherView};
use posthouse_directory::name;
use posthouse_mime::utc;
use serde_json::json;

use super::{
    CliSession, Target, format_utc,
    lookup::pick,
    output::TableColumn,
    prompt::{at_least, confirm_erasure},
};

const DIRECTIONS: [&str; 4] = ["in", "out", "internal", "relayed"];
const MILLIS_PER_DAY: u64 = 24 * 3600 * 1000;

const VOLUMES: &[TableColumn<ArchiveVolume>] = &[
    ("VOLUME", |volume| json!(volume.id)),
    ("MONTH", |volume| json!(volume.month)),
    ("STORE", |volume| json!(volume.store)),
    ("MESSAGES", |volume| json!(volume.messages)),
    ("PURGED", |volume| json!(volume.erased)),
    ("SEALED AT", |volume| json!(volume.seal.as_ref().map(|seal| seal.number))),
    ("PROBLEM", |volume| json!(volume.problem)),
];
const HOLDS: &[TableColumn<HoldView>] = &[
    ("ADDRESS", |hold| json!(hold.address.as_deref().unwrap_or("all"))),
    ("MAILBOX", |hold| json!(hold.mailbox)),
    ("SINCE", |hold| json!(hold.since.map(format_utc))),
    ("BEFORE", |hold| json!(hold.before.map(format_utc))),
    ("REASON", |hold| json!(hold.reason)),
    ("BY", |hold| json!(hold.by)),
    ("PLACED", |hold| json!(format_utc(hold.at))),
    ("ID", |hold| json!(hold.id)),
];
const SEARCHERS: &[TableColumn<SearcherView>] = &[
    ("USER", |searcher| json!(searcher.user)),
    (
        "DOMAINS",
        |searcher| if searcher.domains.is_empty() { json!("all") } else { json!(searcher.domains) },
    ),
];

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
        /// Do not ask before shortening the period of mail that is already archived.
        #[arg(long, short)]
        yes: bool,
    },
    /// List the legal holds.
    Holds,
    /// Place a legal hold, which keeps an address's archived mail, and everything that is deleted,
    /// replaced, discarded or sent in its mailbox.
    Hold {
        /// A local or external address, or `*` for all addresses.
        address: String,
        /// The reason for the hold.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        days: DateRange,
    },
    /// Release a legal hold.
    #[command(name = "release-hold")]
    Lift {
        /// The address, reason or id that `posthouse archive holds` shows.
        hold: String,
        /// Do not ask for confirmation.
        #[arg(long, short)]
        yes: bool,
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
    /// List the archive volumes. With --json, the output includes each volume's seal (the hash of
    /// its newest record), which you can store elsewhere to detect later tampering.
    Volumes,
    /// Verify that nothing in the archive, or in an export, was modified or removed.
    Verify {
        /// An export file to verify instead of the archive. If a node runs on this machine, the
        /// file's fingerprint is also looked up in the audit log.
        export: Option<PathBuf>,
        /// A file with saved output of `posthouse archive volumes --json`. Each volume must still
        /// match the seal (hash) recorded in it.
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
    seconds
        .map(|seconds| seconds * 1000)
        .ok_or_else(|| "expected a date such as 2026-01-31".to_owned())
}

async fn release_hold(session: &CliSession, wanted: &str, yes: bool) -> Result<()> {
    let holds = session.get_as::<Vec<HoldView>>("archive/holds").await?.body;
    let hold =
        pick(holds, "legal hold", wanted, |hold| match name::is_same(&hold.reason, wanted) {
            true => (hold.id, hold.reason.clone()),
            false => (hold.id, hold.address.as_deref().unwrap_or("*").to_owned()),
        })?;
    let path = format!("archive/holds/{}", hold.id);
    if !yes {
        let preview_path = format!("{path}/release/preview");
        let preview = session.post_as::<ErasurePreview>(&preview_path, &json!({})).await?;
        let loss = format!(
            "{}{} archived messages and {} recoverable items would be permanently deleted within \
             hours, and the rest of what the hold has kept when its retention period ends.",
            at_least(preview.incomplete),
            preview.archived_messages,
            preview.recoverable_items
        );
        confirm_erasure(&loss, session.json)?;
    }
    session.print_success("The legal hold was released.", &session.delete(&path).await?)
}

pub(super) async fn archive(target: &Target, command: ArchiveCommand, json: bool) -> Result<()> {
    if let ArchiveCommand::Verify { export: Some(file), .. } = &command {
        return verify::export(target, file, json).await;
    }
    let session = &CliSession::new(target, json)?;
    match command {
        ArchiveCommand::Rules => rules::show(session).await,
        ArchiveCommand::On { directions, domain } => {
            rules::enable(session, domain, directions).await
        }
        ArchiveCommand::Off { domain } => rules::disable(session, domain).await,
        ArchiveCommand::Keep { days, domain, address, direction, yes } => {
            rules::set_retention(session, &days, domain, address, direction, yes).await
        }
        ArchiveCommand::Holds => {
            let holds = session.get_as::<Vec<HoldView>>("archive/holds").await?;
            session.print_rows(&holds.json, &holds.body, None, HOLDS)
        }
        ArchiveCommand::Hold { address, reason, days } => {
            let input =
                HoldInput { address, reason, since: days.since, before: days.end_exclusive() };
            let hold = session.post_as::<HoldView>("archive/holds", &input).await?;
            let text = match hold.mailbox {
                true => "The legal hold was placed on the archive and on the mailbox.",
                false => {
                    "The legal hold was placed on the archive. No local mailbox has this address."
                }
            };
            session.print_success(text, &hold.json)
        }
        ArchiveCommand::Lift { hold, yes } => release_hold(session, &hold, yes).await,
        ArchiveCommand::Searchers => {
            let searchers = session.get_as::<Vec<SearcherView>>("archive/searchers").await?;
            session.print_rows(&searchers.json, &searchers.body, None, SEARCHERS)
        }
        ArchiveCommand::Grant { user, domains } => {
            let input = SearcherInput { user, domains };
            let created = session.post("archive/searchers", &input).await?;
            session.print_success(&format!("{} may search the archive.", input.user), &created)
        }
        ArchiveCommand::Revoke { user } => {
            let id = session.id("users", &user).await?;
            let gone = session.delete_if_present(&format!("archive/searchers/{id}")).await?;
            session.print_success(&format!("{user} may no longer search the archive."), &gone)
        }
        ArchiveCommand::Search(command) => search::run(session, command).await,
        ArchiveCommand::Volumes => {
            let volumes = session.get_as::<Vec<ArchiveVolume>>("archive/volumes").await?;
            session.print_rows(&volumes.json, &volumes.body, None, VOLUMES)
        }
        ArchiveCommand::Verify { against, .. } => {
            verify::volumes(session, against.as_deref()).await
        }
    }
}
