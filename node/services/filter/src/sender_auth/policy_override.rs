//! Lowers the DMARC policy for legitimate mail that commonly fails DMARC. RFC 9989 does not permit
//! rejection on the basis of `p=reject` alone.

use posthouse_mime::{Header, is_same_organisation};

use super::{AuthResult, ConnectionInfo, DmarcPolicy, SenderAuth};
use crate::addresses::is_internal;

impl SenderAuth {
    /// Returns the domains that have signed a message with a `List-Id` field.
    fn list_signers(&self, header: &Header<'_>) -> impl Iterator<Item = &str> {
        let is_list = header.all("List-Id").next().is_some();
        let valid =
            self.signatures.iter().filter(move |one| is_list && one.outcome == AuthResult::Pass);
        valid.map(|one| one.domain.as_str())
    }

    /// Returns whether a mailing list returns a local user's post: the user has sent this Message-ID
    /// to the domains in `posted_to`, and one of them has signed the message.
    pub(crate) fn is_returned_post(&self, header: &Header<'_>, posted_to: &[String]) -> bool {
        self.list_signers(header)
            .any(|signer| posted_to.iter().any(|domain| is_same_organisation(signer, domain)))
    }

    /// Returns the policy to apply in place of the published one, if any. `posted_to` is
    /// [`crate::spam_score::ScoreInputs::posted_to`].
    ///
    /// A forger can imitate both a mailing list and a bounce, so mail from a domain with `p=reject`
    /// is still quarantined.
    pub fn policy_override(
        &self,
        header: &Header<'_>,
        connection: &ConnectionInfo<'_>,
        posted_to: &[String],
    ) -> Option<DmarcPolicy> {
        // A list removes subscribers who reject its mail, and a rejected bounce reaches nobody. A
        // private address belongs to a device without a queue, or hides the address that SPF needs.
        let must_not_reject = self.list_signers(header).next().is_some()
            || connection.sender.is_empty()
            || is_internal(connection.client);
        match self.dmarc.policy {
            DmarcPolicy::Reject if must_not_reject => Some(DmarcPolicy::Quarantine),
            // The rule `colleague-by-list` scores such a message instead.
            DmarcPolicy::Quarantine if self.is_returned_post(header, posted_to) => {
                Some(DmarcPolicy::None)
            }
            _ => None,
        }
    }
}
