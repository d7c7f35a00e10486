//! Lists, recovers and erases recoverable items and reads the mailbox audit log, for the owner or
//! an administrator.

use std::time::Duration;

use axum::http::StatusCode;
use futures_util::{StreamExt, stream};
use posthouse_auth::Service;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, Kind};
use posthouse_groupware::{Calendar, Card};
use posthouse_store::{
    BinChange, BinError, BinId, Binned, FolderUse, MailboxId, Pick, Refusal, Request, Response,
    TrailQuestion,
};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};
use uuid::Uuid;

use super::types::{
    BinChoice, BinFolderList, BinItem, BinItemList, BinOutcome, BinQuery, TrailList, TrailQuery,
};
use crate::{
    Caller, Context, Peer, Problem,
    api::{accounts, kept},
    validate,
};

/// How long one request spends recovering or erasing items. The response says whether more remain.
const TIME: Duration = Duration::from_secs(5);
/// The number of objects whose titles are read concurrently.
const READS: usize = 8;
/// The size of the largest object that is read to get its title.
const TITLED: u32 = 1 << 20;

impl From<BinError> for Problem {
    fn from(error: BinError) -> Self {
        match error {
            BinError::TooEarly => {
                let text = "some nodes run a program that knows no bin";
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text)
                    .remedy("Update all nodes first.")
            }
            BinError::Refused(Refusal::BadName) => {
                Self::invalid("to", "no folder can be called so")
                    .remedy("Separate levels by one /, and leave none empty.")
            }
            BinError::Refused(refusal) => refusal.into(),
            BinError::Store(error) => error.into(),
        }
    }
}

/// Authorised access to the recoverable items of one mailbox.
pub(super) struct Bin<'a> {
    context: &'a Context,
    mailbox: MailboxId,
    /// The calling administrator and the name of the mailbox, or `None` if the caller is the owner.
    administered: Option<(&'a Caller, String)>,
}

impl<'a> Bin<'a> {
    /// Opens the caller's own recoverable items. They expose mail, so the caller must also be
    /// allowed to use webmail.
    pub(super) fn own(context: &'a Context, caller: &Caller, peer: &Peer) -> Result<Self, Problem> {
        let account = caller.account.as_ref();
        let id = account.ok_or_else(|| Problem::forbidden("the command line has no mailbox"))?.id;
        if caller.reads_only {
            return Err(Problem::forbidden("an application password does not open this")
                .remedy("Use the password of the account."));
        }
        if !context.auth.is_allowed(id, &peer.origin_for(Service::Jmap)) {
            let why = "a rule of your administrator does not let you read mail from this network";
            return Err(Problem::forbidden(why));
        }
        Ok(Self { context, mailbox: MailboxId(id.0), administered: None })
    }

    /// Opens the recoverable items of a user, a room or a retained mailbox. Fails if the owner has
    /// higher rights than the caller.
    pub(super) fn of(context: &'a Context, caller: &'a Caller, id: Uuid) -> Result<Self, Problem> {
        let (directory, owner) = (&context.directory, AccountId(id));
        let whose = match (directory.account(owner), directory.kept_mailbox(owner)) {
            (None, Some(_)) => kept::find_to_open(context, caller, id)?,
            (account, _) => {
                let room = account.filter(|account| matches!(account.kind, Kind::Resource(_)));
                let kind = room.map_or("user", |room| accounts::kind_name(&room.kind));
                accounts::qualified(context, &*accounts::find_to_change(context, caller, kind, id)?)
            }
        };
        Ok(Self { context, mailbox: MailboxId(id), administered: Some((caller, whose)) })
    }

    /// Records an administrator's action in the audit log before it is carried out, so that no
    /// access goes unrecorded.
    async fn note(&self, what: &str) -> Result<(), Problem> {
        if self.context.stores.level() < Request::BIN_LEVEL {
            return Err(BinError::TooEarly.into());
        }
        let Some((caller, whose)) = &self.administered else { return Ok(()) };
        let line = Change::Audit(format!("mailbox of {whose}: {what}"));
        Ok(self.context.directory.change(caller.actor.clone(), line).await?)
    }

    fn days(&self) -> u32 {
        self.context.stores.keeping(self.mailbox).days
    }

    pub(super) async fn items(&self, query: BinQuery) -> Result<BinItemList, Problem> {
        let search = validate::line("search", &query.search)?;
        let after = query.after.as_deref().map(place).transpose()?;
        let (folder, since) = (name("folder", query.folder)?, query.since.map(Timestamp));
        let pick = Pick { items: None, folder, since, replaced: query.replaced };
        self.note(&format!("looked into the bin{}", searched(&search))).await?;
        let stores = &self.context.stores;
        let page = stores.binned(self.mailbox, (pick, search), after, query.limit).await?;
        let days = self.days();
        let items = stream::iter(page.items).map(|item| self.view(item, days)).buffered(READS);
        let next = page.next.map(|(at, id)| format!("{}_{id}", at.0));
        Ok(BinItemList { items: items.collect().await, next, days })
    }

    async fn view(&self, item: Binned, days: u32) -> BinItem {
        let title = self.title(&item).await;
        BinItem {
            id: item.id.to_string(),
            folder: item.from.into(),
            subject: title.unwrap_or(item.summary.subject),
            sender: item.summary.sender,
            message_id: item.summary.message_id,
            received: item.received.0,
            size: item.size,
            deleted: item.deleted.0,
            deleted_by: item.by,
            until: item.deleted.after(Duration::from_secs(u64::from(days) * 24 * 3600)).0,
            replaced: item.is_replaced,
        }
    }

