//! Tests free/busy times and out-of-office settings.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_calendar::PutRequest;
use posthouse_directory::{Account, Change, ResourceKind, SettingChange, Share, ShareAccess, key};
use posthouse_filter::rules::{OutOfOffice, out_of_office, set_out_of_office};
use posthouse_groupware::working_hours::{Weekday, WorkingHours, WorkingPeriod};
use posthouse_items::{Class, folders};
use posthouse_mailbox::MailboxView;
use posthouse_net::xml::Element;
use posthouse_store::FolderUse;

use crate::{
    people::{add_group, colleague, put_account, resource},
    support::{Descendants, TestServer, TestUser, envelope},
};

const MORNING: (&str, &str) = ("2027-03-27T08:00:00", "2027-03-27T14:00:00");

fn calendar(events: &[&str]) -> String {
    let event = |lines| format!("BEGIN:VEVENT\nDTSTAMP:20270101T000000Z\n{lines}\nEND:VEVENT\n");
    let events: String = events.iter().map(event).collect();
    format!("BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:test\n{events}END:VCALENDAR\n")
        .replace('\n', "\r\n")
}

/// Starts a server on which Anna has a daily event at 9:00 UTC and a private one at 12:00 UTC. Europe
/// changes its clocks on the second day.
async fn server_with_events() -> TestServer {
    let server = TestServer::new().await;
    let series = calendar(&[
        "UID:1\nSUMMARY:Review\nLOCATION:Oak\nDTSTART:20270327T090000Z\nDURATION:PT1H\n\
         RRULE:FREQ=DAILY;COUNT=2\nBEGIN:VALARM\nACTION:DISPLAY\nDESCRIPTION:x\nTRIGGER:-PT5M\nEND:VALARM",
        "UID:1\nSUMMARY:Last\nRECURRENCE-ID:20270328T090000Z\nDTSTART:20270328T090000Z\n\
         DURATION:PT1H\nSTATUS:TENTATIVE",
    ]);
    server.anna.put_object(Class::Calendar, "1.ics", &series).await;
    let private = "UID:2\nSUMMARY:Doctor\nLOCATION:Clinic\nCLASS:PRIVATE\nDTSTART:20270327T120000Z\n\
        DURATION:PT1H\nX-MICROSOFT-CDO-BUSYSTATUS:OOF";
    server.anna.put_object(Class::Calendar, "2.ics", &calendar(&[private])).await;
    server
}

fn period(name: &str, (start, end): (&str, &str)) -> String {
    format!("<t:{name}><t:StartTime>{start}</t:StartTime><t:EndTime>{end}</t:EndTime></t:{name}>")
}

fn availability(zone: &str, names: &[&str], window: (&str, &str), view: &str) -> String {
    let mailbox = |name| {
        format!(
            "<t:MailboxData><t:Email><t:Address>{name}@example.test</t:Address></t:Email></t:MailboxData>"
        )
    };
    format!(
        "<GetUserAvailabilityRequest>{zone}<MailboxDataArray>{}</MailboxDataArray>\
         <t:FreeBusyViewOptions>{}<t:MergedFreeBusyIntervalInMinutes>60\
         </t:MergedFreeBusyIntervalInMinutes><t:RequestedView>{view}</t:RequestedView>\
         </t:FreeBusyViewOptions></GetUserAvailabilityRequest>",
        names.iter().map(mailbox).collect::<String>(),
        period("TimeWindow", window),
    )
}

/// Returns a `TimeZone` whose transitions are on the Sundays of `week` in two months.
fn zone(bias: i32, daylight_bias: i32, week: u8, (spring, autumn): (u8, u8)) -> String {
    let half = |name, bias, hour, month| {
        format!(
            "<t:{name}><t:Bias>{bias}</t:Bias><t:Time>0{hour}:00:00</t:Time><t:DayOrder>{week}\
             </t:DayOrder><t:Month>{month}</t:Month><t:DayOfWeek>Sunday</t:DayOfWeek></t:{name}>"
        )
    };
    let halves =
        half("StandardTime", 0, 3, autumn) + &half("DaylightTime", daylight_bias, 2, spring);
    format!("<t:TimeZone><t:Bias>{bias}</t:Bias>{halves}</t:TimeZone>")
}

