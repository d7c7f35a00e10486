//! Performs actions on a node by CalDAV, JMAP and mail, and reads the participants' copies.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
};

use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::{Timestamp, ToSpan};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::{DavClient, event},
    node::{PASSWORD, TestNode},
    wire::{LineStream, Smtp, tls_config},
};
use rustls::{ClientConnection, StreamOwned};
use serde_json::{Value, json};

use super::{
    icalendar::{Calendar, Times, property_name},
    model::{ANNA, Action, BOB, CHEN, Change, NAMES, OCCURRENCES, Protocol, ROOM, SERIES},
};

/// A persistent HTTPS connection. Starting curl for each request, as [`DavClient`] does, would take
/// most of the test's time.
struct Connection(BufReader<StreamOwned<ClientConnection, TcpStream>>);

#[derive(Clone, Debug, Default)]
struct Response {
    status: u16,
    schedule_tag: String,
    body: String,
}

impl Connection {
    fn open(node: &TestNode) -> Result<Self> {
        let socket = TcpStream::connect(node.port("https"))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        let tls = ClientConnection::new(tls_config(&node.ca())?, "localhost".try_into()?)?;
        Ok(Self(BufReader::new(StreamOwned::new(tls, socket))))
    }

    /// Sends a request. `request` is the method and the path, and each header ends with CRLF.
    fn send(&mut self, user: &str, request: &str, headers: &str, body: &str) -> Result<Response> {
        let credentials = STANDARD.encode(format!("{user}@example.test:{PASSWORD}"));
        let text = format!(
            "{request} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {credentials}\r\n\
             Content-Length: {}\r\n{headers}\r\n{body}",
            body.len()
        );
        self.0.get_mut().write_all(text.as_bytes())?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(self.0.read_line(&mut head)? > 0, "the node closed the connection");
        }
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
        ensure!(header("transfer-encoding: ").is_none(), "unexpected chunked response: {head}");
        let mut body = vec![0; header("content-length: ").unwrap_or("0").parse()?];
        self.0.read_exact(&mut body)?;
        Ok(Response {
            status: head.split(' ').nth(1).context("no status")?.parse()?,
            schedule_tag: header("schedule-tag: ").unwrap_or_default().to_owned(),
            body: String::from_utf8(body)?,
        })
    }
}

/// The clients of all participants of one meeting.
pub(super) struct Clients<'a> {
    node: &'a TestNode,
    users: &'a [DavClient; 3],
    connection: Connection,
    times: Times,
    uid: String,
    room_id: String,
    /// The present copy of each user.
    current: [Response; 3],
    /// The copy that each user saw after their own last action.
    cached: [Response; 3],
}

impl<'a> Clients<'a> {
    /// Creates a room and a meeting to which everybody is invited. `uid` must be new.
    pub(super) fn create_meeting(
        node: &'a TestNode,
        users: &'a [DavClient; 3],
        uid: String,
        times: Times,
    ) -> Result<Self> {
        let room = format!("room-{uid}");
        let added = node.json(["resource", "add", &room, "--address", &room])?;
        node.json(["resource", "set", &room, "window_days=365"])?;
        let room_id = added["id"].as_str().context("the room has no id")?.to_owned();
        let (connection, (current, cached)) = (Connection::open(node)?, Default::default());
        let mut clients = Self { node, users, connection, times, uid, room_id, current, cached };
        let mut lines = "ORGANIZER:mailto:anna@example.test\r\n".to_owned();
        lines += "ATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.test";
        for address in [BOB, CHEN, ROOM].map(|attendee| clients.address(attendee)) {
            lines += &format!("\r\nATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{address}");
        }
        let text = Calendar::new(&clients.uid, &lines, times).text();
        let created = clients.dav(ANNA, "PUT", "", &text)?;
        ensure!(created.status == 201, "{created:?}");
        clients.synchronise()?;
        clients.cached = clients.current.clone();
        Ok(clients)
    }

    fn address(&self, participant: usize) -> String {
        match participant {
            ROOM => format!("room-{}@example.test", self.uid),
            user => self.users[user].user.clone(),
        }
    }

    fn dav(&mut self, user: usize, method: &str, headers: &str, body: &str) -> Result<Response> {
        let request = format!("{method} {}", self.users[user].event_path(&self.uid));
        let headers = format!("Content-Type: text/calendar\r\n{headers}");
        self.connection.send(NAMES[user], &request, &headers, body)
    }

