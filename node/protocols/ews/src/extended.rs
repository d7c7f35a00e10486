//! Extended properties: those in the MAPI table are the fields of their item, and all others are
//! stored.

mod announce;
mod cleanup;
mod derived;
mod implied;
mod kept;
mod path;
mod subclass;
mod uri;
mod verbatim;

use std::borrow::Cow;

pub(crate) use announce::announce;
pub use cleanup::{remove_orphaned_properties, run_property_cleanup};
pub(crate) use derived::{IMPORTANCES, SENSITIVITIES, Source};
pub(crate) use implied::{Implied, NO_TIME};
pub(crate) use kept::resumed_reminder;
pub(crate) use path::ValuePath;
use posthouse_directory::{AccountId, Change, ShareAccess};
use posthouse_exchange::mapi::ItemClass;
pub use posthouse_items::client_data::Properties;
use posthouse_items::client_data::{ItemName, Values};
use posthouse_store::{BodyHash, ObjectKind};
pub(crate) use subclass::folder_subclass;
pub(crate) use uri::{ExtendedUri, parse_number};
pub(crate) use verbatim::is_verbatim;

use crate::{
    client_data::{self, Key, Pool, stored_size},
    edit::Edit,
    error::{Error, Result},
    folders::Placeholder,
    ids::FolderRef,
    lookup::{Folder, Item},
    session::Session,
    shape::Shape,
    xml::Xml,
};

const MAX_BYTES: usize = Properties::MAX_BYTES;
const TOO_LARGE: Error = Error::of(
    "ErrorDataSizeLimitExceeded",
    "The extended properties of an item or a folder are limited to 32 KB.",
);
/// PidTagAttributeHidden, which is false until a client sets it.
const HIDDEN: &str = "0x10F4 Boolean";

/// The keys of properties with their new values. A property without values is removed.
type Changes = Vec<(String, Vec<String>)>;

