//! Parses REPORT requests (RFC 3253 §3.6, RFC 3744 §9, RFC 4791 §7, RFC 6352 §8, RFC 6578).

use posthouse_groupware::filter::{CardFilter, ComponentFilter, TextMatch, TimeRange};

use super::Element;
use super::data::{AddressData, CalendarData};
use super::error::RequestError;
use super::filter;
use super::name::{CALDAV, CARDDAV, DAV, XmlName, cal, card, dav};
use super::propfind::{Propfind, child_names};

/// The maximum number of entries in `expand-property` and in a principal search.
const MAX_ENTRIES: usize = 100;

/// A parsed REPORT request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Report {
    /// Returns the events and tasks that match a filter.
    CalendarQuery {
        requested: RequestedProperties,
        /// The filter, whose root is VCALENDAR.
        filter: ComponentFilter,
        /// The time zone for dates and floating times.
        zone: Option<QueryTimeZone>,
    },
    /// Returns the listed events and tasks.
    CalendarMultiget {
        requested: RequestedProperties,
        /// The hrefs as the client wrote them.
        hrefs: Vec<String>,
    },
    /// Returns the cards that match a filter.
    AddressbookQuery {
        requested: RequestedProperties,
        filter: CardFilter,
        /// The maximum number of results.
        limit: Option<u32>,
    },
    /// Returns the listed cards.
    AddressbookMultiget {
        requested: RequestedProperties,
        /// The hrefs as the client wrote them.
        hrefs: Vec<String>,
    },
    /// Returns the changes since a sync token.
    SyncCollection {
        requested: RequestedProperties,
        /// The client's sync token, or `None` for an initial sync.
        token: Option<String>,
        /// Whether the report covers all descendants rather than only direct members.
        infinite: bool,
        /// The maximum number of results.
        limit: Option<u32>,
    },
    /// Returns the busy time in a range, which may be unbounded at one end.
    FreeBusyQuery(TimeRange),
    /// Returns properties, and the properties of the resources that they refer to.
    ExpandProperty(Vec<ExpandedProperty>),
    /// Searches for users, groups and resources by property value.
    PrincipalPropertySearch {
        requested: RequestedProperties,
        searches: Vec<PropertySearch>,
        /// Whether one matching search is sufficient.
        any_of: bool,
        /// Whether all principals are searched, regardless of the request path.
        all_principals: bool,
    },
    /// Lists the properties that [`Report::PrincipalPropertySearch`] can search.
    PrincipalSearchPropertySet,
    /// Returns the resources that match the current user.
    PrincipalMatch {
        requested: RequestedProperties,
        /// The property that must identify the user. `None` selects the principals that are the
        /// user or have the user as a member.
        property: Option<XmlName>,
    },
    /// Returns the principals that the resource's ACL names.
    AclPrincipalPropSet(RequestedProperties),
}

/// The properties and data that a report returns for each resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestedProperties {
    /// The properties, including `calendar-data` and `address-data` if requested.
    pub properties: Propfind,
    /// The options of `calendar-data`.
    pub calendar_data: CalendarData,
    /// The options of `address-data`.
    pub address_data: AddressData,
}

/// The time zone of a `calendar-query`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryTimeZone {
    /// An iCalendar object with a VTIMEZONE.
    Definition(String),
    /// A zone name, such as `Europe/Berlin`.
    Id(String),
}

/// A property in an `expand-property` report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpandedProperty {
    pub name: XmlName,
    /// The properties to return for the referenced resources. If the list is empty, the property is
    /// not expanded.
    pub nested: Vec<Self>,
}

/// A `property-search` condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertySearch {
    /// The properties, all of which must match.
    pub properties: Vec<XmlName>,
    pub text: TextMatch,
}

