//! Reads single values on demand that synchronisation does not copy.

use posthouse_cluster::Timestamp;
use posthouse_directory::{SourceKind, SourceSpec};

use crate::{
    BindPassword, SourceError, SourceOptions,
    ad::{LdapEntry, format_guid},
    options::{EffectiveOptions, filetime_to_millis, parse_generalized_time},
    reader::SourceReader,
};

/// Active Directory constructs this attribute for each request, with fine-grained policies applied.
/// It changes without a new `uSNChanged`, so synchronisation could not follow it.
const AD_EXPIRY: &str = "msds-userpasswordexpirytimecomputed";
/// The expiry times of FreeIPA and of 389 Directory Server.
const LDAP_EXPIRY: [&str; 2] = ["krbpasswordexpiration", "passwordexpirationtime"];
/// The attributes of the LDAP password policy (draft-behera-ldap-password-policy §5).
const CHANGED: &str = "pwdchangedtime";
const POLICY: &str = "pwdpolicysubentry";
const MAX_AGE: &str = "pwdmaxage";
const REVOCATION_LIST: &str = "certificaterevocationlist";

/// What a user's entry says about the password.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PasswordTimes {
    /// The time of the last change, if a password policy has recorded it.
    pub changed: Option<Timestamp>,
    /// The expiry time, or `None` if there is none or the entry does not reveal it.
    pub expires: Option<Timestamp>,
}

/// A connection to a source as its bind account.
pub struct EntryLookup {
    reader: SourceReader,
    kind: SourceKind,
}

impl EntryLookup {
    pub async fn open(
        spec: &SourceSpec,
        options: SourceOptions,
        password: BindPassword,
    ) -> Result<Self, SourceError> {
        let options = EffectiveOptions::new(spec.kind, options);
        let reader = SourceReader::open(spec, &options, password, None).await?;
        Ok(Self { reader, kind: spec.kind })
    }

    /// Returns the entry, without attributes if the bind account may not read it.
    async fn read(&mut self, dn: &str, attributes: &[&str]) -> Result<LdapEntry, SourceError> {
        Ok(self.reader.connection_mut().read_entry(dn, attributes).await?.unwrap_or_default())
    }

    /// Reads the password times of the user with this key and DN.
    pub async fn password_times(
        &mut self,
        key: &[u8],
        dn: &str,
    ) -> Result<PasswordTimes, SourceError> {
        if self.kind == SourceKind::ActiveDirectory {
            let entry = self.read(&format!("<GUID={}>", format_guid(key)), &[AD_EXPIRY]).await?;
            return Ok(PasswordTimes { changed: None, expires: computed_expiry(&entry) });
        }
        let user = self.read(dn, &[LDAP_EXPIRY[0], LDAP_EXPIRY[1], CHANGED, POLICY]).await?;
        let policy = match user.text(POLICY) {
            "" => LdapEntry::default(),
            dn => self.read(dn, &[MAX_AGE]).await?,
        };
        Ok(ldap_times(&user, &policy))
    }

    /// Reads the certificate revocation list that a CA has published in the entry `dn`.
    pub async fn revocation_list(&mut self, dn: &str) -> Result<Option<Vec<u8>>, SourceError> {
        let entry = self.read(dn, &[REVOCATION_LIST]).await?;
        Ok(entry.bytes(REVOCATION_LIST).map(<[u8]>::to_vec))
    }
}

fn computed_expiry(entry: &LdapEntry) -> Option<Timestamp> {
    match entry.number(AD_EXPIRY)? {
        // The user must change the password at the next logon.
        0 => Some(Timestamp(0)),
        filetime => filetime_to_millis(filetime).map(Timestamp),
    }
}

fn ldap_times(user: &LdapEntry, policy: &LdapEntry) -> PasswordTimes {
    let time = |name| parse_generalized_time(user.text(name)).map(Timestamp);
    let changed = time(CHANGED);
    let max_age = policy.number(MAX_AGE).and_then(|seconds| u32::try_from(seconds).ok());
    let max_age = max_age.filter(|seconds| *seconds > 0).map(u64::from);
    let by_policy = changed.zip(max_age).map(|(at, seconds)| Timestamp(at.0 + seconds * 1_000));
    PasswordTimes { changed, expires: LDAP_EXPIRY.into_iter().find_map(time).or(by_policy) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-01T00:00:00Z.
    const NEW_YEAR: u64 = 1_798_761_600_000;

    fn entry(name: &str, value: &str) -> LdapEntry {
        LdapEntry::new("", [(name.to_owned(), vec![value.as_bytes().to_vec()])])
    }

    #[test]
    fn active_directory_reports_a_time_never_or_a_required_change() {
        for (value, expected) in [
            ("134432352000000000", Some(NEW_YEAR)),
            ("9223372036854775807", None),
            ("0", Some(0)),
            ("", None),
        ] {
            let entry = entry("msDS-UserPasswordExpiryTimeComputed", value);
            assert_eq!(computed_expiry(&entry), expected.map(Timestamp), "{value}");
        }
    }

    #[test]
    fn ldap_expiry_is_stored_or_follows_from_the_policy() {
        for (name, max_age, expected) in [
            ("krbPasswordExpiration", "", Some(NEW_YEAR)),
            ("passwordExpirationTime", "60", Some(NEW_YEAR)),
            ("pwdChangedTime", "60", Some(NEW_YEAR + 60_000)),
            ("pwdChangedTime", "0", None),
            ("pwdChangedTime", "", None),
            ("cn", "60", None),
        ] {
            let times = ldap_times(&entry(name, "20270101000000Z"), &entry("pwdMaxAge", max_age));
            assert_eq!(times.expires, expected.map(Timestamp), "{name} {max_age}");
        }
    }
}
