//! A phone with ActiveSync 16.1, which knows only what its incremental synchronisation has sent.

mod version_14;

use std::collections::BTreeMap;

use posthouse_activesync::wbxml::{
    self, Content, Element, Tag,
    tags::{
        air_sync, base, calendar, compose, contacts, email, email2, folders, meeting_response,
        move_items, provision, search, settings,
    },
};

pub(super) use self::version_14::Phone14;
use super::{
    Client, Result, Wire,
    content::{self, SEARCH_WORD, compact_time},
    require,
};
use crate::{
    facts::{Event, Fact, Item, Topic},
    markers::Marker,
    script::{Action, Field, Folder, Kind, Place, Response, Role, Word},
};

const SUCCESS: &str = "1";
const INVALID_SYNC_KEY: &str = "3";
const MOVED: &str = "3";
const CALENDAR_FOLDER: u8 = 13;
const PRIVATE: u8 = 2;
const MIME_FOR_ALL: u8 = 2;
const MIME_BODY: u8 = 4;

struct Synced {
    key: String,
    items: BTreeMap<String, Element>,
}

impl Synced {
    /// Applies a command of the server. A change keeps the fields that it omits.
    fn apply(&mut self, command: &Element, id: &str) {
        let before = self.items.remove(id);
        let Some(data) = command.child(air_sync::ApplicationData) else { return };
        assert_eq!(before.is_none(), command.tag == air_sync::Add, "{command:?}");
        let kept = before.iter().flat_map(Element::children).filter(|old| !data.has(old.tag));
        self.items.insert(id.into(), data.clone().with_all(kept.cloned()));
    }
}

pub(super) struct Phone {
    wire: Wire,
    version: &'static str,
    policy_key: String,
    hierarchy_key: String,
    hierarchy: BTreeMap<String, Element>,
    synced: BTreeMap<String, Synced>,
}

/// Returns the descendants with this tag.
fn all(element: &Element, tag: Tag) -> Vec<&Element> {
    element
        .children()
        .iter()
        .flat_map(|one| if one.tag == tag { vec![one] } else { all(one, tag) })
        .collect()
}

fn text(element: &Element, tag: Tag) -> &str {
    all(element, tag).first().map_or("", |one| one.as_text())
}

/// Returns the binary values, which the debug form of an element omits.
fn binary_values(element: &Element) -> String {
    match &element.content {
        Content::Children(children) => children.iter().map(binary_values).collect(),
        Content::Text(_) => String::new(),
        Content::Raw(data) | Content::Opaque(data) => {
            format!("\n{}", String::from_utf8_lossy(data))
        }
    }
}

fn check(response: &Element, status: Tag, wanted: &str) -> Result {
    require(
        all(response, status).iter().all(|one| one.as_text() == wanted),
        &format_args!("{response:?}"),
    )
}

fn fields(id: u32, field: Field, value: u32) -> Vec<Element> {
    match field {
        Field::Hour => vec![
            calendar::StartTime.text(compact_time(value)),
            calendar::EndTime.text(compact_time(value + 1)),
        ],
        Field::Title => vec![calendar::Subject.text(Topic { id, version: value })],
        Field::Location => vec![base::Location.of([base::DisplayName.text(value)])],
        Field::Reminder => vec![calendar::Reminder.text(value)],
    }
}

