//! Classifies a message for a mailing list and applies the posting rules.

use posthouse_directory::{MemberStatus, PostingRule};
use posthouse_filter::verdict::is_junk;
use posthouse_mime::{Header, MailAddress, decode_words, is_same_organisation};
use posthouse_smtp_proto::Reply;
use posthouse_store::{DeliveryId, Envelope, Message};

use super::{List, rewrite::LOOP_FIELD};
use crate::{folder_selector::FolderSelector, queue::dkim::is_locally_submitted};

/// The internal field of a held post. Its value is the id of the list and the delivery id of the
/// post. A message with this field reaches the spool only by a release from the quarantine.
const APPROVED_FIELD: &str = "X-Posthouse-List-Approved";

/// What happens to a post. Each text completes a sentence after "because".
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Distribute,
    Hold(&'static str),
    Deny(Reply),
    Ignore(&'static str),
}

/// A message in its stored form, in which only this server can have written the internal fields.
pub(super) struct Incoming<'a> {
    pub(super) envelope: &'a Envelope,
    /// The address under which the message is spooled.
    pub(super) recipient: &'a str,
    pub(super) message: &'a Message,
    /// The From address in lower case, if there is exactly one.
    pub(super) author: Option<String>,
    /// The decoded display name of the author.
    pub(super) author_name: String,
    /// Whether the author has signed in, or SPF or DKIM authenticates the author's domain.
    pub(super) is_authenticated: bool,
}

impl<'a> Incoming<'a> {
    pub(super) fn new(envelope: &'a Envelope, recipient: &'a str, message: &'a Message) -> Self {
        let header = Header::parse(&message.0);
        let from: Vec<MailAddress> = header.addresses("From").take(2).collect();
        let (author, author_name) = match from.as_slice() {
            [MailAddress { name, mailbox: Some(local), host: Some(host) }] => (
                List::parse_address(&format!("{local}@{host}")),
                decode_words(name.as_deref().unwrap_or_default()),
            ),
            _ => (None, String::new()),
        };
        let is_authenticated = author.is_some()
            && (is_locally_submitted(&header)
                || FolderSelector::new(&message.0).authenticated_author().is_some());
        Self { envelope, recipient, message, author, author_name, is_authenticated }
    }

    /// The header is not cached, because it cannot be shared between threads.
    pub(super) fn header(&self) -> Header<'a> {
        Header::parse(&self.message.0)
    }

    /// Returns the values of a field in lower case.
    pub(super) fn values(&self, name: &str) -> Vec<String> {
        let header = self.header();
        header.all(name).map(|field| header.text(&field).trim().to_lowercase()).collect()
    }

    /// Returns whether a program sent the message on its own (RFC 3834).
    fn is_automatic(&self) -> bool {
        let is_no = |value: &String| value.split([' ', ';', '(']).next() == Some("no");
        self.envelope.sender.is_empty()
            || !self.values("Auto-Submitted").iter().all(is_no)
            || self.values("Precedence").iter().any(|one| one == "junk" || one == "auto_reply")
            || ["X-Autoreply", "X-Autorespond"].iter().any(|name| !self.values(name).is_empty())
    }

    /// Returns the author if a person wrote the message, so that it may be a command and get a reply.
    pub(super) fn requester(&self) -> Option<&str> {
        let is_bulk = ["List-Id", "Precedence"].iter().any(|name| !self.values(name).is_empty());
        let is_personal = !self.is_automatic() && !is_bulk && !is_junk(&self.message.0);
        self.author.as_deref().filter(|_| is_personal)
    }

    /// Returns the author if notices about the post cannot become backscatter.
    pub(super) fn notified_author(&self) -> Option<&str> {
        self.requester().filter(|_| self.is_authenticated)
    }

    /// Returns whether the envelope sender belongs to the authenticated author's organisation.
    pub(super) fn may_bounce(&self) -> bool {
        let host = |address: &str| address.rsplit('@').next().unwrap_or_default().to_lowercase();
        self.notified_author().is_some_and(|author| {
            is_locally_submitted(&self.header())
                || is_same_organisation(&host(author), &host(&self.envelope.sender))
        })
    }

    pub(super) fn has_passed(&self, address: &str) -> bool {
        self.values(LOOP_FIELD).iter().any(|one| one == address)
    }

    /// Returns the message as it is held for moderation.
    pub(super) fn for_approval(&self, list: &List, delivery: DeliveryId) -> Message {
        let field = format!("{APPROVED_FIELD}: {} {:x}\r\n", list.id.0, delivery.0);
        Message([field.as_bytes(), &self.message.0].concat().into())
    }

    /// Returns the delivery id of the post if a moderator of this list has approved it.
    pub(super) fn approval(&self, list: &List) -> Option<DeliveryId> {
        let value = self.values(APPROVED_FIELD).into_iter().next()?;
        let delivery = value.strip_prefix(&format!("{} ", list.id.0))?;
        u128::from_str_radix(delivery, 16).ok().map(DeliveryId)
    }

    pub(super) fn decide(&self, list: &List) -> Decision {
        let own_id = format!("<{}>", list.address.replacen('@', ".", 1));
        let has_own_id = self.values("List-Id").iter().any(|id| id.ends_with(&own_id));
        if has_own_id || self.has_passed(&list.address) {
            return Decision::Ignore("the list has already distributed it");
        }
        if self.is_automatic() {
            return Decision::Ignore("it is an automatic message");
        }
        let is_blank = self.header().subject().is_none_or(|subject| subject.trim().is_empty());
        let needs_proof = list.options.non_member_posts != PostingRule::Allowed;
        match self.rule(list) {
            PostingRule::Denied => Decision::Deny(Reply::ListPostDenied),
            _ if is_blank && !list.options.allow_empty_subject => {
                Decision::Deny(Reply::ListNeedsSubject)
            }
            _ if is_junk(&self.message.0) => Decision::Hold("it is probably spam"),
            PostingRule::Moderated => Decision::Hold("the posting rules require approval"),
            PostingRule::Allowed if needs_proof && !self.is_authenticated => {
                Decision::Hold("the author is not authenticated")
            }
            PostingRule::Allowed => Decision::Distribute,
        }
    }

    /// Returns the rule for the author that the message claims to have.
    fn rule(&self, list: &List) -> PostingRule {
        let options = &list.options;
        let Some(author) = &self.author else { return options.non_member_posts };
        match (options.moderator_posts, list.status(author)) {
            (Some(rule), _) if list.is_moderator(author) => rule,
            (_, Some(MemberStatus::Subscribed | MemberStatus::Suspended)) => options.member_posts,
            _ => options.non_member_posts,
        }
    }
}
