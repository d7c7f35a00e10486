//! Handles REPORT: queries, multiget, collection synchronisation and principal reports.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc};

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::are_light;
use posthouse_groupware::{
    Calendar, Card, Selection, Version, Wanted as Form, Zones, card_matches,
    filter::ComponentFilter, filter::Span, matches, widest, written_as,
};
use posthouse_store::{Object, Request, Response as Answer, Which};

use super::{
    Call, Context,
    company::{self, Book, CompanyCard},
    fault::Fault,
    find::is_company,
    multistatus,
    objects::DATA,
    people::Somebody,
    place::{Addressed, Place},
    properties::Resource,
    viewer::Viewer,
};
use crate::codec::{
    Condition, Dates, Expanded, Home, Multistatus, Path, Propfind, Report, Shelf, Value, Wanted,
    Zone,
    name::{cal, card, cs, dav},
    search_properties,
};

/// The longest range of a `free-busy-query`, in seconds.
const LONGEST: i64 = 3 * 366 * 86_400;

/// The maximum size of a response, in bytes.
const MAX_ANSWER: usize = 64 << 20;
/// The amount of object data after which a sync response is truncated. The client then requests the
/// rest.
const MAX_CHANGES: usize = 16 << 20;

/// Builds the multi-status response for the objects of one folder.
pub(super) struct Telling {
    pub(super) viewer: Viewer,
    pub(super) place: Place,
    pub(super) wanted: Wanted,
    pub(super) zones: Zones,
    pub(super) answer: Multistatus,
}

/// Fails if the response exceeds [`MAX_RESPONSE_SIZE`].
pub(super) fn within_limit(answer: &Multistatus) -> Result<(), Fault> {
    if answer.len() > MAX_ANSWER { Err(Fault::TooMuch) } else { Ok(()) }
}

/// Returns whether the response needs the content of the objects.
fn wants_data(wanted: &Wanted) -> bool {
    let names = match &wanted.properties {
        Propfind::Properties(names) | Propfind::All(names) => names,
        Propfind::Names => return false,
    };
    names.iter().any(|name| DATA.contains(&name.parts()))
}

fn form(wanted: &Wanted) -> Form {
    let (mut expand, mut limit) = (None, None);
    match wanted.calendar.dates {
        Dates::All => {}
        Dates::Expanded(span) => expand = Some(span),
        Dates::Limited(span) => limit = Some(span),
    }
    Form { expand, limit, only: wanted.calendar.selection.clone() }
}

fn card_form(wanted: &Wanted) -> Option<Selection> {
    let properties = wanted.card.properties.clone()?;
    Some(Selection { name: "VCARD".to_owned(), properties: Some(properties), components: None })
}

impl Telling {
    /// Adds an object to the response. `text` is its content as the viewer may see it.
    pub(super) fn tell(
        &mut self,
        context: &Context,
        object: &Object,
        text: Option<&[u8]>,
    ) -> Result<(), Fault> {
        let href = self.place.object(&object.row.name);
        let resource = Resource::Object(&self.place, object);
        let mut answers = context.answers(&self.viewer, &resource, &self.wanted.properties);
        if let Some(text) = text {
            for (name, value) in answers.iter_mut().filter(|(name, _)| DATA.contains(name)) {
                *value = match *name {
                    cal::CALENDAR_DATA => Ok(Value::Text(self.calendar(text))),
                    _ => Ok(Value::Text(Cow::Owned(card_text(&self.wanted, text)))),
                };
            }
        }
        self.answer.properties(&href, &answers);
        within_limit(&self.answer)
    }

    /// Adds an object, with its content if that was fetched.
    fn tell_seen(context: &Context, telling: &mut Self, object: Object) -> Result<(), Fault> {
        let text = object.content.is_some().then(|| telling.place.seen(&object));
        telling.tell(context, &object, text.as_deref())
    }

    fn calendar<'t>(&self, text: &'t [u8]) -> Cow<'t, str> {
        let form = form(&self.wanted);
        if form != Form::default()
            && let Ok(calendar) = Calendar::parse(text)
        {
            let written = written_as(&calendar, &self.zones, &form);
            return Cow::Owned(String::from_utf8_lossy(&written).into_owned());
        }
        String::from_utf8_lossy(text)
    }
}

