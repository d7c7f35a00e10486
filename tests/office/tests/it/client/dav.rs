//! A CalDAV and CardDAV client that keeps its copies current with sync tokens.

use std::collections::BTreeMap;

use posthouse_net::xml::Element;

use super::{
    Client, Refusal, Result, Wire,
    content::{self, all, compact_time, text},
};
use crate::{
    facts::{Event, Fact, Item, Topic},
    markers::Marker,
    script::{Access, Action, Field, Kind, Place, Response, Role, Word},
};

const NAMESPACES: &str = "xmlns='DAV:' xmlns:C='urn:ietf:params:xml:ns:caldav' \
    xmlns:A='urn:ietf:params:xml:ns:carddav' xmlns:S='http://calendarserver.org/ns/'";
const CALENDARS: &str = "/dav/cal/";
const ADDRESS_BOOKS: &str = "/dav/card/";

#[derive(Clone, Default)]
pub(super) struct Object {
    pub(super) etag: String,
    schedule_tag: String,
    /// The unfolded lines of the VEVENT or the VCARD, without its BEGIN and END.
    lines: Vec<String>,
}

impl Object {
    pub(super) fn get(&self, name: &str) -> &str {
        self.lines.iter().find(|line| line.starts_with(name)).map_or("", |line| value(line))
    }

    pub(super) fn participants(&self) -> Vec<String> {
        let names = ["ORGANIZER", "ATTENDEE"];
        let lines =
            self.lines.iter().filter(|line| names.iter().any(|name| line.starts_with(name)));
        lines.map(|line| value(line).to_owned()).collect()
    }

    fn set(&mut self, name: &str, value: &str) {
        self.lines.retain(|line| !line.starts_with(name));
        self.lines.insert(0, format!("{name}:{value}"));
    }

    fn edit(&mut self, id: u32, field: Field, value: u32) {
        match field {
            Field::Hour => {
                self.lines.retain(|line| !line.starts_with("DURATION"));
                self.set("DTSTART", &compact_time(value));
                self.set("DTEND", &compact_time(value + 1));
            }
            Field::Title => self.set("SUMMARY", &Topic { id, version: value }.to_string()),
            Field::Location => self.set("LOCATION", &value.to_string()),
            Field::Reminder => {
                let trigger = format!("TRIGGER:-PT{value}M");
                match self.lines.iter_mut().find(|line| line.starts_with("TRIGGER")) {
                    Some(line) => *line = trigger,
                    None => self
                        .lines
                        .push(format!("BEGIN:VALARM\r\nACTION:DISPLAY\r\n{trigger}\r\nEND:VALARM")),
                }
            }
        }
    }

    fn event(&self, wire: &Wire) -> Event {
        let attendee = |line: &String| {
            let status = line
                .strip_prefix("ATTENDEE")?
                .split([';', ':'])
                .find_map(|one| one.strip_prefix("PARTSTAT="));
            Some((
                wire.role(value(line))?,
                status.and_then(Word::read).unwrap_or(Response::Pending),
            ))
        };
        Event {
            topic: Topic::find(self.get("SUMMARY")),
            hour: content::hour(self.get("DTSTART")),
            location: self.get("LOCATION").parse().ok(),
            reminder: content::minutes(self.get("TRIGGER")),
            is_private: self.get("CLASS") == "PRIVATE",
            organizer: wire.role(self.get("ORGANIZER")),
            attendees: self.lines.iter().filter_map(attendee).collect(),
        }
    }
}

fn value(line: &str) -> &str {
    line.rsplit(':').next().unwrap()
}

pub(super) struct Dav {
    pub(super) wire: Wire,
    home: String,
    /// The sync token of each collection, by path.
    tokens: BTreeMap<String, String>,
    pub(super) objects: BTreeMap<String, Object>,
}

