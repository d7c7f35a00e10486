//! Lowers the DMARC policy for legitimate mail that commonly fails DMARC. RFC 9989 does not permit
//! rejection on the basis of `p=reject` alone.

use posthouse_mime::Header;

use super::{AuthResult, ConnectionInfo, DmarcPolicy, SenderAuth};

impl SenderAuth {
    /// Returns whether the message has a `List-Id` field and a valid DKIM signature of any domain.
    pub(crate) fn is_via_signed_list(&self, header: &Header<'_>) -> bool {
        header.all("List-Id").next().is_some()
            && self.signatures.iter().any(|one| one.outcome == AuthResult::Pass)
    }

    /// Returns the policy to apply in place of the published one, if any.
    ///
    /// A forger can imitate both a mailing list and a bounce, so mail from a domain with `p=reject`
    /// is still quarantined.
    pub fn policy_override(
        &self,
        header: &Header<'_>,
        connection: &ConnectionInfo<'_>,
        has_local_from: bool,
    ) -> Option<DmarcPolicy> {
        let is_list = self.is_via_signed_list(header);
        match self.dmarc.policy {
            // A list removes subscribers who reject its mail, and a rejected bounce reaches nobody.
            DmarcPolicy::Reject if is_list || connection.sender.is_empty() => {
                Some(DmarcPolicy::Quarantine)
            }
            // The rule `colleague-by-list` scores such a message instead.
            DmarcPolicy::Quarantine if is_list && has_local_from => Some(DmarcPolicy::None),
            _ => None,
        }
    }
}
