//! The ResolveRecipients command: finds recipients in the global address list and in the user's
//! contacts, with their free/busy times and photos.

use std::collections::HashSet;

use posthouse_calendar::{CalendarError, CollectionView, MAX_FREE_BUSY_RANGE};
use posthouse_directory::{AccountEntry, AccountId, AccountKindView};
use posthouse_exchange::{
    availability::merged_free_busy,
    contact::{Contact, Field},
};
use posthouse_groupware::{
    filter::TimeRange,
    js::{CardField, SearchTerms},
};
use posthouse_mime::fold_case;
use posthouse_store::{FolderUse, MailboxId, ObjectSelector};

use super::address_list::{MAX_QUERY_CHARS, PictureLimits, display_name, matching_entries, photo};
use crate::{
    dates,
    error::{Error, Result, status::SUCCESS},
    session::Session,
    wbxml::{Element, Tag, tags::resolve as tag},
};

/// The maximum number of `To` elements, of suggestions for each, and of free/busy lookups.
const MAX_RECIPIENTS: usize = 100;
const MAX_GROUP_MEMBERS: usize = 20;
/// The number of seconds for which one free/busy digit stands.
const INTERVAL: u32 = 30 * 60;
const DEFAULT_SPAN: i64 = 7 * 86_400;

const AMBIGUOUS: u16 = 2;
const AMBIGUOUS_PARTIAL: u16 = 3;
const NOT_FOUND: u16 = 4;
const PROTOCOL_ERROR: u16 = 5;
const NO_CERTIFICATE: u16 = 7;
const TOO_MANY_LOOKUPS: u16 = 160;
const GROUP_TOO_LARGE: u16 = 161;
const TEMPORARY_FAILURE: u16 = 162;
const NO_FREE_BUSY: u16 = 163;

struct Recipient {
    name: String,
    address: String,
    source: Source,
}

enum Source {
    Directory(AccountEntry),
    /// One of the user's contacts, with its photo if photos are requested.
    Contact(Option<Vec<u8>>),
}

impl From<AccountEntry> for Recipient {
    fn from(entry: AccountEntry) -> Self {
        let view = entry.view();
        let (name, address) = (display_name(&view).to_owned(), view.primary_address().to_owned());
        Self { name, address, source: Source::Directory(entry) }
    }
}

/// The options of one request, and what remains of its limits.
struct Resolver<'a> {
    session: &'a Session,
    max_suggestions: usize,
    wants_certificates: bool,
    span: Option<TimeRange>,
    remaining_lookups: usize,
    pictures: Option<PictureLimits>,
}

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let queries: Vec<_> = request.all(tag::To).map(Element::as_text).collect();
    let is_too_long = |query: &&str| query.chars().count() > MAX_QUERY_CHARS;
    if !(1..=MAX_RECIPIENTS).contains(&queries.len()) || queries.iter().any(is_too_long) {
        return Err(Error::Status(PROTOCOL_ERROR));
    }
    let none = tag::Options.empty();
    let options = request.child(tag::Options).unwrap_or(&none);
    let max_suggestions = options.parse(tag::MaxAmbiguousRecipients).unwrap_or(MAX_RECIPIENTS);
    let picture_tags = [tag::Picture, tag::MaxSize, tag::MaxPictures];
    let mut resolver = Resolver {
        session,
        max_suggestions: max_suggestions.min(MAX_RECIPIENTS),
        wants_certificates: matches!(options.parse(tag::CertificateRetrieval), Some(2_u8 | 3)),
        span: options.child(tag::Availability).map(parse_span).transpose()?,
        remaining_lookups: MAX_RECIPIENTS,
        pictures: PictureLimits::parse(session.version(), Some(options), picture_tags),
    };
    let mut responses = vec![tag::Status.text(SUCCESS)];
    for query in queries {
        responses.push(resolver.response(query).await?);
    }
    Ok(tag::ResolveRecipients.of(responses))
}

fn parse_span(availability: &Element) -> Result<TimeRange> {
    let span = || {
        let from = dates::parse(availability.text_of(tag::StartTime)?)?;
        let to =
            availability.text_of(tag::EndTime).map_or(Some(from + DEFAULT_SPAN), dates::parse)?;
        let allowed = i64::from(INTERVAL)..=MAX_FREE_BUSY_RANGE;
        allowed.contains(&(to - from)).then_some(TimeRange { from, to })
    };
    span().ok_or(Error::Status(PROTOCOL_ERROR))
}

