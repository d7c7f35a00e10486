//! The personal details in the address book, and their encoding in rows and commands.

mod account;
mod details;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use details::{AddressParts, CertificateDigest, Certificates, NumberKind, PersonDetails};

/// The details that the address book shows for a person in addition to the name and addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Person {
    pub given_name: String,
    pub surname: String,
    /// The job title.
    pub title: String,
    pub department: String,
    pub company: String,
    pub office: String,
    /// The business telephone number.
    pub phone: String,
    pub mobile: String,
    /// The fax number.
    pub fax: String,
    /// The home telephone number.
    pub home_phone: String,
    /// The street, city, postal code and country, as one text.
    pub postal_address: String,
    /// A JPEG photo of at most [`Person::MAX_PHOTO`] bytes. It is used only in changes, where
    /// `None` keeps the current photo and an empty value removes it. It is always `None` in
    /// accounts that are read; see [`crate::Directory::photo`].
    pub photo: Option<Vec<u8>>,
    pub details: Box<PersonDetails>,
}

impl Person {
    /// The maximum size of a photo, in bytes.
    pub const MAX_PHOTO: usize = 100 * 1024;

    /// Adds a number. The first one of a kind becomes that kind's main number.
    pub fn add_number(&mut self, kind: NumberKind, number: String) {
        match self.main_number(kind) {
            Some(main) if main.is_empty() => *main = number,
            _ => self.add_further_number(kind, number),
        }
    }

    /// Adds a number to the details, unless it is known or they are full.
    pub fn add_further_number(&mut self, kind: NumberKind, number: String) {
        let is_main = self.main_number(kind).is_some_and(|main| *main == number);
        let (further, new) = (&mut self.details.numbers, (kind, number));
        let has_room = further.len() < PersonDetails::MAX_VALUES;
        if has_room && !(is_main || new.1.is_empty() || further.contains(&new)) {
            further.push(new);
        }
    }

    fn main_number(&mut self, kind: NumberKind) -> Option<&mut String> {
        match kind {
            NumberKind::Business => Some(&mut self.phone),
            NumberKind::Mobile => Some(&mut self.mobile),
            NumberKind::Fax => Some(&mut self.fax),
            NumberKind::Home => Some(&mut self.home_phone),
            NumberKind::Extension => None,
        }
    }

    /// Takes over the details of an earlier version, which an administrator cannot edit. The parts
    /// of an address that has changed no longer apply.
    pub fn keep_details_of(&mut self, earlier: &Self) {
        self.details.clone_from(&earlier.details);
        if self.postal_address != earlier.postal_address {
            self.details.address = AddressParts::default();
        }
    }

    /// Returns whether any field is set that releases before level 6 cannot decode.
    pub(crate) fn has_level_6_fields(&self) -> bool {
        !(self.fax.is_empty() && self.home_phone.is_empty())
    }
}

/// A borrowed [`Person`]. [`crate::AccountView::details`] returns its details.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "EncodedPerson<'a>")]
#[expect(missing_docs, reason = "the same fields as those of Person")]
pub struct PersonView<'a> {
    pub given_name: &'a str,
    pub surname: &'a str,
    pub title: &'a str,
    pub department: &'a str,
    pub company: &'a str,
    pub office: &'a str,
    pub phone: &'a str,
    pub mobile: &'a str,
    pub fax: &'a str,
    pub home_phone: &'a str,
    pub postal_address: &'a str,
}

/// The encoding in rows and commands. Its fields are positional, so none can be added; newer fields
/// are in [`PersonExtension`].
#[derive(Serialize, Deserialize)]
struct EncodedPerson<'a> {
    given_name: &'a str,
    surname: &'a str,
    title: &'a str,
    department: &'a str,
    company: &'a str,
    office: &'a str,
    phone: &'a str,
    mobile: &'a str,
    postal_address: &'a str,
    #[serde(borrow)]
    extension: PersonExtension<'a>,
}

/// The last field, which releases before level 6 decode as an optional photo. The first two
/// variants are wire-compatible with that `Option`, and are used whenever no newer field is set.
#[derive(Serialize, Deserialize)]
enum PersonExtension<'a> {
    /// No photo.
    Empty,
    Photo(&'a [u8]),
    Extended {
        photo: Option<&'a [u8]>,
        fax: &'a str,
        home_phone: &'a str,
    },
    Detailed {
        photo: Option<&'a [u8]>,
        fax: &'a str,
        home_phone: &'a str,
        details: Box<PersonDetails>,
    },
}

impl<'a> PersonExtension<'a> {
    /// Returns the photo, the fax number and the home telephone number.
    fn parts(&self) -> (Option<&'a [u8]>, &'a str, &'a str) {
        match *self {
            Self::Empty => (None, "", ""),
            Self::Photo(photo) => (Some(photo), "", ""),
            Self::Extended { photo, fax, home_phone }
            | Self::Detailed { photo, fax, home_phone, .. } => (photo, fax, home_phone),
        }
    }
}

