//! The second factor for web logins: TOTP (RFC 6238 with SHA-1, six digits and 30 seconds) and
//! recovery codes.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use data_encoding::BASE32_NOPAD;
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, Actor, Change, ChangeError, ChangeRefusedError, DocumentSpace,
};
use posthouse_net::percent::{AsciiSet, COMPONENT, utf8_percent_encode};
use rand::Rng;
use ring::{
    digest::{SHA256, digest},
    hmac,
};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{
    context::AuthContext,
    credential::{document_key, fixed, put_credential},
    verify::one_time::{UsedValues, WRITE_TIMEOUT},
};

/// The secret length in bytes. RFC 4226 §4 R6 requires 128 bits and recommends 160.
const SECRET_LEN: usize = 20;
const STEP_SECS: u64 = 30;
const DIGITS: usize = 6;
/// The number of steps accepted before and after the current one, to allow for clock drift
/// (RFC 6238 §5.2).
const WINDOW_STEPS: u64 = 1;
const RECOVERY_CODES: usize = 10;
const RECOVERY_LEN: usize = 10;
const RECOVERY_HASH_PURPOSE: &str = "totp recovery code";
/// The ephemeral space of used TOTP codes.
const USED_CODES_SPACE: &str = "totp-used";
/// How long a used code is remembered, which is longer than any node accepts it.
const USED_CODE_TTL: Duration = Duration::from_secs(STEP_SECS * (2 * WINDOW_STEPS + 2));
/// The ephemeral space of used recovery codes. Its entries last as long as the second factor.
const USED_RECOVERY_SPACE: &str = "totp-recovery-used";
/// The lifetime of a used recovery code's marker, which is effectively unlimited.
const USED_RECOVERY_TTL: Duration = Duration::from_secs(100 * 366 * 24 * 3_600);
const RECOVERY_ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// The stored form of a TOTP secret and its recovery codes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredTotp {
    /// The encrypted secret, in base64.
    secret: String,
    /// Whether a valid code has confirmed the enrolment. The second factor takes effect only then.
    confirmed: bool,
    /// The hashes of the recovery codes. Used codes stay here and are marked separately. Only
    /// enabling or disabling the second factor writes this document, so concurrent uses cannot
    /// overwrite each other.
    recovery: Vec<String>,
}

/// The secret that is shown once during enrolment.
pub struct TotpEnrolment {
    /// The secret in base32, for manual entry.
    pub secret: Zeroizing<String>,
    /// The `otpauth://` URI, for a QR code.
    pub uri: Zeroizing<String>,
}

/// The second factor status of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TotpState {
    /// Whether logins require the second factor.
    pub enabled: bool,
    /// The number of unused recovery codes.
    pub recovery_codes: usize,
}

/// Computes the HOTP value (RFC 4226 §5.3) for a time step.
fn code(secret: &[u8], step: u64) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret);
    let tag = hmac::sign(&key, &step.to_be_bytes());
    let hash = tag.as_ref();
    let offset = usize::from(hash.last().copied().unwrap_or_default() & 0xf);
    let cut = hash.get(offset..offset + 4).and_then(|cut| cut.try_into().ok()).unwrap_or([0; 4]);
    let number = (u32::from_be_bytes(cut) & 0x7fff_ffff) % 1_000_000;
    format!("{number:0DIGITS$}")
}

/// Authenticator apps show a code in groups, and users type it that way.
fn without_separators(typed: &str) -> String {
    typed.chars().filter(|c| !c.is_whitespace() && *c != '-').collect()
}

/// Returns the time step within the window for which `typed` is the valid code.
fn matching_step(secret: &[u8], typed: &str, now: Timestamp) -> Option<u64> {
    let current = now.0 / 1_000 / STEP_SECS;
    let mut found = None;
    for step in current.saturating_sub(WINDOW_STEPS)..=current + WINDOW_STEPS {
        // Hashes are compared so that timing reveals nothing about the code.
        if digest(&SHA256, code(secret, step).as_bytes()).as_ref()
            == digest(&SHA256, typed.as_bytes()).as_ref()
        {
            found = Some(step);
        }
    }
    found
}

fn uri(issuer: &str, name: &str, secret: &str) -> String {
    const LABEL: &AsciiSet = &COMPONENT.remove(b'@');
    let escape = |text| utf8_percent_encode(text, LABEL);
    let (issuer, name) = (escape(issuer), escape(name));
    format!(
        "otpauth://totp/{issuer}:{name}?secret={secret}&issuer={issuer}&digits={DIGITS}&period={STEP_SECS}"
    )
}

impl AuthContext {
    fn totp(&self, account: AccountId) -> Option<StoredTotp> {
        self.credential(account, fixed::TOTP)
    }

