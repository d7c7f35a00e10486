//! Decides whether a user may post an article, and to which folders.

use std::collections::BTreeSet;

use posthouse_directory::AccountId;
use posthouse_mime::Header;

use super::{
    NewsService, Newsgroup,
    article::{GENERATED_ID_SUFFIX, message_id},
};
use crate::MailboxError;

/// The maximum number of groups in one Newsgroups field.
pub(super) const MAX_CROSS_POSTS: usize = 20;
/// The fields that ask a server to cancel articles or to manage groups (RFC 5537 §5).
const CONTROL_FIELDS: [&str; 3] = ["Control", "Also-Control", "Supersedes"];

/// The reason why an article is refused. The text is meant for the client.
#[derive(Debug, thiserror::Error)]
pub enum PostError {
    #[error("control messages and the Supersedes field are not supported")]
    ControlMessage,
    #[error("the article must have exactly one {0} field that is not empty")]
    Field(&'static str),
    #[error("the Message-ID is not valid")]
    InvalidMessageId,
    #[error("an article with this Message-ID already exists")]
    Duplicate,
    #[error("an article can be posted to at most {MAX_CROSS_POSTS} groups")]
    TooManyGroups,
    #[error("there is no newsgroup {0}")]
    NoSuchGroup(String),
    #[error("you have no permission to post to {0}")]
    NotPermitted(String),
    #[error("these groups are in different stores; post to each domain separately")]
    DifferentStores,
    #[error("the newsgroups are temporarily unavailable; try again later")]
    Unavailable(MailboxError),
}

/// The fields of an article that decide where it is stored.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PostHeader {
    pub(super) groups: BTreeSet<String>,
    pub(super) message_id: Option<String>,
}

impl PostHeader {
    pub(super) fn parse(article: &[u8]) -> Result<Self, PostError> {
        let header = Header::parse(article);
        let has = |name: &str| header.all(name).next().is_some();
        if CONTROL_FIELDS.into_iter().any(has) {
            return Err(PostError::ControlMessage);
        }
        let single = |name: &'static str| match header.all(name).collect::<Vec<_>>().as_slice() {
            [field] if !field.value.trim_ascii().is_empty() => Ok(header.text(field)),
            _ => Err(PostError::Field(name)),
        };
        single("Subject")?;
        let list = single("Newsgroups")?;
        let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        let groups: BTreeSet<_> = names.map(str::to_ascii_lowercase).collect();
        let message_id = message_id(&header).filter(|id| !id.ends_with(GENERATED_ID_SUFFIX));
        match groups.len() {
            0 => Err(PostError::Field("Newsgroups")),
            count if count > MAX_CROSS_POSTS => Err(PostError::TooManyGroups),
            _ if message_id.is_none() && has("Message-ID") => Err(PostError::InvalidMessageId),
            _ => Ok(Self { groups, message_id }),
        }
    }
}

impl NewsService {
    /// Returns the groups in which an article must be stored. They are all in one store, so that
    /// the article is stored in all of them or in none.
    pub async fn check_post(
        &self,
        user: AccountId,
        article: &[u8],
    ) -> Result<Vec<Newsgroup>, PostError> {
        let PostHeader { groups: names, message_id } = PostHeader::parse(article)?;
        let readable = self.groups(Some(user)).await.map_err(PostError::Unavailable)?;
        let resolve = |name: String| match readable.iter().find(|group| group.name() == name) {
            Some(group) if self.may_post(Some(user), group) => Ok(group.clone()),
            Some(_) => Err(PostError::NotPermitted(name)),
            None => Err(PostError::NoSuchGroup(name)),
        };
        let groups = names.into_iter().map(resolve).collect::<Result<Vec<_>, _>>()?;
        let stores = groups.iter().map(|group| self.stores.store_of(group.mailbox()));
        if stores.collect::<BTreeSet<_>>().len() > 1 {
            return Err(PostError::DifferentStores);
        }
        // Only readable groups are searched, so that the refusal reveals nothing about the others.
        if let Some(id) = message_id
            && self.find(&readable, &id).await.map_err(PostError::Unavailable)?.is_some()
        {
            return Err(PostError::Duplicate);
        }
        Ok(groups)
    }
}
