//! Loads the content of messages for FETCH, in groups and ahead of the one that is being sent.

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, future::join_all, stream};
use posthouse_memory::{LARGE_BYTES, charge};
use posthouse_store::{CallError, Item, Message, Refusal, Request};

use super::{CommandError, ImapSession, SessionBackend};

/// The maximum number of messages in a group.
const GROUP_SIZE: usize = 32;
/// The number of groups that are loaded concurrently.
const PREFETCHED_GROUPS: usize = 3;

/// What a FETCH needs of each message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    Nothing,
    Header,
    Whole,
}

impl Content {
    /// Returns whether a message is loaded with a request of its own.
    fn is_large(self, item: &Item) -> bool {
        match self {
            Self::Nothing => false,
            Self::Header => item.size as usize > Message::SEPARATE_HEADER_SIZE,
            Self::Whole => item.size > Request::BODIES_BYTES,
        }
    }

    /// Splits the items into groups of small messages, and single large ones.
    fn groups(self, mut items: &[Item]) -> Vec<&[Item]> {
        let mut groups = Vec::new();
        while !items.is_empty() {
            let mut bytes = 0;
            let fits = |item: &&Item| {
                bytes += u64::from(item.size);
                !self.is_large(item) && bytes <= u64::from(Request::BODIES_BYTES)
            };
            let (group, rest) =
                items.split_at(items.iter().take(GROUP_SIZE).take_while(fits).count().max(1));
            groups.push(group);
            items = rest;
        }
        groups
    }
}

/// The content of a message, or `None` if it is not needed or the message has been expunged.
type Loaded = Result<Option<Bytes>, CommandError>;

impl<P: SessionBackend> ImapSession<P> {
    /// Returns the content of each item, in order. The stream may end early if none is needed.
    pub(super) fn load_contents(
        &self,
        content: Content,
        items: &[Item],
    ) -> impl Stream<Item = Loaded> + Send {
        let needed = if content == Content::Nothing { &[] } else { items };
        // A session has a share of the memory budget for one message at a time.
        let is_huge = needed.iter().any(|item| item.size as usize >= LARGE_BYTES);
        let loads: Vec<_> = content
            .groups(needed)
            .into_iter()
            .map(|group| Box::pin(self.load_group(content, group)))
            .collect();
        stream::iter(loads)
            .buffered(if is_huge { 1 } else { PREFETCHED_GROUPS })
            .flat_map(stream::iter)
            .fuse()
    }

    async fn load_group(&self, content: Content, group: &[Item]) -> Vec<Loaded> {
        let mut found = self.load_together(group).await.unwrap_or_default().into_iter();
        let loads: Vec<_> =
            group.iter().map(|item| self.load_one(content, item, found.next().flatten())).collect();
        join_all(loads).await
    }

    /// Returns the messages that one request yields. The reason why any is missing shows when it
    /// is loaded alone.
    async fn load_together(&self, group: &[Item]) -> Option<Vec<Option<Bytes>>> {
        let (mailbox, _) = self.require_selected().ok().filter(|_| group.len() > 1)?;
        let bodies = group.iter().map(|item| item.body).collect();
        self.client(mailbox).bodies(bodies).await.ok()
    }

    async fn load_one(&self, content: Content, item: &Item, found: Option<Bytes>) -> Loaded {
        if found.is_some() {
            return Ok(found);
        }
        let client = self.client(self.require_selected()?.0);
        let loaded = match content == Content::Header && content.is_large(item) {
            true => client.header(item.body).await,
            false => {
                charge(item.size as usize).await;
                client.body(item.body).await
            }
        };
        match loaded {
            Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
            result => Ok(Some(result?)),
        }
    }
}
