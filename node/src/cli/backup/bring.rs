//! `posthouse backup browse` and `bring`: parts of a restore point into the running cluster.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::restores::{self, RestoresCommand, dated, end, follow, list, show, start, text};
use crate::cli::{Session, accounts::encode, directory::agreed, output::Column};

const MAILBOXES: &[Column] = &[
    ("MAILBOX", "address"),
    ("NAME", "name"),
    ("ITEMS", "messages"),
    ("BYTES", "bytes"),
    ("REMOVED", "removed"),
];
const FOLDERS: &[Column] =
    &[("FOLDER", "name"), ("KIND", "kind"), ("ITEMS", "items"), ("BYTES", "bytes")];
const ITEMS: &[Column] = &[
    ("FOLDER", "folder"),
    ("ITEM", "item.number"),
    ("CAME", "item.received"),
    ("FROM", "item.from"),
    ("SUBJECT", "item.subject"),
];
/// What can be done with parts of a restore point.
#[derive(Debug, Subcommand)]
pub(in crate::cli) enum BringCommand {
    /// List the mailboxes of a restore point, the folders of one, or its messages.
    Browse {
        /// Address of a mailbox.
        mailbox: Option<String>,
        /// List what is in this folder, calendar or address book.
        #[arg(long, requires = "mailbox")]
        folder: Option<String>,
        /// Words in the sender or the subject; without a mailbox, in its address or name.
        #[arg(long)]
        search: Option<String>,
        /// At most so many, up to 1000.
        #[arg(long, default_value_t = 100)]
        limit: usize,
        /// Leave out so many.
        #[arg(long, default_value_t = 0)]
        offset: usize,
        #[command(flatten)]
        from: Source,
    },
    /// Bring a message, a folder, a mailbox or a domain back into the running cluster, after a preview.
    Bring(Bring),
    /// Restores that were asked for: list, look at, start or cancel them.
    #[command(subcommand)]
    Restores(RestoresCommand),
}

/// Which restore point.
#[derive(Debug, Args)]
pub(in crate::cli) struct Source {
    /// Name of the plan, if there are several.
    #[arg(long)]
    plan: Option<String>,
    /// Number of the restore point, as `posthouse backup points` lists it. Left out: the newest.
    #[arg(long)]
    point: Option<u64>,
}

/// What is to come back.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  posthouse backup bring anna --folder Projects                    into \"Restored <date>/Projects\"
  posthouse backup bring anna --folder INBOX --item 4711 --way missing
  posthouse backup bring anna --way replace --preview
  posthouse backup bring bob@example.test --to anna                also when bob was removed
  posthouse backup bring --domain example.test --way missing")]
pub(in crate::cli) struct Bring {
    /// Address of the mailbox.
    #[arg(required_unless_present = "domain")]
    mailbox: Option<String>,
    /// All mailboxes of this domain.
    #[arg(long, conflicts_with_all = ["mailbox", "folder", "to"])]
    domain: Option<String>,
    /// Only this folder with those below it, or this calendar or address book.
    #[arg(long)]
    folder: Option<String>,
    /// Only this item of the folder, by the number that `browse` shows; may be repeated.
    #[arg(long, requires = "folder")]
    item: Vec<u32>,
    /// beside: into new folders. missing: each folder gets what it lacks. replace: each folder becomes as it was, and what it did not
    /// have then goes to the bin.
    #[arg(long, default_value = "beside", value_parser = ["beside", "missing", "replace"])]
    way: String,
    /// Into the mailbox of this user.
    #[arg(long)]
    to: Option<String>,
    /// Name of the new folder, instead of "Restored <date>".
    #[arg(long)]
    under: Option<String>,
    /// Only show what would happen.
    #[arg(long, conflicts_with = "yes")]
    preview: bool,
    /// Do it without being asked.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    from: Source,
}

/// The one of a list that fits, else what to say.
fn only(all: &Value, fits: impl Fn(&Value) -> bool, none: String, many: String) -> Result<Value> {
    match list(&all["items"]).iter().filter(|one| fits(one)).collect::<Vec<_>>().as_slice() {
        [] => bail!(none),
        [one] => Ok((*one).clone()),
        all => {
            let names: Vec<_> =
                all.iter().map(|one| text(one.get("path").unwrap_or(&one["id"]))).collect();
            bail!("{many}: {}", names.join(", "))
        }
    }
}

/// A restore point.
struct Point<'a> {
    session: &'a Session,
    plan: String,
    id: u64,
}

