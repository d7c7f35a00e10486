//! A JMAP client that reads everything afresh.

use serde_json::{Value, json};

use super::{
    Client, Refusal, Result, Wire,
    content::{self, SEARCH_WORD, SUBFOLDER, string, values},
    require,
};
use crate::{
    facts::{Event, Fact, Item, Topic},
    markers::Marker,
    script::{Access, Action, Field, Folder, Kind, Place, Response, Role, Word},
};

pub(super) struct Jmap {
    wire: Wire,
    using: Vec<String>,
}

fn session(wire: &Wire) -> Result<Value> {
    Ok(wire.http("GET /jmap/session", &[], "")?.parse().unwrap())
}

/// Returns the names of the folder type and the item type.
fn types(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Mail => ("Mailbox", "Email"),
        Kind::Calendar => ("Calendar", "CalendarEvent"),
        Kind::Contacts => ("AddressBook", "ContactCard"),
    }
}

fn patch(id: u32, field: Field, value: u32) -> Value {
    match field {
        Field::Hour => json!({"start": content::time(value)}),
        Field::Title => json!({"title": Topic { id, version: value }.to_string()}),
        Field::Location => json!({"locations": {"1": {"name": value.to_string()}}}),
        Field::Reminder => {
            let trigger = json!({"@type": "OffsetTrigger", "offset": format!("-PT{value}M")});
            json!({"alerts": {"1": {"action": "display", "trigger": trigger}}})
        }
    }
}

