//! The Contacts class (MS-ASCNTC).

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_exchange::{
    contact::{
        AddressKind::{Business, Home, Other},
        AddressPart::{City, Country, PostalCode, State, Street},
        AnnualDate, Contact, ContactPatch, Field, PhoneKind,
    },
    formatted_notes,
    recurrence::{DAY, date_of, midnight},
};

use super::{
    ObjectContext, ObjectEdit, StoredObject,
    text_fields::{edited_list, edited_text, list, with_formatting},
};
use crate::{
    dates,
    error::{Error, Result},
    wbxml::{
        Element, Tag,
        tags::{contacts as tag, contacts2},
    },
};

/// The size of the largest photo that is sent, in bytes. MS-ASCNTC allows only 36 KB, which few
/// photos from phones or CardDAV clients fit.
const MAX_PICTURE_SIZE: usize = 384 << 10;

const FIELDS: [(Tag, Field); 55] = [
    (tag::AssistantName, Field::Assistant),
    (tag::AssistantPhoneNumber, Field::Phone(PhoneKind::Assistant)),
    (tag::Business2PhoneNumber, Field::Phone(PhoneKind::Business2)),
    (tag::BusinessAddressCity, Field::Address(Business, City)),
    (tag::BusinessAddressCountry, Field::Address(Business, Country)),
    (tag::BusinessAddressPostalCode, Field::Address(Business, PostalCode)),
    (tag::BusinessAddressState, Field::Address(Business, State)),
    (tag::BusinessAddressStreet, Field::Address(Business, Street)),
    (tag::BusinessFaxNumber, Field::Phone(PhoneKind::BusinessFax)),
    (tag::BusinessPhoneNumber, Field::Phone(PhoneKind::Business)),
    (tag::CarPhoneNumber, Field::Phone(PhoneKind::Car)),
    (tag::CompanyName, Field::Company),
    (tag::Department, Field::Department),
    (tag::Email1Address, Field::Email(0)),
    (tag::Email2Address, Field::Email(1)),
    (tag::Email3Address, Field::Email(2)),
    (tag::FileAs, Field::FilingName),
    (tag::FirstName, Field::FirstName),
    (tag::Home2PhoneNumber, Field::Phone(PhoneKind::Home2)),
    (tag::HomeAddressCity, Field::Address(Home, City)),
    (tag::HomeAddressCountry, Field::Address(Home, Country)),
    (tag::HomeAddressPostalCode, Field::Address(Home, PostalCode)),
    (tag::HomeAddressState, Field::Address(Home, State)),
    (tag::HomeAddressStreet, Field::Address(Home, Street)),
    (tag::HomeFaxNumber, Field::Phone(PhoneKind::HomeFax)),
    (tag::HomePhoneNumber, Field::Phone(PhoneKind::Home)),
    (tag::JobTitle, Field::JobTitle),
    (tag::LastName, Field::LastName),
    (tag::MiddleName, Field::MiddleName),
    (tag::MobilePhoneNumber, Field::Phone(PhoneKind::Mobile)),
    (tag::OfficeLocation, Field::Office),
    (tag::OtherAddressCity, Field::Address(Other, City)),
    (tag::OtherAddressCountry, Field::Address(Other, Country)),
    (tag::OtherAddressPostalCode, Field::Address(Other, PostalCode)),
    (tag::OtherAddressState, Field::Address(Other, State)),
    (tag::OtherAddressStreet, Field::Address(Other, Street)),
    (tag::PagerNumber, Field::Phone(PhoneKind::Pager)),
    (tag::RadioPhoneNumber, Field::Phone(PhoneKind::Radio)),
    (tag::Spouse, Field::Spouse),
    (tag::Suffix, Field::Suffix),
    (tag::Title, Field::Title),
    (tag::WebPage, Field::WebPage),
    (tag::YomiCompanyName, Field::PhoneticCompany),
    (tag::YomiFirstName, Field::PhoneticFirstName),
    (tag::YomiLastName, Field::PhoneticLastName),
    (contacts2::CustomerId, Field::CustomerId),
    (contacts2::GovernmentId, Field::GovernmentId),
    (contacts2::IMAddress, Field::InstantMessaging(0)),
    (contacts2::IMAddress2, Field::InstantMessaging(1)),
    (contacts2::IMAddress3, Field::InstantMessaging(2)),
    (contacts2::ManagerName, Field::Manager),
    (contacts2::CompanyMainPhone, Field::Phone(PhoneKind::CompanyMain)),
    (contacts2::AccountName, Field::AccountName),
    (contacts2::NickName, Field::Nickname),
    (contacts2::MMS, Field::Phone(PhoneKind::Mms)),
];

