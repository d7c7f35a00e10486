//! Tests FindItem.

mod query_strings;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Share, ShareAccess};
use posthouse_items::Class;
use posthouse_net::xml::Element;
use posthouse_store::{Flags, MailboxId, Message, NewItem};
use proptest::{prelude::*, sample::select, strategy::ValueTree, test_runner::TestRunner};

use crate::support::{Descendants, TestServer, TestUser};

const INBOX: &str = "<t:DistinguishedFolderId Id='inbox'/>";
pub const ANNAS_CALENDAR: &str = "<t:DistinguishedFolderId Id='calendar'><t:Mailbox>\
    <t:EmailAddress>anna@example.test</t:EmailAddress></t:Mailbox></t:DistinguishedFolderId>";
/// 2027-01-15T08:00:00Z in milliseconds.
const RECEIVED: u64 = 1_800_000_000_000;

/// Returns the path for `item:Subject`, or for a tag with its type such as `0x37 String`.
pub fn path(name: &str) -> String {
    match name.split_once(' ') {
        Some((tag, kind)) => {
            format!("<t:ExtendedFieldURI PropertyTag='{tag}' PropertyType='{kind}'/>")
        }
        None => format!("<t:FieldURI FieldURI='{name}'/>"),
    }
}

pub fn compare(operator: &str, name: &str, value: &str) -> String {
    let value =
        format!("<t:FieldURIOrConstant><t:Constant Value='{value}'/></t:FieldURIOrConstant>");
    format!("<t:{operator}>{}{value}</t:{operator}>", path(name))
}

fn compare_properties(operator: &str, left: &str, right: &str) -> String {
    let right = format!("<t:FieldURIOrConstant>{}</t:FieldURIOrConstant>", path(right));
    format!("<t:{operator}>{}{right}</t:{operator}>", path(left))
}

fn contains(name: &str, mode: &str, comparison: &str, text: &str) -> String {
    let attributes = format!("ContainmentMode='{mode}' ContainmentComparison='{comparison}'");
    format!("<t:Contains {attributes}>{}<t:Constant Value='{text}'/></t:Contains>", path(name))
}

fn excludes(name: &str, mask: &str) -> String {
    format!("<t:Excludes>{}<t:Bitmask Value='{mask}'/></t:Excludes>", path(name))
}

pub fn restriction(expression: &str) -> String {
    format!("<Restriction>{expression}</Restriction>")
}

fn sorted(keys: &[(&str, &str)]) -> String {
    let key = |(name, order): &(&str, &str)| {
        format!("<t:FieldOrder Order='{order}'>{}</t:FieldOrder>", path(name))
    };
    format!("<SortOrder>{}</SortOrder>", keys.iter().map(key).collect::<String>())
}

fn request(folders: &str, criteria: &str) -> String {
    format!(
        "<FindItem Traversal='Shallow'><ItemShape><t:BaseShape>IdOnly</t:BaseShape>\
         <t:AdditionalProperties>{}{}</t:AdditionalProperties></ItemShape>{criteria}\
         <ParentFolderIds>{folders}</ParentFolderIds></FindItem>",
        path("item:Subject"),
        path("contacts:DisplayName"),
    )
}

pub async fn subjects(user: &TestUser, folder: &str, criteria: &str) -> Vec<String> {
    user.ok(&request(folder, criteria)).await.texts("Subject")
}

/// Returns the first letter of each subject.
fn initials(response: &Element) -> String {
    response.texts("Subject").iter().filter_map(|subject| subject.chars().next()).collect()
}

async fn append(user: &TestUser, messages: Vec<NewItem>) {
    user.session.store_client(MailboxId(user.id.0)).append("INBOX", messages).await.unwrap();
}