impl Jmap {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        let using = session(&wire)?["capabilities"].as_object().unwrap().keys().cloned().collect();
        Ok(Self { wire, using })
    }

    fn account(&self, who: Role) -> String {
        format!("a{}", self.wire.account_id(who).replace('-', ""))
    }

    fn call(&self, account: Role, method: &str, arguments: Value) -> Result<Value> {
        self.call_all(account, [(method.into(), arguments)]).map(|[response]| response)
    }

    /// Makes several calls in one request. The id of each call is its method.
    fn call_all<const N: usize>(
        &self,
        account: Role,
        calls: [(String, Value); N],
    ) -> Result<[Value; N]> {
        let account = self.account(account);
        let calls = calls.map(|(method, mut arguments)| {
            arguments["accountId"] = json!(account);
            if method == "CalendarEvent/set" {
                arguments["sendSchedulingMessages"] = true.into();
            }
            json!([method, arguments, method])
        });
        let request = json!({"using": self.using, "methodCalls": calls[..]});
        let headers = [("content-type", "application/json")];
        let text = self.wire.http("POST /jmap/api", &headers, &request.to_string())?;
        let mut responses = text.parse::<Value>().unwrap()["methodResponses"].take();
        for response in values(&responses) {
            let errors = ["notCreated", "notUpdated", "notDestroyed"]
                .map(|list| values(&response[1][list]).len());
            require(response[0] != "error" && errors == [0; 3], response)?;
        }
        Ok(std::array::from_fn(|index| responses[index][1].take()))
    }

    fn update(&self, at: Place, id: u32, patch: Value) -> Result<Value> {
        let method = format!("{}/set", types(at.kind()).1);
        self.call(at.mailbox, &method, json!({"update": {self.wire.item(at, id)?: patch}}))
    }

    fn destroy(&self, at: Place, id: &str) -> Result<Value> {
        self.call(at.mailbox, &format!("{}/set", types(at.kind()).1), json!({"destroy": [id]}))
    }

    fn upload(&self, account: Role, content: &str) -> Result<Value> {
        let line = format!("POST /jmap/upload/{}", self.account(account));
        let response = self.wire.http(&line, &[("content-type", "text/plain")], content)?;
        Ok(response.parse::<Value>().unwrap()["blobId"].take())
    }

    fn save_draft(&self, at: Place, action: &Action) -> Result<Value> {
        let blob = self.upload(at.mailbox, &self.wire.message(action))?;
        let folder = self.wire.folder(at)?;
        let email =
            json!({"blobId": blob, "mailboxIds": {folder: true}, "keywords": {"$draft": true}});
        let mut response =
            self.call(at.mailbox, "Email/import", json!({"emails": {"x": email}}))?;
        Ok(response["created"]["x"]["id"].take())
    }

    fn send(&self, from: Role, action: &Action) -> Result<Value> {
        let user = self.wire.user;
        let identities = self.call(user, "Identity/get", json!({}))?;
        let identity = values(&identities["list"])
            .into_iter()
            .find(|one| one["email"] == self.wire.address(from));
        let identity = identity.ok_or(Refusal("the address is no identity".into()))?;
        let draft = self.save_draft(user.at(Folder::Drafts), action)?;
        let submission = json!({"create": {"x": {"emailId": draft, "identityId": identity["id"]}}});
        let result = self.call(user, "EmailSubmission/set", submission);
        self.destroy(user.at(Folder::Drafts), string(&draft)).and(result)
    }

    fn activate_script(&self, action: &Action) -> Result<Value> {
        let user = self.wire.user;
        let script = json!({"name": "office", "blobId": self.upload(user, &self.wire.sieve_script(action))?});
        let change = match self.call(user, "SieveScript/get", json!({}))?["list"][0]["id"].as_str()
        {
            Some(id) => json!({"update": {id: script}, "onSuccessActivateScript": id}),
            None => json!({"create": {"x": script}, "onSuccessActivateScript": "#x"}),
        };
        self.call(user, "SieveScript/set", change)
    }

    fn share(&self, at: Place, with: Role, access: Access) -> Result<Value> {
        let write = if at.kind() == Kind::Mail { "mayAddItems" } else { "mayWriteAll" };
        let rights = json!({"mayReadItems": true, write: access == Access::Write});
        let kind = types(at.kind()).0;
        let folder = self.wire.folder(at)?;
        let before = self.call(at.mailbox, &format!("{kind}/get"), json!({"ids": [folder]}))?;
        let mut shares = before["list"][0]["shareWith"].as_object().cloned().unwrap_or_default();
        shares.remove(&self.account(with));
        shares.extend((access != Access::None).then(|| (self.account(with), rights)));
        let change = json!({"update": {folder: {"shareWith": shares}}});
        self.call(at.mailbox, &format!("{kind}/set"), change)
    }

    fn answer(&self, at: Place, id: u32, response: Response) -> Result<Value> {
        let found =
            self.call(at.mailbox, "CalendarEvent/get", json!({"ids": [self.wire.item(at, id)?]}))?;
        let mut all = found["list"][0]["participants"].as_object().into_iter().flatten();
        let own = all
            .find(|(_, one)| self.wire.role(string(&one["calendarAddress"])) == Some(at.mailbox));
        let key = own.ok_or(Refusal("the owner is no participant".into()))?.0;
        self.update(
            at,
            id,
            json!({format!("participants/{key}/participationStatus"): response.word()}),
        )
    }

    fn event(&self, event: &Value) -> Event {
        let attendee = |one: &Value| {
            let response =
                Word::read(string(&one["participationStatus"])).unwrap_or(Response::Pending);
            Some((self.wire.role(string(&one["calendarAddress"]))?, response))
        };
        let first = |map: &str| values(&event[map]).first().copied().unwrap_or(&Value::Null);
        Event {
            topic: Topic::find(string(&event["title"])),
            hour: content::hour(string(&event["start"])),
            location: string(&first("locations")["name"]).parse().ok(),
            reminder: content::minutes(string(&first("alerts")["trigger"]["offset"])),
            is_private: event["privacy"] == "private",
            organizer: self.wire.role(string(&event["organizerCalendarAddress"])),
            attendees: values(&event["participants"]).into_iter().filter_map(attendee).collect(),
        }
    }

    fn fetch_content(&mut self, owner: Role, emails: &Value) -> Result {
        let mut ids: Vec<_> = values(emails).into_iter().map(|one| string(&one["id"])).collect();
        ids.retain(|id| self.wire.is_unfetched(owner.at(Folder::Inbox), id));
        if !ids.is_empty() {
            let properties = ["headers", "bodyValues", "attachments"];
            let request = json!({"ids": ids, "properties": properties, "fetchAllBodyValues": true});
            self.call(owner, "Email/get", request)?;
        }
        Ok(())
    }

    fn read_account(&mut self, owner: Role, kind: Kind) -> Result<Vec<Fact>> {
        let (folder_type, item_type) = types(kind);
        let query = format!("{item_type}/query");
        let ids = json!({"resultOf": query, "name": query, "path": "/ids"});
        let properties =
            (kind == Kind::Mail).then_some(["mailboxIds", "subject", "keywords", "preview"]);
        let calls = [
            (format!("{folder_type}/get"), json!({})),
            (query, json!({})),
            (format!("{item_type}/get"), json!({"#ids": ids, "properties": properties})),
        ];
        let [folders, _, items] = self.call_all(owner, calls)?;
        if kind == Kind::Mail {
            self.fetch_content(owner, &items["list"])?;
        }
        let mut facts = Vec::new();
        for folder in values(&folders["list"]) {
            let key = string(&folder["id"]);
            let Some(at) = self.wire.saw_folder(owner, string(&folder["name"]), key) else {
                continue;
            };
            facts.push(Fact(at, Item::Folder));
            for item in values(&items["list"]) {
                let id = string(&item["id"]);
                if item["mailboxIds"][key] == true {
                    let is_answered = item["keywords"]["$answered"] == true;
                    facts.extend(self.wire.saw_message(
                        at,
                        id,
                        string(&item["subject"]),
                        is_answered,
                    ));
                } else if item["calendarIds"][key] == true && item["status"] != "cancelled" {
                    facts.push(self.wire.saw_event(at, id, self.event(item)));
                } else if item["addressBookIds"][key] == true {
                    let topic = Topic::find(string(&item["name"]["full"]));
                    facts.extend(topic.map(|topic| Fact(at, Item::Card(topic))));
                }
            }
            if at.folder == Folder::Inbox {
                let query = json!({"filter": {"inMailbox": key, "body": SEARCH_WORD}});
                let hits = values(&self.call(owner, "Email/query", query)?["ids"]).len();
                facts.push(Fact(at, Item::SearchHits(hits)));
            }
        }
        Ok(facts)
    }
}

