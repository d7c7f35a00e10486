//! Extended properties: the common ones are derived from the item model, and all others are stored.

mod cleanup;
mod derived;
mod uri;

use std::{borrow::Cow, collections::BTreeMap};

pub use cleanup::{remove_orphaned_properties, run_property_cleanup};
pub(crate) use derived::{IMPORTANCES, SENSITIVITIES, Source};
use posthouse_directory::{Change, Document, DocumentSpace, ShareAccess};
use posthouse_store::FolderId;
use serde::{Deserialize, Serialize};
pub(crate) use uri::{ExtendedUri, parse_number};

use crate::{
    client_data::{self, Key, Pool, stored_size},
    edit::Edit,
    error::{Error, Result},
    fields,
    ids::FolderRef,
    lookup::{Folder, Item},
    session::Session,
    shape::Shape,
    xml::{Element, Xml},
};

const MAX_BYTES: usize = 32 << 10;
const TOO_LARGE: Error = Error::of(
    "ErrorDataSizeLimitExceeded",
    "The extended properties of an item or a folder are limited to 32 KB.",
);
/// PidTagAttributeHidden, which is false until a client sets it.
const HIDDEN: &str = "0x10F4 Boolean";

/// The values of properties by the keys of their [`ExtendedUri`].
type Values = BTreeMap<String, Vec<String>>;

/// The stored properties of one item or folder.
#[derive(Serialize, Deserialize)]
pub struct Properties {
    /// The time in milliseconds since the Unix epoch.
    written: u64,
    values: Values,
}

impl Document for Properties {
    const SPACE: DocumentSpace = DocumentSpace::ClientData;
    type Key = Vec<u8>;
}

/// What has extended properties.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    Item(&'a Item),
    Folder(&'a Folder),
}

/// What identifies an item in its mailbox. New variants go last.
#[derive(Serialize, Deserialize)]
enum ItemName {
    /// The hash of a message, which a move by any protocol keeps.
    Message([u8; 32]),
    /// The folder, the hash of an object's UID, and the original start of an occurrence. Without the
    /// folder, a delegate could read the properties of a private event through one with its UID.
    Object(FolderId, [u8; 32], Option<i64>),
}

impl Subject<'_> {
    /// Returns the key of the subject's document, and for an occurrence that of its series.
    fn keys(self) -> (Key, Option<Key>) {
        let key = |owner, name: ItemName| Key::new(owner, Pool::ItemProperties, &name);
        match self {
            Self::Folder(folder) => {
                let FolderRef { owner, key } = folder.reference();
                (Key::new(owner, Pool::FolderProperties, &key), None)
            }
            Self::Item(Item::Message(one)) => {
                (key(one.folder.view.owner.id, ItemName::Message(one.item.body.0)), None)
            }
            Self::Item(Item::Object(one)) => {
                let uid = blake3::hash(one.object.row.facts.ident.as_bytes()).into();
                let view = &one.folder.view;
                let key = |start| key(view.owner, ItemName::Object(view.folder.id, uid, start));
                (key(one.occurrence), one.occurrence.map(|_| key(None)))
            }
        }
    }

    fn check_access(self, needed: ShareAccess) -> Result<()> {
        match self {
            Self::Folder(folder) => client_data::check_access(folder, needed),
            Self::Item(Item::Object(one)) if one.folder.view.is_redacted(&one.object) => {
                Err(Error::DENIED)
            }
            Self::Item(item) => client_data::check_access(&item.folder(), needed),
        }
    }

    /// Ignores privacy, which the write of the item itself has checked. That write may have made the
    /// item private.
    fn check_writable(self) -> Result<()> {
        match self {
            Self::Folder(folder) => client_data::check_access(folder, ShareAccess::Write),
            Self::Item(item) => client_data::check_access(&item.folder(), ShareAccess::Write),
        }
    }

    /// Returns the stored values that the user may read.
    async fn stored(self, session: &Session) -> Result<Values> {
        match self.check_access(ShareAccess::Read) {
            Ok(()) => self.all_values(session).await,
            Err(_) => Ok(Values::new()),
        }
    }

    /// An occurrence has the values of its series until it is given its own.
    async fn all_values(self, session: &Session) -> Result<Values> {
        let (own, series) = self.keys();
        let found = match (own.get::<Properties>(session).await?, series) {
            (None, Some(series)) => series.get(session).await?,
            (found, _) => found,
        };
        Ok(found.map(|properties| properties.values).unwrap_or_default())
    }
}

/// Adds the fields from which the requested extended properties are derived.
pub(crate) fn with_sources(shape: &Shape) -> Cow<'_, Shape> {
    let mut sources = Cow::Borrowed(shape);
    for name in shape.extended.iter().flat_map(derived::fields_for) {
        sources.to_mut().add_field(name);
    }
    sources
}