impl Report {
    pub fn parse(body: &[u8]) -> Result<Self, RequestError> {
        let root = &Element::parse(body)?;
        let range = |root: &Element| match root.child((CALDAV, "time-range")) {
            Some(range) => filter::parse_time_range(range),
            None => Err(RequestError::Malformed("A time range is missing.")),
        };
        Ok(match root.name.parts() {
            cal::CALENDAR_QUERY => Self::CalendarQuery {
                requested: RequestedProperties::from_element(root)?,
                filter: match root.child((CALDAV, "filter")) {
                    Some(filter) => filter::parse_calendar_filter(filter)?,
                    None => return Err(cal::VALID_FILTER.into()),
                },
                zone: parse_time_zone(root),
            },
            cal::CALENDAR_MULTIGET => Self::CalendarMultiget {
                requested: RequestedProperties::from_element(root)?,
                hrefs: root.child_texts(dav::HREF),
            },
            card::ADDRESSBOOK_QUERY => Self::AddressbookQuery {
                requested: RequestedProperties::from_element(root)?,
                filter: match root.child((CARDDAV, "filter")) {
                    Some(filter) => filter::parse_card_filter(filter)?,
                    None => CardFilter::default(),
                },
                limit: limit(root, CARDDAV)?,
            },
            card::ADDRESSBOOK_MULTIGET => Self::AddressbookMultiget {
                requested: RequestedProperties::from_element(root)?,
                hrefs: root.child_texts(dav::HREF),
            },
            dav::SYNC_COLLECTION => Self::parse_sync_collection(root)?,
            cal::FREE_BUSY_QUERY => Self::FreeBusyQuery(range(root)?),
            dav::EXPAND_PROPERTY => Self::ExpandProperty(parse_expanded(root, &mut 0)?),
            dav::PRINCIPAL_PROPERTY_SEARCH => Self::PrincipalPropertySearch {
                requested: RequestedProperties::from_element(root)?.or_sibling_names(root)?,
                searches: searches(root)?,
                any_of: root.attribute("test") == Some("anyof"),
                all_principals: root.child((DAV, "apply-to-principal-collection-set")).is_some(),
            },
            dav::PRINCIPAL_SEARCH_PROPERTY_SET => Self::PrincipalSearchPropertySet,
            dav::PRINCIPAL_MATCH => Self::parse_principal_match(root)?,
            dav::ACL_PRINCIPAL_PROP_SET => {
                Self::AclPrincipalPropSet(RequestedProperties::from_element(root)?)
            }
            _ => return Err(dav::SUPPORTED_REPORT.into()),
        })
    }

    fn parse_sync_collection(root: &Element) -> Result<Self, RequestError> {
        let word = |name| root.child((DAV, name)).map(|one| one.text().trim().to_owned());
        Ok(Self::SyncCollection {
            requested: RequestedProperties::from_element(root)?,
            token: word("sync-token").filter(|token| !token.is_empty()),
            infinite: match word("sync-level").as_deref() {
                None | Some("1") => false,
                Some("infinite" | "infinity") => true,
                Some(_) => {
                    return Err(RequestError::Malformed("The sync level must be 1 or infinite."));
                }
            },
            limit: limit(root, DAV)?,
        })
    }

    fn parse_principal_match(root: &Element) -> Result<Self, RequestError> {
        let property = root.child((DAV, "principal-property"));
        let property = property.map(|one| one.children().next());
        let missing = RequestError::Malformed("The principal property is missing.");
        Ok(Self::PrincipalMatch {
            requested: RequestedProperties::from_element(root)?,
            property: match property {
                Some(one) => Some(one.ok_or(missing)?.name.clone()),
                None => None,
            },
        })
    }
}

impl RequestedProperties {
    /// Requests `properties`, with object data returned as stored.
    pub fn new(properties: Propfind) -> Self {
        Self {
            properties,
            calendar_data: CalendarData::default(),
            address_data: AddressData::default(),
        }
    }

