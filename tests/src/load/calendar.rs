//! The CalDAV operations of the load clients.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};

use super::{Endpoint, LoadOptions, web::exchange};
use crate::{
    checker::meetings::Meetings,
    cluster::TestCluster,
    dav::{PRINCIPAL, event, principal},
    ledger::Outcome,
    node::PASSWORD,
};

/// The user who sends the invitations.
pub const ORGANIZER: &str = "chen";
/// The invited user, whose INBOX receives no other mail.
pub const GUEST: &str = "admin";

/// A client for a user's default calendar on one node. It opens a new connection for each request.
pub(super) struct Planner {
    endpoint: Endpoint,
    patience: Duration,
    sign: String,
    path: String,
}

impl Planner {
    pub(super) fn new(endpoint: &Endpoint, user: &str, patience: Duration) -> Result<Self> {
        let sign = STANDARD.encode(format!("{user}@example.test:{PASSWORD}"));
        let mut planner =
            Self { endpoint: endpoint.clone(), patience, sign, path: "/dav/".to_owned() };
        let (_, text) = planner.ask("PROPFIND", "", "Depth: 0", PRINCIPAL)?;
        planner.path = format!("/dav/cal/{}/calendar/", principal(&text)?);
        Ok(planner)
    }

    fn ask(&self, method: &str, name: &str, header: &str, body: &str) -> Result<(u16, String)> {
        let Self { endpoint, patience, sign, path } = self;
        let head = format!(
            "{method} {path}{name} HTTP/1.1\r\nAuthorization: Basic {sign}\r\n{header}\r\n"
        );
        let (status, _, text) = exchange(endpoint.https, &endpoint.tls, *patience, &head, body)?;
        Ok((status, text))
    }

    /// Stores an event with [`ATTENDEE`]. The date is in the future under any clock fault, because
    /// no invitations are sent for past events.
    pub(super) fn invite(&self, id: &str) -> Outcome {
        let lines = format!(
            "SUMMARY:{id}\r\nDTSTART:20990105T090000Z\r\nDURATION:PT1H\r\nORGANIZER:mailto:{ORGANIZER}@example.test\r\n\
             ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{GUEST}@example.test"
        );
        let headers = "If-None-Match: *\r\nContent-Type: text/calendar";
        match self.ask("PUT", &format!("{id}.ics"), headers, &event(id, &lines)) {
            Ok((201, _)) => Outcome::Done,
            Ok((status, text)) => super::refused(status >= 500, format!("{status} {text}")),
            Err(error) => Outcome::Unknown(format!("{error:#}")),
        }
    }

    /// Returns the summaries of the events that start with `prefix`.
    fn subjects(&self, begin: &str) -> Result<Vec<String>> {
        let query = format!(
            "<calendar-query xmlns='urn:ietf:params:xml:ns:caldav'><prop xmlns='DAV:'><calendar-data xmlns='urn:ietf:params:xml:ns:caldav'/></prop>\
             <filter><comp-filter name='VCALENDAR'><comp-filter name='VEVENT'><prop-filter name='SUMMARY'><text-match>{begin}</text-match>\
             </prop-filter></comp-filter></comp-filter></filter></calendar-query>"
        );
        let (status, text) = self.ask("REPORT", "", "Depth: 1", &query)?;
        ensure!(status == 207 && !text.contains(" 507 "), "{status} {text:.300}");
        Ok(text.lines().filter_map(|line| id_in(line.strip_prefix("SUMMARY:")?, begin)).collect())
    }
}

/// Returns the prefix of a load's event ids, which is followed by a number.
pub(super) fn begin(options: &LoadOptions) -> String {
    format!("{}-meeting-", options.tag)
}

fn id_in(text: &str, begin: &str) -> Option<String> {
    let number: String =
        text.split_once(begin)?.1.chars().take_while(char::is_ascii_digit).collect();
    Some(format!("{begin}{number}"))
}

/// Waits until the queue is empty, and reads a load's events and invitations through one node.
pub fn last_meetings(
    cluster: &TestCluster,
    number: usize,
    options: &LoadOptions,
) -> Result<Meetings> {
    cluster.wait_until_delivered()?;
    let (endpoint, patience) = (Endpoint::of(cluster, number)?, Duration::from_secs(60));
    let begin = begin(options);
    let subjects = |user| Planner::new(&endpoint, user, patience)?.subjects(&begin).context(user);
    let mut imap = endpoint.imap(GUEST, patience)?;
    imap.ok("EXAMINE INBOX")?;
    let lines = imap.ok("UID FETCH 1:* (BODY.PEEK[HEADER.FIELDS (SUBJECT)])")?;
    let invitations = lines.iter().filter_map(|line| id_in(line, &begin)).collect();
    Ok(Meetings { events: subjects(ORGANIZER)?, invitations, copies: subjects(GUEST)? })
}