/// Formats a date as its midnight in UTC. Returns `None` for a day that does not exist.
fn format_date(date: Option<AnnualDate>) -> Option<String> {
    Some(dates::extended(midnight(date?.to_date()?)))
}

/// Parses a date. Clients send midnight or noon in UTC, or their local midnight, which in the east
/// is the evening before.
fn parse_date(text: &str) -> Result<AnnualDate> {
    Ok(date_of(dates::parse(text).ok_or(Error::Malformed)? + DAY / 2 - 1).into())
}

fn picture_to_send(contact: &Contact) -> Option<&Vec<u8>> {
    contact.picture.as_ref().filter(|data| (1..=MAX_PICTURE_SIZE).contains(&data.len()))
}

/// Returns the children of `ApplicationData`. Empty fields are left out.
pub(crate) fn render(context: &ObjectContext, object: &StoredObject<'_>) -> Result<Vec<Element>> {
    let mut contact = Contact::read(object.content).map_err(Error::conversion)?;
    if contact.is_group {
        return Err(Error::conversion("ActiveSync has no contact groups"));
    }
    let file_as = Some(contact.file_as().to_owned()).filter(|name| !name.is_empty());
    contact.fields.extend(file_as.map(|name| (Field::FilingName, name)));
    let notes = contact.fields.get(&Field::Notes);
    let special = [
        notes.map(|notes| {
            context.options.notes(notes, || formatted_notes::read(object.content, notes))
        }),
        format_date(contact.anniversary).map(|date| tag::Anniversary.text(date)),
        format_date(contact.birthday).map(|date| tag::Birthday.text(date)),
        list([tag::Categories, tag::Category], contact.categories.iter().map(String::as_str)),
        list([tag::Children, tag::Child], contact.get(Field::Children).lines()),
        picture_to_send(&contact).map(|data| tag::Picture.text(STANDARD.encode(data))),
    ];
    let texts = FIELDS.iter().filter_map(|(tag, field)| Some(tag.text(contact.fields.get(field)?)));
    Ok(special.into_iter().flatten().chain(texts).collect())
}

/// Returns the content after the edit. An edit that changes nothing returns the same bytes.
pub(crate) fn apply(context: &ObjectContext, edit: &ObjectEdit<'_>) -> Result<Vec<u8>> {
    let stored = edit.existing.map(Contact::read).transpose().map_err(Error::conversion)?;
    let upload = Upload {
        context,
        data: edit.data.ok_or(Error::Malformed)?,
        stored: stored.unwrap_or_default(),
    };
    let patch = upload.patch()?;
    let content = match edit.existing {
        Some(content) => patch.apply(content, context.now),
        None => patch.create(edit.new_uid, context.now),
    };
    let notes = patch.fields.get(&Field::Notes).map(String::as_str);
    Ok(with_formatting(content.map_err(Error::conversion)?, upload.data, notes))
}

/// A contact as a client has sent it.
struct Upload<'a> {
    context: &'a ObjectContext,
    data: &'a Element,
    stored: Contact,
}