/// Stores the messages A to F, which are received in this order at intervals of 1.5 seconds.
async fn server_with_mail() -> TestServer {
    let rows: [(_, _, _, _, &[&str]); 6] = [
        ("Annual budget", "Zoe <zoe@x.test>", "", Flags::SEEN, &["Red"]),
        ("Budgeting tips", "yann@x.test", "Importance: high\r\n", Flags::FLAGGED, &[]),
        (
            "Café Köln",
            "\"Berg, Xena\" <xb@y.test>",
            "",
            Flags::SEEN | Flags::ANSWERED,
            &["Red", "To_do"],
        ),
        ("Draft overbudget", "Will <w@y.test>", "Importance: low\r\n", 0, &["$Forwarded"]),
        (
            "Empty",
            "Zoe <zoe@x.test>",
            "Importance: high\r\n",
            Flags::FLAGGED | Flags::SEEN,
            &["To_do"],
        ),
        ("Final BUDGET plan", "Uma <u@z.test>", "", Flags::ANSWERED, &["$Forwarded"]),
    ];
    let messages = (0..).zip(rows).map(|(n, (subject, from, more, system, keywords))| {
        let text = format!(
            "From: {from}\r\nTo: anna@example.test\r\nSubject: {subject}\r\nMessage-ID: <m{n}@x.test>\r\n\
             Date: {} Jan 2027 23:30:00 -1100\r\n{more}\r\nText number{n} {}\r\n",
            9 - n,
            "filler ".repeat(n as usize * 20),
        );
        let flags = Flags { system, keywords: keywords.iter().map(|word| word.to_string()).collect() };
        NewItem { message: Message(text.into()), flags, received: Timestamp(RECEIVED + n * 1500) }
    });
    let server = TestServer::new().await;
    append(&server.anna, messages.collect()).await;
    server
}

#[tokio::test]
async fn restrictions_compare_by_the_type_of_the_property() {
    let server = server_with_mail().await;
    let subject = |mode, comparison, text| contains("item:Subject", mode, comparison, text);
    let unread = compare("IsEqualTo", "message:IsRead", "0");
    let flagged = format!("<t:Exists>{}</t:Exists>", path("4240 Integer"));
    let header = "<t:Exists><t:IndexedFieldURI FieldURI='item:InternetMessageHeader' \
        FieldIndex='importance'/></t:Exists>";
    for (expression, expected) in [
        (String::new(), "FEDCBA"),
        (subject("Substring", "IgnoreCase", "budget"), "FDBA"),
        (subject("Substring", "Exact", "budget"), "DA"),
        (subject("Prefixed", "IgnoreCase", "budget"), "B"),
        (subject("PrefixOnWords", "IgnoreCase", "budget"), "FBA"),
        (subject("ExactPhrase", "IgnoreCase", "budget"), "FA"),
        (subject("FullString", "IgnoreCase", "cafe koln"), ""),
        (subject("FullString", "IgnoreCaseAndNonSpacingCharacters", "cafe koln"), "C"),
        // Evolution searches bodies in this way.
        (contains("item:Body", "Substring", "IgnoreCase", "NUMBER3 filler"), "D"),
        (compare("IsEqualTo", "message:From", "ZOE@x.test"), "EA"),
        (compare("IsEqualTo", "0x0C1A String", "Berg, Xena"), "C"),
        (compare("IsEqualTo", "0x1035 String", "&lt;m1@x.test>"), "B"),
        (compare("IsEqualTo", "item:Categories", "to do"), "EC"),
        (compare("IsGreaterThan", "item:Importance", "Low"), "FECBA"),
        (compare("IsEqualTo", "0x17 Integer", "2"), "EB"),
        (compare("IsLessThan", "item:Size", "90"), ""),
        (compare("IsEqualTo", "item:DateTimeReceived", "2027-01-15T09:00:01+01:00"), "B"),
        (compare("IsLessThanOrEqualTo", "item:DateTimeSent", "2027-01-06T10:30:00Z"), "FE"),
        (compare("IsNotEqualTo", "0x1081 Integer", "102"), "EDBA"),
        (compare_properties("IsLessThan", "item:DateTimeSent", "0x0E06 SystemTime"), "FEDCBA"),
        (excludes("0x0E07 Integer", "0x1"), "FDB"),
        (format!("<t:And>{unread}<t:Not>{flagged}</t:Not></t:And>"), "FD"),
        (format!("<t:Or>{unread}{flagged}</t:Or>"), "FEDB"),
        (header.into(), "EDB"),
    ] {
        let response = server.anna.ok(&request(INBOX, &restriction(&expression))).await;
        assert_eq!(initials(&response), expected, "{expression}");
    }
}

