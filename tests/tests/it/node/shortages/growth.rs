//! Measures the cost of large calendars at two sizes.

use std::fs;

use anyhow::{Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::DavClient,
    node::TestNode,
};

use super::{measure, soap};
use crate::{cluster::user_data::client::Client, node::compatibility::mock_servers::serve_file};

fn calendar(components: &str) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//example.test//test//EN\r\n{components}END:VCALENDAR\r\n"
    )
}

fn event(uid: usize, lines: &str) -> String {
    format!(
        "BEGIN:VEVENT\r\nUID:{uid}\r\nDTSTAMP:20260101T000000Z\r\nSUMMARY:Tide {uid}\r\n{lines}\r\nEND:VEVENT\r\n"
    )
}

/// Returns small events that share a time zone with 200 changes.
fn feed(events: usize) -> String {
    let change = |year, name, (month, from, to)| {
        format!(
            "BEGIN:{name}\r\nDTSTART:{year}{month}01T020000\r\nTZOFFSETFROM:{from}\r\nTZOFFSETTO:{to}\r\nEND:{name}\r\n"
        )
    };
    let changes = String::from_iter((1950..2050).flat_map(|year| {
        [
            change(year, "DAYLIGHT", ("04", "+0100", "+0200")),
            change(year, "STANDARD", ("10", "+0200", "+0100")),
        ]
    }));
    let events =
        String::from_iter((0..events).map(|uid| event(uid, "DTSTART;TZID=Coast:20400105T090000")));
    calendar(&format!("BEGIN:VTIMEZONE\r\nTZID:Coast\r\n{changes}END:VTIMEZONE\r\n{events}"))
}

#[test]
#[ignore = "run by `tests/tools/bench load`"]
fn feed_with_a_large_time_zone() -> Result<()> {
    for count in [1000, 10_000] {
        let node = TestNode::start()?;
        let file = node.scratch().join("tides.ics");
        fs::write(&file, feed(count))?;
        let url = format!("http://127.0.0.1:{}/tides.ics", serve_file(file)?);
        node.json(["setting", "set", "calendar.internet_calendar_networks", "127.0.0.1"])?;
        measure(&node, &format!("feed of {count} events"), || {
            node.json(["internet-calendar", "add", "Tides", &url])?;
            wait(TIMEOUT, || {
                let list = node.json(["calendar", "list", "public-folders"])?.to_string();
                ensure!(list.contains(&format!("\"objects\":{count}")), "{list}");
                Ok(())
            })
        })?;
    }
    Ok(())
}

#[test]
#[ignore = "run by `tests/tools/bench load`"]
fn calendar_view_of_a_series_with_exceptions() -> Result<()> {
    let view = soap(
        "<FindItem Traversal='Shallow'><ItemShape><t:BaseShape>AllProperties</t:BaseShape></ItemShape>\
         <CalendarView StartDate='2040-01-01T00:00:00Z' EndDate='2040-02-12T00:00:00Z'/>\
         <ParentFolderIds><t:DistinguishedFolderId Id='calendar'/></ParentFolderIds></FindItem>",
    );
    for count in [100, 1000] {
        let node = TestNode::start()?;
        let exceptions = String::from_iter((0..count).map(|number| {
            let day = format!(
                "{}{:02}{:02}",
                2040 + number / 300,
                number % 300 / 25 + 1,
                number % 25 + 1
            );
            event(0, &format!("RECURRENCE-ID:{day}T090000Z\r\nDTSTART:{day}T100000Z"))
        }));
        let series = event(0, "DTSTART:20400101T090000Z\r\nRRULE:FREQ=DAILY");
        DavClient::new(&node, Vec::new(), "anna")?
            .put("series", &calendar(&(series + &exceptions)))?;
        let anna = Client::new(&node, "anna", "example.test")?;
        measure(&node, &format!("20 EWS views of a series with {count} exceptions"), || {
            (0..20).try_for_each(|_| {
                let response = anna.http("POST", "/EWS/Exchange.asmx", "text/xml", &view)?;
                ensure!(response.matches("<t:CalendarItem>").count() == 42, "{response}");
                Ok(())
            })
        })?;
    }
    Ok(())
}