    fn jmap(&mut self, user: usize, method: &str, mut arguments: Value) -> Result<Value> {
        arguments["accountId"] = jmap_id(&self.users[user].id);
        let using = ["core", "calendars", "principals", "principals:availability"]
            .map(|name| format!("urn:ietf:params:jmap:{name}"));
        let body = json!({ "using": using, "methodCalls": [[method, arguments, "0"]] }).to_string();
        let headers = "Content-Type: application/json\r\n";
        let response = self.connection.send(NAMES[user], "POST /jmap/api", headers, &body)?;
        let parsed: Value = serde_json::from_str(&response.body)?;
        ensure!(parsed["methodResponses"][0][0] == method, "{body}: {parsed}");
        Ok(parsed["methodResponses"][0][1].clone())
    }

    /// Waits until the queue is empty, and then reads all copies. A message leaves the queue only
    /// after it has been applied and the messages that it causes have been queued.
    fn synchronise(&mut self) -> Result<()> {
        wait(TIMEOUT, || {
            let queue = self.connection.send("admin", "GET /api/v1/queue", "", "")?;
            ensure!(queue.body == "[]", "the queue is not empty: {queue:?}");
            Ok(())
        })?;
        for user in [ANNA, BOB, CHEN] {
            self.current[user] = self.dav(user, "GET", "", "")?;
            ensure!(matches!(self.current[user].status, 200 | 404), "{:?}", self.current[user]);
        }
        Ok(())
    }

    /// Returns a user's copy, which has no events if the user does not have the meeting.
    pub(super) fn copy(&self, user: usize) -> Calendar {
        let response = &self.current[user];
        Calendar::parse(if response.status == 200 { &response.body } else { "" }, self.times)
    }

    /// Returns the start and end of each period in which the room is booked.
    pub(super) fn room_bookings(&mut self) -> Result<Vec<(Timestamp, Timestamp)>> {
        let [start, end] = [self.times.origin, self.times.start(OCCURRENCES + 1, 0)];
        let (id, start, end) = (jmap_id(&self.room_id), format!("{start}Z"), format!("{end}Z"));
        let arguments = json!({ "id": id, "utcStart": start, "utcEnd": end });
        let found = self.jmap(ANNA, "Principal/getAvailability", arguments)?;
        let time = |value: &Value| value.as_str().unwrap().parse::<Timestamp>().unwrap();
        let periods = found["list"].as_array().context("no list")?.iter();
        Ok(periods.map(|period| (time(&period["utcStart"]), time(&period["utcEnd"]))).collect())
    }

    /// Performs an action and waits until it has reached everybody.
    pub(super) fn perform(&mut self, action: &Action) -> Result<()> {
        match action.protocol {
            Protocol::CalDav | Protocol::StaleCalDav => self.perform_by_caldav(action)?,
            Protocol::Jmap => self.perform_by_jmap(action)?,
            Protocol::Mail => self.reply_by_mail(action)?,
        }
        self.synchronise()?;
        self.cached[action.actor] = self.current[action.actor].clone();
        Ok(())
    }

    fn perform_by_caldav(&mut self, action: &Action) -> Result<()> {
        let (current, cached) = (&self.current[action.actor], &self.cached[action.actor]);
        // With another Schedule-Tag, the client would get 412 and repeat the action on a new copy.
        let is_stale =
            action.protocol == Protocol::StaleCalDav && cached.schedule_tag == current.schedule_tag;
        let base = if is_stale { cached } else { current };
        let condition = format!("If-Schedule-Tag-Match: {}\r\n", base.schedule_tag);
        let mut calendar = Calendar::parse(&base.body, self.times);
        let response = if action.change == Change::Delete {
            self.dav(action.actor, "DELETE", &condition, "")?
        } else {
            let invited =
                if let Change::Invite(attendee) = action.change { attendee } else { ANNA };
            calendar.edit(action, &self.address(invited));
            self.dav(action.actor, "PUT", &condition, &calendar.text())?
        };
        ensure!(response.status == 204, "the change was refused: {response:?}");
        Ok(())
    }

    fn perform_by_jmap(&mut self, action: &Action) -> Result<()> {
        let &Action { actor, change, target, .. } = action;
        let found =
            self.jmap(actor, "CalendarEvent/query", json!({ "filter": { "uid": self.uid } }))?;
        let mut id = found["ids"][0].as_str().context("JMAP does not find the event")?.to_owned();
        if target != SERIES && !matches!(change, Change::Revert | Change::Restore | Change::Shorten)
        {
            id += &self.copy(actor).recurrence_id(target).strftime("_%Y%m%dT%H%M%S").to_string();
        }
        let found = self.jmap(actor, "CalendarEvent/get", json!({ "ids": [id] }))?;
        let mut arguments = match change {
            // JMAP does not return an occurrence that is already excluded.
            Change::Exclude if actor != ANNA && found["list"][0].is_null() => return Ok(()),
            Change::Exclude | Change::Delete => json!({ "destroy": [id] }),
            _ => json!({ "update": { id: self.jmap_patch(action, &found["list"][0])? } }),
        };
        arguments["sendSchedulingMessages"] = json!(true);
        let result = self.jmap(actor, "CalendarEvent/set", arguments)?;
        let is_done = result["notUpdated"].is_null() && result["notDestroyed"].is_null();
        ensure!(is_done, "the change was refused: {result}");
        Ok(())
    }

