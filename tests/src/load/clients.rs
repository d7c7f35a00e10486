//! The loops of the load clients. Each client runs on its own thread.

use std::{collections::VecDeque, sync::PoisonError};

use super::{
    FlagRegister, LoadState, NodeEndpoint, REGISTER_SETTING, SETTING_EMPTY,
    calendar::{self, CalendarClient, ORGANIZER},
    content::{LARGE_MARKER, message},
    mailbox, register_name, rejection, send_one, setting_register,
};
use crate::history::{Op, OpOutcome};

/// A client's global id and its index among the clients of its kind.
#[derive(Clone, Copy)]
pub(super) struct ClientSlot {
    pub client: u32,
    pub number: usize,
}

/// The number of writes after which a new message becomes the register.
const MAX_WRITES_PER_REGISTER: u64 = 200;
/// The number of its own messages that an appender keeps before it expunges the oldest.
const MAX_APPENDED: usize = 12;

/// A connection to one of the nodes, which is reused until it fails.
struct NodeConnection<T> {
    node: usize,
    open: Option<T>,
}

impl<T> NodeConnection<T> {
    fn new(client_slot: ClientSlot, shared: &LoadState) -> Self {
        Self { node: client_slot.number % shared.count() + 1, open: None }
    }

    /// Returns the connection, opening it if necessary. If that fails, returns `None`, and the next
    /// call tries the next node.
    fn get(
        &mut self,
        shared: &LoadState,
        open: impl FnOnce(&NodeEndpoint) -> anyhow::Result<T>,
    ) -> Option<(usize, &mut T)> {
        if self.open.is_none() {
            self.open = shared.endpoint(self.node).and_then(|endpoint| open(&endpoint).ok());
        }
        if self.open.is_none() {
            self.switch_node(shared);
        }
        self.open.as_mut().map(|open| (self.node, open))
    }

    fn switch_node(&mut self, shared: &LoadState) {
        self.open = None;
        self.node = self.node % shared.count() + 1;
    }
}

fn think(shared: &LoadState) {
    std::thread::sleep(shared.options.think_time);
}

fn id(shared: &LoadState) -> String {
    let number = shared.next();
    let every = shared.options.large_every;
    let large = if every > 0 && number % every == every - 1 { LARGE_MARKER } else { "" };
    format!("{}-{number}{large}", shared.options.tag)
}

pub(super) fn send(shared: &LoadState, client_slot: ClientSlot) {
    let mut connection = NodeConnection::new(client_slot, shared);
    let timeout = shared.options.timeout;
    let home = connection.node;
    while !shared.is_stopped() {
        // If there are enough senders, each stays on its node. Otherwise all of them could wait for
        // a paused node, and a gap in accepted mail would only measure their timeout.
        if connection.open.is_none() && shared.options.senders >= shared.count() {
            connection.node = home;
        }
        let mailboxes = &shared.options.mailboxes;
        let number = shared.next() as usize;
        if let Some((node, smtp)) = connection.get(shared, |endpoint| endpoint.smtp(timeout)) {
            let mailbox = &mailboxes[number % mailboxes.len()];
            let id = id(shared);
            let (_, reusable) =
                send_one(&shared.recorder, client_slot.client, node, smtp, mailbox, &id);
            // The client reconnects occasionally.
            if !reusable || number.is_multiple_of(17) {
                connection.switch_node(shared);
            }
        }
        think(shared);
    }
}

pub(super) fn append(shared: &LoadState, client_slot: ClientSlot) {
    let mailboxes = &shared.options.mailboxes;
    let mailbox = &mailboxes[client_slot.number % mailboxes.len()];
    let mut connection = NodeConnection::new(client_slot, shared);
    let mut own_uids: VecDeque<u32> = VecDeque::new();
    while !shared.is_stopped() {
        let open = |endpoint: &NodeEndpoint| {
            let mut imap = endpoint.imap(mailbox, shared.options.timeout)?;
            imap.ok("SELECT INBOX")?;
            Ok(imap)
        };
        if let Some((node, imap)) = connection.get(shared, open) {
            let oldest = (own_uids.len() >= MAX_APPENDED).then(|| own_uids.pop_front()).flatten();
            let op = match oldest {
                Some(uid) => Op::Expunge { mailbox: mailbox.clone(), uid },
                None => Op::Append { mailbox: mailbox.clone(), id: id(shared) },
            };
            let act = || {
                let done = match &op {
                    Op::Expunge { uid, .. } => mailbox::expunge(imap, *uid),
                    Op::Append { id, .. } => mailbox::append(imap, &message(id)),
                    _ => return OpOutcome::Done,
                };
                done.unwrap_or_else(|error| OpOutcome::Unknown(format!("{error:#}")))
            };
            match shared.recorder.record(client_slot.client, node, op.clone(), act) {
                OpOutcome::Placed(_, uid) => own_uids.push_back(uid),
                OpOutcome::Done => {}
                _ => connection.switch_node(shared),
            }
        }
        think(shared);
    }
}

