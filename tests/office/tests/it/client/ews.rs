//! An EWS client that asks for the folders of every mailbox, and synchronises those that it gets.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_net::xml::Element;

use super::{
    Client, Refusal, Result, Wire,
    content::{self, SEARCH_WORD, SUBFOLDER, all, text},
    require,
};
use crate::{
    facts::{Event, Fact, Item, Topic},
    markers::Marker,
    script::{Access, Action, Field, Folder, Kind, Place, Response, Role, Word},
};

const SAVE: &str = "MessageDisposition='SaveOnly'";
const SEND: &str = "MessageDisposition='SendOnly'";
const LAST_VERB: &str = "<t:ExtendedFieldURI PropertyTag='0x1081' PropertyType='Integer'/>";
const EVENT_FIELDS: &str = "item:Subject item:Sensitivity item:ReminderIsSet \
    item:ReminderMinutesBeforeStart calendar:Start calendar:Location calendar:IsCancelled \
    calendar:Organizer calendar:RequiredAttendees calendar:Resources item:Categories";

#[derive(Default)]
struct Synced {
    state: String,
    items: BTreeMap<String, Element>,
}

pub(super) struct Ews {
    wire: Wire,
    folders: BTreeMap<String, Synced>,
}

/// Returns an element in the namespace of types.
fn t(name: &str, content: &str) -> String {
    format!("<t:{name}>{content}</t:{name}>")
}

/// Returns an element in the namespace of messages. `start` is its name and its attributes.
fn m(start: &str, content: &str) -> String {
    format!("<{start}>{content}</{}>", start.split(' ').next().unwrap())
}

fn mailbox_with(address: &str) -> String {
    t("Mailbox", &t("EmailAddress", address))
}

fn uri(name: &str) -> String {
    format!("<t:FieldURI FieldURI='{name}'/>")
}

fn shape(name: &str, properties: &str) -> String {
    m(name, &(t("BaseShape", "IdOnly") + &t("AdditionalProperties", properties)))
}

fn id_of(element: &Element, name: &str) -> String {
    all(element, name)[0].attribute("Id").unwrap().into()
}

fn fields(id: u32, field: Field, value: u32) -> Vec<(&'static str, String)> {
    let time = |hour| content::time(hour) + "Z";
    match field {
        Field::Hour => vec![("calendar:Start", time(value)), ("calendar:End", time(value + 1))],
        Field::Title => vec![("item:Subject", Topic { id, version: value }.to_string())],
        Field::Location => vec![("calendar:Location", value.to_string())],
        Field::Reminder => vec![
            ("item:ReminderIsSet", "true".into()),
            ("item:ReminderMinutesBeforeStart", value.to_string()),
        ],
    }
}

fn element((name, value): &(&str, String)) -> String {
    t(name.split_once(':').unwrap().1, value)
}

