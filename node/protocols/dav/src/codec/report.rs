//! Parses REPORT requests (RFC 3253 §3.6, RFC 3744 §9, RFC 4791 §7, RFC 6352 §8, RFC 6578).

use posthouse_groupware::filter::{CardFilter, ComponentFilter, Span, TextMatch};

use super::data::{CalendarData, CardData};
use super::error::Refused;
use super::filter;
use super::name::{CALDAV, CARDDAV, DAV, Name, cal, card, dav};
use super::propfind::{Propfind, names};
use super::xml::Element;

/// The maximum number of entries in `expand-property` and in a principal search.
const MAX_ENTRIES: usize = 100;

/// A parsed REPORT request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// Returns the events and tasks that match a filter.
    CalendarQuery {
        wanted: Wanted,
        /// The filter, whose root is VCALENDAR.
        filter: ComponentFilter,
        /// The time zone for dates and floating times.
        zone: Option<Zone>,
    },
    /// Returns the listed events and tasks.
    CalendarMultiget {
        wanted: Wanted,
        /// The hrefs as the client wrote them.
        hrefs: Vec<String>,
    },
    /// Returns the cards that match a filter.
    CardQuery {
        wanted: Wanted,
        filter: CardFilter,
        /// The maximum number of results.
        limit: Option<u32>,
    },
    /// Returns the listed cards.
    CardMultiget {
        wanted: Wanted,
        /// The hrefs as the client wrote them.
        hrefs: Vec<String>,
    },
    /// Returns the changes since a sync token.
    Sync {
        wanted: Wanted,
        /// The client's sync token, or `None` for an initial sync.
        token: Option<String>,
        /// Whether the report covers all descendants rather than only direct members.
        infinite: bool,
        /// The maximum number of results.
        limit: Option<u32>,
    },
    /// Returns the busy time in a range, which may be unbounded at one end.
    FreeBusy(Span),
    /// Returns properties, and the properties of the resources that they refer to.
    Expand(Vec<Expanded>),
    /// Searches for users, groups and resources by property value.
    Principals {
        wanted: Wanted,
        searches: Vec<Search>,
        /// Whether one matching search is sufficient.
        any: bool,
        /// Whether all principals are searched, regardless of the request path.
        everywhere: bool,
    },
    /// Lists the properties that [`Report::PrincipalPropertySearch`] can search.
    SearchProperties,
    /// Returns the resources that match the current user.
    Mine {
        wanted: Wanted,
        /// The property that must identify the user. `None` selects the principals that are the
        /// user or have the user as a member.
        property: Option<Name>,
    },
    /// Returns the principals that the resource's ACL names.
    AclPrincipals(Wanted),
}

/// The properties and data that a report returns for each resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The properties, including `calendar-data` and `address-data` if requested.
    pub properties: Propfind,
    /// The options of `calendar-data`.
    pub calendar: CalendarData,
    /// The options of `address-data`.
    pub card: CardData,
}

/// The time zone of a `calendar-query`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Zone {
    /// An iCalendar object with a VTIMEZONE.
    Definition(String),
    /// A zone name, such as `Europe/Berlin`.
    Id(String),
}

/// A property in an `expand-property` report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expanded {
    pub name: Name,
    /// The properties to return for the referenced resources. If the list is empty, the property is
    /// not expanded.
    pub inside: Vec<Self>,
}

/// A `property-search` condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The properties, all of which must match.
    pub properties: Vec<Name>,
    pub text: TextMatch,
}

