//! The interface of a client, and what all clients share. A client knows nothing of the model.

mod activesync;
mod api;
mod content;
mod dav;
mod ews;
mod imap;
mod imip;
mod jmap;
mod lines;
mod outlook;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    io::{Cursor, Read},
    rc::Rc,
};

use axum::{
    body::Bytes,
    http::{Request, Response as HttpResponse},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_testkit::{DOMAIN, HOST};
use zip::ZipArchive;

use crate::{
    facts::{Event, Fact, Item, Topic},
    markers::{self, Marker},
    script::{Action, Kind, Place, Protocol, Role, Word},
    server::{OUTSIDE, Server},
};

/// The server has refused a request, or has never shown the client what the request needs.
pub(crate) struct Refusal(pub(crate) String);

type Result<T = ()> = std::result::Result<T, Refusal>;

fn require(is_success: bool, response: &dyn Display) -> Result {
    if is_success { Ok(()) } else { Err(Refusal(response.to_string())) }
}

/// Output that is only searched for markers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Download {
    /// The deleted items of the user's own mailbox.
    RecoverableItems,
    /// What the link of one of the user's calendars shows without a sign-in.
    Publication(Place),
    Export(Role),
    Log,
    FailedSignIns,
    SupportBundle,
    Tracking,
}

pub(crate) trait Client {
    /// Uses the ids of earlier reads, even if the user has lost access since.
    fn perform(&mut self, action: &Action) -> Result;

    /// Returns what the protocol shows the user in these folders, and possibly in others. It also
    /// fetches the whole content of each item that is new to the client.
    fn read(&mut self, _: Kind, _: &[Place]) -> Result<Vec<Fact>> {
        unreachable!("the protocol has no folders")
    }

    fn download(&mut self, _: Download) -> Result {
        unreachable!("only the API has downloads")
    }

    /// Returns the id of an item, if the protocol keeps it across edits.
    fn stable_id(&self, _: Place, _: u32) -> Option<String> {
        None
    }
}

/// Signs in.
pub(crate) fn connect(protocol: Protocol, wire: Wire) -> Result<Box<dyn Client>> {
    Ok(match protocol {
        Protocol::Smtp => Box::new(lines::Smtp::connect(wire)?),
        Protocol::Pop3 => Box::new(lines::Pop3::connect(wire)?),
        Protocol::Sieve => Box::new(lines::Sieve::connect(wire)?),
        Protocol::Imap => Box::new(imap::Imap::connect(wire)?),
        Protocol::Jmap => Box::new(jmap::Jmap::connect(wire)?),
        Protocol::Dav => Box::new(dav::Dav::connect(wire)?),
        Protocol::ActiveSync => Box::new(activesync::Phone::connect(wire)?),
        Protocol::Ews => Box::new(ews::Ews::connect(wire)?),
        Protocol::Api => Box::new(api::Api::connect(wire)?),
        Protocol::Outlook => Box::new(outlook::Outlook::connect(wire, false)?),
        Protocol::OutlookMailFirst => Box::new(outlook::Outlook::connect(wire, true)?),
        Protocol::ActiveSync14 => Box::new(activesync::Phone14::connect(wire)?),
    })
}

/// Tries to sign in with the password as the user name, which must fail.
pub(crate) fn mistype(protocol: Protocol, wire: Wire) -> Result {
    let is_refused = connect(protocol, Wire { is_mistyped: true, ..wire }).is_err();
    require(is_refused, &"the password is accepted as a user name")
}

/// Returns the body of a response as text, or the contents of the files in a ZIP file.
fn unpack(body: &[u8]) -> String {
    if !body.starts_with(b"PK\x03\x04") {
        return String::from_utf8_lossy(body).into_owned();
    }
    let mut archive = ZipArchive::new(Cursor::new(body)).unwrap();
    let mut content = Vec::new();
    for index in 0..archive.len() {
        archive.by_index(index).unwrap().read_to_end(&mut content).unwrap();
        content.push(b'\n');
    }
    String::from_utf8_lossy(&content).into_owned()
}

/// The ids that one protocol has given to folders and items.
#[derive(Default)]
pub(crate) struct Ids {
    folders: BTreeMap<Place, String>,
    items: BTreeMap<(Place, u32), String>,
}

/// One client's access to the server, with the address book and the ids that it has seen.
pub(crate) struct Wire {
    server: Rc<Server>,
    names: BTreeMap<Role, Vec<String>>,
    user: Role,
    is_mistyped: bool,
    seen: Ids,
    /// The messages whose whole content the client has fetched.
    fetched: BTreeSet<(Place, String)>,
    /// The ids that any user has seen. With them, a request for a hidden item reaches the server.
    pooled: Rc<RefCell<Ids>>,
}

impl Wire {
    pub(crate) fn new(
        server: &Rc<Server>,
        names: &BTreeMap<Role, Vec<String>>,
        user: Role,
        pooled: Rc<RefCell<Ids>>,
    ) -> Self {
        let mut names = names.clone();
        names.insert(Role::Admin, vec!["admin".into()]);
        Self {
            server: server.clone(),
            names,
            user,
            is_mistyped: false,
            seen: Ids::default(),
            fetched: BTreeSet::new(),
            pooled,
        }
    }

    fn name(&self, who: Role) -> &str {
        &self.names[&who][0]
    }

    fn login(&self) -> String {
        if self.is_mistyped {
            self.password()
        } else {
            format!("{}@{DOMAIN}", self.name(self.user))
        }
    }

