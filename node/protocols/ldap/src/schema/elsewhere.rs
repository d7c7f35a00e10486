//! Attributes of other directories that have no values here. A filter that asks for one is not undefined: nobody has it, and
//! whoever looks for those without it finds everybody (RFC 4511 §4.5.1.7).

use ldap3_proto::proto::LdapFilter;

use super::kinds::Kinds;
use crate::dn::Dn;

/// Attributes of Active Directory's people and groups, of `inetOrgPerson`, of Unix accounts, and of mail servers.
const ABSENT: &str = "\
    assistant audio businessCategory buildingName c carLicense cellPhone co comment countryCode countryName \
    departmentNumber description destinationIndicator directReports displayNamePrintable division employeeID \
    employeeNumber employeeType friendlyCountryName generationQualifier homePostalAddress homeUrl houseIdentifier \
    IMHandle info initials internationalISDNNumber ipPhone l labeledURI localityName managedBy managedObjects manager \
    middleName notes otherFacsimileTelephoneNumber otherHomePhone otherIpPhone otherMailbox otherMobile otherPager \
    otherTelephone owner pager pagerPhone pagerTelephoneNumber personalTitle postalCode postOfficeBox \
    preferredDeliveryMethod preferredLanguage primaryInternationalISDNNumber primaryTelexNumber registeredAddress \
    roleOccupant roomNumber secretary seeAlso serialNumber st stateOrProvinceName telephoneAssistant \
    teletexTerminalIdentifier telexNumber textEncodedORAddress thumbnailLogo url userCertificate userPKCS12 \
    userSMIMECertificate workUrl wWWHomePage x121Address x500UniqueIdentifier \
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

/// Beginnings of names of which there are too many to list: of Microsoft's servers, Macs, Samba, Mozilla, Unix.
const FAMILIES: &[&str] = &[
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

/// Whether other directories have an attribute of this name.
pub(crate) fn is_known(name: &str) -> bool {
    let begins = |family: &&str| {
        name.get(..family.len()).is_some_and(|start| start.eq_ignore_ascii_case(family))
    };
    ABSENT.split_whitespace().any(|known| known.eq_ignore_ascii_case(name))
        || FAMILIES.iter().any(begins)
}

/// Whom an item of a filter finds that asks for such an attribute; `None`: nobody knows it.
pub(crate) fn found_by(name: &str, item: &LdapFilter) -> Option<Kinds> {
    let present = matches!(item, LdapFilter::Present(_));
    Some(match name.to_ascii_lowercase().as_str() {
        // who has a mailbox
        "homemdb" | "msexchhomeservername" | "msexchmailboxguid" if present => Kinds::USERS,
        "homemdb" => Kinds::NONE,
        // whoever is shown is in the list of everybody
        "showinaddressbook" => match item {
            LdapFilter::Present(_) => Kinds::ACCOUNTS,
            LdapFilter::Equality(_, list) if is_global_list(list) => Kinds::ACCOUNTS,
            _ => Kinds::NONE,
        },
        // never: the greatest number, or 0
        "accountexpires" => match item {
            LdapFilter::Present(_) | LdapFilter::GreaterOrEqual(..) => Kinds::USERS,
            LdapFilter::Equality(_, at) if matches!(at.trim(), "0" | "9223372036854775807") => {
                Kinds::USERS
            }
            _ => Kinds::NONE,
        },
        _ if is_known(name) => Kinds::NONE,
        _ => return None,
    })
}

/// Whether a name is that of an Exchange list of everybody, in whatever language it is called.
fn is_global_list(name: &str) -> bool {
    let part = ("cn".to_owned(), "all global address lists".to_owned());
    Dn::parse(name).is_some_and(|name| name.0.contains(&part))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::attribute;

    #[test]
    fn no_attribute_is_both_here_and_elsewhere() {
        for name in ABSENT.split_whitespace() {
            assert!(attribute(name).is_none(), "{name}");
        }
    }

    #[test]
    fn names_are_known_in_any_case_and_by_their_family() {
        for (name, want) in [
            ("ipPhone", true),
            ("IPPHONE", true),
            ("msExchHideFromAddressLists", true),
            ("extensionattribute15", true),
            ("msds-phoneticdisplayname", true),
            ("ip", false),
            ("", false),
            ("ms", false),
            ("noSuchAttribute", false),
            ("ipPhone;lang-de", false),
            ("ñandú", false),
        ] {
            assert_eq!(is_known(name), want, "{name}");
        }
    }
}
