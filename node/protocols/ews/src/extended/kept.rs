//! The values of fields that the item model cannot hold. They are stored as extended properties.
//!
//! A value that replaces one of the model is stored with that one as its base. It lapses when the
//! model's value changes, so that it never hides what another client has written.

use posthouse_exchange::mapi::{ItemClass, ItemField, PropertyType};

use super::{
    Implied, Source, Subject, ValuePath, Values, check_size, class_of,
    uri::{canonical, key_of, type_name},
};
use crate::{
    edit::Edit,
    error::Result,
    items,
    lookup::Item,
    session::Session,
    shape::Shape,
    xml::{ElementExt, Xml, parse_bool},
};

const IS_REMINDER_SET: ValuePath = ValuePath::of("ReminderIsSet");

/// The values of a field that are kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// The model does not have the field.
    Unmapped,
    /// Any value replaces that of the model.
    Replaces,
    /// The model stores a similar value for this one.
    Only(&'static str),
    /// The model has the value only while the reminder is set.
    WithoutReminder,
    /// The value extends that of the model, as `IPM.Note.Order` does.
    Subclass,
}

const PERSONAL: (ItemField, Rule) = (ItemField::Sensitivity, Rule::Only("1"));
const SUBCLASS: (ItemField, Rule) = (ItemField::MessageClass, Rule::Subclass);

fn rules(class: ItemClass) -> &'static [(ItemField, Rule)] {
    use ItemField::*;
    use Rule::{Replaces, Unmapped, WithoutReminder};
    match class {
        ItemClass::Message => &[
            SUBCLASS,
            (Importance, Replaces),
            (IsReadReceiptRequested, Replaces),
            (IsDeliveryReceiptRequested, Replaces),
            (MessageId, Replaces),
            (InReplyTo, Replaces),
            (References, Replaces),
            (ConversationTopic, Replaces),
            (ConversationIndex, Replaces),
            (IsReminderSet, Unmapped),
            (ReminderMinutes, Unmapped),
            (ReminderTime, Unmapped),
            (ReminderSignalTime, Unmapped),
            (FlagStartDate, Unmapped),
            (FlagDueDate, Unmapped),
            (FlagCompleteDate, Unmapped),
        ],
        ItemClass::Appointment => &[
            SUBCLASS,
            (ReminderMinutes, WithoutReminder),
            (IsOnlineMeeting, Unmapped),
            (ConferenceType, Unmapped),
            (MeetingWorkspaceUrl, Unmapped),
            (NetShowUrl, Unmapped),
            (ReminderSignalTime, Replaces),
        ],
        ItemClass::Task => &[
            SUBCLASS,
            PERSONAL,
            (ReminderMinutes, Unmapped),
            (ReminderTime, WithoutReminder),
            (ReminderSignalTime, Replaces),
            (ActualWork, Unmapped),
            (TotalWork, Unmapped),
            (Owner, Unmapped),
            (Companies, Unmapped),
            (Contacts, Unmapped),
            (Mileage, Unmapped),
            (BillingInformation, Unmapped),
        ],
        ItemClass::Contact => &[
            SUBCLASS,
            (IsReminderSet, Unmapped),
            (ReminderMinutes, Unmapped),
            (ReminderTime, Unmapped),
            (Importance, Unmapped),
            (Companies, Unmapped),
            (Mileage, Unmapped),
        ],
        ItemClass::DistributionList => &[SUBCLASS, (Importance, Unmapped)],
        ItemClass::Note => &[SUBCLASS, PERSONAL, (Importance, Unmapped)],
    }
}

/// A field that is kept under the key of its principal property.
struct Kept {
    field: ItemField,
    rule: Rule,
    path: ValuePath,
}

impl Kept {
    fn of_class(class: ItemClass) -> impl Iterator<Item = Self> {
        rules(class).iter().filter_map(|&(field, rule)| {
            Some(Self { field, rule, path: Source::of_field(field).path()? })
        })
    }

    /// Leaves out the reminder for a user who does not see it.
    fn of_item(item: &Item) -> impl Iterator<Item = Self> {
        let is_hidden = matches!(item, Item::Object(one) if !one.folder.view.manages_alarms());
        Self::of_class(class_of(item)).filter(move |kept| !(is_hidden && kept.is_reminder()))
    }

    fn is_reminder(&self) -> bool {
        self.path.name.starts_with("Reminder")
    }

    fn property(&self, class: ItemClass) -> Option<(String, PropertyType)> {
        let (name, kind, _) = class.properties().find(|(.., field)| *field == self.field)?;
        Some((key_of(name, kind), kind))
    }

    /// Returns the key and the values of the property, if an edit writes the field.
    fn written(&self, class: ItemClass, edit: &Edit<'_>) -> Result<Option<(String, Vec<String>)>> {
        let Some((elements, (key, kind))) = self.path.written(edit).zip(self.property(class))
        else {
            return Ok(None);
        };
        let source = Source::of_field(self.field);
        let values = elements.into_iter().map(|one| match source {
            Source::Index(..) => Ok(source.to_property(vec![one.text().trim().to_owned()])),
            _ => Ok(vec![canonical(type_name(kind), one).ok_or_else(|| one.invalid())?]),
        });
        Ok(Some((key, values.collect::<Result<Vec<_>>>()?.concat())))
    }