    /// Parses an event or contact to get its title, because stores do not parse objects.
    async fn title(&self, item: &Binned) -> Option<String> {
        if item.from.purpose.is_mail() || item.size > TITLED {
            return None;
        }
        let request = Request::Body { mailbox: self.mailbox, body: item.body };
        let Ok(Response::Body(bytes)) = self.context.stores.request(request).await else {
            return None;
        };
        let short = |title: &str| title.chars().take(validate::LINE).collect();
        if item.from.purpose == FolderUse::Contacts {
            let card = Card::parse(&bytes).ok()?;
            return card.whole().text("FN").as_deref().map(short);
        }
        let calendar = Calendar::parse(&bytes).ok()?;
        calendar.items().find_map(|item| item.text("SUMMARY")).as_deref().map(short)
    }

    pub(super) async fn folders(&self) -> Result<BinFolderList, Problem> {
        let folders = self.context.stores.binned_folders(self.mailbox).await?;
        Ok(BinFolderList {
            items: folders.into_iter().map(Into::into).collect(),
            days: self.days(),
        })
    }

    pub(super) async fn trail(&self, query: TrailQuery) -> Result<TrailList, Problem> {
        let text = validate::line("search", &query.search)?;
        self.note(&format!("looked who moved or deleted{}", searched(&text))).await?;
        let (since, after, limit) = (query.since.map(Timestamp), query.after, query.limit);
        let question = TrailQuestion { text, since, after, limit };
        let page = self.context.stores.trail(self.mailbox, question).await?;
        Ok(TrailList { items: page.traces.into_iter().map(Into::into).collect(), next: page.next })
    }

    pub(super) async fn recover(&self, mut choice: BinChoice) -> Result<BinOutcome, Problem> {
        let (to, pick) = (name("to", choice.to.take())?, pick(choice)?);
        self.note(&format!("asked to get back from the bin: {}", in_words(&pick))).await?;
        let change = BinChange::Recover { pick, to };
        let taken = self.context.stores.take_from_bin(self.mailbox, change, TIME).await?;
        if taken.is_full {
            let text = format!(
                "the mailbox is full: {} came back, the rest stays in the bin",
                taken.items
            );
            return Err(Problem::new(StatusCode::CONFLICT, "mailbox_full", text)
                .remedy("Make room or have the quota raised, then ask again."));
        }
        Ok(taken.into())
    }

    pub(super) async fn erase(&self, choice: BinChoice) -> Result<BinOutcome, Problem> {
        if choice.to.is_some() {
            return Err(Problem::invalid("to", "what is erased goes nowhere"));
        }
        let pick = Pick { replaced: true, ..pick(choice)? };
        self.note(&format!("asked to erase from the bin for good: {}", in_words(&pick))).await?;
        let change = BinChange::Erase(pick);
        let taken = self.context.stores.take_from_bin(self.mailbox, change, TIME).await?;
        if taken.is_held {
            let text = "a hold covers this mailbox: nothing is erased";
            return Err(Problem::new(StatusCode::CONFLICT, "held", text)
                .remedy("Have the hold lifted first."));
        }
        Ok(taken.into())
    }
}

fn searched(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!(", searching for {text:?}") }
}

/// Validates a folder name without trimming it, because leading and trailing spaces are
/// significant.
fn name(field: &str, name: Option<String>) -> Result<Option<String>, Problem> {
    let is_fit = |name: &String| name.len() <= 2000 && !name.contains(char::is_control);
    match name.as_ref().is_none_or(is_fit) {
        true => Ok(name),
        false => Err(Problem::invalid(field, "no folder is called so")),
    }
}

fn place(text: &str) -> Result<(Timestamp, BinId), Problem> {
    let read = |(at, id): (&str, &str)| Some((Timestamp(at.parse().ok()?), id.parse().ok()?));
    let place = text.split_once('_').and_then(read);
    place.ok_or_else(|| Problem::invalid("after", "this is not `next` of a page"))
}

fn pick(BinChoice { items, folder, since, all, .. }: BinChoice) -> Result<Pick, Problem> {
    if !all && items.is_none() && folder.is_none() && since.is_none() {
        return Err(Problem::invalid("items", "nothing is chosen")
            .remedy("Name items, a folder or a time, or say all."));
    }
    if items.as_ref().is_some_and(|items| items.len() > Pick::MAX) {
        return Err(Problem::invalid("items", format!("at most {} at once", Pick::MAX))
            .remedy("Name their folder, or the time when they were deleted."));
    }
    let ids = items.map(|items| items.iter().map(|id| id.parse()).collect()).transpose();
    let items = ids.map_err(|_| Problem::invalid("items", "ids of the bin look like 12-345"))?;
    let (folder, since) = (name("folder", folder)?, since.map(Timestamp));
    Ok(Pick { items, folder, since, replaced: false })
}

fn in_words(pick: &Pick) -> String {
    let mut words = pick.items.as_ref().map_or("all".into(), |ids| format!("{} chosen", ids.len()));
    words.extend(pick.folder.as_ref().map(|folder| format!(" of {folder:?}")));
    let utc =
        |at: Timestamp| OffsetDateTime::from_unix_timestamp(i64::try_from(at.seconds()).ok()?).ok();
    let since = pick.since.and_then(utc).and_then(|since| since.format(&Rfc3339).ok());
    words.extend(since.map(|since| format!(" deleted since {since}")));
    words
}
