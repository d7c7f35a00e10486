//! Filters, attribute lists and controls for Active Directory searches.

use ldap3::controls::RawControl;

use crate::SourceError;

/// The mapped attributes, except photos.
pub(crate) const ATTRIBUTES: &[&str] = &[
    "objectGUID",
    "objectSid",
    "sIDHistory",
    "objectClass",
    "sAMAccountName",
    "userPrincipalName",
    "userAccountControl",
    "primaryGroupID",
    "servicePrincipalName",
    "adminCount",
    "accountExpires",
    "pwdLastSet",
    "whenChanged",
    "cn",
    "displayName",
    "mail",
    "proxyAddresses",
    "givenName",
    "sn",
    "title",
    "department",
    "company",
    "physicalDeliveryOfficeName",
    "telephoneNumber",
    "mobile",
    "streetAddress",
    "postalCode",
    "l",
    "st",
    "co",
    "member;range=0-1499",
];

/// The attributes that the photo search requests.
pub(crate) const PHOTO_ATTRIBUTES: &[&str] = &["objectGUID", "thumbnailPhoto", "jpegPhoto"];

/// The number of members requested at a time, which is the server's limit (MaxValRange).
pub(crate) const MEMBER_RANGE_SIZE: u32 = 1_500;

/// Matches the sAMAccountType of ordinary users (SAM_NORMAL_USER_ACCOUNT, MS-SAMR §2.2.1.9), which
/// excludes computers and trusts.
pub(super) const NORMAL_USER: &str = "(sAMAccountType=805306368)";
/// Excludes system accounts such as krbtgt and the built-in groups.
const NOT_CRITICAL: &str = "(!(isCriticalSystemObject=TRUE))";
/// Matches the groups that are mapped. A built-in group is mapped only if it has an address.
pub(super) const GROUPS: &str =
    "(&(objectCategory=group)(|(!(isCriticalSystemObject=TRUE))(mail=*)))";

/// Returns the filter for groups, contacts and the users that match `user_filter`.
///
/// # Errors
/// Returns [`SourceError::BadFilter`] if `user_filter` is not a valid filter on its own. This check
/// ensures that it can only narrow the result.
pub(crate) fn accounts_filter(user_filter: &str) -> Result<String, SourceError> {
    let user_filter = user_filter.trim();
    if !user_filter.is_empty() {
        let bad = || SourceError::BadFilter(user_filter.to_owned());
        if !(user_filter.starts_with('(') && user_filter.ends_with(')')) {
            return Err(bad());
        }
        ldap3::parse_filter(user_filter).map_err(|_| bad())?;
    }
    Ok(format!(
        "(|(&{NORMAL_USER}{NOT_CRITICAL}{user_filter}){GROUPS}\
         (&(objectCategory=person)(objectClass=contact)))"
    ))
}

/// Restricts a filter to entries that changed after `usn` on this domain controller.
pub(crate) fn changed_since(filter: &str, usn: u64) -> String {
    format!("(&(uSNChanged>={}){filter})", usn.saturating_add(1))
}

/// Restricts a filter to entries that have a photo.
pub(crate) fn photos_filter(filter: &str) -> String {
    format!("(&(|(thumbnailPhoto=*)(jpegPhoto=*)){filter})")
}

/// Returns a filter for the groups that have one of these DNs as a direct member.
pub(crate) fn groups_of_filter<'a>(members: impl IntoIterator<Item = &'a str>) -> String {
    let any: String =
        members.into_iter().map(|dn| format!("(member={})", ldap3::ldap_escape(dn))).collect();
    format!("(&{GROUPS}(|{any}))")
}

/// Returns a filter for the entries deleted after `usn`.
pub(crate) fn tombstones_filter(usn: u64) -> String {
    format!("(&(isDeleted=TRUE)(uSNChanged>={}))", usn.saturating_add(1))
}

/// Returns the GUID-based DN of an entry, which stays valid when the entry moves
/// (MS-ADTS §3.1.1.3.1.2.4).
pub(crate) fn guid_dn(key: &[u8]) -> String {
    format!("<GUID={}>", super::format_guid(key))
}

/// LDAP_SERVER_EXTENDED_DN_OID, which requests DNs that include the GUID in string form
/// (MS-ADTS §3.1.1.3.4.1.5).
pub(crate) fn extended_dn_control() -> RawControl {
    RawControl {
        ctype: "1.2.840.113556.1.4.529".into(),
        crit: true,
        // SEQUENCE { INTEGER 1 }
        val: Some(vec![0x30, 0x03, 0x02, 0x01, 0x01]),
    }
}

/// LDAP_SERVER_SHOW_DELETED_OID (MS-ADTS §3.1.1.3.4.1.14).
pub(crate) fn show_deleted_control() -> RawControl {
    RawControl { ctype: "1.2.840.113556.1.4.417".into(), crit: true, val: None }
}