/// Returns the requested `ExtendedProperty` elements that have a value. `fields` is the subject's
/// element, rendered with [`with_sources`].
pub(crate) async fn render(
    session: &Session,
    subject: Subject<'_>,
    fields: &Xml,
    shape: &Shape,
) -> Result<Vec<Xml>> {
    let stored = match shape.extended.iter().any(|uri| Source::of(subject, uri).is_none()) {
        true => subject.stored(session).await?,
        false => Values::new(),
    };
    let property = |uri: &ExtendedUri| {
        if let Some(source) = Source::of(subject, uri) {
            return uri.property(&source.values(subject, fields));
        }
        match stored.get(&uri.key) {
            Some(values) => uri.property(values),
            None if uri.key == HIDDEN => uri.property(&[false.to_string()]),
            None => None,
        }
    };
    Ok(shape.extended.iter().filter_map(property).collect())
}

/// Checks the values of an edit, so that it is refused before any part of it takes effect.
pub(crate) fn validate(edit: &Edit<'_>) -> Result<()> {
    let mut values = Values::new();
    edit.extended.iter().try_for_each(|change| apply(&mut values, change))?;
    check_size(&values)
}

/// Refuses an edit whose properties could not be stored. They are written after their item, so a
/// later failure would leave a new item or a new version of a draft whose id the client never learns.
pub(crate) async fn check_quorum(session: &Session, edit: &Edit<'_>) -> Result<()> {
    if edit.extended.iter().any(|(uri, _)| Source::of_message(uri).is_none()) {
        session.documents(session.account().id).catch_up().await?;
    }
    Ok(())
}

fn check_size(values: &Values) -> Result<()> {
    (stored_size(values) <= MAX_BYTES).then_some(()).ok_or(TOO_LARGE)
}

fn apply(all: &mut Values, (uri, property): &(ExtendedUri, Option<&Element>)) -> Result<()> {
    match property.map(|property| uri.values(property)).transpose()? {
        Some(values) if !values.is_empty() => all.insert(uri.key.clone(), values),
        _ => all.remove(&uri.key),
    };
    Ok(())
}

/// Stores the extended properties of an edit that are not derived from fields. `previous` is the
/// subject before the edit, move or copy, whose properties it keeps.
pub(crate) async fn store(
    session: &Session,
    previous: Option<Subject<'_>>,
    subject: Subject<'_>,
    edit: &Edit<'_>,
) -> Result<()> {
    let (key, series) = subject.keys();
    let previous = previous.filter(|previous| previous.keys().0.bytes != key.bytes);
    let edits: Vec<_> = edit.extended.iter().filter(|(uri, _)| is_stored(subject, uri)).collect();
    if edits.is_empty() && previous.is_none() {
        return Ok(());
    }
    if !edits.is_empty() {
        subject.check_writable()?;
    }
    // Another node may have just written the properties. Most items have none to carry over, so this
    // node's replica is enough to decide that while a directory that holds them has no quorum.
    let caught_up = session.documents(key.owner).catch_up().await;
    if !edits.is_empty() {
        caught_up?;
    }
    let old = subject.all_values(session).await?;
    let mut values = old.clone();
    if let Some(previous) = previous {
        values.extend(previous.stored(session).await?);
    }
    edits.into_iter().try_for_each(|change| apply(&mut values, change))?;
    if values == old {
        return Ok(());
    }
    subject.check_writable().and(check_size(&values))?;
    let written = session.service.env.clock.now().0;
    let mut changes = match values.is_empty() && series.is_none() {
        true => vec![Change::remove::<Properties>(key.bytes.clone())],
        false => key.put(session, &Properties { written, values }).await?,
    };
    // Each version of a draft would otherwise keep a copy until the next cleanup.
    if let (Some(old @ Subject::Item(Item::Message(from))), Subject::Item(Item::Message(to))) =
        (previous, subject)
        && from.item.body != to.item.body
        && from.folder.view.owner.id == key.owner
        && old.check_access(ShareAccess::Write).is_ok()
    {
        changes.push(Change::remove::<Properties>(old.keys().0.bytes));
    }
    client_data::write(session, key.owner, changes).await
}

/// Returns whether a written property is stored. Only `messages` applies derived ones, so those of
/// other subjects are counted.
fn is_stored(subject: Subject<'_>, uri: &ExtendedUri) -> bool {
    let is_derived = Source::of(subject, uri).is_some();
    if is_derived && !matches!(subject, Subject::Item(Item::Message(_))) {
        fields::count_unsupported(&uri.key);
    }
    !is_derived
}
