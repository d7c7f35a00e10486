//! A simulated phone. It keeps a copy of the folders and items that ActiveSync sends, and fails if a
//! response would make a real phone duplicate or lose an item.

mod connection;
pub mod simulation;

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
pub use connection::{Connection, HttpResponse};
use posthouse_activesync::wbxml::tags::{air_sync, base, folders, ping, provision, settings};
pub use posthouse_activesync::wbxml::{self, Element, tags};

use crate::node::TestNode;

/// The types of the default folders.
pub const INBOX: u8 = 2;
pub const DRAFTS: u8 = 3;
pub const TRASH: u8 = 4;
pub const SENT: u8 = 5;
pub const TASKS: u8 = 7;
pub const CALENDAR: u8 = 8;
pub const CONTACTS: u8 = 9;
pub const NOTES: u8 = 10;

/// A folder on the phone.
#[derive(Clone, Debug, Default)]
pub struct PhoneFolder {
    pub name: String,
    pub parent: String,
    pub kind: u8,
    /// The sync key, which is empty before the first Sync.
    pub key: String,
    /// The `ApplicationData` of each item, by server id.
    pub items: BTreeMap<String, Element>,
    /// Further children of the `Collection` element of each request, such as `WindowSize`.
    pub parameters: Vec<Element>,
}

impl PhoneFolder {
    /// Returns the text of one field of all items, sorted.
    pub fn values(&self, field: wbxml::Tag) -> Vec<&str> {
        let mut all: Vec<_> = self.items.values().filter_map(|item| item.text_of(field)).collect();
        all.sort_unstable();
        all
    }

    /// Returns the server id of the item with this value.
    pub fn find(&self, field: wbxml::Tag, value: &str) -> Result<String> {
        let found = self.items.iter().find(|(_, item)| item.text_of(field) == Some(value));
        Ok(found.with_context(|| format!("no {value} in {:?}", self.values(field)))?.0.clone())
    }

    /// Applies one command of the client or of the server.
    fn apply(&mut self, command: &Element, id: &str) -> Result<()> {
        let data = || command.child(air_sync::ApplicationData).context("no ApplicationData");
        match command.tag {
            air_sync::Add => ensure!(
                self.items.insert(id.into(), data()?.clone()).is_none(),
                "{id} was added twice"
            ),
            air_sync::Change => {
                let item = self.items.get_mut(id).with_context(|| format!("{id} is unknown"))?;
                // A change of a message has only its flags, and any other change has the whole item.
                let is_partial = matches!(self.kind, 2..=6 | 12);
                let kept = item
                    .children()
                    .iter()
                    .filter(|old| is_partial && data().is_ok_and(|new| !new.has(old.tag)));
                *item = data()?.clone().with_all(kept.cloned());
            }
            air_sync::Delete | air_sync::SoftDelete if !command.has(base::InstanceId) => {
                drop(self.items.remove(id))
            }
            _ => {}
        }
        Ok(())
    }
}

#[derive(Clone)]
pub struct Phone {
    pub connection: Connection,
    pub hierarchy_key: String,
    pub folders: BTreeMap<String, PhoneFolder>,
}

impl Phone {
    pub fn new(connection: Connection) -> Self {
        Self { connection, hierarchy_key: "0".into(), folders: BTreeMap::new() }
    }

    /// Sets up an account with version 16.1.
    pub fn set_up(node: &TestNode, user: &str, device: &str) -> Result<Self> {
        Self::new(Connection::new(node, user, device)?).provisioned()
    }

    /// Applies the policy and fetches the folders.
    pub fn provisioned(mut self) -> Result<Self> {
        self.provision()?;
        self.folder_sync()?;
        Ok(self)
    }

    pub fn send(&self, request: &Element) -> Result<Element> {
        self.connection.send(request)?.context("the response is empty")
    }

    /// Fetches and acknowledges the policy, and returns its document.
    pub fn provision(&mut self) -> Result<Element> {
        let policy =
            provision::Policy.of([provision::PolicyType.text("MS-EAS-Provisioning-WBXML")]);
        let model =
            settings::DeviceInformation.of([settings::Set.of([settings::Model.text("Simulator")])]);
        let first =
            self.send(&provision::Provision.of([model, provision::Policies.of([policy.clone()])]))?;
        let first = first
            .at(&[provision::Policies, provision::Policy])
            .with_context(|| format!("{first:?}"))?;
        let policy = policy
            .with_all(first.child(provision::PolicyKey).cloned())
            .with(provision::Status.text(1));
        let second = self.send(&provision::Provision.of([provision::Policies.of([policy])]))?;
        let key = second.at(&[provision::Policies, provision::Policy, provision::PolicyKey]);
        self.connection.policy_key = key.with_context(|| format!("{second:?}"))?.as_text().into();
        first.at(&[provision::Data, provision::EASProvisionDoc]).cloned().context("no policy")
    }

    /// Fetches the changes of the hierarchy, and returns their number.
    pub fn folder_sync(&mut self) -> Result<usize> {
        let response =
            self.send(&folders::FolderSync.of([folders::SyncKey.text(&self.hierarchy_key)]))?;
        ensure!(response.parse(folders::Status) == Some(1), "{response:?}");
        self.hierarchy_key = response.text_of(folders::SyncKey).context("no key")?.into();
        let changes = response.child(folders::Changes).context("no changes")?;
        for change in changes.children().iter().skip(1) {
            let text = |tag| change.text_of(tag).unwrap_or_default().to_owned();
            let (id, parent) = (text(folders::ServerId), text(folders::ParentId));
            if change.tag == folders::Delete {
                self.folders.remove(&id);
                continue;
            }
            ensure!(
                self.folders.contains_key(&id) == (change.tag == folders::Update),
                "{change:?}"
            );
            ensure!(parent == "0" || self.folders.contains_key(&parent), "no parent: {change:?}");
            let folder = self.folders.entry(id).or_default();
            (folder.name, folder.parent, folder.kind) =
                (text(folders::DisplayName), parent, text(folders::Type).parse()?);
        }
        changes.parse(folders::Count).context("no count")
    }