#[tokio::test]
async fn each_view_shows_what_the_user_may_read() {
    let server = server_with_events().await;
    for (requested, returned, merged, events) in [
        ("MergedOnly", "MergedOnly", vec!["020030"], vec![]),
        ("FreeBusy", "FreeBusy", vec![], vec!["Busy", "OOF"]),
        ("FreeBusyMerged", "FreeBusyMerged", vec!["020030"], vec!["Busy", "OOF"]),
        ("Detailed", "FreeBusy", vec![], vec!["Busy", "OOF"]),
        ("DetailedMerged", "FreeBusyMerged", vec!["020030"], vec!["Busy", "OOF"]),
    ] {
        let request = availability("", &["anna"], MORNING, requested);
        for (user, view) in [(&server.ben, returned), (&server.anna, requested)] {
            let response = user.ok(&request).await;
            assert_eq!(response.get("FreeBusyViewType"), view);
            assert_eq!(response.texts("MergedFreeBusy"), merged, "{view}");
            assert_eq!(response.texts("BusyType"), events, "{view}");
            assert_eq!(response.all("Subject").len(), if view.starts_with('D') { 2 } else { 0 });
        }
    }
    let request = availability("", &["anna"], (MORNING.0, "2027-03-29T00:00:00"), "Detailed");
    let own = server.anna.ok(&request).await;
    assert_eq!(own.texts("IsRecurring"), ["true", "false", "true"]);
    assert_eq!(own.texts("IsException"), ["false", "false", "true"]);
    assert_eq!(own.texts("IsReminderSet"), ["true", "false", "false"]);

    // A calendar that is not shared contributes only its busy times.
    let (anna, shared) = (&server.anna.session, server.anna.object_folder(Class::Calendar).await);
    let mailbox = MailboxView::for_owner(anna.account().clone());
    let id = folders::create_objects(anna, &mailbox, FolderUse::Calendar, "Other").await.unwrap();
    let all = anna.own_object_folders().await.unwrap();
    let other = &all.iter().find(|one| one.view.folder.id == id).unwrap().view;
    let text =
        calendar(&["UID:3\nSUMMARY:Interview\nDTSTART:20270328T150000Z\nDURATION:PT1H"]).into();
    let put = PutRequest { name: "3.ics".into(), existing: None, text, send_messages: false };
    anna.service.calendar.put_object(anna.account(), other, put).await.unwrap();
    for (access, subjects, private) in [
        (ShareAccess::Busy, vec![], vec![]),
        (ShareAccess::Read, vec!["Review", "Last"], vec!["false", "true", "false"]),
    ] {
        let folder = shared.view.folder.id.0;
        server.change(Share::set(server.anna.id, folder, server.ben.id, Some(access))).await;
        let response = server.ben.ok(&request).await;
        assert_eq!(response.texts("BusyType"), ["Busy", "OOF", "Tentative", "Busy"]);
        assert_eq!([response.texts("Subject"), response.texts("IsPrivate")], [subjects, private]);
        assert!(!response.to_xml().contains("Clinic"));
    }
}

#[tokio::test]
async fn default_permission_shows_details_except_those_of_private_events() {
    let server = server_with_events().await;
    let name = key::CALENDAR_DEFAULT_PERMISSION.into();
    server.change(Change::Set(SettingChange { name, value: Some("\"read\"".into()) })).await;
    let response = server.ben.ok(&availability("", &["anna"], MORNING, "Detailed")).await;
    assert_eq!(response.texts("Subject"), ["Review"]);
    assert_eq!(response.texts("IsPrivate"), ["false", "true"]);
}

