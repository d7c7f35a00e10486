//! Search and Find (MS-ASCMD §2.2.1.16, §2.2.1.2) in the mail of one mailbox. Search also finds
//! the items of other classes.

mod objects;
mod query;

use posthouse_exchange::message::Message;
use posthouse_items::mail::{compute, is_draft, read};
use posthouse_store::{Flags, Item};

use self::{
    objects::ObjectQuery,
    query::{MailQuery, requested_range},
};
use super::address_list;
use crate::{
    collection::{Class, Collection, MailFolder, MailIds, ObjectIds, class_name},
    dates,
    error::{Error, Result, status::SUCCESS},
    items::{self, mail},
    options::{BodyPreference, BodyType, Options},
    session::Session,
    wbxml::{
        Element, Tag,
        tags::{air_sync, email, email2, find, item_operations, search},
    },
};

/// A page ends early once it has this size.
const MAX_PAGE_BYTES: usize = 4 << 20;
/// The length of the body in a result if the client states no preference.
const DEFAULT_BODY_BYTES: usize = 1024;
const PREVIEW_CHARS: usize = 255;

// The status codes of Search (MS-ASCMD §2.2.3.177.13) and Find (§2.2.3.177.2).
const INVALID_REQUEST: u16 = 2;
const FIND_FOLDER_SYNC_REQUIRED: u16 = 3;
const SEARCH_TOO_COMPLEX: u16 = 8;
const SEARCH_FOLDER_SYNC_REQUIRED: u16 = 11;

pub(crate) async fn search(session: &Session, request: &Element) -> Result<Element> {
    let store = request.child(search::Store).ok_or(Error::Malformed)?;
    let name = store.text_of(search::Name).unwrap_or_default();
    if name.eq_ignore_ascii_case("GAL") {
        return address_list::search(session, request).await;
    }
    let result = match name.eq_ignore_ascii_case("Mailbox") {
        true => search_mailbox(session, store).await,
        false => Err(Error::Malformed),
    };
    let (status, content) = match result {
        Ok(content) => (SUCCESS, content),
        Err(Error::Malformed) => (INVALID_REQUEST, Vec::new()),
        Err(Error::Conversion(_)) => (SEARCH_TOO_COMPLEX, Vec::new()),
        Err(Error::NoSuchFolder) => (SEARCH_FOLDER_SYNC_REQUIRED, Vec::new()),
        Err(error) => return Err(error),
    };
    let store = search::Store.of([search::Status.text(status)]).with_all(content);
    Ok(search::Search.of([search::Status.text(SUCCESS), search::Response.of([store])]))
}

async fn search_mailbox(session: &Session, store: &Element) -> Result<Vec<Element>> {
    let given = store.child(search::Options);
    let query = store.child(search::Query).ok_or(Error::Malformed)?;

    let mut options = given.map(Options::parse).unwrap_or_default();
    if options.bodies.is_empty() {
        let text = BodyPreference::whole(BodyType::Text);
        options.bodies.push(BodyPreference { truncation: Some(DEFAULT_BODY_BYTES), ..text });
    }
    let mut content = match ObjectQuery::parse(query)? {
        Some(query) => search_objects(session, &query, requested_range(given)?, &options).await?,
        None => {
            search_mail(session, &MailQuery::parse(query, given, session.now())?, &options).await?
        }
    };
    // A search without matches has one empty result (MS-ASCMD §2.2.3.155.3).
    if content.iter().all(|one| one.tag != search::Result) {
        content.insert(0, search::Result.empty());
    }
    Ok(content)
}

fn search_result(class: Class, folder_id: String, id: String, properties: Vec<Element>) -> Element {
    search::Result.of([
        air_sync::Class.text(class_name(class)),
        search::LongId.text(id),
        air_sync::CollectionId.text(folder_id),
        search::Properties.of(properties),
    ])
}

async fn search_objects(
    session: &Session,
    query: &ObjectQuery<'_>,
    (start, count): (usize, usize),
    options: &Options,
) -> Result<Vec<Element>> {
    let hits = query.run(session).await?;
    let mut results = Results::default();
    for (folder, id) in hits.iter().skip(start).take(count) {
        let id = folder.server_id(*id);
        let properties =
            items::render(session, &Collection::Objects(folder.clone()), &id, options).await;
        if !results
            .add(properties.map(|all| search_result(folder.class(), folder.id(), id, all)))?
        {
            break;
        }
    }
    Ok(results.finish(start, hits.len() as u64, search::Range, search::Total))
}

