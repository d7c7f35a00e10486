//! Attribute values that are constant for each kind of entry. Filters from Active Directory clients
//! consist largely of such tests, which can be resolved before any entry is examined.

use posthouse_directory::{AccountKindView, ResourceKind, Rights};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntryKind {
    User,
    Contact,
    /// A group that grants rights.
    SecurityGroup,
    /// A group that is used only for mail.
    DistributionGroup,
    Room,
    Equipment,
    RootDse,
    Domain,
    OrganizationalUnit,
    Schema,
}

/// The values of an attribute for one kind of entry.
type StaticValues = &'static [&'static str];

impl EntryKind {
    const ALL: [Self; 10] = [
        Self::User,
        Self::Contact,
        Self::SecurityGroup,
        Self::DistributionGroup,
        Self::Room,
        Self::Equipment,
        Self::RootDse,
        Self::Domain,
        Self::OrganizationalUnit,
        Self::Schema,
    ];

    pub(crate) fn from_account(kind: &AccountKindView<'_>) -> Self {
        match kind {
            AccountKindView::User(_) => Self::User,
            AccountKindView::Contact(_) | AccountKindView::Alias(_) => Self::Contact,
            AccountKindView::Group(group) if group.rights != Rights::None => Self::SecurityGroup,
            AccountKindView::Group(_) => Self::DistributionGroup,
            AccountKindView::Resource(resource) => match resource.kind {
                ResourceKind::Room => Self::Room,
                ResourceKind::Equipment => Self::Equipment,
            },
        }
    }

    /// Returns the kind of an entry that is not an account, given its last object class.
    pub(crate) fn from_class(class: &str) -> Self {
        match class {
            "domain" => Self::Domain,
            "organizationalUnit" => Self::OrganizationalUnit,
            "subschema" => Self::Schema,
            _ => Self::RootDse,
        }
    }

    /// Returns the object classes. The structural class is the last one without the `apple-`
    /// prefix.
    pub(super) fn classes(self) -> StaticValues {
        match self {
            Self::User | Self::Contact => {
                &["top", "person", "organizationalPerson", "inetOrgPerson", "apple-user"]
            }
            Self::SecurityGroup | Self::DistributionGroup => {
                &["top", "groupOfNames", "apple-group"]
            }
            Self::Room => &["top", "room"],
            Self::Equipment => &["top", "device"],
            Self::RootDse => &["top"],
            Self::Domain => &["top", "domain"],
            Self::OrganizationalUnit => &["top", "organizationalUnit"],
            Self::Schema => &["top", "subschema"],
        }
    }

    /// Returns the classes by which clients of other directories search for this kind of entry.
    /// They match in filters but are not returned, because the entries lack some of their required
    /// attributes.
    fn compatibility_classes(self) -> StaticValues {
        match self {
            Self::User => &["user", "securityPrincipal", "mailRecipient", "officePerson"],
            Self::Contact => &["contact", "mailRecipient", "officePerson"],
            Self::SecurityGroup | Self::DistributionGroup => {
                &["group", "groupOfUniqueNames", "posixGroup", "mailGroup", "mailRecipient"]
            }
            Self::Room | Self::Equipment => &["apple-resource", "mailRecipient"],
            Self::Domain => &["domainDNS"],
            Self::RootDse | Self::OrganizationalUnit | Self::Schema => &[],
        }
    }

    /// Returns the Active Directory `objectCategory`, followed by the class names that Active
    /// Directory treats as equivalent to it.
    pub(super) fn categories(self) -> StaticValues {
        match self {
            Self::User | Self::Contact | Self::Room | Self::Equipment => {
                &["person", "user", "contact", "organizationalperson", "inetorgperson"]
            }
            Self::SecurityGroup | Self::DistributionGroup => &["group"],
            Self::Domain => &["domain-dns", "domaindns", "domain"],
            Self::OrganizationalUnit => &["organizational-unit", "organizationalunit"],
            Self::RootDse | Self::Schema => &[],
        }
    }

    /// Returns `userAccountControl` (MS-ADTS §2.2.16): a normal, enabled account.
    pub(super) fn account_control(self) -> StaticValues {
        if self == Self::User { &["512"] } else { &[] }
    }

