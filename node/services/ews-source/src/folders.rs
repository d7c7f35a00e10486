//! Reads the folder hierarchy of a mailbox or of the public folders.

use std::collections::HashMap;

use posthouse_ews_types::xml::{Element, ElementExt, Xml, m, parse_bool, t};
use posthouse_import::{FolderRole, ImportProblem, SourceError, SourceFolder};

use crate::{
    client::{EwsClient, PUBLIC_ROOT},
    soap::{CallError, CallResult, flag, id_of, number, shape},
};

const FIELDS: &str = "folder:ParentFolderId folder:DisplayName folder:FolderClass \
    folder:TotalCount folder:ChildFolderCount folder:EffectiveRights";
const PAGE_SIZE: usize = 500;
const MAX_FOLDERS: usize = 100_000;
const MAX_DEPTH: usize = 300;
const WELL_KNOWN: [(&str, FolderRole); 9] = [
    ("calendar", FolderRole::Calendar),
    ("contacts", FolderRole::Contacts),
    ("tasks", FolderRole::Tasks),
    ("notes", FolderRole::Notes),
    ("inbox", FolderRole::Inbox),
    ("sentitems", FolderRole::Sent),
    ("drafts", FolderRole::Drafts),
    ("deleteditems", FolderRole::Trash),
    ("junkemail", FolderRole::Junk),
];
const CLASSES: [(&str, FolderRole); 6] = [
    ("IPF.Appointment", FolderRole::Calendar),
    ("IPF.Contact", FolderRole::Contacts),
    ("IPF.Task", FolderRole::Tasks),
    ("IPF.StickyNote", FolderRole::Notes),
    ("IPF.Note", FolderRole::Mail),
    ("IPF.Post", FolderRole::Mail),
];
/// The classes of folders whose content Exchange generates.
const GENERATED: [&str; 8] = [
    "IPF.Appointment.Birthday",
    "IPF.Configuration",
    "IPF.Contact.Company",
    "IPF.Contact.GalContacts",
    "IPF.Contact.MOC",
    "IPF.Contact.OrganizationalContacts",
    "IPF.Contact.PeopleCentricConversationBuddies",
    "IPF.Contact.RecipientCache",
];

/// A folder whose items or permissions are migrated.
pub(crate) struct Folder {
    pub source: SourceFolder,
    /// Whether the folder is the well-known one for its role.
    pub is_default: bool,
    /// Whether the account may not see private items.
    pub hides_private: bool,
}

#[derive(Default)]
pub(crate) struct Hierarchy {
    pub folders: Vec<Folder>,
    /// The folders that are left out because they have been deleted.
    pub deleted: Vec<SourceFolder>,
    /// The folders that could not be read or that have no counterpart.
    pub problems: Vec<ImportProblem>,
    pub notes: Vec<ImportProblem>,
}

pub(crate) fn folder_id(id: &str) -> Xml {
    t("FolderId").attribute("Id", id)
}

/// Returns whether a class is `base` or derives from it.
pub(crate) fn is_class(class: &str, base: &str) -> bool {
    class.split_at_checked(base.len()).is_some_and(|(start, rest)| {
        start.eq_ignore_ascii_case(base) && (rest.is_empty() || rest.starts_with('.'))
    })
}

