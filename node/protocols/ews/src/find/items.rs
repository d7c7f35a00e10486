//! FindItem: lists the candidates in a folder, examines those that the store cannot decide, and
//! renders one page.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use posthouse_exchange::time_zone::TimeZoneRule;
use posthouse_items::{
    Class, MailFolder, ObjectFolder,
    search::keywords::{self, QueryError},
};
use posthouse_store::{EmailFilter, ObjectId, ObjectSelector, Uid, UidSet};

use super::{
    Order, Query, TOO_MANY, mail,
    paging::Paging,
    property::{Property, Value},
    restriction::Restriction,
};
use crate::{
    calendar::{self, Zone},
    error::{Error, Result},
    items,
    lookup::{self, Folder, Item, MessageItem, ObjectItem},
    response::{Responses, batch},
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, parse_time, t},
};

const MAX_PAGE: usize = 1000;
const MAX_PAGE_BYTES: usize = 64 << 20;
/// The limits of one request for rendering items in order to test or to sort them.
const MAX_EXAMINED: usize = 10_000;
const TIME_LIMIT: Duration = Duration::from_secs(60);
/// Two years keep a daily series below the number of occurrences that are expanded.
const MAX_VIEW_SECONDS: i64 = 2 * 366 * 86_400;
/// The number of items that are in memory together.
const CHUNK: usize = 100;

const PAGE_TOO_LARGE: Error =
    Error::of("ErrorDataSizeLimitExceeded", "The page is larger than 64 MB. Request fewer items.");
const NOT_A_CALENDAR: Error =
    Error::of("ErrorCalendarFolderIsInvalidForCalendarView", "The folder is not a calendar.");
const VIEW_TOO_LONG: Error =
    Error::of("ErrorCalendarViewRangeTooBig", "A calendar view is limited to two years.");
const ENDS_BEFORE_START: Error =
    Error::of("ErrorCalendarEndDateIsEarlierThanStartDate", "The view ends before it starts.");

pub(crate) async fn find_item(session: &Session, request: &Element) -> Result<Xml> {
    let mut search = Search::parse(session, request)?;
    let mut responses = Responses::new("FindItem");
    for id in batch(request.list("ParentFolderIds"))? {
        responses.add(search.find_in(id)).await;
    }
    Ok(responses.finish())
}

/// What is evaluated for each examined item.
struct Criteria {
    query: Query,
    order: Vec<Order>,
    /// The condition for the item at which the page starts.
    seek: Option<Restriction>,
}

/// An examined item that matches.
struct Match {
    entry: Entry,
    keys: Vec<Option<Value>>,
    is_sought: bool,
}

impl Criteria {
    /// `words` is the query string, for a folder that has no full-text index.
    fn shape(&self, words: Option<&Restriction>) -> Shape {
        let mut shape = self.query.shape();
        self.seek.iter().chain(words).for_each(|restriction| restriction.add_to(&mut shape));
        self.order.iter().for_each(|order| shape.add(order.property.path.clone()));
        shape
    }

    fn evaluate(&self, entry: Entry, element: &Xml, words: Option<&Restriction>) -> Option<Match> {
        let is_match = self.query.matches(element) && words.is_none_or(|one| one.matches(element));
        is_match.then(|| Match {
            entry,
            keys: self.order.iter().map(|order| order.property.sort_key(element)).collect(),
            is_sought: self.seek.as_ref().is_some_and(|seek| seek.matches(element)),
        })
    }

    /// An item without a value comes first in ascending order.
    fn compare(&self, one: &Match, other: &Match) -> Ordering {
        let keys = self.order.iter().zip(one.keys.iter().zip(&other.keys));
        let mut orderings = keys.filter_map(|(order, (one, other))| match order.is_descending {
            true => other.partial_cmp(one),
            false => one.partial_cmp(other),
        });
        orderings.find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
    }
}

/// An item of the folder that is being searched.
#[derive(Clone)]
enum Entry {
    Message(Uid),
    Object(ObjectId),
    Occurrence(Arc<ObjectItem>),
}

struct Search<'a> {
    session: &'a Session,
    criteria: Arc<Criteria>,
    shape: Shape,
    query_string: Option<String>,
    /// The range of a calendar view.
    range: Option<(i64, i64)>,
    /// Folders have neither associated nor soft-deleted items.
    is_shallow: bool,
    is_restricted: bool,
    examined: usize,
    deadline: Duration,
}

