//! Keys of an Active Directory user account that serves as the service account when the cluster may
//! not join the domain.

use posthouse_directory::{Actor, SourceSpec};
use posthouse_sources::join::{self, Administrator, JoinError, KeytabWriter, Target};

use super::{KEYTAB, Membership, MembershipError, Verdict, doctor::Findings};

/// The remedy for keys that do not match the account.
const MAKE_THEM: &str = "The account has another password, or the keys were made with another salt (ktpass without -rawsalt). Have them made here: posthouse directory keys SOURCE --user ACCOUNT, with the account that has the service principal names.";

impl Membership {
    /// Derives an account's keys from its password, confirms them with a test login and activates
    /// them. Returns the keytab entries then in use.
    pub(super) async fn keys_of_user(
        &self,
        actor: Actor,
        spec: &SourceSpec,
        by: &Administrator,
    ) -> Result<Vec<String>, MembershipError> {
        if self.member(spec.id).is_some() {
            let text = "this cluster has a machine account there, whose keys it makes itself";
            return Err(JoinError::NoKeys(text.to_owned()).into());
        }
        let account = join::user_account(&Target::of(spec), by).await?;
        if account.services.is_empty() {
            return Err(JoinError::NoServices(account.account).into());
        }
        let mut problem = String::new();
        for keytab in account.keytabs(&by.password, self.now()) {
            match self.prove_as(&account.principal(), &by.password, &keytab).await {
                Ok(_) => {
                    let present = self.auth.secret(KEYTAB).unwrap_or_default();
                    let mut writer = KeytabWriter::new(&account.domain.to_uppercase());
                    writer.keep_others(&present, |name| {
                        account.services.iter().any(|one| one.eq_ignore_ascii_case(name))
                    });
                    let mut merged = writer.finish();
                    merged.extend_from_slice(keytab.get(KeytabWriter::HEAD..).unwrap_or_default());
                    tracing::info!(target: "security", account = account.account, "keys of an account in use");
                    let put = self.auth.put_keytab(actor, &merged).await;
                    return put.map_err(MembershipError::BadKeytab);
                }
                Err(error) => problem = error,
            }
        }
        Err(MembershipError::NotProven(problem))
    }

    /// Tests an externally created keytab by obtaining a service ticket as the source's bind
    /// account. `success_detail` is reported if the ticket is accepted.
    pub(super) async fn try_keys(&self, spec: &SourceSpec, good: String, findings: &mut Findings) {
        let Some(password) = self.reading_password(spec) else { return findings.ok("keys", good) };
        let reader = Administrator { user: spec.bind_name.clone(), password };
        // The sync check already reports a bind account that cannot log in.
        let Ok(account) = join::user_account(&Target::of(spec), &reader).await else {
            return findings.ok("keys", good);
        };
        let keytab = self.auth.secret(KEYTAB).unwrap_or_default();
        match self.prove_as(&account.principal(), &reader.password, &keytab).await {
            Ok(principal) => {
                findings.ok("keys", format!("{good}; a ticket of {principal} was accepted"));
            }
            Err(error) => {
                let detail = format!("a test sign-on with the keytab failed: {error}");
                findings.add("keys", Verdict::Failed, detail, MAKE_THEM);
            }
        }
    }
}
