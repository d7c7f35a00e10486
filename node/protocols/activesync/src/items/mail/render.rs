//! Renders a message as the children of `ApplicationData`.

use posthouse_exchange::message::{
    Attachment, BodyFormat, Importance, Mailbox, Message, conversation_index,
};
use posthouse_items::mail::{follow_up::FollowUp, state_of};
use posthouse_store::Item;

use super::{PartRef, flags, follow_up};
use crate::{
    dates,
    items::meeting_request::MeetingMessage,
    options::{BodyPreference, BodyType, Options},
    request_line::Version,
    wbxml::{
        Content, Element, Tag,
        tags::{base, email, email2},
    },
};

/// The limits in bytes for the values 0 to 7 of `MIMETruncation`.
const MIME_TRUNCATION: [usize; 8] = [0, 4096, 5120, 7168, 10_240, 20_480, 51_200, 102_400];
/// The maximum length of an address list in characters (MS-ASEMAIL §2.2.2.79).
const MAX_ADDRESS_LIST: usize = 32_768;
const CODE_PAGE_UTF8: u32 = 65001;
/// The values of `airsyncbase:Method`.
pub(crate) const METHOD_FILE: u8 = 1;
pub(crate) const METHOD_MESSAGE: u8 = 5;

/// What the rendering of a message depends on, apart from its bytes.
pub(super) struct Context {
    pub(super) version: Version,
    pub(super) options: Options,
    pub(super) server_id: String,
    /// Whether attachments are referred to by [`PartRef::Key`].
    pub(super) uses_keys: bool,
    pub(super) item: Item,
    pub(super) follow_up: FollowUp,
    pub(super) is_draft: bool,
    pub(super) meeting: Option<MeetingMessage>,
}

impl Context {
    pub(super) fn render(self, bytes: &[u8]) -> Vec<Element> {
        let message = Message::parse(bytes);
        let (state, received) = (state_of(&self.item.flags), self.item.received.seconds());
        let mut out = Vec::with_capacity(24);
        out.extend(addresses(email::To, &message.to));
        out.extend(addresses(email::Cc, &message.cc));
        out.extend(addresses(email::From, message.from.as_slice()));
        out.push(email::Subject.text(&message.subject));
        out.extend(addresses(email::ReplyTo, &message.reply_to));
        out.push(email::DateReceived.text(dates::extended(received.try_into().unwrap_or(0))));
        out.extend((!message.to.is_empty()).then(|| email::DisplayTo.text(names(&message.to))));
        out.push(email::ThreadTopic.text(message.topic()));
        out.push(importance(&message));
        out.push(email::Read.flag(state.is_read));
        out.extend(self.attachments(&message));
        out.push(self.body(&message));
        out.extend(self.body_part(&message));
        let content_class = match self.meeting {
            Some(MeetingMessage { message_class, request }) => {
                out.extend([email::MessageClass.text(message_class), request]);
                "urn:content-classes:calendarmessage"
            }
            None => {
                out.push(email::MessageClass.text(message.class().name()));
                "urn:content-classes:message"
            }
        };
        out.push(email::InternetCPID.text(CODE_PAGE_UTF8));
        out.push(follow_up::render(&state, &self.follow_up));
        out.push(email::ContentClass.text(content_class));
        out.push(base::NativeBodyType.text(body_type(message.native_format()) as u8));
        out.extend(conversation(&message, received));
        out.extend(flags::last_verb(&state));
        out.extend(addresses(email2::Sender, message.sender.as_slice()));
        out.push(flags::categories(&state));
        if self.version >= Version::V16_1 {
            out.push(email2::IsDraft.flag(self.is_draft));
            out.extend(addresses(email2::Bcc, &message.bcc));
        }
        out
    }

    /// The calendar parts of a meeting message are left out, because `MeetingRequest` replaces them.
    fn attachments(&self, message: &Message<'_>) -> Option<Element> {
        let keys = if self.uses_keys { message.attachment_keys() } else { Vec::new() };
        let mut all = Vec::new();
        for (index, one) in message.attachments().iter().enumerate() {
            if self.meeting.is_none() || !one.is_calendar() {
                let part =
                    keys.get(index).copied().map_or(PartRef::Number(one.number), PartRef::Key);
                all.push(self.attachment(one, part));
            }
        }
        (!all.is_empty()).then(|| base::Attachments.of(all))
    }

    fn attachment(&self, attachment: &Attachment<'_>, part: PartRef) -> Element {
        let fields = [
            base::DisplayName.text(attachment.name()),
            base::FileReference.text(part.file_reference(&self.server_id)),
            base::Method.text(if attachment.is_message() { METHOD_MESSAGE } else { METHOD_FILE }),
            base::EstimatedDataSize.text(attachment.estimated_size()),
        ];
        base::Attachment
            .of(fields)
            .with_all(attachment.content_id().map(|id| base::ContentId.text(id)))
            .with_all(attachment.content_location().map(|url| base::ContentLocation.text(url)))
            .with_all(attachment.is_inline.then(|| base::IsInline.flag(true)))
    }