fn expressions() -> impl Strategy<Value = String> {
    let constants: [(&[&str], &[&str]); 8] = [
        (&["message:IsRead", "0x0E69 Boolean"], &["true", "0"]),
        (&["item:Size", "0x0E08 Integer"], &["-1", "0", "149", "450", "9999999999"]),
        (
            &["item:DateTimeReceived", "0x0E06 SystemTime"],
            &["1960-01-01T00:00:00Z", "2027-01-15T08:00:01Z", "2027-01-15T08:00:03Z"],
        ),
        (&["item:DateTimeSent"], &["2027-01-07T10:30:00Z", "2027-01-07T00:00:00Z"]),
        (&["0x1080 Integer", "0x1081 Integer", "0x1090 Integer"], &["2", "102", "104", "262"]),
        (&["item:Flag"], &["Flagged", "NotFlagged"]),
        (&["item:Categories"], &["red", "To do", "$Forwarded", "o"]),
        (
            &[
                "item:Subject",
                "message:From",
                "0x42 String",
                "message:InternetMessageId",
                "item:Body",
            ],
            &["", "budget", "É KÖ", "cafe", "Berg, Xena", "zoe@x.test", "&lt;m2@x.test>", "r4 fi"],
        ),
    ];
    let operands =
        select(constants.to_vec()).prop_flat_map(|(names, values)| (select(names), select(values)));
    let operators = "IsEqualTo IsNotEqualTo IsLessThan IsLessThanOrEqualTo IsGreaterThan \
        IsGreaterThanOrEqualTo Exists FullString Prefixed Substring PrefixOnWords ExactPhrase";
    let operators = select(Vec::from_iter(operators.split_whitespace()));
    let comparisons = select(&["Exact", "IgnoreCase", "Loose"][..]);
    let leaf =
        (operators, operands, comparisons).prop_map(|(operator, (name, value), comparison)| {
            match operator {
                "Exists" => format!("<t:Exists>{}</t:Exists>", path(name)),
                _ if operator.starts_with("Is") => compare(operator, name, value),
                mode => contains(name, mode, comparison, value),
            }
        });
    leaf.prop_recursive(2, 4, 2, |inner| {
        (select(&["And", "Or", "Not"][..]), inner.clone(), inner).prop_map(|(name, one, other)| {
            format!("<t:{name}>{one}{}</t:{name}>", if name == "Not" { "" } else { &other })
        })
    })
}

#[tokio::test]
async fn the_store_and_the_general_evaluator_find_the_same_messages() {
    let (server, mut runner) = (server_with_mail().await, TestRunner::deterministic());
    // This alternative matches nothing, and the store cannot evaluate it.
    let never = compare_properties("IsLessThan", "item:Size", "item:Size");
    let (strategy, mut partial_results) = (expressions(), 0);
    for _ in 0..150 {
        let expression = strategy.new_tree(&mut runner).unwrap().current();
        let general = restriction(&format!("<t:Or>{expression}{never}</t:Or>"));
        let expected = subjects(&server.anna, INBOX, &general).await;
        let found = subjects(&server.anna, INBOX, &restriction(&expression)).await;
        assert_eq!(found, expected, "{expression}");
        partial_results += usize::from((1..6).contains(&found.len()));
    }
    assert!(partial_results > 30, "{partial_results}");
}

