//! REPORT: what clients look for (RFC 3253 §3.6, 3744 §9, 4791 §7, 6352 §8, 6578).

use posthouse_groupware::filter::{CardFilter, ComponentFilter, Span, TextMatch};

use super::data::{CalendarData, CardData};
use super::error::Refused;
use super::filter;
use super::name::{CALDAV, CARDDAV, DAV, Name, cal, card, dav};
use super::propfind::{Propfind, names};
use super::xml::Element;

/// Most entries of `expand-property` and of searches for principals.
const MAX_ENTRIES: usize = 100;

/// A report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// Events and tasks that a filter lets through.
    CalendarQuery {
        /// What to tell of each.
        wanted: Wanted,
        /// The filter, beginning with VCALENDAR.
        filter: ComponentFilter,
        /// Where dates without a zone take place.
        zone: Option<Zone>,
    },
    /// These events and tasks.
    CalendarMultiget {
        /// What to tell of each.
        wanted: Wanted,
        /// Their addresses, as the client wrote them.
        hrefs: Vec<String>,
    },
    /// Cards that a filter lets through.
    CardQuery {
        /// What to tell of each.
        wanted: Wanted,
        /// The filter.
        filter: CardFilter,
        /// Most answers.
        limit: Option<u32>,
    },
    /// These cards.
    CardMultiget {
        /// What to tell of each.
        wanted: Wanted,
        /// Their addresses, as the client wrote them.
        hrefs: Vec<String>,
    },
    /// What has changed.
    Sync {
        /// What to tell of each.
        wanted: Wanted,
        /// State that the client has; `None`: nothing yet.
        token: Option<String>,
        /// With everything in collections below, not only what is directly in this one.
        infinite: bool,
        /// Most answers.
        limit: Option<u32>,
    },
    /// Busy times. One end may be open.
    FreeBusy(Span),
    /// Properties, and those of what they point to.
    Expand(Vec<Expanded>),
    /// People, groups and rooms by what their properties say.
    Principals {
        /// What to tell of each.
        wanted: Wanted,
        /// What their properties say.
        searches: Vec<Search>,
        /// One of the searches is enough.
        any: bool,
        /// All principals are meant, wherever the request went.
        everywhere: bool,
    },
    /// Which properties [`Report::Principals`] can look into.
    SearchProperties,
    /// What belongs to the one who asks.
    Mine {
        /// What to tell of each.
        wanted: Wanted,
        /// Property that names them; `None`: principals that are this user, or have them as a member.
        property: Option<Name>,
    },
    /// Principals that the rights of this resource name.
    AclPrincipals(Wanted),
}

/// What to tell of each resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// Its properties. `calendar-data` and `address-data` are among them if they are asked for.
    pub properties: Propfind,
    /// How `calendar-data` is handed out.
    pub calendar: CalendarData,
    /// How `address-data` is handed out.
    pub card: CardData,
}

/// A time zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Zone {
    /// A calendar with a VTIMEZONE.
    Definition(String),
    /// `Europe/Berlin`.
    Id(String),
}

/// A property whose addresses are followed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expanded {
    /// The property.
    pub name: Name,
    /// What to tell of the resources that it names; empty: it is told as it is.
    pub inside: Vec<Self>,
}

/// Properties that must say something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// Each of them has to.
    pub properties: Vec<Name>,
    /// What they have to say.
    pub text: TextMatch,
}

impl Report {
    /// Reads a body.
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
    /// These properties, and objects as they are.
    pub fn of(properties: Propfind) -> Self {
        Self { properties, calendar: CalendarData::default(), card: CardData::default() }
    }

    /// Python's caldav leaves the list of a search for people empty, and writes the names behind it.
    fn or_beside(self, root: &Element) -> Result<Self, Refused> {
        if self.properties != Propfind::Properties(Vec::new()) {
            return Ok(self);
        }
        let own = ["prop", "property-search", "apply-to-principal-collection-set"];
        let mut beside = names(root)?;
        beside.retain(|name| !own.iter().any(|own| *name == (DAV, *own)));
        Ok(Self { properties: Propfind::Properties(beside), ..self })
    }

    /// Without a list, a report tells that something is there.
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

/// `limit` with `nresults`. None at all would never end.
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
