//! Writes multi-status responses (RFC 4918 §13) incrementally.

use super::error::Condition;
use super::name::{CALDAV, DAV, Known, Parts};
use super::value::Value;
use super::writer::Writer;

/// A property name with its value, or with the status code that explains why it has none.
pub type Answer<'a> = (Parts<'a>, Result<Value<'a>, u16>);

/// The body of a 207 Multi-Status response.
#[derive(Debug)]
pub struct Multistatus {
    writer: Writer,
    minimal: bool,
}

impl Multistatus {
    /// Starts a response. If `minimal` is set, missing properties are omitted
    /// ([`super::DavHeaders::minimal`]).
    pub fn new(minimal: bool) -> Self {
        Self { writer: Writer::new((DAV, "multistatus")), minimal }
    }

    /// Adds a resource with its properties.
    pub fn properties(&mut self, href: &str, answers: &[Answer<'_>]) {
        let minimal = self.minimal;
        self.writer.inside((DAV, "response"), &[], |writer| {
            writer.text((DAV, "href"), href);
            propstats(writer, answers, minimal);
        });
    }

    /// Adds a resource with only a status: 404 for a removed resource, or 507 for the collection if
    /// the result is truncated.
    pub fn status(&mut self, href: &str, status: u16, condition: Option<&Condition>) {
        self.writer.inside((DAV, "response"), &[], |writer| {
            writer.text((DAV, "href"), href);
            writer.text((DAV, "status"), &line(status));
            if let Some(condition) = condition {
                writer.inside((DAV, "error"), &[], |writer| condition.write(writer));
            }
        });
    }

    /// Adds the new sync token, which must follow all resources.
    pub fn token(&mut self, token: &str) {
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
    let mut writer = Writer::new((CALDAV, "schedule-response"));
    for (recipient, status, busy) in recipients {
        writer.inside((CALDAV, "response"), &[], |writer| {
            writer.inside((CALDAV, "recipient"), &[], |writer| {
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
pub fn search_properties(properties: &[(Known, &str)]) -> Vec<u8> {
    let mut writer = Writer::new((DAV, "principal-search-property-set"));
    for (name, description) in properties {
        writer.inside((DAV, "principal-search-property"), &[], |writer| {
            writer.inside((DAV, "prop"), &[], |writer| writer.empty(*name));
            writer.text((DAV, "description"), description);
        });
    }
    writer.finish()
}

/// Writes the properties grouped by status, those with values first. At least one `propstat` is
/// written, because a response without one is invalid.
pub(super) fn propstats(writer: &mut Writer, answers: &[Answer<'_>], minimal: bool) {
    let status = |answer: &Answer<'_>| answer.1.as_ref().map_or_else(|status| *status, |_| 200);
    let mut all: Vec<u16> = answers.iter().map(status).collect();
    all.sort_unstable();
    all.dedup();
    all.retain(|status| !minimal || *status != 404);
    if all.is_empty() {
        all.push(200);
    }
    for one in all {
        writer.inside((DAV, "propstat"), &[], |writer| {
            writer.inside((DAV, "prop"), &[], |writer| {
                for answer in answers.iter().filter(|answer| status(answer) == one) {
                    answer.1.as_ref().unwrap_or(&Value::Empty).write(writer, answer.0);
                }
            });
            writer.text((DAV, "status"), &line(one));
        });
    }
}

fn line(status: u16) -> String {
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
    use super::super::name::{APPLE, CS, apple, cal, cs, dav};
    use super::super::xml::Element;
    use super::super::{Access, Ace, Sharee, http_date};
    use super::*;

    /// Returns the status and the properties of each `propstat`.
    fn lists(response: &Element) -> Vec<(String, Vec<Element>)> {
        let lists = response.children().filter(|one| one.name == (DAV, "propstat"));
        lists
            .map(|list| {
                let properties = list.child((DAV, "prop")).unwrap().children().cloned().collect();
                (list.child((DAV, "status")).unwrap().text().into_owned(), properties)
            })
            .collect()
    }

    #[test]
    fn properties_stand_by_their_status() {
        let answers: Vec<Answer<'_>> = vec![
            (cs::PUSH_KEY, Err(404)),
            (dav::GET_ETAG, Ok("\"a&b\"".into())),
            (("urn:x", "odd"), Err(404)),
            (dav::ACL, Err(403)),
            (dav::OWNER, Ok(Value::Hrefs(vec!["/dav/principals/x/".into()]))),
        ];
        for minimal in [false, true] {
            let mut answer = Multistatus::new(minimal);
            answer.properties("/dav/a%20b", &answers);
            answer.properties("/dav/c", &answers[..1]);
            let root = Element::read(&answer.finish()).unwrap();
            let responses: Vec<_> = root.children().collect();
            assert_eq!(responses[0].hrefs(), ["/dav/a%20b"]);
            let found = lists(responses[0]);
            let shape: Vec<_> =
                found.iter().map(|(status, inside)| (&status[9..12], inside.len())).collect();
            let expected = [("200", 2), ("403", 1), ("404", 2)];
            assert_eq!(shape, &expected[..if minimal { 2 } else { 3 }]);
            assert_eq!(found[0].1[0].text(), "\"a&b\"");
            assert_eq!(found[0].1[1].hrefs(), ["/dav/principals/x/"]);
            let only = lists(responses[1]);
            assert_eq!(only.len(), 1);
            let expected =
                if minimal { ("HTTP/1.1 200 OK", 0) } else { ("HTTP/1.1 404 Not Found", 1) };
            assert_eq!((&*only[0].0, only[0].1.len()), expected);
        }
    }

    #[test]
    fn a_cut_list_says_so() {
        let mut answer = Multistatus::new(false);
        let mut pieces = Vec::new();
        for number in 0..100 {
            answer.properties(&format!("/dav/{number}"), &[(dav::GET_ETAG, Ok("\"1\"".into()))]);
            pieces.extend(answer.take());
            assert!(answer.is_empty());
        }
        answer.status("/dav/gone", 404, None);
        let cut = Condition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
        answer.status("/dav/", 507, Some(&cut));
        answer.token("urn:x:7");
        pieces.extend(answer.finish());
        let root = Element::read(&pieces).unwrap();
        let children: Vec<_> = root.children().collect();
        assert_eq!(children.len(), 103);
        assert_eq!(children[100].child((DAV, "status")).unwrap().text(), "HTTP/1.1 404 Not Found");
        let error = children[101].child((DAV, "error")).unwrap();
        assert!(error.child(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS).is_some());
        assert_eq!(children[102].name, dav::SYNC_TOKEN);
        assert_eq!(children[102].text(), "urn:x:7");
    }

    #[test]
    fn values_have_the_form_that_clients_know() {
        let sharee = |access, accepted| Sharee {
            who: "mailto:a@example.com".into(),
            name: "A".into(),
            access,
            accepted,
        };
        let color = "<calendar-color xmlns=\"http://apple.com/ns/ical/\">#fff</calendar-color>";
        let nested = vec![("/p/".into(), vec![(dav::DISPLAY_NAME, Ok("P".into()))])];
        let privileges = vec![dav::READ, cal::READ_FREE_BUSY];
        let values: Vec<(Answer<'_>, &str)> = vec![
            (
                (dav::RESOURCE_TYPE, Ok(Value::Names(vec![dav::COLLECTION, cal::CALENDAR]))),
                "<D:collection/><C:calendar/>",
            ),
            (
                (dav::CURRENT_USER_PRIVILEGE_SET, Ok(Value::Privileges(privileges.clone()))),
                "<D:privilege><D:read/></D:privilege><D:privilege><C:read-free-busy/></D:privilege>",
            ),
            (
                (dav::SUPPORTED_REPORT_SET, Ok(Value::Reports(vec![dav::SYNC_COLLECTION]))),
                "<D:supported-report><D:report><D:sync-collection/></D:report></D:supported-report>",
            ),
            (
                (
                    cal::SUPPORTED_CALENDAR_COMPONENT_SET,
                    Ok(Value::Components(vec!["VEVENT".into(), "VTODO".into()])),
                ),
                "<C:comp name=\"VEVENT\"/><C:comp name=\"VTODO\"/>",
            ),
            (
                (
                    cal::SUPPORTED_CALENDAR_DATA,
                    Ok(Value::Formats(cal::CALENDAR_DATA, &[("text/calendar", "2.0")])),
                ),
                "<C:calendar-data content-type=\"text/calendar\" version=\"2.0\"/>",
            ),
            (
                (
                    cs::EMAIL_ADDRESS_SET,
                    Ok(Value::Texts(cs::EMAIL_ADDRESS, vec!["a@example.com".into()])),
                ),
                "<CS:email-address>a@example.com</CS:email-address>",
            ),
            (
                (
                    dav::ACL,
                    Ok(Value::Acl(vec![Ace {
                        who: "/p/".into(),
                        privileges: vec![dav::ALL],
                        protected: true,
                    }])),
                ),
                "<D:ace><D:principal><D:href>/p/</D:href></D:principal><D:grant><D:privilege><D:all/></D:privilege></D:grant><D:protected/></D:ace>",
            ),
            (
                (
                    cs::INVITE,
                    Ok(Value::Sharees(vec![
                        sharee(None, None),
                        sharee(Some(Access::Write), Some(true)),
                    ])),
                ),
                "<CS:organizer><D:href>mailto:a@example.com</D:href><CS:common-name>A</CS:common-name></CS:organizer><CS:user><D:href>mailto:a@example.com</D:href><CS:common-name>A</CS:common-name><CS:invite-accepted/><CS:access><CS:read-write/></CS:access></CS:user>",
            ),
            (
                (dav::GROUP_MEMBERSHIP, Ok(Value::Resources(nested))),
                "<D:response><D:href>/p/</D:href><D:propstat><D:prop><D:displayname>P</D:displayname></D:prop><D:status>HTTP/1.1 200 OK</D:status></D:propstat></D:response>",
            ),
        ];
        for (answer, expected) in values {
            let mut status = Multistatus::new(true);
            let name =
                Element::read(format!("<{} xmlns='{}'/>", answer.0.1, answer.0.0).as_bytes());
            status.properties("/", &[answer]);
            let text = String::from_utf8(status.finish()).unwrap();
            assert!(text.contains(&format!(">{expected}</")), "{text}");
            let root = Element::read(text.as_bytes()).unwrap();
            assert_eq!(lists(root.children().next().unwrap())[0].1[0].name, name.unwrap().name);
        }
        let mut status = Multistatus::new(true);
        let raw = (apple::CALENDAR_COLOR, Ok(Value::Raw(color.into())));
        status.properties("/", &[raw, (dav::SUPPORTED_PRIVILEGE_SET, Ok(Value::AllPrivileges))]);
        let root = Element::read(&status.finish()).unwrap();
        let found = lists(root.children().next().unwrap());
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
    fn other_answers_have_their_roots() {
        let busy = [("mailto:a@example.com", "2.0;Success", Some("BEGIN:VCALENDAR\r\n"))];
        let root = Element::read(&schedule_response(busy)).unwrap();
        let response = root.child((CALDAV, "response")).unwrap();
        assert_eq!(response.child(cal::CALENDAR_DATA).unwrap().text(), "BEGIN:VCALENDAR\r\n");
        assert_eq!(response.child((CALDAV, "recipient")).unwrap().hrefs(), [busy[0].0]);
        let root =
            Element::read(&search_properties(&[((CS, "first-name"), "First name")])).unwrap();
        let property = root.child((DAV, "principal-search-property")).unwrap();
        assert!(property.child((DAV, "prop")).unwrap().child((CS, "first-name")).is_some());
    }
}
