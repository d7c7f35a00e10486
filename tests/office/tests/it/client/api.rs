//! The admin API, as the console and the settings of webmail use it.

mod retention;

use serde_json::{Value, json};

use super::{
    Client, Download, Refusal, Result, Wire,
    content::{string, values},
};
use crate::{
    markers,
    script::{Access, Action, Kind, Place, Role, Word},
};

const HEADERS: [(&str, &str); 2] =
    [("content-type", "application/json"), ("x-posthouse-request", "1")];

pub(super) struct Api {
    wire: Wire,
    cookie: String,
}

impl Api {
    pub(super) fn connect(wire: Wire) -> Result<Self> {
        let body = json!({"name": wire.login(), "password": wire.password()}).to_string();
        let response = wire.exchange("POST /api/v1/session", &HEADERS, body.into())?;
        let cookie = response.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap();
        Ok(Self { wire, cookie: cookie.into() })
    }

    fn call(&self, line: &str, body: Value) -> Result<Value> {
        let headers = [HEADERS[0], HEADERS[1], ("cookie", &self.cookie)];
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response = self.wire.http(&line.replacen(' ', " /api/v1/", 1), &headers, &body)?;
        Ok(serde_json::from_str(&response).unwrap_or_default())
    }

    fn delete(&self, path: &str) -> Result<Value> {
        self.call(&format!("DELETE {path}"), Value::Null)
    }

    fn get(&self, path: &str) -> Result<Value> {
        self.call(&format!("GET {path}"), Value::Null)
    }

    /// Returns the entry of a list that has this name, or a path that ends with it.
    fn entry(&self, path: &str, name: &str) -> Result<Value> {
        let list = self.get(path)?;
        let found = values(&list["items"]).into_iter().find(|one| {
            string(&one["name"]).rsplit('/').next().unwrap().eq_ignore_ascii_case(name)
        });
        found.cloned().ok_or(Refusal(format!("{path} has no {name}")))
    }

    fn find(&self, path: &str, name: &str) -> Result<String> {
        Ok(string(&self.entry(path, name)?["id"]).into())
    }

    fn account(&self, who: Role) -> String {
        let kind = match who {
            _ if who == self.wire.user => return "session".into(),
            Role::Room => "resources",
            Role::Group | Role::Parent => "groups",
            Role::List => "mailing-lists",
            _ => "users",
        };
        format!("{kind}/{}", self.wire.account_id(who))
    }

    fn folder(&self, at: Place) -> Result<String> {
        let list = if at.kind() == Kind::Mail { "folders" } else { "calendars" };
        self.find(&format!("{}/{list}", self.account(at.mailbox)), &at.folder.word())
    }

    /// The display name is the role, by which the other clients recognise an owner.
    fn create(&self, who: Role, name: &str) -> Result<Value> {
        let (kind, mut body) = match who {
            Role::Shared => ("shared-mailboxes", json!({})),
            Role::Room => ("resources", json!({"room": true, "addresses": [name]})),
            Role::Group => ("groups", json!({"senders": "members", "addresses": [name]})),
            Role::Parent => ("groups", json!({"senders": "anyone", "addresses": [name]})),
            Role::List => {
                let options = json!({"non_member_posts": "moderated", "notify_pending": false});
                ("mailing-lists", json!({"options": options}))
            }
            Role::Alias => ("aliases", json!({"targets": ["admin"]})),
            Role::GroupAlias => ("aliases", json!({"targets": [self.wire.name(Role::Group)]})),
            _ => ("users", json!({"password": markers::password(who)})),
        };
        body["name"] = name.into();
        body["display_name"] = who.word().into();
        self.call(&format!("POST {kind}"), body)
    }

    fn rename(&self, who: Role, name: &str, keep: bool) -> Result<Value> {
        let mut addresses = vec![name];
        addresses.extend(self.wire.names[&who].iter().filter(|_| keep).map(String::as_str));
        let mut body = json!({"name": name, "display_name": who.word(), "addresses": addresses});
        if who == Role::Room {
            body["room"] = true.into();
            body["primary_address"] = name.into();
        }
        // A rename always keeps the old address, so only a second request can remove it.
        let line = format!("PUT {}", self.account(who));
        self.call(&line, body.clone())?;
        self.call(&line, body)
    }

    /// `change` is `add` or `remove`.
    fn change_member(&self, of: Role, change: &str, who: Role) -> Result<Value> {
        let path = self.account(of);
        let address = self.wire.address(who);
        let id = self.wire.account_id(who);
        match of {
            Role::Alias => {
                let name = self.wire.name(of);
                let line = format!("PUT aliases/{}", self.find("aliases", name)?);
                self.call(&line, json!({"name": name, "targets": [address]}))
            }
            Role::Group | Role::Parent => {
                self.call(&format!("POST {path}/members"), json!({change: [id]}))
            }
            Role::List => self.call(&format!("POST {path}/members"), json!({change: [address]})),
            _ if change == "add" => {
                self.call(&format!("POST {path}/delegates"), json!({"who": address}))
            }
            _ => self.delete(&format!("{path}/delegates/{id}")),
        }
    }

