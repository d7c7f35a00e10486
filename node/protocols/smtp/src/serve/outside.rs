//! What users write to outside counts, by whichever way they do it ([`crate::outside`]).

use posthouse_directory::Account;

use super::{Context, mail_limits::Sender, recipient::parse_remote};
use crate::outside::mark;

impl Context {
    /// Whether somebody may write to these people with an invitation, by the same rules as with a mail program. The error says why not.
    pub async fn may_write(&self, account: &Account, to: &[String]) -> Result<(), String> {
        let mut outside = 0;
        for text in to {
            let Some(address) = parse_remote(text) else { continue };
            // whom nobody knows comes back as a report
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