    fn base(&self, model: &Xml) -> Vec<String> {
        let mut texts = self.path.read(model);
        if self.is_reminder() {
            texts.extend(IS_REMINDER_SET.read(model));
        }
        vec![texts.join(" ")]
    }

    fn keeps(&self, values: &[String], model: &Xml) -> bool {
        let is_lost = match self.rule {
            Rule::Unmapped | Rule::Replaces => true,
            Rule::Only(value) => values == [value],
            Rule::WithoutReminder => IS_REMINDER_SET.read(model) == ["false"],
            Rule::Subclass => values.concat().starts_with(&(self.path.read(model).concat() + ".")),
        };
        is_lost && Source::of_field(self.field).to_property(self.path.read(model)) != values
    }

    /// Returns the texts of the field, if a stored value applies.
    fn value(&self, class: ItemClass, stored: &Values, model: &Xml) -> Option<Vec<String>> {
        let (key, _) = self.property(class)?;
        let applies =
            self.rule == Rule::Unmapped || stored.get(&base_key(&key)) == Some(&self.base(model));
        let values = stored.get(&key).filter(|_| applies)?;
        Source::of_field(self.field).to_field(values.clone()).ok()
    }
}

/// No property has such a key, because those end with a type.
pub(super) fn base_key(key: &str) -> String {
    format!("{key} base")
}

pub(super) fn is_unmapped(class: ItemClass, field: ItemField) -> bool {
    rules(class).contains(&(field, Rule::Unmapped))
}

pub(super) fn validate(class: ItemClass, edit: &Edit<'_>) -> Result<()> {
    let written = Kept::of_class(class).filter_map(|kept| kept.written(class, edit).transpose());
    check_size(&written.collect::<Result<_>>()?)
}

/// Returns the properties to store after an edit has been applied to `item`. One without values is
/// removed.
pub(super) async fn changes(
    session: &Session,
    item: &Item,
    edit: &Edit<'_>,
) -> Result<Vec<(String, Vec<String>)>> {
    let mut written = Vec::new();
    for kept in Kept::of_item(item) {
        written.extend(kept.written(class_of(item), edit)?.map(|property| (kept, property)));
    }
    if written.is_empty() {
        return Ok(Vec::new());
    }
    let paths = written.iter().map(|(kept, _)| kept.path).collect();
    let model = render_model(session, item, paths).await?;
    let mut changes = Vec::new();
    for (kept, (key, values)) in written {
        let values = if kept.keeps(&values, &model) { values } else { Vec::new() };
        let has_base = kept.rule != Rule::Unmapped && !values.is_empty();
        changes.push((base_key(&key), if has_base { kept.base(&model) } else { Vec::new() }));
        changes.push((key, values));
    }
    Ok(changes)
}

async fn render_model(session: &Session, item: &Item, paths: Vec<ValuePath>) -> Result<Xml> {
    let mut shape = Shape::default();
    paths.iter().chain([&IS_REMINDER_SET]).for_each(|path| shape.add_field(path.name));
    Box::pin(items::render_fields(session, item, &shape)).await
}

fn wanted(item: &Item, model: &Xml, shape: &Shape) -> Vec<Kept> {
    let status = ValuePath { part: Some("FlagStatus"), ..ValuePath::of("Flag") }.read(model);
    let is_shown = |kept: &Kept| kept.path.name != "Flag" || status != ["NotFlagged"];
    Kept::of_item(item).filter(|kept| shape.wants(kept.path.name) && is_shown(kept)).collect()
}

/// Returns whether a shape has a field whose value may be stored.
pub(super) fn is_wanted(item: &Item, model: &Xml, shape: &Shape) -> bool {
    !wanted(item, model, shape).is_empty()
}

/// Adds the stored values to a rendered item.
pub(super) fn restore(item: &Item, stored: &Values, fields: &mut Xml, shape: &Shape) {
    if stored.is_empty() {
        return;
    }
    let value = |kept: Kept| Some((kept.path, kept.value(class_of(item), stored, fields)?));
    let values: Vec<_> = wanted(item, fields, shape).into_iter().filter_map(value).collect();
    values.iter().for_each(|(path, texts)| path.write(fields, texts));
}

/// Returns the change that gives a reminder the time that it has had while it was not set, if an edit
/// sets the reminder and states no time.
pub(crate) async fn resumed_reminder(
    session: &Session,
    item: &Item,
    edit: &Edit<'_>,
) -> Result<Implied> {
    let mut implied = Implied::default();
    let is_set = edit.text(IS_REMINDER_SET.name).and_then(|text| parse_bool(&text)) == Some(true);
    let kept = Kept::of_item(item).find(|kept| kept.rule == Rule::WithoutReminder);
    if let Some(kept) = kept.filter(|kept| is_set && edit.field(kept.path.name).is_none()) {
        let stored = Subject::Item(item).stored(session).await?;
        let model = render_model(session, item, vec![kept.path]).await?;
        if let Some(texts) = kept.value(class_of(item), &stored, &model) {
            implied.push(kept.path, &texts);
        }
    }
    Ok(implied)
}