    fn password(&self) -> String {
        markers::password(self.user)
    }

    fn address(&self, who: Role) -> String {
        match who {
            Role::Outsider => format!("olga{OUTSIDE}"),
            _ => format!("{}@{}", self.name(who), self.server.domain().1),
        }
    }

    /// Returns an address to send to. The outsider has one for each marker.
    fn marked_address(&self, who: Role, marker: Marker) -> String {
        if who == Role::Outsider { format!("{marker}{OUTSIDE}") } else { self.address(who) }
    }

    /// Returns the address of a recipient of the item with this id.
    fn recipient(&self, who: Role, id: u32) -> String {
        self.marked_address(who, Marker::Address(id))
    }

    /// Returns whether the content of a message has yet to be fetched, which the caller then does.
    fn is_unfetched(&mut self, at: Place, id: &str) -> bool {
        self.fetched.insert((at, id.into()))
    }

    fn account_id(&self, who: Role) -> String {
        self.server.account_id(self.name(who))
    }

    fn owners_of(&self, places: &[Place]) -> Vec<Role> {
        self.names
            .keys()
            .copied()
            .filter(|who| places.iter().any(|at| at.mailbox == *who))
            .collect()
    }

    /// Returns the present owner of a name, an address or a `mailto` URI.
    fn role(&self, address: &str) -> Option<Role> {
        let name = address.trim_start_matches("mailto:").split('@').next()?;
        let found = self.names.iter().find(|(_, names)| names.iter().any(|one| one == name));
        found.map(|(who, _)| *who).or(address.ends_with(OUTSIDE).then_some(Role::Outsider))
    }

    /// Recognises a folder of `mailbox`, or one with its owner's display name in brackets. The name
    /// of a subfolder can be its path.
    fn saw_folder(&mut self, mailbox: Role, path: &str, id: &str) -> Option<Place> {
        let name = path.rsplit('/').next()?;
        let at = match name.trim_end_matches(')').split_once(" (") {
            Some((name, owner)) => Role::read(owner)?.at(Word::read(name)?),
            None => mailbox.at(Word::read(name)?),
        };
        self.seen.folders.insert(at, id.into());
        self.pooled.borrow_mut().folders.insert(at, id.into());
        Some(at)
    }

    /// Recognises a message. Of the server's own notices, only bounces count.
    fn saw_message(
        &mut self,
        at: Place,
        id: &str,
        subject: &str,
        is_answered: bool,
    ) -> Option<Fact> {
        if subject.contains("Undeliverable") {
            return Some(Fact(at, Item::Bounce));
        }
        let topic = Topic::find(subject)?;
        self.saw_item(at, topic, id);
        Some(Fact(at, Item::Message { topic, is_answered }))
    }

    fn saw_event(&mut self, at: Place, id: &str, mut event: Event) -> Fact {
        // Protocols differ in whether the organiser is an attendee, and in whether an event without
        // attendees has an organiser.
        event.attendees.retain(|who, _| Some(*who) != event.organizer);
        event.organizer.take_if(|who| event.topic.is_none() && *who == at.mailbox);
        // They also differ in whether they call a booking private, of which they show only the time.
        event.is_private &= at.mailbox != Role::Room;
        if let Some(topic) = event.topic {
            self.saw_item(at, topic, id);
        }
        Fact(at, Item::Event(event))
    }

    fn saw_item(&mut self, at: Place, topic: Topic, id: &str) {
        self.seen.items.insert((at, topic.id), id.into());
        self.pooled.borrow_mut().items.insert((at, topic.id), id.into());
    }

    fn own_item(&self, at: Place, id: u32) -> Option<String> {
        self.seen.items.get(&(at, id)).cloned()
    }

    fn folder(&self, at: Place) -> Result<String> {
        let pooled = self.pooled.borrow().folders.get(&at).cloned();
        self.seen
            .folders
            .get(&at)
            .cloned()
            .or(pooled)
            .ok_or(Refusal("the folder was never listed".into()))
    }

    fn item(&self, at: Place, id: u32) -> Result<String> {
        let pooled = self.pooled.borrow().items.get(&(at, id)).cloned();
        self.own_item(at, id).or(pooled).ok_or(Refusal("the item was never listed".into()))
    }

    /// Sends a request such as `GET /path`. A refusal begins with the status code.
    fn exchange(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Result<HttpResponse<Bytes>> {
        let (method, path) = line.split_once(' ').unwrap();
        let mut request = Request::builder().method(method).uri(path).header("host", HOST);
        if !path.starts_with("/api/") && !path.starts_with("/dav/published/") {
            let credentials = STANDARD.encode(format!("{}:{}", self.login(), self.password()));
            request = request.header("authorization", format!("Basic {credentials}"));
        }
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = self.server.http(request.body(body.into()).unwrap());
        let status = response.status();
        let summary = format!("{status} for {line} {}", String::from_utf8_lossy(response.body()));
        assert!(!status.is_server_error(), "{summary}");
        require(status.is_success(), &summary).map(|()| response)
    }

    fn http(&self, line: &str, headers: &[(&str, &str)], body: &str) -> Result<String> {
        self.server.trace(">", &format!("{line} {headers:?} {body}"));
        let response = self.exchange(line, headers, body.into());
        let text = response.map(|one| unpack(one.body()));
        let (Ok(received) | Err(Refusal(received))) = &text;
        self.server.record(received);
        text
    }
}
