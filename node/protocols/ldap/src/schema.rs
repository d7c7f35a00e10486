//! The schema: the names, matching rules and value sources of the attributes. Search results,
//! filters, the subschema and the guide are all derived from one table, [`ATTRIBUTES`].

mod absent;
mod attributes;
mod details;
mod kinds;
mod values;

use posthouse_directory::AccountView;

pub(crate) use absent::{is_absent_attribute, kinds_matching_absent};
pub use attributes::ATTRIBUTES;
pub(crate) use kinds::{EntryKind, KindSet, constant_values};
pub(crate) use values::generalized_time;

use crate::tree::DirectoryTree;

/// How attribute values are compared (RFC 4517 §4.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchingRule {
    /// caseIgnoreMatch, with ordering and substrings.
    CaseIgnore,
    /// telephoneNumberMatch, with substrings.
    Telephone,
    /// distinguishedNameMatch.
    Dn,
    /// objectIdentifierMatch.
    ObjectIdentifier,
    /// uuidMatch.
    Uuid,
    /// octetStringMatch on a UUID in Active Directory's byte order.
    Guid,
    /// integerMatch, with ordering and the bitwise rules.
    Integer,
    /// generalizedTimeMatch, with ordering.
    Time,
    /// Binary values that are returned but never compared.
    Octets,
}

impl MatchingRule {
    pub const ALL: &[Self] = &[
        Self::CaseIgnore,
        Self::Telephone,
        Self::Dn,
        Self::ObjectIdentifier,
        Self::Uuid,
        Self::Guid,
        Self::Integer,
        Self::Time,
        Self::Octets,
    ];

    /// Returns the LDAPSyntaxDescription (RFC 4512 §4.1.5).
    fn syntax(self) -> String {
        let name = match self {
            Self::CaseIgnore => "Directory String",
            Self::Telephone => "Telephone Number",
            Self::Dn => "DN",
            Self::ObjectIdentifier => "OID",
            Self::Uuid => "UUID",
            Self::Integer => "INTEGER",
            Self::Time => "Generalized Time",
            Self::Guid | Self::Octets => "Octet String",
        };
        format!("( {} DESC '{name}' )", self.syntax_and_rules().0)
    }

    /// Returns the syntax OID, and the equality, ordering and substrings rules in schema notation.
    fn syntax_and_rules(self) -> (&'static str, &'static str) {
        match self {
            Self::CaseIgnore => (
                "1.3.6.1.4.1.1466.115.121.1.15",
                "EQUALITY caseIgnoreMatch ORDERING caseIgnoreOrderingMatch SUBSTR caseIgnoreSubstringsMatch",
            ),
            Self::Telephone => (
                "1.3.6.1.4.1.1466.115.121.1.50",
                "EQUALITY telephoneNumberMatch SUBSTR telephoneNumberSubstringsMatch",
            ),
            Self::Dn => ("1.3.6.1.4.1.1466.115.121.1.12", "EQUALITY distinguishedNameMatch"),
            Self::ObjectIdentifier => {
                ("1.3.6.1.4.1.1466.115.121.1.38", "EQUALITY objectIdentifierMatch")
            }
            Self::Uuid => ("1.3.6.1.1.16.1", "EQUALITY UUIDMatch ORDERING UUIDOrderingMatch"),
            Self::Guid => ("1.3.6.1.4.1.1466.115.121.1.40", "EQUALITY octetStringMatch"),
            Self::Integer => (
                "1.3.6.1.4.1.1466.115.121.1.27",
                "EQUALITY integerMatch ORDERING integerOrderingMatch",
            ),
            Self::Time => (
                "1.3.6.1.4.1.1466.115.121.1.24",
                "EQUALITY generalizedTimeMatch ORDERING generalizedTimeOrderingMatch",
            ),
            Self::Octets => ("1.3.6.1.4.1.1466.115.121.1.40", ""),
        }
    }
}

/// Determines which attribute selections return an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttributeUsage {
    /// The attribute is returned for `*` or an empty selection.
    User,
    /// Like [`Self::User`], but only entries from an external directory or a vCard have values.
    Detail,
    /// The attribute is returned for `+` or when requested by name.
    Operational,
    /// The attribute is returned only when requested by name, for example because it is large or
    /// expensive to read.
    OnRequest,
}

