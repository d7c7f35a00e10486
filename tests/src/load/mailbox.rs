//! The IMAP operations of the load clients.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use crate::{
    history::{MailboxView, OpOutcome},
    wire::Imap,
};

/// Parses the number that follows `name` in the responses, as in `[UIDNEXT 7]`.
fn number<T: std::str::FromStr>(lines: &[String], name: &str) -> Option<T> {
    lines.iter().find_map(|line| {
        let (_, rest) = line.split_once(&format!("{name} "))?;
        let end = rest.find(|character: char| !character.is_ascii_digit()).unwrap_or(rest.len());
        rest.get(..end)?.parse().ok()
    })
}

/// Returns the current state of INBOX, with the messages from UID `from` upwards.
pub fn view(imap: &mut Imap, from: u32) -> Result<MailboxView> {
    let state = imap.ok("EXAMINE INBOX")?;
    let mut view = MailboxView {
        validity: number(&state, "[UIDVALIDITY").context("no UIDVALIDITY")?,
        next: number(&state, "[UIDNEXT").context("no UIDNEXT")?,
        modseq: number(&state, "[HIGHESTMODSEQ").unwrap_or(0),
        ..MailboxView::default()
    };
    let command = format!("UID FETCH {from}:* (UID BODY.PEEK[HEADER.FIELDS (MESSAGE-ID)])");
    for line in imap.ok(&command)? {
        if !line.contains(" FETCH (") {
            continue;
        }
        let uid = number(std::slice::from_ref(&line), "UID").with_context(|| line.clone())?;
        let id = line.split_once('<').and_then(|(_, rest)| rest.split_once('>'));
        let (id, _) = id.with_context(|| line.clone())?;
        if uid >= from {
            view.messages.insert(uid, id.to_owned());
        }
    }
    Ok(view)
}

/// Fetches the bodies of all messages by UID. One command is used, because each command takes a
/// round trip to a store in another site. A body that cannot be read is missing from the result.
pub(super) fn fetch_bodies(imap: &mut Imap) -> Result<BTreeMap<u32, String>> {
    let mut bodies = BTreeMap::new();
    for line in imap.command("UID FETCH 1:* (UID BODY.PEEK[TEXT])")? {
        let Some((head, rest)) = line.split_once('}').filter(|_| line.contains(" FETCH (")) else {
            continue;
        };
        let uid = number(&[head.to_owned()], "UID").with_context(|| head.to_owned())?;
        let length: usize = head.rsplit('{').next().unwrap_or("").parse()?;
        bodies.insert(uid, rest.get(..length).context("a short literal")?.to_owned());
    }
    Ok(bodies)
}

/// Appends a message to INBOX. An error means that the outcome is unknown.
pub fn append(imap: &mut Imap, message: &str) -> Result<OpOutcome> {
    imap.0.send(format!("t APPEND INBOX {{{}}}\r\n", message.len()).as_bytes())?;
    loop {
        let line = imap.0.line()?;
        if line.starts_with('+') {
            break;
        }
        if line.starts_with("t ") {
            return Ok(super::rejection(line.starts_with("t NO"), line));
        }
    }
    imap.0.send(format!("{message}\r\n").as_bytes())?;
    loop {
        let line = imap.0.line()?;
        if line.starts_with("t OK") {
            let (_, rest) = line.split_once("APPENDUID ").context("no APPENDUID")?;
            let mut numbers = rest.split([' ', ']']);
            let mut next = || numbers.next().unwrap_or("").parse::<u32>();
            return Ok(OpOutcome::Placed(next()?, next()?));
        }
        if line.starts_with("t ") {
            return Ok(super::rejection(line.starts_with("t NO"), line));
        }
    }
}

/// Expunges one message from INBOX, which must be selected.
pub(super) fn expunge(imap: &mut Imap, uid: u32) -> Result<OpOutcome> {
    for command in
        [format!("UID STORE {uid} +FLAGS.SILENT (\\Deleted)"), format!("UID EXPUNGE {uid}")]
    {
        let responses = imap.command(&command)?;
        let last = responses.last().context("no answer")?;
        if !last.starts_with("t OK") {
            return Ok(super::rejection(last.starts_with("t NO"), last.clone()));
        }
    }
    Ok(OpOutcome::Done)
}

/// The width of a register in bits. Each bit is stored as a keyword.
const BITS: u32 = 8;

/// Writes the register of a message in INBOX, which must be selected.
pub(super) fn write(imap: &mut Imap, uid: u32, value: u64) -> Result<OpOutcome> {
    ensure!(value < 1 << BITS, "a register has {BITS} bits");
    let set = (0..BITS).filter(|bit| value & (1 << bit) != 0);
    let flags: Vec<_> = set.map(|bit| format!("$bit{bit}")).collect();
    let responses = imap.command(&format!("UID STORE {uid} FLAGS ({})", flags.join(" ")))?;
    let last = responses.last().context("no answer")?;
    if !last.starts_with("t OK") {
        return Ok(super::rejection(last.starts_with("t NO"), last.clone()));
    }
    // The server skips a message that it has not yet announced to the session, and still responds
    // with OK.
    if last_fetch_response(&responses, uid).is_none() {
        imap.ok("NOOP")?;
        return Ok(super::rejection(true, "the session does not know the message yet".to_owned()));
    }
    Ok(OpOutcome::Done)
}

/// Returns the last FETCH response for a message.
fn last_fetch_response(responses: &[String], uid: u32) -> Option<&String> {
    let marks = [format!("UID {uid} "), format!("UID {uid})")];
    responses.iter().rev().find(|line| {
        line.contains(" FETCH (") && marks.iter().any(|mark| line.contains(mark.as_str()))
    })
}

/// Reads the register of a message in INBOX, which must be selected.
pub(super) fn read(imap: &mut Imap, uid: u32) -> Result<OpOutcome> {
    let responses = imap.command(&format!("UID FETCH {uid} (FLAGS)"))?;
    let last = responses.last().context("no answer")?;
    if !last.starts_with("t OK") {
        return Ok(super::rejection(last.starts_with("t NO"), last.clone()));
    }
    let Some(line) = last_fetch_response(&responses, uid) else {
        imap.ok("NOOP")?;
        return Ok(super::rejection(true, "the session does not know the message yet".to_owned()));
    };
    let value = (0..BITS).filter(|bit| line.contains(&format!("$bit{bit}"))).map(|bit| 1 << bit);
    Ok(OpOutcome::Value(value.sum()))
}