impl Phone {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        Self::with_version(wire, "16.1")
    }

    fn with_version(wire: Wire, version: &'static str) -> Result<Self> {
        let mut phone = Self {
            wire,
            version,
            policy_key: "0".into(),
            hierarchy_key: "0".into(),
            hierarchy: BTreeMap::new(),
            synced: BTreeMap::new(),
        };
        let policy =
            provision::Policy.of([provision::PolicyType.text("MS-EAS-Provisioning-WBXML")]);
        let model =
            settings::DeviceInformation.of([settings::Set.of([settings::Model.text("Office")])]);
        let offer = phone
            .send(provision::Provision.of([model, provision::Policies.of([policy.clone()])]))?;
        let key = provision::PolicyKey.text(text(&offer, provision::PolicyKey));
        let policy = policy.with(key).with(provision::Status.text(SUCCESS));
        let granted = phone.send(provision::Provision.of([provision::Policies.of([policy])]))?;
        phone.policy_key = text(&granted, provision::PolicyKey).into();
        check(&granted, provision::Status, SUCCESS).map(|()| phone)
    }

    fn send(&self, request: Element) -> Result<Element> {
        self.wire.server.trace(">", &format!("{request:?}"));
        let line = format!(
            "POST /Microsoft-Server-ActiveSync?Cmd={}&User={}&DeviceId=phone{}&DeviceType=iPhone",
            format!("{:?}", request.tag).rsplit(':').next().unwrap(),
            self.wire.login(),
            self.version.replace('.', ""),
        );
        let headers = [
            ("content-type", "application/vnd.ms-sync.wbxml"),
            ("ms-asprotocolversion", self.version),
            ("x-ms-policykey", &self.policy_key),
        ];
        let body = self.wire.exchange(&line, &headers, wbxml::encode(&request))?.into_body();
        let response =
            if body.is_empty() { request.tag.empty() } else { wbxml::decode(body).unwrap() };
        self.wire.server.record(&format!("{response:?}{}", binary_values(&response)));
        Ok(response)
    }

    fn folder_command(&mut self, command: Tag, fields: Vec<Element>) -> Result<Element> {
        let response =
            self.send(command.of([folders::SyncKey.text(&self.hierarchy_key)]).with_all(fields))?;
        check(&response, folders::Status, SUCCESS)?;
        self.hierarchy_key = text(&response, folders::SyncKey).into();
        Ok(response)
    }

    fn sync_hierarchy(&mut self) -> Result<Vec<(Place, String)>> {
        let response = self.folder_command(folders::FolderSync, Vec::new())?;
        for change in all(&response, folders::Changes)[0].children().iter().skip(1) {
            let id = text(change, folders::ServerId);
            match change.tag {
                folders::Delete => self.hierarchy.remove(id),
                _ => self.hierarchy.insert(id.into(), change.clone()),
            };
        }
        self.synced.retain(|id, _| self.hierarchy.contains_key(id));
        let place = |(id, folder): (&String, &Element)| {
            let parent = |one: &Element| self.hierarchy.get(text(one, folders::ParentId));
            let top = std::iter::successors(Some(folder), |one| parent(one)).last()?;
            let owner = Role::read(text(top, folders::DisplayName)).unwrap_or(self.wire.user);
            Some((self.wire.saw_folder(owner, text(folder, folders::DisplayName), id)?, id.clone()))
        };
        Ok(self.hierarchy.iter().filter_map(place).collect())
    }

    fn collection(&self, id: &str) -> Element {
        let key = self.synced.get(id).map_or("0", |one| &one.key);
        air_sync::Collection.of([air_sync::SyncKey.text(key), air_sync::CollectionId.text(id)])
    }

    /// Applies the response for one collection, and returns whether the phone must ask again.
    fn receive(&mut self, collection: &Element) -> Result<bool> {
        let id = text(collection, air_sync::CollectionId);
        let status = collection.text_of(air_sync::Status);
        let before = self.synced.remove(id);
        if status == Some(INVALID_SYNC_KEY) && before.is_some() {
            return Ok(true);
        }
        require(status == Some(SUCCESS), &format_args!("{collection:?}"))?;
        let has_more = before.is_none() || collection.has(air_sync::MoreAvailable);
        let items = before.map(|one| one.items).unwrap_or_default();
        let mut synced = Synced { key: text(collection, air_sync::SyncKey).into(), items };
        for command in collection.all(air_sync::Commands).flat_map(Element::children) {
            synced.apply(command, text(command, air_sync::ServerId));
        }
        self.synced.insert(id.into(), synced);
        Ok(has_more)
    }

    fn download(&mut self, folders: &[(Place, String)]) -> Result {
        let whole_messages = air_sync::Options.of([
            air_sync::MIMESupport.text(MIME_FOR_ALL),
            base::BodyPreference.of([base::Type.text(MIME_BODY)]),
        ]);
        let collections = air_sync::Collections.of(folders.iter().map(|(at, id)| {
            self.collection(id).with_all((at.kind() == Kind::Mail).then(|| whole_messages.clone()))
        }));
        let response = self.send(air_sync::Sync.of([collections]))?;
        require(!response.has(air_sync::Status), &format_args!("{response:?}"))?;
        let mut has_more = false;
        for collection in all(&response, air_sync::Collection) {
            has_more |= self.receive(collection)?;
        }
        if has_more { self.download(folders) } else { Ok(()) }
    }

    /// The server does not echo a change, so the phone then downloads the folder from the start.
    fn upload(&mut self, at: Place, command: Element) -> Result {
        let folder = self.wire.folder(at)?;
        require(self.synced.contains_key(&folder), &"the folder is no longer listed")?;
        let collection = self
            .collection(&folder)
            .with(air_sync::DeletesAsMoves.flag(false))
            .with(air_sync::Commands.of([command]));
        self.synced.remove(&folder);
        check(
            &self.send(air_sync::Sync.of([air_sync::Collections.of([collection])]))?,
            air_sync::Status,
            SUCCESS,
        )
    }

    fn add(&mut self, at: Place, id: u32, fields: Vec<Element>) -> Result {
        self.upload(
            at,
            air_sync::Add.of([air_sync::ClientId.text(id), air_sync::ApplicationData.of(fields)]),
        )
    }

    /// Like a real phone, this also sends the fields of an event that the user has not changed.
    fn change(&mut self, at: Place, id: u32, fields: Vec<Element>) -> Result {
        let id = self.wire.item(at, id)?;
        let data = air_sync::ApplicationData.of(fields);
        let known = self.synced.get(&self.wire.folder(at)?).and_then(|one| one.items.get(&id));
        let repeated = [
            calendar::Subject,
            calendar::StartTime,
            calendar::EndTime,
            calendar::Reminder,
            calendar::Attendees,
            base::Location,
        ];
        let repeated =
            repeated.iter().filter(|tag| !data.has(**tag)).filter_map(|tag| known?.child(*tag));
        let data = data.clone().with_all(repeated.cloned());
        self.upload(at, air_sync::Change.of([air_sync::ServerId.text(id), data]))
    }

    fn send_mail(&self, command: Element, id: u32, action: &Action) -> Result {
        let fields = [compose::ClientId.text(id), compose::Mime.opaque(self.wire.message(action))];
        check(&self.send(command.with_all(fields))?, compose::Status, SUCCESS)
    }

    fn event(&self, item: &Element) -> Event {
        let attendee = |one| {
            let response = match text(one, calendar::AttendeeStatus) {
                "2" => Response::Tentative,
                "3" => Response::Accepted,
                "4" => Response::Declined,
                _ => Response::Pending,
            };
            Some((self.wire.role(text(one, calendar::Email))?, response))
        };
        Event {
            topic: Topic::find(text(item, calendar::Subject)),
            hour: content::hour(text(item, calendar::StartTime)),
            location: text(item, base::DisplayName).parse().ok().or(item.parse(calendar::Location)),
            reminder: item.parse(calendar::Reminder),
            is_private: item.parse(calendar::Sensitivity) == Some(PRIVATE),
            organizer: self.wire.role(text(item, calendar::OrganizerEmail)),
            attendees: all(item, calendar::Attendee).into_iter().filter_map(attendee).collect(),
        }
    }

    fn search(&self, folder: &str) -> Result<Item> {
        let criteria = search::And
            .of([air_sync::CollectionId.text(folder), search::FreeText.text(SEARCH_WORD)]);
        let store = search::Store.of([search::Name.text("Mailbox"), search::Query.of([criteria])]);
        let response = self.send(search::Search.of([store]))?;
        check(&response, search::Status, SUCCESS)?;
        Ok(Item::SearchHits(text(&response, search::Total).parse().unwrap_or(0)))
    }
}