/// The definition of one attribute type.
pub struct AttributeSpec {
    /// The attribute's names. The first is the primary name.
    pub names: &'static [&'static str],
    pub oid: &'static str,
    pub rule: MatchingRule,
    /// Which attribute selections return the attribute.
    pub usage: AttributeUsage,
    /// Whether the directory's index supports substring searches on the attribute.
    pub indexed: bool,
    /// The description in the guide.
    pub description: &'static str,
    /// Computes the values for a user, group or contact.
    pub(crate) values: fn(&AccountView<'_>, &DirectoryTree) -> Vec<String>,
}

impl std::fmt::Debug for AttributeSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl AttributeSpec {
    /// Returns the primary name.
    pub fn name(&self) -> &'static str {
        self.names.first().copied().unwrap_or_default()
    }

    /// Returns the AttributeTypeDescription (RFC 4512 §4.1.2).
    pub fn description(&self) -> String {
        let (syntax, rules) = self.rule.syntax_and_rules();
        let names: Vec<String> = self.names.iter().map(|name| format!("'{name}'")).collect();
        let usage = if self.usage == AttributeUsage::Operational {
            " NO-USER-MODIFICATION USAGE directoryOperation"
        } else {
            ""
        };
        let rules = if rules.is_empty() { String::new() } else { format!(" {rules}") };
        format!("( {} NAME ( {} ){rules} SYNTAX {syntax}{usage} )", self.oid, names.join(" "))
    }
}

impl AttributeSpec {
    /// Returns whether this is the `member` attribute.
    pub(crate) fn is_member(&self) -> bool {
        self.name() == "member"
    }

    /// Returns whether the attribute's value identifies the entry itself.
    pub(crate) fn identifies_entry(&self) -> bool {
        matches!(self.name(), "distinguishedName" | "entryDN" | "objectGUID" | "entryUUID")
    }

    /// Returns whether the values are the certificates, which must be loaded separately.
    pub(crate) fn is_certificate(&self) -> bool {
        self.name() == "userCertificate"
    }

    /// Returns whether the value is the photo, which must be loaded separately.
    pub(crate) fn is_photo(&self) -> bool {
        matches!(self.name(), "jpegPhoto" | "thumbnailPhoto")
    }
}

/// The OID, name and syntax of each matching rule (RFC 4517 §4.2).
const MATCHING_RULES: &[(&str, &str, MatchingRule)] = &[
    ("2.5.13.0", "objectIdentifierMatch", MatchingRule::ObjectIdentifier),
    ("2.5.13.1", "distinguishedNameMatch", MatchingRule::Dn),
    ("2.5.13.2", "caseIgnoreMatch", MatchingRule::CaseIgnore),
    ("2.5.13.3", "caseIgnoreOrderingMatch", MatchingRule::CaseIgnore),
    ("2.5.13.5", "caseExactMatch", MatchingRule::CaseIgnore),
    ("2.5.13.14", "integerMatch", MatchingRule::Integer),
    ("2.5.13.15", "integerOrderingMatch", MatchingRule::Integer),
    ("2.5.13.17", "octetStringMatch", MatchingRule::Guid),
    ("2.5.13.20", "telephoneNumberMatch", MatchingRule::Telephone),
    ("2.5.13.27", "generalizedTimeMatch", MatchingRule::Time),
    ("2.5.13.28", "generalizedTimeOrderingMatch", MatchingRule::Time),
    ("1.3.6.1.1.16.2", "UUIDMatch", MatchingRule::Uuid),
    ("1.3.6.1.1.16.3", "UUIDOrderingMatch", MatchingRule::Uuid),
    ("1.2.840.113556.1.4.803", "integerBitAndMatch", MatchingRule::Integer),
    ("1.2.840.113556.1.4.804", "integerBitOrMatch", MatchingRule::Integer),
    ("1.2.840.113556.1.4.1941", "distinguishedNameMatchInChain", MatchingRule::Dn),
];