/// What has extended properties.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'a> {
    Item(&'a Item),
    Folder(&'a Folder),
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

pub(crate) fn class_of(item: &Item) -> ItemClass {
    let Item::Object(one) = item else { return ItemClass::Message };
    match one.object.row.facts.kind {
        ObjectKind::Event => ItemClass::Appointment,
        ObjectKind::Contact => ItemClass::Contact,
        ObjectKind::Group => ItemClass::DistributionList,
        ObjectKind::Task => ItemClass::Task,
        _ => ItemClass::Note,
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
    let stored = match shape.extended.iter().any(|uri| may_be_stored(subject, uri)) {
        true => subject.stored(session).await?,
        false => Values::new(),
    };
    Ok(properties(subject, &stored, fields, shape))
}

/// Like [`render`], and first adds the fields that the item model cannot hold. `sources` is the
/// result of [`with_sources`].
pub(crate) async fn complete(
    session: &Session,
    item: &Item,
    fields: &mut Xml,
    sources: &Shape,
) -> Result<Vec<Xml>> {
    let subject = Subject::Item(item);
    let needs_stored = kept::is_wanted(item, fields, sources)
        || verbatim::is_wanted(class_of(item), sources)
        || sources.extended.iter().any(|uri| may_be_stored(subject, uri));
    let stored = if needs_stored { subject.stored(session).await? } else { Values::new() };
    kept::restore(item, &stored, fields, sources);
    verbatim::restore(&stored, fields);
    Ok(properties(subject, &stored, fields, sources))
}

/// An object may have a value that was stored before its property entered the table.
fn may_be_stored(subject: Subject<'_>, uri: &ExtendedUri) -> bool {
    match subject {
        Subject::Folder(_) => Source::of(subject, uri).is_none(),
        Subject::Item(Item::Message(_)) => is_stored(ItemClass::Message, uri),
        Subject::Item(Item::Object(_)) => true,
    }
}

fn is_stored(class: ItemClass, uri: &ExtendedUri) -> bool {
    uri.field(class).is_none_or(|field| kept::is_unmapped(class, field))
}

fn properties(subject: Subject<'_>, stored: &Values, fields: &Xml, shape: &Shape) -> Vec<Xml> {
    let property = |uri: &ExtendedUri| {
        let source = Source::of(subject, uri);
        let derived = source.and_then(|source| uri.property(&source.values(subject, fields)));
        derived.or_else(|| match stored.get(&uri.key) {
            Some(_) if stored.contains_key(&kept::base_key(&uri.key)) => None,
            Some(values) => uri.property(values),
            None if uri.key == HIDDEN => uri.property(&[is_hidden(subject).to_string()]),
            None => None,
        })
    };
    shape.extended.iter().filter_map(property).collect()
}

fn is_hidden(subject: Subject<'_>) -> bool {
    matches!(subject, Subject::Folder(one) if Placeholder::of(one.reference().key).is_some())
}

/// Checks the values of an edit, so that it is refused before any part of it takes effect.
pub(crate) fn validate(edit: &Edit<'_>) -> Result<()> {
    let mut values = Values::new();
    apply(&mut values, changes(edit, |_| true)?);
    check_size(&values)
}

fn check_size(values: &Values) -> Result<()> {
    (stored_size(values) <= MAX_BYTES).then_some(()).ok_or(TOO_LARGE)
}

/// Returns the changes of those extended properties that `is_included` accepts.
fn changes(edit: &Edit<'_>, is_included: impl Fn(&ExtendedUri) -> bool) -> Result<Changes> {
    let included = edit.extended.iter().filter(|(uri, _)| is_included(uri));
    let changes = included.map(|(uri, property)| {
        let values = property.map(|property| uri.values(property)).transpose()?;
        Ok((uri.key.clone(), values.unwrap_or_default()))
    });
    changes.collect()
}

fn apply(all: &mut Values, changes: Changes) {
    for (key, values) in changes {
        match values.is_empty() {
            true => all.remove(&key),
            false => all.insert(key, values),
        };
    }
}

/// Returns what an edit that has been applied to the subject changes in its stored properties.
async fn stored_changes(
    session: &Session,
    subject: Subject<'_>,
    edit: &Edit<'_>,
) -> Result<Changes> {
    let mut all = changes(edit, |uri| Source::of(subject, uri).is_none())?;
    if let Subject::Item(item) = subject {
        let uris = edit.extended.iter().map(|(uri, _)| uri);
        let superseded = uris
            .filter(|uri| matches!(item, Item::Object(_)) && uri.field(class_of(item)).is_some());
        all.extend(superseded.map(|uri| (uri.key.clone(), Vec::new())));
        all.extend(kept::changes(session, item, edit).await?);
        all.extend(verbatim::changes(class_of(item), edit)?);
    } else {
        all.extend(subclass::changes(edit));
    }
    Ok(all)
}

/// Stores the properties of a sent message for its copy. `draft` is the item that has been sent.
pub(crate) async fn store_for_copy(
    session: &Session,
    (owner, copy): (AccountId, BodyHash),
    draft: Option<&Item>,
    edit: &Edit<'_>,
) -> Result<()> {
    let mut values = match draft {
        Some(draft) => Subject::Item(draft).stored(session).await?,
        None => Values::new(),
    };
    apply(&mut values, changes(edit, |uri| is_stored(ItemClass::Message, uri))?);
    apply(&mut values, verbatim::changes(ItemClass::Message, edit)?);
    if values.is_empty() {
        return Ok(());
    }
    check_size(&values)?;
    let key = Key::new(owner, Pool::ItemProperties, &ItemName::Message(copy.0));
    let properties = Properties { written: session.service.env.clock.now().0, values };
    client_data::write(session, owner, vec![key.put(&properties)]).await
}

/// Stores the values of an edit that the item model does not hold, and returns whether any has
/// changed. `previous` is the subject before the edit, move or copy, whose properties it keeps.
pub(crate) async fn store(
    session: &Session,
    previous: Option<Subject<'_>>,
    subject: Subject<'_>,
    edit: &Edit<'_>,
) -> Result<bool> {
    let (key, series) = subject.keys();
    let previous = previous.filter(|previous| previous.keys().0.bytes != key.bytes);
    let edits = stored_changes(session, subject, edit).await?;
    if edits.is_empty() && previous.is_none() {
        return Ok(false);
    }
    if !edits.is_empty() {
        subject.check_writable()?;
    }
    let old = subject.all_values(session).await?;
    let mut values = old.clone();
    if let Some(previous) = previous {
        values.extend(previous.stored(session).await?);
    }
    apply(&mut values, edits);
    if values == old {
        return Ok(false);
    }
    subject.check_writable().and(check_size(&values))?;
    let written = session.service.env.clock.now().0;
    let mut changes = match values.is_empty() && series.is_none() {
        true => vec![Change::remove::<Properties>(key.bytes.clone())],
        false => vec![key.put(&Properties { written, values })],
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
    client_data::write(session, key.owner, changes).await.map(|()| true)
}