/// Returns a card in the requested vCard version and with the requested properties.
fn card_text(wanted: &Wanted, text: &[u8]) -> String {
    let version = match wanted.card.version {
        Some(3) => Some(Version::Three),
        Some(4) => Some(Version::Four),
        _ => None,
    };
    let in_version = version.and_then(|version| {
        let card = Card::parse(text).ok()?;
        (card.version() != Some(version)).then(|| card.in_version(version))
    });
    let text = in_version.as_deref().unwrap_or(text);
    let written =
        card_form(wanted).and_then(|form| Some(Card::parse(text).ok()?.written_as(&form)));
    String::from_utf8_lossy(written.as_deref().unwrap_or(text)).into_owned()
}

impl Context {
    pub(super) fn telling(
        &self,
        viewer: &Viewer,
        place: &Place,
        wanted: Wanted,
        is_minimal: bool,
    ) -> Telling {
        let (zones, answer) = (self.zones_of(place), Multistatus::new(is_minimal));
        Telling { viewer: viewer.clone(), place: place.clone(), wanted, zones, answer }
    }

    pub(super) async fn report(self: &Arc<Self>, call: Call) -> Result<Response, Fault> {
        let report = self.parsed(&call.body, Report::parse).await?;
        let is_minimal = call.headers.minimal;
        let viewer = &call.viewer;
        match (&report, &call.path) {
            (Report::Principals { wanted, searches, any, .. }, _) => {
                let (viewer, wanted) = (viewer.clone(), wanted.properties.clone());
                let (searches, any) = (searches.clone(), *any);
                let search = move |context: &Self| {
                    let mut answer = Multistatus::new(is_minimal);
                    for who in context.search(&viewer, &searches, any) {
                        let answers = context.answers(&viewer, &Resource::Principal(&who), &wanted);
                        answer.properties(&Path::Principal(who.id).to_string(), &answers);
                    }
                    Ok(multistatus(answer.finish()))
                };
                self.work(false, search).await
            }
            (Report::SearchProperties, _) => {
                let body = search_properties(&[
                    (dav::DISPLAY_NAME, "Name"),
                    (cal::CALENDAR_USER_ADDRESS_SET, "Address"),
                    (cs::EMAIL_ADDRESS_SET, "Address"),
                ]);
                let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
                Ok((StatusCode::OK, kind, body).into_response())
            }
            (Report::Mine { wanted, .. } | Report::AclPrincipals(wanted), _) => {
                let me = self.somebody(viewer, viewer.id()).ok_or(Fault::Status(404))?;
                let mut answer = Multistatus::new(is_minimal);
                let answers = self.answers(viewer, &Resource::Principal(&me), &wanted.properties);
                answer.properties(&viewer.principal(), &answers);
                Ok(multistatus(answer.finish()))
            }
            (Report::Expand(wanted), path) => self.expand(viewer, path, wanted, is_minimal),
            (_, Path::Collection(home, slug)) if is_company(*home, slug) => {
                let (book, viewer, home) =
                    (self.company(&viewer.account).await?, viewer.clone(), *home);
                let is_light = matches!(&report, Report::Sync { token: Some(token), .. } if *token == book.token);
                let all = move |context: &Self| {
                    context.report_company(&viewer, (home, &book), &report, is_minimal)
                };
                self.work(is_light, all).await
            }
            (Report::Sync { .. }, Path::Inbox(_)) => {
                let mut answer = Multistatus::new(is_minimal);
                answer.token("urn:posthouse:inbox:0");
                Ok(multistatus(answer.finish()))
            }
            // The scheduling inbox is always empty.
            (Report::CalendarQuery { .. } | Report::CalendarMultiget { .. }, Path::Inbox(_)) => {
                Ok(multistatus(Multistatus::new(is_minimal).finish()))
            }
            (
                Report::CalendarMultiget { wanted, hrefs } | Report::CardMultiget { wanted, hrefs },
                path,
            ) => self.multiget(viewer, path, (wanted, hrefs), is_minimal).await,
            (_, Path::Collection(home, slug)) => {
                let place = self.place(viewer, *home, slug).await?;
                self.report_folder(viewer, &place, report, is_minimal).await
            }
            _ => Err(Condition::Named(dav::SUPPORTED_REPORT).into()),
        }
    }