impl Client for Phone {
    fn perform(&mut self, action: &Action) -> Result {
        let wire = &self.wire;
        match *action {
            Action::Send { id, .. } => self.send_mail(compose::SendMail.empty(), id, action),
            Action::Reply { id, original, at, .. } => {
                let source = [
                    compose::FolderId.text(wire.folder(at)?),
                    compose::ItemId.text(wire.item(at, original)?),
                ];
                self.send_mail(compose::SmartReply.of([compose::Source.of(source)]), id, action)
            }
            Action::File { id, at, to } => {
                let request = move_items::Move.of([
                    move_items::SrcMsgId.text(wire.item(at, id)?),
                    move_items::SrcFldId.text(wire.folder(at)?),
                    move_items::DstFldId.text(wire.folder(to)?),
                ]);
                check(&self.send(move_items::MoveItems.of([request]))?, move_items::Status, MOVED)
            }
            Action::Delete { id, at } | Action::Cancel { id, at } => {
                self.upload(at, air_sync::Delete.of([air_sync::ServerId.text(wire.item(at, id)?)]))
            }
            Action::Draft { id, at } => {
                self.add(at, id, vec![email::Subject.text(content::subject(id, 0))])
            }
            Action::Revise { id, at, version } => {
                self.change(at, id, vec![email::Subject.text(content::subject(id, version))])
            }
            Action::Invite { id, at, ref to, hour, private } => {
                let attendee = |who: &Role| {
                    calendar::Attendee.of([calendar::Email.text(wire.recipient(*who, id))])
                };
                let mut event =
                    [fields(id, Field::Title, 0), fields(id, Field::Hour, hour)].concat();
                event.push(calendar::Attendees.of(to.iter().map(attendee)));
                event
                    .push(calendar::Categories.of([calendar::Category.text(Marker::Category(id))]));
                event.extend(private.then(|| calendar::Sensitivity.text(PRIVATE)));
                self.add(at, id, event)
            }
            Action::Edit { id, at, field, value, .. } => {
                self.change(at, id, fields(id, field, value))
            }
            Action::Conceal { id, at } => {
                self.change(at, id, vec![calendar::Sensitivity.text(PRIVATE)])
            }
            Action::Answer { id, at, response } | Action::Rsvp { id, at, response } => {
                let request = meeting_response::Request.of([
                    meeting_response::UserResponse.text(response as u8),
                    meeting_response::CollectionId.text(wire.folder(at)?),
                    meeting_response::RequestId.text(wire.item(at, id)?),
                    meeting_response::SendResponse.empty(),
                ]);
                let response = self.send(meeting_response::MeetingResponse.of([request]))?;
                check(&response, meeting_response::Status, SUCCESS)
            }
            Action::AddCalendar { at } => {
                let fields = vec![
                    folders::ParentId.text(0),
                    folders::DisplayName.text(at.folder.word()),
                    folders::Type.text(CALENDAR_FOLDER),
                ];
                let response = self.folder_command(folders::FolderCreate, fields.clone())?;
                self.hierarchy
                    .insert(text(&response, folders::ServerId).into(), folders::Add.of(fields));
                Ok(())
            }
            Action::RemoveCalendar { at } => {
                let id = wire.folder(at)?;
                self.hierarchy.remove(&id);
                self.folder_command(folders::FolderDelete, vec![folders::ServerId.text(id)])
                    .map(drop)
            }
            _ => unreachable!(),
        }
    }