#[tokio::test]
async fn times_are_local_to_the_zone_of_the_request() {
    let server = server_with_events().await;
    let context = "<t:TimeZoneContext><t:TimeZoneDefinition Id='W. Europe Standard Time'/>\
        </t:TimeZoneContext>";
    let berlin = ["2027-03-27T10:00:00", "2027-03-27T13:00:00", "2027-03-28T11:00:00"];
    let utc = ["2027-03-27T09:00:00", "2027-03-27T12:00:00", "2027-03-28T09:00:00"];
    let dated =
        zone(-60, -60, 28, (3, 10)).replace("</t:Month>", "</t:Month><t:Year>2027</t:Year>");
    for (header, zone, start, starts) in [
        ("", zone(-60, -60, 5, (3, 10)), "2027-03-27T09:00:00", berlin),
        ("", zone(-60, -60, 5, (3, 10)), "2027-03-27T03:00:00-05:00", berlin),
        ("", dated, "2027-03-27T09:00:00", berlin),
        (context, String::new(), "2027-03-27T09:00:00", berlin),
        // Evolution sends a zone of zeros.
        (context, zone(0, 0, 0, (0, 0)), "2027-03-27T08:00:00", utc),
    ] {
        let request =
            availability(&zone, &["anna"], (start, "2027-03-29T00:00:00"), "FreeBusyMerged");
        let (_, response) = server.ben.post(envelope(header, &request)).await;
        assert_eq!(response.texts("StartTime"), starts, "{zone}");
        let merged = response.get("MergedFreeBusy");
        assert_eq!((&merged[..6], merged.len()), ("020030", if starts == utc { 40 } else { 38 }));
    }
}

#[tokio::test]
async fn each_mailbox_gets_its_own_response_in_order() {
    let server = server_with_events().await;
    put_account(&server, resource(server.domain, "oak", ResourceKind::Room)).await;
    put_account(&server, Account { published: false, ..colleague(server.domain, "hidden") }).await;
    add_group(&server, "team", vec![server.anna.id, server.ben.id]).await;
    let request = availability("", &["nobody", "team", "hidden", "oak"], MORNING, "DetailedMerged");
    let response = server.anna.call(&request).await;
    let unknown = "ErrorMailRecipientNotFound";
    assert_eq!(response.codes(), [unknown, "NoError", unknown, "NoError"]);
    assert_eq!(response.texts("MergedFreeBusy"), ["020030", "000000"]);
    assert!(response.all("CalendarEventDetails").is_empty());

    let response = server.anna.call(&availability("", &["team"; 51], MORNING, "MergedOnly")).await;
    assert_eq!(response.codes()[49..], ["NoError", "ErrorFreeBusyDLLimitReached"]);
}

#[tokio::test]
async fn invalid_options_are_errors_in_the_form_of_the_operation() {
    let server = TestServer::new().await;
    let request = |zone, window, view| availability(zone, &["anna"], window, view);
    let (valid, invalid_zone) = (request("", MORNING, "MergedOnly"), zone(0, -60, 9, (3, 10)));
    for (request, code) in [
        (request("", (MORNING.1, MORNING.0), "FreeBusy"), "ErrorInvalidTimeInterval"),
        (request("", (MORNING.0, "2029-01-01T00:00:00"), "FreeBusy"), "ErrorTimeIntervalTooBig"),
        (request("", MORNING, "None"), "ErrorInvalidFreeBusyViewType"),
        (request(&invalid_zone, MORNING, "FreeBusy"), "ErrorTimeZone"),
        (valid.replace(">60<", ">4<"), "ErrorInvalidMergedFreeBusyInterval"),
        (availability("", &[], MORNING, "FreeBusy"), "ErrorMailboxDataArrayEmpty"),
        (availability("", &["anna"; 101], MORNING, "FreeBusy"), "ErrorMailboxDataArrayTooBig"),
        (
            valid.replace("FreeBusyView", "SuggestionsView"),
            "ErrorMeetingSuggestionGenerationFailed",
        ),
    ] {
        let response = server.ben.call(&request).await;
        assert_eq!(response.name.parts().1, "GetUserAvailabilityResponse");
        assert_eq!(response.find("ResponseMessage").codes(), [code]);
    }
}

const ANNA: &str = "<t:Mailbox><t:Address>anna@example.test</t:Address></t:Mailbox>";

