//! Converts downloaded items to iCalendar and vCard. The result depends only on the item, so an
//! item that is fetched again yields the same bytes.

mod contact;
mod event;
mod task;

use std::{collections::HashMap, sync::LazyLock};

use posthouse_ews_types::{
    ParseError,
    xml::{Element, ElementExt, Xml, format_time, t},
};
use posthouse_exchange::{
    appointment::AppointmentError, merge::MergeError, message::NewAttachment, recurrence::DAY,
};
use posthouse_groupware::TimeZones;
use posthouse_import::FolderRole;
use posthouse_net::xml::Node;

use crate::{
    folders::is_class,
    soap::{id_of, time},
};

static ZONES: LazyLock<TimeZones> = LazyLock::new(TimeZones::default);

/// The dates that EWS sends as midnight in a zone that it does not name. Each has a MAPI property
/// that holds the date itself, given by its set and its number.
const LOCAL_DATES: [(FolderRole, &str, &str, u32); 4] = [
    (FolderRole::Tasks, "StartDate", "Task", 0x8104),
    (FolderRole::Tasks, "DueDate", "Task", 0x8105),
    (FolderRole::Contacts, "Birthday", "Address", 0x80de),
    (FolderRole::Contacts, "WeddingAnniversary", "Address", 0x80df),
];

/// An item with everything that it refers to.
pub(crate) struct Download {
    pub item: Element,
    pub attachments: Vec<Attachment>,
    /// The changed occurrences of a series, each with its entry in the series. One without
    /// attachments has those of the series.
    pub occurrences: Vec<(Element, Download)>,
    /// The cards of a group's members, by id.
    pub cards: HashMap<String, Element>,
}

pub(crate) struct Attachment {
    pub name: String,
    /// The file, or the reason why it is left behind.
    pub content: Result<NewAttachment, String>,
}

/// The reason why an item cannot be converted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConversionError {
    #[error("{}", .0.text.trim_end_matches('.'))]
    Parse(#[from] ParseError),
    #[error(transparent)]
    Appointment(#[from] AppointmentError),
    #[error(transparent)]
    Merge(#[from] MergeError),
    #[error("an item of the type {0} does not belong in this folder: move it on the source server")]
    WrongClass(String),
}

type Result<T, E = ConversionError> = std::result::Result<T, E>;

/// The state of one item's conversion.
pub(crate) struct Conversion<'a> {
    /// The addresses of the mailbox in lower case, beginning with the primary one.
    owner: &'a [String],
    /// The UID for an item that has none of its own.
    derived_uid: String,
    /// The time of the item's last change.
    now: i64,
    /// What has been changed or left out.
    notes: Vec<String>,
}

impl Download {
    pub(crate) fn new(item: Element) -> Self {
        Self { item, attachments: Vec::new(), occurrences: Vec::new(), cards: HashMap::new() }
    }

    /// Returns the object for a folder with this role, and what differs from the item. A copy of
    /// another appointment gets a UID of its own.
    pub(crate) fn convert(
        mut self,
        role: FolderRole,
        owner: &[String],
        is_copy: bool,
    ) -> Result<(Vec<u8>, Vec<String>)> {
        let mut conversion = Conversion {
            owner,
            derived_uid: derived_uid(id_of(&self.item, "ItemId").unwrap_or_default()),
            now: time(&self.item, "LastModifiedTime").unwrap_or(0),
            notes: Vec::new(),
        };
        use_local_dates(&mut self.item, role);
        let class = self.item.text_of("ItemClass").unwrap_or_default();
        let content = match (role, self.item.local_name()) {
            (FolderRole::Calendar, "CalendarItem") => conversion.event(&self, is_copy),
            (FolderRole::Contacts, "Contact") => conversion.contact(&mut self),
            (FolderRole::Contacts, "DistributionList") => conversion.group(&self),
            (FolderRole::Tasks, "Task") => conversion.task(&self.item),
            (FolderRole::Notes, _) if is_class(&class, "IPM.StickyNote") => {
                conversion.note(&self.item)
            }
            _ => Err(ConversionError::WrongClass(class)),
        }?;
        let occurrences = self.occurrences.iter().flat_map(|(_, one)| &one.attachments);
        for Attachment { name, content } in self.attachments.iter().chain(occurrences) {
            if let Err(reason) = content {
                conversion.report(format!("the attachment {name} was left out: {reason}"));
            }
        }
        Ok((content, conversion.notes))
    }

    fn files(&self) -> Vec<NewAttachment> {
        self.attachments.iter().filter_map(|one| one.content.as_ref().ok()).cloned().collect()
    }
}

impl Conversion<'_> {
    fn report(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// Reports those of these properties that have a value.
    fn report_unmapped(&mut self, item: &Element, names: &[&str]) {
        for property in item.children().filter(|one| names.contains(&one.local_name())) {
            let texts =
                property.children().chain([property]).map(|one| one.text().trim().to_owned());
            let texts: Vec<_> = texts.filter(|text| !matches!(text.as_str(), "" | "0")).collect();
            if !texts.is_empty() {
                self.report_field(property.local_name(), &texts.join(", "));
            }
        }
    }

    fn report_field(&mut self, name: &str, value: &str) {
        self.report(format!(
            "the field {name} was left out, because this server lacks it: {value}"
        ));
    }
}

/// Derives a UID from an item's id. Contacts, tasks and notes have none in Exchange.
fn derived_uid(id: &str) -> String {
    let bytes = blake3::hash(id.as_bytes()).as_bytes().first_chunk().copied().unwrap_or_default();
    uuid::Builder::from_custom_bytes(bytes).into_uuid().to_string()
}

/// Returns the extended properties that the conversion of a folder's items reads.
pub(crate) fn local_date_uris(role: FolderRole) -> Vec<Xml> {
    let uri = |(_, _, set, number): (_, _, &str, u32)| {
        t("ExtendedFieldURI")
            .attribute("DistinguishedPropertySetId", set)
            .attribute("PropertyId", number)
            .attribute("PropertyType", "SystemTime")
    };
    LOCAL_DATES.into_iter().filter(|(own, ..)| *own == role).map(uri).collect()
}

/// Replaces each of the [`LOCAL_DATES`] with its midnight in UTC.
fn use_local_dates(item: &mut Element, role: FolderRole) {
    for (_, name, _, number) in LOCAL_DATES.into_iter().filter(|(own, ..)| *own == role) {
        let is_wanted = |property: &&Element| {
            let uri = property.child_named("ExtendedFieldURI");
            uri.and_then(|uri| uri.attribute_named("PropertyId")?.parse().ok()) == Some(number)
        };
        let local = item.children_named("ExtendedProperty").find(is_wanted);
        let local = local.and_then(|property| time(property, "Value")).filter(|at| at % DAY == 0);
        let Some(sent) = child_mut(item, name) else { continue };
        let Ok(instant) = sent.time_value() else { continue };
        // A program that changes a date may leave the MAPI property as it was.
        let local = local.filter(|local| (local - instant).abs() < DAY);
        // The start of a task's day is otherwise taken for a time within the working hours.
        let nearest =
            (role == FolderRole::Tasks).then(|| (instant + DAY / 2 - 1).div_euclid(DAY) * DAY);
        if let Some(midnight) = local.or(nearest) {
            sent.nodes = vec![Node::Text(format_time(midnight))];
        }
    }
}

fn child_mut<'e>(element: &'e mut Element, name: &str) -> Option<&'e mut Element> {
    element.nodes.iter_mut().find_map(|node| match node {
        Node::Element(child) if child.local_name() == name => Some(child),
        _ => None,
    })
}
