//! Turns the steps of a plan into the commands of a Sync response.

use std::{collections::HashMap, panic::AssertUnwindSafe};

use futures_util::{FutureExt, future::join_all};
use posthouse_store::{Item, Object, ObjectId, ObjectSelector, Uid, UidSet};

use super::{
    plan::{Action, Step, Target},
    upload::Upload,
};
use crate::{
    collection::{Collection, MailFolder, MailIds, ObjectFolder, ObjectIds},
    error::{Error, Result},
    items::{self, ObjectContext},
    options::Options,
    session::Session,
    wbxml::{Element, tags::air_sync},
};

/// A response ends after the item with which it reaches this size.
const MAX_RESPONSE_BYTES: usize = 2 << 20;
/// Items that a client asks for are refused beyond this size of a response.
const MAX_REQUESTED_BYTES: usize = 64 << 20;
/// The number of steps whose items are read together.
const BATCH: usize = 32;
/// A batch of messages ends at this stored size, which bounds the memory of a request.
const MAX_BATCH_BYTES: u64 = 4 << 20;

/// What the remaining collections of a request may add to the response.
pub(super) struct Budget {
    commands: usize,
    bytes: usize,
    /// The bytes for fetched items and corrections, which cannot be left for a later response.
    pub(super) requested_bytes: usize,
}

impl Budget {
    pub(super) fn new(commands: usize) -> Self {
        Self { commands, bytes: MAX_RESPONSE_BYTES, requested_bytes: MAX_REQUESTED_BYTES }
    }
}

#[derive(Default)]
pub(super) struct Download {
    pub(super) commands: Vec<Element>,
    pub(super) has_more: bool,
}

/// Returns the next commands for the device, and advances `target` past them.
pub(super) async fn next_page(
    session: &Session,
    target: &mut Target,
    upload: &Upload,
    window: usize,
    budget: &mut Budget,
) -> Result<Download> {
    let limit = if budget.bytes == 0 { 0 } else { window.min(budget.commands) };
    // Steps that are skipped below must not use up the window. A skipped object is planned again
    // with every page, so objects are planned in full.
    let is_mail = matches!(target.collection, Collection::Mail(_));
    let planned = if is_mail { limit + upload.expected.len() } else { usize::MAX };
    let plan = target.plan(session, planned).await?;
    if let Some(hidden) = plan.hidden {
        target.state.hidden = hidden;
    }
    let (mut commands, mut rest) = (Vec::new(), plan.steps.as_slice());
    while !rest.is_empty() {
        let batch = rest.get(..BATCH).unwrap_or(rest);
        let rendered = match &target.collection {
            Collection::Mail(folder) => {
                render_mail(session, folder, batch, &target.state.options, upload).await?
            }
            Collection::Objects(folder) => {
                render_objects(session, folder, batch, &target.state.options).await?
            }
            Collection::Empty(_) => break,
        };
        for (step, command) in batch.iter().zip(rendered) {
            if command.is_some() && (budget.bytes == 0 || commands.len() == limit) {
                return Ok(Download { commands, has_more: true });
            }
            advance(target, step, command.is_some());
            rest.split_off_first();
            if let Some(command) = command {
                budget.commands -= 1;
                budget.bytes = budget.bytes.saturating_sub(command.size());
                commands.push(command);
            }
        }
    }
    target.key.position = plan.end.unwrap_or(target.key.position);
    Ok(Download { commands, has_more: plan.end.is_none() })
}

fn advance(target: &mut Target, step: &Step, was_sent: bool) {
    target.key.position = step.position;
    match (&target.collection, step.action) {
        (Collection::Objects(_), Action::Add) if was_sent => target.known.insert(step.item),
        (Collection::Objects(_), Action::Delete | Action::SoftDelete) => {
            target.known.remove(&step.item)
        }
        _ => false,
    };
}

/// Builds a command. `data` holds the children of `ApplicationData`.
pub(super) fn command(action: Action, server_id: String, data: Option<Vec<Element>>) -> Element {
    let tag = match action {
        Action::Add => air_sync::Add,
        Action::Change | Action::Edit => air_sync::Change,
        Action::Delete => air_sync::Delete,
        Action::SoftDelete => air_sync::SoftDelete,
    };
    tag.of([air_sync::ServerId.text(server_id)])
        .with_all(data.map(|data| air_sync::ApplicationData.of(data)))
}