    /// Returns the second factor status. An unparsable document counts as enabled, so that
    /// corrupting it does not bypass the second factor.
    pub(crate) fn totp_state(&self, account: AccountId) -> TotpState {
        let key = document_key(account, fixed::TOTP);
        if self.directory.document(DocumentSpace::Credential, &key).is_none() {
            return TotpState { enabled: false, recovery_codes: 0 };
        }
        match self.totp(account) {
            Some(document) => {
                let left = document.recovery.iter();
                let left = left.filter(|hash| !self.is_recovery_used(account, hash)).count();
                TotpState { enabled: document.confirmed, recovery_codes: left }
            }
            None => TotpState { enabled: true, recovery_codes: 0 },
        }
    }

    /// Starts enrolment. No code is required at login until [`AuthContext::totp_confirm`] succeeds.
    pub(crate) async fn totp_begin(
        &self,
        actor: Actor,
        account: &Account,
        name: &str,
    ) -> Result<TotpEnrolment, ChangeError> {
        if self.totp_state(account.id).enabled {
            return Err(invalid("two-factor authentication is already enabled; disable it first"));
        }
        let mut bytes = Zeroizing::new([0; SECRET_LEN]);
        rand::rng().fill_bytes(&mut bytes[..]);
        let secret = STANDARD.encode(self.vault.seal(&context(account.id), &bytes[..]));
        let document = StoredTotp { secret, confirmed: false, recovery: Vec::new() };
        let put = put_credential(account.id, fixed::TOTP, Some(&document))
            .ok_or_else(|| invalid("cannot encode the credential as JSON"))?;
        self.directory.change(actor, put).await?;
        let text = Zeroizing::new(BASE32_NOPAD.encode(&bytes[..]));
        let uri = Zeroizing::new(uri(&self.options.host, name, &text));
        Ok(TotpEnrolment { secret: text, uri })
    }