async fn find(client: &mut EwsClient, parent: &str, traversal: &str) -> CallResult<Vec<Element>> {
    let hidden = t("ExtendedFieldURI").attribute("PropertyTag", "0x10f4");
    let hidden = hidden.attribute("PropertyType", "Boolean");
    let mut all = Vec::new();
    while all.len() <= MAX_FOLDERS {
        let view = m("IndexedPageFolderView")
            .attribute("MaxEntriesReturned", PAGE_SIZE)
            .attribute("Offset", all.len())
            .attribute("BasePoint", "Beginning");
        let request = m("FindFolder")
            .attribute("Traversal", traversal)
            .with(shape("FolderShape", "IdOnly", FIELDS, vec![hidden.clone()]))
            .with(view)
            .with(m("ParentFolderIds").with(folder_id(parent)));
        let message = client.call(request).await?;
        let root = message.child_named("RootFolder");
        let root = root.ok_or_else(|| CallError::malformed("has no folders"))?;
        let is_last = root.attribute_named("IncludesLastItemInRange").and_then(parse_bool);
        let before = all.len();
        all.extend(root.list("Folders").cloned());
        match is_last {
            Some(false) if all.len() == before => {
                return Err(CallError::malformed("is incomplete"));
            }
            Some(false) => {}
            _ => return Ok(all),
        }
    }
    Err(CallError::malformed(&format!("has more than {MAX_FOLDERS} folders")))
}

/// Returns the roles of the well-known folders by id.
async fn well_known(client: &mut EwsClient) -> Result<HashMap<String, FolderRole>, SourceError> {
    let ids = WELL_KNOWN.map(|(name, _)| client.distinguished(name));
    let request = |ids| {
        let shape = shape("FolderShape", "IdOnly", "", Vec::new());
        m("GetFolder").with(shape).with(m("FolderIds").with_all(ids))
    };
    let found = client.batch(&ids, "Folders", request).await?.into_iter().zip(WELL_KNOWN);
    let entry = |(folder, (_, role)): (CallResult<Element>, _)| {
        Some((id_of(&folder.ok()?, "FolderId")?.to_owned(), role))
    };
    Ok(found.filter_map(entry).collect())
}

impl Hierarchy {
    pub(crate) async fn of_mailbox(client: &mut EwsClient) -> Result<Self, SourceError> {
        let root = client.open("msgfolderroot").await?;
        let roles = well_known(client).await?;
        let all = find(client, &root, "Deep").await.map_err(CallError::for_folder)?;
        let mut hierarchy = Self::build(&all, &roles);
        hierarchy.shorten_names();
        // Exchange withholds private items only from an account that uses its own permissions.
        hierarchy.folders.iter_mut().for_each(|one| one.hides_private &= !client.impersonates);
        Ok(hierarchy)
    }

