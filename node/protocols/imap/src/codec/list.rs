//! Parses the arguments of LIST (RFC 9051 §6.3.9, with RFC 5258, 5819, 6154) and LSUB, and STATUS
//! items.

use posthouse_store::FolderUse;

use super::{
    command::{Command, ListArgs, StatusItem},
    cursor::{Cursor, Result, syntax_error},
    limits,
};

/// The special uses and their attributes (RFC 6154 §2). INBOX has no attribute.
pub const SPECIAL_USES: &[(FolderUse, &str)] = &[
    (FolderUse::Drafts, "\\Drafts"),
    (FolderUse::Sent, "\\Sent"),
    (FolderUse::Trash, "\\Trash"),
    (FolderUse::Junk, "\\Junk"),
    (FolderUse::Archive, "\\Archive"),
];

pub(super) fn special_use(name: &str) -> Option<FolderUse> {
    SPECIAL_USES.iter().find(|(_, attribute)| attribute.eq_ignore_ascii_case(name)).map(|u| u.0)
}

pub(super) fn list(c: &mut Cursor<'_>) -> Result<ListArgs> {
    let mut list = ListArgs::default();
    if c.peek() == Some(b'(') {
        let options = c.list(Cursor::word)?;
        for option in options {
            match option.as_str() {
                "SUBSCRIBED" => (list.only_subscribed, list.return_subscribed) = (true, true),
                "RECURSIVEMATCH" => list.recursive_match = true,
                "SPECIAL-USE" => list.only_special_use = true,
                "REMOTE" => {}
                _ => return syntax_error("unknown selection option"),
            }
        }
        if list.recursive_match && !list.only_subscribed {
            return syntax_error("RECURSIVEMATCH requires SUBSCRIBED");
        }
        c.space()?;
    }
    list.reference = reference(c)?;
    c.space()?;
    list.patterns =
        if c.peek() == Some(b'(') { c.list(Cursor::mailbox)? } else { vec![c.mailbox()?] };
    if list.patterns.len() > limits::MAX_PATTERNS {
        return syntax_error("too many patterns");
    }
    if c.consume(b' ') {
        if !c.keyword("RETURN") {
            return syntax_error("RETURN is missing");
        }
        c.space()?;
        return_options(c, &mut list)?;
    }
    Ok(list)
}

fn return_options(c: &mut Cursor<'_>, list: &mut ListArgs) -> Result<()> {
    c.list(|c| {
        match c.word()?.as_str() {
            "SUBSCRIBED" => list.return_subscribed = true,
            // Child and special-use attributes are always returned.
            "CHILDREN" | "SPECIAL-USE" => {}
            "STATUS" => {
                c.space()?;
                list.return_status = Some(status_items(c)?);
            }
            _ => return syntax_error("unknown return option"),
        }
        Ok(())
    })
    .map(drop)
}

/// Parses the reference name. Some clients send NIL for an empty reference.
fn reference(c: &mut Cursor<'_>) -> Result<String> {
    if c.keyword("NIL") { Ok(String::new()) } else { c.mailbox() }
}

pub(super) fn lsub(c: &mut Cursor<'_>) -> Result<Command> {
    let reference = reference(c)?;
    c.space()?;
    Ok(Command::Lsub { reference, pattern: c.mailbox()? })
}

pub(super) fn status_items(c: &mut Cursor<'_>) -> Result<Vec<StatusItem>> {
    let mut items = c.list(|c| {
        let name = c.word()?;
        match StatusItem::ALL.iter().find(|(_, known)| *known == name) {
            Some((item, _)) => Ok(*item),
            None => syntax_error("unknown STATUS item"),
        }
    })?;
    // Each item is returned once, even if the client repeats it.
    items.sort_by_key(|item| *item as u8);
    items.dedup();
    if items.is_empty() { syntax_error("STATUS requires at least one item") } else { Ok(items) }
}
