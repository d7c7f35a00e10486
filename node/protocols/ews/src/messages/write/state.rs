//! The read state, follow-up flag, categories and last verb, by field name and by MAPI tag.

use posthouse_exchange::{
    mapi::{ItemClass, ItemField},
    message::{MessageState, ResponseKind, StatePatch},
};
use posthouse_items::mail;
use posthouse_store::{FlagChange, Flags};

use crate::{
    edit::Edit,
    error::Result,
    lookup::MessageItem,
    messages::compose::NOT_APPENDABLE,
    session::Session,
    xml::{Element, ElementExt},
};

pub(super) const PROPERTIES: [&str; 3] = ["IsRead", "Flag", "Categories"];

// The values of MS-OXPROPS.
const MESSAGE_READ: i64 = 0x1;
const MESSAGE_UNSENT: i64 = 0x8;
const COMPLETED: i64 = 1;
const FLAGGED: i64 = 2;
const ICON_READ: i64 = 0x100;
const ICON_UNREAD: i64 = 0x101;
const ICON_REPLIED: i64 = 0x105;
const ICON_FORWARDED: i64 = 0x106;
const VERB_NONE: i64 = 0;
const VERB_REPLY: i64 = 102;
const VERB_REPLY_ALL: i64 = 103;
const VERB_FORWARD: i64 = 104;

#[derive(Default)]
pub(super) struct StateEdit {
    patch: StatePatch,
    /// How the user has responded to the message.
    response: Option<ResponseKind>,
    /// The marks of earlier responses are removed, unless `response` is set.
    clears_response: bool,
    /// Only a new message takes this from the client, as in Exchange.
    pub(super) is_draft: Option<bool>,
}

impl StateEdit {
    /// A field overrides a tag, because Thunderbird's PidTagMessageFlags always says "read".
    pub(super) fn parse(edit: &Edit<'_>) -> Result<Self> {
        let mut state = Self::default();
        let strings = |list: Option<&Element>| {
            list.into_iter()
                .flat_map(Element::children)
                .map(|one| one.text().into_owned())
                .collect()
        };
        for (uri, property) in &edit.extended {
            if let Some(field) = uri.field(ItemClass::Message) {
                state.set_property(field, property.and_then(|one| one.child_named("Value")))?;
            }
        }
        for change in &edit.fields {
            let (patch, value) = (&mut state.patch, change.value);
            match change.name.as_str() {
                name if change.appends && PROPERTIES.contains(&name) => return Err(NOT_APPENDABLE),
                "IsRead" => patch.is_read = Some(value.map_or(Ok(false), Element::bool_value)?),
                "Flag" if change.part.is_none() => {
                    let status = value.and_then(|flag| flag.text_of("FlagStatus"));
                    patch.is_flagged = Some(status.as_deref() == Some("Flagged"));
                    patch.is_completed = Some(status.as_deref() == Some("Complete"));
                }
                "Categories" => patch.categories = Some(strings(value)),
                _ => {}
            }
        }
        state.patch.shorten_categories(Flags::MAX_KEYWORD_BYTES);
        Ok(state)
    }

    /// Applies the properties that have no field of the same form.
    fn set_property(&mut self, field: ItemField, value: Option<&Element>) -> Result<()> {
        use ItemField::{FlagStatus, IconIndex, LastVerb, MessageFlags};
        let number = || value.map_or(Ok(0), Element::value::<i64>);
        match field {
            MessageFlags => {
                self.patch.is_read = Some(number()? & MESSAGE_READ != 0);
                self.is_draft = Some(number()? & MESSAGE_UNSENT != 0);
            }
            FlagStatus => {
                self.patch.is_flagged = Some(number()? == FLAGGED);
                self.patch.is_completed = Some(number()? == COMPLETED);
            }
            IconIndex | LastVerb => match (field, number()?) {
                (IconIndex, ICON_REPLIED) | (LastVerb, VERB_REPLY | VERB_REPLY_ALL) => {
                    self.response = Some(ResponseKind::Reply);
                }
                (IconIndex, ICON_FORWARDED) | (LastVerb, VERB_FORWARD) => {
                    self.response = Some(ResponseKind::Forward);
                }
                (IconIndex, ICON_READ | ICON_UNREAD) | (LastVerb, VERB_NONE) => {
                    self.clears_response = true;
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }

    /// Returns the flags of a new message, which is read unless the client says otherwise.
    pub(super) fn initial_flags(&self, is_draft: bool) -> Flags {
        let is = |kind| self.response == Some(kind);
        let mut flags = response_flags(is(ResponseKind::Reply), is(ResponseKind::Forward));
        flags.system |= Flags::SEEN | if is_draft { Flags::DRAFT } else { 0 };
        mail::patched_flags(&self.patch, flags)
    }

    /// Returns the flags of a draft after these changes.
    pub(super) fn patched(&self, flags: Flags) -> Flags {
        mail::patched_flags(&self.patch, flags)
    }

    pub(super) async fn apply(&self, session: &Session, message: &MessageItem) -> Result<()> {
        let (folder, uid) = (&message.folder, message.item.uid);
        if self.patch != StatePatch::default() {
            mail::change_state(session, folder, uid, &self.patch, session.new_operation()).await?;
        }
        if let Some(kind) = self.response {
            mail::mark_responded(session, folder, uid, kind).await?;
        } else if self.clears_response {
            let flags = response_flags(true, true);
            mail::change_flags(session, folder, &[uid], FlagChange::Remove, flags).await?;
        }
        Ok(())
    }
}

fn response_flags(is_answered: bool, is_forwarded: bool) -> Flags {
    let keywords = Vec::from_iter(is_forwarded.then(|| MessageState::FORWARDED.to_owned()));
    mail::to_flags(MessageState { is_answered, keywords, ..MessageState::default() })
}