    /// Public folders can be listed only level by level.
    pub(crate) async fn of_public_folders(client: &mut EwsClient) -> Result<Self, SourceError> {
        let mut pending = vec![(client.open(PUBLIC_ROOT).await?, "the public folders".to_owned())];
        let mut all = Vec::new();
        let mut problems = Vec::new();
        while let Some((id, name)) = pending.pop() {
            match find(client, &id, "Shallow").await {
                Ok(_) if all.len() > MAX_FOLDERS => {
                    let reason = format!("there are more than {MAX_FOLDERS} public folders");
                    return Err(SourceError::Permanent(reason));
                }
                Ok(children) => {
                    let parents =
                        children.iter().filter(|it| number(it, "ChildFolderCount") != Some(0));
                    let entry = |it| Some((id_of(it, "FolderId")?.to_owned(), display_name(it)));
                    pending.extend(parents.filter_map(entry));
                    all.extend(children);
                }
                Err(CallError::Source(error)) => return Err(error),
                Err(error) => {
                    problems.push(ImportProblem::new(
                        format!("the subfolders of {name}"),
                        error.to_string(),
                    ));
                }
            }
        }
        let mut hierarchy = Self { problems, ..Self::build(&all, &HashMap::new()) };
        hierarchy.folders.iter_mut().for_each(|one| one.hides_private = false);
        Ok(hierarchy)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Folder> {
        self.folders.iter().find(|one| one.source.key == key)
    }

    fn build(all: &[Element], roles: &HashMap<String, FolderRole>) -> Self {
        let by_id: HashMap<_, _> =
            all.iter().filter_map(|one| Some((id_of(one, "FolderId")?, one))).collect();
        let role_of = |one: &Element| roles.get(id_of(one, "FolderId")?).copied();
        let mut hierarchy = Self::default();
        for element in all {
            let parent = |one: &&Element| by_id.get(id_of(one, "ParentFolderId")?).copied();
            let chain: Vec<_> =
                std::iter::successors(Some(element), parent).take(MAX_DEPTH).collect();
            let Some(key) = id_of(element, "FolderId") else { continue };
            if chain.iter().any(|one| is_internal(one)) {
                continue;
            }
            let path = chain.iter().rev().map(|one| display_name(one)).collect();
            let source = SourceFolder {
                key: key.to_owned(),
                path,
                subscribed: true,
                ..SourceFolder::default()
            };
            let is_deleted = chain.iter().any(|one| role_of(one) == Some(FolderRole::Trash));
            hierarchy.add(element, source, role_of(element), is_deleted);
        }
        hierarchy
    }

    fn add(
        &mut self,
        element: &Element,
        source: SourceFolder,
        well_known: Option<FolderRole>,
        is_deleted: bool,
    ) {
        let class = element.text_of("FolderClass").unwrap_or_default();
        let by_class = CLASSES.into_iter().find(|(base, _)| is_class(&class, base));
        let role = well_known.or(by_class.map(|(_, role)| role));
        let count = number(element, "TotalCount").unwrap_or(0);
        let mut note = |reason: String| {
            let subject = format!("the folder {}", source.path.join("/"));
            self.notes.extend((count > 0).then(|| ImportProblem::new(subject, reason)));
        };
        match role.or(class.is_empty().then_some(FolderRole::Mail)) {
            None => note(format!(
                "its {count} items were skipped: this server has no folders of the type {class}"
            )),
            Some(role) if is_deleted && !role.is_mail() => {
                note(format!(
                    "its {count} items were skipped, because the folder has been deleted"
                ));
                self.deleted.push(SourceFolder { role, ..source });
            }
            Some(role) => {
                let rights = element.child_named("EffectiveRights");
                self.folders.push(Folder {
                    source: SourceFolder { role, ..source },
                    is_default: well_known.is_some(),
                    hides_private: rights.and_then(|it| flag(it, "ViewPrivateItems"))
                        == Some(false),
                });
            }
        }
    }

    /// Outlook creates a calendar or an address book within the default one, but displays it beside
    /// that. The parent is therefore not part of the name, unless it tells two folders apart.
    fn shorten_names(&mut self) {
        let defaults =
            self.folders.iter().filter(|one| one.is_default && !one.source.role.is_mail());
        let defaults: HashMap<_, _> =
            defaults.map(|one| (one.source.role, one.source.path.clone())).collect();
        let short = |folder: &SourceFolder| {
            let rest =
                defaults.get(&folder.role).and_then(|path| folder.path.strip_prefix(&**path));
            (folder.role, rest.filter(|rest| !rest.is_empty()).unwrap_or(&folder.path).to_vec())
        };
        let mut counts = HashMap::<_, usize>::new();
        self.folders.iter().for_each(|one| *counts.entry(short(&one.source)).or_default() += 1);
        for folder in &mut self.folders {
            let name = short(&folder.source);
            if counts.get(&name) == Some(&1) {
                folder.source.path = name.1;
            }
        }
    }
}

fn display_name(folder: &Element) -> String {
    folder.text_of("DisplayName").unwrap_or_default()
}

/// Returns whether a folder holds nothing that a user has stored.
fn is_internal(folder: &Element) -> bool {
    let class = folder.text_of("FolderClass").unwrap_or_default();
    let is_hidden = folder.child_named("ExtendedProperty").and_then(|it| flag(it, "Value"));
    folder.local_name() == "SearchFolder"
        || is_hidden == Some(true)
        || GENERATED.iter().any(|base| is_class(&class, base))
}

/// Returns the role for which a `DistinguishedFolderId` stands.
pub(crate) fn well_known_role(name: &str) -> Option<FolderRole> {
    WELL_KNOWN.into_iter().find(|(known, _)| *known == name).map(|(_, role)| role)
}