impl Dav {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        let home = format!("{CALENDARS}{}/", wire.account_id(wire.user));
        wire.http(&format!("PROPFIND {home}"), &[("depth", "0")], "")?;
        Ok(Self { wire, home, tokens: BTreeMap::new(), objects: BTreeMap::new() })
    }

    fn xml(&self, line: &str, root: &str, content: &str) -> Result<String> {
        let depth = if root == "propfind" { "1" } else { "0" };
        let headers = [("content-type", "text/xml"), ("depth", depth)];
        self.wire.http(line, &headers, &format!("<{root} {NAMESPACES}>{content}</{root}>"))
    }

    fn sync(&mut self, path: &str) -> Result {
        let token = self.tokens.remove(path).unwrap_or_default();
        self.objects.retain(|href, _| !token.is_empty() || !href.starts_with(path));
        let (prefix, property, component) = match path.starts_with(ADDRESS_BOOKS) {
            true => ("A", "address-data", "VCARD"),
            false => ("C", "calendar-data", "VEVENT"),
        };
        let (begin, end) = (format!("BEGIN:{component}"), format!("END:{component}"));
        let request = format!(
            "<sync-token>{token}</sync-token><sync-level>1</sync-level>\
             <prop><getetag/><C:schedule-tag/><{prefix}:{property}/></prop>"
        );
        let report = match self.xml(&format!("REPORT {path}"), "sync-collection", &request) {
            Err(Refusal(why)) if why.contains("valid-sync-token") && !token.is_empty() => {
                return self.sync(path);
            }
            result => Element::parse(result?.as_bytes()).unwrap(),
        };
        for one in all(&report, "response") {
            let data = text(one, property).replace('\r', "").replace("\n ", "");
            let lines = data.lines().skip_while(|line| *line != begin).skip(1);
            let lines = lines.take_while(|line| *line != end).map(Into::into).collect();
            self.objects.insert(
                text(one, "href"),
                Object {
                    etag: text(one, "getetag"),
                    schedule_tag: text(one, "schedule-tag"),
                    lines,
                },
            );
        }
        self.objects.retain(|_, object| !object.lines.is_empty());
        self.tokens.insert(path.into(), text(&report, "sync-token"));
        Ok(())
    }

    fn put(&self, href: &str, object: &Object) -> Result<String> {
        let condition = match &*object.schedule_tag {
            "" => ("if-none-match", "*"),
            tag => ("if-schedule-tag-match", tag),
        };
        let body = format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\n{}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
            object.lines.join("\r\n")
        );
        self.wire.http(
            &format!("PUT {href}"),
            &[("content-type", "text/calendar"), condition],
            &body,
        )
    }

    /// Changes the client's copy, or the server's if the precondition fails.
    fn update(
        &mut self,
        at: Place,
        id: u32,
        change: &dyn Fn(&mut Object, &Wire),
    ) -> Result<String> {
        let attempt = |client: &Self| {
            // Another client may have given the object a new name.
            let href = client.wire.item(at, id)?;
            let mut object = client.objects.get(&href).ok_or(Refusal("no copy".into()))?.clone();
            change(&mut object, &client.wire);
            client.put(&href, &object)
        };
        match attempt(self) {
            Err(Refusal(why)) if why.starts_with("412") => {
                self.read(at.kind(), &[at]).and_then(|_| attempt(self))
            }
            result => result,
        }
    }

    fn meeting(&self, id: u32, organizer: Role, to: &[Role]) -> Object {
        let attendee =
            |who: &Role| format!("ATTENDEE;RSVP=TRUE:mailto:{}", self.wire.recipient(*who, id));
        let mut object = Object { lines: to.iter().map(attendee).collect(), ..Object::default() };
        object.set("UID", &format!("meeting-{id}"));
        object.set("DTSTAMP", "20260101T000000Z");
        object.set("ORGANIZER", &format!("mailto:{}", self.wire.address(organizer)));
        object.set("CATEGORIES", &Marker::Category(id).to_string());
        object.edit(id, Field::Title, 0);
        object
    }

    fn save_card(&mut self, at: Place, topic: Topic, is_private: bool) -> Result<String> {
        self.read(Kind::Contacts, &[at])?;
        let class = if is_private { "CLASS:PRIVATE\r\n" } else { "" };
        let card = format!(
            "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:card-{}\r\nN:{topic};;;;\r\nFN:{topic}\r\n{class}END:VCARD\r\n",
            topic.id
        );
        let line = format!("PUT {}{}.vcf", self.wire.folder(at)?, topic.id);
        self.wire.http(&line, &[("content-type", "text/vcard")], &card)
    }
}