async fn get_settings(user: &TestUser) -> Element {
    user.call(&format!("<GetUserOofSettingsRequest>{ANNA}</GetUserOofSettingsRequest>")).await
}

/// Changes Anna's settings, and returns the response code.
async fn set_settings(user: &TestUser, settings: &str) -> String {
    let request = format!(
        "<SetUserOofSettingsRequest>{ANNA}<t:UserOofSettings>{settings}</t:UserOofSettings>\
         </SetUserOofSettingsRequest>"
    );
    user.call(&request).await.child_named("ResponseMessage").unwrap().get("ResponseCode")
}

fn settings(state: &str, audience: &str, internal: &str, external: &str) -> String {
    format!(
        "<t:OofState>{state}</t:OofState><t:ExternalAudience>{audience}</t:ExternalAudience>\
         <t:InternalReply><t:Message><![CDATA[{internal}]]></t:Message></t:InternalReply>\
         <t:ExternalReply><t:Message><![CDATA[{external}]]></t:Message></t:ExternalReply>"
    )
}

#[tokio::test]
async fn returned_settings_change_nothing() {
    let server = TestServer::new().await;
    let stored = async || out_of_office(&server.scripts(server.anna.id).await);
    let (text, subject) = ("Back  on <Monday>.\nAnna".into(), "Away".into());
    let plain = OutOfOffice { enabled: true, text, subject, ..OutOfOffice::default() };
    for reply in [
        OutOfOffice::default(),
        OutOfOffice { enabled: false, from: "2027-01-04".into(), ..plain.clone() },
        OutOfOffice { until: "2027-01-08".into(), outside: "Away.".into(), ..plain.clone() },
        OutOfOffice { html: Some("<b>Back</b>".into()), colleagues_only: true, ..plain.clone() },
    ] {
        let change = set_out_of_office(
            &server.directory,
            server.anna.id,
            &server.scripts(server.anna.id).await,
            reply.clone(),
        );
        server.change_documents(server.anna.id, change.unwrap()).await;
        let response = get_settings(&server.anna).await;
        // Some versions of Outlook crash without a period.
        assert!(response.get("StartTime") < response.get("EndTime"));
        let all: String = response.find("OofSettings").children().map(Element::to_xml).collect();
        assert_eq!(set_settings(&server.anna, &all).await, "NoError");
        assert_eq!(stored().await, reply);
    }
    // Evolution returns a message without its tags.
    let before = stored().await;
    set_settings(&server.anna, &settings("Enabled", "None", "Back", "Back")).await;
    assert_eq!(stored().await, before);
}

#[tokio::test]
async fn settings_are_stored_in_the_shared_reply() {
    let server = TestServer::new().await;
    let set = async |settings: String| {
        assert_eq!(set_settings(&server.anna, &settings).await, "NoError");
        out_of_office(&server.scripts(server.anna.id).await)
    };
    let (start, end) = ("2027-02-01T09:00:00", "2027-02-03T17:00:00Z");
    let html = "<html><body>I am <b>away</b></body></html>";
    let scheduled = settings("Scheduled", "All", html, "Ask <brian@example.test>");
    let endless = period("Duration", (start, "9999-12-31T23:59:59.9999999Z"));
    assert_eq!(set(scheduled.clone() + &endless).await.until, "");
    let reply = set(scheduled.clone() + &period("Duration", (start, end))).await;
    assert_eq!((&*reply.text, reply.html.as_deref()), ("I am away", Some(html)));
    assert_eq!((&*reply.from, &*reply.until), ("2027-02-01", "2027-02-03"));
    let response = get_settings(&server.anna).await;
    assert_eq!([response.get("StartTime"), response.get("EndTime")], ["2027-02-01T09:00:00Z", end]);
    assert_eq!(reply.outside, "Ask <brian@example.test>");
    assert_eq!(
        set(settings("Disabled", "All", "", "")).await,
        OutOfOffice { enabled: false, ..reply }
    );

    // Without an external message, the internal one must not reach external senders.
    let reply = set(settings("Enabled", "All", "In hospital", "")).await;
    assert!(
        reply.enabled && reply.colleagues_only && reply.html.is_none() && reply.from.is_empty()
    );
    let external = "<html><body>We are <i>closed</i></body></html>";
    set(settings("Enabled", "All", html, external)).await;
    assert_eq!(get_settings(&server.anna).await.texts("Message"), [html, external]);
    let from_word = format!("<style>{}</style><p><b>Away</b></p>", "p {margin: 0}".repeat(5000));
    let reply = set(settings("Enabled", "All", &from_word, &from_word)).await;
    assert_eq!((&*reply.text, reply.html.as_deref()), ("Away", Some("<p><b>Away</b></p>")));
    let large = format!("<p>Away</p>{}", "<i></i>".repeat(5000));

    for (settings, code) in [
        (scheduled + &period("Duration", (end, start)), "ErrorInvalidScheduledOofDuration"),
        (settings("Enabled", "All", &large, &large), "ErrorInvalidUserOofSettings"),
        (settings("Enabled", "Known", "a", "b"), "ErrorInvalidUserOofSettings"),
    ] {
        assert_eq!(set_settings(&server.anna, &settings).await, code);
    }
}