impl Ews {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        let client = Self { wire, folders: BTreeMap::new() };
        client.call("GetRoomLists", "").map(|_| client)
    }

    fn post(&self, operation: &str, content: &str) -> Result<Element> {
        let envelope = format!(
            "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
             xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
             xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'>\
             <s:Body>{}</s:Body></s:Envelope>",
            m(operation, content)
        );
        let response = self.wire.http(
            "POST /EWS/Exchange.asmx",
            &[("content-type", "text/xml")],
            &envelope,
        )?;
        Ok(Element::parse(response.as_bytes()).unwrap())
    }

    fn call(&self, operation: &str, content: &str) -> Result<Element> {
        let response = self.post(operation, content)?;
        for code in all(&response, "ResponseCode").into_iter().map(Element::text) {
            require(code == "NoError", &format!("{operation} {code}"))?;
        }
        Ok(response)
    }

    fn mailbox(&self, who: Role) -> String {
        mailbox_with(&self.wire.address(who))
    }

    fn user_id(&self, who: Role) -> String {
        t("UserId", &t("PrimarySmtpAddress", &self.wire.address(who)))
    }

    fn root(&self, who: Role) -> String {
        m("t:DistinguishedFolderId Id='msgfolderroot'", &self.mailbox(who))
    }

    fn reference(&self, at: Place, id: u32) -> Result<String> {
        Ok(self.wire.item(at, id)?.replace("ItemId", "ReferenceItemId"))
    }

    fn create(&self, attributes: &str, at: Option<Place>, item: &str) -> Result<Element> {
        let folder = at.map(|at| self.wire.folder(at)).transpose()?;
        let folder = folder.map(|id| m("SavedItemFolderId", &id)).unwrap_or_default();
        self.call(&format!("CreateItem {attributes}"), &(folder + &m("Items", item)))
    }

    fn update(&self, at: Place, id: u32, fields: &[(&str, String)]) -> Result<Element> {
        let (kind, attribute) = match at.kind() {
            Kind::Mail => ("Message", SAVE),
            _ => ("CalendarItem", "SendMeetingInvitationsOrCancellations='SendOnlyToChanged'"),
        };
        let updates: String = fields
            .iter()
            .map(|one| t("SetItemField", &(uri(one.0) + &t(kind, &element(one)))))
            .collect();
        let change = t("ItemChange", &(self.wire.item(at, id)? + &t("Updates", &updates)));
        self.call(
            &format!("UpdateItem ConflictResolution='AutoResolve' {attribute}"),
            &m("ItemChanges", &change),
        )
    }

    /// Reads the permissions, and writes them back with one change.
    fn share(&self, at: Place, with: Role, access: Access) -> Result<Element> {
        let prefix = if at.kind() == Kind::Calendar { "Calendar" } else { "" };
        let named = |name: &str, content: &str| t(&format!("{prefix}{name}"), content);
        let folder = self.wire.folder(at)?;
        let property = uri("folder:PermissionSet");
        let before =
            self.call("GetFolder", &(shape("FolderShape", &property) + &m("FolderIds", &folder)))?;
        let mut others = all(&before, &format!("{prefix}Permission"));
        others.retain(|one| self.wire.role(&text(one, "PrimarySmtpAddress")) != Some(with));
        let level = named("PermissionLevel", ["None", "Reviewer", "Editor"][access as usize]);
        let mut entries: String = others.into_iter().map(Element::to_xml).collect();
        entries += &named("Permission", &(self.user_id(with) + &level));
        let value = named("Folder", &t("PermissionSet", &named("Permissions", &entries)));
        let updates = t("Updates", &t("SetFolderField", &(property + &value)));
        self.call("UpdateFolder", &m("FolderChanges", &t("FolderChange", &(folder + &updates))))
    }

    fn remove_folder(&self, at: Place) -> Result<Element> {
        self.call("DeleteFolder DeleteType='HardDelete'", &m("FolderIds", &self.wire.folder(at)?))
    }

    fn delegation(&self, verb: &str, content: &str) -> Result<Element> {
        let own = m("Mailbox", &t("EmailAddress", &self.wire.address(self.wire.user)));
        self.call(&format!("{verb}Delegate"), &(own + content))
    }

    fn sync(&mut self, folder: &str, kind: Kind) -> Result {
        let mut synced = self.folders.remove(folder).unwrap_or_default();
        let properties = match kind {
            Kind::Mail => {
                uri("item:Subject") + &uri("item:Preview") + &uri("item:MimeContent") + LAST_VERB
            }
            Kind::Calendar => EVENT_FIELDS.split(' ').map(uri).collect(),
            Kind::Contacts => uri("item:Subject"),
        };
        let request = shape("ItemShape", &properties)
            + &m("SyncFolderId", folder)
            + &m("SyncState", &synced.state);
        let response = match self.call("SyncFolderItems", &request) {
            Err(Refusal(why)) if why.ends_with("SyncStateData") && !synced.state.is_empty() => {
                return self.sync(folder, kind);
            }
            result => result?,
        };
        for change in all(&response, "Changes")[0].children() {
            match change.name.parts().1 {
                "Delete" => synced.items.remove(&id_of(change, "ItemId")),
                _ => synced.items.insert(id_of(change, "ItemId"), change.clone()),
            };
        }
        synced.state = text(&response, "SyncState");
        self.folders.insert(folder.into(), synced);
        if text(&response, "IncludesLastItemInRange") == "true" {
            Ok(())
        } else {
            self.sync(folder, kind)
        }
    }

    /// Asks for the details of these accounts' schedules, which are only searched for markers.
    fn fetch_availability(&self, owners: &[Role]) -> Result<Element> {
        let mailbox = |who: &Role| {
            let email = t("Email", &t("Address", &self.wire.address(*who)));
            t("MailboxData", &(email + &t("AttendeeType", "Required")))
        };
        let mailboxes: String = owners.iter().map(mailbox).collect();
        let time = |hour: u32| content::time(hour) + "Z";
        let window = t("TimeWindow", &(t("StartTime", &time(0)) + &t("EndTime", &time(23))));
        let options = t("FreeBusyViewOptions", &(window + &t("RequestedView", "Detailed")));
        self.post("GetUserAvailabilityRequest", &(m("MailboxDataArray", &mailboxes) + &options))
    }

    fn event(&self, item: &Element) -> Event {
        let role = |person: &Element| self.wire.role(&text(person, "EmailAddress"));
        let attendee = |one| {
            let response = match &*text(one, "ResponseType") {
                "Accept" => Response::Accepted,
                "Tentative" => Response::Tentative,
                "Decline" => Response::Declined,
                _ => Response::Pending,
            };
            Some((role(one)?, response))
        };
        let minutes = text(item, "ReminderMinutesBeforeStart").parse().ok();
        Event {
            topic: Topic::find(&text(item, "Subject")),
            hour: content::hour(&text(item, "Start")),
            location: text(item, "Location").parse().ok(),
            reminder: minutes.filter(|_| text(item, "ReminderIsSet") == "true"),
            is_private: text(item, "Sensitivity") == "Private",
            organizer: all(item, "Organizer").pop().and_then(role),
            attendees: all(item, "Attendee").into_iter().filter_map(attendee).collect(),
        }
    }

    fn read_folder(&mut self, at: Place, folder: &str) -> Result<Vec<Fact>> {
        self.sync(folder, at.kind())?;
        let mut facts = vec![Fact(at, Item::Folder)];
        for item in self.folders[folder].items.values() {
            let id = all(item, "ItemId")[0].to_xml();
            if at.kind() == Kind::Mail {
                let is_answered = text(item, "Value") == "102";
                facts.extend(self.wire.saw_message(at, &id, &text(item, "Subject"), is_answered));
            } else if at.kind() == Kind::Contacts {
                let topic = Topic::find(&text(item, "Subject"));
                facts.extend(topic.map(|topic| Fact(at, Item::Card(topic))));
            } else if text(item, "IsCancelled") != "true" {
                facts.push(self.wire.saw_event(at, &id, self.event(item)));
            }
        }
        if at.folder == Folder::Inbox {
            let query = shape("ItemShape", "")
                + &m("ParentFolderIds", folder)
                + &m("QueryString", SEARCH_WORD);
            facts.push(Fact(
                at,
                Item::SearchHits(all(&self.call("FindItem", &query)?, "ItemId").len()),
            ));
        }
        Ok(facts)
    }
}

