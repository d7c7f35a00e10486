//! `posthouse bin`: the recoverable items and the audit log of a mailbox.

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use hyper::Method;
use jiff::{Span, Timestamp, ZonedDateTime, civil::DateTime, tz::TimeZone};
use serde_json::{Value, json};

use super::{Session, accounts::encode, output::Column, sharing::text, system::when};

const ITEMS: &[Column] = &[
    ("ID", "id"),
    ("DELETED", "time"),
    ("BY", "deleted_by"),
    ("FOLDER", "title"),
    ("SENDER", "sender"),
    ("SUBJECT", "subject"),
];
const FOLDERS: &[Column] = &[
    ("FOLDER", "title"),
    ("KIND", "kind"),
    ("ITEMS", "items"),
    ("LAST DELETED", "time"),
    ("FOLDER DELETED", "gone"),
];
const TRAIL: &[Column] = &[
    ("WHEN", "time"),
    ("WHO", "who"),
    ("CLIENT", "client"),
    ("ACTION", "action"),
    ("FROM", "from"),
    ("TO", "to"),
    ("WHAT", "what"),
];

/// Filters a list.
#[derive(Debug, Args)]
pub(super) struct Looking {
    /// User name or address, or the id of a retained mailbox.
    user: String,
    /// Show only entries that contain this text.
    search: Option<String>,
    /// Show only entries since this time: `2h`, `3d`, `2026-05-04` or `2026-05-04T14:30` (local
    /// time).
    #[arg(long, value_name = "TIME", value_parser = moment)]
    since: Option<u64>,
    /// Maximum number of entries.
    #[arg(long, default_value_t = 50)]
    limit: usize,
}

/// Selects the items that match all given criteria.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("chosen").required(true).multiple(true))]
pub(super) struct Choice {
    /// User name or address, or the id of a retained mailbox.
    user: String,
    /// Item ids, as shown by `posthouse bin list`.
    #[arg(group = "chosen")]
    ids: Vec<String>,
    /// Select items deleted from this folder, calendar or address book, including its deleted
    /// subfolders.
    #[arg(long, group = "chosen")]
    folder: Option<String>,
    /// Select items deleted since this time: `2h`, `3d`, `2026-05-04` or `2026-05-04T14:30` (local
    /// time).
    #[arg(long, group = "chosen", value_name = "TIME", value_parser = moment)]
    since: Option<u64>,
    /// Select all items.
    #[arg(long, group = "chosen")]
    all: bool,
}

#[derive(Debug, Subcommand)]
pub(super) enum BinCommand {
    /// List deleted items, newest first. The access is recorded in the audit log.
    #[command(after_help = "Example:\n  posthouse bin list anna invoice --since 3d")]
    List {
        #[command(flatten)]
        looking: Looking,
        /// Show only items from this folder, calendar or address book.
        #[arg(long)]
        folder: Option<String>,
        /// Include drafts that were replaced by newer versions.
        #[arg(long)]
        replaced: bool,
    },
    /// List the folders from which items were deleted.
    Folders {
        /// User name or address, or the id of a retained mailbox.
        user: String,
    },
    /// Recover items with their flags and dates. Invitations are not sent again. The command is
    /// safe to repeat.
    #[command(after_help = "\
Examples:
  posthouse bin recover anna 12-345
  posthouse bin recover anna --folder Projects
  posthouse bin recover anna --since 2h --to Recovered")]
    Recover {
        #[command(flatten)]
        choice: Choice,
        /// Recover into this folder instead of the original one.
        #[arg(long, value_name = "FOLDER")]
        to: Option<String>,
    },
    /// Permanently erase recoverable items. Backups and the archive are not affected.
    #[command(after_help = "Example:\n  posthouse bin erase anna 12-345 --yes")]
    Erase {
        #[command(flatten)]
        choice: Choice,
        /// Confirm the erasure, which cannot be undone.
        #[arg(long)]
        yes: bool,
    },
    /// Show who moved or deleted messages in the last 30 days, and with which client. The access is
    /// recorded in the audit log.
    #[command(after_help = "Example:\n  posthouse bin trail info \"order 4711\"")]
    Trail {
        #[command(flatten)]
        looking: Looking,
    },
}

/// Parses an absolute time, or a duration before now, into milliseconds since the Unix epoch.
fn moment(text: &str) -> Result<u64, String> {
    let ago = || ZonedDateTime::now().checked_sub(text.parse::<Span>().ok()?).ok();
    let local = || text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::system()).ok();
    let at = text.parse::<Timestamp>().ok().or_else(|| Some(local().or_else(ago)?.timestamp()));
    let at = at.ok_or("give a time such as 2h, 3d, 2026-05-04 or 2026-05-04T14:30")?;
    Ok(u64::try_from(at.as_millisecond()).unwrap_or(0))
}

async fn home(session: &Session, user: &str) -> Result<String> {
    match user.parse::<uuid::Uuid>() {
        Ok(id) => Ok(format!("users/{id}")),
        Err(_) => Ok(format!("users/{}", session.id("users", user).await?)),
    }
}

