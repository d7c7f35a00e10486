//! Events in the form in which common clients write them.

/// A series with an excluded and a moved occurrence, and an email alarm.
pub(super) const GOOGLE: &str = "\
    BEGIN:VCALENDAR\r\n\
    PRODID:-//Google Inc//Google Calendar 70.9054//EN\r\n\
    VERSION:2.0\r\n\
    BEGIN:VEVENT\r\n\
    DTSTART;TZID=America/New_York:20270301T090000\r\n\
    DTEND;TZID=America/New_York:20270301T093000\r\n\
    RRULE:FREQ=WEEKLY;WKST=SU;UNTIL=20270601T035959Z;INTERVAL=2;BYDAY=MO,TH\r\n\
    EXDATE;TZID=America/New_York:20270304T090000\r\n\
    DTSTAMP:20261201T101500Z\r\n\
    ORGANIZER;CN=anna@example.org:mailto:anna@example.org\r\n\
    UID:4k1v0p7c@google.com\r\n\
    ATTENDEE;CUTYPE=INDIVIDUAL;ROLE=REQ-PARTICIPANT;PARTSTAT=ACCEPTED;CN=anna@e\r\n\
    \x20xample.org;X-NUM-GUESTS=0:mailto:anna@example.org\r\n\
    ATTENDEE;CUTYPE=ROOM;ROLE=NON-PARTICIPANT;PARTSTAT=ACCEPTED;CN=Hall:mailto:\r\n\
    \x20hall@example.org\r\n\
    X-GOOGLE-CONFERENCE:https://meet.example.org/abc\r\n\
    DESCRIPTION:<b>Agenda</b>\\, first\\n\\n-::~:~::~:~\\nJoin the call\\n\r\n\
    LOCATION:\r\n\
    SEQUENCE:1\r\n\
    STATUS:CONFIRMED\r\n\
    SUMMARY:Stand-up\r\n\
    TRANSP:OPAQUE\r\n\
    BEGIN:VALARM\r\n\
    ACTION:EMAIL\r\n\
    ATTENDEE:mailto:anna@example.org\r\n\
    TRIGGER:-P1D\r\n\
    END:VALARM\r\n\
    BEGIN:VALARM\r\n\
    ACTION:DISPLAY\r\n\
    TRIGGER:-P0DT0H10M0S\r\n\
    END:VALARM\r\n\
    END:VEVENT\r\n\
    BEGIN:VEVENT\r\n\
    DTSTART;TZID=America/New_York:20270316T110000\r\n\
    DTEND;TZID=America/New_York:20270316T113000\r\n\
    DTSTAMP:20261201T101500Z\r\n\
    UID:4k1v0p7c@google.com\r\n\
    RECURRENCE-ID;TZID=America/New_York:20270315T090000\r\n\
    DESCRIPTION:Postponed because of the fair\r\n\
    SEQUENCE:2\r\n\
    SUMMARY:Late stand-up\r\n\
    END:VEVENT\r\n\
    END:VCALENDAR\r\n";

/// An invitation with a custom zone and an HTML description.
pub(super) const OUTLOOK: &str = "\
    BEGIN:VCALENDAR\r\n\
    PRODID:Microsoft Exchange Server 2010\r\n\
    VERSION:2.0\r\n\
    BEGIN:VTIMEZONE\r\n\
    TZID:Customized Time Zone\r\n\
    BEGIN:STANDARD\r\n\
    DTSTART:16010101T030000\r\n\
    TZOFFSETFROM:+0600\r\n\
    TZOFFSETTO:+0500\r\n\
    RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=10\r\n\
    END:STANDARD\r\n\
    BEGIN:DAYLIGHT\r\n\
    DTSTART:16010101T020000\r\n\
    TZOFFSETFROM:+0500\r\n\
    TZOFFSETTO:+0600\r\n\
    RRULE:FREQ=YEARLY;INTERVAL=1;BYDAY=-1SU;BYMONTH=3\r\n\
    END:DAYLIGHT\r\n\
    END:VTIMEZONE\r\n\
    BEGIN:VEVENT\r\n\
    ORGANIZER;CN=\"Berg, Olga\":MAILTO:Olga@example.net\r\n\
    ATTENDEE;ROLE=REQ-PARTICIPANT;PARTSTAT=NEEDS-ACTION;RSVP=TRUE;CN=Anna:MAILT\r\n\
    \x20O:Anna@example.org\r\n\
    ATTENDEE;ROLE=OPT-PARTICIPANT;RSVP=TRUE;CN=Bob:MAILTO:bob@example.net\r\n\
    DESCRIPTION;LANGUAGE=de-DE:Grüße aus Köln\\n\\n\r\n\
    X-ALT-DESC;FMTTYPE=text/html:<html><body><p>Grüße aus Köln</p></body></html>\r\n\
    RRULE:FREQ=MONTHLY;UNTIL=20271231T210000Z;INTERVAL=1;BYDAY=MO,TU,WE,TH,FR;B\r\n\
    \x20YSETPOS=-1\r\n\
    UID:040000008200E00074C5B7101A82E0080000000090B1C4D5A1B2DC01000000000000000\r\n\
    \x20010000000AABBCCDDEEFF00112233445566778899\r\n\
    SUMMARY;LANGUAGE=de-DE:Abschluss\r\n\
    DTSTART;TZID=Customized Time Zone:20270129T020000\r\n\
    DTEND;TZID=Customized Time Zone:20270129T030000\r\n\
    CLASS:PUBLIC\r\n\
    PRIORITY:5\r\n\
    DTSTAMP:20261201T101500Z\r\n\
    LOCATION;LANGUAGE=de-DE:Raum 1\\; Raum 2\r\n\
    X-MICROSOFT-CDO-BUSYSTATUS:TENTATIVE\r\n\
    X-MICROSOFT-CDO-INTENDEDSTATUS:BUSY\r\n\
    BEGIN:VALARM\r\n\
    DESCRIPTION:REMINDER\r\n\
    TRIGGER;RELATED=START:-PT15M\r\n\
    ACTION:DISPLAY\r\n\
    END:VALARM\r\n\
    END:VEVENT\r\n\
    END:VCALENDAR\r\n";

