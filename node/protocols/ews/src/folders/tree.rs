//! The hierarchy of the folders that a user sees in one mailbox.

use std::collections::HashMap;

use posthouse_directory::AccountId;
use posthouse_items::{Class, MailFolder};
use posthouse_mailbox::{MailboxView, ancestors};
use posthouse_store::{FolderUse, PUBLIC_FOLDERS};

use super::placeholder::{PLACEHOLDERS, knows_hidden_folders};
use crate::{
    error::{Error, Result},
    ids::{FolderKey, VirtualFolder},
    lookup::{self, Folder},
    session::Session,
    shape::Shape,
    xml::Element,
};

const ROOT: FolderKey = FolderKey::Virtual(VirtualFolder::Root);
const MESSAGE_ROOT: FolderKey = FolderKey::Virtual(VirtualFolder::MessageRoot);

/// A folder with its place in the hierarchy.
pub(crate) struct Node {
    pub(crate) folder: Folder,
    /// The display name.
    pub(super) name: String,
    pub(super) parent: Option<FolderKey>,
    pub(super) children: Vec<FolderKey>,
    pub(super) distinguished: Option<&'static str>,
}

impl Node {
    fn new(folder: Folder, name: &str, parent: Option<FolderKey>) -> Self {
        Self { folder, name: name.to_owned(), parent, children: Vec::new(), distinguished: None }
    }

    pub(crate) fn key(&self) -> FolderKey {
        self.folder.reference().key
    }
}

pub(crate) struct Tree(HashMap<FolderKey, Node>);

impl Tree {
    pub(crate) async fn read(session: &Session, owner: AccountId) -> Result<Self> {
        let view = session.mailbox(owner).ok_or(Error::NO_SUCH_FOLDER)?;
        let objects = session.object_folders(&view).await?;
        let mail = session.mail_folders(&view).await?;
        let mut all = virtual_nodes(&view, &mail);
        all.extend(mail_nodes(&view, &mail));
        for one in objects.iter() {
            let parent = lookup::parent_of(&view, one, &objects);
            all.push(Node::new(Folder::Objects(one.clone()), one.name(), Some(parent)));
        }
        // The Outbox of another mailbox can be looked up, but is not listed.
        let outbox = FolderKey::Virtual(VirtualFolder::Outbox);
        let listed = all.iter().filter(|node| view.is_own() || node.key() != outbox);
        let links: Vec<_> = listed.filter_map(|node| Some((node.parent?, node.key()))).collect();
        let mut nodes: HashMap<_, _> = all.into_iter().map(|node| (node.key(), node)).collect();
        for (parent, child) in links {
            nodes.entry(parent).and_modify(|parent| parent.children.push(child));
        }
        let mut contacts = MESSAGE_ROOT;
        for (name, key) in lookup::special_folders(session, &view).await? {
            nodes.entry(key).and_modify(|node| node.distinguished = Some(name));
            if name == "contacts" {
                contacts = key;
            }
        }
        for one in &PLACEHOLDERS {
            let parent = if one.class == Class::Contacts { contacts } else { MESSAGE_ROOT };
            let folder = Folder::Virtual(view.clone(), one.folder);
            let node = Node::new(folder, &free_name(one.name, &mail), Some(parent));
            nodes.insert(node.key(), Node { distinguished: Some(one.distinguished), ..node });
        }
        Ok(Self(nodes))
    }

    /// Lists the placeholders of the user's own mailbox, if the client asks which folders are
    /// hidden. Any other client would display them.
    pub(crate) fn listed_for(mut self, shape: &Shape) -> Self {
        for one in PLACEHOLDERS.iter().filter(|_| knows_hidden_folders(shape)) {
            let key = FolderKey::Virtual(one.folder);
            if let Some(Node { folder: Folder::Virtual(view, _), parent: Some(parent), .. }) =
                self.0.get(&key)
                && view.is_own()
            {
                self.0.entry(*parent).and_modify(|parent| parent.children.push(key));
            }
        }
        self
    }

    /// Looks up a folder, and returns the tree of its mailbox and its key in that tree.
    pub(crate) async fn containing(session: &Session, id: &Element) -> Result<(Self, FolderKey)> {
        let id = lookup::folder(session, id).await?.reference();
        Ok((Self::read(session, id.owner).await?, id.key))
    }

    pub(super) fn node(&self, key: FolderKey) -> Result<&Node> {
        self.0.get(&key).ok_or(Error::NO_SUCH_FOLDER)
    }

    pub(super) fn children(&self, key: FolderKey) -> impl DoubleEndedIterator<Item = &Node> {
        let keys = self.0.get(&key).map(|node| node.children.as_slice()).unwrap_or_default();
        keys.iter().filter_map(|key| self.0.get(key))
    }

    /// Returns the folders below a folder. Each one precedes its own descendants.
    pub(crate) fn descendants(&self, key: FolderKey) -> Vec<&Node> {
        let (mut all, mut pending) = (Vec::new(), Vec::from_iter(self.children(key).rev()));
        while let Some(node) = pending.pop() {
            all.push(node);
            pending.extend(self.children(node.key()).rev());
        }
        all
    }
}

/// Returns the name of a virtual folder. A migrated mailbox can have a real folder with the usual
/// one, and clients store mail folders by their names.
fn free_name(name: &str, mail: &[MailFolder]) -> String {
    let is_taken = mail.iter().any(|one| one.folder.name.eq_ignore_ascii_case(name));
    if is_taken { format!("{name} (Exchange)") } else { name.to_owned() }
}

fn virtual_nodes(view: &MailboxView, mail: &[MailFolder]) -> Vec<Node> {
    let node = |which, distinguished, name, parent| Node {
        distinguished: Some(distinguished),
        ..Node::new(Folder::Virtual(view.clone(), which), name, parent)
    };
    let (top, top_name) = match view.owner.is_public() {
        true => ("publicfoldersroot", "Public Folders"),
        false => ("msgfolderroot", "Top of Information Store"),
    };
    let outbox_name = free_name("Outbox", mail);
    vec![
        node(VirtualFolder::Root, "root", "Root", None),
        node(VirtualFolder::MessageRoot, top, top_name, Some(ROOT)),
        node(VirtualFolder::Outbox, "outbox", &outbox_name, Some(MESSAGE_ROOT)),
    ]
}

/// A folder whose parent is hidden appears below its nearest visible ancestor, and its name is the
/// path from there.
fn mail_nodes(view: &MailboxView, mail: &[MailFolder]) -> Vec<Node> {
    let keys: HashMap<&str, _> =
        mail.iter().map(|one| (&*one.folder.name, FolderKey::Mail(one.folder.id))).collect();
    let top = if view.owner.is_public() { PUBLIC_FOLDERS } else { "" };
    let node = |one: &MailFolder| {
        let path = &one.folder.name;
        let visible = ancestors(path).find_map(|name| Some((name, *keys.get(name)?)));
        let (prefix, parent) = visible.unwrap_or((top, MESSAGE_ROOT));
        let name = path.strip_prefix(prefix).unwrap_or(path).trim_start_matches('/');
        let name = if one.folder.purpose == FolderUse::Inbox { "Inbox" } else { name };
        Node::new(Folder::Mail(one.clone()), name, Some(parent))
    };
    mail.iter().map(node).collect()
}
