//! Converts contacts and contact groups (MS-OXOCNTC) to vCards.

use std::collections::BTreeMap;

use posthouse_exchange::{
    contact::{
        AddressKind, AddressPart, AnnualDate, ContactPatch, Field, GroupMember, new_group,
        set_group_members,
    },
    mapi::{
        ItemClass, ItemField,
        PropertyName::{self, Id, Tag},
        PropertySet::Address,
    },
    recurrence::{DAY, date_of},
};

use super::{
    Converter, Loss, categories, sensitivity, shorten,
    time_zone::{date_beginning_at, round_to_day},
};
use crate::{
    Result,
    address::{ONE_OFF_PROVIDER, Party},
    item::{AttachmentContent, Item},
    properties::Properties,
    tags,
};

/// The properties that the shared table lacks, because EWS does not offer them. Each applies if the
/// field is still empty.
const FURTHER_FIELDS: [(PropertyName, Field); 5] = [
    (Tag(0x3A00), Field::AccountName),
    (Tag(0x3A07), Field::GovernmentId),
    (Tag(0x3A4A), Field::CustomerId),
    (Tag(0x3A50), Field::WebPage),
    (Id(Address, 0x802E), Field::PhoneticCompany),
];
/// The mailing address, which normally repeats one of the three others.
const MAILING_ADDRESS: [(PropertyName, AddressPart); 5] = [
    (Tag(0x3A29), AddressPart::Street),
    (Tag(0x3A27), AddressPart::City),
    (Tag(0x3A28), AddressPart::State),
    (Tag(0x3A2A), AddressPart::PostalCode),
    (Tag(0x3A26), AddressPart::Country),
];
const POST_OFFICE_BOXES: [(PropertyName, AddressKind); 3] = [
    (Id(Address, 0x804A), AddressKind::Business),
    (Tag(0x3A5E), AddressKind::Home),
    (Tag(0x3A64), AddressKind::Other),
];
/// The properties for which the item model has no field, with their names in Outlook.
const UNMAPPED: [(PropertyName, &str); 5] = [
    (Tag(0x3A43), "Hobbies"),
    (Id(Address, 0x804F), "User Field 1"),
    (Id(Address, 0x8050), "User Field 2"),
    (Id(Address, 0x8051), "User Field 3"),
    (Id(Address, 0x8052), "User Field 4"),
];
/// The times of day that clients write to mean the same date in nearly all zones.
const NEUTRAL_TIMES: [i64; 2] = [DAY / 2 - 60, DAY / 2];
/// The maximum size of a member's entry id, in bytes.
const MAX_ENTRY_SIZE: usize = 2048;

/// Reads a birthday or an anniversary. Outlook stores its local midnight as an instant, and since
/// version 2010 also as a local time.
fn annual_date(
    properties: &Properties,
    field: ItemField,
    local: PropertyName,
) -> Option<AnnualDate> {
    let instant = properties.time(field).map(|instant| {
        if NEUTRAL_TIMES.contains(&instant.rem_euclid(DAY)) {
            instant
        } else {
            date_beginning_at(instant)
        }
    });
    // A client that knows only the instant leaves an outdated local time behind.
    let is_current = |day: &i64| instant.is_none_or(|instant| (instant - day).abs() <= DAY);
    let day = properties.time(local).map(round_to_day).filter(is_current).or(instant)?;
    Some(date_of(day).into())
}

fn text_fields(properties: &Properties) -> BTreeMap<Field, String> {
    let shared = ItemClass::Contact.properties().filter_map(|(name, _, field)| match field {
        ItemField::Contact(Field::Email(_)) => None,
        ItemField::Contact(field) => Some((name, field)),
        _ => None,
    });
    let mut fields = BTreeMap::new();
    let add = |fields: &mut BTreeMap<Field, String>, name: PropertyName, field: Field| {
        let texts: Vec<_> = properties.texts(name).collect();
        if !texts.is_empty() {
            fields.entry(field).or_insert_with(|| texts.join("\n"));
        }
    };
    shared.chain(FURTHER_FIELDS).for_each(|(name, field)| add(&mut fields, name, field));
    if !fields.keys().any(|field| matches!(field, Field::Address(..))) {
        for (name, part) in MAILING_ADDRESS {
            add(&mut fields, name, Field::Address(AddressKind::Business, part));
        }
    }
    for (name, kind) in POST_OFFICE_BOXES {
        if let Some(number) = properties.texts(name).next() {
            let street = fields.entry(Field::Address(kind, AddressPart::Street)).or_default();
            *street = format!("{street}\n{number}").trim().to_owned();
        }
    }
    fields
}

