//! The members of contact groups, which EWS calls distribution lists.
//!
//! A member whose card the user cannot read, or that has no email address, is neither shown nor
//! removed.

use std::collections::{HashMap, HashSet};

use posthouse_exchange::contact::{
    Contact, Field, GroupMember, group_members, new_group, set_group_members,
};
use posthouse_groupware::js::{CardField, CardSearchText, SearchTerms};
use posthouse_items::{Class, ObjectFolder, objects};
use posthouse_store::{Object, ObjectSelector};

use super::{Change, common, contact::CardChange, read};
use crate::{
    edit::Edit,
    error::{Error, Result},
    lookup::{self, Item, ObjectItem},
    session::Session,
    xml::{Element, ElementExt, Xml, t},
};

/// The maximum number of members in one request.
const MAX_MEMBERS: usize = 1000;
const INVALID_MEMBER: Error = Error::of(
    "ErrorInvalidContactEmailAddress",
    "A member must have an email address, or be a contact group in the same mailbox.",
);

/// A member as a client sees it.
#[derive(Clone)]
struct Member {
    stored: GroupMember,
    name: String,
    /// The address, which is empty for a nested group.
    address: String,
    /// The `ItemId` of the member's card.
    id: Option<Xml>,
}

impl Member {
    fn one_off(name: &str, address: &str) -> Self {
        let (name, address) = (name.to_owned(), address.to_lowercase());
        let stored = GroupMember::OneOff { name: name.clone(), address: address.clone() };
        Self { stored, name, address, id: None }
    }

    /// Returns `None` for a contact without an address.
    fn of_card(item: ObjectItem) -> Option<Self> {
        let contact = Contact::read(item.object.content.as_deref()?).ok()?;
        let first = (0..3).map(|at| contact.get(Field::Email(at))).find(|one| !one.is_empty());
        let address = if contact.is_group { "" } else { first?.trim() }.to_owned();
        let uid = item.object.row.facts.ident.trim_start_matches("urn:uuid:").to_owned();
        let (name, id) = (contact.get(Field::FileAs).to_owned(), Item::Object(item).id("ItemId"));
        Some(Self { stored: GroupMember::Card(uid), name, address, id: Some(id) })
    }

    fn display_name(&self) -> &str {
        if self.name.is_empty() { &self.address } else { &self.name }
    }

    fn mailbox(&self) -> Xml {
        let (routing, kind) = match (&self.id, self.address.is_empty()) {
            (None, _) => ("SMTP", "OneOff"),
            (Some(_), false) => ("SMTP", "Contact"),
            (Some(_), true) => ("MAPIPDL", "PrivateDL"),
        };
        t("Mailbox")
            .with(t("Name").text(self.display_name()))
            .with_all(t("EmailAddress").non_empty(&self.address))
            .with_all([t("RoutingType").text(routing), t("MailboxType").text(kind)])
            .with_all(self.id.clone())
    }
}

/// Returns the selected cards in those address books of a folder's owner that the user may read.
async fn find_cards(
    session: &Session,
    folder: &ObjectFolder,
    is_selected: impl Fn(&CardSearchText) -> bool + Clone + Send + 'static,
) -> Result<Vec<Member>> {
    let mailbox = session.mailbox(folder.view.owner).ok_or(Error::NO_SUCH_FOLDER)?;
    let (calendar, mut found) = (&session.service.calendar, Vec::new());
    let folders = session.object_folders(&mailbox).await?;
    for book in folders.iter().filter(|one| one.class() == Class::Contacts) {
        let (index, is_selected) = (calendar.card_index(&book.view).await?, is_selected.clone());
        let select = objects::convert(session, false, move |_| {
            let selected = index.iter().filter(|(_, card)| is_selected(card));
            Ok::<Vec<_>, Error>(selected.map(|(id, _)| *id).collect())
        });
        for ids in select.await?.chunks(ObjectSelector::MAX_KEYS) {
            let (which, folder) = ((ObjectSelector::Ids(ids.to_vec()), true), book.clone());
            let add = move |_: &_, found: &mut Vec<Member>, object: Object| {
                let item = ObjectItem { folder: folder.clone(), object, occurrence: None };
                found.extend(Member::of_card(item));
                Ok::<_, Error>(())
            };
            found = calendar.fold_objects(&book.view, which, found, add).await?;
        }
    }
    Ok(found)
}

/// The members of a group.
#[derive(Default)]
struct Members {
    visible: Vec<Member>,
    hidden: Vec<GroupMember>,
}

impl Members {
    async fn read(session: &Session, group: &ObjectItem) -> Result<Self> {
        let stored = read(session, group, |content| Ok(group_members(content)?)).await?;
        let cards = stored.iter().filter(|one| matches!(one, GroupMember::Card(_)));
        let uids: HashSet<_> = cards.map(|one| one.key().to_owned()).collect();
        let cards = match uids.is_empty() {
            true => Vec::new(),
            false => {
                find_cards(session, &group.folder, move |card| uids.contains(&card.uid)).await?
            }
        };
        let cards: HashMap<_, _> = cards.iter().map(|card| (&card.stored, card)).collect();
        let mut members = Self::default();
        for member in stored {
            match (cards.get(&member), member) {
                (Some(&card), _) => members.visible.push(card.clone()),
                (None, GroupMember::OneOff { name, address }) => {
                    members.visible.push(Member::one_off(&name, &address));
                }
                (None, member) => members.hidden.push(member),
            }
        }
        Ok(members)
    }
}