impl<'a> Search<'a> {
    fn parse(session: &'a Session, request: &Element) -> Result<Self> {
        let (mut query, mut order) = (Query::parse(request)?, Order::parse_all(request)?);
        query.paging.size = Some(query.paging.size.map_or(MAX_PAGE, |size| size.min(MAX_PAGE)));
        if order.is_empty() && request.child_named("ContactsView").is_some() {
            order.push(Order { property: Property::field("DisplayName"), is_descending: false });
        }
        let seek = request.list("SeekToConditionPageItemView").next();
        let seek = seek.map(Restriction::parse).transpose()?;
        let shape = Shape::parse(request.child_named("ItemShape")).for_listing();
        Ok(Self {
            session,
            is_restricted: !matches!(&query.restriction, Restriction::And(all) if all.is_empty()),
            criteria: Arc::new(Criteria { query, order, seek }),
            shape: shape.for_version(session.version()),
            query_string: request.text_of("QueryString").filter(|text| !text.is_empty()),
            range: request.child_named("CalendarView").map(calendar_range).transpose()?,
            is_shallow: request.attribute_named("Traversal").is_none_or(|how| how == "Shallow"),
            examined: 0,
            deadline: session.service.env.clock.monotonic() + TIME_LIMIT,
        })
    }

    /// Translates the query string for a folder of a class.
    fn filter(&self, class: Class) -> Result<Option<EmailFilter>> {
        let Some(text) = &self.query_string else { return Ok(None) };
        let zone =
            calendar::header_zone(self.session)?.unwrap_or(Zone::Custom(TimeZoneRule::utc()));
        let local_now = zone.to_local(self.session.now());
        let context = keywords::Context { class, local_now, to_utc: &|time| zone.to_utc(time) };
        keywords::parse(text, context).map(Some).map_err(|error| {
            let code = match error {
                QueryError::TooLong => "ErrorQueryFilterTooLong",
                QueryError::UnsupportedKeyword(_) => "ErrorUnsupportedPathForQuery",
                QueryError::UnsupportedValue(_) => "ErrorInvalidValueForProperty",
            };
            Error::new(code, format!("The query string is refused: {error}."))
        })
    }

    async fn find_in(&mut self, id: &Element) -> Result<Vec<Xml>> {
        let folder = lookup::folder(self.session, id).await?;
        let is_calendar = matches!(&folder, Folder::Objects(one) if one.class() == Class::Calendar);
        let (page, root) = match &folder {
            _ if self.range.is_some() && !is_calendar => return Err(NOT_A_CALENDAR),
            Folder::Mail(one) if self.is_shallow => self.messages(&folder, one).await?,
            Folder::Objects(one) if self.is_shallow => self.objects(&folder, one).await?,
            _ => self.criteria.query.page(Vec::new()),
        };
        let (mut elements, mut size) = (BTreeMap::new(), 0);
        for chunk in by_series(page).chunks(CHUNK) {
            for (position, _, item) in load(self.session, &folder, chunk).await? {
                let Some(element) = self.render(&item, &self.shape).await? else { continue };
                size += element.size();
                if size > MAX_PAGE_BYTES {
                    return Err(PAGE_TOO_LARGE);
                }
                elements.insert(position, element);
            }
        }
        Ok(vec![root.with(t("Items").with_all(elements.into_values()))])
    }

    async fn messages(&mut self, folder: &Folder, one: &MailFolder) -> Result<(Vec<Entry>, Xml)> {
        let (session, Criteria { query, order, seek }) = (self.session, &*self.criteria);
        let is_in_order = mail::can_sort(order) && seek.is_none();
        let entries = |uids: Vec<Uid>| uids.into_iter().map(Entry::Message).collect::<Vec<_>>();
        let (uids, is_exact) = match &self.filter(Class::Email)? {
            None => mail::search(session, one, &query.restriction, order).await?,
            Some(filter) => {
                let hits = |range| mail::search_text(session, one, (filter, order), range);
                let (_, total) = hits(0..0).await?;
                if is_in_order && !self.is_restricted {
                    let (window, root) = query.paging.window(total);
                    return Ok((entries(hits(window).await?.0), root));
                }
                self.check_count(total)?;
                (hits(0..total).await?.0, false)
            }
        };
        match is_exact && is_in_order {
            true => Ok(query.page(entries(uids))),
            false => self.examine(folder, entries(uids), None).await,
        }
    }

    async fn objects(&mut self, folder: &Folder, one: &ObjectFolder) -> Result<(Vec<Entry>, Xml)> {
        let entries: Vec<_> = match self.range {
            Some(range) => {
                let all = calendar::view(self.session, one, range, MAX_EXAMINED + 1).await?;
                self.check_count(all.len())?;
                all.into_iter().map(|event| Entry::Occurrence(event.into())).collect()
            }
            None => {
                let mut all =
                    one.objects_with_groups(self.session, ObjectSelector::All, false).await?;
                all.sort_by_key(|object| std::cmp::Reverse(object.row.created));
                all.into_iter().map(|object| Entry::Object(object.row.id)).collect()
            }
        };
        let words =
            self.filter(one.class())?.as_ref().map(Restriction::of_query_string).transpose()?;
        let Criteria { query, order, seek } = &*self.criteria;
        match self.is_restricted || !order.is_empty() || seek.is_some() || words.is_some() {
            true => self.examine(folder, entries, words.map(Arc::new)).await,
            false => Ok(query.page(entries)),
        }
    }

    fn check_count(&self, candidates: usize) -> Result<()> {
        (self.examined + candidates <= MAX_EXAMINED).then_some(()).ok_or(TOO_MANY)
    }

