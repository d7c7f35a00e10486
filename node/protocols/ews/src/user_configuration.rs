//! User configuration objects (MS-OXWSUSRCFG): named settings that clients store on a folder.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Change, Document, DocumentSpace, ShareAccess};
use posthouse_store::FolderId;
use serde::{Deserialize, Serialize};

use crate::{
    availability::working_hours::{Content, WorkHoursObject},
    client_data::{self, Key, Pool, stored_size},
    error::{Error, Result},
    ids::{ChangeKey, FolderRef, ItemRef, Opaque},
    lookup::{self, Folder},
    response,
    session::Session,
    xml::{Element, ElementExt, Xml, m, t},
};

/// The limit for one document.
const MAX_BYTES: usize = 256 << 10;
const MAX_PER_MAILBOX: usize = 200;
/// The maximum size of all objects of a mailbox, each of which counts with [`OVERHEAD`].
const MAX_TOTAL_BYTES: usize = 1 << 20;
const OVERHEAD: usize = 256;
const TYPES: &str = "DateTime Boolean Byte String Integer32 UnsignedInteger32 Integer64 \
    UnsignedInteger64 StringArray ByteArray";
const SCHEMA_INSTANCE: &str = "http://www.w3.org/2001/XMLSchema-instance";

const NOT_FOUND: Error = Error::of("ErrorItemNotFound", "The configuration object does not exist.");
const EXISTS: Error = Error::of("ErrorItemSave", "The configuration object already exists.");
const TOO_LARGE: Error =
    Error::of("ErrorDataSizeLimitExceeded", "A configuration object is limited to 256 KB.");
const FULL: Error = Error::of(
    "ErrorQuotaExceeded",
    "A mailbox is limited to 200 configuration objects with a total size of 1 MB.",
);

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserConfiguration {
    dictionary: Vec<(Typed, Option<Typed>)>,
    /// The XML data in base64.
    xml: String,
    /// The binary data in base64.
    binary: String,
}

impl Document for UserConfiguration {
    const SPACE: DocumentSpace = DocumentSpace::ClientData;
    type Key = Vec<u8>;
}

/// A key or a value of a dictionary.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Typed {
    kind: String,
    values: Vec<String>,
}

impl Typed {
    fn parse(element: &Element) -> Result<Self> {
        let kind = element.text_of("Type").unwrap_or_default();
        let values: Vec<_> = element.children_named("Value").map(|one| one.text().into()).collect();
        let is_valid = TYPES.split_whitespace().any(|known| known == kind) && !values.is_empty();
        is_valid.then_some(Self { kind, values }).ok_or_else(|| element.invalid().into())
    }

    fn to_xml(&self, name: &'static str) -> Xml {
        let values = self.values.iter().map(|value| t("Value").text(value));
        t(name).with(t("Type").text(&self.kind)).with_all(values)
    }
}

impl UserConfiguration {
    /// Replaces the properties that `element` has. Clients leave out those that they have not changed.
    fn merge(mut self, element: &Element) -> Result<Self> {
        let entry = |entry: &Element| -> Result<_> {
            let value = entry.child_named("DictionaryValue");
            let value = value.filter(|value| value.child_named("Value").is_some());
            Ok((
                Typed::parse(entry.required("DictionaryKey")?)?,
                value.map(Typed::parse).transpose()?,
            ))
        };
        if let Some(dictionary) = element.child_named("Dictionary") {
            self.dictionary = dictionary.children().map(entry).collect::<Result<_>>()?;
        }
        for (name, data) in [("XmlData", &mut self.xml), ("BinaryData", &mut self.binary)] {
            match element.child_named(name) {
                Some(new) if new.text().len() > 2 * MAX_BYTES => return Err(TOO_LARGE),
                Some(new) => *data = t(name).base64(&new.base64_value()?).text,
                None => {}
            }
        }
        Ok(self)
    }

    fn properties(&self) -> impl Iterator<Item = Xml> {
        let nil =
            t("DictionaryValue").attribute("xmlns:i", SCHEMA_INSTANCE).attribute("i:nil", true);
        let entries = self.dictionary.iter().map(|(key, value)| {
            let value = value.as_ref().map_or(nil.clone(), |value| value.to_xml("DictionaryValue"));
            t("DictionaryEntry").with(key.to_xml("DictionaryKey")).with(value)
        });
        let (xml, binary) =
            (t("XmlData").non_empty(&self.xml), t("BinaryData").non_empty(&self.binary));
        [t("Dictionary").list(entries), xml, binary].into_iter().flatten()
    }

    fn change_key(&self) -> ChangeKey {
        let hash = blake3::hash(&postcard::to_vec(self).unwrap_or_default());
        ChangeKey(hash.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes))
    }
}

fn key_of(folder: FolderRef, name: &str) -> Key {
    let hash = blake3::hash(name.to_lowercase().as_bytes());
    Key::new(folder.owner, Pool::Configurations, &(folder.key, hash.as_bytes()))
}

/// Returns the XML data of an object, which is empty if there is none. It checks no rights.
pub(crate) async fn xml_data(session: &Session, folder: FolderRef, name: &str) -> Result<Vec<u8>> {
    let stored: Option<UserConfiguration> = key_of(folder, name).get(session).await?;
    Ok(stored.and_then(|stored| STANDARD.decode(stored.xml).ok()).unwrap_or_default())
}

/// The object that a request names.
struct Target {
    folder: Folder,
    name: String,
    key: Key,
    stored: Option<UserConfiguration>,
}

