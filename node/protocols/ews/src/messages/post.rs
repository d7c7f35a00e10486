//! Posts, which are messages with a keyword. Other protocols show them as mail.

use posthouse_store::Flags;

use crate::{
    fields,
    xml::{Xml, t},
};

const KEYWORD: &str = "$Post";
const ELEMENT: &str = "PostItem";

pub(super) fn mark(flags: &mut Flags) {
    flags.keywords.push(KEYWORD.to_owned());
}

pub(super) fn is_post(flags: &Flags) -> bool {
    flags.keywords.iter().any(|keyword| keyword.eq_ignore_ascii_case(KEYWORD))
}

/// Turns the element of a message into that of a post.
pub(super) fn convert(mut message: Xml) -> Xml {
    let posted = message.child("DateTimeCreated").map(|time| t("PostedTime").text(&time.text));
    message.children.retain(|one| one.name != "ItemClass" && fields::has(ELEMENT, &one.name));
    message.name = ELEMENT.into();
    message.with(t("ItemClass").text("IPM.Post")).with_all(posted)
}