    async fn report_folder(
        self: &Arc<Self>,
        viewer: &Viewer,
        place: &Place,
        report: Report,
        is_minimal: bool,
    ) -> Result<Response, Fault> {
        let telling = |wanted| self.telling(viewer, place, wanted, is_minimal);
        let answer = match report {
            Report::CalendarQuery { wanted, filter, zone } if place.shelf() == Shelf::Calendars => {
                let mut telling = telling(wanted);
                if let Some(Zone::Definition(zone) | Zone::Id(zone)) = zone {
                    telling.zones = telling.zones.at(&zone).unwrap_or(telling.zones);
                }
                self.query(place, telling, filter).await?
            }
            Report::CardQuery { wanted, filter, limit } if place.shelf() == Shelf::Cards => {
                let most = limit.map_or(usize::MAX, |limit| limit as usize);
                let (all, state) = ((Which::All, true), (telling(wanted), filter, 0));
                let found = self.objects(place, all, state, move |context, state, object| {
                    let (telling, filter, count) = state;
                    let text = object.content.as_deref().unwrap_or_default();
                    if Card::parse(text).is_ok_and(|card| card_matches(&card, filter)) {
                        *count += 1;
                        if *count <= most {
                            telling.tell(context, &object, Some(text))?;
                        }
                    }
                    Ok(())
                });
                let (Telling { mut answer, .. }, _, count) = found.await?;
                if count > most {
                    let more = Condition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
                    answer.status(&place.href(), 507, Some(&more));
                }
                answer
            }
            Report::Sync { wanted, token, limit, .. } => {
                self.sync(place, telling(wanted), token.as_deref(), limit).await?
            }
            Report::FreeBusy(span) if place.shelf() == Shelf::Calendars => {
                let span = Span { to: span.to.min(span.from.saturating_add(LONGEST)), ..span };
                let text = self.written(&self.busy_in(place, span).await?, span);
                let kind = [(header::CONTENT_TYPE, "text/calendar; charset=utf-8")];
                return Ok((kind, text).into_response());
            }
            _ => return Err(Condition::Named(dav::SUPPORTED_REPORT).into()),
        };
        Ok(multistatus(answer.finish()))
    }

    async fn query(
        self: &Arc<Self>,
        place: &Place,
        telling: Telling,
        filter: ComponentFilter,
    ) -> Result<Multistatus, Fault> {
        let span = widest(&filter);
        let which = match (span.from, span.to) {
            (i64::MIN, i64::MAX) => Which::All,
            (from, to) => Which::Span { from, to },
        };
        let found =
            self.objects(place, (which, true), (telling, filter), |context, state, object| {
                let (telling, filter) = state;
                // Filters are evaluated on the redacted content, so that a match reveals nothing
                // hidden.
                let text = telling.place.seen(&object);
                match Calendar::parse(&text).is_ok_and(|one| matches(&one, &telling.zones, filter))
                {
                    true => telling.tell(context, &object, Some(&text)),
                    false => Ok(()),
                }
            });
        Ok(found.await?.0.answer)
    }

    async fn multiget(
        self: &Arc<Self>,
        viewer: &Viewer,
        path: &Path,
        (wanted, hrefs): (&Wanted, &[String]),
        is_minimal: bool,
    ) -> Result<Response, Fault> {
        let (home, slug) = match path {
            Path::Collection(home, slug) | Path::Object(home, slug, _) => (*home, slug),
            _ => return Err(Condition::Named(dav::SUPPORTED_REPORT).into()),
        };
        let place = self.place(viewer, home, slug).await?;
        let named = |href: &String| match Path::parse(href) {
            Ok(Path::Object(of, in_slug, name)) if (of, &in_slug) == (home, slug) => Some(name),
            _ => None,
        };
        let names: Vec<Option<String>> = hrefs.iter().map(named).collect();
        let all: BTreeSet<String> = names.iter().flatten().cloned().collect();
        let stored = self.stored_names(&place, all.into_iter().collect()).await?;
        let mut state = (self.telling(viewer, &place, wanted.clone(), is_minimal), BTreeSet::new());
        for some in stored.chunks(Which::MAX) {
            let which = (Which::Names(some.to_vec()), wants_data(wanted));
            let told = self.objects(&place, which, state, |context, (telling, found), object| {
                found.insert(telling.place.name_of(&object.row.name));
                Telling::tell_seen(context, telling, object)
            });
            state = told.await?;
        }
        let (Telling { mut answer, .. }, found) = state;
        for (href, name) in hrefs.iter().zip(names) {
            if name.is_none_or(|name| !found.contains(&name)) {
                // The href is echoed as the client wrote it, so that the client can match it.
                answer.status(href, 404, None);
            }
        }
        Ok(multistatus(answer.finish()))
    }