    /// Returns `sAMAccountType` (MS-SAMR §2.2.1.9).
    pub(super) fn account_type(self) -> StaticValues {
        match self {
            Self::User => &["805306368"],
            Self::SecurityGroup => &["268435456"],
            Self::DistributionGroup => &["268435457"],
            _ => &[],
        }
    }

    /// Returns `groupType` (MS-ADTS §2.2.12): a universal group, with the top bit set for a
    /// security group.
    pub(super) fn group_type(self) -> StaticValues {
        match self {
            Self::SecurityGroup => &["-2147483640"],
            Self::DistributionGroup => &["8"],
            _ => &[],
        }
    }

    /// Returns `primaryGroupID`, which is Domain Users for every user.
    pub(super) fn primary_group(self) -> StaticValues {
        if self == Self::User { &["513"] } else { &[] }
    }

    /// Returns `msExchRecipientDisplayType`.
    pub(super) fn display_type(self) -> StaticValues {
        match self {
            Self::User => &["1073741824"],
            Self::Contact => &["6"],
            Self::SecurityGroup => &["1073741833"],
            Self::DistributionGroup => &["1"],
            Self::Room => &["7"],
            Self::Equipment => &["8"],
            _ => &[],
        }
    }

    /// Returns `msExchRecipientTypeDetails`.
    pub(super) fn type_details(self) -> StaticValues {
        match self {
            Self::User => &["1"],
            Self::Contact => &["64"],
            Self::SecurityGroup => &["1024"],
            Self::DistributionGroup => &["256"],
            Self::Room => &["16"],
            Self::Equipment => &["32"],
            _ => &[],
        }
    }
}

/// Returns a function that gives the values that an attribute matches for each kind of entry, or
/// `None` if the values vary by entry.
pub(crate) fn constant_values(attribute: &str) -> Option<fn(EntryKind) -> Vec<&'static str>> {
    Some(match attribute {
        "objectClass" => |kind| [kind.classes(), kind.compatibility_classes()].concat(),
        "objectCategory" => |kind| kind.categories().to_vec(),
        "userAccountControl" => |kind| kind.account_control().to_vec(),
        "sAMAccountType" => |kind| kind.account_type().to_vec(),
        "groupType" => |kind| kind.group_type().to_vec(),
        "primaryGroupID" => |kind| kind.primary_group().to_vec(),
        "msExchRecipientDisplayType" => |kind| kind.display_type().to_vec(),
        "msExchRecipientTypeDetails" => |kind| kind.type_details().to_vec(),
        _ => return None,
    })
}

/// A set of entry kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KindSet(u16);

impl KindSet {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const ALL: Self = Self((1 << EntryKind::ALL.len()) - 1);
    pub(crate) const USERS: Self = Self(1 << EntryKind::User as u16);
    /// All kinds that are accounts.
    pub(crate) const ACCOUNTS: Self = Self((1 << EntryKind::RootDse as u16) - 1);

    /// Returns the kinds that satisfy a predicate.
    pub(crate) fn matching(predicate: impl Fn(EntryKind) -> bool) -> Self {
        let bits =
            EntryKind::ALL.into_iter().filter(|kind| predicate(*kind)).map(|kind| 1 << kind as u16);
        Self(bits.sum())
    }

    pub(crate) fn contains(self, kind: EntryKind) -> bool {
        self.0 & 1 << kind as u16 != 0
    }

    pub(crate) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn complement(self) -> Self {
        Self(Self::ALL.0 & !self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_sets_support_set_operations() {
        let users = KindSet::matching(|kind| kind == EntryKind::User);
        assert_eq!(users, KindSet::USERS);
        assert_eq!(KindSet::matching(|_| true), KindSet::ALL);
        assert_eq!(KindSet::matching(|_| false), KindSet::NONE);
        for kind in EntryKind::ALL {
            assert_eq!(users.contains(kind), kind == EntryKind::User);
            assert_eq!(users.complement().contains(kind), kind != EntryKind::User);
            assert_eq!(KindSet::ACCOUNTS.contains(kind), !kind.display_type().is_empty());
        }
        assert_eq!(users.union(users.complement()), KindSet::ALL);
        assert_eq!(users.intersection(users.complement()), KindSet::NONE);
    }
}