impl Upload<'_> {
    /// Returns the element that replaces a field. A missing element erases its field, unless it is
    /// ghosted: the client has sent a `Supported` list that does not name it (MS-ASCMD §2.2.3.179).
    fn element(&self, tag: Tag) -> Option<Element> {
        let is_ghosted = self.context.supported.as_ref().is_some_and(|all| !all.contains(&tag));
        self.data.child(tag).cloned().or_else(|| (!is_ghosted).then(|| tag.empty()))
    }

    fn patch(&self) -> Result<ContactPatch> {
        let stored = &self.stored;
        let text =
            |(tag, field): &(Tag, Field)| Some((*field, self.element(*tag)?.as_text().to_owned()));
        let preference = self.context.options.text_preference();
        let notes = edited_text(self.data, stored.get(Field::Notes), preference);
        let children: Vec<_> = stored.get(Field::Children).lines().map(str::to_owned).collect();
        let children =
            self.element(tag::Children).map(|all| edited_list(&all, &children).join("\n"));
        let more = [(Field::Notes, notes), (Field::Children, children)];
        let more = more.into_iter().filter_map(|(field, text)| Some((field, text?)));
        Ok(ContactPatch {
            fields: FIELDS.iter().filter_map(text).chain(more).collect(),
            birthday: self.date(tag::Birthday, stored.birthday)?,
            anniversary: self.date(tag::Anniversary, stored.anniversary)?,
            categories: self
                .element(tag::Categories)
                .map(|all| edited_list(&all, &stored.categories)),
            picture: self.picture()?,
            display_name: None,
            sensitivity: None,
        })
    }

    fn date(&self, tag: Tag, stored: Option<AnnualDate>) -> Result<Option<Option<AnnualDate>>> {
        match self.element(tag).as_ref().map(|element| element.as_text().trim()) {
            None => Ok(None),
            // A date that could not be sent has not been erased by the user.
            Some("") => Ok(format_date(stored).map(|_| None)),
            Some(text) => Ok(Some(Some(parse_date(text)?))),
        }
    }

    /// An empty `Picture` erases a photo that the client has received, unless it is ghosted. iOS also
    /// sends it for a photo that it has not changed, and so must name `Picture` as supported.
    fn picture(&self) -> Result<Option<Option<Vec<u8>>>> {
        let Some(text) = self.data.text_of(tag::Picture) else { return Ok(None) };
        let data = STANDARD.decode(text.split_whitespace().collect::<String>());
        let data = data.map_err(|_| Error::conversion("the picture is not valid base64"))?;
        if !data.is_empty() {
            return Ok(Some(Some(data)));
        }
        let is_supported = match &self.context.supported {
            Some(all) => all.contains(&tag::Picture),
            None => !["iPhone", "iPad", "iPod"].contains(&self.context.device_type.as_str()),
        };
        Ok((is_supported && picture_to_send(&self.stored).is_some()).then_some(None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        items::text_fields::tests::{context, edit},
        options::{BodyPreference, BodyType},
        wbxml::tags::air_sync::ApplicationData,
    };

    const CARD: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:1\r\nFN:Anna Berg\r\nN:Berg;Anna;;;\r\n\
        TITLE:Chemist\r\nBDAY:1980-05-17\r\nNOTE:A note that is longer than the limit\r\n\
        PHOTO;ENCODING=b;TYPE=JPEG:/9j/AAAA\r\nEND:VCARD\r\n";

    fn rendered(context: &ObjectContext, card: &str) -> Element {
        ApplicationData
            .of(render(context, &StoredObject { content: card.as_bytes(), modified: 0 }).unwrap())
    }

    fn applied(context: &ObjectContext, card: Option<&str>, data: &Element) -> String {
        String::from_utf8(apply(context, &edit(card, data)).unwrap()).unwrap()
    }

    fn supporting(tags: &[Tag]) -> ObjectContext {
        ObjectContext { supported: Some(tags.to_vec()), ..context() }
    }

    #[test]
    fn every_field_survives_an_addition() {
        let sent: Vec<_> = FIELDS
            .iter()
            .map(|(one, _)| one.text(format!("{one:?}; ü,\\")))
            .chain([
                tag::Anniversary.text("2010-06-01T00:00:00.000Z"),
                tag::Birthday.text("1604-02-29T00:00:00.000Z"),
                tag::Categories.of([tag::Category.text("A,B")]),
                tag::Children.of([tag::Child.text("Ida"), tag::Child.text("Ole")]),
                tag::Picture.text("/9j/AAAA"),
            ])
            .collect();
        let data = ApplicationData.of(sent.clone());
        let card = applied(&context(), None, &data);
        let back = rendered(&context(), &card);
        sent.iter().for_each(|one| assert_eq!(back.child(one.tag), Some(one), "{card}"));
        assert!(!card.contains("SLOTS"), "{card}");
        assert_eq!(applied(&context(), Some(&card), &data), card);
    }

    #[test]
    fn returned_contact_with_a_truncated_note_changes_no_byte() {
        let mut context = context();
        let whole = BodyPreference::whole(BodyType::Text);
        context.options.bodies = vec![BodyPreference { truncation: Some(6), ..whole }];
        assert_eq!(applied(&context, Some(CARD), &rendered(&context, CARD)), CARD);
    }

    #[test]
    fn contact_group_is_not_sent_as_a_contact() {
        let group = CARD.replace("TITLE:Chemist", "X-ADDRESSBOOKSERVER-KIND:group");
        let object = StoredObject { content: group.as_bytes(), modified: 0 };
        assert!(matches!(render(&context(), &object), Err(Error::Conversion(_))));
    }

    #[test]
    fn missing_field_is_erased_unless_it_is_ghosted() {
        let data = ApplicationData.of([tag::FirstName.text("Anna"), tag::LastName.text("Berg")]);
        assert_eq!(applied(&supporting(&[]), Some(CARD), &data), CARD);
        let card = applied(&supporting(&[tag::JobTitle]), Some(CARD), &data);
        assert_eq!(["TITLE", "BDAY"].map(|name| card.contains(name)), [false, true]);
        let card = applied(&context(), Some(CARD), &data);
        let names = ["TITLE", "BDAY", "NOTE", "PHOTO"];
        assert_eq!(names.map(|name| card.contains(name)), [false, false, true, true]);
    }

    #[test]
    fn empty_picture_erases_the_photo_only_if_pictures_are_supported() {
        let data = ApplicationData.of([tag::Picture.empty()]);
        let keeps = |context, card: &str| applied(&context, Some(card), &data).contains("PHOTO");
        assert!(keeps(context(), CARD) && keeps(supporting(&[tag::JobTitle]), CARD));
        assert!(!keeps(supporting(&[tag::Picture]), CARD));
        let large = CARD.replace("AAAA", &"AAAA".repeat(MAX_PICTURE_SIZE / 3));
        assert!(!rendered(&context(), &large).has(tag::Picture));
        assert!(keeps(supporting(&[tag::Picture]), &large));
    }

    #[test]
    fn empty_picture_erases_the_photo_for_other_clients_without_a_supported_list() {
        let context = ObjectContext { device_type: "TbSync".into(), ..context() };
        let keeps = |data: Element| applied(&context, Some(CARD), &data).contains("PHOTO");
        assert!(!keeps(ApplicationData.of([tag::Picture.empty()])));
        assert!(keeps(ApplicationData.of([tag::FirstName.text("Anna")])));
    }

    #[test]
    fn birthday_keeps_its_day_in_every_time_zone() {
        let sent = rendered(&context(), CARD);
        assert_eq!(sent.text_of(tag::Birthday), Some("1980-05-17T00:00:00.000Z"));
        for time in ["16T22:00", "16T14:00", "17T00:00", "17T08:00", "17T11:59", "17T12:00"] {
            let data = ApplicationData.of([tag::Birthday.text(format!("1980-05-{time}:00.000Z"))]);
            assert_eq!(applied(&supporting(&[]), Some(CARD), &data), CARD, "{time}");
        }
    }

    #[test]
    fn empty_or_impossible_birthday_is_left_out_and_kept() {
        for value in ["", "1980", "1980-02-31", "unknown"] {
            let card = CARD.replace("1980-05-17", value);
            let sent = rendered(&context(), &card);
            assert!(!sent.has(tag::Birthday) && !sent.has(tag::Anniversary), "{value}");
            assert_eq!(applied(&context(), Some(&card), &sent), card);
        }
    }
}
