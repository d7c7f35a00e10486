//! Classifies a message for a mailing list and applies the posting rules.

use posthouse_directory::{AccountId, Directory, ListFunction, MemberStatus, PostingRule};
use posthouse_filter::{auth_results::JUNK_IN_FIELD, verdict::is_junk};
use posthouse_mime::{Header, MailAddress, decode_words, is_same_organisation};
use posthouse_smtp_proto::Reply;
use posthouse_store::{DeliveryId, Envelope, Message};

use super::{List, rewrite::LOOP_FIELD};
use crate::{
    folder_selector::FolderSelector,
    message::{Instruction, may_be_resent},
    queue::dkim::is_locally_submitted,
};

/// What happens to a post. Each text completes a sentence after "because".
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Distribute,
    Hold(&'static str),
    Deny(Reply),
    Ignore(&'static str),
}

/// What caused a message to be sent, according to its header and envelope (RFC 3834 §5).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Person,
    /// A program sent it on its own, as cron and ticket systems do.
    Application,
    /// An out-of-office reply, a bounce or a read receipt.
    AutomaticReply,
    /// It has the null sender or `Precedence: junk`, but does not declare that it is automatic.
    Unknown,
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
            && ((is_locally_submitted(&header) && !may_be_resent(&header))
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

    fn has(&self, name: &str) -> bool {
        self.header().all(name).next().is_some()
    }

    /// Returns the values of a field without their parameters and comments.
    fn keywords(&self, name: &str) -> Vec<String> {
        let keyword = |value: &String| value.split([' ', ';', '(']).next().map(str::to_owned);
        self.values(name).iter().filter_map(keyword).collect()
    }

    pub(super) fn origin(&self) -> Origin {
        let is = |name, keyword: &str| self.keywords(name).iter().any(|one| one == keyword);
        if is("Auto-Submitted", "auto-replied")
            || is("Precedence", "auto_reply")
            || is("Content-Type", "multipart/report")
            || self.has("X-Autoreply")
            || self.has("X-Autorespond")
        {
            Origin::AutomaticReply
        } else if self.keywords("Auto-Submitted").iter().any(|one| one != "no") {
            Origin::Application
        } else if self.envelope.sender.is_empty() || is("Precedence", "junk") {
            Origin::Unknown
        } else {
            Origin::Person
        }
    }

    /// Returns whether the message may be an automatic reply that is not marked as one. Exchange and
    /// some ticket systems mark their replies as `auto-generated`.
    fn may_be_automatic_reply(&self) -> bool {
        match self.origin() {
            Origin::Person => false,
            Origin::Application => !is_locally_submitted(&self.header()),
            Origin::AutomaticReply | Origin::Unknown => true,
        }
    }

    /// Returns whether the message is spam for everybody or for the domain of the list.
    pub(super) fn is_spam(&self, list: &List) -> bool {
        let domain = list.domain.0.to_string();
        is_junk(&self.message.0)
            || self.values(JUNK_IN_FIELD).iter().any(|one| one.contains(&domain))
    }

    /// Returns whether the calendar service wrote the message for a local user.
    pub(super) fn is_from_calendar(&self) -> bool {
        Instruction::FromCalendar.is_in(&self.header())
    }

    /// Returns whether the message was collected after it had waited at a provider for long.
    pub(super) fn is_old(&self) -> bool {
        Instruction::collected_late(&self.header()).is_some()
    }

    /// Returns the author if a person wrote the message, so that it may be a command and get a reply.
    pub(super) fn requester(&self) -> Option<&str> {
        let is_bulk = ["List-Id", "Precedence"].iter().any(|name| self.has(name));
        let is_personal = self.origin() == Origin::Person && !is_bulk && !is_junk(&self.message.0);
        self.author.as_deref().filter(|_| is_personal && !self.is_old())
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

    /// Returns the message as it is held for a list or for the public folder of a group.
    pub(super) fn for_approval(&self, list: AccountId, delivery: DeliveryId) -> Message {
        let approval = Instruction::ListApproval { list, post: delivery };
        Message(approval.prepend_to(&self.message.0).into())
    }

    /// Returns the delivery id of the post if a moderator of this list has approved it.
    pub(super) fn approval(&self, list: AccountId) -> Option<DeliveryId> {
        Instruction::all(&self.header()).into_iter().find_map(|one| match one {
            Instruction::ListApproval { list: id, post } if id == list => Some(post),
            _ => None,
        })
    }

    pub(super) fn decide(&self, list: &List) -> Decision {
        let own_id = format!("<{}>", list.address.replacen('@', ".", 1));
        let has_own_id = self.values("List-Id").iter().any(|id| id.ends_with(&own_id));
        if has_own_id || self.has_passed(&list.address) {
            return Decision::Ignore("the list has already distributed it");
        }
        if self.origin() == Origin::AutomaticReply {
            return Decision::Ignore("it is an automatic reply");
        }
        // Holding a request to the moderators would cause another request.
        if self.is_list_notice(list) {
            return Decision::Ignore("it is a notice from a mailing list");
        }
        let is_vouched = self.is_vouched_by_outer_list(list);
        let is_blank = self.header().subject().is_none_or(|subject| subject.trim().is_empty());
        let needs_proof = list.options.non_member_posts != PostingRule::Allowed && !is_vouched;
        match self.rule(list, is_vouched) {
            PostingRule::Denied => Decision::Deny(Reply::ListPostDenied),
            _ if is_blank && !list.options.allow_empty_subject => {
                Decision::Deny(Reply::ListNeedsSubject)
            }
            _ if self.is_spam(list) => Decision::Hold("it is probably spam"),
            _ if self.is_old() => Decision::Hold("it is old mail from a provider's mailbox"),
            _ if self.may_be_automatic_reply() => Decision::Hold("it may be an automatic reply"),
            _ if list.options.hide_sender && self.is_from_calendar() => {
                Decision::Hold("a meeting message names its author")
            }
            PostingRule::Moderated => Decision::Hold("the posting rules require approval"),
            PostingRule::Allowed if needs_proof && !self.is_authenticated => {
                Decision::Hold("the author is not authenticated")
            }
            PostingRule::Allowed => Decision::Distribute,
        }
    }

    fn is_list_notice(&self, list: &List) -> bool {
        let from = self.author.as_deref().and_then(|author| list.directory.list_address(author));
        self.origin() == Origin::Application
            && from.is_some_and(|from| from.function == ListFunction::Owner)
    }

    /// Returns the list that has distributed the message. A member's redirect of a post has the
    /// instruction too, but another envelope sender.
    pub(super) fn outer_list(&self, directory: &Directory) -> Option<List> {
        let id = directory.list_address(&self.envelope.sender)?.group;
        List::load(directory, id).ok().filter(|_| Instruction::ListPost(id).is_in(&self.header()))
    }

    /// Returns whether the post comes from a list that contains `list` and has checked the author.
    /// A list in another domain does not count, because it can have other administrators.
    fn is_vouched_by_outer_list(&self, list: &List) -> bool {
        self.outer_list(&list.directory).is_some_and(|outer| {
            outer.domain == list.domain
                && outer.options.non_member_posts != PostingRule::Allowed
                && outer.status(&list.address) == Some(MemberStatus::Subscribed)
        })
    }

    /// Returns the rule for the author that the message claims to have.
    fn rule(&self, list: &List, is_vouched: bool) -> PostingRule {
        let options = &list.options;
        let for_others = match options.non_member_posts {
            PostingRule::Denied if is_vouched => options.member_posts,
            rule => rule,
        };
        let Some(author) = &self.author else { return for_others };
        match (options.moderator_posts, list.status(author)) {
            (Some(rule), _) if list.is_moderator(author) => rule,
            (_, Some(MemberStatus::Subscribed | MemberStatus::Suspended)) => options.member_posts,
            _ => for_others,
        }
    }
}