    /// Falls back to the siblings of an empty `prop` element. The Python `caldav` library puts the
    /// property names of a principal search there.
    fn or_sibling_names(self, root: &Element) -> Result<Self, RequestError> {
        if self.properties != Propfind::Properties(Vec::new()) {
            return Ok(self);
        }
        let own = ["prop", "property-search", "apply-to-principal-collection-set"];
        let mut siblings = child_names(root)?;
        siblings.retain(|name| !own.iter().any(|own| *name == (DAV, *own)));
        Ok(Self { properties: Propfind::Properties(siblings), ..self })
    }

    /// Parses the requested properties. Without a property list, a report returns only the hrefs.
    fn from_element(root: &Element) -> Result<Self, RequestError> {
        let data = |name| root.child((DAV, "prop")).and_then(|list| list.child(name));
        Ok(Self {
            properties: Propfind::from_element(root)?.unwrap_or(Propfind::Properties(Vec::new())),
            calendar_data: data(cal::CALENDAR_DATA)
                .map_or_else(|| Ok(CalendarData::default()), CalendarData::parse)?,
            address_data: data(card::ADDRESS_DATA)
                .map_or_else(|| Ok(AddressData::default()), AddressData::parse)?,
        })
    }
}

fn parse_time_zone(root: &Element) -> Option<QueryTimeZone> {
    let text = |name| root.child((CALDAV, name)).map(|element| element.text().trim().to_owned());
    text("timezone-id")
        .map(QueryTimeZone::Id)
        .or_else(|| text("timezone").map(QueryTimeZone::Definition))
}

/// Parses `limit` and its `nresults`. Zero is rejected because the client would never make
/// progress.
fn limit(root: &Element, namespace: &str) -> Result<Option<u32>, RequestError> {
    let Some(limit) = root.child((namespace, "limit")) else { return Ok(None) };
    let number =
        limit.child((namespace, "nresults")).and_then(|one| one.text().trim().parse().ok());
    match number {
        Some(number) if number > 0 => Ok(Some(number)),
        _ => Err(RequestError::Malformed("The limit must be a positive number.")),
    }
}

fn parse_expanded(
    parent: &Element,
    count: &mut usize,
) -> Result<Vec<ExpandedProperty>, RequestError> {
    let mut found = Vec::new();
    for property in parent.children().filter(|one| one.name == (DAV, "property")) {
        *count += 1;
        if *count > MAX_ENTRIES {
            return Err(RequestError::TooLarge("The request names too many properties."));
        }
        let namespace = property.attribute("namespace").unwrap_or(DAV);
        let local =
            property.attribute("name").filter(|name| posthouse_net::xml::is_valid_name(name));
        let local = local.ok_or(RequestError::Malformed("A property has no name."))?;
        found.push(ExpandedProperty {
            name: XmlName::new(namespace, local),
            nested: parse_expanded(property, count)?,
        });
    }
    Ok(found)
}

