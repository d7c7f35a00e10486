//! The ResolveRecipients command: finds recipients in the global address list and in the user's
//! contacts, with their free/busy times, certificates and photos.

use std::collections::HashSet;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_calendar::{CalendarError, MAX_FREE_BUSY_RANGE};
use posthouse_directory::{AccountEntry, AccountId, AccountKindView};
use posthouse_exchange::availability::merged_free_busy;
use posthouse_groupware::filter::TimeRange;
use posthouse_items::people::{self, Recipient, Source, photo};

use super::address_list::{MAX_QUERY_CHARS, PictureLimits};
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
/// The maximum number of certificates in one response.
const MAX_CERTIFICATES: usize = 1_000;
/// The maximum number of group members that one request examines for certificates.
const MAX_EXPANDED_MEMBERS: usize = 10_000;
const DEFAULT_SPAN: i64 = 7 * 86_400;

const AMBIGUOUS: u16 = 2;
const AMBIGUOUS_PARTIAL: u16 = 3;
const NOT_FOUND: u16 = 4;
const PROTOCOL_ERROR: u16 = 5;
const NO_CERTIFICATE: u16 = 7;
const CERTIFICATE_LIMIT_REACHED: u16 = 8;
const TOO_MANY_LOOKUPS: u16 = 160;
const GROUP_TOO_LARGE: u16 = 161;
const TEMPORARY_FAILURE: u16 = 162;
const NO_FREE_BUSY: u16 = 163;

/// The options of one request, and what remains of its limits.
struct Resolver<'a> {
    session: &'a Session,
    max_suggestions: usize,
    wants_certificates: bool,
    remaining_certificates: usize,
    remaining_members: usize,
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
    let max_certificates = options.parse(tag::MaxCertificates).unwrap_or(MAX_CERTIFICATES);
    let picture_tags = [tag::Picture, tag::MaxSize, tag::MaxPictures];
    let mut resolver = Resolver {
        session,
        max_suggestions: max_suggestions.min(MAX_RECIPIENTS),
        wants_certificates: matches!(options.parse(tag::CertificateRetrieval), Some(2_u8 | 3)),
        remaining_certificates: max_certificates.min(MAX_CERTIFICATES),
        remaining_members: MAX_EXPANDED_MEMBERS,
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

impl Resolver<'_> {
    async fn response(&mut self, query: &str) -> Result<Element> {
        let mut found =
            people::resolve(self.session, query.trim(), self.pictures.is_some()).await?;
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
        if self.wants_certificates && is_exact {
            children.push(self.certificates(&source).await?);
        }
        if let Some(limits) = &mut self.pictures {
            let photo = match source {
                Source::Directory(entry) => photo(self.session, entry.id()).await?,
                Source::Contact { photo, .. } => photo,
            };
            let data = limits.admit(photo).map(|data| tag::Data.opaque(data));
            children.push(with_status(tag::Picture, data));
        }
        Ok(tag::Recipient.of(children))
    }

    /// Returns the `Certificates` element, with the preferred certificate of each person. The format
    /// of mini certificates is not published, so a client that asks for them gets whole ones.
    async fn certificates(&mut self, source: &Source) -> Result<Element> {
        let people = match source {
            Source::Directory(entry) => self.people_of(entry),
            Source::Contact { .. } => Some(Vec::new()),
        };
        let Some(people) = people else {
            return Ok(with_status(tag::Certificates, Err(CERTIFICATE_LIMIT_REACHED)));
        };
        let has_any = |one: &&AccountEntry| one.view().details().certificates.digest().is_some();
        let holders: Vec<_> = people.iter().filter(has_any).map(AccountEntry::id).collect();
        let mut found = Vec::new();
        let status = match self.remaining_certificates.checked_sub(holders.len()) {
            _ if holders.is_empty() => {
                return Ok(with_status(tag::Certificates, Err(NO_CERTIFICATE)));
            }
            None => CERTIFICATE_LIMIT_REACHED,
            Some(remaining) => {
                self.remaining_certificates = remaining;
                for holder in &holders {
                    let all = people::certificates(self.session, *holder).await?;
                    found
                        .extend(all.first().map(|der| tag::Certificate.text(STANDARD.encode(der))));
                }
                SUCCESS
            }
        };
        let head = [
            tag::Status.text(status),
            tag::CertificateCount.text(holders.len()),
            tag::RecipientCount.text(people.len()),
        ];
        Ok(tag::Certificates.of(head).with_all(found))
    }

    /// Returns the entry itself or, for a group, its visible members at any depth. Returns `None` if
    /// they are too many.
    fn people_of(&mut self, entry: &AccountEntry) -> Option<Vec<AccountEntry>> {
        let (mut people, mut pending) = (Vec::new(), vec![entry.clone()]);
        let mut seen = HashSet::from([entry.id()]);
        while let Some(next) = pending.pop() {
            if !matches!(next.view().kind, AccountKindView::Group(_)) {
                people.push(next);
                continue;
            }
            self.remaining_members =
                self.remaining_members.checked_sub(next.view().members().len())?;
            let members = next.view().members().filter(|member| seen.insert(*member));
            pending
                .extend(members.filter_map(|member| people::visible_entry(self.session, member)));
        }
        Some(people)
    }

    /// Returns the accounts whose calendars make up the free/busy times of a recipient.
    fn calendar_owners(&self, source: &Source) -> Result<Vec<AccountId>, u16> {
        let Source::Directory(entry) = source else { return Err(NO_FREE_BUSY) };
        if entry.view().members().len() > MAX_GROUP_MEMBERS {
            return Err(GROUP_TOO_LARGE);
        }
        let owners = people::calendar_owners(self.session, entry);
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
}