    fn jmap_patch(&self, action: &Action, event: &Value) -> Result<Value> {
        let recurrence_id = self.copy(action.actor).recurrence_id(action.target).to_string();
        let uri = |participant| format!("mailto:{}", self.address(participant));
        let path = |participant| {
            let mut all = event["participants"].as_object().into_iter().flatten();
            let found = all.find(|(_, one)| one["calendarAddress"] == uri(participant));
            found.map(|(key, _)| format!("participants/{key}")).context("no such participant")
        };
        let insert = |name: &str, key: String, value: Value| {
            let mut map = event[name].clone();
            map[key] = value;
            json!({ name: map })
        };
        Ok(match action.change {
            Change::Retitle => json!({ "title": format!("Title {}", action.id) }),
            Change::Move => {
                json!({ "start": self.times.start(action.target, action.id).to_string() })
            }
            Change::Revert | Change::Restore => {
                json!({ format!("recurrenceOverrides/{recurrence_id}"): null })
            }
            Change::Shorten => {
                let mut kept =
                    event["recurrenceOverrides"].as_object().cloned().unwrap_or_default();
                kept.retain(|id, _| *id < recurrence_id);
                let until = self.times.until(action.target).to_string();
                json!({ "recurrenceRule/count": null, "recurrenceRule/until": until, "recurrenceOverrides": kept })
            }
            Change::Invite(attendee) => {
                json!({ "participants/new": { "calendarAddress": uri(attendee), "expectReply": true, "participationStatus": "needs-action" } })
            }
            Change::Uninvite(attendee) => json!({ path(attendee)?: null }),
            Change::Reply(partstat) => {
                json!({ path(action.actor)? + "/participationStatus": partstat.to_lowercase() })
            }
            Change::Alarm => {
                let trigger = json!({ "@type": "OffsetTrigger", "offset": action.setting() });
                insert("alerts", "new".to_owned(), json!({ "trigger": trigger }))
            }
            Change::Category => insert("keywords", action.setting(), json!(true)),
            Change::Private => json!({ "privacy": "private" }),
            Change::Exclude | Change::Delete => bail!("{action:?} is not an update"),
        })
    }

    fn reply_by_mail(&mut self, action: &Action) -> Result<()> {
        let Change::Reply(partstat) = action.change else { bail!("{action:?} is not a reply") };
        let from = self.address(action.actor);
        let mut lines = self.copy(action.actor).component(action.target).0.clone();
        let copied = ["SEQUENCE", "DTSTART", "RECURRENCE-ID", "ORGANIZER"];
        lines.retain(|line| copied.contains(&property_name(line)));
        lines.push(format!("ATTENDEE;PARTSTAT={partstat}:mailto:{from}"));
        // The id orders the replies that are written within one second.
        let stamp = (Timestamp::now() + (action.id as i64).seconds()).strftime("%Y%m%dT%H%M%SZ");
        let reply = event(&self.uid, &lines.join("\r\n"))
            .replace("DTSTAMP:20260101T000000Z", &format!("DTSTAMP:{stamp}"))
            .replace("BEGIN:VEVENT", "METHOD:REPLY\r\nBEGIN:VEVENT");
        let mut smtp =
            Smtp::greet(LineStream::tls(self.node.port("submissions"), &self.node.ca())?)?;
        for command in [
            format!("AUTH PLAIN {}", STANDARD.encode(format!("\0{from}\0{PASSWORD}"))),
            format!("MAIL FROM:<{from}>"),
            "RCPT TO:<anna@example.test>".to_owned(),
            "DATA".to_owned(),
            format!(
                "From: {from}\r\nTo: anna@example.test\r\nSubject: Reply\r\nMIME-Version: 1.0\r\n\
                 Content-Type: text/calendar; method=REPLY\r\n\r\n{reply}."
            ),
        ] {
            let response = smtp.command(&command)?;
            ensure!(response.starts_with(['2', '3']), "{command}: {response}");
        }
        Ok(())
    }
}

fn jmap_id(account: &str) -> Value {
    json!(format!("a{}", account.replace('-', "")))
}