#[tokio::test]
async fn settings_of_another_mailbox_need_full_access() {
    let server = TestServer::new().await;
    for (access, code) in [
        (None, "ErrorAccessDenied"),
        (Some(ShareAccess::Read), "ErrorAccessDenied"),
        (Some(ShareAccess::Write), "ErrorAccessDenied"),
        (Some(ShareAccess::Own), "NoError"),
    ] {
        server.change(Share::set(server.anna.id, Share::ALL, server.ben.id, access)).await;
        assert_eq!(get_settings(&server.ben).await.codes(), [code]);
        assert_eq!(set_settings(&server.ben, &settings("Enabled", "All", "a", "a")).await, code);
        assert_eq!(out_of_office(&server.scripts(server.anna.id).await).enabled, code == "NoError");
    }
}

#[tokio::test]
async fn working_hours_that_a_client_has_stored_are_published_with_the_free_busy_times() {
    let TestServer { anna, ben, .. } = &TestServer::new().await;
    let half = |name, bias, time, date| {
        format!(
            "<{name}><Bias>{bias}</Bias><ChangeDate><Time>{time}</Time><Date>{date}</Date>\
             <DayOfWeek>0</DayOfWeek></ChangeDate></{name}>"
        )
    };
    let document = format!(
        "\u{feff}<?xml version='1.0'?><Root xmlns='WorkingHours.xsd'><WorkHoursVersion1><TimeZone>\
         <Bias>-60</Bias>{}{}</TimeZone><TimeSlot><Start>07:30:00</Start><End>16:00:00</End>\
         </TimeSlot><WorkDays>Monday Thursday</WorkDays></WorkHoursVersion1></Root>",
        half("Standard", 0, "03:00:00", "00/10/05"),
        half("DaylightSavings", -60, "02:00:00", "0000/03/05"),
    );
    let store = async |verb: &str, document: &str| {
        let request = format!(
            "<{verb}UserConfiguration><UserConfiguration><t:UserConfigurationName Name='WorkHours'>\
             <t:DistinguishedFolderId Id='calendar'/></t:UserConfigurationName><t:XmlData>{}\
             </t:XmlData></UserConfiguration></{verb}UserConfiguration>",
            STANDARD.encode(document)
        );
        anna.ok(&request).await;
        ben.ok(&availability("", &["anna", "ben"], MORNING, "FreeBusy")).await
    };
    let response = store("Create", &document).await;
    let views = response.all("FreeBusyView");
    assert!(views[1].all("WorkingHours").is_empty());
    for (name, expected) in [
        ("Bias", &["-60", "0", "-60"][..]),
        ("Time", &["03:00:00", "02:00:00"]),
        ("DayOrder", &["5", "5"]),
        ("Month", &["10", "3"]),
        ("DayOfWeek", &["Sunday", "Sunday", "Monday Thursday"]),
        ("StartTimeInMinutes", &["450"]),
        ("EndTimeInMinutes", &["960"]),
    ] {
        assert_eq!(views[0].find("WorkingHours").texts(name), expected, "{name}");
    }
    // A client could not read the free/busy times beside an invalid value.
    for invalid in
        [document.replace("Monday", "Montag"), document.replace("16:00", "26:00"), "<".into()]
    {
        assert!(store("Update", &invalid).await.all("WorkingHours").is_empty());
    }
}