impl<'a> Point<'a> {
    async fn of(session: &'a Session, from: &Source) -> Result<Self> {
        let plan = super::plans::find(session, from.plan.as_deref()).await?.id.to_string();
        let id = match from.point {
            Some(id) => id,
            None => {
                let points = session.get(&format!("backup-plans/{plan}/points")).await?;
                let newest = points["items"][0]["id"].as_u64();
                newest.context("there is no restore point yet: `posthouse backup now` makes one")?
            }
        };
        Ok(Self { session, plan, id })
    }

    async fn get(&self, rest: &str) -> Result<Value> {
        self.session
            .get(&format!("backup-plans/{}/points/{}/mailboxes{rest}", self.plan, self.id))
            .await
    }

    /// The id of a mailbox by its address then, or by what stands before the @.
    async fn mailbox(&self, name: &str) -> Result<String> {
        if uuid::Uuid::parse_str(name).is_ok() {
            return Ok(name.to_owned());
        }
        let found = self.get(&format!("?limit=1000&search={}", encode(name))).await?;
        let fits = |one: &Value| {
            let address = text(&one["address"]);
            let local = address.split('@').next().unwrap_or_default();
            address.eq_ignore_ascii_case(name) || local.eq_ignore_ascii_case(name)
        };
        let none = format!(
            "restore point {} has no mailbox {name}: `posthouse backup browse` lists them",
            self.id
        );
        let many = format!("there are several {name}; give the whole address, or one of these ids");
        Ok(text(&only(&found, fits, none, many)?["id"]))
    }

    /// The path of a folder by its name.
    async fn folder(&self, mailbox: &str, name: &str) -> Result<String> {
        let all = self.get(&format!("/{mailbox}/folders")).await?;
        let name = if name.eq_ignore_ascii_case("INBOX") { "INBOX" } else { name };
        // "./Tasks" is the folder of mail where a list of tasks has the same name
        let fits = |one: &Value| match name.strip_prefix("./") {
            Some(path) => one["path"] == path,
            None => one["path"] == name || one["name"] == name,
        };
        let none = format!(
            "the mailbox had no folder {name}: `posthouse backup browse MAILBOX` lists them"
        );
        let many = format!(
            "there are several {name}; give one of these paths, that of mail with ./ before it"
        );
        Ok(only(&all, fits, none, many)?["path"].as_str().unwrap_or_default().to_owned())
    }
}

pub(super) async fn command(session: &Session, command: BringCommand) -> Result<()> {
    match command {
        BringCommand::Browse { mailbox, folder, search, limit, offset, from } => {
            let point = Point::of(session, &from).await?;
            let words = encode(search.as_deref().unwrap_or_default());
            let mut query = format!("?limit={limit}&offset={offset}&search={words}");
            let Some(mailbox) = mailbox else {
                return session.print_list(&point.get(&query).await?, MAILBOXES);
            };
            let mailbox = point.mailbox(&mailbox).await?;
            if let Some(folder) = &folder {
                query += &format!("&folder={}", encode(&point.folder(&mailbox, folder).await?));
            } else if search.is_none() {
                return session
                    .print_list(&point.get(&format!("/{mailbox}/folders")).await?, FOLDERS);
            }
            let found = point.get(&format!("/{mailbox}/items{query}")).await?;
            session.print_list(&dated(session, found, "/item/received"), ITEMS)
        }
        BringCommand::Bring(wanted) => bring(session, wanted).await,
        BringCommand::Restores(command) => restores::command(session, command).await,
    }
}

async fn bring(session: &Session, wanted: Bring) -> Result<()> {
    let point = Point::of(session, &wanted.from).await?;
    let mut order = json!({
        "plan": point.plan, "point": point.id, "domain": wanted.domain, "items": wanted.item, "way": wanted.way, "under": wanted.under,
    });
    if let Some(mailbox) = &wanted.mailbox {
        let mailbox = point.mailbox(mailbox).await?;
        if let Some(folder) = &wanted.folder {
            order["folder"] = json!(point.folder(&mailbox, folder).await?);
        }
        order["mailbox"] = json!(mailbox);
    }
    if let Some(to) = &wanted.to {
        order["to"] = json!(session.id("users", to).await?);
    }
    let id = text(&session.post("restores", &order).await?["id"]);
    let restore = follow(session, &id).await?;
    if restore["state"] != "ready" {
        return end(session, &restore);
    }
    if wanted.preview || !session.json {
        show(session, &restore)?;
    }
    if wanted.preview && !session.json {
        say!("`posthouse backup restores changes {id}` names each item; `… start {id}` does it.");
    }
    if wanted.preview || !(wanted.yes || agreed("Restore this?", session.json)?) {
        return Ok(());
    }
    start(session, &id).await
}
