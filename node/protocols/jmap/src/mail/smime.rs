//! The Email properties for S/MIME signature verification (RFC 9219).

use posthouse_cluster::Timestamp;
use posthouse_directory::key;
use posthouse_smime::{Failure, SignedMessage, Verification};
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

    /// Adds the requested [`SMIME_PROPERTIES`]. This must not run on the async runtime.
    pub(super) fn add_properties(
        &self,
        message: &ParsedMessage,
        options: &EmailGetOptions,
        record: &mut Object,
    ) {
        let mut values: Option<Value> = None;
        for name in options.property_names().filter(|name| SMIME_PROPERTIES.contains(name)) {
            let values = values.get_or_insert_with(|| self.values(message));
            record.insert(name.to_owned(), values.get(name).cloned().unwrap_or_default());
        }
    }

    /// Returns an object with the properties. Those that it omits are null.
    fn values(&self, message: &ParsedMessage) -> Value {
        let Some(signed) = SignedMessage::detect(&message.bytes, &message.structure) else {
            // The message may be signed with another protocol, such as OpenPGP.
            let is_signed = media_type(&message.structure.root) == "multipart/signed";
            let status = is_signed.then_some("unknown");
            return json!({ "smimeStatus": status, "smimeStatusAtDelivery": status });
        };
        let Verification { signer, failure } = signed.verify(&self.trusted_cas, self.received);
        let status = if failure.is_none() { "signed/verified" } else { "signed/failed" };
        let signer = signer.map(
            |one| json!({ "name": one.name, "addresses": one.addresses, "issuer": one.issuer }),
        );
        let errors = failure.map(|failure| vec![failure.to_string()]);
        json!({
            "smimeStatus": status,
            "smimeStatusAtDelivery": status,
            "smimeErrors": errors,
            "smimeVerifiedAt": format_utc_date(self.now as i64),
            "smimeSignature": { "reason": failure.map(reason_code), "signer": signer },
        })
    }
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
    }
}
