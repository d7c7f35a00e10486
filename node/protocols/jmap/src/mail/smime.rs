//! The Email properties for S/MIME signature verification (RFC 9219).

use posthouse_auth::RevocationStatus;
use posthouse_cluster::Timestamp;
use posthouse_directory::key;
use posthouse_smime::{Failure, SignedMessage, Signer, Verification};
use serde_json::{Value, json};

use super::message::{ParsedMessage, media_type, properties::EmailGetOptions};
use crate::{
    codec::{Object, format_utc_date},
    server::JmapContext,
};

/// The properties of RFC 9219, and the extension property `smimeSignature`.
pub(super) const SMIME_PROPERTIES: [&str; 5] =
    ["smimeStatus", "smimeStatusAtDelivery", "smimeErrors", "smimeVerifiedAt", "smimeSignature"];

#[derive(Default)]
pub(super) struct SmimeVerifier {
    /// The CAs that are trusted in addition to the system's roots, in PEM format.
    trusted_cas: String,
    /// The Unix time at which the certificates must have been valid.
    received: u64,
    now: u64,
}

impl SmimeVerifier {
    /// A message without a time of receipt is verified as of the current time.
    pub(super) fn new(context: &JmapContext, received: Option<Timestamp>) -> Self {
        let now = context.env.clock.now();
        Self {
            // These CAs are already trusted to identify users at login.
            trusted_cas: context.directory.text(key::CLIENT_CAS),
            received: received.unwrap_or(now).seconds(),
            now: now.seconds(),
        }
    }

    /// Adds the requested [`SMIME_PROPERTIES`], and returns a valid signature, whose properties
    /// [`ValidSignature::check_revocation`] must complete. This must not run on the async runtime.
    pub(super) fn add_properties(
        &self,
        message: &ParsedMessage,
        options: &EmailGetOptions,
        record: &mut Object,
    ) -> Option<ValidSignature> {
        if !options.property_names().any(|name| SMIME_PROPERTIES.contains(&name)) {
            return None;
        }
        let Some(signed) = SignedMessage::detect(&message.bytes, &message.structure) else {
            // The message may be signed with another protocol, such as OpenPGP.
            let is_signed = media_type(&message.structure.root) == "multipart/signed";
            let status = is_signed.then_some("unknown");
            let values = json!({ "smimeStatus": status, "smimeStatusAtDelivery": status });
            insert_requested(&values, options, record);
            return None;
        };
        let Verification { signer, failure } = signed.verify(&self.trusted_cas, self.received);
        insert_requested(&values(signer.as_ref(), failure, false, self.now), options, record);
        signer.filter(|_| failure.is_none()).map(|signer| ValidSignature { signer, now: self.now })
    }
}

/// A signature that is valid unless its certificate has been revoked.
pub(super) struct ValidSignature {
    signer: Signer,
    now: u64,
}

impl ValidSignature {
    /// Replaces the properties in `record` if the certificate's CA can be asked.
    pub(super) async fn check_revocation(
        self,
        context: &JmapContext,
        options: &EmailGetOptions,
        record: &mut Object,
    ) {
        let failure = match context.auth.revocation_status(&self.signer.chain).await {
            RevocationStatus::Unchecked => return,
            RevocationStatus::NotRevoked => None,
            RevocationStatus::Revoked => Some(Failure::Revoked),
        };
        insert_requested(&values(Some(&self.signer), failure, true, self.now), options, record);
    }
}

/// Copies the requested [`SMIME_PROPERTIES`]. Those that `values` omits are null.
fn insert_requested(values: &Value, options: &EmailGetOptions, record: &mut Object) {
    for name in options.property_names().filter(|name| SMIME_PROPERTIES.contains(name)) {
        record.insert(name.to_owned(), values.get(name).cloned().unwrap_or_default());
    }
}

fn values(
    signer: Option<&Signer>,
    failure: Option<Failure>,
    is_revocation_checked: bool,
    now: u64,
) -> Value {
    let status = if failure.is_none() { "signed/verified" } else { "signed/failed" };
    let signer = signer
        .map(|one| json!({ "name": one.name, "addresses": one.addresses, "issuer": one.issuer }));
    let errors = failure.map(|failure| vec![failure.to_string()]);
    json!({
        "smimeStatus": status,
        "smimeStatusAtDelivery": status,
        "smimeErrors": errors,
        "smimeVerifiedAt": format_utc_date(now as i64),
        "smimeSignature": {
            "reason": failure.map(reason_code),
            "signer": signer,
            "revocationChecked": is_revocation_checked,
        },
    })
}

fn reason_code(failure: Failure) -> &'static str {
    match failure {
        Failure::Malformed => "malformed",
        Failure::MissingCertificate => "missingCertificate",
        Failure::UnsupportedAlgorithm => "unsupportedAlgorithm",
        Failure::Modified => "modified",
        Failure::Untrusted => "untrusted",
        Failure::Expired => "expired",
        Failure::WrongUsage => "wrongUsage",
        Failure::AddressMismatch => "addressMismatch",
        Failure::Revoked => "revoked",
    }
}