/// Removes repeated addresses. A recipient that has exactly the requested address is the only one.
fn narrow(mut found: Vec<Recipient>, query: &str) -> Vec<Recipient> {
    let (mut seen, query) = (HashSet::new(), fold_case(query));
    found.retain(|one| !one.address.is_empty() && seen.insert(fold_case(&one.address)));
    if seen.contains(&query) {
        found.retain(|one| fold_case(&one.address) == query);
    }
    found
}

impl Resolver<'_> {
    async fn response(&mut self, query: &str) -> Result<Element> {
        let mut found = self.find(query.trim()).await?;
        let count = found.len();
        let status = match count {
            0 => NOT_FOUND,
            1 => SUCCESS,
            _ if count <= self.max_suggestions => AMBIGUOUS,
            _ => AMBIGUOUS_PARTIAL,
        };
        if count > 1 {
            found.truncate(self.max_suggestions);
        }
        let mut children = vec![tag::To.text(query), tag::Status.text(status)];
        children.extend((count > 0).then(|| tag::RecipientCount.text(count)));
        for recipient in found {
            children.push(self.describe(recipient, count == 1).await?);
        }
        Ok(tag::Response.of(children))
    }

    /// Returns an account's entry if it is the user's own or in the user's address list.
    fn visible_entry(&self, account: AccountId) -> Option<AccountEntry> {
        let (server, user) = (&self.session.server, self.session.account());
        let is_visible =
            account == user.id || server.calendar.directory_card(user, account).is_some();
        server.directory.entry(account).filter(|_| is_visible)
    }

    async fn find(&self, query: &str) -> Result<Vec<Recipient>> {
        if query.is_empty() {
            return Ok(Vec::new());
        }
        let owner = self.session.server.directory.address_owner(query);
        if let Some(entry) = owner.and_then(|owner| self.visible_entry(owner.id)) {
            return Ok(vec![entry.into()]);
        }
        let entries = matching_entries(self.session, query).await?;
        let mut found: Vec<Recipient> = entries.into_iter().map(Into::into).collect();
        let (calendar, user) = (&self.session.server.calendar, self.session.account().id);
        let folders = calendar.folders(MailboxId(user.0), None).await?;
        for folder in &folders {
            if folder.purpose == FolderUse::Contacts {
                let view = CollectionView::for_owner(user, folder, &folders);
                found.extend(self.contacts(&view, query).await?);
            }
        }
        Ok(narrow(found, query))
    }

    /// Returns the matching addresses among the first [`MAX_RECIPIENTS`] matching contacts.
    async fn contacts(&self, view: &CollectionView, query: &str) -> Result<Vec<Recipient>> {
        let (calendar, terms) = (&self.session.server.calendar, SearchTerms::new(query));
        let index = calendar.card_index(view).await?;
        let matching = index.iter().filter(|(_, card)| {
            [CardField::Name, CardField::Email].iter().any(|one| card.matches(Some(*one), &terms))
        });
        let ids: Vec<_> = matching.map(|(id, _)| *id).take(MAX_RECIPIENTS).collect();
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let (which, wants_photos) = ((ObjectSelector::Ids(ids), true), self.pictures.is_some());
        let found = calendar.fold_objects(view, which, Vec::new(), move |_, found, object| {
            let contact =
                Contact::read(object.content.as_deref().unwrap_or_default()).unwrap_or_default();
            let name = contact.get(Field::FileAs);
            let addresses = (0..3).map(|at| contact.get(Field::Email(at)));
            found.extend(addresses.filter(|address| terms.matches([name, *address])).map(
                |address| {
                    let source = Source::Contact(contact.picture.clone().filter(|_| wants_photos));
                    Recipient { name: name.to_owned(), address: address.to_owned(), source }
                },
            ));
            Ok::<_, Error>(())
        });
        found.await
    }

    /// Returns a `Recipient` element. A suggestion has neither free/busy times nor certificates.
    async fn describe(&mut self, recipient: Recipient, is_exact: bool) -> Result<Element> {
        let Recipient { name, address, source } = recipient;
        let kind = if matches!(source, Source::Directory(_)) { 1 } else { 2 };
        let mut children = vec![
            tag::Type.text(kind),
            tag::DisplayName.text(name),
            tag::EmailAddress.text(address),
        ];
        if let Some(span) = self.span.filter(|_| is_exact) {
            let digits = self.free_busy(&source, span).await;
            children.push(with_status(
                tag::Availability,
                digits.map(|all| tag::MergedFreeBusy.text(all)),
            ));
        }
        // The directory holds no S/MIME certificates.
        if self.wants_certificates && is_exact {
            children.push(with_status(tag::Certificates, Err(NO_CERTIFICATE)));
        }
        if let Some(limits) = &mut self.pictures {
            let photo = match source {
                Source::Directory(entry) => photo(self.session, entry.id()).await?,
                Source::Contact(photo) => photo,
            };
            let data = limits.admit(photo).map(|data| tag::Data.opaque(data));
            children.push(with_status(tag::Picture, data));
        }
        Ok(tag::Recipient.of(children))
    }

    /// Returns the accounts whose calendars make up the free/busy times of a recipient. For a group
    /// these are its direct members that the user can see.
    fn calendar_owners(&self, source: &Source) -> Result<Vec<AccountId>, u16> {
        let Source::Directory(entry) = source else { return Err(NO_FREE_BUSY) };
        let view = entry.view();
        if view.members().len() > MAX_GROUP_MEMBERS {
            return Err(GROUP_TOO_LARGE);
        }
        let accounts =
            view.members().filter_map(|member| self.visible_entry(member)).chain([entry.clone()]);
        let has_calendar = |one: &AccountEntry| {
            matches!(one.view().kind, AccountKindView::User(_) | AccountKindView::Resource(_))
        };
        let owners: Vec<_> = accounts.filter(has_calendar).map(|one| one.id()).collect();
        if owners.is_empty() { Err(NO_FREE_BUSY) } else { Ok(owners) }
    }

    /// Returns the free/busy digits, or the status that says why there are none.
    async fn free_busy(&mut self, source: &Source, span: TimeRange) -> Result<String, u16> {
        let (owners, mut periods) = (self.calendar_owners(source)?, Vec::new());
        self.remaining_lookups =
            self.remaining_lookups.checked_sub(owners.len()).ok_or(TOO_MANY_LOOKUPS)?;
        for owner in owners {
            match self.session.server.calendar.account_free_busy(owner, span).await {
                Ok(found) => periods.extend(found),
                Err(CalendarError::LimitExceeded) => return Err(NO_FREE_BUSY),
                Err(_) => return Err(TEMPORARY_FAILURE),
            }
        }
        Ok(merged_free_busy(&periods, span, INTERVAL))
    }
}