impl Report {
    pub fn parse(body: &[u8]) -> Result<Self, Refused> {
        let root = &Element::read(body)?;
        let range = |root: &Element| match root.child((CALDAV, "time-range")) {
            Some(range) => filter::span(range),
            None => Err(Refused::Malformed("A time range is missing.")),
        };
        Ok(match root.name.parts() {
            cal::CALENDAR_QUERY => Self::CalendarQuery {
                wanted: Wanted::find(root)?,
                filter: match root.child((CALDAV, "filter")) {
                    Some(filter) => filter::calendar(filter)?,
                    None => return Err(cal::VALID_FILTER.into()),
                },
                zone: zone(root),
            },
            cal::CALENDAR_MULTIGET => {
                Self::CalendarMultiget { wanted: Wanted::find(root)?, hrefs: root.hrefs() }
            }
            card::ADDRESSBOOK_QUERY => Self::CardQuery {
                wanted: Wanted::find(root)?,
                filter: match root.child((CARDDAV, "filter")) {
                    Some(filter) => filter::cards(filter)?,
                    None => CardFilter::default(),
                },
                limit: limit(root, CARDDAV)?,
            },
            card::ADDRESSBOOK_MULTIGET => {
                Self::CardMultiget { wanted: Wanted::find(root)?, hrefs: root.hrefs() }
            }
            dav::SYNC_COLLECTION => {
                let word = |name| root.child((DAV, name)).map(|one| one.text().trim().to_owned());
                Self::Sync {
                    wanted: Wanted::find(root)?,
                    token: word("sync-token").filter(|token| !token.is_empty()),
                    infinite: match word("sync-level").as_deref() {
                        None | Some("1") => false,
                        Some("infinite" | "infinity") => true,
                        Some(_) => return Err(Refused::Malformed("The level is 1 or infinite.")),
                    },
                    limit: limit(root, DAV)?,
                }
            }
            cal::FREE_BUSY_QUERY => Self::FreeBusy(range(root)?),
            dav::EXPAND_PROPERTY => Self::Expand(expanded(root, &mut 0)?),
            dav::PRINCIPAL_PROPERTY_SEARCH => Self::Principals {
                wanted: Wanted::find(root)?.or_beside(root)?,
                searches: searches(root)?,
                any: root.attribute("test") == Some("anyof"),
                everywhere: root.child((DAV, "apply-to-principal-collection-set")).is_some(),
            },
            dav::PRINCIPAL_SEARCH_PROPERTY_SET => Self::SearchProperties,
            dav::PRINCIPAL_MATCH => {
                let property = root.child((DAV, "principal-property"));
                let property = property.map(|one| one.children().next());
                let missing = Refused::Malformed("The property of the principal is missing.");
                Self::Mine {
                    wanted: Wanted::find(root)?,
                    property: match property {
                        Some(one) => Some(one.ok_or(missing)?.name.clone()),
                        None => None,
                    },
                }
            }
            dav::ACL_PRINCIPAL_PROP_SET => Self::AclPrincipals(Wanted::find(root)?),
            _ => return Err(dav::SUPPORTED_REPORT.into()),
        })
    }
}

impl Wanted {
    /// Requests `properties`, with object data returned as stored.
    pub fn of(properties: Propfind) -> Self {
        Self { properties, calendar: CalendarData::default(), card: CardData::default() }
    }

    /// Falls back to the siblings of an empty `prop` element. The Python `caldav` library puts the
    /// property names of a principal search there.
    fn or_beside(self, root: &Element) -> Result<Self, Refused> {
        if self.properties != Propfind::Properties(Vec::new()) {
            return Ok(self);
        }
        let own = ["prop", "property-search", "apply-to-principal-collection-set"];
        let mut beside = names(root)?;
        beside.retain(|name| !own.iter().any(|own| *name == (DAV, *own)));
        Ok(Self { properties: Propfind::Properties(beside), ..self })
    }

    /// Parses the requested properties. Without a property list, a report returns only the hrefs.
    fn find(root: &Element) -> Result<Self, Refused> {
        let data = |name| root.child((DAV, "prop")).and_then(|list| list.child(name));
        Ok(Self {
            properties: Propfind::find(root)?.unwrap_or(Propfind::Properties(Vec::new())),
            calendar: data(cal::CALENDAR_DATA)
                .map_or_else(|| Ok(CalendarData::default()), CalendarData::parse)?,
            card: data(card::ADDRESS_DATA)
                .map_or_else(|| Ok(CardData::default()), CardData::parse)?,
        })
    }
}

fn zone(root: &Element) -> Option<Zone> {
    let text = |name| root.child((CALDAV, name)).map(|zone| zone.text().trim().to_owned());
    text("timezone-id").map(Zone::Id).or_else(|| text("timezone").map(Zone::Definition))
}

/// Parses `limit` and its `nresults`. Zero is rejected because the client would never make
/// progress.
fn limit(root: &Element, space: &str) -> Result<Option<u32>, Refused> {
    let Some(limit) = root.child((space, "limit")) else { return Ok(None) };
    let number = limit.child((space, "nresults")).and_then(|one| one.text().trim().parse().ok());
    match number {
        Some(number) if number > 0 => Ok(Some(number)),
        _ => Err(Refused::Malformed("The limit is not a number above zero.")),
    }
}

fn expanded(of: &Element, count: &mut usize) -> Result<Vec<Expanded>, Refused> {
    let mut found = Vec::new();
    for property in of.children().filter(|one| one.name == (DAV, "property")) {
        *count += 1;
        if *count > MAX_ENTRIES {
            return Err(Refused::TooLarge("Too many properties are asked for."));
        }
        let space = property.attribute("namespace").unwrap_or(DAV);
        let local = property.attribute("name").filter(|name| super::xml::is_name(name));
        let local = local.ok_or(Refused::Malformed("A property has no name."))?;
        found.push(Expanded { name: Name::new(space, local), inside: expanded(property, count)? });
    }
    Ok(found)
}