async fn search_mail(
    session: &Session,
    query: &MailQuery,
    options: &Options,
) -> Result<Vec<Element>> {
    let mut results = Results::default();
    let page = query.run(session).await?;
    for (folder, item) in &page.hits {
        let id = folder.id_of(session, item.uid).await?;
        let result = mail::render(session, folder, id, item, options)
            .await
            .map(|all| search_result(Class::Email, folder.id(), folder.server_id(id), all));
        if !results.add(result)? {
            break;
        }
    }
    Ok(results.finish(page.start, page.total, search::Range, search::Total))
}

pub(crate) async fn find(session: &Session, request: &Element) -> Result<Element> {
    let criteria = request.child(find::ExecuteSearch).ok_or(Error::Malformed)?;
    if criteria.has(find::GalSearchCriterion) {
        return address_list::find(session, request).await;
    }
    let (status, content) = match find_in_mailbox(session, criteria).await {
        Ok(content) => (SUCCESS, content),
        Err(Error::Malformed | Error::Conversion(_)) => (INVALID_REQUEST, Vec::new()),
        Err(Error::NoSuchFolder) => (FIND_FOLDER_SYNC_REQUIRED, Vec::new()),
        Err(error) => return Err(error),
    };
    let response =
        find::Response.of([item_operations::Store.text("Mailbox"), find::Status.text(status)]);
    Ok(find::Find.of([find::Status.text(SUCCESS), response.with_all(content)]))
}

async fn find_in_mailbox(session: &Session, criteria: &Element) -> Result<Vec<Element>> {
    let criterion = criteria.child(find::MailBoxSearchCriterion).ok_or(Error::Malformed)?;
    let query = criterion.child(find::Query).ok_or(Error::Malformed)?;
    let query = MailQuery::parse(query, criterion.child(find::Options), session.now())?;
    let page = query.run(session).await?;
    let mut results = Results::default();
    for (folder, item) in &page.hits {
        if !results.add(find_result(session, folder, item).await)? {
            break;
        }
    }
    Ok(results.finish(page.start, page.total, find::Range, find::Total))
}

async fn find_result(session: &Session, folder: &MailFolder, item: &Item) -> Result<Element> {
    let received = dates::extended(item.received.seconds().try_into().unwrap_or(0));
    let (is_read, is_draft) = (item.flags.system & Flags::SEEN != 0, is_draft(folder, item));
    let summarise = move |bytes: &[u8]| {
        let message = Message::parse(bytes);
        let properties = find::Properties.of([
            email::Subject.text(&message.subject),
            email::DateReceived.text(received),
            email::DisplayTo.text(mail::names(&message.to)),
            find::DisplayCc.text(mail::names(&message.cc)),
            find::DisplayBcc.text(mail::names(&message.bcc)),
            mail::importance(&message),
            email::Read.flag(is_read),
            email2::IsDraft.flag(is_draft),
            find::Preview.text(message.preview(PREVIEW_CHARS)),
            find::HasAttachments.flag(message.attachments().iter().any(|one| !one.is_inline)),
        ]);
        properties.with_all(mail::addresses(email::From, message.from.as_slice()))
    };
    let id = folder.id_of(session, item.uid).await?;
    let bytes = read(session, folder, item).await?;
    Ok(find::Result.of([
        air_sync::Class.text(class_name(Class::Email)),
        air_sync::ServerId.text(folder.server_id(id)),
        air_sync::CollectionId.text(folder.id()),
        compute(session, &bytes, summarise).await?,
    ]))
}

/// The rendered results of a page.
#[derive(Default)]
struct Results {
    elements: Vec<Element>,
    size: usize,
    /// The number of hits that the results cover, including those that were skipped.
    covered: usize,
}

impl Results {
    /// Adds a result, and returns whether there is room for another. A message that has been deleted
    /// in the meantime or cannot be read is skipped.
    fn add(&mut self, result: Result<Element>) -> Result<bool> {
        self.covered += 1;
        match result {
            Ok(element) => {
                self.size += element.size();
                self.elements.push(element);
            }
            Err(Error::NoSuchItem | Error::Conversion(_)) => {}
            Err(error) => return Err(error),
        }
        Ok(self.size < MAX_PAGE_BYTES)
    }

    fn finish(mut self, start: usize, count: u64, range: Tag, total: Tag) -> Vec<Element> {
        if self.covered > 0 {
            self.elements.push(range.text(format!("{}-{}", start, start + self.covered - 1)));
        }
        self.elements.push(total.text(count));
        self.elements
    }
}
