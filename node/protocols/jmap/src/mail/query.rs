//! `Email/query` and `SearchSnippet/get`.

use std::{ops::Range, sync::Arc};

use posthouse_store::{EmailError, EmailQuery, Field, Filter, Refusal, Start, TextIn, Words};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Mail, filter, ids, mailbox,
    message::{Letter, fields},
    view::{self, escaped},
    work::apart,
};
use crate::{
    codec::{MethodError, Object, Query, arguments, limits},
    serve::{Answer, Call},
};

/// The maximum number of store requests for one query that the store reports as unfinished.
const ROUNDS: usize = 6;
/// The maximum length of a preview in bytes, including its `<mark>` tags (RFC 8621 §5).
const MAX_SNIPPET: usize = 255;
/// The number of bytes of context before the first match.
const LEAD: usize = 40;

/// Rewrites a filter such as `{"inMailboxRole": "inbox"}` to `inMailbox`. The web UI queries the
/// inbox before it knows the inbox's id.
async fn name_role(mail: &Mail, filter: &mut Object) -> Result<(), MethodError> {
    let Some(role) = filter.get("inMailboxRole").filter(|_| filter.len() == 1).cloned() else {
        return Ok(());
    };
    let folders = mailbox::records(mail, &mail.emails.folders().await?.value);
    let found = folders.iter().find(|folder| role.is_string() && folder["role"] == role);
    let id = found.map_or_else(|| json!(""), |folder| folder["id"].clone());
    filter.clear();
    filter.insert("inMailbox".to_owned(), id);
    Ok(())
}

pub(super) async fn query(call: &mut Call, all: Object) -> Answer {
    let Query { mut filter, sort, window } = Query::read(&all)?;
    let mail = Mail::of(call).await?;
    if let Some(filter) = &mut filter {
        name_role(&mail, filter).await?;
    }
    let no_anchor = || MethodError::new("anchorNotFound", "");
    let start = match &window.anchor {
        Some(id) => Start::Anchor(
            ids::read_email(call.id(id)).ok_or_else(no_anchor)?,
            window.anchor_offset.unwrap_or(0),
        ),
        None => Start::Position(window.position.unwrap_or(0)),
    };
    let collapse = all
        .get("collapseThreads")
        .filter(|value| !value.is_null())
        .map_or(Some(false), Value::as_bool);
    let query = EmailQuery {
        filter: filter::read(call, filter.as_ref())?,
        sort: filter::orders(&sort)?,
        collapse: collapse
            .ok_or_else(|| MethodError::invalid("collapseThreads is true or false"))?,
        start,
        limit: window.most() as u32,
        total: window.wants_total(),
    };
    let mut round = 0;
    let found = loop {
        round += 1;
        match mail.emails.query(query.clone()).await {
            Err(EmailError::Refused(refusal)) if refusal.is_unfinished() && round < ROUNDS => {}
            Err(EmailError::Refused(Refusal::NotFound)) => return Err(no_anchor()),
            found => break found?,
        }
    };
    let emails: Vec<_> = found.value.ids.iter().map(|(id, _)| ids::email(*id)).collect();
    // The results grow while mail is being indexed, although no email changes, so partial results
    // need a distinct state.
    let state = mail.state(found.state) + if found.complete { "" } else { "-part" };
    let mut answer =
        window.answer(&state, found.value.position, &emails, found.value.total.unwrap_or(0));
    if !found.complete {
        answer["isIncomplete"] = json!(true);
    }
    Ok(answer)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Snippets {
    filter: Option<Object>,
    email_ids: Vec<String>,
}

pub(super) async fn snippets(call: &mut Call, all: Object) -> Answer {
    let Snippets { filter, email_ids } = arguments(&all)?;
    if email_ids.len() > limits::GET {
        return Err(MethodError::new("requestTooLarge", "too many emails"));
    }
    let mut words = Vec::new();
    wanted(&filter::read(call, filter.as_ref())?, &mut words);
    let (mail, words) = (Mail::of(call).await?, Arc::new(words));
    let asked = email_ids.iter().filter_map(|id| ids::read_email(id)).collect();
    let mut list = Vec::new();
    for email in mail.emails.get(asked, false).await?.value {
        let (mut subject, mut preview) = (None, None);
        if !words.is_empty() {
            let Some(bytes) = mail.bytes(&email).await? else { continue };
            let words = words.clone();
            let mark = move || {
                let letter = Letter::read(bytes);
                let subject =
                    fields::text(letter.structure.envelope.subject.as_deref().unwrap_or_default());
                (
                    marked(&subject, &words, Field::Subject),
                    marked(&view::words(&letter), &words, Field::Body),
                )
            };
            (subject, preview) = apart(&mail.context, &mail.viewer, mark).await?;
        }
        list.push(
            json!({ "emailId": ids::email(email.id), "subject": subject, "preview": preview }),
        );
    }
    let missing: Vec<_> =
        email_ids.iter().filter(|id| !list.iter().any(|one| one["emailId"] == **id)).collect();
    Ok(json!({ "notFound": Some(missing).filter(|ids| !ids.is_empty()), "list": list }))
}

/// Collects the search terms of a filter that apply to the subject or the body.
fn wanted(filter: &Filter, all: &mut Vec<Words>) {
    let (field, text) = match filter {
        Filter::And(some) | Filter::Or(some) => {
            return some.iter().for_each(|one| wanted(one, all));
        }
        Filter::Words(TextIn::Text, text) => (Field::Any, text),
        Filter::Words(TextIn::Subject, text) => (Field::Subject, text),
        Filter::Words(TextIn::Body, text) => (Field::Body, text),
        _ => return,
    };
    // Each term costs another pass over every text.
    if all.len() < 16 {
        all.push(Words { field, text: text.clone() });
    }
}

/// Highlights the matches in a complete subject, or in an excerpt of a body around the first match.
/// Returns `None` if nothing matches.
fn marked(text: &str, words: &[Words], field: Field) -> Option<String> {
    let mut hits: Vec<Range<usize>> =
        words.iter().flat_map(|words| words.places(field, text)).collect();
    hits.sort_by_key(|hit| hit.start);
    let (first, is_whole) = (hits.first()?.start, field == Field::Subject);
    let mut from = if is_whole { 0 } else { text.ceil_char_boundary(first.saturating_sub(LEAD)) };
    if from > 0 {
        from += text[from..first].find(' ').map_or(0, |at| at + 1);
    }
    let (mut out, mut is_marked, mut hits) = (String::new(), false, hits.iter().peekable());
    for (at, c) in text[from..].char_indices() {
        while hits.next_if(|hit| hit.end <= from + at).is_some() {}
        let is_hit = hits.peek().is_some_and(|hit| hit.contains(&(from + at)));
        let tag = if is_hit == is_marked {
            ""
        } else if is_hit {
            "<mark>"
        } else {
            "</mark>"
        };
        let piece = if c == '"' { c.to_string() } else { escaped(c.encode_utf8(&mut [0; 4])) };
        if !is_whole && out.len() + tag.len() + piece.len() + "</mark>".len() > MAX_SNIPPET {
            break;
        }
        out.extend([tag, &piece]);
        is_marked = is_hit;
    }
    Some(if is_marked { out + "</mark>" } else { out })
}