impl Client for Jmap {
    fn perform(&mut self, action: &Action) -> Result {
        let wire = &self.wire;
        match *action {
            Action::Send { from, .. } => self.send(from, action),
            Action::Reply { original, at, .. } => {
                self.send(at.mailbox, action)?;
                self.update(at, original, json!({"keywords/$answered": true}))
            }
            Action::File { id, at, to } => self.update(at, id, json!({"mailboxIds": {wire.folder(to)?: true}})),
            Action::Delete { id, at } | Action::Cancel { id, at } => self.destroy(at, &wire.item(at, id)?),
            Action::Draft { at, .. } => self.save_draft(at, action),
            Action::Revise { id, at, .. } => {
                self.save_draft(at, action)?;
                self.destroy(at, &wire.item(at, id)?)
            }
            Action::Filter { .. } | Action::Forward { .. } | Action::Discard {} => self.activate_script(action),
            Action::AddFolder { under } => {
                let folder = json!({"name": SUBFOLDER, "parentId": wire.folder(wire.user.at(under))?});
                self.call(wire.user, "Mailbox/set", json!({"create": {"x": folder}}))
            }
            Action::MoveFolder { under } => {
                let id = wire.folder(wire.user.at(Folder::Cases))?;
                let patch = json!({"parentId": wire.folder(wire.user.at(under))?});
                self.call(wire.user, "Mailbox/set", json!({"update": {id: patch}}))
            }
            Action::Share { at, with, access } => self.share(at, with, access),
            Action::Invite { id, at, ref to, hour, private } => {
                let mut event = json!({
                    "calendarIds": {wire.folder(at)?: true}, "title": Topic::new(id).to_string(),
                    "start": content::time(hour), "timeZone": "Etc/UTC", "duration": "PT1H",
                    "privacy": if private { "private" } else { "public" },
                });
                event["keywords"][Marker::Category(id).to_string()] = true.into();
                for who in to {
                    let address = format!("mailto:{}", wire.recipient(*who, id));
                    event["participants"][who.word()] =
                        json!({"calendarAddress": address, "roles": {"required": true}, "expectReply": true});
                }
                self.call(at.mailbox, "CalendarEvent/set", json!({"create": {"x": event}}))
            }
            Action::Edit { id, at, field, value, .. } => self.update(at, id, patch(id, field, value)),
            Action::Conceal { id, at } => self.update(at, id, json!({"privacy": "private"})),
            Action::Answer { id, at, response } => self.answer(at, id, response),
            Action::AddCalendar { at } => {
                self.call(at.mailbox, "Calendar/set", json!({"create": {"x": {"name": at.folder.word()}}}))
            }
            Action::RemoveCalendar { at } => {
                let change = json!({"destroy": [wire.folder(at)?], "onDestroyRemoveEvents": true});
                self.call(at.mailbox, "Calendar/set", change)
            }
            _ => unreachable!(),
        }
        .map(drop)
    }

    fn read(&mut self, kind: Kind, places: &[Place]) -> Result<Vec<Fact>> {
        let accounts = session(&self.wire)?["accounts"].take();
        let name = ["mail", "calendars", "contacts"][kind as usize];
        let capability = format!("urn:ietf:params:jmap:{name}");
        let mut facts = Vec::new();
        for owner in self.wire.owners_of(places) {
            if accounts[self.account(owner)]["accountCapabilities"][&capability].is_object() {
                facts.extend(self.read_account(owner, kind)?);
            }
        }
        Ok(facts)
    }
}