    /// Returns the id of the default folder of a type.
    pub fn id(&self, kind: u8) -> String {
        self.folders.iter().find(|(_, folder)| folder.kind == kind).unwrap().0.clone()
    }

    pub fn id_by_name(&self, name: &str) -> Result<String> {
        let found = self.folders.iter().find(|(_, folder)| folder.name == name);
        Ok(found.with_context(|| format!("no folder {name}"))?.0.clone())
    }

    pub fn folder_mut(&mut self, id: &str) -> &mut PhoneFolder {
        self.folders.get_mut(id).unwrap()
    }

    /// Builds the next Sync request for a folder.
    pub fn sync_request(&self, id: &str, commands: &[Element]) -> Element {
        let folder = &self.folders[id];
        let key = if folder.key.is_empty() { "0" } else { &folder.key };
        let collection = air_sync::Collection
            .of([air_sync::SyncKey.text(key), air_sync::CollectionId.text(id)])
            .with_all(folder.parameters.iter().cloned())
            .with_all((!commands.is_empty()).then(|| air_sync::Commands.of(commands.to_vec())));
        air_sync::Sync.of([air_sync::Collections.of([collection])])
    }

    /// Applies the phone's own commands and the response to them. Returns its `Collection` element.
    pub fn receive(
        &mut self,
        id: &str,
        commands: &[Element],
        response: &Element,
    ) -> Result<Element> {
        let collection = response.at(&[air_sync::Collections, air_sync::Collection]);
        let collection = collection.filter(|one| one.parse(air_sync::Status) == Some(1));
        let collection = collection.with_context(|| format!("{response:?}"))?;
        let list = |tag| collection.child(tag).map_or(&[][..], Element::children);
        let folder = self.folder_mut(id);
        folder.key = collection.text_of(air_sync::SyncKey).context("no key")?.into();
        ensure!(folder.key.len() <= 64, "the key is too long: {}", folder.key);
        for command in commands {
            let client_id = command.text_of(air_sync::ClientId);
            let answer = list(air_sync::Responses)
                .iter()
                .find(|one| one.text_of(air_sync::ClientId) == client_id);
            if let Some(id) = answer
                .filter(|_| client_id.is_some())
                .unwrap_or(command)
                .text_of(air_sync::ServerId)
            {
                folder.apply(command, id)?;
            }
        }
        for command in list(air_sync::Commands) {
            folder.apply(command, command.text_of(air_sync::ServerId).context("no id")?)?;
        }
        Ok(collection.clone())
    }

    /// Sends one Sync request, after the one with key 0 if necessary.
    pub fn sync_once(&mut self, id: &str, commands: &[Element]) -> Result<Element> {
        if self.folders[id].key.is_empty() {
            let response = self.send(&self.sync_request(id, &[]))?;
            self.receive(id, &[], &response)?;
        }
        let response = self.send(&self.sync_request(id, commands))?;
        self.receive(id, commands, &response)
    }

    /// Synchronises a folder until nothing more is available.
    pub fn sync(&mut self, id: &str) -> Result<&PhoneFolder> {
        for _ in 0..10_000 {
            if !self.sync_once(id, &[])?.has(air_sync::MoreAvailable) {
                return Ok(&self.folders[id]);
            }
        }
        bail!("the synchronisation does not end")
    }

    /// Adds an item, and returns its server id.
    pub fn add(&mut self, id: &str, fields: impl IntoIterator<Item = Element>) -> Result<String> {
        let response = self.sync_once(id, &[add("1", fields)])?;
        let added = response.at(&[air_sync::Responses, air_sync::Add, air_sync::ServerId]);
        Ok(added.with_context(|| format!("{response:?}"))?.as_text().into())
    }

    /// Builds a Ping request for some folders.
    pub fn ping_request(ids: &[&str], seconds: u32) -> Element {
        let folder = |id: &&str| ping::Folder.of([ping::Id.text(id), ping::Class.text("Email")]);
        ping::Ping
            .of([ping::HeartbeatInterval.text(seconds), ping::Folders.of(ids.iter().map(folder))])
    }
}

pub fn add(client_id: &str, fields: impl IntoIterator<Item = Element>) -> Element {
    air_sync::Add.of([air_sync::ClientId.text(client_id), air_sync::ApplicationData.of(fields)])
}

pub fn change(server_id: &str, fields: impl IntoIterator<Item = Element>) -> Element {
    air_sync::Change.of([air_sync::ServerId.text(server_id), air_sync::ApplicationData.of(fields)])
}

pub fn delete(server_id: &str) -> Element {
    air_sync::Delete.of([air_sync::ServerId.text(server_id)])
}

/// Builds the `Options` element for plain text bodies and a `FilterType`.
pub fn options(filter: u8) -> Element {
    air_sync::Options
        .of([air_sync::FilterType.text(filter), base::BodyPreference.of([base::Type.text(1)])])
}
