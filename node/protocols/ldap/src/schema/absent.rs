//! Attributes of other directories that have no values here. A filter item on such an attribute is
//! false rather than undefined, so its negation matches every entry (RFC 4511 §4.5.1.7).

use ldap3_proto::proto::LdapFilter;

use super::kinds::KindSet;
use crate::dn::Dn;

/// Attributes of Active Directory users and groups, `inetOrgPerson`, Unix accounts and mail
/// servers.
const ABSENT_ATTRIBUTES: &str = "\
    assistant audio businessCategory buildingName carLicense cellPhone comment countryCode departmentNumber \
    description destinationIndicator directReports displayNamePrintable division employeeID employeeNumber \
    employeeType generationQualifier homePostalAddress homeUrl houseIdentifier IMHandle info initials \
    internationalISDNNumber labeledURI managedBy managedObjects middleName notes otherMailbox otherPager owner pager \
    pagerPhone pagerTelephoneNumber personalTitle postOfficeBox preferredDeliveryMethod preferredLanguage \
    primaryInternationalISDNNumber primaryTelexNumber registeredAddress roleOccupant roomNumber secretary seeAlso \
    serialNumber telephoneAssistant teletexTerminalIdentifier telexNumber textEncodedORAddress thumbnailLogo url \
    userPKCS12 userSMIMECertificate workUrl wWWHomePage x121Address x500UniqueIdentifier \
    adminCount adminDescription adminDisplayName altRecipient altSecurityIdentities authOrig badPasswordTime badPwdCount \
    canonicalName codePage deletedItemFlags deliverAndRedirect dLMemDefault extensionName flags homeMTA \
    instanceType isCriticalSystemObject isDeleted isRecycled lastKnownParent lastLogoff lastLogon lastLogonTimestamp \
    legacyExchangeDN lockoutTime logonCount logonHours mAPIRecipient mDBUseDefaults nTSecurityDescriptor objectSid \
    objectVersion primaryGroupToken profilePath publicDelegates pwdLastSet reportToOriginator scriptPath \
    servicePrincipalName showInAdvancedViewOnly sIDHistory systemFlags tokenGroups unicodePwd unauthOrig \
    userParameters userPassword userWorkstations uSNChanged uSNCreated \
    accountStatus authPassword gecos gidNumber homeDirectory homeDrive inetUserStatus krbPrincipalName loginDisabled \
    loginShell mailAlternateAddress mailEnabled mailForwardingAddress mailHost mailLocalAddress mailPrimaryAddress \
    mailQuota mailRoutingAddress nsAccountLock nsRole pwdAccountLockedTime uidNumber unixHomeDirectory";

/// The prefixes of attribute families that are too large to list, from Microsoft servers, macOS,
/// Samba, Mozilla and Unix.
const ABSENT_PREFIXES: &[&str] = &[
    "apple-",
    "extensionAttribute",
    "krb",
    "mozilla",
    "msDFSR-",
    "msDS-",
    "mS-DS-",
    "msExch",
    "msNP",
    "msRADIUS",
    "msRTCSIP-",
    "msSFU30",
    "msTS",
    "samba",
    "shadow",
    "xmozilla",
];

/// Returns whether this is a known attribute of other directories.
pub(crate) fn is_absent_attribute(name: &str) -> bool {
    let has_prefix = |prefix: &&str| {
        name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix))
    };
    ABSENT_ATTRIBUTES.split_whitespace().any(|known| known.eq_ignore_ascii_case(name))
        || ABSENT_PREFIXES.iter().any(has_prefix)
}

/// Returns the kinds of entry that a filter item on such an attribute matches, or `None` if the
/// attribute is unknown.
pub(crate) fn kinds_matching_absent(name: &str, item: &LdapFilter) -> Option<KindSet> {
    let present = matches!(item, LdapFilter::Present(_));
    Some(match name.to_ascii_lowercase().as_str() {
        // Clients test these attributes to find users with a mailbox.
        "homemdb" | "msexchhomeservername" | "msexchmailboxguid" if present => KindSet::USERS,
        "homemdb" => KindSet::NONE,
        // Every visible account is in the global address list.
        "showinaddressbook" => match item {
            LdapFilter::Present(_) => KindSet::ACCOUNTS,
            LdapFilter::Equality(_, list) if is_global_list(list) => KindSet::ACCOUNTS,
            _ => KindSet::NONE,
        },
        // Users are presented as never expiring, which Active Directory expresses as 0 or the
        // maximum value.
        "accountexpires" => match item {
            LdapFilter::Present(_) | LdapFilter::GreaterOrEqual(..) => KindSet::USERS,
            LdapFilter::Equality(_, at) if matches!(at.trim(), "0" | "9223372036854775807") => {
                KindSet::USERS
            }
            _ => KindSet::NONE,
        },
        _ if is_absent_attribute(name) => KindSet::NONE,
        _ => return None,
    })
}

/// Returns whether a DN names an Exchange global address list, whatever the list's localised name.
fn is_global_list(name: &str) -> bool {
    let part = ("cn".to_owned(), "all global address lists".to_owned());
    Dn::parse(name).is_some_and(|name| name.0.contains(&part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::attribute;

    #[test]
    fn absent_attributes_are_not_in_the_schema() {
        for name in ABSENT_ATTRIBUTES.split_whitespace() {
            assert!(attribute(name).is_none(), "{name}");
        }
    }

    #[test]
    fn absent_attributes_match_by_prefix_and_ignore_case() {
        for (name, want) in [
            ("pager", true),
            ("PAGER", true),
            ("msExchHideFromAddressLists", true),
            ("extensionattribute15", true),
            ("msds-phoneticdisplayname", true),
            ("pa", false),
            ("", false),
            ("ms", false),
            ("noSuchAttribute", false),
            ("pager;lang-de", false),
            ("ñandú", false),
        ] {
            assert_eq!(is_absent_attribute(name), want, "{name}");
        }
    }
}
