//! Finds out whether a local user has really sent the post that a mailing list returns. Anybody can
//! add a `List-Id` field and a signature of their own domain to a forgery.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_mime::Header;
use posthouse_store::{CallResult, FolderUse, ItemParts, MailboxId, Query, UidSet};

use super::reputation::format_address;
use crate::{inbound::Mta, sent_ids::message_id};

/// The longest time that a post may have waited for a moderator.
const MAX_AGE: Duration = Duration::from_hours(7 * 24);
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of sent messages whose headers are read.
const MAX_COPIES: usize = 3;

impl Mta {
    /// Returns the domains to which the local author of a list message has recently sent its
    /// Message-ID, according to the author's Sent folder. An unreadable folder vouches for nothing.
    pub(super) async fn posted_to(&self, message: &[u8]) -> Vec<String> {
        let Some((author, id)) = self.claimed_post(message) else { return Vec::new() };
        let mut domains = Vec::new();
        for bytes in self.headers_in_sent(author, &id).await.unwrap_or_default() {
            let header = Header::parse(&bytes);
            let recipients = header.addresses("To").chain(header.addresses("Cc"));
            domains.extend(recipients.filter_map(|to| to.host));
        }
        domains
    }

    /// Returns the author's mailbox and the Message-ID of a list message with a local From address.
    fn claimed_post(&self, message: &[u8]) -> Option<(MailboxId, String)> {
        let header = Header::parse(message);
        header.all("List-Id").next()?;
        let from: Vec<_> = header.addresses("From").take(2).collect();
        let [from] = from.as_slice() else { return None };
        let author = self.directory.address_owner(&format_address(from)?)?;
        Some((MailboxId(author.id.0), message_id(&header)?))
    }

    /// Returns the headers of the recent messages with this id in the author's Sent folder.
    pub(in crate::inbound) async fn headers_in_sent(
        &self,
        author: MailboxId,
        id: &str,
    ) -> CallResult<Vec<Vec<u8>>> {
        let stores = self.stores.with_timeout(STORE_TIMEOUT);
        let folders = stores.mailbox(author).folders().await?;
        let sent = folders.iter().find(|folder| folder.purpose == FolderUse::Sent);
        let Some(sent) = sent.map(|folder| folder.id) else { return Ok(Vec::new()) };
        let since = Timestamp(self.env.clock.now().0.saturating_sub(MAX_AGE.as_millis() as u64));
        let has_id = Query::Header("message-id".to_owned(), id.to_owned());
        let query = Query::And(vec![Query::ReceivedSince(since), has_id]);
        let found = stores.mailbox(author).search(sent, query).await?;
        let uids = UidSet::from_uids(found.uids.iter().take(MAX_COPIES));
        let mut headers = Vec::new();
        for item in stores.mailbox(author).items(sent, uids, ItemParts::default()).await? {
            let bytes = stores.mailbox(author).header(item.body).await?;
            // The search also finds longer ids.
            if message_id(&Header::parse(&bytes)).as_deref() == Some(id) {
                headers.push(bytes.to_vec());
            }
        }
        Ok(headers)
    }
}
