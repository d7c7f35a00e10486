//! The read state, follow-up flag, categories and last verb of a message.

use posthouse_exchange::message::{MessageState, ResponseKind, StatePatch};
use posthouse_mailbox::activity_log::ActivityLogAction;
use posthouse_store::{FlagChange, Flags, Request, Response, Uid, UidSet};

use super::{activity_log, step_id};
use crate::{
    collection::MailFolder,
    error::Result,
    session::Session,
    wbxml::{
        Element,
        tags::{air_sync, email, email2},
    },
};

/// The value of `Status` for a follow-up flag that is neither cleared nor complete.
const FLAG_ACTIVE: u8 = 2;
/// The values of `LastVerbExecuted`.
const VERB_REPLY: u8 = 1;
const VERB_FORWARD: u8 = 3;

pub(super) fn state(flags: &Flags) -> MessageState {
    let has = |bit: u8| flags.system & bit != 0;
    MessageState {
        is_read: has(Flags::SEEN),
        is_flagged: has(Flags::FLAGGED),
        is_answered: has(Flags::ANSWERED),
        keywords: flags.keywords.clone(),
    }
}

/// Converts a state to flags. A category whose keyword is too long for the store is left out, so
/// that the rest of the change takes effect.
fn to_flags(state: MessageState) -> Flags {
    let MessageState { is_read, is_flagged, is_answered, mut keywords } = state;
    keywords.retain(|keyword| keyword.len() <= Flags::MAX_KEYWORD_BYTES);
    let bits =
        [(is_read, Flags::SEEN), (is_flagged, Flags::FLAGGED), (is_answered, Flags::ANSWERED)];
    Flags { system: bits.iter().filter(|(is_set, _)| *is_set).map(|(_, bit)| bit).sum(), keywords }
}

pub(super) fn render(flags: &Flags) -> Vec<Element> {
    let state = state(flags);
    let first = [email::Read.flag(state.is_read), follow_up(&state)];
    first.into_iter().chain(last_verb(&state)).chain([categories(&state)]).collect()
}

pub(super) fn follow_up(state: &MessageState) -> Element {
    let active = [email::Status.text(FLAG_ACTIVE), email::FlagType.text("Flag for follow up")];
    email::Flag.of(active.into_iter().filter(|_| state.is_flagged))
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

/// Returns the flags that a Sync command sets and those that it clears, on a message with `flags`.
pub(super) fn parse_change(command: &Element, flags: &Flags) -> (Flags, Flags) {
    let Some(data) = command.child(air_sync::ApplicationData) else { return Default::default() };
    let names =
        |list: &Element| list.all(email::Category).map(|one| one.as_text().into()).collect();
    let patch = StatePatch {
        is_read: data.flag_of(email::Read),
        is_flagged: data
            .child(email::Flag)
            .map(|flag| flag.parse(email::Status) == Some(FLAG_ACTIVE)),
        categories: data.child(email::Categories).map(names),
    };
    let change = patch.change(&flags.keywords);
    (to_flags(change.set), to_flags(change.clear))
}

/// Returns `flags` after the change in a Sync command.
pub(super) fn apply(command: &Element, mut flags: Flags) -> Flags {
    let (set, clear) = parse_change(command, &flags);
    flags.system = (flags.system | set.system) & !clear.system;
    flags.keywords.retain(|keyword| !clear.keywords.contains(keyword));
    flags.keywords.extend(set.keywords);
    flags
}

/// Executes a Sync `Change` of flags. A repeated command does not undo what another client has
/// changed since the first attempt.
pub(super) async fn change(
    session: &Session,
    folder: &MailFolder,
    uid: Uid,
    command: &Element,
    operation: u128,
) -> Result<()> {
    let (set, clear) = parse_change(command, &folder.item(session, uid).await?.flags);
    for (step, change, flags) in
        [("clear", FlagChange::Remove, clear), ("set", FlagChange::Add, set)]
    {
        if flags != Flags::default() {
            let request = set_flags(folder, uid, change, flags);
            session.request_once(step_id(session, operation, step), request).await?;
        }
    }
    Ok(())
}

/// Marks a message as answered or forwarded, unless the user may only read its folder.
pub(crate) async fn mark_responded(
    session: &Session,
    folder: &MailFolder,
    uid: Uid,
    kind: ResponseKind,
) -> Result<()> {
    if folder.check_writable().is_err() {
        return Ok(());
    }
    let (action, system, keywords) = match kind {
        ResponseKind::Reply => (ActivityLogAction::Answered, Flags::ANSWERED, Vec::new()),
        ResponseKind::Forward => {
            (ActivityLogAction::Forwarded, 0, vec![MessageState::FORWARDED.into()])
        }
    };
    let entry = activity_log::prepare(session, folder, &[uid], action).await?;
    let request = set_flags(folder, uid, FlagChange::Add, Flags { system, keywords });
    if let Response::Flagged { changed, .. } = session.request(request).await?
        && !changed.is_empty()
    {
        activity_log::record(session, folder, entry).await;
    }
    Ok(())
}

fn set_flags(folder: &MailFolder, uid: Uid, change: FlagChange, flags: Flags) -> Request {
    let (mailbox, folder, uids) = (folder.mailbox(), folder.folder.id, UidSet::from_uids([uid]));
    Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since: None }
}
