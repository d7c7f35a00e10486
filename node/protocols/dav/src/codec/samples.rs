//! Request bodies as real clients send them, for tests and as the fuzzing seed corpus.

/// Apple Calendar requests the changes since its last sync.
pub(crate) const APPLE_SYNC: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<A:sync-collection xmlns:A="DAV:">
  <A:sync-token>urn:posthouse:7-42</A:sync-token>
  <A:sync-level>1</A:sync-level>
  <A:prop>
    <A:getetag/>
    <A:getcontenttype/>
  </A:prop>
</A:sync-collection>
"#;

/// Apple Calendar fetches events. Each element declares its own namespace.
pub(crate) const APPLE_MULTIGET: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<B:calendar-multiget xmlns:B="urn:ietf:params:xml:ns:caldav">
  <A:prop xmlns:A="DAV:">
    <A:getetag/>
    <B:calendar-data/>
    <B:schedule-tag/>
    <C:created-by xmlns:C="http://calendarserver.org/ns/"/>
  </A:prop>
  <A:href xmlns:A="DAV:">/dav/cal/018f0000-0000-7000-8000-0000000000ab/work/5F2A%40home.ics</A:href>
  <A:href xmlns:A="DAV:">/dav/cal/018f0000-0000-7000-8000-0000000000ab/work/b%20c.ics</A:href>
</B:calendar-multiget>
"#;

/// Apple Calendar asks whose delegate the user is.
pub(crate) const APPLE_DELEGATES: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<A:expand-property xmlns:A="DAV:">
  <A:property name="calendar-proxy-write-for" namespace="http://calendarserver.org/ns/">
    <A:property name="displayname" namespace="DAV:"/>
    <A:property name="calendar-user-address-set" namespace="urn:ietf:params:xml:ns:caldav"/>
  </A:property>
  <A:property name="displayname"/>
</A:expand-property>
"#;

/// Apple Calendar searches for an attendee.
pub(crate) const APPLE_PRINCIPAL_SEARCH: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<A:principal-property-search xmlns:A="DAV:" test="anyof">
  <A:property-search>
    <A:prop><A:displayname/></A:prop>
    <A:match match-type="starts-with">ann </A:match>
  </A:property-search>
  <A:property-search>
    <A:prop><B:email-address-set xmlns:B="http://calendarserver.org/ns/"/></A:prop>
    <A:match match-type="contains">ann</A:match>
  </A:property-search>
  <A:prop>
    <A:principal-URL/>
    <B:calendar-user-address-set xmlns:B="urn:ietf:params:xml:ns:caldav"/>
  </A:prop>
  <A:apply-to-principal-collection-set/>
</A:principal-property-search>
"#;

/// DAVx5 queries the events of the last 90 days.
pub(crate) const DAVX5_QUERY: &str = "<?xml version='1.0' encoding='UTF-8' ?><CAL:calendar-query xmlns=\"DAV:\" xmlns:CAL=\"urn:ietf:params:xml:ns:caldav\"><prop><getetag /></prop><CAL:filter><CAL:comp-filter name=\"VCALENDAR\"><CAL:comp-filter name=\"VEVENT\"><CAL:time-range start=\"20260925T120000Z\" /></CAL:comp-filter></CAL:comp-filter></CAL:filter></CAL:calendar-query>";

/// DAVx5 fetches cards, in vCard 4 if available.
pub(crate) const DAVX5_CARDS: &str = "<?xml version='1.0' encoding='UTF-8' ?><CARD:addressbook-multiget xmlns=\"DAV:\" xmlns:CARD=\"urn:ietf:params:xml:ns:carddav\"><prop><getcontenttype /><getetag /><CARD:address-data content-type=\"text/vcard\" version=\"4.0\" /></prop><href>/dav/card/018f0000-0000-7000-8000-0000000000ab/people/1.vcf</href></CARD:addressbook-multiget>";

/// Thunderbird starts an initial sync.
pub(crate) const THUNDERBIRD_SYNC: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<sync-collection xmlns="DAV:"><sync-token/><sync-level>1</sync-level><prop><getcontenttype/><getetag/></prop></sync-collection>"#;

/// Thunderbird searches for a card during autocompletion.
pub(crate) const THUNDERBIRD_CARDS: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<card:addressbook-query xmlns:card="urn:ietf:params:xml:ns:carddav" xmlns="DAV:"><prop><getetag/><card:address-data/></prop>
<card:filter test="anyof"><card:prop-filter name="FN"><card:text-match collation="i;unicode-casemap" match-type="contains">müller</card:text-match></card:prop-filter>
<card:prop-filter name="EMAIL"><card:text-match>müller</card:text-match></card:prop-filter></card:filter>
<card:limit><card:nresults>50</card:nresults></card:limit></card:addressbook-query>"#;

