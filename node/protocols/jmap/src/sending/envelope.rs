//! The envelope of a submission, either supplied by the client or derived from the message header
//! (RFC 8621 §7).

use std::collections::{BTreeMap, BTreeSet};

use posthouse_cluster::Timestamp;
use posthouse_store::{EnvelopeAddress, MailAddress, MailEnvelope};
use serde::{Deserialize, Serialize};

use crate::codec::{SetError, parse_date};

/// The maximum time for which a message can be held before it is sent.
pub(super) const MAX_DELAY_SECONDS: u64 = 366 * 24 * 3600;
/// The FUTURERELEASE parameters (RFC 4865).
const HOLD_FOR: &str = "HOLDFOR";
const HOLD_UNTIL: &str = "HOLDUNTIL";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Envelope {
    pub(super) mail_from: Address,
    pub(super) rcpt_to: Vec<Address>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Address {
    pub(super) email: String,
    parameters: Option<BTreeMap<String, Option<String>>>,
}

impl Address {
    fn new(email: String) -> Self {
        Self { email, parameters: None }
    }

    fn parameter(&self, wanted: &str) -> Option<&str> {
        let mut all = self.parameters.iter().flatten();
        let (_, value) = all.find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
        Some(value.as_deref().unwrap_or_default())
    }

    /// Returns the SMTP envelope address without the FUTURERELEASE parameters.
    pub(super) fn to_smtp(&self) -> EnvelopeAddress {
        let is_hold =
            |name: &str| [HOLD_FOR, HOLD_UNTIL].iter().any(|one| one.eq_ignore_ascii_case(name));
        let all = self.parameters.clone().into_iter().flatten();
        let parameters = all.filter(|(name, _)| !is_hold(name)).collect();
        EnvelopeAddress { address: self.email.clone(), parameters }
    }
}

impl Envelope {
    /// Builds an envelope from the identity's address and the deduplicated To, Cc and Bcc
    /// recipients.
    pub(super) fn from_headers(identity: &str, fields: &MailEnvelope) -> Self {
        let format_address =
            |one: &MailAddress| Some(format!("{}@{}", one.mailbox.as_ref()?, one.host.as_ref()?));
        let all =
            [&fields.to, &fields.cc, &fields.bcc].into_iter().flatten().filter_map(format_address);
        let mut seen = BTreeSet::new();
        let rcpt_to = all.filter(|one| seen.insert(one.clone())).map(Address::new).collect();
        Self { mail_from: Address::new(identity.to_owned()), rcpt_to }
    }

    /// Returns the time at which the message is released, or `None` if it is sent immediately.
    pub(super) fn release_time(&self, now: Timestamp) -> Result<Option<Timestamp>, SetError> {
        let invalid = |reason: &str| SetError::invalid_property("envelope", reason);
        let until = match [HOLD_FOR, HOLD_UNTIL].map(|name| self.mail_from.parameter(name)) {
            [None, None] => return Ok(None),
            [Some(seconds), None] => {
                let seconds: u32 =
                    seconds.parse().map_err(|_| invalid("HOLDFOR must be a number of seconds"))?;
                now.0 + u64::from(seconds) * 1000
            }
            [None, Some(date)] => {
                let at = parse_date(date)
                    .ok_or_else(|| invalid("HOLDUNTIL must be an RFC 3339 date"))?;
                u64::try_from(at).unwrap_or(0) * 1000
            }
            [Some(_), Some(_)] => return Err(invalid("HOLDFOR and HOLDUNTIL cannot be combined")),
        };
        if until > now.0 + MAX_DELAY_SECONDS * 1000 {
            return Err(invalid(&format!(
                "a message can be scheduled at most {MAX_DELAY_SECONDS} seconds ahead"
            )));
        }
        Ok((until > now.0).then_some(Timestamp(until)))
    }
}