    /// Tests and sorts the candidates by their rendered elements, and returns the page.
    async fn examine(
        &mut self,
        folder: &Folder,
        entries: Vec<Entry>,
        words: Option<Arc<Restriction>>,
    ) -> Result<(Vec<Entry>, Xml)> {
        self.check_count(entries.len())?;
        self.examined += entries.len();
        let (env, is_mail) = (&self.session.service.env, matches!(folder, Folder::Mail(_)));
        let (shape, mut matches) = (self.criteria.shape(words.as_deref()), BTreeMap::new());
        for chunk in by_series(entries).chunks(CHUNK) {
            for (position, entry, item) in load(self.session, folder, chunk).await? {
                if env.clock.monotonic() > self.deadline {
                    return Err(TOO_MANY);
                }
                let Some(element) = self.render(&item, &shape).await? else { continue };
                let criteria = self.criteria.clone();
                let words = words.clone();
                let evaluate = move || criteria.evaluate(entry, &element, words.as_deref());
                let evaluated = env.blocking(evaluate).await;
                if let Some(found) = evaluated.map_err(|_| Error::BUSY)? {
                    matches.insert(position, found);
                }
            }
        }
        let mut matches: Vec<Match> = matches.into_values().collect();
        if !(is_mail && mail::can_sort(&self.criteria.order)) {
            matches.sort_by(|one, other| self.criteria.compare(one, other));
        }
        let paging = self.paging(&matches);
        Ok(paging.page(matches.into_iter().map(|one| one.entry).collect()))
    }

    fn paging(&self, matches: &[Match]) -> Paging {
        let mut paging = self.criteria.query.paging;
        if self.criteria.seek.is_some() {
            let is_sought = |one: &Match| one.is_sought;
            let offset = match paging.is_from_end {
                true => matches.iter().rev().position(is_sought),
                false => matches.iter().position(is_sought),
            };
            paging.offset = offset.unwrap_or(matches.len());
        }
        paging
    }

    /// Returns `None` for an item that has disappeared or is damaged, which must not hide the others.
    async fn render(&self, item: &Item, shape: &Shape) -> Result<Option<Xml>> {
        match items::render(self.session, item, shape).await {
            Err(error) if error.is_temporary() => Err(error),
            result => Ok(result.ok()),
        }
    }
}

fn calendar_range(view: &Element) -> Result<(i64, i64)> {
    let time = |name| view.attribute_named(name).and_then(parse_time).ok_or_else(|| view.invalid());
    let (start, end) = (time("StartDate")?, time("EndDate")?);
    if end.saturating_sub(start) > MAX_VIEW_SECONDS {
        return Err(VIEW_TOO_LONG);
    }
    (start <= end).then_some((start, end)).ok_or(ENDS_BEFORE_START)
}

/// Returns the entries with their positions, and the occurrences of each series together. A series
/// is then converted once even if not all of them fit in the [cache](calendar::SeriesCache).
fn by_series(entries: Vec<Entry>) -> Vec<(usize, Entry)> {
    let mut all: Vec<_> = entries.into_iter().enumerate().collect();
    all.sort_by_key(|(_, entry)| match entry {
        Entry::Occurrence(event) => Some(event.object.row.id),
        Entry::Message(_) | Entry::Object(_) => None,
    });
    all
}

/// Returns the entries that still exist, in their order and each with its item.
async fn load(
    session: &Session,
    folder: &Folder,
    entries: &[(usize, Entry)],
) -> Result<Vec<(usize, Entry, Item)>> {
    let (mut uids, mut ids) = (Vec::new(), Vec::new());
    for (_, entry) in entries {
        match entry {
            Entry::Message(uid) => uids.push(*uid),
            Entry::Object(id) => ids.push(*id),
            Entry::Occurrence(_) => {}
        }
    }
    let mut found = HashMap::new();
    match folder {
        Folder::Mail(folder) => {
            let uids = UidSet::from_uids(uids);
            let drafts = folder.edited_drafts(session, uids.clone()).await?;
            for item in folder.items(session, uids).await? {
                let key = u64::from(item.uid);
                let id = drafts.id_of(item.uid);
                found.insert(key, Item::Message(MessageItem { folder: folder.clone(), id, item }));
            }
        }
        Folder::Objects(folder) if !ids.is_empty() => {
            for object in
                folder.objects_with_groups(session, ObjectSelector::Ids(ids), true).await?
            {
                let (key, folder) = (object.row.id.0, folder.clone());
                found.insert(key, Item::Object(ObjectItem { folder, object, occurrence: None }));
            }
        }
        _ => {}
    }
    let with_item = |(position, entry): &(usize, Entry)| {
        let item = match entry {
            Entry::Message(uid) => found.remove(&u64::from(*uid))?,
            Entry::Object(id) => found.remove(&id.0)?,
            Entry::Occurrence(event) => Item::Object(ObjectItem::clone(event)),
        };
        Some((*position, entry.clone(), item))
    };
    Ok(entries.iter().filter_map(with_item).collect())
}