    /// Returns the body for the best preference whose `AllOrNone` does not exclude it.
    fn body(&self, message: &Message<'_>) -> Element {
        let mut candidates = self.preferences(message).into_iter().map(|preference| {
            let body = body_for(message, preference);
            (preference.all_or_none && body.flag_of(base::Truncated) == Some(true), body)
        });
        let body = match candidates.next() {
            Some((false, best)) => best,
            Some((true, best)) => {
                candidates.find(|(is_omitted, _)| !is_omitted).map_or(best, |found| found.1)
            }
            None => body_for(message, BodyPreference::whole(BodyType::Text)),
        };
        body.with_all(preview(message, self.options.bodies.iter().find_map(|one| one.preview)))
    }

    /// Returns the client's preferences, best first: MIME if the client supports it for this
    /// message, then the format in which the message was written.
    fn preferences(&self, message: &Message<'_>) -> Vec<BodyPreference> {
        let wants_mime = match self.options.mime_support {
            0 => false,
            1 => message.class().is_smime(),
            _ => true,
        };
        let native = body_type(message.native_format());
        let mime_limit =
            self.options.mime_truncation.and_then(|code| MIME_TRUNCATION.get(usize::from(code)));
        let mut all = self.options.bodies.clone();
        for mime in all.iter_mut().filter(|one| one.kind == BodyType::Mime) {
            mime.truncation = mime.truncation.or(mime_limit.copied());
        }
        all.sort_by_key(|one| match one.kind {
            BodyType::Mime if wants_mime => 0,
            kind if kind == native => 1,
            BodyType::Mime => 3,
            _ => 2,
        });
        all
    }

    /// Returns the `BodyPart` of a conversation view. It holds the whole body, because the server
    /// does not determine which of the text is quoted from earlier messages.
    fn body_part(&self, message: &Message<'_>) -> Option<Element> {
        let preference =
            self.options.body_parts.first().filter(|_| self.version >= Version::V14_1)?;
        let body = body_for(message, BodyPreference { kind: BodyType::Html, ..*preference });
        let part = base::BodyPart.of([base::Status.text(1)]).with_all(body.children().to_vec());
        Some(part.with_all(preview(message, preference.preview)))
    }
}

fn body_for(message: &Message<'_>, preference: BodyPreference) -> Element {
    let format = match preference.kind {
        BodyType::Text => BodyFormat::Text,
        BodyType::Html => BodyFormat::Html,
        BodyType::Mime => return keep_control_characters(preference.body(message.bytes())),
    };
    preference.body(message.body(format).as_bytes())
}

/// The encoder removes control characters from text. In MIME that would break ISO-2022 charsets and
/// signatures, so the data is marked as raw bytes.
fn keep_control_characters(mut body: Element) -> Element {
    if let Content::Children(children) = &mut body.content {
        for data in children.iter_mut().filter(|child| child.tag == base::Data) {
            if let Content::Text(text) = &mut data.content {
                data.content = Content::Raw(std::mem::take(text).into());
            }
        }
    }
    body
}

fn preview(message: &Message<'_>, chars: Option<usize>) -> Option<Element> {
    let text = message.preview(chars.filter(|chars| *chars > 0)?);
    (!text.is_empty()).then(|| base::Preview.text(text))
}

fn body_type(format: BodyFormat) -> BodyType {
    match format {
        BodyFormat::Text => BodyType::Text,
        BodyFormat::Html => BodyType::Html,
    }
}

/// Returns an address list, without the addresses that exceed the length limit.
pub(crate) fn addresses(tag: Tag, list: &[Mailbox]) -> Option<Element> {
    let mut length = 0;
    let fits = |text: &String| {
        length += text.len() + 2;
        length <= MAX_ADDRESS_LIST
    };
    let texts: Vec<_> = list.chunks(1).map(Mailbox::display_list).take_while(fits).collect();
    let separator = if tag == email::ReplyTo { "; " } else { ", " };
    (!texts.is_empty()).then(|| tag.text(texts.join(separator)))
}

pub(crate) fn names(list: &[Mailbox]) -> String {
    list.iter().map(Mailbox::display_name).collect::<Vec<_>>().join("; ")
}

pub(crate) fn importance(message: &Message<'_>) -> Element {
    email::Importance.text(match message.importance() {
        Importance::Low => 0,
        Importance::Normal => 1,
        Importance::High => 2,
    })
}

pub(super) fn conversation(message: &Message<'_>, received: u64) -> [Element; 2] {
    [
        email2::ConversationId.opaque(message.conversation_id().0.to_vec()),
        email2::ConversationIndex.opaque(conversation_index(received).to_vec()),
    ]
}
