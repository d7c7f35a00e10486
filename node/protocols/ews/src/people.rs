//! The operations on the global address list and on the people in contact folders.

mod directory_contact;
mod persona;
mod photo;
mod resolve;
mod rooms;

use std::collections::HashMap;

pub(crate) use persona::{find_people, get_persona};
pub(crate) use photo::{get_user_photo, photo_by_url};
use posthouse_directory::AccountEntry;
use posthouse_exchange::contact::{Contact, Field};
use posthouse_items::{
    Class, ItemError, ObjectFolder,
    people::{self, Source, display_name},
};
use posthouse_mime::fold_case;
use posthouse_store::{Object, ObjectId, ObjectSelector};
pub(crate) use resolve::{expand_dl, resolve_names};
pub(crate) use rooms::{get_room_lists, get_rooms};

use crate::{
    error::{Error, Result},
    lookup::{self, Folder, Item, ObjectItem},
    session::Session,
    xml::{Element, ElementExt, Xml, t},
};

const MAX_QUERY_CHARS: usize = 256;

/// An entry of the global address list, a contact or a contact group.
#[derive(Clone)]
struct Person {
    origin: Origin,
    /// The fields, without a photo.
    contact: Contact,
}

#[derive(Clone)]
enum Origin {
    Directory(AccountEntry),
    Folder(Box<Item>),
}

impl From<AccountEntry> for Person {
    fn from(entry: AccountEntry) -> Self {
        let contact = directory_contact::from_account(&entry.view());
        Self { origin: Origin::Directory(entry), contact }
    }
}

impl Person {
    /// Converts an entry with its manager, and lists its aliases too if the user can send from them.
    fn with_aliases(session: &Session, entry: &AccountEntry) -> Self {
        let directory = &session.service.directory;
        let user = session.account().id;
        let mut person = Self::from(entry.clone());
        if let Some(manager) = people::manager(session, entry.id()) {
            person.contact.fields.insert(Field::Manager, display_name(&manager.view()).to_owned());
        }
        if entry.id() == user || directory.acts_for(user, entry.id()) {
            let addresses = directory.own_addresses(entry.id());
            person.contact.fields.extend((0..3).map(Field::Email).zip(addresses));
        }
        person
    }

    /// Adds the children of the schema's `EmailAddressType` for one of the person's addresses.
    fn mailbox_at(&self, element: Xml, address: &str) -> Xml {
        let (kind, id) = match (&self.origin, self.contact.is_group) {
            (Origin::Folder(item), true) => ("PrivateDL", Some(item.id("ItemId"))),
            (Origin::Folder(item), false) => ("Contact", Some(item.id("ItemId"))),
            (Origin::Directory(_), true) => ("PublicDL", None),
            // Clients expect an item id with the type `Contact`, so external entries do not get it.
            (Origin::Directory(_), false) => ("Mailbox", None),
        };
        mailbox(element, self.contact.get(Field::FileAs), address, kind).with_all(id)
    }

    fn mailbox(&self, element: Xml) -> Xml {
        self.mailbox_at(element, self.addresses().next().unwrap_or_default())
    }

    fn addresses(&self) -> impl Iterator<Item = &str> {
        (0..3).map(|at| self.contact.get(Field::Email(at))).filter(|one| !one.is_empty())
    }
}

fn mailbox(element: Xml, name: &str, address: &str, kind: &str) -> Xml {
    let address = t("EmailAddress").non_empty(address);
    element
        .with_all(t("Name").non_empty(name))
        .with_all(address.into_iter().flat_map(|one| [one, t("RoutingType").text("SMTP")]))
        .with(t("MailboxType").text(kind))
}

/// Returns the text of a search, which may be empty.
fn query(request: &Element, name: &str) -> Result<String> {
    let query = request.text_of(name).unwrap_or_default();
    let too_long = || format!("The search text is longer than {MAX_QUERY_CHARS} characters.");
    let is_valid = query.chars().count() <= MAX_QUERY_CHARS;
    is_valid.then_some(query).ok_or_else(|| Error::invalid_request(too_long()))
}

async fn own_contact_folders(session: &Session) -> Result<Vec<ObjectFolder>> {
    let all = session.object_folders(&session.own_mailbox()).await?;
    Ok(all.iter().filter(|one| one.class() == Class::Contacts).cloned().collect())
}

async fn contact_folder(session: &Session, id: &Element) -> Result<ObjectFolder> {
    match lookup::folder(session, id).await? {
        Folder::Objects(folder) if folder.class() == Class::Contacts => Ok(folder),
        _ => Err(Error::of("ErrorInvalidFolderTypeForOperation", "The folder holds no contacts.")),
    }
}

/// Returns the entry of the address list, or else the user's contact, that has an address.
async fn with_address(session: &Session, address: &str, wants_photo: bool) -> Result<Source> {
    if let Some(entry) = people::entry_with_address(session, address) {
        return Ok(Source::Directory(entry));
    }
    let (all, address) =
        (people::resolve(session, address, wants_photo).await?, fold_case(address));
    let found = all.into_iter().find(|one| fold_case(&one.address) == address);
    found.map(|one| one.source).ok_or(Error::NO_SUCH_ITEM)
}

/// Reads the people that a search in `folders` has found, with one request for each folder. A
/// contact that has been deleted since is `None`.
async fn load(
    session: &Session,
    folders: &[ObjectFolder],
    found: &[&Source],
) -> Result<Vec<Option<Person>>> {
    let mut contacts = HashMap::new();
    for folder in folders {
        let ids = found.iter().filter_map(|source| match source {
            Source::Contact { folder: parent, id, .. } if *parent == folder.view.folder.id => {
                Some(*id)
            }
            _ => None,
        });
        for (object, contact) in read_contacts(session, folder, ids.collect()).await? {
            let id = object.row.id;
            let item =
                Item::Object(ObjectItem { folder: folder.clone(), object, occurrence: None });
            contacts.insert(id, Person { origin: Origin::Folder(Box::new(item)), contact });
        }
    }
    let person = |source: &&Source| match source {
        Source::Directory(entry) => Some(Person::with_aliases(session, entry)),
        Source::Contact { id, .. } => contacts.get(id).cloned(),
    };
    Ok(found.iter().map(person).collect())
}

/// Returns each object without its content, together with its fields.
async fn read_contacts(
    session: &Session,
    folder: &ObjectFolder,
    ids: Vec<ObjectId>,
) -> Result<Vec<(Object, Contact)>, ItemError> {
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let (calendar, which) = (&session.service.calendar, (ObjectSelector::Ids(ids), true));
    let all = calendar.fold_objects(&folder.view, which, Vec::new(), |_, all, mut object| {
        let contact = Contact::read(&object.content.take().unwrap_or_default()).unwrap_or_default();
        all.push((object, Contact { picture: None, ..contact }));
        Ok(())
    });
    all.await
}
