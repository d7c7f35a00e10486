//! ResolveNames and ExpandDL.

use posthouse_directory::AccountKindView;
use posthouse_exchange::contact::Field;
use posthouse_items::{
    ObjectFolder,
    people::{self, Recipient, Source},
};
use posthouse_mime::fold_case;
use posthouse_store::ObjectKind;

use super::{Origin, Person, contact_folder, load, own_contact_folders, query};
use crate::{
    error::{Error, Result},
    fields,
    lookup::{self, Item},
    objects, response,
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, m, parse_bool, t},
};

/// The schema's limit for the entries of a `ResolutionSet`.
const MAX_RESOLUTIONS: usize = 100;

pub(super) const NO_RESULTS: Error =
    Error::of("ErrorNameResolutionNoResults", "No results were found.");
const MULTIPLE_RESULTS: Error =
    Error::of("ErrorNameResolutionMultipleResults", "Several results were found.");

pub(crate) async fn resolve_names(session: &Session, request: &Element) -> Result<Xml> {
    let scope = request.attribute_named("SearchScope").unwrap_or("ActiveDirectoryContacts");
    let folders = match request.list("ParentFolderIds").next() {
        _ if !scope.contains("Contacts") => Vec::new(),
        // Exchange accepts only one folder.
        Some(id) => vec![contact_folder(session, id).await?],
        None => own_contact_folders(session).await?,
    };
    let found = search(session, &query(request, "UnresolvedEntry")?, scope, &folders).await?;
    let sources: Vec<_> = found.iter().take(MAX_RESOLUTIONS).map(|one| &one.source).collect();
    let is_full = request.attribute_named("ReturnFullContactData").and_then(parse_bool);
    let people = load(session, &folders, &sources).await?.into_iter().zip(&found);
    let mut resolutions = Vec::new();
    for (person, recipient) in people {
        let Some(person) = person else { continue };
        let resolution = t("Resolution").with(person.mailbox_at(t("Mailbox"), &recipient.address));
        resolutions.push(match is_full {
            Some(true) => resolution.with(contact(session, &person).await?),
            _ => resolution,
        });
    }
    let set = result_set("ResolutionSet", resolutions, found.len() <= MAX_RESOLUTIONS);
    match set.children.len() {
        // Apple Mail clears the recipient field if it receives a success without results.
        0 => Err(NO_RESULTS),
        1 => Ok(response::single("ResolveNames", Ok(vec![set]))),
        _ => {
            let warning =
                response::problem("ResolveNamesResponseMessage", "Warning", &MULTIPLE_RESULTS);
            Ok(response::wrap("ResolveNames", [warning.with(set)]))
        }
    }
}

async fn search(
    session: &Session,
    entry: &str,
    scope: &str,
    folders: &[ObjectFolder],
) -> Result<Vec<Recipient>> {
    let address = entry.split_at_checked(5).filter(|(kind, _)| kind.eq_ignore_ascii_case("smtp:"));
    let query = address.map_or(entry, |(_, address)| address.trim());
    if entry.is_empty() {
        return Ok(Vec::new());
    }
    let mut found = Vec::new();
    if scope.contains("ActiveDirectory") {
        if let Some(entry) = people::entry_with_address(session, query) {
            return Ok(vec![entry.into()]);
        }
        found.extend(
            people::matching_entries(session, query, people::Lookup::Recipient)
                .await?
                .into_iter()
                .map(Into::into),
        );
    }
    let from_directory = found.len();
    for folder in folders {
        found.extend(people::contacts(session, &folder.view, query, false).await?);
    }
    if scope.starts_with("Contacts") {
        found.rotate_left(from_directory);
    }
    // A client uses a single result without asking, so `bob@` must not find `jimbob@`.
    if address.is_some() || query.contains('@') {
        let prefix = fold_case(query);
        let has_prefix = |address: &str| fold_case(address).starts_with(&prefix);
        found.retain(|one: &Recipient| match &one.source {
            Source::Directory(entry) => entry.view().addresses().any(has_prefix),
            Source::Contact { .. } => has_prefix(&one.address),
        });
    }
    Ok(people::narrow(found, query))
}

async fn contact(session: &Session, person: &Person) -> Result<Xml> {
    let mut contact = objects::contact_fields(&person.contact);
    // The photo has not been read.
    contact.children.retain(|child| !matches!(&*child.name, "ContactSource" | "HasPicture"));
    let (source, alias) = match &person.origin {
        Origin::Directory(entry) => ("ActiveDirectory", t("Alias").non_empty(entry.view().name)),
        Origin::Folder(_) => ("Store", None),
    };
    // The notes of a stored contact are its body, which a resolution omits.
    let notes = t("Notes").non_empty(person.contact.get(Field::Notes));
    let notes = notes.filter(|_| matches!(person.origin, Origin::Directory(_)));
    let contact = contact.with(t("ContactSource").text(source)).with_all(alias).with_all(notes);
    let contact = fields::arrange(contact, &Shape::all().for_listing());
    let Origin::Directory(entry) = &person.origin else { return Ok(contact) };
    // Exchange gives `userCertificate` this name. It follows all other properties of a resolution.
    let certificates = people::certificates(session, entry.id()).await?;
    let certificates = certificates.iter().map(|der| t("Base64Binary").base64(der));
    Ok(contact.with_all(t("MSExchangeCertificate").list(certificates)))
}

fn result_set(name: &'static str, entries: Vec<Xml>, is_complete: bool) -> Xml {
    m(name)
        .attribute("TotalItemsInView", entries.len())
        .attribute("IncludesLastItemInRange", is_complete)
        .with_all(entries)
}

pub(crate) async fn expand_dl(session: &Session, request: &Element) -> Result<Xml> {
    let group = request.required("Mailbox")?;
    let members = match group.child_named("ItemId") {
        Some(id) => match lookup::item(session, id).await? {
            Item::Object(group) if group.object.row.facts.kind == ObjectKind::Group => {
                objects::members(session, &group).await?
            }
            _ => return Err(NO_RESULTS),
        },
        None => directory_members(session, &query(group, "EmailAddress")?).ok_or(NO_RESULTS)?,
    };
    Ok(response::single("ExpandDL", Ok(vec![result_set("DLExpansion", members, true)])))
}

/// Returns the direct members of a group that have an address and are in the user's address list.
fn directory_members(session: &Session, address: &str) -> Option<Vec<Xml>> {
    let entry = people::entry_with_address(session, address)?;
    let group = Some(entry.view()).filter(|one| matches!(one.kind, AccountKindView::Group(_)))?;
    let members = group.members().filter_map(|member| people::visible_entry(session, member));
    let members = members.map(Person::from).filter(|one| one.addresses().next().is_some());
    Some(members.map(|one| one.mailbox(t("Mailbox"))).collect())
}
