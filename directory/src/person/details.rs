//! The details of a person that only an external directory or a vCard supplies.

use serde::{Deserialize, Serialize};

/// The purpose of a telephone number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NumberKind {
    Business,
    Mobile,
    Fax,
    Home,
    /// An internal extension.
    Extension,
}

/// The parts of [`super::Person::postal_address`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressParts<T = String> {
    pub street: T,
    pub postal_code: T,
    pub city: T,
    pub state: T,
    pub country: T,
    /// The ISO 3166 code of the country.
    pub country_code: T,
}

impl AddressParts {
    /// Formats street, postal code with city, state and country, each on its own line.
    pub fn to_text(&self) -> String {
        let town = format!("{} {}", self.postal_code, self.city);
        let lines = [self.street.as_str(), town.trim(), &self.state, &self.country];
        lines.into_iter().filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
    }
}

impl AddressParts<&str> {
    /// Returns whether the parts are known. Otherwise the address is only one text.
    pub fn is_known(&self) -> bool {
        [self.street, self.postal_code, self.city, self.state, self.country] != [""; 5]
    }
}

/// Identifies a list of certificates.
pub type CertificateDigest = [u8; 16];

/// A person's S/MIME certificates. An account that is read has only their digest, so that the index
/// stays small; see [`crate::Directory::certificates`].
#[derive(Clone, Debug, Default, Eq, Serialize, Deserialize)]
pub struct Certificates {
    digest: Option<CertificateDigest>,
    /// The certificates in DER, the preferred one first. They occur only in changes.
    der: Vec<Vec<u8>>,
}

impl Certificates {
    /// The maximum number of certificates of one person.
    pub const MAX_COUNT: usize = 4;
    /// The maximum size of a certificate, in bytes.
    pub const MAX_BYTES: usize = 16 * 1024;

    /// Takes the first certificates that are within the limits.
    pub fn new(der: impl IntoIterator<Item = Vec<u8>>) -> Self {
        let der = der.into_iter().filter(|one| one.len() <= Self::MAX_BYTES);
        let der: Vec<_> = der.take(Self::MAX_COUNT).collect();
        let mut hash = blake3::Hasher::new();
        der.iter().for_each(|one| _ = hash.update(blake3::hash(one).as_bytes()));
        let digest = hash.finalize().as_bytes().first_chunk().copied();
        Self { digest: digest.filter(|_| !der.is_empty()), der }
    }

    /// Returns the digest, or `None` if there are no certificates.
    pub fn digest(&self) -> Option<CertificateDigest> {
        self.digest
    }

    /// Removes and returns the contents, and keeps the digest.
    pub(crate) fn take_contents(&mut self) -> Vec<Vec<u8>> {
        std::mem::take(&mut self.der)
    }
}

/// A change and a stored account are equal if they have the same certificates.
impl PartialEq for Certificates {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

/// The details beyond the fixed fields of a [`super::Person`]. `T` is `&str` in a view. The
/// encoding is positional, so no field can be added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PersonDetails<T = String> {
    /// The extensions, and the numbers after the first of each kind.
    pub numbers: Vec<(NumberKind, T)>,
    pub address: AddressParts<T>,
    /// The names and values of the attributes that the administrator has mapped in addition.
    pub attributes: Vec<(T, T)>,
    pub certificates: Certificates,
}

impl PersonDetails<&str> {
    /// Returns the mapped attributes as `name: value` lines, for formats that have only a note.
    pub fn attributes_text(&self) -> String {
        let lines = self.attributes.iter().map(|(name, value)| format!("{name}: {value}"));
        lines.collect::<Vec<_>>().join("\n")
    }
}

impl PersonDetails {
    /// The maximum number of further numbers, and that of attribute values.
    pub const MAX_VALUES: usize = 32;

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns all texts, for limits that apply to each.
    pub fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let AddressParts { street, postal_code, city, state, country, country_code } =
            &mut self.address;
        let numbers = self.numbers.iter_mut().map(|(_, number)| number);
        let attributes = self.attributes.iter_mut().flat_map(|(name, value)| [name, value]);
        numbers.chain([street, postal_code, city, state, country, country_code]).chain(attributes)
    }

    /// Drops the values that exceed the limits, and returns whether there were any.
    pub fn truncate_lists(&mut self) -> bool {
        let der = &self.certificates.der;
        let has_excess_certificates = der.len() > Certificates::MAX_COUNT
            || der.iter().any(|one| one.len() > Certificates::MAX_BYTES);
        if has_excess_certificates {
            self.certificates = Certificates::new(self.certificates.take_contents());
        }
        let longest = self.numbers.len().max(self.attributes.len());
        self.numbers.truncate(Self::MAX_VALUES);
        self.attributes.truncate(Self::MAX_VALUES);
        has_excess_certificates || longest > Self::MAX_VALUES
    }

    /// Returns the size in a command, in bytes.
    pub fn encoded_size(&self) -> usize {
        postcard::serialized_size(self).unwrap_or(0)
    }
}