/// Evolution queries incomplete tasks.
pub(crate) const EVOLUTION_TASKS: &str = r#"<?xml version="1.0" encoding="utf-8"?>
<C:calendar-query xmlns:C="urn:ietf:params:xml:ns:caldav" xmlns:D="DAV:"><D:prop><D:getetag/></D:prop><C:filter><C:comp-filter name="VCALENDAR"><C:comp-filter name="VTODO"><C:prop-filter name="COMPLETED"><C:is-not-defined/></C:prop-filter></C:comp-filter></C:comp-filter></C:filter><C:timezone-id>Europe/Berlin</C:timezone-id></C:calendar-query>"#;

/// vdirsyncer fetches all objects that it has listed.
pub(crate) const VDIRSYNCER_MULTIGET: &str = r#"<?xml version="1.0" encoding="utf-8" ?>
<C:calendar-multiget xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:caldav">
    <prop>
        <getetag/>
        <C:calendar-data/>
    </prop>
    <href>/dav/cal/018f0000-0000-7000-8000-0000000000ab/work/1.ics</href></C:calendar-multiget>"#;

/// tsdav requests recurrence expansion.
pub(crate) const TSDAV_EXPANDED: &str = r#"<c:calendar-query xmlns:c="urn:ietf:params:xml:ns:caldav" xmlns:cs="http://calendarserver.org/ns/" xmlns:ca="http://apple.com/ns/ical/" xmlns:d="DAV:"><d:prop><d:getetag/><c:calendar-data><c:expand start="20260101T000000Z" end="20260201T000000Z"/></c:calendar-data></d:prop><c:filter><c:comp-filter name="VCALENDAR"><c:comp-filter name="VEVENT"><c:time-range start="20260101T000000Z" end="20260201T000000Z"/></c:comp-filter></c:comp-filter></c:filter></c:calendar-query>"#;

/// Partial retrieval (RFC 4791 §7.8.1), with other options that few clients use.
pub(crate) const PARTIAL_RETRIEVAL: &str = r#"<C:calendar-query xmlns:D="DAV:" xmlns:C="urn:ietf:params:xml:ns:caldav"><D:prop><C:calendar-data content-type="text/calendar" version="2.0">
<C:comp name="VCALENDAR"><C:prop name="VERSION"/><C:comp name="VEVENT"><C:prop name="UID"/><C:prop name="DTSTART" novalue="yes"/><C:allcomp/></C:comp><C:comp name="VTIMEZONE"/></C:comp>
<C:limit-recurrence-set start="20260101T000000Z" end="20260201T000000Z"/><C:limit-freebusy-set start="20260101T000000Z" end="20260201T000000Z"/></C:calendar-data></D:prop>
<C:filter><C:comp-filter name="VCALENDAR"/></C:filter><C:timezone>BEGIN:VCALENDAR&#13;
END:VCALENDAR</C:timezone></C:calendar-query>"#;

/// A `free-busy-query` report.
pub(crate) const FREE_BUSY: &str = r#"<C:free-busy-query xmlns:C="urn:ietf:params:xml:ns:caldav"><C:time-range start="20260101T000000Z" end="20260102T000000Z"/></C:free-busy-query>"#;

/// Bodies of methods other than REPORT.
const OTHER_METHODS: [&str; 4] = [
    r#"<A:propfind xmlns:A="DAV:"><A:prop><A:resourcetype/><B:getctag xmlns:B="http://calendarserver.org/ns/"/></A:prop></A:propfind>"#,
    r##"<A:propertyupdate xmlns:A="DAV:" xml:lang="de"><A:set><A:prop><D:calendar-color xmlns:D="http://apple.com/ns/ical/" symbolic-color="red">#FF2968FF</D:calendar-color></A:prop></A:set><A:remove><A:prop><x:y xmlns:x="urn:x"/></A:prop></A:remove></A:propertyupdate>"##,
    r#"<mkcol xmlns="DAV:" xmlns:C="urn:ietf:params:xml:ns:caldav"><set><prop><resourcetype><collection/><C:calendar/></resourcetype><displayname>A</displayname><C:supported-calendar-component-set><C:comp name="VTODO"/></C:supported-calendar-component-set></prop></set></mkcol>"#,
    r#"<B:share xmlns:B="http://calendarserver.org/ns/" xmlns:A="DAV:"><B:set><A:href>mailto:a@example.com</A:href><B:read-write/></B:set><B:remove><A:href>mailto:b@example.com</A:href></B:remove></B:share>"#,
];

pub(crate) fn all() -> Vec<&'static str> {
    let reports = [
        APPLE_SYNC,
        APPLE_MULTIGET,
        APPLE_DELEGATES,
        APPLE_PRINCIPAL_SEARCH,
        DAVX5_QUERY,
        DAVX5_CARDS,
        THUNDERBIRD_SYNC,
        THUNDERBIRD_CARDS,
        EVOLUTION_TASKS,
        VDIRSYNCER_MULTIGET,
        TSDAV_EXPANDED,
        PARTIAL_RETRIEVAL,
        FREE_BUSY,
    ];
    reports.into_iter().chain(OTHER_METHODS).collect()
}
