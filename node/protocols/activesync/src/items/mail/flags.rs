//! The read state, follow-up flag, categories and last verb of a message.

use posthouse_exchange::message::{MessageState, StatePatch};
use posthouse_items::mail::{follow_up::FollowUp, patched_flags, state_of};
use posthouse_store::Flags;

use super::follow_up;
use crate::wbxml::{
    Element,
    tags::{air_sync, email, email2},
};

/// The values of `LastVerbExecuted`.
const VERB_REPLY: u8 = 1;
const VERB_FORWARD: u8 = 3;

pub(super) fn render(flags: &Flags, details: &FollowUp) -> Vec<Element> {
    let state = state_of(flags);
    let first = [email::Read.flag(state.is_read), follow_up::render(&state, details)];
    first.into_iter().chain(last_verb(&state)).chain([categories(&state)]).collect()
}

/// Flags do not record which action came last, so a reply takes precedence over a forward.
pub(super) fn last_verb(state: &MessageState) -> Option<Element> {
    let verb = state.is_answered.then_some(VERB_REPLY);
    let verb = verb.or(state.is_forwarded().then_some(VERB_FORWARD));
    verb.map(|verb| email2::LastVerbExecuted.text(verb))
}

pub(super) fn categories(state: &MessageState) -> Element {
    email::Categories.of(state.categories().into_iter().map(|name| email::Category.text(name)))
}

/// Returns the change of flags in a Sync command.
pub(super) fn parse(command: &Element) -> StatePatch {
    let Some(data) = command.child(air_sync::ApplicationData) else { return Default::default() };
    let names =
        |list: &Element| list.all(email::Category).map(|one| one.as_text().into()).collect();
    let has_status = |status| Some(data.child(email::Flag)?.parse(email::Status) == Some(status));
    StatePatch {
        is_read: data.flag_of(email::Read),
        is_flagged: has_status(follow_up::ACTIVE),
        is_completed: has_status(follow_up::COMPLETE),
        categories: data.child(email::Categories).map(names),
    }
}

/// Returns `flags` after the change in a Sync command.
pub(super) fn apply(command: &Element, flags: Flags) -> Flags {
    patched_flags(&parse(command), flags)
}