impl<'a> From<EncodedPerson<'a>> for PersonView<'a> {
    fn from(encoded: EncodedPerson<'a>) -> Self {
        let (_, fax, home_phone) = encoded.extension.parts();
        Self {
            given_name: encoded.given_name,
            surname: encoded.surname,
            title: encoded.title,
            department: encoded.department,
            company: encoded.company,
            office: encoded.office,
            phone: encoded.phone,
            mobile: encoded.mobile,
            fax,
            home_phone,
            postal_address: encoded.postal_address,
        }
    }
}

impl Serialize for Person {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let photo = self.photo.as_deref();
        let extension = match photo {
            _ if !self.details.is_empty() => PersonExtension::Detailed {
                photo,
                fax: &self.fax,
                home_phone: &self.home_phone,
                details: self.details.clone(),
            },
            _ if self.has_level_6_fields() => {
                PersonExtension::Extended { photo, fax: &self.fax, home_phone: &self.home_phone }
            }
            Some(photo) => PersonExtension::Photo(photo),
            None => PersonExtension::Empty,
        };
        let encoded = EncodedPerson {
            given_name: &self.given_name,
            surname: &self.surname,
            title: &self.title,
            department: &self.department,
            company: &self.company,
            office: &self.office,
            phone: &self.phone,
            mobile: &self.mobile,
            postal_address: &self.postal_address,
            extension,
        };
        encoded.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Person {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let encoded = EncodedPerson::deserialize(deserializer)?;
        let (photo, fax, home_phone) = encoded.extension.parts();
        Ok(Self {
            given_name: encoded.given_name.to_owned(),
            surname: encoded.surname.to_owned(),
            title: encoded.title.to_owned(),
            department: encoded.department.to_owned(),
            company: encoded.company.to_owned(),
            office: encoded.office.to_owned(),
            phone: encoded.phone.to_owned(),
            mobile: encoded.mobile.to_owned(),
            fax: fax.to_owned(),
            home_phone: home_phone.to_owned(),
            postal_address: encoded.postal_address.to_owned(),
            photo: photo.map(<[u8]>::to_vec),
            details: match encoded.extension {
                PersonExtension::Detailed { details, .. } => details,
                _ => Box::default(),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The encoding of releases before level 6.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct LegacyPerson {
        texts: [String; 9],
        photo: Option<Vec<u8>>,
    }

    fn person(photo: Option<Vec<u8>>) -> (Person, LegacyPerson) {
        let texts = ["Anna", "Groß", "Dr.", "Sales", "Example", "12", "+49 30 1", "0170", "Berlin"];
        let texts = texts.map(str::to_owned);
        let [given_name, surname, title, department, company, office, phone, mobile, address] =
            texts.clone();
        let person = Person {
            given_name,
            surname,
            title,
            department,
            company,
            office,
            phone,
            mobile,
            postal_address: address,
            photo: photo.clone(),
            ..Person::default()
        };
        (person, LegacyPerson { texts, photo })
    }

    #[test]
    fn person_without_extra_numbers_uses_legacy_encoding() {
        for photo in [None, Some(Vec::new()), Some(vec![0xff, 0xd8, 200])] {
            let (person, legacy) = person(photo);
            let bytes = postcard::to_vec(&person).unwrap();
            assert_eq!(postcard::from_bytes::<LegacyPerson>(&bytes).unwrap(), legacy);
            assert_eq!(bytes, postcard::to_vec(&legacy).unwrap());
            assert_eq!(postcard::from_bytes::<Person>(&bytes).unwrap(), person);
        }
    }

    #[test]
    fn details_round_trip_with_the_contents_of_certificates() {
        let (mut person, _) = person(Some(vec![0xff, 0xd8]));
        for number in ["+49 30 1", "+49 30 2", "", "+49 30 2"] {
            person.add_number(NumberKind::Business, number.into());
        }
        assert_eq!(person.details.numbers, [(NumberKind::Business, "+49 30 2".to_owned())]);
        person.details.certificates = Certificates::new([vec![1], vec![2]]);
        let mut read: Person = postcard::from_bytes(&postcard::to_vec(&person).unwrap()).unwrap();
        assert_eq!(read.details.certificates.take_contents(), [[1], [2]]);
        assert_eq!(read, person);
    }

    #[test]
    fn extra_numbers_round_trip() {
        for (fax, home_phone) in [("+49 30 2", ""), ("", "+49 30 3"), ("+49 30 2", "+49 30 3")] {
            for photo in [None, Some(vec![0xff, 0xd8])] {
                let (person, _) = person(photo);
                let person = Person { fax: fax.into(), home_phone: home_phone.into(), ..person };
                let bytes = postcard::to_vec(&person).unwrap();
                assert_eq!(postcard::from_bytes::<Person>(&bytes).unwrap(), person);
                let view: PersonView<'_> = postcard::from_bytes(&bytes).unwrap();
                assert_eq!((view.fax, view.home_phone), (fax, home_phone));
                assert_eq!((view.mobile, view.postal_address), ("0170", "Berlin"));
            }
        }
    }
}