/// Builds a command with data. An item that has vanished is left out, and one that cannot be
/// converted is replaced, so that it does not block the folder.
async fn command_or_placeholder(
    session: &Session,
    (action, server_id): (Action, String),
    data: Result<Vec<Element>>,
    placeholder: impl Future<Output = Result<Vec<Element>>>,
) -> Result<Option<Element>> {
    let data = match data {
        Err(Error::NoSuchItem) => return Ok(None),
        Err(error @ (Error::Conversion(_) | Error::Malformed)) => {
            tracing::warn!(target: "warning", user = %session.account().name, item = server_id, ?error,
                "an item cannot be converted for ActiveSync, so the device gets a placeholder");
            metrics::counter!("posthouse_activesync_skipped_items_total").increment(1);
            placeholder.await?
        }
        data => data?,
    };
    Ok(Some(command(action, server_id, Some(data))))
}

/// Returns the command, if any, for each of the first steps. At least one step is covered.
async fn render_mail(
    session: &Session,
    folder: &MailFolder,
    steps: &[Step],
    options: &Options,
    upload: &Upload,
) -> Result<Vec<Option<Element>>> {
    let uids =
        UidSet::from_uids(steps.iter().filter(|step| has_data(step)).map(|step| step.item as Uid));
    let items = folder.items_by_id(session, uids).await?;
    let items: HashMap<u64, Item> = items.into_iter().map(|(id, item)| (id.into(), item)).collect();
    let mut bytes = 0;
    let fits = |step: &&Step| {
        let (before, item) =
            (bytes, items.get(&step.item).filter(|_| step.action != Action::Change));
        bytes += item.map_or(0, |item| u64::from(item.size));
        before < MAX_BATCH_BYTES
    };
    let items = &items;
    let render = |step: &Step| {
        let (Step { action, item: uid, .. }, expected) = (*step, upload.expected.get(&step.item));
        async move {
            let server_id = folder.server_id(uid as Uid);
            let (data, item) = match (action, items.get(&uid)) {
                (Action::Delete, _) if expected == Some(&None) => return Ok(None),
                (Action::Delete | Action::SoftDelete, _) => {
                    return Ok(Some(command(action, server_id, None)));
                }
                (_, None) => return Ok(None),
                (Action::Change, Some(item)) => {
                    match items::mail::render_flags(session, folder, item).await? {
                        flags if expected.and_then(Option::as_ref) == Some(&flags) => {
                            return Ok(None);
                        }
                        flags => (Ok(flags), item),
                    }
                }
                (Action::Add | Action::Edit, Some(item)) => {
                    let render = AssertUnwindSafe(items::mail::render(
                        session, folder, uid as Uid, item, options,
                    ));
                    (
                        render
                            .catch_unwind()
                            .await
                            .unwrap_or_else(|_| Err(Error::conversion("panic"))),
                        item,
                    )
                }
            };
            let placeholder = async {
                let (bytes, item) = (items::placeholder::message().into(), (uid as Uid, item));
                Box::pin(items::mail::render_content(session, folder, item, options, bytes)).await
            };
            command_or_placeholder(session, (action, server_id), data, placeholder).await
        }
    };
    let renderers: Vec<_> = steps.iter().take_while(fits).map(render).collect();
    join_all(renderers).await.into_iter().collect()
}

async fn render_objects(
    session: &Session,
    folder: &ObjectFolder,
    steps: &[Step],
    options: &Options,
) -> Result<Vec<Option<Element>>> {
    let ids = steps.iter().filter(|step| has_data(step)).map(|step| ObjectId(step.item)).collect();
    let objects = folder.objects(session, ObjectSelector::Ids(ids), true).await?;
    let mut objects: HashMap<_, _> = objects.into_iter().map(|one| (one.row.id.0, one)).collect();
    let context = ObjectContext::new(session, folder, options).await;
    let mut commands = Vec::new();
    for step in steps {
        let server_id = folder.server_id(ObjectId(step.item));
        commands.push(match objects.remove(&step.item) {
            _ if !has_data(step) => Some(command(step.action, server_id, None)),
            None => None,
            Some(object) => {
                let data = items::render_object(session, folder, object.clone(), &context).await;
                let placeholder = async {
                    let content = Some(items::placeholder::object(&object).into());
                    items::render_object(session, folder, Object { content, ..object }, &context)
                        .await
                };
                command_or_placeholder(session, (step.action, server_id), data, placeholder).await?
            }
        });
    }
    Ok(commands)
}

fn has_data(step: &Step) -> bool {
    matches!(step.action, Action::Add | Action::Change | Action::Edit)
}
