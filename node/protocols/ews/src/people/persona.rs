//! FindPeople and GetPersona. A persona is one entry or one contact: the server links none.

use posthouse_directory::{AccountId, AccountKindView, ResourceKind};
use posthouse_exchange::contact::{AddressKind, AddressPart, Field, PhoneKind};
use posthouse_items::{
    Class, ObjectFolder,
    people::{self, Source},
};
use posthouse_store::ObjectSelector;
use serde::{Deserialize, Serialize};

use super::{Origin, Person, contact_folder, load, own_contact_folders, query, with_address};
use crate::{
    error::{Error, Result},
    find::PersonaFilter,
    ids::{ItemRef, Opaque, kind},
    lookup::{self, Item},
    response,
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

const MAX_PAGE_SIZE: usize = ObjectSelector::MAX_KEYS;
/// The number of people that are read to evaluate a restriction.
const MAX_EXAMINED: usize = 10_000;
const TOO_MANY: Error = Error::of(
    "ErrorExceededFindCountLimit",
    "The restriction would have to examine too many people. Add a query string.",
);
/// The id of a persona's only source, to which all its values are attributed.
const ATTRIBUTION: u8 = 0;

// Each table is in schema order.
const TEXTS: [(&str, Field); 12] = [
    ("DisplayName", Field::FileAs),
    ("DisplayNameFirstLast", Field::FileAs),
    ("FileAs", Field::FileAs),
    ("DisplayNamePrefix", Field::Title),
    ("GivenName", Field::FirstName),
    ("MiddleName", Field::MiddleName),
    ("Surname", Field::LastName),
    ("Generation", Field::Suffix),
    ("Nickname", Field::Nickname),
    ("Title", Field::JobTitle),
    ("Department", Field::Department),
    ("CompanyName", Field::Company),
];
const NAME_LISTS: [(&str, Field); 3] = [
    ("DisplayNames", Field::FileAs),
    ("GivenNames", Field::FirstName),
    ("Surnames", Field::LastName),
];
const PHONE_LISTS: [(&str, &str, PhoneKind); 7] = [
    ("BusinessPhoneNumbers", "Business", PhoneKind::Business),
    ("BusinessPhoneNumbers2", "Business2", PhoneKind::Business2),
    ("HomePhones", "Home", PhoneKind::Home),
    ("HomePhones2", "Home2", PhoneKind::Home2),
    ("MobilePhones", "Mobile", PhoneKind::Mobile),
    ("OtherTelephones", "Other", PhoneKind::Other),
    ("WorkFaxes", "BusinessFax", PhoneKind::BusinessFax),
];
const ADDRESS_LISTS: [(&str, AddressKind); 2] =
    [("BusinessAddresses", AddressKind::Business), ("HomeAddresses", AddressKind::Home)];
const ADDRESS_PARTS: [(&str, AddressPart); 5] = [
    ("Street", AddressPart::Street),
    ("City", AddressPart::City),
    ("State", AddressPart::State),
    ("Country", AddressPart::Country),
    ("PostalCode", AddressPart::PostalCode),
];
const WORK_LISTS: [(&str, Field); 3] = [
    ("Titles", Field::JobTitle),
    ("Departments", Field::Department),
    ("CompanyNames", Field::Company),
];

#[derive(Serialize, Deserialize)]
enum PersonaRef {
    Account(AccountId),
    Contact(ItemRef),
}

impl Opaque for PersonaRef {
    const KIND: u8 = kind::PERSONA;
}

/// The response has no `ResponseMessages`, with which Outlook for Mac would discard it.
pub(crate) async fn find_people(session: &Session, request: &Element) -> Result<Xml> {
    Ok(response::message("FindPeopleResponse", find(session, request).await))
}

async fn find(session: &Session, request: &Element) -> Result<Vec<Xml>> {
    let filter = PersonaFilter::parse(request)?;
    let (query, (offset, size)) = (query(request, "QueryString")?, page(request)?);
    let ((has_directory, folders), mut found) = (scope(session, request).await?, Vec::new());
    if has_directory {
        let entries = people::matching_entries(session, &query, people::Lookup::Search).await?;
        found.extend(entries.into_iter().map(Source::Directory));
    }
    for ObjectFolder { view } in &folders {
        let ids = people::matching_contacts(session, view, &query, people::Lookup::Search)
            .await?
            .into_iter();
        found.extend(ids.map(|id| Source::Contact { folder: view.folder.id, id, photo: None }));
    }
    if let Some(filter) = &filter {
        found = restricted(session, &folders, found, filter).await?;
    }
    let page: Vec<_> = found.iter().skip(offset).take(size).collect();
    let people = load(session, &folders, &page).await?;
    Ok(vec![
        m("People").with_all(people.iter().flatten().map(|one| render(t("Persona"), one))),
        m("TotalNumberOfPeopleInView").text(found.len()),
        m("FirstMatchingRowIndex").text(0),
        m("FirstLoadedRowIndex").text(offset.min(found.len())),
    ])
}

/// Returns those of `found` whose personas pass the filter.
async fn restricted(
    session: &Session,
    folders: &[ObjectFolder],
    found: Vec<Source>,
    filter: &PersonaFilter,
) -> Result<Vec<Source>> {
    if found.len() > MAX_EXAMINED {
        return Err(TOO_MANY);
    }
    let mut verdicts = Vec::new();
    for chunk in found.chunks(MAX_PAGE_SIZE) {
        let sources: Vec<_> = chunk.iter().collect();
        for person in load(session, folders, &sources).await? {
            verdicts.push(person.is_some_and(|one| filter.matches(&render(t("Persona"), &one))));
        }
    }
    Ok(found.into_iter().zip(verdicts).filter(|(_, passes)| *passes).map(|(one, _)| one).collect())
}

/// Returns the offset and the size of the requested page.
fn page(request: &Element) -> Result<(usize, usize)> {
    let view = request.child_named("IndexedPageItemView");
    let attribute = |name| view?.attribute_named(name);
    let number = |name, default| attribute(name).map_or(Ok(default), str::parse);
    match (number("Offset", 0), number("MaxEntriesReturned", MAX_PAGE_SIZE)) {
        (Ok(offset), Ok(size @ 1..)) if attribute("BasePoint") != Some("End") => {
            Ok((offset, size.min(MAX_PAGE_SIZE)))
        }
        _ => Err(Error::of(
            "ErrorInvalidIndexedPagingParameters",
            "A page must have a size, and an offset from the beginning.",
        )),
    }
}

/// Returns whether the global address list is searched, and which contact folders are.
async fn scope(session: &Session, request: &Element) -> Result<(bool, Vec<ObjectFolder>)> {
    let (has_directory, has_contacts) = match request.list("ParentFolderId").next() {
        Some(id) => match (id.local_name(), id.attribute_named("Id")) {
            // The global address list is the only address list.
            ("AddressListId", _) | (_, Some("directory")) => (true, false),
            (_, Some("mycontacts")) => (false, true),
            _ => return Ok((false, vec![contact_folder(session, id).await?])),
        },
        None => {
            let sources: Vec<_> = request.list("QuerySources").map(Element::text).collect();
            let has = |name| sources.is_empty() || sources.iter().any(|one| one.trim() == name);
            (has("Directory"), has("Mailbox"))
        }
    };
    let folders = if has_contacts { own_contact_folders(session).await? } else { Vec::new() };
    Ok((has_directory, folders))
}

pub(crate) async fn get_persona(session: &Session, request: &Element) -> Result<Xml> {
    let (result, persona) = match person(session, request).await {
        Ok(person) => (Ok(Vec::new()), render(m("Persona"), &person)),
        // The schema requires a persona even after an error.
        Err(error) => (Err(error), m("Persona").with(t("PersonaId").attribute("Id", ""))),
    };
    Ok(response::message("GetPersonaResponseMessage", result).with(persona))
}

async fn person(session: &Session, request: &Element) -> Result<Person> {
    let (source, folders) =
        match request.child_named("PersonaId").map(PersonaRef::of).transpose()? {
            Some(PersonaRef::Account(id)) => {
                return people::visible_entry(session, id)
                    .map(Person::from)
                    .ok_or(Error::NO_SUCH_ITEM);
            }
            Some(PersonaRef::Contact(id)) => match lookup::item_by_ref(session, &id).await? {
                Item::Object(one) if one.folder.class() == Class::Contacts => {
                    let (folder, id) = (one.folder.view.folder.id, one.object.row.id);
                    (Source::Contact { folder, id, photo: None }, vec![one.folder])
                }
                _ => return Err(Error::NO_SUCH_ITEM),
            },
            None => {
                let address = query(request.required("EmailAddress")?, "EmailAddress")?;
                (with_address(session, &address, false).await?, own_contact_folders(session).await?)
            }
        };
    load(session, &folders, &[&source]).await?.pop().flatten().ok_or(Error::NO_SUCH_ITEM)
}

/// Adds the children of the schema's `PersonaType`. Outlook for Mac discards a persona that lacks
/// its id, its type or its address.
fn render(element: Xml, person: &Person) -> Xml {
    let (reference, source) = match &person.origin {
        Origin::Directory(entry) => (PersonaRef::Account(entry.id()), None),
        Origin::Folder(item) => (PersonaRef::Contact(item.reference()), Some(item.id("SourceId"))),
    };
    let id = |name| t(name).attribute("Id", reference.encode());
    let source_name = if source.is_some() { "Outlook" } else { "GAL" };
    let attribution = t("Attribution").with_all([
        t("Id").text(ATTRIBUTION),
        source.unwrap_or_else(|| id("SourceId")),
        t("DisplayName").text(source_name),
    ]);
    let addresses = person.addresses().map(|address| person.mailbox_at(t("Address"), address));
    element
        .with_all([id("PersonaId"), t("PersonaType").text(persona_type(person))])
        .with_all(TEXTS.iter().filter_map(|row| t(row.0).non_empty(person.contact.get(row.1))))
        .with(person.mailbox(t("EmailAddress")))
        .with_all(t("EmailAddresses").list(addresses))
        // Exchange gives this score to a person whom it has not ranked.
        .with(t("RelevanceScore").text(i32::MAX))
        .with(t("Attributions").with(attribution))
        .with_all(attributed_values(person))
}

fn persona_type(person: &Person) -> &'static str {
    match &person.origin {
        _ if person.contact.is_group => "DistributionList",
        Origin::Directory(entry) => match entry.view().kind {
            AccountKindView::Resource(one) if one.kind == ResourceKind::Room => "Room",
            _ => "Person",
        },
        Origin::Folder(_) => "Person",
    }
}