    fn read(&mut self, kind: Kind, places: &[Place]) -> Result<Vec<Fact>> {
        let mut folders = self.sync_hierarchy()?;
        folders.retain(|(at, _)| places.contains(at));
        if !folders.is_empty() {
            self.download(&folders)?;
        }
        let mut facts = Vec::new();
        for (at, folder) in folders {
            facts.push(Fact(at, Item::Folder));
            for (id, item) in &self.synced[&folder].items {
                let is_cancelled = matches!(text(item, calendar::MeetingStatus), "5" | "7");
                let is_answered = text(item, email2::LastVerbExecuted) == "1";
                if kind == Kind::Mail {
                    facts.extend(self.wire.saw_message(
                        at,
                        id,
                        text(item, email::Subject),
                        is_answered,
                    ));
                } else if kind == Kind::Contacts {
                    let topic = Topic::find(text(item, contacts::LastName));
                    facts.extend(topic.map(|topic| Fact(at, Item::Card(topic))));
                } else if !is_cancelled {
                    facts.push(self.wire.saw_event(at, id, self.event(item)));
                }
            }
            if at.folder == Folder::Inbox {
                facts.push(Fact(at, self.search(&folder)?));
            }
        }
        Ok(facts)
    }

    fn stable_id(&self, at: Place, id: u32) -> Option<String> {
        self.wire.own_item(at, id)
    }
}