const WORK_HOURS: &str = "<t:UserConfigurationName Name='WorkHours'>\
    <t:DistinguishedFolderId Id='calendar'/></t:UserConfigurationName>";

async fn read_work_hours(user: &TestUser) -> String {
    let found =
        user.ok(&format!("<GetUserConfiguration>{WORK_HOURS}</GetUserConfiguration>")).await;
    String::from_utf8(STANDARD.decode(found.texts("XmlData").concat()).unwrap()).unwrap()
}

async fn write_work_hours(user: &TestUser, verb: &str, document: &str) {
    let request = format!(
        "<{verb}UserConfiguration><UserConfiguration>{WORK_HOURS}<t:XmlData>{}</t:XmlData>\
         </UserConfiguration></{verb}UserConfiguration>",
        STANDARD.encode(document)
    );
    user.ok(&request).await;
}

#[tokio::test]
async fn working_hours_are_shared_with_the_other_protocols() {
    let TestServer { anna, ben, .. } = &TestServer::new().await;
    let service = &anna.session.service.calendar;
    let shared = async || service.working_hours(anna.id).await.unwrap();
    let period = |day, start, end| WorkingPeriod { days: vec![day], start, end };
    for (zone, bias) in
        [("Europe/Prague", "-60"), ("Asia/Kolkata", "-330"), ("Australia/Sydney", "-600")]
    {
        let hours = |periods| Some(WorkingHours { time_zone: zone.into(), periods });
        let split =
            hours(vec![period(Weekday::Sunday, 480, 720), period(Weekday::Sunday, 780, 1440)]);
        service.set_working_hours(anna.id, anna.id, split.clone()).await.unwrap();
        let response = ben.ok(&availability("", &["anna"], MORNING, "FreeBusy")).await;
        let published = response.find("WorkingHours");
        assert_eq!(published.texts("Bias")[0], bias);
        assert_eq!(published.texts("EndTimeInMinutes"), ["720", "1440"]);

        // A client that saves what it has read must not join the periods or change the zone.
        let document = read_work_hours(anna).await;
        assert!(document.contains("<Start>08:00:00</Start><End>23:59:59</End>"), "{document}");
        write_work_hours(anna, "Update", &format!("{document}\n")).await;
        assert_eq!(shared().await, split);
        assert_eq!(read_work_hours(anna).await, format!("{document}\n"));
        write_work_hours(anna, "Update", &document.replace("Sunday", "Friday")).await;
        assert_eq!(shared().await, hours(vec![period(Weekday::Friday, 480, 1440)]));
    }
    let document = read_work_hours(anna).await;
    service.set_working_hours(anna.id, anna.id, None).await.unwrap();
    let response = ben.ok(&availability("", &["anna"], MORNING, "FreeBusy")).await;
    assert!(response.all("WorkingHours").is_empty());
    write_work_hours(anna, "Create", &document).await;
    let created = shared().await;
    assert_eq!(created.as_ref().unwrap().time_zone, "Australia/Sydney");

    // An earlier release has stored only the configuration object.
    let forget = Change::remove::<posthouse_calendar::WorkingHoursSetting>(anna.id);
    posthouse_items::client_data::write(&anna.session, anna.id, vec![forget]).await.unwrap();
    assert_eq!(shared().await, None);
    let response = ben.ok(&availability("", &["anna"], MORNING, "FreeBusy")).await;
    assert_eq!(response.texts("StartTimeInMinutes"), ["480"]);
    assert_eq!(shared().await, created);

    anna.ok(&format!("<DeleteUserConfiguration>{WORK_HOURS}</DeleteUserConfiguration>")).await;
    assert_eq!(shared().await, None);
}
