//! Attribute values that are constant for each kind of entry. Filters from Active Directory clients
//! consist largely of such tests, which can be resolved before any entry is examined.

use posthouse_directory::{KindView, ResourceKind, Rights};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    User,
    Contact,
    /// A group that grants rights.
    Security,
    /// A group that is used only for mail.
    List,
    Room,
    Equipment,
    Root,
    Domain,
    Unit,
    Schema,
}

/// The values of an attribute for one kind of entry.
type Texts = &'static [&'static str];

impl Kind {
    const ALL: [Self; 10] = [
        Self::User,
        Self::Contact,
        Self::Security,
        Self::List,
        Self::Room,
        Self::Equipment,
        Self::Root,
        Self::Domain,
        Self::Unit,
        Self::Schema,
    ];

    pub(crate) fn of(kind: &KindView<'_>) -> Self {
        match kind {
            KindView::User(_) => Self::User,
            KindView::Contact(_) | KindView::Alias(_) => Self::Contact,
            KindView::Group(group) if group.rights != Rights::None => Self::Security,
            KindView::Group(_) => Self::List,
            KindView::Resource(resource) => match resource.kind {
                ResourceKind::Room => Self::Room,
                ResourceKind::Equipment => Self::Equipment,
            },
        }
    }

    /// Returns the kind of an entry that is not an account, given its last object class.
    pub(crate) fn of_class(class: &str) -> Self {
        match class {
            "domain" => Self::Domain,
            "organizationalUnit" => Self::Unit,
            "subschema" => Self::Schema,
            _ => Self::Root,
        }
    }

    /// Returns the object classes. The structural class is the last one that is not Apple's.
    pub(super) fn classes(self) -> Texts {
        match self {
            Self::User | Self::Contact => {
                &["top", "person", "organizationalPerson", "inetOrgPerson", "apple-user"]
            }
            Self::Security | Self::List => &["top", "groupOfNames", "apple-group"],
            Self::Room => &["top", "room"],
            Self::Equipment => &["top", "device"],
            Self::Root => &["top"],
            Self::Domain => &["top", "domain"],
            Self::Unit => &["top", "organizationalUnit"],
            Self::Schema => &["top", "subschema"],
        }
    }

    /// Returns the classes by which clients of other directories search for this kind of entry.
    /// They match in filters but are not returned, because the entries lack some of their required
    /// attributes.
    fn also_classes(self) -> Texts {
        match self {
            Self::User => &["user", "securityPrincipal", "mailRecipient", "officePerson"],
            Self::Contact => &["contact", "mailRecipient", "officePerson"],
            Self::Security | Self::List => {
                &["group", "groupOfUniqueNames", "posixGroup", "mailGroup", "mailRecipient"]
            }
            Self::Room | Self::Equipment => &["apple-resource", "mailRecipient"],
            Self::Domain => &["domainDNS"],
            Self::Root | Self::Unit | Self::Schema => &[],
        }
    }

    /// Returns the Active Directory `objectCategory`, followed by the class names that Active
    /// Directory treats as equivalent to it.
    pub(super) fn categories(self) -> Texts {
        match self {
            Self::User | Self::Contact | Self::Room | Self::Equipment => {
                &["person", "user", "contact", "organizationalperson", "inetorgperson"]
            }
            Self::Security | Self::List => &["group"],
            Self::Domain => &["domain-dns", "domaindns", "domain"],
            Self::Unit => &["organizational-unit", "organizationalunit"],
            Self::Root | Self::Schema => &[],
        }
    }

    /// Returns `userAccountControl` (MS-ADTS §2.2.16): a normal, enabled account.
    pub(super) fn account_control(self) -> Texts {
        if self == Self::User { &["512"] } else { &[] }
    }

    /// Returns `sAMAccountType` (MS-SAMR §2.2.1.9).
    pub(super) fn account_type(self) -> Texts {
        match self {
            Self::User => &["805306368"],
            Self::Security => &["268435456"],
            Self::List => &["268435457"],
            _ => &[],
        }
    }

    /// Returns `groupType` (MS-ADTS §2.2.12): a universal group, with the top bit set for a
    /// security group.
    pub(super) fn group_type(self) -> Texts {
        match self {
            Self::Security => &["-2147483640"],
            Self::List => &["8"],
            _ => &[],
        }
    }

    /// Returns `primaryGroupID`, which is Domain Users for every user.
    pub(super) fn primary_group(self) -> Texts {
        if self == Self::User { &["513"] } else { &[] }
    }

    /// Returns `msExchRecipientDisplayType`.
    pub(super) fn display_type(self) -> Texts {
        match self {
            Self::User => &["1073741824"],
            Self::Contact => &["6"],
            Self::Security => &["1073741833"],
            Self::List => &["1"],
            Self::Room => &["7"],
            Self::Equipment => &["8"],
            _ => &[],
        }
    }

    /// Returns `msExchRecipientTypeDetails`.
    pub(super) fn type_details(self) -> Texts {
        match self {
            Self::User => &["1"],
            Self::Contact => &["64"],
            Self::Security => &["1024"],
            Self::List => &["256"],
            Self::Room => &["16"],
            Self::Equipment => &["32"],
            _ => &[],
        }
    }
}

/// Returns a function that gives the values that an attribute matches for each kind of entry, or
/// `None` if the values vary by entry.
pub(crate) fn common(attribute: &str) -> Option<fn(Kind) -> Vec<&'static str>> {
    Some(match attribute {
        "objectClass" => |kind| [kind.classes(), kind.also_classes()].concat(),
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
pub(crate) struct Kinds(u16);

impl Kinds {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const ALL: Self = Self((1 << Kind::ALL.len()) - 1);
    pub(crate) const USERS: Self = Self(1 << Kind::User as u16);
    /// All kinds that are accounts.
    pub(crate) const ACCOUNTS: Self = Self((1 << Kind::Root as u16) - 1);

    /// Returns the kinds that satisfy a predicate.
    pub(crate) fn that(holds: impl Fn(Kind) -> bool) -> Self {
        let bits = Kind::ALL.into_iter().filter(|kind| holds(*kind)).map(|kind| 1 << kind as u16);
        Self(bits.sum())
    }

    pub(crate) fn has(self, kind: Kind) -> bool {
        self.0 & 1 << kind as u16 != 0
    }

    pub(crate) fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(crate) fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn not(self) -> Self {
        Self(Self::ALL.0 & !self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_of_kinds_are_sets() {
        let users = Kinds::that(|kind| kind == Kind::User);
        assert_eq!(users, Kinds::USERS);
        assert_eq!(Kinds::that(|_| true), Kinds::ALL);
        assert_eq!(Kinds::that(|_| false), Kinds::NONE);
        for kind in Kind::ALL {
            assert_eq!(users.has(kind), kind == Kind::User);
            assert_eq!(users.not().has(kind), kind != Kind::User);
            assert_eq!(Kinds::ACCOUNTS.has(kind), !kind.display_type().is_empty());
        }
        assert_eq!(users.or(users.not()), Kinds::ALL);
        assert_eq!(users.and(users.not()), Kinds::NONE);
    }
}