/// Returns the attributes of the subschema subentry (RFC 4512 §4.2).
pub(crate) fn subschema() -> Vec<(&'static str, Vec<String>)> {
    let rule = |(oid, name, rule): &(&str, &str, MatchingRule)| {
        format!("( {oid} NAME '{name}' SYNTAX {} )", rule.syntax_and_rules().0)
    };
    let mut syntaxes: Vec<String> = MatchingRule::ALL.iter().map(|rule| rule.syntax()).collect();
    // Two matching rules share one syntax, so duplicates are removed.
    syntaxes.sort();
    syntaxes.dedup();
    vec![
        ("objectClass", vec!["top".to_owned(), "subschema".to_owned()]),
        ("cn", vec!["schema".to_owned()]),
        ("attributeTypes", ATTRIBUTES.iter().map(AttributeSpec::description).collect()),
        ("objectClasses", OBJECT_CLASSES.iter().map(|(_, text)| (*text).to_owned()).collect()),
        ("ldapSyntaxes", syntaxes),
        ("matchingRules", MATCHING_RULES.iter().map(rule).collect()),
    ]
}

const CERTIFICATE_DESCRIPTION: &str = "userCertificate;binary";

/// Looks up an attribute by OID or case-insensitive name.
pub fn attribute(name: &str) -> Option<&'static AttributeSpec> {
    // A certificate is always transferred with this option (RFC 4523 §2.1).
    let name =
        if name.eq_ignore_ascii_case(CERTIFICATE_DESCRIPTION) { "userCertificate" } else { name };
    ATTRIBUTES
        .iter()
        .find(|a| a.oid == name || a.names.iter().any(|n| n.eq_ignore_ascii_case(name)))
}

/// The name and the ObjectClassDescription (RFC 4512 §4.1.1) of each object class.
pub const OBJECT_CLASSES: &[(&str, &str)] = &[
    ("top", "( 2.5.6.0 NAME 'top' ABSTRACT MUST objectClass )"),
    ("person", "( 2.5.6.6 NAME 'person' SUP top STRUCTURAL MUST ( sn $ cn ) MAY telephoneNumber )"),
    (
        "organizationalPerson",
        "( 2.5.6.7 NAME 'organizationalPerson' SUP person STRUCTURAL MAY ( title $ ou $ \
         facsimileTelephoneNumber $ physicalDeliveryOfficeName $ postalAddress $ street $ l $ st $ \
         postalCode $ c $ co $ ipPhone ) )",
    ),
    (
        "inetOrgPerson",
        "( 2.16.840.1.113730.3.2.2 NAME 'inetOrgPerson' SUP organizationalPerson STRUCTURAL MAY ( \
         displayName $ givenName $ mail $ mobile $ homePhone $ o $ uid $ jpegPhoto $ department $ company $ \
         manager $ userCertificate ) )",
    ),
    (
        "apple-user",
        "( 1.3.6.1.4.1.63.1000.1.1.2.1 NAME 'apple-user' SUP top AUXILIARY MAY ( apple-generateduid $ \
         apple-company $ jpegPhoto ) )",
    ),
    (
        "groupOfNames",
        "( 2.5.6.9 NAME 'groupOfNames' SUP top STRUCTURAL MUST cn MAY ( member $ memberUid $ mail $ \
         displayName ) )",
    ),
    (
        "apple-group",
        "( 1.3.6.1.4.1.63.1000.1.1.2.14 NAME 'apple-group' SUP top AUXILIARY MAY ( mail $ \
         apple-generateduid $ apple-group-realname $ apple-group-memberguid $ jpegPhoto ) )",
    ),
    (
        "room",
        "( 0.9.2342.19200300.100.4.7 NAME 'room' SUP top STRUCTURAL MUST cn MAY ( mail $ displayName $ \
         physicalDeliveryOfficeName ) )",
    ),
    (
        "device",
        "( 2.5.6.14 NAME 'device' SUP top STRUCTURAL MUST cn MAY ( mail $ displayName $ \
         physicalDeliveryOfficeName ) )",
    ),
    ("domain", "( 0.9.2342.19200300.100.4.13 NAME 'domain' SUP top STRUCTURAL MUST dc )"),
    ("organizationalUnit", "( 2.5.6.5 NAME 'organizationalUnit' SUP top STRUCTURAL MUST ou )"),
    (
        "subschema",
        "( 2.5.20.1 NAME 'subschema' AUXILIARY MAY ( attributeTypes $ objectClasses $ \
     ldapSyntaxes $ matchingRules ) )",
    ),
];