#[tokio::test]
async fn results_are_sorted_and_paged() {
    let server = server_with_mail().await;
    let indexed = |offset, base| {
        format!(
            "<IndexedPageItemView MaxEntriesReturned='2' Offset='{offset}' BasePoint='{base}'/>"
        )
    };
    let seek = format!(
        "<SeekToConditionPageItemView MaxEntriesReturned='2' BasePoint='Beginning'><t:Condition>{}\
         </t:Condition></SeekToConditionPageItemView>",
        compare("IsEqualTo", "item:Importance", "Low")
    );
    let fraction = "<FractionalPageItemView MaxEntriesReturned='2' Numerator='1' Denominator='2'/>";
    let by_importance = sorted(&[("item:Importance", "Descending"), ("item:Size", "Ascending")]);
    let text = "<QueryString>subject:budget</QueryString>";
    let unread = restriction(&compare("IsEqualTo", "message:IsRead", "false"));
    // The attributes are the next offset, the total, and whether the page is the last one.
    for (criteria, expected, attributes) in [
        (indexed(1, "Beginning"), "ED", "3 6 false"),
        (indexed(5, "Beginning"), "A", "6 6 true"),
        (indexed(9, "Beginning"), "", "6 6 true"),
        (indexed(1, "End"), "CB", "3 6 false"),
        (fraction.into(), "CB", "5 6 6 false"),
        (seek, "DC", "4 6 false"),
        (sorted(&[("item:DateTimeSent", "Descending")]), "ABCDEF", "6 6 true"),
        (sorted(&[("message:From", "Ascending")]), "CFDBAE", "6 6 true"),
        (by_importance.clone(), "BEACFD", "6 6 true"),
        (indexed(1, "Beginning") + text, "BA", "3 3 true"),
        (by_importance + text, "BAF", "3 3 true"),
        (unread + text, "FB", "2 2 true"),
    ] {
        let response = server.anna.ok(&request(INBOX, &criteria)).await;
        let found = response.find("RootFolder").attributes.iter().map(|(_, value)| value.as_str());
        let found = (initials(&response), Vec::from_iter(found).join(" "));
        assert_eq!(found, (expected.into(), attributes.into()), "{criteria}");
    }
}

#[tokio::test]
async fn each_folder_has_a_response_and_invalid_requests_name_their_fault() {
    let server = server_with_mail().await;
    let folders = format!("<t:DistinguishedFolderId Id='outbox'/>{ANNAS_CALENDAR}{INBOX}");
    let response = server.ben.call(&request(&folders, "")).await;
    assert_eq!(response.codes(), ["NoError", "ErrorFolderNotFound", "NoError"]);
    for traversal in ["Associated", "SoftDeleted"] {
        let response = server.anna.ok(&request(INBOX, "").replace("Shallow", traversal)).await;
        assert_eq!(response.find("RootFolder").attribute("TotalItemsInView"), Some("0"));
    }
    let view = |end| {
        format!("<CalendarView StartDate='2027-01-01T00:00:00Z' EndDate='{end}-01-01T00:00:00Z'/>")
    };
    for (criteria, code) in [
        (restriction(&excludes("item:Size", "1").repeat(251)), "RestrictionTooLong"),
        (restriction("<t:Near/>"), "InvalidRestriction"),
        (restriction(&compare("IsEqualTo", "item:Colour", "red")), "UnsupportedPathForQuery"),
        (restriction(&compare("IsEqualTo", "item:Size", "big")), "InvalidValueForProperty"),
        (view(2030), "CalendarViewRangeTooBig"),
        ("<GroupBy Order='Ascending'/>".into(), "UnsupportedPathForSortGroup"),
        ("<IndexedPageItemView Offset='-1'/>".into(), "InvalidIndexedPagingParameters"),
        ("<IndexedPageItemView MaxEntriesReturned='0'/>".into(), "InvalidPagingMaxRows"),
        (
            "<FractionalPageItemView Numerator='0' Denominator='0'/>".into(),
            "InvalidFractionalPagingParameters",
        ),
        (format!("<QueryString>{}</QueryString>", "a ".repeat(101)), "QueryFilterTooLong"),
        (view(2028), "CalendarFolderIsInvalidForCalendarView"),
        (view(2026), "CalendarEndDateIsEarlierThanStartDate"),
    ] {
        assert_eq!(
            server.anna.call(&request(INBOX, &criteria)).await.codes(),
            [format!("Error{code}")]
        );
    }
}

