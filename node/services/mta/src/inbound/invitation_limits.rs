//! Applies the delivery restrictions and the outbound rate limit ([`crate::rate_limit`]) to mail
//! that users send without SMTP.

use posthouse_directory::{Account, DeliveryTarget};
use posthouse_filter::rules::is_external;
use posthouse_smtp_proto::Reply;

use super::{Mta, restrictions::SenderKind};
use crate::{mailboxes::parse_remote, rate_limit::fingerprint};

impl Mta {
    /// Checks whether an account may send an invitation to these recipients, under the same rules
    /// as for a mail client. The error gives the reason for a rejection.
    pub async fn check_invitation_recipients(
        &self,
        account: &Account,
        to: &[String],
    ) -> Result<(), String> {
        let mut external = 0;
        for text in to {
            let Some(address) = parse_remote(text) else { continue };
            // An unknown recipient does not block the invitation. It causes a bounce at delivery.
            let Ok(mut targets) = self.targets(true, &address) else { continue };
            let refusal = |reply: Reply| format!("{text}: {}", reply.parts().2);
            self.apply_restrictions(SenderKind::User(account.id), &address, &mut targets)
                .map_err(refusal)?;
            for target in &targets {
                if let DeliveryTarget::Remote(to) = target {
                    external += u64::from(is_external(&self.directory, to));
                }
            }
        }
        self.outbound_limiter.count(account.id, external, fingerprint(to, &[])).await.map_err(
            |refused| {
                let detail = refused.detail.map(|detail| format!(": {detail}")).unwrap_or_default();
                format!("{}{detail}", refused.reply.parts().2)
            },
        )
    }
}