    async fn sync(
        self: &Arc<Self>,
        place: &Place,
        mut telling: Telling,
        known: Option<&str>,
        limit: Option<u32>,
    ) -> Result<Multistatus, Fault> {
        let invalid = || Fault::from(Condition::Named(dav::VALID_SYNC_TOKEN));
        let mut since = match known {
            None => 0,
            Some(known) => {
                let modseq = known.strip_prefix(&place.token_start()).ok_or_else(invalid)?;
                modseq.parse::<u64>().ok().filter(|modseq| *modseq > 0).ok_or_else(invalid)?
            }
        };
        let with_data = wants_data(&telling.wanted);
        let (most, mut sent) = (limit.map_or(usize::MAX, |limit| limit.max(1) as usize), 0);
        // A poll without changes, which is the common case, needs no further store request.
        let mut is_more = known.is_none() || since != place.folder.modseq;
        while is_more {
            if sent >= most || telling.answer.len() > MAX_CHANGES {
                let cut = Condition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
                telling.answer.status(&place.href(), 507, Some(&cut));
                break;
            }
            let limit = u32::try_from(most - sent).unwrap_or(u32::MAX);
            let (mailbox, folder) = (place.mailbox(), place.folder.id);
            let request = Request::ObjectChanges { mailbox, folder, since, limit };
            let Answer::ObjectChanges { mut changed, mut removed, modseq, more } =
                self.ask(request).await?
            else {
                return Err(Fault::Later("another answer than was asked for".to_owned()));
            };
            let cut = with_data.then(|| cut_at(&changed, place.folder.horizon)).flatten();
            (since, is_more) = (cut.unwrap_or(modseq), more || cut.is_some());
            changed.retain(|object| object.row.modseq <= since);
            let (shown, hidden): (Vec<_>, Vec<_>) =
                changed.into_iter().partition(|one| place.shows(one));
            removed.extend(hidden.into_iter().filter(|_| known.is_some()).map(|one| one.row.name));
            sent += shown.len() + removed.len();
            if with_data {
                for some in shown.chunks(Which::MAX) {
                    let names = some.iter().map(|object| object.row.name.clone()).collect();
                    let which = (Which::Names(names), true);
                    telling = self.objects(place, which, telling, Telling::tell_seen).await?;
                }
            } else {
                let is_light = are_light(&shown);
                let all = move |context: &Self| {
                    shown.iter().try_for_each(|object| telling.tell(context, object, None))?;
                    Ok(telling)
                };
                telling = self.work(is_light, all).await?;
            }
            for name in &removed {
                telling.answer.status(&place.object(name), 404, None);
            }
            // The response ends at the truncation point, because later removals would otherwise be
            // reported twice.
            sent = if cut.is_some() { most } else { sent };
        }
        telling.answer.token(&format!("{}{since}", place.token_start()));
        Ok(telling.answer)
    }

