//! Mailing lists. A mailing list is a group that has a [`MailingList`] document. See
//! `docs/decisions/0033-mailing-lists.md`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{AccountId, Document, DocumentSpace};

/// Who can subscribe to a mailing list without an administrator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubscriptionPolicy {
    Open,
    Moderated,
    #[default]
    Closed,
}

/// What happens to a post.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PostingRule {
    Allowed,
    Moderated,
    Denied,
}

/// Where replies to a post go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReplyToMode {
    #[default]
    Sender,
    List,
    SenderAndList,
    Address,
}

/// The options of a mailing list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MailingListOptions)]
pub struct MailingList {
    /// The addresses of the moderators. If there are none, postmaster receives their mail.
    pub moderators: Vec<String>,
    pub subscription: SubscriptionPolicy,
    pub member_posts: PostingRule,
    pub non_member_posts: PostingRule,
    /// Without a rule, moderators post as members or as non-members.
    pub moderator_posts: Option<PostingRule>,
    pub reply_to: ReplyToMode,
    /// The address for the Reply-To mode `address`.
    pub reply_address: String,
    /// The text that is put before the subject in square brackets.
    pub subject_prefix: String,
    /// The text that is added to each post.
    pub footer: String,
    /// The text for members who have subscribed themselves.
    pub welcome_text: String,
    /// The language tag for automatic messages. The default is the language of the domain.
    pub language: String,
    /// Whether the list address replaces the author's address.
    pub hide_sender: bool,
    pub allow_empty_subject: bool,
    /// Whether authors and applicants are told that a moderator must approve their request.
    pub notify_pending: bool,
    /// Whether moderators are told when members subscribe or unsubscribe themselves.
    pub notify_membership: bool,
    /// Whether moderators are told about bounces. They are always told about suspensions.
    pub notify_bounces: bool,
}

impl Default for MailingList {
    fn default() -> Self {
        Self {
            moderators: Vec::new(),
            subscription: SubscriptionPolicy::default(),
            member_posts: PostingRule::Allowed,
            non_member_posts: PostingRule::Denied,
            moderator_posts: Some(PostingRule::Allowed),
            reply_to: ReplyToMode::default(),
            reply_address: String::new(),
            subject_prefix: String::new(),
            footer: String::new(),
            welcome_text: String::new(),
            language: String::new(),
            hide_sender: false,
            allow_empty_subject: true,
            notify_pending: true,
            notify_membership: false,
            notify_bounces: false,
        }
    }
}

impl Document for MailingList {
    const SPACE: DocumentSpace = DocumentSpace::MailingList;
    type Key = AccountId;
}

/// The state of an address on a mailing list. Only subscribed addresses receive posts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberStatus {
    Subscribed,
    /// The subscription is confirmed and awaits a moderator's approval.
    Pending,
    /// Mail to the address has bounced repeatedly.
    Suspended,
    /// The address belongs to a member of the group who has left the list.
    Unsubscribed,
}

/// An address on a mailing list. Members of the group are subscribed unless they have a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListMember {
    pub address: String,
    pub name: String,
    pub status: MemberStatus,
}

impl ListMember {
    /// Returns the key of a lower-case address on a list.
    pub fn key(list: AccountId, address: &str) -> (uuid::Uuid, uuid::Uuid) {
        let hash = blake3::hash(address.as_bytes());
        (list.0, uuid::Uuid::from_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default()))
    }
}

impl Document for ListMember {
    const SPACE: DocumentSpace = DocumentSpace::ListMember;
    /// The id of the group and a hash of the address.
    type Key = (uuid::Uuid, uuid::Uuid);
}

/// The public folder that receives the mail of a group, or archives the posts of a mailing list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupFolder {
    /// The account that holds the public folders.
    pub owner: AccountId,
    pub folder: u64,
}

impl Document for GroupFolder {
    const SPACE: DocumentSpace = DocumentSpace::GroupFolder;
    type Key = AccountId;
}

/// The purpose of one of the addresses of a mailing list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFunction {
    Post,
    Subscribe,
    Unsubscribe,
    Help,
    Owner,
    Confirm,
    Reject,
    Bounces,
    /// Delivery to a [`GroupFolder`]. Only address resolution produces this address.
    Folder,
}

impl ListFunction {
    /// The suffixes that follow the name of a list and a hyphen.
    pub const SUFFIXES: [(&str, Self); 8] = [
        ("subscribe", Self::Subscribe),
        ("unsubscribe", Self::Unsubscribe),
        ("help", Self::Help),
        ("owner", Self::Owner),
        ("owners", Self::Owner),
        ("confirm", Self::Confirm),
        ("reject", Self::Reject),
        ("bounces", Self::Bounces),
    ];

    /// Splits a local part such as `news-help` into the name of the list and the function.
    pub fn split(local: &str) -> Option<(&str, Self)> {
        let (name, suffix) = local.rsplit_once('-')?;
        let known = Self::SUFFIXES.iter().find(|(known, _)| *known == suffix);
        known.map(|(_, function)| (name, *function))
    }
}

/// An address whose mail the queue hands to the mailing list service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListAddress {
    pub group: AccountId,
    pub function: ListFunction,
    /// The text after `+`, in lower case: a token or the address of a bouncing member.
    pub detail: String,
}
