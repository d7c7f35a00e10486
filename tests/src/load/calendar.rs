//! The CalDAV operations of the load clients.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};

use super::{LoadOptions, NodeEndpoint, api::http_request};
use crate::{
    checker::meetings::FinalMeetings,
    cluster::TestCluster,
    dav::{PRINCIPAL_PROPFIND, event, parse_principal_id},
    history::OpOutcome,
    node::PASSWORD,
};

/// The user who sends the invitations.
pub const ORGANIZER: &str = "chen";
/// The invited user, whose INBOX receives no other mail.
pub const ATTENDEE: &str = "admin";

/// A client for a user's default calendar on one node. It opens a new connection for each request.
pub(super) struct CalendarClient {
    endpoint: NodeEndpoint,
    timeout: Duration,
    credentials: String,
    path: String,
}

impl CalendarClient {
    pub(super) fn new(endpoint: &NodeEndpoint, user: &str, timeout: Duration) -> Result<Self> {
        let credentials = STANDARD.encode(format!("{user}@example.test:{PASSWORD}"));
        let mut client =
            Self { endpoint: endpoint.clone(), timeout, credentials, path: "/dav/".to_owned() };
        let (_, text) = client.send_request("PROPFIND", "", "Depth: 0", PRINCIPAL_PROPFIND)?;
        client.path = format!("/dav/cal/{}/calendar/", parse_principal_id(&text)?);
        Ok(client)
    }

    fn send_request(
        &self,
        method: &str,
        name: &str,
        header: &str,
        body: &str,
    ) -> Result<(u16, String)> {
        let Self { endpoint, timeout, credentials, path } = self;
        let head = format!(
            "{method} {path}{name} HTTP/1.1\r\nAuthorization: Basic {credentials}\r\n{header}\r\n"
        );
        let (status, _, text) = http_request(endpoint.https, &endpoint.tls, *timeout, &head, body)?;
        Ok((status, text))
    }

    /// Stores an event with [`ATTENDEE`]. The date is in the future under any clock fault, because
    /// no invitations are sent for past events.
    pub(super) fn invite(&self, id: &str) -> OpOutcome {
        let lines = format!(
            "SUMMARY:{id}\r\nDTSTART:20990105T090000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:{ORGANIZER}@example.test\r\n\
             ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{ATTENDEE}@example.test"
        );
        let headers = "If-None-Match: *\r\nContent-Type: text/calendar";
        match self.send_request("PUT", &format!("{id}.ics"), headers, &event(id, &lines)) {
            Ok((201, _)) => OpOutcome::Done,
            Ok((status, text)) => super::rejection(status >= 500, format!("{status} {text}")),
            Err(error) => OpOutcome::Unknown(format!("{error:#}")),
        }
    }

    /// Returns the summaries of the events that start with `prefix`.
    fn subjects(&self, prefix: &str) -> Result<Vec<String>> {
        let query = format!(
            "<calendar-query xmlns='urn:ietf:params:xml:ns:caldav'><prop xmlns='DAV:'><calendar-data xmlns='urn:ietf:params:xml:ns:caldav'/></prop>\
             <filter><comp-filter name='VCALENDAR'><comp-filter name='VEVENT'><prop-filter name='SUMMARY'><text-match>{prefix}</text-match>\
             </prop-filter></comp-filter></comp-filter></filter></calendar-query>"
        );
        let (status, text) = self.send_request("REPORT", "", "Depth: 1", &query)?;
        ensure!(status == 207 && !text.contains(" 507 "), "{status} {text:.300}");
        Ok(text
            .lines()
            .filter_map(|line| extract_id(line.strip_prefix("SUMMARY:")?, prefix))
            .collect())
    }
}

/// Returns the prefix of a load's event ids, which is followed by a number.
pub(super) fn id_prefix(options: &LoadOptions) -> String {
    format!("{}-meeting-", options.tag)
}

fn extract_id(text: &str, prefix: &str) -> Option<String> {
    let number: String =
        text.split_once(prefix)?.1.chars().take_while(char::is_ascii_digit).collect();
    Some(format!("{prefix}{number}"))
}

/// Waits until the queue is empty, and reads a load's events and invitations through one node.
pub fn read_final_meetings(
    cluster: &TestCluster,
    number: usize,
    options: &LoadOptions,
) -> Result<FinalMeetings> {
    cluster.wait_until_delivered()?;
    let (endpoint, timeout) = (NodeEndpoint::for_node(cluster, number)?, Duration::from_secs(60));
    let prefix = id_prefix(options);
    let subjects =
        |user| CalendarClient::new(&endpoint, user, timeout)?.subjects(&prefix).context(user);
    let mut imap = endpoint.imap(ATTENDEE, timeout)?;
    imap.ok("EXAMINE INBOX")?;
    let lines = imap.ok("UID FETCH 1:* (BODY.PEEK[HEADER.FIELDS (SUBJECT)])")?;
    let invitations = lines.iter().filter_map(|line| extract_id(line, &prefix)).collect();
    Ok(FinalMeetings { events: subjects(ORGANIZER)?, invitations, copies: subjects(ATTENDEE)? })
}
