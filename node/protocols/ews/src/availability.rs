//! GetUserAvailability: the free/busy times of users, rooms and groups.

mod client_zone;
pub(crate) mod working_hours;

use posthouse_calendar::MAX_FREE_BUSY_RANGE;
use posthouse_directory::{AccountEntry, AccountId, AccountKindView};
use posthouse_exchange::{availability::merged_free_busy, recurrence::DAY};
use posthouse_groupware::{
    filter::TimeRange,
    free_busy::{self, BusyPeriod, BusyType},
};
use posthouse_items::{
    ItemError,
    availability::{Details, Event, detailed_events},
    people,
};

use self::client_zone::ClientZone;
use crate::{
    error::{Error, Result},
    response,
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

const MAX_MAILBOXES: usize = 100;
/// The maximum number of members of all groups in one request.
const MAX_GROUP_MEMBERS: usize = 100;
/// The maximum number of events in one response.
const MAX_EVENTS: usize = 50_000;
const DEFAULT_INTERVAL_MINUTES: u32 = 30;

const NO_CALENDAR: Error = Error::of(
    "ErrorMailRecipientNotFound",
    "The address does not belong to a user, a resource or a group in the address list.",
);
const NO_SUGGESTIONS: Error = Error::of(
    "ErrorMeetingSuggestionGenerationFailed",
    "The server does not suggest meeting times.",
);

pub(crate) async fn get_user_availability(session: &Session, request: &Element) -> Result<Xml> {
    let mut response = m("GetUserAvailabilityResponse");
    let wants_suggestions = request.child_named("SuggestionsViewOptions").is_some();
    if !wants_suggestions || request.child_named("FreeBusyViewOptions").is_some() {
        let all = views(session, request).await.into_iter().map(free_busy_response);
        response = response.with(m("FreeBusyResponseArray").with_all(all));
    }
    let refusal = response::message("ResponseMessage", Err(NO_SUGGESTIONS));
    Ok(response.with_all(wants_suggestions.then(|| m("SuggestionsResponse").with(refusal))))
}

/// Returns the content of the `FreeBusyView` of each mailbox.
async fn views(session: &Session, request: &Element) -> Vec<Result<Vec<Xml>>> {
    let mailboxes: Vec<_> = request.list("MailboxDataArray").collect();
    if !(1..=MAX_MAILBOXES).contains(&mailboxes.len()) {
        let code = match mailboxes.is_empty() {
            true => "ErrorMailboxDataArrayEmpty",
            false => "ErrorMailboxDataArrayTooBig",
        };
        let text = format!("A request must name 1 to {MAX_MAILBOXES} mailboxes.");
        return vec![Err(Error::new(code, text))];
    }
    let mut lookup = match Lookup::parse(session, request) {
        Ok(lookup) => lookup,
        Err(error) => return vec![Err(error); mailboxes.len()],
    };
    let mut views: Vec<Result<_>> = Vec::new();
    for mailbox in mailboxes {
        let address = mailbox.child_named("Email").and_then(|email| email.text_of("Address"));
        views.push(match views.last() {
            // Each further lookup could wait for the same timeout.
            Some(Err(error)) if error.is_temporary() => Err(Error::BUSY),
            _ => lookup.view(&address.unwrap_or_default()).await,
        });
    }
    views
}

fn free_busy_response(view: Result<Vec<Xml>>) -> Xml {
    let (result, content) = match view {
        Ok(content) => (Ok(Vec::new()), content),
        Err(error) => (Err(error), vec![t("FreeBusyViewType").text("None")]),
    };
    m("FreeBusyResponse")
        .with(response::message("ResponseMessage", result))
        .with(m("FreeBusyView").with_all(content))
}

/// How much of a calendar a view lists.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listing {
    Nothing,
    Periods,
    Details,
}

/// The values of `FreeBusyViewType`, each with its listing and whether it has the merged string.
const VIEWS: [(&str, (Listing, bool)); 5] = [
    ("MergedOnly", (Listing::Nothing, true)),
    ("FreeBusy", (Listing::Periods, false)),
    ("FreeBusyMerged", (Listing::Periods, true)),
    ("Detailed", (Listing::Details, false)),
    ("DetailedMerged", (Listing::Details, true)),
];

/// The options of one request, and what remains of its limits.
struct Lookup<'a> {
    session: &'a Session,
    zone: ClientZone,
    span: TimeRange,
    listing: Listing,
    /// The seconds for which a digit of the merged string stands, if the string is requested.
    interval: Option<u32>,
    remaining_members: usize,
    remaining_events: usize,
}

impl<'a> Lookup<'a> {
    fn parse(session: &'a Session, request: &Element) -> Result<Self> {
        let options = request.required("FreeBusyViewOptions")?;
        let zone = ClientZone::parse(session, request)?;
        let name = options.text_of("RequestedView").unwrap_or_else(|| "FreeBusyMerged".into());
        let unknown = Error::of("ErrorInvalidFreeBusyViewType", "The requested view is not valid.");
        let (listing, is_merged) = VIEWS.iter().find(|view| view.0 == name).ok_or(unknown)?.1;
        Ok(Self {
            session,
            span: parse_span(options.required("TimeWindow")?, &zone)?,
            zone,
            listing,
            interval: is_merged.then(|| parse_interval(options)).transpose()?,
            remaining_members: MAX_GROUP_MEMBERS,
            remaining_events: MAX_EVENTS,
        })
    }