#[tokio::test]
async fn a_large_folder_is_searched_only_by_the_store() {
    let server = server_with_mail().await;
    let (message, flags) = (Message("Subject: Old\r\n\r\n".into()), Flags::default());
    let old = NewItem { message, flags, received: Timestamp(1000) };
    for _ in 0..10 {
        append(&server.anna, vec![old.clone(); 1000]).await;
    }
    let page = "<IndexedPageItemView MaxEntriesReturned='4' Offset='0' BasePoint='Beginning'/>";
    let high = compare("IsEqualTo", "item:Importance", "High");
    let recent = compare("IsGreaterThan", "item:DateTimeReceived", "2027-01-01T00:00:00Z");
    for (expression, expected) in [
        (compare("IsEqualTo", "message:IsRead", "false"), "FDBO"),
        (compare("IsEqualTo", "item:Categories", "Red"), "CA"),
        (compare("IsEqualTo", "0x1090 Integer", "2"), "EB"),
        (contains("item:Subject", "Prefixed", "Exact", "Budget"), "B"),
        (format!("<t:And>{high}{recent}</t:And>"), "EB"),
    ] {
        let response = server.anna.ok(&request(INBOX, &(restriction(&expression) + page))).await;
        assert_eq!(initials(&response), expected, "{expression}");
    }
    let response = server.anna.call(&request(INBOX, &(restriction(&high) + page))).await;
    assert_eq!(response.codes(), ["ErrorExceededFindCountLimit"]);
}

/// Gives Anna a daily event and a private one, and shares her calendar with Ben.
pub async fn share_calendar(server: &TestServer, access: ShareAccess) {
    for (uid, start, lines) in [
        ("daily", "0900", "SUMMARY:Daily\r\nRRULE:FREQ=DAILY;COUNT=5"),
        ("private", "1200", "SUMMARY:Secret\r\nCLASS:PRIVATE"),
    ] {
        let text = format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:{uid}\r\n\
             DTSTAMP:20270101T000000Z\r\nDTSTART:20270301T{start}00Z\r\nDURATION:PT1H\r\n{lines}\r\n\
             END:VEVENT\r\nEND:VCALENDAR\r\n"
        );
        server.anna.put_object(Class::Calendar, &format!("{uid}.ics"), &text).await;
    }
    let folder = server.anna.object_folder(Class::Calendar).await.view.folder.id.0;
    server.change(Share::set(server.anna.id, folder, server.ben.id, Some(access))).await;
}

#[tokio::test]
async fn calendars_list_occurrences_and_never_match_redacted_content() {
    let server = TestServer::new().await;
    share_calendar(&server, ShareAccess::Read).await;
    let view = "<CalendarView StartDate='2027-03-01T00:00:00Z' EndDate='2027-03-03T00:00:00Z'/>";
    assert_eq!(subjects(&server.anna, ANNAS_CALENDAR, view).await, ["Daily", "Secret", "Daily"]);
    for criteria in [
        restriction(&contains("item:Subject", "Prefixed", "IgnoreCase", "sec")),
        restriction(&compare("IsGreaterThan", "0x37 String", "s")),
        "<QueryString>secret</QueryString>".into(),
    ] {
        assert_eq!(subjects(&server.anna, ANNAS_CALENDAR, &criteria).await, ["Secret"]);
        assert!(subjects(&server.ben, ANNAS_CALENDAR, &criteria).await.is_empty(), "{criteria}");
    }
}

#[tokio::test]
async fn contacts_are_found_by_name_range_and_by_entry() {
    let server = TestServer::new().await;
    for name in ["Dora", "bert", "Carla", "Adam"] {
        let card = format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{name}\r\nFN:{name}\r\nN:{name};;;;\r\n\
             EMAIL:{name}@x.test\r\nEND:VCARD\r\n"
        );
        server.anna.put_object(Class::Contacts, &format!("{name}.vcf"), &card).await;
    }
    let by_entry = "<t:Contains><t:IndexedFieldURI FieldURI='contacts:EmailAddress' \
        FieldIndex='EmailAddress1'/><t:Constant Value='dora@'/></t:Contains>";
    for (criteria, expected) in [
        (String::new(), "Adam Carla bert Dora"),
        ("<ContactsView InitialName='B' FinalName='c'/>".into(), "bert Carla"),
        (restriction(by_entry), "Dora"),
    ] {
        let request = request("<t:DistinguishedFolderId Id='contacts'/>", &criteria);
        assert_eq!(server.anna.ok(&request).await.texts("DisplayName").join(" "), expected);
    }
}
