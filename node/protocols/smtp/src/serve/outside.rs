//! Applies the delivery restrictions and the outbound rate limit ([`crate::rate_limit`]) to mail
//! that users send without SMTP.

use posthouse_directory::Account;

use super::{Context, mail_limits::Sender, recipient::parse_remote};
use crate::outside::mark;

impl Context {
    /// Checks whether an account may send an invitation to these recipients, under the same rules
    /// as for a mail client. The error gives the reason for a rejection.
    pub async fn may_write(&self, account: &Account, to: &[String]) -> Result<(), String> {
        let mut outside = 0;
        for text in to {
            let Some(address) = parse_remote(text) else { continue };
            // An unknown recipient causes a bounce later.
            let Ok(mut targets) = self.targets(true, &address) else { continue };
            self.within_limits(Sender::User(account.id), &address, &mut targets)
                .map_err(|reply| format!("{text}: {}", reply.parts().2))?;
            outside += u64::from(self.directory.domain_named(address.domain()).is_none());
        }
        self.outside.count(account.id, outside, mark(to, &[])).await.map_err(|refused| {
            let word = refused.word.map(|word| format!(": {word}")).unwrap_or_default();
            format!("{}{word}", refused.reply.parts().2)
        })
    }
}
