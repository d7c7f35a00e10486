//! Adds the Xref field (RFC 5536 §3.2.14), with which a newsreader marks the other copies of a
//! cross-post as read. The numbers are assigned when the article is stored, so it cannot have the
//! field itself.

use std::collections::{BTreeSet, HashMap};

use posthouse_directory::AccountId;
use posthouse_store::{BodyHash, Item, Refusal, Uid, UidSet};

use super::{Article, NewsService, Newsgroup, post::MAX_CROSS_POSTS};
use crate::MailboxError;

/// The server name in the field. All nodes use the same numbers, so it is not a host name.
const SERVER_NAME: &str = "posthouse";

/// The article numbers of one group by content, which all copies of a cross-post share.
#[derive(Default)]
struct GroupIndex {
    numbers: HashMap<BodyHash, Uid>,
    /// The highest number that has been read.
    last: Uid,
}

/// What one reader has learnt about other groups, so that each is listed once and not for each
/// article.
#[derive(Default)]
pub struct CrossPosts {
    groups: Option<Vec<Newsgroup>>,
    indexes: HashMap<String, GroupIndex>,
}

impl CrossPosts {
    /// Adds the field to the article of `item` if it has a copy in a group that `reader` may read.
    pub async fn add_xref(
        &mut self,
        news: &NewsService,
        reader: Option<AccountId>,
        (group, item): (&Newsgroup, &Item),
        article: &mut Article,
    ) -> Result<(), MailboxError> {
        let named = article.field("Newsgroups").to_ascii_lowercase();
        let mut names: BTreeSet<_> =
            named.split(',').map(str::trim).take(MAX_CROSS_POSTS).collect();
        names.remove(group.name());
        if names.is_empty() {
            return Ok(());
        }
        if self.groups.is_none() {
            self.groups = Some(news.groups(reader).await?);
        }
        let mut locations = Vec::new();
        for other in self.groups.iter().flatten() {
            if !names.contains(other.name()) || news.access(reader, other).is_none() {
                continue;
            }
            let index = self.indexes.entry(other.name().to_owned()).or_default();
            let number = index.find(news, other, item.body).await?;
            locations.extend(number.map(|number| format!("{}:{number}", other.name())));
        }
        if !locations.is_empty() {
            locations.push(format!("{}:{}", group.name(), item.uid));
            locations.sort();
            let field = format!("Xref: {SERVER_NAME} {}\r\n", locations.join(" "));
            article.head.extend_from_slice(field.as_bytes());
        }
        Ok(())
    }
}

impl GroupIndex {
    async fn find(
        &mut self,
        news: &NewsService,
        group: &Newsgroup,
        body: BodyHash,
    ) -> Result<Option<Uid>, MailboxError> {
        while !self.numbers.contains_key(&body) {
            let page = match news.items(group, &UidSet(vec![(self.last + 1, Uid::MAX)])).await {
                Err(MailboxError::Refused(Refusal::NoSuchFolder)) => return Ok(None),
                page => page?,
            };
            let Some(last) = page.last() else { break };
            self.last = last.uid;
            self.numbers.extend(page.iter().map(|item| (item.body, item.uid)));
        }
        Ok(self.numbers.get(&body).copied())
    }
}