impl Target {
    async fn look_up(session: &Session, parent: &Element, needed: ShareAccess) -> Result<Self> {
        let element = parent.required("UserConfigurationName")?;
        let name = element.attribute_named("Name").filter(|name| !name.is_empty());
        let (name, id) = name.zip(element.children().next()).ok_or_else(|| element.invalid())?;
        let folder = lookup::folder(session, id).await?;
        client_data::check_access(&folder, needed)?;
        let key = key_of(folder.reference(), name);
        let mut stored: Option<UserConfiguration> = key.get(session).await?;
        if let Some(object) = WorkHoursObject::new(session, &folder, name) {
            match object.content().await? {
                Content::AsStored => {}
                Content::Generated(data) => {
                    stored.get_or_insert_default().xml = STANDARD.encode(data)
                }
                Content::Removed => stored = None,
            }
        }
        Ok(Self { folder, name: name.to_owned(), stored, key })
    }

    /// Applies changes to the object, and passes on those that concern other protocols.
    async fn write(&self, session: &Session, changes: Vec<Change>) -> Result<()> {
        client_data::write(session, self.key.owner, changes).await?;
        match WorkHoursObject::new(session, &self.folder, &self.name) {
            Some(object) => object.publish().await,
            None => Ok(()),
        }
    }

    /// Returns an id that no item has, because the object is not an item of its folder.
    fn item_id(&self, stored: &UserConfiguration) -> Xml {
        let folder = self.folder.reference();
        let name = format!("{}/{}", folder.encode(), self.name.to_lowercase());
        let id =
            ItemRef::Object { owner: folder.owner, folder: FolderId(0), name, occurrence: None };
        t("ItemId")
            .attribute("Id", id.encode())
            .attribute("ChangeKey", stored.change_key().encode())
    }

    async fn store(&self, session: &Session, element: &Element) -> Result<()> {
        let new = self.stored.clone().unwrap_or_default().merge(element)?;
        let size = stored_size(&new);
        if size > MAX_BYTES {
            return Err(TOO_LARGE);
        }
        if self.stored.as_ref() == Some(&new) {
            return Ok(());
        }
        let fits = |all: &[(Vec<u8>, Arc<str>)]| {
            let used: usize = all.iter().map(|(_, text)| text.len() + OVERHEAD).sum();
            all.len() < MAX_PER_MAILBOX && used + size + OVERHEAD <= MAX_TOTAL_BYTES
        };
        let (mut others, mut changes) = (self.key.others(session).await?, Vec::new());
        if !fits(&others) {
            for (key, text) in std::mem::take(&mut others) {
                match self.is_orphan(session, &key).await {
                    true => changes.push(Change::remove::<UserConfiguration>(key)),
                    false => others.push((key, text)),
                }
            }
        }
        if !fits(&others) {
            return Err(FULL);
        }
        changes.push(self.key.put(&new));
        self.write(session, changes).await
    }

    /// Returns whether the folder of another object has been deleted. Only the owner of the mailbox
    /// sees all folders, and so can tell.
    async fn is_orphan(&self, session: &Session, other: &[u8]) -> bool {
        let owner = self.folder.reference().owner;
        let key = self.key.folder_of(other).filter(|_| owner == session.account().id);
        let Some(key) = key else { return false };
        let folder = lookup::folder_by_ref(session, FolderRef { owner, key }).await;
        folder.is_err_and(|error| error == Error::NO_SUCH_FOLDER)
    }
}

pub(crate) async fn get_user_configuration(session: &Session, request: &Element) -> Result<Xml> {
    let target = Target::look_up(session, request, ShareAccess::Read).await?;
    let stored = target.stored.as_ref().ok_or(NOT_FOUND)?;
    let wanted = request.text_of("UserConfigurationProperties").unwrap_or_else(|| "All".into());
    let wants = |name: &str| wanted.split_whitespace().any(|one| one == name || one == "All");
    let name = t("UserConfigurationName").attribute("Name", &target.name);
    let configuration = m("UserConfiguration")
        .with(name.with(target.folder.id("FolderId")))
        .with_all(wants("Id").then(|| target.item_id(stored)))
        .with_all(stored.properties().filter(|property| wants(&property.name)));
    Ok(response::single("GetUserConfiguration", Ok(vec![configuration])))
}

pub(crate) async fn create_user_configuration(session: &Session, request: &Element) -> Result<Xml> {
    let element = request.required("UserConfiguration")?;
    let target = Target::look_up(session, element, ShareAccess::Write).await?;
    if target.stored.is_some() {
        return Err(EXISTS);
    }
    target.store(session, element).await?;
    Ok(response::single("CreateUserConfiguration", Ok(Vec::new())))
}

pub(crate) async fn update_user_configuration(session: &Session, request: &Element) -> Result<Xml> {
    let element = request.required("UserConfiguration")?;
    let target = Target::look_up(session, element, ShareAccess::Write).await?;
    target.stored.as_ref().ok_or(NOT_FOUND)?;
    target.store(session, element).await?;
    Ok(response::single("UpdateUserConfiguration", Ok(Vec::new())))
}

pub(crate) async fn delete_user_configuration(session: &Session, request: &Element) -> Result<Xml> {
    let target = Target::look_up(session, request, ShareAccess::Write).await?;
    target.stored.as_ref().ok_or(NOT_FOUND)?;
    let removal = Change::remove::<UserConfiguration>(target.key.bytes.clone());
    target.write(session, vec![removal]).await?;
    Ok(response::single("DeleteUserConfiguration", Ok(Vec::new())))
}