    async fn view(&mut self, address: &str) -> Result<Vec<Xml>> {
        let entry = people::entry_with_address(self.session, address).ok_or(NO_CALENDAR)?;
        let owners = self.calendar_owners(&entry)?;
        let (listing, mut events) = self.events(&entry, owners).await.map_err(lookup_error)?;
        let merged = self.interval.map(|interval| {
            let period = |one: &Event| {
                Some(BusyPeriod { from: one.start, to: one.end, kind: one.busy_type? })
            };
            let periods = free_busy::merge(events.iter().filter_map(period).collect());
            t("MergedFreeBusy").text(merged_free_busy(&periods, self.span, interval))
        });
        if listing == Listing::Nothing {
            events.clear();
        }
        self.remaining_events =
            self.remaining_events.checked_sub(events.len()).ok_or_else(|| {
                let text = format!("The response would have more than {MAX_EVENTS} events.");
                Error::new("ErrorResultSetTooBig", text)
            })?;
        let name = VIEWS.iter().find(|view| view.1 == (listing, merged.is_some()));
        let name = name.map(|view| t("FreeBusyViewType").text(view.0));
        let events = t("CalendarEventArray").list(events.iter().map(|one| self.render(one)));
        let hours = match entry.view().kind {
            AccountKindView::Group(_) => None,
            _ => working_hours::of_account(self.session, entry.id()).await?,
        };
        Ok([name, merged, events, hours].into_iter().flatten().collect())
    }

    fn calendar_owners(&mut self, entry: &AccountEntry) -> Result<Vec<AccountId>> {
        if matches!(entry.view().kind, AccountKindView::Group(_)) {
            let remaining = self.remaining_members.checked_sub(entry.view().members().len());
            self.remaining_members = remaining.ok_or_else(|| {
                let text = format!("The groups have more than {MAX_GROUP_MEMBERS} members.");
                Error::new("ErrorFreeBusyDLLimitReached", text)
            })?;
        }
        Some(people::calendar_owners(self.session, entry))
            .filter(|owners| !owners.is_empty())
            .ok_or(NO_CALENDAR)
    }

    /// Returns the events with their details if these are requested and the user may read them,
    /// and otherwise the busy periods.
    async fn events(
        &self,
        entry: &AccountEntry,
        owners: Vec<AccountId>,
    ) -> Result<(Listing, Vec<Event>), ItemError> {
        if self.listing == Listing::Details
            && let Some(mailbox) = self.session.mailbox(entry.id())
            && let Some(events) = detailed_events(self.session, &mailbox, self.span).await?
        {
            return Ok((Listing::Details, events));
        }
        let (calendar, mut periods) = (&self.session.service.calendar, Vec::new());
        for owner in owners {
            periods.extend(calendar.account_free_busy(owner, self.span).await?);
        }
        let listing =
            if self.listing == Listing::Details { Listing::Periods } else { self.listing };
        Ok((listing, free_busy::merge(periods).into_iter().map(Event::from).collect()))
    }

    fn render(&self, event: &Event) -> Xml {
        let busy_type = match event.busy_type {
            None => "Free",
            Some(BusyType::Tentative) => "Tentative",
            Some(BusyType::Busy) => "Busy",
            Some(BusyType::Unavailable) => "OOF",
        };
        t("CalendarEvent")
            .with(t("StartTime").text(self.zone.format(event.start)))
            .with(t("EndTime").text(self.zone.format(event.end)))
            .with(t("BusyType").text(busy_type))
            .with_all(event.details.as_ref().map(render_details))
    }
}

fn render_details(details: &Details) -> Xml {
    let flags = [
        ("IsMeeting", details.is_meeting),
        ("IsRecurring", details.is_recurring),
        ("IsException", details.is_exception),
        ("IsReminderSet", details.has_reminder),
        ("IsPrivate", details.is_private),
    ];
    t("CalendarEventDetails")
        .with_all(t("Subject").non_empty(&details.subject))
        .with_all(t("Location").non_empty(&details.location))
        .with_all(flags.map(|(name, is_set)| t(name).text(is_set)))
}

fn lookup_error(error: ItemError) -> Error {
    let ItemError::Conversion(reason) = error else { return error.into() };
    let text = format!("The free/busy times cannot be determined: {reason}.");
    Error::new("ErrorFreeBusyGenerationFailed", text)
}

fn parse_span(window: &Element, zone: &ClientZone) -> Result<TimeRange> {
    let time = |name| zone.time(window.required(name)?);
    let (from, to) = (time("StartTime")?, time("EndTime")?);
    match to - from {
        ..=0 => Err(Error::of("ErrorInvalidTimeInterval", "The period must end after it starts.")),
        1..=MAX_FREE_BUSY_RANGE => Ok(TimeRange { from, to }),
        _ => {
            let text = format!("The period is longer than {} days.", MAX_FREE_BUSY_RANGE / DAY);
            Err(Error::new("ErrorTimeIntervalTooBig", text))
        }
    }
}

fn parse_interval(options: &Element) -> Result<u32> {
    let minutes = options.text_of("MergedFreeBusyIntervalInMinutes");
    match minutes.map_or(Ok(DEFAULT_INTERVAL_MINUTES), |minutes| minutes.parse()) {
        Ok(minutes @ 5..=1440) => Ok(minutes * 60),
        _ => Err(Error::of(
            "ErrorInvalidMergedFreeBusyInterval",
            "The interval must be 5 to 1440 minutes.",
        )),
    }
}
