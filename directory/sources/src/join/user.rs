//! A service account that an administrator has created because the cluster may not create a machine
//! account.

use ldap3::{Scope, ldap_escape};
use posthouse_cluster::Timestamp;
use zeroize::Zeroizing;

use super::{
    DirectoryCredentials, JoinError, JoinTarget, KeytabWriter, derive_keys,
    session::{Access, JoinSession},
    string_to_key::user_salt,
};

/// A user account, as read with its own credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserAccount {
    /// The sAMAccountName.
    pub account: String,
    /// The userPrincipalName, or an empty string.
    pub principal_name: String,
    /// The key version number.
    pub kvno: u32,
    /// The account's SPNs.
    pub services: Vec<String>,
    /// The DNS name of the domain.
    pub domain: String,
}

/// Binds as the user and reads the user's own account.
///
/// # Errors
/// See [`JoinError`].
pub async fn read_user_account(
    target: &JoinTarget,
    user: &DirectoryCredentials,
) -> Result<UserAccount, JoinError> {
    let mut session =
        JoinSession::open(target, Access::Read, &user.user, user.password.as_str()).await?;
    let attributes =
        ["sAMAccountName", "userPrincipalName", "msDS-KeyVersionNumber", "servicePrincipalName"];
    let name = user.user.trim();
    let found = match name.contains('=') {
        true => session.search(name, Scope::Base, "(objectClass=*)", &attributes).await?,
        false => session.search_domain(&login_filter(name, &target.domain), &attributes).await?,
    };
    let entry = found.into_iter().next();
    let entry = entry.ok_or_else(|| JoinError::AccountNotFound(name.to_owned()))?;
    let kvno = entry.number("msds-keyversionnumber").and_then(|n| u32::try_from(n).ok());
    Ok(UserAccount {
        account: entry.text("samaccountname").to_owned(),
        principal_name: entry.text("userprincipalname").to_owned(),
        kvno: kvno.unwrap_or_default(),
        services: entry.texts("serviceprincipalname").map(str::to_owned).collect(),
        domain: target.domain.to_lowercase(),
    })
}

/// Returns a filter that finds an account by its login name.
fn login_filter(name: &str, domain: &str) -> String {
    let plain = name.rsplit_once('\\').map_or(name, |(_, name)| name);
    let account = plain.split_once('@').map_or(plain, |(name, _)| name);
    let upn = if plain.contains('@') { plain.to_owned() } else { format!("{plain}@{domain}") };
    let (account, upn) = (ldap_escape(account), ldap_escape(upn.as_str()));
    format!("(|(userPrincipalName={upn})(sAMAccountName={account}))")
}

impl UserAccount {
    /// Returns the account's own Kerberos principal.
    pub fn principal(&self) -> String {
        format!("{}@{}", self.account, self.domain.to_uppercase())
    }

    /// Returns one keytab for each possible key salt. The salt contains the name that the account
    /// had when its password was set, which comes from one of two attributes. Only decrypting a
    /// ticket shows which keytab is correct.
    pub fn candidate_keytabs(&self, password: &str, now: Timestamp) -> Vec<Zeroizing<Vec<u8>>> {
        let realm = self.domain.to_uppercase();
        let by_principal = self.principal_name.split('@').next().unwrap_or_default();
        let mut names = vec![by_principal, self.account.as_str()];
        names.retain(|name| !name.is_empty());
        names.dedup();
        let keytab = |name: &str| {
            let mut writer = KeytabWriter::new(&realm);
            for key in derive_keys(password, &user_salt(&realm, name)) {
                for service in &self.services {
                    writer.add(service, self.kvno, now, &key);
                }
            }
            writer.finish()
        };
        names.into_iter().map(keytab).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_is_found_by_each_login_name_form() {
        for (name, want) in [
            ("posthouse", "(|(userPrincipalName=posthouse@ad.test)(sAMAccountName=posthouse))"),
            ("AD\\posthouse", "(|(userPrincipalName=posthouse@ad.test)(sAMAccountName=posthouse))"),
            ("p@other.test", "(|(userPrincipalName=p@other.test)(sAMAccountName=p))"),
            ("a)b", "(|(userPrincipalName=a\\29b@ad.test)(sAMAccountName=a\\29b))"),
        ] {
            assert_eq!(login_filter(name, "ad.test"), want);
        }
    }

    #[test]
    fn each_possible_salt_gets_a_keytab() {
        let account = |principal_name: &str| UserAccount {
            account: "posthouse".into(),
            principal_name: principal_name.into(),
            kvno: 2,
            services: vec!["imap/mail.test".into()],
            domain: "ad.test".into(),
        };
        for (principal_name, count) in [("", 1), ("posthouse@ad.test", 1), ("other@ad.test", 2)] {
            assert_eq!(account(principal_name).candidate_keytabs("p", Timestamp(0)).len(), count);
        }
        assert_eq!(account("").principal(), "posthouse@AD.TEST");
    }
}
