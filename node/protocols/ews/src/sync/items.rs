//! SyncFolderItems. The client holds the whole state, which is therefore valid on every node.

mod plan;

use std::{collections::HashMap, num::NonZeroUsize};

use futures_util::StreamExt;
use plan::{Change, Plan, Position};
use posthouse_items::Class;
use posthouse_store::ObjectKind;
use serde::{Deserialize, Serialize};

use crate::{
    error::{Error, Result},
    ids::{ChangeKey, FolderRef, ItemRef, Opaque, kind},
    items,
    lookup::{self, Folder, Item},
    response,
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, m, t},
};

const MAX_CHANGES: usize = 512;
/// A page ends after the change with which it reaches this size.
const MAX_PAGE_BYTES: usize = 16 << 20;

/// Clients store this value, so its encoding must never change.
#[derive(Serialize, Deserialize)]
struct SyncState {
    folder: FolderRef,
    validity: u32,
    position: Position,
}

impl Opaque for SyncState {
    const KIND: u8 = kind::ITEM_SYNC_STATE;
}

/// The items that the client has written itself, each with the version that it has.
type Ignored = HashMap<ItemRef, Option<ChangeKey>>;

/// `SyncScope` has no effect, because no folder has associated items.
pub(crate) async fn sync_folder_items(session: &Session, request: &Element) -> Result<Xml> {
    let shape = Shape::parse(request.child_named("ItemShape")).for_listing();
    let shape = shape.for_version(session.version());
    let limit = match request.child_named("MaxChangesReturned") {
        Some(limit) => limit.value::<NonZeroUsize>()?.get().min(MAX_CHANGES),
        None => MAX_CHANGES,
    };
    let ignored = request.list("Ignore").filter_map(|id| {
        Some((ItemRef::of(id).ok()?, id.attribute_named("ChangeKey").and_then(ChangeKey::decode)))
    });
    let ignored: Ignored = ignored.collect();
    let id = request.list("SyncFolderId").next().ok_or_else(|| request.invalid())?;
    let folder = lookup::folder(session, id).await?;
    let has_notes = matches!(&folder, Folder::Objects(one) if one.class() == Class::Notes);
    let shape = if has_notes { shape.with_implied_body() } else { shape };
    let mut state = read_state(request, &folder)?;
    let plan = plan::plan(session, &folder, state.position, limit).await?;
    let page = render_page(session, plan, &shape, &ignored).await?;
    state.position = page.position;
    let content = vec![
        m("SyncState").text(state.encode()),
        m("IncludesLastItemInRange").text(page.is_last),
        m("Changes").with_all(page.changes),
    ];
    Ok(response::single("SyncFolderItems", Ok(content)))
}

fn read_state(request: &Element, folder: &Folder) -> Result<SyncState> {
    let validity = match folder {
        Folder::Mail(one) => one.view.sync_validity(one.folder.uid_validity),
        Folder::Objects(one) => one.view.sync_validity(),
        Folder::Virtual(..) => 0,
    };
    let Some(text) = request.text_of("SyncState").filter(|text| !text.is_empty()) else {
        let position = Position::initial(folder);
        return Ok(SyncState { folder: folder.reference(), validity, position });
    };
    SyncState::decode(&text)
        .filter(|state| (state.folder, state.validity) == (folder.reference(), validity))
        .ok_or(Error::INVALID_SYNC_STATE)
}

struct Page {
    changes: Vec<Xml>,
    position: Position,
    is_last: bool,
}

async fn render_page(
    session: &Session,
    plan: Plan,
    shape: &Shape,
    ignored: &Ignored,
) -> Result<Page> {
    let steps = plan.steps.iter();
    let renderers = steps.map(|(one, _)| (one.item(), render(session, one, shape, ignored)));
    let mut rendered = items::render_in_groups(session, shape, renderers.collect());
    let (mut changes, mut size) = (Vec::new(), 0);
    for (_, position) in &plan.steps {
        let Some(change) = rendered.next().await.transpose()?.flatten() else { continue };
        size += change.size();
        changes.push(change);
        if size >= MAX_PAGE_BYTES {
            return Ok(Page { changes, position: position.clone(), is_last: false });
        }
    }
    Ok(Page { changes, position: plan.end, is_last: plan.is_complete })
}

/// Returns the element of a change, or `None` if the client does not need it.
async fn render(
    session: &Session,
    change: &Change,
    shape: &Shape,
    ignored: &Ignored,
) -> Result<Option<Xml>> {
    let delete = |id: &ItemRef| t("Delete").with(t("ItemId").attribute("Id", id.encode()));
    let (item, is_new) = match change {
        Change::Delete(id) => return Ok(Some(delete(id))),
        Change::Create(item) => (item, true),
        Change::Update(item) => (item, false),
    };
    let is_new = match ignored.get(&item.reference()) {
        Some(known) if known.is_none_or(|known| known == item.change_key()) => return Ok(None),
        known => is_new && known.is_none(),
    };
    let name = if is_new { "Create" } else { "Update" };
    Ok(match items::try_render(session, Box::pin(render_item(session, item, shape))).await? {
        Some(Some(element)) => Some(t(name).with(element)),
        Some(None) => (!is_new).then(|| delete(&item.reference())),
        None => Some(t(name).with(t(element_name(item)).with(item.id("ItemId")))),
    })
}

/// Returns `None` if the item has just been deleted, or if its folder is for another class.
async fn render_item(session: &Session, item: &Item, shape: &Shape) -> Result<Option<Xml>> {
    let render = async {
        if let Item::Message(_) = item {
            return items::render(session, item, shape).await;
        }
        let with_content = lookup::item_by_ref(session, &item.reference()).await?;
        items::render(session, &with_content, shape).await
    };
    match render.await {
        Err(error) if error == Error::NO_SUCH_ITEM => Ok(None),
        result => result.map(Some),
    }
}

fn element_name(item: &Item) -> &'static str {
    let Item::Object(one) = item else { return "Message" };
    match one.object.row.facts.kind {
        ObjectKind::Event => "CalendarItem",
        ObjectKind::Task => "Task",
        ObjectKind::Note => "Message",
        ObjectKind::Contact => "Contact",
        ObjectKind::Group => "DistributionList",
    }
}