    fn divert(&self) -> Result<Value> {
        let rule = json!({
            "name": self.wire.account_id(self.wire.user),
            "conditions": [{"field": "subject", "how": "matches", "text": "Memo *"}],
            "actions": [{"do": "forward", "with": self.wire.address(self.wire.user)}],
        });
        let line = format!("PUT session/mailboxes/{}/rules", self.wire.account_id(Role::Shared));
        self.call(&line, json!({"rules": [rule]}))
    }

    fn fetch_publication(&self, at: Place) -> Result {
        let calendar = self.entry("session/calendars", &at.folder.word())?;
        let link = string(&calendar["publication"]["address"]);
        let start = link.find("/dav/").ok_or(Refusal(format!("{calendar} has no link")))?;
        // Only the owner has received the list.
        self.wire.server.take_responses();
        self.wire.http(&format!("GET {}", &link[start..]), &[], "").map(drop)
    }

    /// Returns the tracking events of the messages whose subjects contain `text`.
    fn track(&self, text: &str) -> Result<Value> {
        self.wire.server.flush_tracking();
        self.get(&format!("messages?limit=500&text={text}"))
    }
}

impl Client for Api {
    fn perform(&mut self, action: &Action) -> Result {
        let wire = &self.wire;
        match *action {
            Action::Share { at, with, access } => {
                let path =
                    format!("{}/folders/{}/shares", self.account(at.mailbox), self.folder(at)?);
                let share = json!({"who": wire.address(with), "access": access.word()});
                match access {
                    Access::None => self.delete(&format!("{path}/{}", wire.account_id(with))),
                    _ => self.call(&format!("POST {path}"), share),
                }
            }
            Action::Appoint { who, private } => {
                let delegate = json!({"who": wire.address(who), "private_items": private});
                self.call("POST session/delegates", delegate)
            }
            Action::Dismiss { who } => self.change_member(wire.user, "remove", who),
            Action::Divert {} => self.divert(),
            Action::Subscribe { to } => {
                let line = format!("PUT session/subscriptions/{}/0", wire.account_id(to));
                self.call(&line, json!({"subscribed": true}))
            }
            Action::AddCalendar { at } => {
                let line = format!("POST {}/calendars", self.account(at.mailbox));
                self.call(&line, json!({"name": at.folder.word(), "kind": "calendar"}))
            }
            Action::RemoveCalendar { at } => {
                self.delete(&format!("{}/calendars/{}", self.account(at.mailbox), self.folder(at)?))
            }
            Action::Publish { at, details } => {
                let line = format!("PUT session/calendars/{}/publication", self.folder(at)?);
                self.call(&line, json!({"busy_only": !details}))
            }
            Action::Rename { who, ref name, keep } => self.rename(who, name, keep),
            Action::RenameDomain { ref name } => {
                let path = format!("domains/{}", wire.server.domain().0);
                let old = self.get(&path)?;
                let domain = json!({"name": name, "aliases": old["aliases"], "primary": true});
                self.call(&format!("PUT {path}"), domain)
            }
            Action::Disable { who } | Action::Enable { who } => {
                let is_enabled = matches!(action, Action::Enable { .. });
                self.call(&format!("PATCH {}", self.account(who)), json!({"enabled": is_enabled}))
            }
            Action::Remove { who } => self.delete(&self.account(who)),
            Action::Create { who, ref name } => self.create(who, name),
            Action::Join { who, of } => self.change_member(of, "add", who),
            Action::Leave { who, of } => self.change_member(of, "remove", who),
            Action::Hold { who } => {
                let hold = json!({"address": wire.address(who), "reason": "Lawsuit"});
                self.call("POST archive/holds", hold)
            }
            Action::Recall { id } => self.recall(id),
            Action::Backup {} => self.back_up(),
            Action::Restore { at } => self.restore(at),
            _ => unreachable!(),
        }
        .map(drop)
    }

    fn download(&mut self, what: Download) -> Result {
        match what {
            Download::RecoverableItems => self.get("session/recoverable-items?replaced=true"),
            Download::Publication(at) => return self.fetch_publication(at),
            Download::Export(who) => {
                self.get(&format!("mailboxes/{}/export", self.wire.account_id(who)))
            }
            Download::Log => self.get("logs/download?limit=50000"),
            Download::FailedSignIns => self.get("failures"),
            Download::SupportBundle => self.get("support-bundle"),
            Download::Tracking => self.track(""),
        }
        .map(drop)
    }
}