/// Returns the `Mailbox` element of each member of a contact group.
pub(crate) async fn members(session: &Session, group: &ObjectItem) -> Result<Vec<Xml>> {
    Ok(Members::read(session, group).await?.visible.iter().map(Member::mailbox).collect())
}

pub(super) async fn render_members(session: &Session, group: &ObjectItem) -> Result<Option<Xml>> {
    let member = |one: &Member| {
        let status = t("Status").text("Normal");
        t("Member").attribute("Key", one.stored.key()).with(one.mailbox()).with(status)
    };
    Ok(t("Members").list(Members::read(session, group).await?.visible.iter().map(member)))
}

pub(super) async fn parse(
    session: &Session,
    folder: &ObjectFolder,
    existing: Option<&ObjectItem>,
    edit: &Edit<'_>,
) -> Result<Change> {
    edit.count_unsupported(&[common::FIELDS, &["DisplayName", "FileAs", "Members"]].concat());
    let change = CardChange::parse(edit)?.or_named(edit.text("Subject").or(edit.text("FileAs")));
    let members = match edit.field("Members") {
        Some(_) => Some(edited_members(session, folder, existing, edit).await?),
        None => None,
    };
    Ok(Box::new(move |context, target| {
        let content = target.content.map_or_else(|| new_group(&target.new_uid, context.now), Ok)?;
        let content = change.apply(&content, context.now)?;
        match members {
            Some(members) => Ok(set_group_members(&content, &members, context.now)?),
            None => Ok(content),
        }
    }))
}

async fn edited_members(
    session: &Session,
    folder: &ObjectFolder,
    existing: Option<&ObjectItem>,
    edit: &Edit<'_>,
) -> Result<Vec<GroupMember>> {
    let changes: Vec<_> = edit.fields.iter().filter(|change| change.name == "Members").collect();
    let count = |list: Option<&Element>| list.map_or(1, |list| list.children().count().max(1));
    if changes.iter().map(|change| count(change.value)).sum::<usize>() > MAX_MEMBERS {
        let text = format!("A request can change at most {MAX_MEMBERS} members of a group.");
        return Err(Error::invalid_request(text));
    }
    let old = match existing {
        Some(group) => Members::read(session, group).await?,
        None => Members::default(),
    };
    let mut new = old.visible.clone();
    for change in changes {
        let is_kept =
            |one: &Member| change.index.as_ref().is_some_and(|key| key != one.stored.key());
        new.retain(|one| change.appends || is_kept(one));
        for member in change.value.into_iter().flat_map(Element::children) {
            new.push(parse_member(session, folder, &old.visible, member).await?);
        }
    }
    Ok([link_cards(session, folder, &old.visible, &new).await?, old.hidden].concat())
}

/// Replaces each added address with the card that has it as its first, because most CardDAV
/// clients show only the members that have a card.
async fn link_cards(
    session: &Session,
    folder: &ObjectFolder,
    old: &[Member],
    new: &[Member],
) -> Result<Vec<GroupMember>> {
    let known: HashSet<_> = old.iter().map(|one| one.stored.key()).collect();
    let is_new_address = |one: &Member| one.id.is_none() && !known.contains(one.stored.key());
    let added = new.iter().filter(|one| is_new_address(one));
    let terms: Vec<_> = added.map(|one| SearchTerms::new(&one.address)).collect();
    let mut cards = Vec::new();
    if !terms.is_empty() {
        let has_address = move |card: &CardSearchText| {
            terms.iter().any(|address| card.matches(Some(CardField::Email), address))
        };
        cards = find_cards(session, folder, has_address).await?;
    }
    let cards: HashMap<_, _> = cards.iter().map(|one| (one.address.to_lowercase(), one)).collect();
    let stored = new.iter().map(|one| {
        let card = cards.get(&one.address).filter(|_| is_new_address(one));
        card.map_or(&one.stored, |card| &card.stored).clone()
    });
    Ok(stored.collect())
}

/// Reads a `Member`, which names a current member, a card or an address.
async fn parse_member(
    session: &Session,
    folder: &ObjectFolder,
    current: &[Member],
    member: &Element,
) -> Result<Member> {
    let mailbox = member.child_named("Mailbox");
    let text = |name| mailbox.and_then(|mailbox| mailbox.text_of(name)).unwrap_or_default();
    let (name, address) = (text("Name"), text("EmailAddress"));
    let has_key = |one: &&Member| member.attribute_named("Key") == Some(one.stored.key());
    if !address.is_empty() {
        // Several members can have the same address.
        let is_same = |one: &&Member| one.address.eq_ignore_ascii_case(&address);
        let same =
            current.iter().filter(is_same).min_by_key(|one| (!has_key(one), one.name != name));
        return Ok(match same {
            Some(one) if one.id.is_some() || name.is_empty() || name == one.display_name() => {
                one.clone()
            }
            _ => Member::one_off(&name, &address),
        });
    }
    let Some(id) = mailbox.and_then(|mailbox| mailbox.child_named("ItemId")) else {
        return current.iter().find(has_key).cloned().ok_or(INVALID_MEMBER);
    };
    match lookup::item(session, id).await? {
        Item::Object(card) if card.folder.view.owner == folder.view.owner => {
            objects::convert(session, false, |_| Member::of_card(card).ok_or(INVALID_MEMBER)).await
        }
        _ => Err(INVALID_MEMBER),
    }
}
