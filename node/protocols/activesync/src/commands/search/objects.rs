//! Searches events, contacts, tasks and notes, including those outside a device's date filter.

use std::{borrow::Cow, cmp::Reverse};

use posthouse_calendar::CalendarService;
use posthouse_exchange::contact::Contact;
use posthouse_groupware::Calendar;
use posthouse_items::people::Lookup;
use posthouse_store::{Object, ObjectId, ObjectSelector};

use super::query::{MAX_CRITERIA, ROOT};
use crate::{
    collection::{Class, Collection, ObjectFolder, class_name},
    error::{Error, Result},
    session::Session,
    wbxml::{
        Element,
        tags::{air_sync, search},
    },
};

const CLASSES: [Class; 4] = [Class::Calendar, Class::Contacts, Class::Tasks, Class::Notes];
/// The iCalendar properties that are searched.
const PROPERTIES: [&str; 6] =
    ["SUMMARY", "DESCRIPTION", "LOCATION", "CATEGORIES", "ORGANIZER", "ATTENDEE"];

pub(super) struct ObjectQuery<'a> {
    classes: Vec<Class>,
    /// The ids of the folders. An empty list selects the user's own ones.
    folders: Vec<&'a str>,
    /// The words that an item must all contain, in lower case.
    words: Vec<String>,
    /// The text as it was typed, which may be a telephone number.
    text: String,
}

impl<'a> ObjectQuery<'a> {
    /// Reads a `Query` element. Returns `None` if it asks for mail, or for none of these classes.
    pub(super) fn parse(query: &'a Element) -> Result<Option<Self>> {
        let criteria = query.child(search::And).unwrap_or(query);
        let texts = |tag| criteria.all(tag).map(Element::as_text);
        let is_named =
            |class: &Class| texts(air_sync::Class).any(|name| name == class_name(*class));
        let classes: Vec<_> = CLASSES.into_iter().filter(is_named).collect();
        if classes.is_empty() || is_named(&Class::Email) {
            return Ok(None);
        }
        let words = texts(search::FreeText).flat_map(str::split_whitespace);
        let words: Vec<_> = words.map(|word| word.trim_matches('"').to_lowercase()).collect();
        let supported = [air_sync::Class, air_sync::CollectionId, search::FreeText];
        if criteria.children().len().max(words.len()) > MAX_CRITERIA
            || criteria.children().iter().any(|one| !supported.contains(&one.tag))
        {
            return Err(Error::conversion("unsupported criteria"));
        }
        let folders = texts(air_sync::CollectionId).filter(|id| *id != ROOT).collect();
        let text = texts(search::FreeText).collect::<Vec<_>>().join(" ");
        Ok(Some(Self { classes, folders, words, text }))
    }

    /// Returns the matching items, the most recently added first.
    pub(super) async fn run(&self, session: &Session) -> Result<Vec<(ObjectFolder, ObjectId)>> {
        let mut hits = Vec::new();
        for folder in self.folders(session).await? {
            let searched = folder.clone();
            let words = self.words.clone();
            let visit = move |_: &CalendarService, found: &mut Vec<ObjectId>, object: Object| {
                let text = searchable_text(&searched, &object).map(|text| text.to_lowercase());
                if text.is_some_and(|text| words.iter().all(|word| text.contains(word))) {
                    found.push(object.row.id);
                }
                Ok::<_, Error>(())
            };
            let service = &session.server.calendar;
            let mut found = service
                .fold_objects(&folder.view, (ObjectSelector::All, true), Vec::new(), visit)
                .await?;
            found.extend(self.find_by_number(session, &folder).await?);
            found.sort_unstable();
            found.dedup();
            hits.extend(found.into_iter().map(|id| (folder.clone(), id)));
        }
        hits.sort_by_key(|(_, id)| Reverse(*id));
        Ok(hits)
    }

    async fn find_by_number(
        &self,
        session: &Session,
        folder: &ObjectFolder,
    ) -> Result<Vec<ObjectId>> {
        let terms = Lookup::Search.terms(session, &self.text);
        if folder.class() != Class::Contacts || !terms.is_number() {
            return Ok(Vec::new());
        }
        let cards = session.server.calendar.card_index(&folder.view).await?;
        let found =
            cards.iter().filter(|(_, card)| card.kind != "group" && card.has_number(&terms));
        Ok(found.map(|(id, _)| *id).collect())
    }

    async fn folders(&self, session: &Session) -> Result<Vec<ObjectFolder>> {
        let mut all = match self.folders.is_empty() {
            true => session.own_object_folders().await?,
            false => Vec::new(),
        };
        for collection in session.collections(&self.folders).await? {
            if let Collection::Objects(folder) = collection? {
                all.push(folder);
            }
        }
        all.retain(|folder| self.classes.contains(&folder.class()));
        Ok(all)
    }
}

/// Returns the text of an item as far as the user may see it.
fn searchable_text(folder: &ObjectFolder, object: &Object) -> Option<String> {
    if !folder.class().includes(object.row.facts.kind) {
        return None;
    }
    let content = folder.view.visible_content(object);
    if folder.class() == Class::Contacts {
        let Contact { fields, categories, .. } = Contact::read(&content).ok()?;
        return Some(fields.into_values().chain(categories).collect::<Vec<_>>().join("\n"));
    }
    let calendar = Calendar::parse(&content).ok()?;
    let lines = calendar.items().flat_map(|item| item.properties());
    let lines = lines.filter(|line| PROPERTIES.iter().any(|name| line.is(name)));
    let texts: Vec<Cow<'_, str>> =
        lines.flat_map(|line| line.parameter("CN").into_iter().chain([line.text()])).collect();
    Some(texts.join("\n"))
}