/// Fetches pages until the limit is reached. Returns the last page, with the items of all pages.
async fn pages(session: &Session, looking: &Looking, what: &str, more: &str) -> Result<Value> {
    let search = encode(looking.search.as_deref().unwrap_or_default());
    let mut path = format!("{}/{what}?search={search}{more}", home(session, &looking.user).await?);
    path.extend(looking.since.map(|since| format!("&since={since}")));
    let (mut items, mut after) = (Vec::new(), String::new());
    loop {
        let limit = looking.limit.saturating_sub(items.len()).min(1000);
        let mut page = session.get(&format!("{path}&limit={limit}{after}")).await?;
        items.extend(page["items"].as_array().into_iter().flatten().cloned());
        after = match &page["next"] {
            Value::String(next) if items.len() < looking.limit => format!("&after={next}"),
            Value::Number(next) if items.len() < looking.limit => format!("&after={next}"),
            _ => {
                page["items"] = items.into();
                return Ok(page);
            }
        };
    }
}

/// Prints a list. `format_row` adds the columns that appear only in the table.
fn print(
    session: &Session,
    mut list: Value,
    columns: &[Column],
    shown: fn(&mut Value),
) -> Result<()> {
    if session.json {
        return session.print_object(&list);
    }
    list["items"].as_array_mut().into_iter().flatten().for_each(shown);
    session.print_list(&list, columns)?;
    if !list["next"].is_null() {
        say!("There may be more: narrow the search, or raise --limit.");
    }
    if list["days"] == 0 {
        say!("The domain keeps nothing that is deleted.");
    }
    Ok(())
}

fn deleted(line: &mut Value) {
    line["time"] = when(&line["deleted"]).into();
    for key in ["title", "kind", "gone"] {
        line[key] = line["folder"][key].clone();
    }
}

fn traced(line: &mut Value) {
    line["time"] = when(&line["at"]).into();
    let client = ["protocol", "program", "address"].map(|key| text(&line[key]));
    line["client"] = client.join(" ").split_whitespace().collect::<Vec<_>>().join(" ").into();
    line["what"] = match line["action"].as_str() {
        Some("folder_moved" | "folder_deleted" | "erased") => format!("{} items", line["items"]),
        _ => format!("{}: {}", text(&line["sender"]), text(&line["subject"])),
    }
    .into();
}

/// Repeats the request until no items remain. Completed batches persist, so running the command
/// again resumes the operation.
async fn take(session: &Session, what: &str, choice: Choice, to: Option<String>) -> Result<Value> {
    let Choice { user, ids, folder, since, all } = choice;
    let path = format!("{}/bin/{what}", home(session, &user).await?);
    let ids = Some(ids).filter(|ids| !ids.is_empty());
    let body = json!({"items": ids, "folder": folder, "since": since, "all": all, "to": to});
    let (mut items, mut folders) = (0, Vec::new());
    loop {
        let mut outcome = session.client.call(Method::POST, &path, Some(&body)).await?;
        items += outcome["items"].as_u64().unwrap_or(0);
        for folder in outcome["folders"].as_array().into_iter().flatten() {
            if !folders.contains(folder) {
                folders.push(folder.clone());
            }
        }
        if outcome["more"] != true {
            (outcome["items"], outcome["folders"]) = (items.into(), folders.into());
            return Ok(outcome);
        }
        eprintln!("{items} so far");
    }
}

fn recovered(outcome: &Value) -> String {
    let folders: Vec<_> = outcome["folders"].as_array().into_iter().flatten().map(text).collect();
    let mut words = match outcome["items"].as_u64().unwrap_or(0) {
        0 => "Nothing came back: see what the bin has with posthouse bin list.".to_owned(),
        items => format!("{items} came back, into: {}.", folders.join(", ")),
    };
    if let Some(left @ 1..) = outcome["in_the_way"].as_u64() {
        words += &format!(
            " {left} stay in the bin, as their folder has another version by now: name another calendar or address book with --to."
        );
    }
    words.chars().map(super::output::visible).collect()
}

pub(super) async fn bin(session: &Session, command: BinCommand) -> Result<()> {
    match command {
        BinCommand::List { looking, folder, replaced } => {
            let mut more = format!("&replaced={replaced}");
            more.extend(folder.map(|folder| format!("&folder={}", encode(&folder))));
            print(session, pages(session, &looking, "bin", &more).await?, ITEMS, deleted)
        }
        BinCommand::Folders { user } => {
            let path = format!("{}/bin/folders", home(session, &user).await?);
            print(session, session.get(&path).await?, FOLDERS, deleted)
        }
        BinCommand::Trail { looking } => {
            print(session, pages(session, &looking, "trail", "").await?, TRAIL, traced)
        }
        BinCommand::Recover { choice, to } => {
            let outcome = take(session, "recover", choice, to).await?;
            session.done(&recovered(&outcome), &outcome)
        }
        BinCommand::Erase { yes: false, .. } => {
            bail!("what is erased cannot be got back: add --yes if that is meant")
        }
        BinCommand::Erase { choice, .. } => {
            let outcome = take(session, "erase", choice, None).await?;
            session.done(&format!("{} erased for good.", outcome["items"]), &outcome)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_write_them() {
        assert_eq!(moment("1970-01-02T00:00:00Z"), Ok(86_400_000));
        assert_eq!(moment("2026-05-04T00:30").unwrap() - moment("2026-05-04").unwrap(), 1_800_000);
        let (earlier, later) = (moment("3d").unwrap(), moment("2h").unwrap());
        assert!((69 * 3_600_000..72 * 3_600_000).contains(&(later - earlier)));
        assert!(moment("yesterday").is_err());
    }
}