    fn report_company(
        &self,
        viewer: &Viewer,
        (home, book): (Home, &Book),
        report: &Report,
        is_minimal: bool,
    ) -> Result<Response, Fault> {
        let mut answer = Multistatus::new(is_minimal);
        let mut tell = |href: &str, one: Option<&CompanyCard>, wanted: &Wanted| {
            let Some(one) = one else {
                answer.status(href, 404, None);
                return Ok(());
            };
            let mut answers = self.answers(viewer, &Resource::CompanyCard(one), &wanted.properties);
            for (_, value) in answers.iter_mut().filter(|(name, _)| *name == card::ADDRESS_DATA) {
                *value = Ok(Value::Text(Cow::Owned(card_text(wanted, one.text.as_bytes()))));
            }
            answer.properties(&company::href(home, &one.name), &answers);
            within_limit(&answer)
        };
        match report {
            Report::CardQuery { wanted, filter, limit } => {
                let fits = |one: &&CompanyCard| {
                    Card::parse(one.text.as_bytes()).is_ok_and(|card| card_matches(&card, filter))
                };
                let most = limit.map_or(usize::MAX, |limit| limit as usize);
                let mut found = book.cards.iter().filter(fits).take(most);
                found.try_for_each(|one| tell("", Some(one), wanted))?;
            }
            Report::CardMultiget { wanted, hrefs } => {
                for href in hrefs {
                    let card = match Path::parse(href) {
                        Ok(Path::Object(_, _, name)) => book.card(&name),
                        _ => None,
                    };
                    tell(href, card, wanted)?;
                }
            }
            Report::Sync { wanted, token, .. } => {
                let names = match token {
                    // An unknown token makes the client start a full sync.
                    Some(token) => {
                        book.since(token).ok_or(Condition::Named(dav::VALID_SYNC_TOKEN))?
                    }
                    None => book.cards.iter().map(|one| one.name.as_str()).collect(),
                };
                for name in names {
                    tell(&company::href(home, name), book.card(name), wanted)?;
                }
                answer.token(&book.token);
            }
            _ => return Err(Condition::Named(dav::SUPPORTED_REPORT).into()),
        }
        Ok(multistatus(answer.finish()))
    }

    /// Handles `expand-property`. Only one level is expanded, which is what clients request.
    fn expand(
        &self,
        viewer: &Viewer,
        path: &Path,
        wanted: &[Expanded],
        is_minimal: bool,
    ) -> Result<Response, Fault> {
        let who = match path {
            Path::Principal(id) => self.somebody(viewer, *id).ok_or(Fault::Status(404))?,
            _ => self.somebody(viewer, viewer.id()).ok_or(Fault::Status(404))?,
        };
        let names = Propfind::Properties(wanted.iter().map(|one| one.name.clone()).collect());
        let mut answers = self.answers(viewer, &Resource::Principal(&who), &names);
        let inner: Vec<Propfind> = wanted
            .iter()
            .map(|one| {
                Propfind::Properties(one.inside.iter().map(|one| one.name.clone()).collect())
            })
            .collect();
        // The referenced principals must outlive the results that borrow from them.
        let named: Vec<Vec<(String, Somebody)>> = answers
            .iter()
            .map(|(_, value)| {
                let Ok(Value::Hrefs(hrefs)) = value else { return Vec::new() };
                let followed = hrefs.iter().filter_map(|href| match Path::parse(href) {
                    Ok(Path::Principal(id)) => Some((href.clone(), self.somebody(viewer, id)?)),
                    _ => None,
                });
                followed.collect()
            })
            .collect();
        for (((_, value), (one, inner)), named) in
            answers.iter_mut().zip(wanted.iter().zip(&inner)).zip(&named)
        {
            if one.inside.is_empty() || !matches!(value, Ok(Value::Hrefs(_))) {
                continue;
            }
            let followed = named.iter().map(|(href, who)| {
                (href.clone(), self.answers(viewer, &Resource::Principal(who), inner))
            });
            *value = Ok(Value::Resources(followed.collect()));
        }
        let mut answer = Multistatus::new(is_minimal);
        answer.properties(&path.to_string(), &answers);
        Ok(multistatus(answer.finish()))
    }
}

/// Returns the modseq at which a list of changes exceeds [`MAX_SYNC_BYTES`], or `None` if no
/// truncation is needed. The modseq is never below `horizon`, because the client could not resume
/// from there.
fn cut_at(changed: &[Object], horizon: u64) -> Option<u64> {
    let mut bytes = 0;
    let full = changed.iter().find(|object| {
        bytes += object.size as usize;
        bytes > MAX_CHANGES && object.row.modseq >= horizon
    });
    full.map(|object| object.row.modseq).filter(|at| changed.iter().any(|one| one.row.modseq > *at))
}