/// Returns the properties that are lists of values with their sources.
fn attributed_values(person: &Person) -> Vec<Xml> {
    let text = |name, field| t(name).non_empty(person.contact.get(field));
    let list = |name: &'static str, entry: &'static str, value: Xml| {
        let source = t("Attributions").with(t("Attribution").text(ATTRIBUTION));
        t(name).with(t(entry).with(value).with(source))
    };
    let string = |(name, field)| Some(list(name, "StringAttributedValue", text("Value", field)?));
    let phones = PHONE_LISTS.into_iter().filter_map(|(name, label, kind)| {
        let value =
            t("Value").with(text("Number", Field::Phone(kind))?).with(t("Type").text(label));
        Some(list(name, "PhoneNumberAttributedValue", value))
    });
    let emails = ["Emails1", "Emails2", "Emails3"].into_iter().zip(person.addresses());
    let emails = emails.map(|(name, address)| {
        list(name, "EmailAddressAttributedValue", person.mailbox_at(t("Value"), address))
    });
    let addresses = ADDRESS_LISTS.into_iter().filter_map(|(name, kind)| {
        let parts = ADDRESS_PARTS.iter().filter_map(|row| text(row.0, Field::Address(kind, row.1)));
        Some(list(name, "PostalAddressAttributedValue", t("Value").list(parts)?))
    });
    let mut all: Vec<_> = NAME_LISTS.into_iter().filter_map(string).collect();
    all.extend(phones.chain(emails).chain(string(("OfficeLocations", Field::Office))));
    all.extend(addresses.chain(WORK_LISTS.into_iter().filter_map(string)));
    all
}
