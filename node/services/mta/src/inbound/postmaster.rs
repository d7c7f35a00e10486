//! Sends the server's own notifications to a local address, by default to postmaster. That address
//! resolves to its assigned owner in the primary domain, or else to the administrators' mailboxes.

use posthouse_smtp_proto::{Address, BodyType, MailFrom, MailParameters, Reply};

use super::Mta;
use crate::{
    message::Notification,
    transaction::{Recipient, Transaction},
};

impl Mta {
    /// Delivers a notification like any other message. On success, a quorum has it on disk.
    pub async fn notify(&self, to: Option<&str>, subject: &str, text: &str) -> Result<(), String> {
        let postmaster = Address::postmaster(&self.directory.cluster_name());
        let from = postmaster.to_string();
        let to = match to {
            Some(to) => Address::parse(to).ok_or("the address is invalid")?.address,
            None => postmaster,
        };
        let refused =
            |reply: Reply| format!("the notification was rejected with code {}", reply.code());
        let targets = self.targets(false, &to).map_err(refused)?;
        let (id, at) = (self.env.random.u128(), self.env.clock.now());
        let mailbox = to.to_string();
        let message =
            Notification { host: &self.host, id, at, from: &from, to: &mailbox, subject, text }
                .build();
        let parameters =
            MailParameters { body: BodyType::EightBitMime, ..MailParameters::default() };
        // The message has the null sender, so no DSN is requested.
        let recipient =
            Recipient { address: to, original: None, notify: 0, targets, excluded: Vec::new() };
        let transaction = Transaction {
            mail: MailFrom { path: None, parameters },
            recipients: vec![recipient],
            message,
        };
        let reply = self.deliver_system_message(&transaction).await;
        if reply.is_error() { Err(refused(reply)) } else { Ok(()) }
    }
}
