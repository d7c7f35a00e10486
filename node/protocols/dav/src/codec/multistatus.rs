//! Writes multi-status responses (RFC 4918 §13) incrementally.

use super::error::FailedCondition;
use super::name::{CALDAV, DAV, NameRef, StaticName};
use super::value::PropertyValue;
use super::writer::XmlWriter;

/// A property name with its value, or with the status code that explains why it has none.
pub type PropertyResult<'a> = (NameRef<'a>, Result<PropertyValue<'a>, u16>);

/// A property that a request sets or removes, with the condition that this violates, if any.
pub type CheckedProperty<'a> = (NameRef<'a>, Option<StaticName>);

/// The body of a 207 Multi-Status response.
#[derive(Debug)]
pub struct Multistatus {
    writer: XmlWriter,
    minimal: bool,
}

impl Multistatus {
    /// Starts a response. If `minimal` is set, missing properties are omitted
    /// ([`super::DavHeaders::minimal`]).
    pub fn new(minimal: bool) -> Self {
        Self { writer: XmlWriter::new((DAV, "multistatus")), minimal }
    }

    /// Adds a resource with its properties.
    pub fn add_properties(&mut self, href: &str, results: &[PropertyResult<'_>]) {
        let minimal = self.minimal;
        self.writer.element((DAV, "response"), &[], |writer| {
            writer.text((DAV, "href"), href);
            write_propstats(writer, results, minimal);
        });
    }

    /// Adds a resource with only a status: 404 for a removed resource, or 507 for the collection if
    /// the result is truncated.
    pub fn add_status(&mut self, href: &str, status: u16, condition: Option<&FailedCondition>) {
        self.writer.element((DAV, "response"), &[], |writer| {
            writer.text((DAV, "href"), href);
            writer.text((DAV, "status"), &status_line(status));
            if let Some(condition) = condition {
                writer.element((DAV, "error"), &[], |writer| condition.write(writer));
            }
        });
    }

    /// Adds a resource whose PROPPATCH has failed; see [`refused_properties`].
    pub fn add_refused(&mut self, href: &str, properties: &[CheckedProperty<'_>]) {
        self.writer.element((DAV, "response"), &[], |writer| {
            writer.text((DAV, "href"), href);
            write_refused(writer, properties);
        });
    }

    /// Adds the new sync token, which must follow all resources.
    pub fn add_sync_token(&mut self, token: &str) {
        self.writer.text((DAV, "sync-token"), token);
    }

    /// Takes the output so far, so that it can be sent before the response is complete.
    pub fn take(&mut self) -> Vec<u8> {
        self.writer.take()
    }

    /// Returns the number of buffered bytes.
    pub fn len(&self) -> usize {
        self.writer.len()
    }

    pub fn is_empty(&self) -> bool {
        self.writer.is_empty()
    }

    /// Returns the body, or the part of it that [`Multistatus::take`] has not returned.
    pub fn finish(self) -> Vec<u8> {
        self.writer.finish()
    }
}

/// Builds the response to a free/busy request (RFC 6638 §5). Each recipient has a status, such as
/// `2.0;Success`, and may have a VFREEBUSY.
pub fn schedule_response<'a>(
    recipients: impl IntoIterator<Item = (&'a str, &'a str, Option<&'a str>)>,
) -> Vec<u8> {
    let mut writer = XmlWriter::new((CALDAV, "schedule-response"));
    for (recipient, status, busy) in recipients {
        writer.element((CALDAV, "response"), &[], |writer| {
            writer.element((CALDAV, "recipient"), &[], |writer| {
                writer.text((DAV, "href"), recipient);
            });
            writer.text((CALDAV, "request-status"), status);
            if let Some(busy) = busy {
                writer.text((CALDAV, "calendar-data"), busy);
            }
        });
    }
    writer.finish()
}

/// Builds the response to `principal-search-property-set`: the searchable properties, each with a
/// description.
pub fn principal_search_property_set(properties: &[(StaticName, &str)]) -> Vec<u8> {
    let mut writer = XmlWriter::new((DAV, "principal-search-property-set"));
    for (name, description) in properties {
        writer.element((DAV, "principal-search-property"), &[], |writer| {
            writer.element((DAV, "prop"), &[], |writer| writer.empty(*name));
            writer.text((DAV, "description"), description);
        });
    }
    writer.finish()
}

/// Builds the response to a MKCALENDAR or MKCOL whose properties cannot all be set (RFC 5689 §3).
/// Requests that set properties are atomic, so the valid ones get 424 Failed Dependency.
pub fn refused_properties(root: StaticName, properties: &[CheckedProperty<'_>]) -> Vec<u8> {
    let mut writer = XmlWriter::new(root);
    write_refused(&mut writer, properties);
    writer.finish()
}

fn write_refused(writer: &mut XmlWriter, properties: &[CheckedProperty<'_>]) {
    for (name, condition) in properties {
        writer.element((DAV, "propstat"), &[], |writer| {
            writer.element((DAV, "prop"), &[], |writer| writer.empty(*name));
            writer.text((DAV, "status"), &status_line(condition.map_or(424, |_| 403)));
            if let Some(condition) = condition {
                writer.element((DAV, "error"), &[], |writer| writer.empty(*condition));
            }
        });
    }
}

/// Writes the properties grouped by status, those with values first. At least one `propstat` is
/// written, because a response without one is invalid.
pub(super) fn write_propstats(
    writer: &mut XmlWriter,
    results: &[PropertyResult<'_>],
    minimal: bool,
) {
    let status =
        |result: &PropertyResult<'_>| result.1.as_ref().map_or_else(|status| *status, |_| 200);
    let mut all: Vec<u16> = results.iter().map(status).collect();
    all.sort_unstable();
    all.dedup();
    all.retain(|status| !minimal || *status != 404);
    if all.is_empty() {
        all.push(200);
    }
    for one in all {
        writer.element((DAV, "propstat"), &[], |writer| {
            writer.element((DAV, "prop"), &[], |writer| {
                for result in results.iter().filter(|result| status(result) == one) {
                    result.1.as_ref().unwrap_or(&PropertyValue::Empty).write(writer, result.0);
                }
            });
            writer.text((DAV, "status"), &status_line(one));
        });
    }
}

pub(super) fn status_line(status: u16) -> String {
    let reason = match status {
        200 => "OK",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        409 => "Conflict",
        412 => "Precondition Failed",
        424 => "Failed Dependency",
        500 => "Internal Server Error",
        507 => "Insufficient Storage",
        _ => "Other",
    };
    format!("HTTP/1.1 {status} {reason}")
}

#[cfg(test)]
mod tests {
    use super::super::Element;
    use super::super::name::{APPLE, CS, apple, cal, cs, dav};
    use super::super::{Ace, ShareAccess, Sharee, http_date};
    use super::*;

    /// Returns the status and the properties of each `propstat`.
    fn propstats_of(response: &Element) -> Vec<(String, Vec<Element>)> {
        let lists = response.children().filter(|one| one.name == (DAV, "propstat"));
        lists
            .map(|list| {
                let properties = list.child((DAV, "prop")).unwrap().children().cloned().collect();
                (list.child((DAV, "status")).unwrap().text().into_owned(), properties)
            })
            .collect()
    }

    #[test]
    fn properties_are_grouped_by_status() {
        let results: Vec<PropertyResult<'_>> = vec![
            (cs::PUSH_KEY, Err(404)),
            (dav::GET_ETAG, Ok("\"a&b\"".into())),
            (("urn:x", "odd"), Err(404)),
            (dav::ACL, Err(403)),
            (dav::OWNER, Ok(PropertyValue::Hrefs(vec!["/dav/principals/x/".into()]))),
        ];
        for minimal in [false, true] {
            let mut response = Multistatus::new(minimal);
            response.add_properties("/dav/a%20b", &results);
            response.add_properties("/dav/c", &results[..1]);
            let root = Element::parse(&response.finish()).unwrap();
            let responses: Vec<_> = root.children().collect();
            assert_eq!(responses[0].child_texts(dav::HREF), ["/dav/a%20b"]);
            let found = propstats_of(responses[0]);
            let shape: Vec<_> =
                found.iter().map(|(status, inside)| (&status[9..12], inside.len())).collect();
            let expected = [("200", 2), ("403", 1), ("404", 2)];
            assert_eq!(shape, &expected[..if minimal { 2 } else { 3 }]);
            assert_eq!(found[0].1[0].text(), "\"a&b\"");
            assert_eq!(found[0].1[1].child_texts(dav::HREF), ["/dav/principals/x/"]);
            let only = propstats_of(responses[1]);
            assert_eq!(only.len(), 1);
            let expected =
                if minimal { ("HTTP/1.1 200 OK", 0) } else { ("HTTP/1.1 404 Not Found", 1) };
            assert_eq!((&*only[0].0, only[0].1.len()), expected);
        }
    }

    #[test]
    fn truncated_response_reports_507() {
        let mut response = Multistatus::new(false);
        let mut pieces = Vec::new();
        for number in 0..100 {
            response
                .add_properties(&format!("/dav/{number}"), &[(dav::GET_ETAG, Ok("\"1\"".into()))]);
            pieces.extend(response.take());
            assert!(response.is_empty());
        }
        response.add_status("/dav/gone", 404, None);
        let truncated = FailedCondition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
        response.add_status("/dav/", 507, Some(&truncated));
        response.add_sync_token("urn:x:7");
        pieces.extend(response.finish());
        let root = Element::parse(&pieces).unwrap();
        let children: Vec<_> = root.children().collect();
        assert_eq!(children.len(), 103);
        assert_eq!(children[100].child((DAV, "status")).unwrap().text(), "HTTP/1.1 404 Not Found");
        let error = children[101].child((DAV, "error")).unwrap();
        assert!(error.child(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS).is_some());
        assert_eq!(children[102].name, dav::SYNC_TOKEN);
        assert_eq!(children[102].text(), "urn:x:7");
    }

    #[test]
    fn property_values_are_serialised_as_clients_expect() {
        let sharee = |access, accepted| Sharee {
            href: "mailto:a@example.com".into(),
            name: "A".into(),
            access,
            accepted,
        };
        let color = "<calendar-color xmlns=\"http://apple.com/ns/ical/\">#fff</calendar-color>";
        let nested = vec![("/p/".into(), Some(vec![(dav::DISPLAY_NAME, Ok("P".into()))]))];
        let privileges = vec![dav::READ, cal::READ_FREE_BUSY];
        let values: Vec<(PropertyResult<'_>, &str)> = vec![
            (
                (
                    dav::RESOURCE_TYPE,
                    Ok(PropertyValue::Names(vec![dav::COLLECTION, cal::CALENDAR])),
                ),
                "<D:collection/><C:calendar/>",
            ),
            (
                (
                    dav::CURRENT_USER_PRIVILEGE_SET,
                    Ok(PropertyValue::Privileges(privileges.clone())),
                ),
                "<D:privilege><D:read/></D:privilege><D:privilege><C:read-free-busy/></D:privilege>",
            ),
            (
                (dav::SUPPORTED_REPORT_SET, Ok(PropertyValue::Reports(vec![dav::SYNC_COLLECTION]))),
                "<D:supported-report><D:report><D:sync-collection/></D:report></D:supported-report>",
            ),
            (
                (
                    cal::SUPPORTED_CALENDAR_COMPONENT_SET,
                    Ok(PropertyValue::Components(vec!["VEVENT".into(), "VTODO".into()])),
                ),
                "<C:comp name=\"VEVENT\"/><C:comp name=\"VTODO\"/>",
            ),
            (
                (
                    cal::SUPPORTED_CALENDAR_DATA,
                    Ok(PropertyValue::Formats(cal::CALENDAR_DATA, &[("text/calendar", "2.0")])),
                ),
                "<C:calendar-data content-type=\"text/calendar\" version=\"2.0\"/>",
            ),
            (
                (
                    cs::EMAIL_ADDRESS_SET,
                    Ok(PropertyValue::Texts(cs::EMAIL_ADDRESS, vec!["a@example.com".into()])),
                ),
                "<CS:email-address>a@example.com</CS:email-address>",
            ),
            (
                (
                    dav::ACL,
                    Ok(PropertyValue::Acl(vec![Ace {
                        principal: "/p/".into(),
                        privileges: vec![dav::ALL],
                        protected: true,
                    }])),
                ),
                "<D:ace><D:principal><D:href>/p/</D:href></D:principal><D:grant><D:privilege><D:all/></D:privilege></D:grant><D:protected/></D:ace>",
            ),
            (
                (
                    cs::INVITE,
                    Ok(PropertyValue::Sharees(vec![
                        sharee(None, None),
                        sharee(Some(ShareAccess::Write), Some(true)),
                    ])),
                ),
                "<CS:organizer><D:href>mailto:a@example.com</D:href><CS:common-name>A</CS:common-name></CS:organizer><CS:user><D:href>mailto:a@example.com</D:href><CS:common-name>A</CS:common-name><CS:invite-accepted/><CS:access><CS:read-write/></CS:access></CS:user>",
            ),
            (
                (dav::GROUP_MEMBERSHIP, Ok(PropertyValue::Resources(nested))),
                "<D:response><D:href>/p/</D:href><D:propstat><D:prop><D:displayname>P</D:displayname></D:prop><D:status>HTTP/1.1 200 OK</D:status></D:propstat></D:response>",
            ),
        ];
        for (result, expected) in values {
            let mut status = Multistatus::new(true);
            let name =
                Element::parse(format!("<{} xmlns='{}'/>", result.0.1, result.0.0).as_bytes());
            status.add_properties("/", &[result]);
            let text = String::from_utf8(status.finish()).unwrap();
            assert!(text.contains(&format!(">{expected}</")), "{text}");
            let root = Element::parse(text.as_bytes()).unwrap();
            assert_eq!(
                propstats_of(root.children().next().unwrap())[0].1[0].name,
                name.unwrap().name
            );
        }
        let mut status = Multistatus::new(true);
        let raw = (apple::CALENDAR_COLOR, Ok(PropertyValue::Raw(color.into())));
        status.add_properties(
            "/",
            &[raw, (dav::SUPPORTED_PRIVILEGE_SET, Ok(PropertyValue::AllPrivileges))],
        );
        let root = Element::parse(&status.finish()).unwrap();
        let found = propstats_of(root.children().next().unwrap());
        assert_eq!(found[0].1[0].name, (APPLE, "calendar-color"));
        let all = found[0].1[1].child((DAV, "supported-privilege")).unwrap();
        assert!(all.child((DAV, "privilege")).unwrap().child(dav::ALL).is_some());
        assert_eq!(
            all.children().filter(|one| one.name == (DAV, "supported-privilege")).count(),
            6
        );
        assert_eq!(http_date(1_767_225_600), "Thu, 01 Jan 2026 00:00:00 GMT");
    }

    #[test]
    fn other_responses_have_the_expected_structure() {
        let busy = [("mailto:a@example.com", "2.0;Success", Some("BEGIN:VCALENDAR\r\n"))];
        let root = Element::parse(&schedule_response(busy)).unwrap();
        let response = root.child((CALDAV, "response")).unwrap();
        assert_eq!(response.child(cal::CALENDAR_DATA).unwrap().text(), "BEGIN:VCALENDAR\r\n");
        assert_eq!(
            response.child((CALDAV, "recipient")).unwrap().child_texts(dav::HREF),
            [busy[0].0]
        );
        let root =
            Element::parse(&principal_search_property_set(&[((CS, "first-name"), "First name")]))
                .unwrap();
        let property = root.child((DAV, "principal-search-property")).unwrap();
        assert!(property.child((DAV, "prop")).unwrap().child((CS, "first-name")).is_some());
    }
}
