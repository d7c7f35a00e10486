//! SyncFolderHierarchy, which compares the folders with those that the sync state lists.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use tokio::task::coop::consume_budget;

use crate::{
    error::{Error, Result},
    fields,
    folders::{self, Placeholder, Tree},
    ids::{FolderKey, FolderRef, Opaque, VirtualFolder, kind},
    lookup, response,
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, m, t},
};

/// The state of a mailbox with the maximum number of folders has less than half this length.
const MAX_STATE_BYTES: usize = 512 << 10;

/// A hash of the properties of a folder.
type Digest = [u8; 4];

#[derive(Serialize, Deserialize)]
struct State {
    root: FolderRef,
    /// The folders that the client has. Each one precedes its descendants.
    folders: Vec<(FolderKey, Digest)>,
}

impl Opaque for State {
    const KIND: u8 = kind::HIERARCHY_SYNC_STATE;
}

fn known_folders(request: &Element, root: FolderRef) -> Result<Vec<(FolderKey, Digest)>> {
    let Some(text) = request.text_of("SyncState").filter(|text| !text.is_empty()) else {
        return Ok(Vec::new());
    };
    let state = (text.len() <= MAX_STATE_BYTES).then(|| State::decode(&text)).flatten();
    Ok(state.filter(|state| state.root == root).ok_or(Error::INVALID_SYNC_STATE)?.folders)
}

fn digest(folder: &Xml) -> Digest {
    let (mut bytes, mut digest) = (Vec::new(), Digest::default());
    folder.write(&mut bytes);
    blake3::Hasher::new().update(&bytes).finalize_xof().fill(&mut digest);
    digest
}

pub(crate) async fn sync_folder_hierarchy(session: &Session, request: &Element) -> Result<Xml> {
    let shape = Shape::parse(request.child_named("FolderShape"));
    let root = match request.list("SyncFolderId").next() {
        Some(id) => lookup::folder(session, id).await?.reference(),
        None => {
            let key = FolderKey::Virtual(VirtualFolder::MessageRoot);
            FolderRef { owner: session.account().id, key }
        }
    };
    let known = known_folders(request, root)?;
    let is_first = request.text_of("SyncState").is_none_or(|text| text.is_empty());
    let tree = Tree::read(session, root.owner).await?.listed_for(&shape);
    let mut unseen: HashMap<_, _> = known.iter().copied().collect();
    let (mut state, mut changes) = (State { root, folders: Vec::new() }, Vec::new());
    for node in tree.descendants(root.key) {
        consume_budget().await;
        // The digest also covers properties outside the shape, because Thunderbird requests only
        // ids and then fetches the folders that have changed.
        let folder = folders::describe(session, node, &shape).await?;
        // A placeholder never changes, so the state does not list it.
        if Placeholder::of(node.key()).is_some() {
            changes.extend(is_first.then(|| t("Create").with(fields::arrange(folder, &shape))));
            continue;
        }
        let digest = digest(&folder);
        state.folders.push((node.key(), digest));
        let change = match unseen.remove(&node.key()) {
            None => "Create",
            Some(old) if old != digest => "Update",
            Some(_) => continue,
        };
        changes.push(t(change).with(fields::arrange(folder, &shape)));
    }
    // Deletions come last and from the bottom, so that no deleted folder still has children.
    for (key, _) in known.into_iter().rev().filter(|(key, _)| unseen.contains_key(key)) {
        let id = FolderRef { key, ..root }.encode();
        changes.push(t("Delete").with(t("FolderId").attribute("Id", id)));
    }
    let content = vec![
        m("SyncState").text(state.encode()),
        m("IncludesLastFolderInRange").text(true),
        m("Changes").with_all(changes),
    ];
    Ok(response::single("SyncFolderHierarchy", Ok(content)))
}