    /// Completes enrolment if the code is valid, and ends the sessions that were started without
    /// the second factor. Returns the recovery codes, which are shown only once, or `None` if the
    /// code is wrong.
    pub(crate) async fn totp_confirm(
        &self,
        actor: Actor,
        account: AccountId,
        typed: &str,
    ) -> Result<Option<Vec<String>>, ChangeError> {
        let Some(document) = self.totp(account).filter(|document| !document.confirmed) else {
            return Err(invalid("two-factor authentication setup has not been started"));
        };
        let matched = self
            .totp_secret(account, &document)
            .and_then(|secret| matching_step(&secret, &without_separators(typed), self.now()));
        let Some(step) = matched else { return Ok(None) };
        let codes: Vec<_> = (0..RECOVERY_CODES).map(|_| recovery_code()).collect();
        let recovery = codes.iter().map(|code| self.recovery_hash(account, code)).collect();
        let document = StoredTotp { confirmed: true, recovery, ..document };
        let put = put_credential(account, fixed::TOTP, Some(&document))
            .ok_or_else(|| invalid("cannot encode the credential as JSON"))?;
        let signed_out = self
            .next_epoch_change(account)
            .ok_or_else(|| invalid("cannot encode the credential as JSON"))?;
        let audit_entry = self.totp_audit_entry(account, "enabled two-factor authentication");
        // The code is consumed, as it is at login.
        let used = self.use_marker(USED_CODES_SPACE, &code_key(account, step), USED_CODE_TTL);
        let changes = vec![used, put, signed_out, audit_entry];
        match self.directory.change(actor, Change::All(changes)).await {
            Ok(()) => Ok(Some(codes)),
            Err(ChangeError::Refused(ChangeRefusedError::Exists)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Disables the second factor and returns whether there was one.
    pub(crate) async fn totp_disable(
        &self,
        actor: Actor,
        account: AccountId,
    ) -> Result<bool, ChangeError> {
        let key = document_key(account, fixed::TOTP);
        if self.directory.document(DocumentSpace::Credential, &key).is_none() {
            return Ok(false);
        }
        let recovery = self.totp(account).map(|document| document.recovery).unwrap_or_default();
        let used = recovery.iter().filter(|hash| self.is_recovery_used(account, hash));
        let forget = used.map(|hash| Change::PutEphemeral {
            space: USED_RECOVERY_SPACE.to_owned(),
            key: recovery_key(account, hash),
            value: None,
            expires: self.now(),
            only_new: false,
        });
        let off = Change::PutDocument { space: DocumentSpace::Credential, key, value: None };
        let audit_entry = self.totp_audit_entry(account, "disabled two-factor authentication");
        let changes = [off, audit_entry].into_iter().chain(forget).collect();
        self.directory.change(actor, Change::All(changes)).await?;
        Ok(true)
    }

    fn totp_audit_entry(&self, account: AccountId, what: &str) -> Change {
        Change::Audit(format!("{what} for {}", self.account_name(account)))
    }

    /// Verifies and consumes a TOTP or recovery code. A code that was already used on any node is
    /// rejected.
    pub(crate) async fn totp_verify(
        &self,
        used: &UsedValues,
        account: AccountId,
        typed: &str,
    ) -> bool {
        let Some(document) = self.totp(account) else { return false };
        let typed = without_separators(typed);
        if typed.len() == DIGITS {
            let Some(secret) = self.totp_secret(account, &document) else { return false };
            let Some(step) = matching_step(&secret, &typed, self.now()) else { return false };
            // A code must be accepted only once (RFC 6238 §5.2).
            let key = code_key(account, step);
            return self.consume(used, USED_CODES_SPACE, &key, USED_CODE_TTL).await;
        }
        self.use_recovery_code(account, &document, &typed.to_ascii_lowercase()).await
    }

    fn totp_secret(&self, account: AccountId, document: &StoredTotp) -> Option<Zeroizing<Vec<u8>>> {
        self.vault.unseal(&context(account), &STANDARD.decode(&document.secret).ok()?)
    }

    fn recovery_hash(&self, account: AccountId, code: &str) -> String {
        STANDARD.encode(
            self.keyed_hash(RECOVERY_HASH_PURPOSE, &[account.0.as_bytes(), code.as_bytes()]),
        )
    }

    fn is_recovery_used(&self, account: AccountId, hash: &str) -> bool {
        self.directory.ephemeral(USED_RECOVERY_SPACE, &recovery_key(account, hash)).is_some()
    }

    /// Consumes a recovery code. This requires a quorum, because a recovery code must never be
    /// reusable.
    async fn use_recovery_code(
        &self,
        account: AccountId,
        document: &StoredTotp,
        typed: &str,
    ) -> bool {
        let hash = self.recovery_hash(account, typed);
        if !document.recovery.contains(&hash) || self.is_recovery_used(account, &hash) {
            return false;
        }
        let left = self.totp_state(account).recovery_codes.saturating_sub(1);
        let audit_entry = format!("used a recovery code ({left} remaining)");
        // Of two concurrent uses, the second finds the marker and fails.
        let once =
            self.use_marker(USED_RECOVERY_SPACE, &recovery_key(account, &hash), USED_RECOVERY_TTL);
        let all = Change::All(vec![once, Change::Audit(audit_entry)]);
        let used = self.directory.change(Actor::Account(account), all);
        matches!(tokio::time::timeout(WRITE_TIMEOUT, used).await, Ok(Ok(())))
    }
}

/// Returns the encryption context, which binds the secret to one account.
fn context(account: AccountId) -> String {
    format!("totp secret {}", account.0)
}

fn code_key(account: AccountId, step: u64) -> Vec<u8> {
    [account.0.as_bytes().as_slice(), &step.to_be_bytes()].concat()
}

fn recovery_key(account: AccountId, hash: &str) -> Vec<u8> {
    [account.0.as_bytes().as_slice(), hash.as_bytes()].concat()
}

fn recovery_code() -> String {
    let mut bytes = Zeroizing::new([0_u8; RECOVERY_LEN]);
    rand::rng().fill_bytes(&mut bytes[..]);
    let letter = |b: &u8| char::from(*RECOVERY_ALPHABET.get(usize::from(b % 32)).unwrap_or(&b'a'));
    bytes.iter().map(letter).collect()
}

fn invalid(text: &str) -> ChangeError {
    ChangeRefusedError::Invalid(text.to_owned()).into()
}

#[cfg(test)]
impl AuthContext {
    /// Returns the code for the current time step plus `step_offset`.
    pub(crate) fn current_code(&self, account: AccountId, step_offset: i64) -> Option<String> {
        let secret = self.totp_secret(account, &self.totp(account)?)?;
        let step = (self.now().0 / 1_000 / STEP_SECS).checked_add_signed(step_offset)?;
        Some(code(&secret, step))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the SHA-1 vectors of appendix B, truncated to the last six of their eight digits.
    #[test]
    fn codes_match_rfc6238_vectors() {
        for (seconds, expected) in [
            (59, "287082"),
            (1_111_111_109, "081804"),
            (1_111_111_111, "050471"),
            (1_234_567_890, "005924"),
            (2_000_000_000, "279037"),
            (20_000_000_000, "353130"),
        ] {
            assert_eq!(code(b"12345678901234567890", seconds / STEP_SECS), expected, "{seconds}");
        }
    }

    #[test]
    fn code_is_accepted_within_one_step() {
        let secret = b"12345678901234567890";
        for (off, accepted) in [(-2_i64, false), (-1, true), (0, true), (1, true), (2, false)] {
            let step = 41_152_263_i64 + off;
            let now = Timestamp(1_234_567_890_000);
            let found = matching_step(secret, &code(secret, step as u64), now);
            assert_eq!(found, accepted.then_some(step as u64), "{off}");
        }
    }

    #[test]
    fn secret_is_encoded_for_authenticator_apps() {
        assert_eq!(
            uri("mail.example.test", "anna b@example.test", "AA"),
            "otpauth://totp/mail.example.test:anna%20b@example.test?secret=AA&issuer=mail.example.test&digits=6&period=30"
        );
    }
}
