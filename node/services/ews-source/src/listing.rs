//! Lists the items of a folder. The pages of SyncFolderItems skip no item while the user deletes
//! others, but Microsoft documents only FindItem for public folders.

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
};

use posthouse_ews_types::xml::{Element, ElementExt, Xml, m};
use posthouse_exchange::meeting::unwrap_uid;
use posthouse_import::{FolderRole, SourceError, SourceFlags, SourceFolder, SourceItem};

use crate::{
    client::EwsClient,
    folders::folder_id,
    soap::{CallError, CallResult, flag, id_of, number, shape, time},
};

/// The schema's maximum.
const PAGE_SIZE: usize = 512;
const MAX_PAGES: usize = 20_000;
/// The size that is assumed for an item if the server reports none.
const DEFAULT_SIZE: u64 = 16 << 10;

/// An item as the listing of its folder describes it.
#[derive(Clone, Default)]
pub(crate) struct ListedItem {
    pub source: SourceItem,
    pub subject: String,
    pub is_private: bool,
    /// Whether an older item of the same calendar has the same UID, as happens when a user copies
    /// an appointment.
    pub is_copy: bool,
    uid: String,
    created: Option<i64>,
}

impl ListedItem {
    fn parse(item: &Element, is_mail: bool) -> Option<Self> {
        let change_key = item.child_named("ItemId")?.attribute_named("ChangeKey");
        let mut source = SourceItem {
            key: id_of(item, "ItemId")?.to_owned(),
            size: number(item, "Size").unwrap_or(DEFAULT_SIZE),
            ..SourceItem::default()
        };
        if is_mail {
            source.received = time(item, "DateTimeReceived");
            source.flags.system = seen(item);
        } else {
            source.version = change_key.unwrap_or_default().to_owned();
        }
        Some(Self {
            source,
            subject: item.text_of("Subject").unwrap_or_default(),
            is_private: item.text_of("Sensitivity").as_deref() == Some("Private"),
            is_copy: false,
            uid: unwrap_uid(&item.text_of("UID").unwrap_or_default()),
            created: time(item, "DateTimeCreated"),
        })
    }
}

fn seen(item: &Element) -> u8 {
    if flag(item, "IsRead") == Some(true) { SourceFlags::SEEN } else { 0 }
}

async fn page(
    client: &mut EwsClient,
    folder: &SourceFolder,
    (fields, size): (&str, usize),
    state: Option<&str>,
) -> CallResult<Element> {
    let request = m("SyncFolderItems")
        .with(shape("ItemShape", "IdOnly", fields, Vec::new()))
        .with(m("SyncFolderId").with(folder_id(&folder.key)))
        .with_all(state.map(|state| m("SyncState").text(state)))
        .with(m("MaxChangesReturned").text(size));
    client.call(request).await
}

/// Returns whether the server confirms that nothing has changed since a sync state.
pub(crate) async fn is_unchanged(
    client: &mut EwsClient,
    folder: &SourceFolder,
    state: &str,
) -> bool {
    page(client, folder, ("", 1), Some(state)).await.is_ok_and(|message| {
        message.list("Changes").next().is_none()
            && flag(&message, "IncludesLastItemInRange") == Some(true)
    })
}

fn fields(folder: &SourceFolder) -> String {
    let own = match folder.role {
        FolderRole::Calendar => "item:DateTimeCreated calendar:UID",
        role if role.is_mail() => "item:DateTimeReceived message:IsRead",
        _ => "",
    };
    format!("item:Subject item:Size item:Sensitivity {own}")
}

/// Returns a FindItem request for one page of a folder.
fn find_request(key: &str, fields: &str, page: Range<usize>) -> Xml {
    let view = m("IndexedPageItemView")
        .attribute("MaxEntriesReturned", page.len())
        .attribute("Offset", page.start)
        .attribute("BasePoint", "Beginning");
    m("FindItem")
        .attribute("Traversal", "Shallow")
        .with(shape("ItemShape", "IdOnly", fields, Vec::new()))
        .with(view)
        .with(m("ParentFolderIds").with(folder_id(key)))
}

/// Returns all items of a public folder, oldest first. A change between two pages can hide an item,
/// so the listing counts only if the folder had its size throughout.
pub(crate) async fn list_public(
    client: &mut EwsClient,
    folder: &SourceFolder,
) -> CallResult<Vec<ListedItem>> {
    let fields = fields(folder);
    let mut items = HashMap::new();
    let mut sizes = HashSet::new();
    for _ in 0..MAX_PAGES {
        let offset = items.len();
        let message =
            client.call(find_request(&folder.key, &fields, offset..offset + PAGE_SIZE)).await?;
        let root =
            message.required("RootFolder").map_err(|_| CallError::malformed("has no items"))?;
        let page =
            root.list("Items").filter_map(|item| ListedItem::parse(item, folder.role.is_mail()));
        items.extend(page.map(|item| (item.source.key.clone(), item)));
        sizes.extend(
            root.attribute_named("TotalItemsInView").and_then(|size| size.parse::<usize>().ok()),
        );
        if sizes.len() == 1 && sizes.contains(&items.len()) {
            return Ok(sorted(items));
        }
        if sizes.len() != 1 || items.len() == offset {
            break;
        }
    }
    Err(SourceError::Transient("the folder changed while it was being listed".to_owned()).into())
}

/// Returns all items of a folder, oldest first, and the sync state that stands for them.
pub(crate) async fn list(
    client: &mut EwsClient,
    folder: &SourceFolder,
) -> CallResult<(Vec<ListedItem>, Option<String>)> {
    let fields = fields(folder);
    let mut items = HashMap::new();
    let mut state = None;
    for _ in 0..MAX_PAGES {
        let message = page(client, folder, (&fields, PAGE_SIZE), state.as_deref()).await?;
        for change in message.list("Changes") {
            apply(&mut items, change, folder.role.is_mail())?;
        }
        let previous = std::mem::replace(&mut state, message.text_of("SyncState"));
        match flag(&message, "IncludesLastItemInRange") {
            Some(true) => return Ok((sorted(items), state)),
            Some(false) if state.is_some() && state != previous => {}
            _ => break,
        }
    }
    Err(CallError::malformed("does not reach the end of the folder"))
}

fn apply(
    items: &mut HashMap<String, ListedItem>,
    change: &Element,
    is_mail: bool,
) -> CallResult<()> {
    let id = id_of(change, "ItemId").unwrap_or_default();
    match change.local_name() {
        "Delete" => drop(items.remove(id)),
        "ReadFlagChange" => {
            if let Some(item) = items.get_mut(id).filter(|_| is_mail) {
                item.source.flags.system = seen(change);
            }
        }
        _ => {
            let item = change.children().find_map(|item| ListedItem::parse(item, is_mail));
            let item = item.ok_or_else(|| CallError::malformed("lists an item without an id"))?;
            items.insert(item.source.key.clone(), item);
        }
    }
    Ok(())
}

fn sorted(items: HashMap<String, ListedItem>) -> Vec<ListedItem> {
    let mut all: Vec<_> = items.into_values().collect();
    all.sort_by_cached_key(|one| (one.source.received, one.created, one.source.key.clone()));
    let mut uids = HashSet::new();
    for item in all.iter_mut().filter(|one| !one.uid.is_empty()) {
        item.is_copy = !uids.insert(item.uid.clone());
    }
    all
}