fn with_status(parent: Tag, content: Result<Element, u16>) -> Element {
    let status = content.as_ref().err().copied().unwrap_or(SUCCESS);
    parent.of([tag::Status.text(status)]).with_all(content.ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_busy_span_has_a_default_and_limits() {
        let length = |end: Option<&str>| {
            let start = tag::Availability.of([tag::StartTime.text("2026-06-01T00:00:00.000Z")]);
            let span = parse_span(&start.with_all(end.map(|end| tag::EndTime.text(end))));
            span.map(|span| span.to - span.from)
        };
        assert_eq!(length(None), Ok(7 * 86_400));
        assert_eq!(length(Some("2026-06-01T00:30:00.000Z")), Ok(1800));
        for end in ["2026-06-01T00:29:59.000Z", "2028-01-01T00:00:00.000Z", "soon"] {
            assert_eq!(length(Some(end)), Err(Error::Status(5)), "{end}");
        }
    }

    #[test]
    fn exact_address_is_not_ambiguous() {
        let addresses = |query| {
            let all = ["jo@x.test", "JO@x.test", "", "jo@x.test.org"].map(|address| Recipient {
                name: "Jo".into(),
                address: address.into(),
                source: Source::Contact(None),
            });
            narrow(all.into(), query).into_iter().map(|one| one.address).collect::<Vec<_>>()
        };
        assert_eq!(addresses("jo"), ["jo@x.test", "jo@x.test.org"]);
        assert_eq!(addresses("Jo@X.test"), ["jo@x.test"]);
    }
}
