//! Checks an Active Directory domain that has no keys in the keytab. Its users can still get tickets
//! for this cluster if a domain that has keys trusts theirs.

use posthouse_directory::{SourceKind, SourceSpec};
use posthouse_sources::join::{self, DirectoryCredentials, JoinTarget};

use super::{CheckStatus, KEYTAB, Membership, findings::Findings};

impl Membership {
    /// Returns whether the keytab has keys, but only of other realms than the source's.
    fn relies_on_trust(&self, spec: &SourceSpec) -> bool {
        let Some(acceptor) = self.auth.inner.keytabs.acceptor() else { return false };
        let mut realms = acceptor.keytab.entries.iter().map(|entry| &entry.realm);
        spec.kind == SourceKind::ActiveDirectory
            && self.machine_account(spec.id).is_none()
            && !realms.any(|realm| realm.eq_ignore_ascii_case(&spec.directory_domain))
    }

    /// Tests the trust with a ticket for the source's bind account. Returns `false`, without a
    /// finding, if the source's users do not depend on a trust.
    pub(super) async fn check_trust(&self, spec: &SourceSpec, findings: &mut Findings) -> bool {
        if !self.relies_on_trust(spec) {
            return false;
        }
        match self.sign_in_through_trust(spec).await {
            Ok(user) => {
                findings.ok("trust", format!("a ticket for {user} was accepted through a trust"));
            }
            Err(error) => {
                let detail = format!(
                    "the keytab has no keys of this domain, and a test sign-in through a trust \
                     failed: {error}"
                );
                let remedy = "For single sign-on, make the joined domain trust this one, or join \
                     this one too: posthouse directory join.";
                findings.add("trust", CheckStatus::Warning, detail, remedy);
            }
        }
        true
    }

    /// Returns the principal of the bind account if its ticket is accepted.
    async fn sign_in_through_trust(&self, spec: &SourceSpec) -> Result<String, String> {
        let password = self.bind_password(spec).ok_or("the bind password cannot be decrypted")?;
        let reader = DirectoryCredentials { user: spec.bind_name.clone(), password };
        let account = join::read_user_account(&JoinTarget::from_source(spec), &reader).await;
        let principal = account.map_err(|error| error.to_string())?.principal();
        let keytab = self.auth.secret(KEYTAB).unwrap_or_default();
        self.test_login_as(spec, &principal, &reader.password, &keytab).await
    }
}
