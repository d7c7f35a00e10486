//! Keys of an Active Directory user account that serves as the service account when the cluster may
//! not join the domain.

use posthouse_directory::{Actor, SourceSpec};
use posthouse_sources::join::{self, DirectoryCredentials, JoinError, JoinTarget, KeytabWriter};

use super::{CheckStatus, KEYTAB, Membership, MembershipError, findings::Findings};

/// The remedy for keys that do not match the account.
const KEY_MISMATCH_REMEDY: &str = "The account has a different password, or the keys were created \
     with a different salt (ktpass without -rawsalt). Run posthouse directory keys SOURCE --user \
     ACCOUNT with the account that has the service principal names.";

impl Membership {
    /// Derives an account's keys from its password, confirms them with a test login and activates
    /// them. Returns the keytab entries then in use.
    pub(super) async fn derive_service_account_keys(
        &self,
        actor: Actor,
        spec: &SourceSpec,
        credentials: &DirectoryCredentials,
    ) -> Result<Vec<String>, MembershipError> {
        if self.machine_account(spec.id).is_some() {
            let text = "this cluster has a machine account in that directory and manages its keys \
                 automatically";
            return Err(JoinError::NoKeys(text.to_owned()).into());
        }
        let account = join::read_user_account(&JoinTarget::from_source(spec), credentials).await?;
        if account.services.is_empty() {
            return Err(JoinError::NoSpns(account.account).into());
        }
        let mut problem = String::new();
        for keytab in account.candidate_keytabs(&credentials.password, self.now()) {
            match self
                .test_login_as(spec, &account.principal(), &credentials.password, &keytab)
                .await
            {
                Ok(_) => {
                    let current = self.auth.secret(KEYTAB).unwrap_or_default();
                    let mut writer = KeytabWriter::new(&account.domain.to_uppercase());
                    writer.copy_except(&current, |name| {
                        account.services.iter().any(|one| one.eq_ignore_ascii_case(name))
                    });
                    let mut merged = writer.finish();
                    merged.extend_from_slice(
                        keytab.get(KeytabWriter::HEADER_LEN..).unwrap_or_default(),
                    );
                    tracing::info!(target: "security", account = account.account,
                        "service account keys installed");
                    let put = self.auth.put_keytab(actor, &merged).await;
                    return put.map_err(MembershipError::BadKeytab);
                }
                Err(error) => problem = error,
            }
        }
        Err(MembershipError::TestLoginFailed(problem))
    }

    /// Tests an externally created keytab by obtaining a service ticket as the source's bind
    /// account. `success_detail` is reported if the ticket is accepted.
    pub(super) async fn test_keytab(
        &self,
        spec: &SourceSpec,
        success_detail: String,
        findings: &mut Findings,
    ) {
        let Some(password) = self.bind_password(spec) else {
            return findings.ok("keys", success_detail);
        };
        let reader = DirectoryCredentials { user: spec.bind_name.clone(), password };
        // A bind account that cannot log in is not reported here, because the sync check already
        // reports it.
        let Ok(account) = join::read_user_account(&JoinTarget::from_source(spec), &reader).await
        else {
            return findings.ok("keys", success_detail);
        };
        let keytab = self.auth.secret(KEYTAB).unwrap_or_default();
        match self.test_login_as(spec, &account.principal(), &reader.password, &keytab).await {
            Ok(principal) => {
                findings
                    .ok("keys", format!("{success_detail}; a ticket for {principal} was accepted"));
            }
            Err(error) => {
                let detail = format!("a test sign-in with the keytab failed: {error}");
                findings.add("keys", CheckStatus::Failed, detail, KEY_MISMATCH_REMEDY);
            }
        }
    }
}
