//! Articles that users post over NNTP. They undergo the checks of a submission, and are stored
//! directly in the folders of their newsgroups.

use std::net::IpAddr;

use posthouse_directory::{AccountId, DeliveryTarget};
use posthouse_filter::rules::{Decision, MailRule, sending_lock::is_locked};
use posthouse_smtp_proto::{Address, MailFrom, MailParameters, Rejection, Reply};
use posthouse_store::{
    CallError, DeliveryFolder, DeliveryId, Flags, Folder, FolderDelivery, LocalRecipient,
    MailboxId, Message, NewDelivery, Refusal, RelayRecipient, directive::Directive,
};

use super::{
    Mta, commit::envelope, mail::InboundMail, provenance::provenance, recipient::store_error_reply,
};
use crate::{
    journal::Journaling,
    transaction::{AuthenticatedUser, Peer, Recipient, Transaction},
};

/// A newsgroup to which the caller has verified that the user may post.
pub struct PostTarget<'a> {
    pub name: &'a str,
    pub mailbox: MailboxId,
    pub folder: &'a Folder,
}

impl PostTarget<'_> {
    /// Returns the address that stands for the group in message tracking and in the archive.
    fn address(&self) -> String {
        format!("{}@nntp.invalid", self.name)
    }

    fn recipient(&self) -> Result<Recipient, Reply> {
        let address = Address::parse(&self.address()).ok_or(Reply::BadRecipient)?.address;
        let targets = vec![DeliveryTarget::Mailbox(AccountId(self.mailbox.0))];
        Ok(Recipient { address, original: None, notify: 0, targets, excluded: Vec::new() })
    }

    fn delivery(&self) -> FolderDelivery {
        FolderDelivery {
            recipient: LocalRecipient { mailbox: self.mailbox, address: self.address() },
            destination: DeliveryFolder::Folder(self.folder.id),
            flags: Flags::default(),
        }
    }
}

impl Mta {
    /// Checks an article and stores it in all `groups`, which must be in one store. It returns when
    /// a quorum has the article on disk.
    pub async fn post_article(
        &self,
        address: IpAddr,
        user: &AuthenticatedUser,
        groups: &[PostTarget<'_>],
        message: Vec<u8>,
    ) -> Result<(), Rejection> {
        let peer = Peer { address, local: None, helo: String::new(), extended: true, tls: None };
        let own = self.directory.addresses_of(user.account);
        let path = own.first().and_then(|address| Address::parse(address));
        let mail = MailFrom { path, parameters: MailParameters::default() };
        let recipients = groups.iter().map(PostTarget::recipient).collect::<Result<_, _>>()?;
        let delivery = delivery_id(user.account, groups, &message);
        let transaction = Transaction { mail, recipients, message };
        let mut mail = InboundMail::new(&peer, Some(user), transaction, None);
        mail.delivery = delivery;
        let result = self.run_post_steps(&mut mail, user, groups).await;
        let posted = Rejection::new(Reply::Accepted, "posted over NNTP");
        self.log_transaction(&mail, result.as_ref().err().unwrap_or(&posted)).await;
        result
    }

    async fn run_post_steps(
        &self,
        mail: &mut InboundMail<'_>,
        user: &AuthenticatedUser,
        groups: &[PostTarget<'_>],
    ) -> Result<(), Rejection> {
        if is_locked(&self.directory, user.account) {
            return Err(Reply::SendingLocked.into());
        }
        let rules = self.match_routing_rules(mail).await?;
        self.filter(mail).await?;
        let relay = self.article_directives(mail, &rules, groups)?;
        let message = self.complete_for_user(mail, user, self.env.clock.now())?;
        self.preserve_for_holds(mail, &message).await?;
        let new = NewDelivery {
            delivery: mail.delivery,
            envelope: envelope(&mail.transaction, &message),
            local: groups.iter().map(PostTarget::delivery).collect(),
            relay,
            message: Message(message.into()),
        };
        let origin = || provenance(Some(mail.peer), Some(user), &mail.transaction);
        match self.stores.with_provenance(origin).by_recipient().deliver_to(new).await {
            Ok(()) => Ok(()),
            Err(CallError::Refused(Refusal::OverQuota(_))) => Err(Reply::MailboxFull.into()),
            Err(error) => Err(store_error_reply(&error).into()),
        }
    }

    /// Applies the internal rules, and returns the directives for their copies and for the journal.
    /// Only mail can be released or redirected, so the rules for that refuse an article.
    fn article_directives(
        &self,
        mail: &mut InboundMail<'_>,
        rules: &[MailRule],
        groups: &[PostTarget<'_>],
    ) -> Result<Vec<RelayRecipient>, Rejection> {
        let refuses =
            |rule: &&MailRule| matches!(rule.decision, Decision::Hold | Decision::Redirect);
        if let Some(rule) = rules.iter().find(refuses) {
            mail.verdict = None;
            return Err(Rejection::new(Reply::RuleRejected, rule.name.clone()));
        }
        self.apply_routing_rules(mail, rules)?;
        let journaling =
            Journaling::load(&self.directory).map_err(|_| Reply::ConfigurationError)?;
        let journal = journaling.address_for(&mail.rules.scopes).map(|to| {
            let recipients =
                groups.iter().map(|group| format!("To: {}", group.address())).collect();
            Directive::Journal { to, recipients }
        });
        let copies = mail.rules.copies.clone();
        let copy = (!copies.is_empty()).then_some(Directive::Copy(copies));
        Ok(journal.into_iter().chain(copy).map(Into::into).collect())
    }
}

/// Derives an id under which the store deduplicates a post that is repeated while the first attempt
/// is still in progress. The id changes with the folders' UIDNEXT, so that an article can be posted
/// again after it has been deleted.
fn delivery_id(user: AccountId, groups: &[PostTarget<'_>], message: &[u8]) -> DeliveryId {
    let mut hasher = blake3::Hasher::new_derive_key("Posthouse NNTP post");
    hasher.update(user.0.as_bytes());
    for group in groups {
        hasher.update(&group.folder.uid_next.to_be_bytes());
    }
    let mut id = [0; 16];
    hasher.update(message).finalize_xof().fill(&mut id);
    DeliveryId(u128::from_be_bytes(id))
}
