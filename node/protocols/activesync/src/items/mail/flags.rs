//! The read state, follow-up flag, categories and last verb of a message.

use posthouse_exchange::message::{MessageState, StatePatch};
use posthouse_items::mail::{patched_flags, state_of};
use posthouse_store::Flags;

use crate::wbxml::{
    Element,
    tags::{air_sync, email, email2},
};

/// The value of `Status` for a follow-up flag that is neither cleared nor complete.
const FLAG_ACTIVE: u8 = 2;
const FLAG_COMPLETE: u8 = 1;
/// The values of `LastVerbExecuted`.
const VERB_REPLY: u8 = 1;
const VERB_FORWARD: u8 = 3;

pub(super) fn render(flags: &Flags) -> Vec<Element> {
    let state = state_of(flags);
    let first = [email::Read.flag(state.is_read), follow_up(&state)];
    first.into_iter().chain(last_verb(&state)).chain([categories(&state)]).collect()
}

pub(super) fn follow_up(state: &MessageState) -> Element {
    let status =
        state.is_flagged.then_some(FLAG_ACTIVE).or(state.is_completed().then_some(FLAG_COMPLETE));
    let fields = |status| [email::Status.text(status), email::FlagType.text("Flag for follow up")];
    email::Flag.of(status.into_iter().flat_map(fields))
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
        is_flagged: has_status(FLAG_ACTIVE),
        is_completed: has_status(FLAG_COMPLETE),
        categories: data.child(email::Categories).map(names),
    }
}

/// Returns `flags` after the change in a Sync command.
pub(super) fn apply(command: &Element, flags: Flags) -> Flags {
    patched_flags(&parse(command), flags)
}
