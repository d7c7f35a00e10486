//! What attributes are: what they are called, how they are compared, where they come from. Search results, filters, the
//! subschema and the guide are derived from the one table of them, [`ATTRIBUTES`].

mod attributes;
mod elsewhere;
mod kinds;
mod values;

use posthouse_directory::AccountView;

pub use attributes::ATTRIBUTES;
pub(crate) use elsewhere::{found_by, is_known};
pub(crate) use kinds::{Kind, Kinds, common};
pub(crate) use values::generalized_time;

use crate::tree::Tree;

/// How values are compared (RFC 4517 §4.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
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
    /// octetStringMatch of a UUID as Active Directory writes it.
    Guid,
    /// integerMatch, with ordering and the rules for bits.
    Integer,
    /// generalizedTimeMatch, with ordering.
    Time,
    /// Only given out, never compared.
    Octets,
}

impl Rule {
    /// Every one.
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

    /// LDAPSyntaxDescription (RFC 4512 §4.1.5).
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
        format!("( {} DESC '{name}' )", self.parts().0)
    }

    /// OID of the syntax, names of equality, ordering and substrings rules.
    fn parts(self) -> (&'static str, &'static str) {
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

/// When an attribute is given out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// With `*` or no selection.
    User,
    /// With `+` or by name.
    Operational,
    /// By name only: large, or costly to read.
    Named,
}

/// One attribute.
pub struct AttributeSpec {
    /// Names, the first is the one that is given out.
    pub names: &'static [&'static str],
    /// Object identifier.
    pub oid: &'static str,
    /// How it is compared.
    pub rule: Rule,
    /// When it is given out.
    pub given: Use,
    /// Whether the directory can search people by parts of it without looking at everybody.
    pub searched: bool,
    /// What it shows, for the guide.
    pub description: &'static str,
    /// Values of a person, group or contact.
    pub(crate) values: fn(&AccountView<'_>, &Tree) -> Vec<String>,
}

impl std::fmt::Debug for AttributeSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl AttributeSpec {
    /// The name that is given out.
    pub fn name(&self) -> &'static str {
        self.names.first().copied().unwrap_or_default()
    }

    /// AttributeTypeDescription (RFC 4512 §4.1.2).
    pub fn description(&self) -> String {
        let (syntax, rules) = self.rule.parts();
        let names: Vec<String> = self.names.iter().map(|name| format!("'{name}'")).collect();
        let usage = if self.given == Use::Operational {
            " NO-USER-MODIFICATION USAGE directoryOperation"
        } else {
            ""
        };
        let rules = if rules.is_empty() { String::new() } else { format!(" {rules}") };
        format!("( {} NAME ( {} ){rules} SYNTAX {syntax}{usage} )", self.oid, names.join(" "))
    }
}

impl AttributeSpec {
    /// Whether its values are names of members.
    pub(crate) fn is_member(&self) -> bool {
        self.name() == "member"
    }

    /// Whether equality with an account means the entry itself.
    pub(crate) fn is_itself(&self) -> bool {
        matches!(self.name(), "distinguishedName" | "entryDN" | "objectGUID" | "entryUUID")
    }

    /// Whether its value is the photo, which must be read first.
    pub(crate) fn is_photo(&self) -> bool {
        matches!(self.name(), "jpegPhoto" | "thumbnailPhoto")
    }
}

/// Matching rules: OID, name, and the syntax that they are for (RFC 4517 §4.2).
const MATCHING_RULES: &[(&str, &str, Rule)] = &[
    ("2.5.13.0", "objectIdentifierMatch", Rule::ObjectIdentifier),
    ("2.5.13.1", "distinguishedNameMatch", Rule::Dn),
    ("2.5.13.2", "caseIgnoreMatch", Rule::CaseIgnore),
    ("2.5.13.3", "caseIgnoreOrderingMatch", Rule::CaseIgnore),
    ("2.5.13.5", "caseExactMatch", Rule::CaseIgnore),
    ("2.5.13.14", "integerMatch", Rule::Integer),
    ("2.5.13.15", "integerOrderingMatch", Rule::Integer),
    ("2.5.13.17", "octetStringMatch", Rule::Guid),
    ("2.5.13.20", "telephoneNumberMatch", Rule::Telephone),
    ("2.5.13.27", "generalizedTimeMatch", Rule::Time),
    ("2.5.13.28", "generalizedTimeOrderingMatch", Rule::Time),
    ("1.3.6.1.1.16.2", "UUIDMatch", Rule::Uuid),
    ("1.3.6.1.1.16.3", "UUIDOrderingMatch", Rule::Uuid),
    ("1.2.840.113556.1.4.803", "integerBitAndMatch", Rule::Integer),
    ("1.2.840.113556.1.4.804", "integerBitOrMatch", Rule::Integer),
    ("1.2.840.113556.1.4.1941", "distinguishedNameMatchInChain", Rule::Dn),
];

/// The schema (RFC 4512 §4.2), attribute by attribute.
pub(crate) fn subschema() -> Vec<(&'static str, Vec<String>)> {
    let rule = |(oid, name, rule): &(&str, &str, Rule)| {
        format!("( {oid} NAME '{name}' SYNTAX {} )", rule.parts().0)
    };
    let mut syntaxes: Vec<String> = Rule::ALL.iter().map(|rule| rule.syntax()).collect();
    // two rules have the same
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

/// The attribute of a name or OID, in any case.
pub fn attribute(name: &str) -> Option<&'static AttributeSpec> {
    ATTRIBUTES
        .iter()
        .find(|a| a.oid == name || a.names.iter().any(|n| n.eq_ignore_ascii_case(name)))
}

/// Object classes: name, and description (RFC 4512 §4.1.1).
pub const OBJECT_CLASSES: &[(&str, &str)] = &[
    ("top", "( 2.5.6.0 NAME 'top' ABSTRACT MUST objectClass )"),
    ("person", "( 2.5.6.6 NAME 'person' SUP top STRUCTURAL MUST ( sn $ cn ) MAY telephoneNumber )"),
    (
        "organizationalPerson",
        "( 2.5.6.7 NAME 'organizationalPerson' SUP person STRUCTURAL MAY ( title $ ou $ \
         facsimileTelephoneNumber $ physicalDeliveryOfficeName $ postalAddress $ street ) )",
    ),
    (
        "inetOrgPerson",
        "( 2.16.840.1.113730.3.2.2 NAME 'inetOrgPerson' SUP organizationalPerson STRUCTURAL MAY ( \
         displayName $ givenName $ mail $ mobile $ homePhone $ o $ uid $ jpegPhoto $ department $ company ) )",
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