fn searches(root: &Element) -> Result<Vec<PropertySearch>, RequestError> {
    let mut found = Vec::new();
    for search in root.children().filter(|one| one.name == (DAV, "property-search")) {
        let (Some(properties), Some(text)) =
            (search.child((DAV, "prop")), search.child((DAV, "match")))
        else {
            return Err(RequestError::Malformed(
                "A property search requires properties and a match text.",
            ));
        };
        if found.len() == MAX_ENTRIES {
            return Err(RequestError::TooLarge("The request has too many property searches."));
        }
        let mut text = filter::parse_text_match(text)?;
        text.text = text.text.trim().to_owned();
        found.push(PropertySearch { properties: child_names(properties)?, text });
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use posthouse_groupware::filter::{MatchType, PropertyFilter};

    use posthouse_groupware::ComponentSelection;

    use super::super::data::RecurrenceMode;
    use super::super::name::{CS, StaticName, cs};
    use super::super::samples::*;
    use super::*;

    const JANUARY: TimeRange = TimeRange { from: 1_767_225_600, to: 1_769_904_000 };

    fn parse(body: &str) -> Report {
        Report::parse(body.as_bytes()).unwrap()
    }

    fn requested(names: &[StaticName]) -> RequestedProperties {
        let names = names.iter().map(|name| XmlName::from(*name)).collect();
        RequestedProperties {
            properties: Propfind::Properties(names),
            calendar_data: CalendarData::default(),
            address_data: AddressData::default(),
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
    fn sync_collection_is_parsed() {
        let sync = |names: &[StaticName], token: Option<&str>| Report::SyncCollection {
            requested: requested(names),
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
        let Report::SyncCollection { infinite, limit, .. } = parse(&limited) else {
            panic!("{limited}")
        };
        assert!(infinite && limit == Some(100));
        for bad in [limited.replace("100", "0"), limited.replace("infinite", "2")] {
            let refused = Report::parse(bad.as_bytes());
            assert!(matches!(refused, Err(RequestError::Malformed(_))), "{bad}");
        }
    }

    #[test]
    fn multiget_is_parsed() {
        let home = "/dav/cal/018f0000-0000-7000-8000-0000000000ab/work";
        let created = (CS, "created-by");
        assert_eq!(
            parse(APPLE_MULTIGET),
            Report::CalendarMultiget {
                requested: requested(&[
                    dav::GET_ETAG,
                    cal::CALENDAR_DATA,
                    cal::SCHEDULE_TAG,
                    created
                ]),
                hrefs: vec![format!("{home}/5F2A%40home.ics"), format!("{home}/b%20c.ics")],
            }
        );
        assert_eq!(
            parse(VDIRSYNCER_MULTIGET),
            Report::CalendarMultiget {
                requested: requested(&[dav::GET_ETAG, cal::CALENDAR_DATA]),
                hrefs: vec![format!("{home}/1.ics")],
            }
        );
        let Report::AddressbookMultiget { requested, hrefs } = parse(DAVX5_CARDS) else { panic!() };
        assert_eq!(
            (requested.address_data.version, requested.address_data.properties, hrefs.len()),
            (Some(4), None, 1)
        );
        let other = DAVX5_CARDS.replace("4.0", "5.0");
        let refused = Report::parse(other.as_bytes());
        assert_eq!(refused, Err(card::SUPPORTED_ADDRESS_DATA.into()));
    }

    #[test]
    fn calendar_query_is_parsed() {
        let time_range = Some(TimeRange { from: 1_790_337_600, to: i64::MAX });
        let event =
            ComponentFilter { name: "VEVENT".into(), time_range, ..ComponentFilter::default() };
        assert_eq!(
            parse(DAVX5_QUERY),
            Report::CalendarQuery {
                requested: requested(&[dav::GET_ETAG]),
                filter: events(event.clone()),
                zone: None,
            }
        );
        let completed = PropertyFilter {
            name: "COMPLETED".into(),
            is_not_defined: true,
            ..PropertyFilter::default()
        };
        let open = ComponentFilter {
            name: "VTODO".into(),
            properties: vec![completed],
            ..ComponentFilter::default()
        };
        assert_eq!(
            parse(EVOLUTION_TASKS),
            Report::CalendarQuery {
                requested: requested(&[dav::GET_ETAG]),
                filter: events(open),
                zone: Some(QueryTimeZone::Id("Europe/Berlin".into())),
            }
        );
        let mut expanded = requested(&[dav::GET_ETAG, cal::CALENDAR_DATA]);
        expanded.calendar_data.recurrence = RecurrenceMode::Expanded(JANUARY);
        assert_eq!(
            parse(TSDAV_EXPANDED),
            Report::CalendarQuery {
                requested: expanded,
                filter: events(ComponentFilter { time_range: Some(JANUARY), ..event }),
                zone: None,
            }
        );
        let endless = TSDAV_EXPANDED.replacen(" end=\"20260201T000000Z\"", "", 1);
        assert!(matches!(Report::parse(endless.as_bytes()), Err(RequestError::Malformed(_))));
        let day = TimeRange { from: JANUARY.from, to: JANUARY.from + 86_400 };
        assert_eq!(parse(FREE_BUSY), Report::FreeBusyQuery(day));
    }

    #[test]
    fn partial_retrieval_is_parsed() {
        let Report::CalendarQuery { requested, zone, .. } = parse(PARTIAL_RETRIEVAL) else {
            panic!()
        };
        let component = |name: &str, properties, components| ComponentSelection {
            name: name.into(),
            properties,
            components,
        };
        let event =
            component("VEVENT", Some(vec![("UID".into(), false), ("DTSTART".into(), true)]), None);
        let inside = vec![event, component("VTIMEZONE", None, None)];
        let version = Some(vec![("VERSION".into(), false)]);
        let expected = CalendarData {
            recurrence: RecurrenceMode::Limited(JANUARY),
            free_busy_range: Some(JANUARY),
            selection: Some(component("VCALENDAR", version, Some(inside))),
        };
        assert_eq!(requested.calendar_data, expected);
        assert_eq!(
            zone,
            Some(QueryTimeZone::Definition("BEGIN:VCALENDAR\r\nEND:VCALENDAR".into()))
        );
        let json = PARTIAL_RETRIEVAL.replace("text/calendar", "application/calendar+json");
        let refused = Report::parse(json.as_bytes());
        assert_eq!(refused, Err(cal::SUPPORTED_CALENDAR_DATA.into()));
    }

    #[test]
    fn card_and_principal_searches_are_parsed() {
        let Report::AddressbookQuery { filter, limit, .. } = parse(THUNDERBIRD_CARDS) else {
            panic!()
        };
        assert_eq!((filter.properties.len(), filter.all_of, limit), (2, false, Some(50)));
        assert_eq!(filter.properties[1].texts[0].text, "müller");
        let Report::PrincipalPropertySearch { searches, any_of, all_principals, requested } =
            parse(APPLE_PRINCIPAL_SEARCH)
        else {
            panic!()
        };
        assert!(any_of && all_principals && requested.properties != Propfind::Properties(vec![]));
        assert_eq!(searches[0].properties, [XmlName::from(dav::DISPLAY_NAME)]);
        assert_eq!(
            (&*searches[0].text.text, searches[0].text.match_type),
            ("ann", MatchType::StartsWith)
        );
        assert_eq!(searches[1].properties, [XmlName::from(cs::EMAIL_ADDRESS_SET)]);
        let leaf = |name: StaticName| ExpandedProperty { name: name.into(), nested: vec![] };
        let nested = vec![leaf(dav::DISPLAY_NAME), leaf(cal::CALENDAR_USER_ADDRESS_SET)];
        let delegates = ExpandedProperty { name: cs::CALENDAR_PROXY_WRITE_FOR.into(), nested };
        let expected = Report::ExpandProperty(vec![delegates, leaf(dav::DISPLAY_NAME)]);
        assert_eq!(parse(APPLE_DELEGATES), expected);
    }

    #[test]
    fn remaining_reports_are_parsed() {
        let report = |inside: &str| Report::parse(format!("<{inside}").as_bytes());
        let owner = "<prop><owner/></prop>";
        assert_eq!(
            report("principal-search-property-set xmlns='DAV:'/>"),
            Ok(Report::PrincipalSearchPropertySet)
        );
        let mine = |property: Option<StaticName>| Report::PrincipalMatch {
            requested: requested(&[dav::OWNER]),
            property: property.map(XmlName::from),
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
            Ok(Report::AclPrincipalPropSet(requested(&[dav::OWNER])))
        );
        assert_eq!(report("version-tree xmlns='DAV:'/>"), Err(dav::SUPPORTED_REPORT.into()));
        let query = report(&format!("calendar-query xmlns='{CALDAV}'/>"));
        assert_eq!(query, Err(cal::VALID_FILTER.into()));
    }
}