impl Client for Ews {
    fn perform(&mut self, action: &Action) -> Result {
        let wire = &self.wire;
        let message = || t("Message", &t("MimeContent", &STANDARD.encode(wire.message(action))));
        match *action {
            Action::Send { .. } => self.create(SEND, None, &message()),
            Action::Reply { id, original, at, to } => {
                let reply = t("Subject", &content::subject(id, 0))
                    + &t("ToRecipients", &mailbox_with(&wire.recipient(to, id)))
                    + &t("From", &self.mailbox(at.mailbox))
                    + &self.reference(at, original)?
                    + &m("t:NewBodyContent BodyType='Text'", &content::body(id));
                self.create(SEND, None, &t("ReplyToItem", &reply))
            }
            Action::File { id, at, to } => self.call(
                "MoveItem",
                &(m("ToFolderId", &wire.folder(to)?) + &m("ItemIds", &wire.item(at, id)?)),
            ),
            Action::Delete { id, at } | Action::Cancel { id, at } => self.call(
                "DeleteItem DeleteType='HardDelete' SendMeetingCancellations='SendOnlyToAll'",
                &m("ItemIds", &wire.item(at, id)?),
            ),
            Action::Draft { at, .. } => self.create(SAVE, Some(at), &message()),
            Action::Revise { id, at, version } => {
                self.update(at, id, &[("item:Subject", content::subject(id, version))])
            }
            Action::AddFolder { under } => {
                let parent = m("ParentFolderId", &wire.folder(wire.user.at(under))?);
                let folder = t("Folder", &t("DisplayName", SUBFOLDER));
                self.call("CreateFolder", &(parent + &m("Folders", &folder)))
            }
            Action::RemoveFolder {} => self.remove_folder(wire.user.at(Folder::Cases)),
            Action::Share { at, with, access } => self.share(at, with, access),
            Action::Appoint { who, private } => {
                let user = self.user_id(who) + &t("ViewPrivateItems", &private.word());
                let users = m("DelegateUsers", &t("DelegateUser", &user));
                self.delegation("Update", &users).or_else(|_| self.delegation("Add", &users))
            }
            Action::Dismiss { who } => self.delegation("Remove", &m("UserIds", &self.user_id(who))),
            Action::Invite { id, at, ref to, hour, private } => {
                let attendees: String = to
                    .iter()
                    .map(|who| t("Attendee", &mailbox_with(&wire.recipient(*who, id))))
                    .collect();
                let event = t("Subject", &Topic::new(id).to_string())
                    + &t("Sensitivity", if private { "Private" } else { "Normal" })
                    + &t("Categories", &t("String", &Marker::Category(id).to_string()))
                    + &String::from_iter(fields(id, Field::Hour, hour).iter().map(element))
                    + &t("RequiredAttendees", &attendees);
                self.create(
                    "SendMeetingInvitations='SendOnlyToAll'",
                    Some(at),
                    &t("CalendarItem", &event),
                )
            }
            Action::Edit { id, at, field, value, .. } => {
                self.update(at, id, &fields(id, field, value))
            }
            Action::Conceal { id, at } => {
                self.update(at, id, &[("item:Sensitivity", "Private".into())])
            }
            Action::Answer { id, at, response } | Action::Rsvp { id, at, response } => {
                let name =
                    ["AcceptItem", "TentativelyAcceptItem", "DeclineItem"][response as usize - 1];
                self.create(SEND, None, &t(name, &self.reference(at, id)?))
            }
            Action::AddCalendar { at } => {
                let folder = t("CalendarFolder", &t("DisplayName", &at.folder.word()));
                self.call(
                    "CreateFolder",
                    &(m("ParentFolderId", &self.root(at.mailbox)) + &m("Folders", &folder)),
                )
            }
            Action::RemoveCalendar { at } => self.remove_folder(at),
            _ => unreachable!(),
        }
        .map(drop)
    }

