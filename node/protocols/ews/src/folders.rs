//! The operations on folders. This file has GetFolder and FindFolder.

mod permissions;
mod placeholder;
mod render;
mod transfer;
mod tree;
mod write;

use std::collections::HashMap;

pub(crate) use permissions::{resolve_user, user_id};
pub(crate) use placeholder::{PLACEHOLDERS, Placeholder};
pub(crate) use render::describe;
use tokio::task::coop::consume_budget;
pub(crate) use transfer::{copy_folder, delete_folder, empty_folder, move_folder};
pub(crate) use tree::Tree;
pub(crate) use write::{create_folder, update_folder};

use crate::{
    error::Result,
    find::Query,
    lookup,
    response::{Responses, batch},
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, m, t},
};

pub(crate) async fn get_folder(session: &Session, request: &Element) -> Result<Xml> {
    let shape = Shape::parse(request.child_named("FolderShape"));
    let (mut responses, mut trees) = (Responses::new("GetFolder"), HashMap::<_, Tree>::new());
    for id in batch(request.list("FolderIds"))? {
        let get = async {
            let id = lookup::folder(session, id).await?.reference();
            // The lookup may have created the folder since its tree was read.
            let tree = match trees.remove(&id.owner) {
                Some(tree) if tree.node(id.key).is_ok() => tree,
                _ => Tree::read(session, id.owner).await?.listed_for(&shape),
            };
            let folder = render::render(session, tree.node(id.key)?, &shape).await?;
            trees.insert(id.owner, tree);
            Ok(vec![m("Folders").with(folder)])
        };
        responses.add(get).await;
    }
    Ok(responses.finish())
}

pub(crate) async fn find_folder(session: &Session, request: &Element) -> Result<Xml> {
    let (shape, query) = (Shape::parse(request.child_named("FolderShape")), Query::parse(request)?);
    let mut responses = Responses::new("FindFolder");
    for id in batch(request.list("ParentFolderIds"))? {
        let find = async {
            let (tree, key) = Tree::containing(session, id).await?;
            let tree = tree.listed_for(&shape);
            let candidates = match request.attribute_named("Traversal") {
                Some("Deep") => tree.descendants(key),
                // The recoverable items contain no folders.
                Some("SoftDeleted") => Vec::new(),
                _ => tree.children(key).collect(),
            };
            let (tested, mut matches) = (query.shape(), Vec::new());
            for node in candidates {
                consume_budget().await;
                let is_match = query.matches(&render::render(session, node, &tested).await?);
                matches.extend(is_match.then_some(node));
            }
            let (page, root) = query.page(matches);
            let mut folders = t("Folders");
            for node in page {
                consume_budget().await;
                folders.children.push(render::render(session, node, &shape).await?);
            }
            Ok(vec![root.with(folders)])
        };
        responses.add(find).await;
    }
    Ok(responses.finish())
}