fn take_picture(item: &mut Item) -> Option<Vec<u8>> {
    let at = item.attachments.iter().position(|one| {
        one.properties.is_true(tags::IS_CONTACT_PHOTO)
            && matches!(one.content, AttachmentContent::File(_))
    })?;
    let AttachmentContent::File(picture) = item.attachments.remove(at).content else { return None };
    Some(picture)
}

/// Returns the entry ids of a group's members, preferably those with a name and an address.
fn member_ids(properties: &Properties) -> Vec<&[u8]> {
    // A large group has a stream instead, in which each such id begins four bytes before its provider.
    if let Some(stream) = properties.binary(tags::GROUP_STREAM) {
        let starts =
            memchr::memmem::find_iter(stream, ONE_OFF_PROVIDER).map(|at| at.saturating_sub(4));
        return starts.map(|at| &stream[at..stream.len().min(at + MAX_ENTRY_SIZE)]).collect();
    }
    let one_offs: Vec<_> = properties.binaries(tags::GROUP_ONE_OFF_MEMBERS).collect();
    if one_offs.is_empty() { properties.binaries(tags::GROUP_MEMBERS).collect() } else { one_offs }
}

impl Converter<'_> {
    /// Returns what contacts and groups have in common, and reports what both lose.
    fn card_patch(&mut self, item: &Item) -> ContactPatch {
        let properties = &item.properties;
        self.leave_out(&item.attachments);
        let names = properties.texts(tags::DISPLAY_NAME).chain(properties.texts(tags::GROUP_NAME));
        ContactPatch {
            display_name: names.chain([item.subject()]).next().map(str::to_owned),
            fields: BTreeMap::from([(Field::Notes, self.body(properties).notes())]),
            categories: Some(categories(properties)),
            sensitivity: Some(sensitivity(properties)),
            ..ContactPatch::default()
        }
    }

    pub(super) fn contact(&mut self, mut item: Item, uid: &str) -> Result<Vec<u8>> {
        let picture = take_picture(&mut item);
        let properties = &item.properties;
        let mut patch = ContactPatch {
            birthday: Some(annual_date(properties, ItemField::Birthday, tags::LOCAL_BIRTHDAY)),
            anniversary: Some(annual_date(
                properties,
                ItemField::Anniversary,
                tags::LOCAL_ANNIVERSARY,
            )),
            picture: Some(picture),
            ..self.card_patch(&item)
        };
        patch.fields.extend(text_fields(properties));
        for slot in 0..3 {
            let address = self.email(&item, slot);
            patch.fields.extend(address.map(|address| (Field::Email(slot), address)));
        }
        let unmapped = UNMAPPED.iter().filter(|(name, _)| !properties.text(*name).is_empty());
        self.losses.extend(unmapped.map(|(_, label)| Loss::Field(label)));
        Ok(patch.create(uid, item.modified())?)
    }

    fn email(&mut self, item: &Item, slot: usize) -> Option<String> {
        let properties = &item.properties;
        // Outlook lists the fax numbers among the addresses.
        if properties.text(ItemField::EmailAddressType(slot)).eq_ignore_ascii_case("FAX") {
            return None;
        }
        let field = ItemField::Contact(Field::Email(slot));
        let party = Party::new(super::name(item), properties.texts(field));
        let typed = || properties.texts(field).next().map(str::to_owned);
        self.mailbox(&party).map(|mailbox| mailbox.address).or_else(typed)
    }

    pub(super) fn group(&mut self, item: &Item, uid: &str) -> Result<Vec<u8>> {
        let mut members = Vec::new();
        for id in member_ids(&item.properties) {
            let party = Party::from_entry_id(id, item.encoding).unwrap_or_default();
            match self.mailbox(&party) {
                Some(found) => members.push(GroupMember::OneOff {
                    name: found.name,
                    address: found.address.to_lowercase(),
                }),
                None => self.losses.push(Loss::NoAddress(shorten(&party.name))),
            }
        }
        let now = item.modified();
        let group = self.card_patch(item).apply(&new_group(uid, now)?, now)?;
        Ok(set_group_members(&group, &members, now)?)
    }
}