    fn read(&mut self, kind: Kind, places: &[Place]) -> Result<Vec<Fact>> {
        let owners = self.wire.owners_of(places);
        if kind == Kind::Calendar && !owners.is_empty() {
            self.fetch_availability(&owners)?;
        }
        let roots: String = owners.iter().map(|who| self.root(*who)).collect();
        let request =
            shape("FolderShape", &uri("folder:DisplayName")) + &m("ParentFolderIds", &roots);
        let response = self.post("FindFolder Traversal='Deep'", &request)?;
        let mut facts = Vec::new();
        for (owner, found) in owners.into_iter().zip(all(&response, "FindFolderResponseMessage")) {
            for folder in all(found, ["Folder", "CalendarFolder", "ContactsFolder"][kind as usize])
            {
                let id = format!("<t:FolderId Id='{}'/>", id_of(folder, "FolderId"));
                if let Some(at) = self.wire.saw_folder(owner, &text(folder, "DisplayName"), &id)
                    && places.contains(&at)
                {
                    facts.extend(self.read_folder(at, &id)?);
                }
            }
        }
        Ok(facts)
    }

    fn stable_id(&self, at: Place, id: u32) -> Option<String> {
        let element = Element::parse(self.wire.own_item(at, id)?.as_bytes()).unwrap();
        element.attribute("Id").map(Into::into)
    }
}