pub(super) fn read(shared: &LoadState, client_slot: ClientSlot) {
    let mailboxes = &shared.options.mailboxes;
    let mailbox = &mailboxes[client_slot.number % mailboxes.len()];
    let mut connection = NodeConnection::new(client_slot, shared);
    let (mut from, mut times) = (1, 0_u32);
    while !shared.is_stopped() {
        let open = |endpoint: &NodeEndpoint| endpoint.imap(mailbox, shared.options.timeout);
        if let Some((node, imap)) = connection.get(shared, open) {
            let op = Op::List { mailbox: mailbox.clone(), from };
            let act = || match mailbox::view(imap, from) {
                Ok(view) => OpOutcome::Seen(view),
                Err(error) => {
                    let text = format!("{error:#}");
                    if text.contains("t NO") {
                        rejection(true, text)
                    } else {
                        OpOutcome::Unknown(text)
                    }
                }
            };
            match shared.recorder.record(client_slot.client, node, op, act) {
                OpOutcome::Seen(view) => {
                    from = view.messages.keys().last().map_or(from, |last| last + 1);
                }
                _ => connection.switch_node(shared),
            }
            times += 1;
            if times.is_multiple_of(7) {
                connection.switch_node(shared);
            }
        }
        think(shared);
    }
}

/// Returns the register that all flag clients currently use, and creates a new one when it is
/// exhausted.
fn register(
    shared: &LoadState,
    client_slot: ClientSlot,
    node: usize,
    imap: &mut crate::wire::Imap,
) -> Option<FlagRegister> {
    let mut slot = shared.register.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(register) =
        slot.as_mut().filter(|register| register.written < MAX_WRITES_PER_REGISTER)
    {
        register.written += 1;
        return Some(register.clone());
    }
    let mailbox = &shared.options.mailboxes[0];
    let id = id(shared);
    let op = Op::Append { mailbox: mailbox.clone(), id: id.clone() };
    let act = || {
        let done = mailbox::append(imap, &message(&id));
        done.unwrap_or_else(|error| OpOutcome::Unknown(format!("{error:#}")))
    };
    let OpOutcome::Placed(_, uid) = shared.recorder.record(client_slot.client, node, op, act)
    else {
        return None;
    };
    let name = register_name(mailbox, uid);
    *slot = Some(FlagRegister { uid, name, written: 1 });
    slot.clone()
}

pub(super) fn flag(shared: &LoadState, client_slot: ClientSlot) {
    let mailbox = &shared.options.mailboxes[0];
    let mut connection = NodeConnection::new(client_slot, shared);
    let mut iteration = client_slot.number;
    while !shared.is_stopped() {
        let open = |endpoint: &NodeEndpoint| {
            let mut imap = endpoint.imap(mailbox, shared.options.timeout)?;
            imap.ok("SELECT INBOX")?;
            Ok(imap)
        };
        if let Some((node, imap)) = connection.get(shared, open) {
            iteration += 1;
            let Some(FlagRegister { uid, name: register, written }) =
                self::register(shared, client_slot, node, imap)
            else {
                connection.switch_node(shared);
                continue;
            };
            let op = if iteration.is_multiple_of(3) {
                Op::Write { register, value: written }
            } else {
                Op::Read { register }
            };
            let act = || {
                let done = match &op {
                    Op::Write { value, .. } => mailbox::write(imap, uid, *value),
                    _ => mailbox::read(imap, uid),
                };
                done.unwrap_or_else(|error| OpOutcome::Unknown(format!("{error:#}")))
            };
            if !shared.recorder.record(client_slot.client, node, op.clone(), act).is_done() {
                connection.switch_node(shared);
            }
        }
        think(shared);
    }
}

pub(super) fn set(shared: &LoadState, client_slot: ClientSlot) {
    let mut connection = NodeConnection::new(client_slot, shared);
    let mut iteration = client_slot.number;
    while !shared.is_stopped() {
        if let Some((node, web)) =
            connection.get(shared, |endpoint| endpoint.web(shared.options.timeout))
        {
            iteration += 1;
            let register = setting_register();
            let op = if iteration.is_multiple_of(3) {
                Op::Write { register, value: shared.next() + 1 }
            } else {
                Op::Read { register }
            };
            let act = || match &op {
                Op::Write { value, .. } => match web.set(REGISTER_SETTING, SETTING_EMPTY + value) {
                    Ok((200, _)) => OpOutcome::Done,
                    // Only a 4xx response guarantees that the write did not take effect.
                    Ok((status @ 400..500, text)) => {
                        OpOutcome::Permanent(format!("{status} {text}"))
                    }
                    Ok((status, text)) => OpOutcome::Temporary(format!("{status} {text}")),
                    Err(error) => OpOutcome::Unknown(format!("{error:#}")),
                },
                _ => match web.setting(REGISTER_SETTING) {
                    Ok(value) => OpOutcome::Value(value.saturating_sub(SETTING_EMPTY)),
                    Err(error) => OpOutcome::Unknown(format!("{error:#}")),
                },
            };
            if !shared.recorder.record(client_slot.client, node, op.clone(), act).is_done()
                || iteration.is_multiple_of(11)
            {
                connection.switch_node(shared);
            }
        }
        think(shared);
        think(shared);
    }
}

pub(super) fn invite(shared: &LoadState, client_slot: ClientSlot) {
    let mut connection = NodeConnection::new(client_slot, shared);
    while !shared.is_stopped() {
        let open = |endpoint: &NodeEndpoint| {
            CalendarClient::new(endpoint, ORGANIZER, shared.options.timeout)
        };
        if let Some((node, calendar_client)) = connection.get(shared, open) {
            let number = shared.next();
            let id = format!("{}{number}", calendar::id_prefix(&shared.options));
            let op = Op::Invite { id: id.clone() };
            let outcome = shared
                .recorder
                .record(client_slot.client, node, op, || calendar_client.invite(&id));
            if !outcome.is_done() || number.is_multiple_of(7) {
                connection.switch_node(shared);
            }
        }
        // Each event also puts a message into the spool, so these clients run more slowly.
        std::thread::sleep(shared.options.think_time * 8);
    }
}