impl Client for Dav {
    fn perform(&mut self, action: &Action) -> Result {
        let wire = &self.wire;
        match *action {
            Action::Invite { id, at, ref to, hour, private } => {
                let mut object = self.meeting(id, at.mailbox, to);
                object.edit(id, Field::Hour, hour);
                object.set("CLASS", if private { "PRIVATE" } else { "PUBLIC" });
                self.put(&format!("{}{id}.ics", wire.folder(at)?), &object)
            }
            Action::Edit { id, at, field, value, .. } => {
                self.update(at, id, &|object, _| object.edit(id, field, value))
            }
            Action::Conceal { id, at } => {
                self.update(at, id, &|object, _| object.set("CLASS", "PRIVATE"))
            }
            Action::Card { id, at, version, private } => {
                self.save_card(at, Topic { id, version }, private)
            }
            Action::Answer { id, at, response } => self.update(at, id, &|object, wire| {
                let status = response.word().to_uppercase();
                for line in &mut object.lines {
                    if line.starts_with("ATTENDEE") && wire.role(value(line)) == Some(at.mailbox) {
                        *line = format!("ATTENDEE;PARTSTAT={status}:mailto:{}", value(line));
                    }
                }
            }),
            Action::Cancel { id, at } => {
                wire.http(&format!("DELETE {}", wire.item(at, id)?), &[], "")
            }
            Action::AddCalendar { at } => {
                wire.http(&format!("MKCALENDAR {}{}/", self.home, at.folder.word()), &[], "")
            }
            Action::RemoveCalendar { at } => {
                wire.http(&format!("DELETE {}", wire.folder(at)?), &[], "")
            }
            Action::Share { at, with, access } => {
                let who = format!("<href>mailto:{}</href>", wire.address(with));
                let change = match access {
                    Access::None => format!("<S:remove>{who}</S:remove>"),
                    Access::Read => format!("<S:set>{who}<S:read/></S:set>"),
                    Access::Write => format!("<S:set>{who}<S:read-write/></S:set>"),
                };
                self.xml(&format!("POST {}", wire.folder(at)?), "S:share", &change)
            }
            _ => unreachable!(),
        }
        .map(drop)
    }

    fn read(&mut self, kind: Kind, places: &[Place]) -> Result<Vec<Fact>> {
        let properties = "<prop><displayname/><sync-token/></prop>";
        let path = match kind {
            Kind::Contacts => self.home.replace(CALENDARS, ADDRESS_BOOKS),
            _ => self.home.clone(),
        };
        let home = self.xml(&format!("PROPFIND {path}"), "propfind", properties)?;
        let mut facts = Vec::new();
        for one in all(&Element::parse(home.as_bytes()).unwrap(), "response") {
            let path = text(one, "href");
            let at = self.wire.saw_folder(self.wire.user, &text(one, "displayname"), &path);
            let Some(at) = at.filter(|at| places.contains(at)) else { continue };
            if self.tokens.get(&path) != Some(&text(one, "sync-token")) {
                self.sync(&path)?;
            }
            facts.push(Fact(at, Item::Folder));
            for (href, object) in self.objects.iter().filter(|one| one.0.starts_with(&path)) {
                if kind == Kind::Contacts {
                    let topic = Topic::find(object.get("FN"));
                    facts.extend(topic.map(|topic| Fact(at, Item::Card(topic))));
                } else if object.get("STATUS") != "CANCELLED" {
                    facts.push(self.wire.saw_event(at, href, object.event(&self.wire)));
                }
            }
        }
        Ok(facts)
    }
}