fn searches(root: &Element) -> Result<Vec<Search>, Refused> {
    let mut found = Vec::new();
    for search in root.children().filter(|one| one.name == (DAV, "property-search")) {
        let (Some(properties), Some(text)) =
            (search.child((DAV, "prop")), search.child((DAV, "match")))
        else {
            return Err(Refused::Malformed("A search needs properties and a text."));
        };
        if found.len() == MAX_ENTRIES {
            return Err(Refused::TooLarge("There are too many searches."));
        }
        let mut text = filter::text_match(text)?;
        text.text = text.text.trim().to_owned();
        found.push(Search { properties: names(properties)?, text });
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use posthouse_groupware::filter::{MatchType, PropertyFilter};

    use posthouse_groupware::Selection;

    use super::super::data::Dates;
    use super::super::name::{CS, Known, cs};
    use super::super::samples::*;
    use super::*;

    const JANUARY: Span = Span { from: 1_767_225_600, to: 1_769_904_000 };

    fn parse(body: &str) -> Report {
        Report::parse(body.as_bytes()).unwrap()
    }

    fn wanted(names: &[Known]) -> Wanted {
        let names = names.iter().map(|name| Name::from(*name)).collect();
        Wanted {
            properties: Propfind::Properties(names),
            calendar: CalendarData::default(),
            card: CardData::default(),
        }
    }

    fn events(inside: ComponentFilter) -> ComponentFilter {
        ComponentFilter {
            name: "VCALENDAR".into(),
            components: vec![inside],
            ..ComponentFilter::default()
        }
    }

    #[test]
    fn programs_synchronise() {
        let sync = |names: &[Known], token: Option<&str>| Report::Sync {
            wanted: wanted(names),
            token: token.map(Into::into),
            infinite: false,
            limit: None,
        };
        let apple = sync(&[dav::GET_ETAG, dav::GET_CONTENT_TYPE], Some("urn:posthouse:7-42"));
        assert_eq!(parse(APPLE_SYNC), apple);
        let thunderbird = sync(&[dav::GET_CONTENT_TYPE, dav::GET_ETAG], None);
        assert_eq!(parse(THUNDERBIRD_SYNC), thunderbird);
        let limited = APPLE_SYNC
            .replace("<A:prop>", "<A:limit><A:nresults> 100 </A:nresults></A:limit><A:prop>")
            .replace(">1<", ">infinite<");
        let Report::Sync { infinite, limit, .. } = parse(&limited) else { panic!("{limited}") };
        assert!(infinite && limit == Some(100));
        for bad in [limited.replace("100", "0"), limited.replace("infinite", "2")] {
            let refused = Report::parse(bad.as_bytes());
            assert!(matches!(refused, Err(Refused::Malformed(_))), "{bad}");
        }
    }

    #[test]
    fn programs_fetch_what_they_know() {
        let home = "/dav/cal/018f0000-0000-7000-8000-0000000000ab/work";
        let created = (CS, "created-by");
        assert_eq!(
            parse(APPLE_MULTIGET),
            Report::CalendarMultiget {
                wanted: wanted(&[dav::GET_ETAG, cal::CALENDAR_DATA, cal::SCHEDULE_TAG, created]),
                hrefs: vec![format!("{home}/5F2A%40home.ics"), format!("{home}/b%20c.ics")],
            }
        );
        assert_eq!(
            parse(VDIRSYNCER_MULTIGET),
            Report::CalendarMultiget {
                wanted: wanted(&[dav::GET_ETAG, cal::CALENDAR_DATA]),
                hrefs: vec![format!("{home}/1.ics")],
            }
        );
        let Report::CardMultiget { wanted, hrefs } = parse(DAVX5_CARDS) else { panic!() };
        assert_eq!((wanted.card.version, wanted.card.properties, hrefs.len()), (Some(4), None, 1));
        let other = DAVX5_CARDS.replace("4.0", "5.0");
        let refused = Report::parse(other.as_bytes());
        assert_eq!(refused, Err(card::SUPPORTED_ADDRESS_DATA.into()));
    }

    #[test]
    fn programs_look_for_events_and_tasks() {
        let span = Some(Span { from: 1_790_337_600, to: i64::MAX });
        let event = ComponentFilter { name: "VEVENT".into(), span, ..ComponentFilter::default() };
        assert_eq!(
            parse(DAVX5_QUERY),
            Report::CalendarQuery {
                wanted: wanted(&[dav::GET_ETAG]),
                filter: events(event.clone()),
                zone: None,
            }
        );
        let completed =
            PropertyFilter { name: "COMPLETED".into(), absent: true, ..PropertyFilter::default() };
        let open = ComponentFilter {
            name: "VTODO".into(),
            properties: vec![completed],
            ..ComponentFilter::default()
        };
        assert_eq!(
            parse(EVOLUTION_TASKS),
            Report::CalendarQuery {
                wanted: wanted(&[dav::GET_ETAG]),
                filter: events(open),
                zone: Some(Zone::Id("Europe/Berlin".into())),
            }
        );
        let mut expanded = wanted(&[dav::GET_ETAG, cal::CALENDAR_DATA]);
        expanded.calendar.dates = Dates::Expanded(JANUARY);
        assert_eq!(
            parse(TSDAV_EXPANDED),
            Report::CalendarQuery {
                wanted: expanded,
                filter: events(ComponentFilter { span: Some(JANUARY), ..event }),
                zone: None,
            }
        );
        let endless = TSDAV_EXPANDED.replacen(" end=\"20260201T000000Z\"", "", 1);
        assert!(matches!(Report::parse(endless.as_bytes()), Err(Refused::Malformed(_))));
        let day = Span { from: JANUARY.from, to: JANUARY.from + 86_400 };
        assert_eq!(parse(FREE_BUSY), Report::FreeBusy(day));
    }

    #[test]
    fn parts_of_objects_are_chosen() {
        let Report::CalendarQuery { wanted, zone, .. } = parse(PARTS) else { panic!() };
        let component = |name: &str, properties, components| Selection {
            name: name.into(),
            properties,
            components,
        };
        let event =
            component("VEVENT", Some(vec![("UID".into(), false), ("DTSTART".into(), true)]), None);
        let inside = vec![event, component("VTIMEZONE", None, None)];
        let version = Some(vec![("VERSION".into(), false)]);
        let expected = CalendarData {
            dates: Dates::Limited(JANUARY),
            busy: Some(JANUARY),
            selection: Some(component("VCALENDAR", version, Some(inside))),
        };
        assert_eq!(wanted.calendar, expected);
        assert_eq!(zone, Some(Zone::Definition("BEGIN:VCALENDAR\r\nEND:VCALENDAR".into())));
        let json = PARTS.replace("text/calendar", "application/calendar+json");
        let refused = Report::parse(json.as_bytes());
        assert_eq!(refused, Err(cal::SUPPORTED_CALENDAR_DATA.into()));
    }

    #[test]
    fn programs_look_for_people() {
        let Report::CardQuery { filter, limit, .. } = parse(THUNDERBIRD_CARDS) else { panic!() };
        assert_eq!((filter.properties.len(), filter.all, limit), (2, false, Some(50)));
        assert_eq!(filter.properties[1].texts[0].text, "müller");
        let Report::Principals { searches, any, everywhere, wanted } = parse(APPLE_PEOPLE) else {
            panic!()
        };
        assert!(any && everywhere && wanted.properties != Propfind::Properties(vec![]));
        assert_eq!(searches[0].properties, [Name::from(dav::DISPLAY_NAME)]);
        assert_eq!((&*searches[0].text.text, searches[0].text.how), ("ann", MatchType::StartsWith));
        assert_eq!(searches[1].properties, [Name::from(cs::EMAIL_ADDRESS_SET)]);
        let leaf = |name: Known| Expanded { name: name.into(), inside: vec![] };
        let inside = vec![leaf(dav::DISPLAY_NAME), leaf(cal::CALENDAR_USER_ADDRESS_SET)];
        let delegates = Expanded { name: cs::CALENDAR_PROXY_WRITE_FOR.into(), inside };
        let expected = Report::Expand(vec![delegates, leaf(dav::DISPLAY_NAME)]);
        assert_eq!(parse(APPLE_DELEGATES), expected);
    }

    #[test]
    fn the_rest_is_read_too() {
        let report = |inside: &str| Report::parse(format!("<{inside}").as_bytes());
        let owner = "<prop><owner/></prop>";
        assert_eq!(
            report("principal-search-property-set xmlns='DAV:'/>"),
            Ok(Report::SearchProperties)
        );
        let mine = |property: Option<Known>| Report::Mine {
            wanted: wanted(&[dav::OWNER]),
            property: property.map(Name::from),
        };
        assert_eq!(
            report(&format!("principal-match xmlns='DAV:'><self/>{owner}</principal-match>")),
            Ok(mine(None))
        );
        assert_eq!(
            report(&format!(
                "principal-match xmlns='DAV:'><principal-property><owner/></principal-property>{owner}</principal-match>"
            )),
            Ok(mine(Some(dav::OWNER)))
        );
        assert_eq!(
            report(&format!(
                "acl-principal-prop-set xmlns='DAV:'>{owner}</acl-principal-prop-set>"
            )),
            Ok(Report::AclPrincipals(wanted(&[dav::OWNER])))
        );
        assert_eq!(report("version-tree xmlns='DAV:'/>"), Err(dav::SUPPORTED_REPORT.into()));
        let query = report(&format!("calendar-query xmlns='{CALDAV}'/>"));
        assert_eq!(query, Err(cal::VALID_FILTER.into()));
    }
}