/// A yearly all-day event with an attachment, and with alarms that Exchange cannot express.
pub(super) const APPLE: &str = "\
    BEGIN:VCALENDAR\r\n\
    VERSION:2.0\r\n\
    PRODID:-//Apple Inc.//macOS 15.1//EN\r\n\
    BEGIN:VEVENT\r\n\
    UID:7D1C9B0E-52A1-4F0B-9E55-0C6A1B2C3D4E\r\n\
    DTEND;VALUE=DATE:20200712\r\n\
    TRANSP:TRANSPARENT\r\n\
    X-APPLE-TRAVEL-ADVISORY-BEHAVIOR:AUTOMATIC\r\n\
    SUMMARY:Festival \r\n\
    DTSTAMP:20200101T120000Z\r\n\
    DTSTART;VALUE=DATE:20200710\r\n\
    LOCATION:Town Hall\\nMain Street 1\r\n\
    X-APPLE-STRUCTURED-LOCATION;VALUE=URI;X-TITLE=Town Hall:geo:52.5,13.4\r\n\
    ATTACH;ENCODING=BASE64;VALUE=BINARY;X-APPLE-FILENAME=a.txt:aGVsbG8=\r\n\
    RRULE:FREQ=YEARLY;UNTIL=20300710\r\n\
    EXDATE;VALUE=DATE:20210710\r\n\
    BEGIN:VALARM\r\n\
    TRIGGER:PT9H\r\n\
    ATTACH;VALUE=URI:Chord\r\n\
    ACTION:AUDIO\r\n\
    END:VALARM\r\n\
    BEGIN:VALARM\r\n\
    TRIGGER;VALUE=DATE-TIME:19760401T005545Z\r\n\
    ACTION:NONE\r\n\
    END:VALARM\r\n\
    END:VEVENT\r\n\
    END:VCALENDAR\r\n";

/// A series with an added date, a prefixed zone name and two alarms.
pub(super) const THUNDERBIRD: &str = "\
    BEGIN:VCALENDAR\r\n\
    PRODID:-//Mozilla.org/NONSGML Mozilla Calendar V1.1//EN\r\n\
    VERSION:2.0\r\n\
    BEGIN:VEVENT\r\n\
    LAST-MODIFIED:20261201T101500Z\r\n\
    DTSTAMP:20261201T101500Z\r\n\
    UID:b2f0c3de-1111-4a5b-8c7d-9e0f1a2b3c4d\r\n\
    SUMMARY:Choir\r\n\
    CATEGORIES:Music\r\n\
    CATEGORIES:Club\r\n\
    CLASS:CONFIDENTIAL\r\n\
    STATUS:TENTATIVE\r\n\
    RRULE:FREQ=WEEKLY;COUNT=6;BYDAY=WE\r\n\
    RDATE;TZID=/mozilla.org/20070129_1/Europe/Vienna:20270320T150000\r\n\
    X-MOZ-GENERATION:4\r\n\
    DTSTART;TZID=/mozilla.org/20070129_1/Europe/Vienna:20270303T190000\r\n\
    DTEND;TZID=/mozilla.org/20070129_1/Europe/Vienna:20270303T210000\r\n\
    DESCRIPTION;ALTREP=\"data:text/html,%3Cb%3EBring%3C%2Fb%3E\":Bring the scores\r\n\
    BEGIN:VALARM\r\n\
    ACTION:DISPLAY\r\n\
    TRIGGER:-PT30M\r\n\
    END:VALARM\r\n\
    BEGIN:VALARM\r\n\
    ACTION:DISPLAY\r\n\
    TRIGGER:-P1W\r\n\
    END:VALARM\r\n\
    END:VEVENT\r\n\
    END:VCALENDAR\r\n";
