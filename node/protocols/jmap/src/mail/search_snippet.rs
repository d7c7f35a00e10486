//! `SearchSnippet/get` (RFC 8621 §5).

use std::{ops::Range, sync::Arc};

use posthouse_mime::html::escape_html;
use posthouse_store::{EmailFilter, FullTextQuery, SearchField, TextField};
use serde::Deserialize;
use serde_json::json;

use super::{
    MailAccount,
    blocking::run_blocking,
    filter, ids,
    message::{ParsedMessage, headers},
    view,
};
use crate::{
    codec::{MethodError, Object, limits, parse_arguments},
    server::{MethodCall, MethodResult},
};

/// The maximum length of a preview in bytes, including its `<mark>` tags (RFC 8621 §5).
const MAX_SNIPPET_LEN: usize = 255;

/// The number of bytes of context before the first match.
const SNIPPET_LEAD_LEN: usize = 40;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SearchSnippetRequest {
    filter: Option<Object>,
    email_ids: Vec<String>,
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let SearchSnippetRequest { filter, email_ids } = parse_arguments(&arguments)?;
    if email_ids.len() > limits::MAX_OBJECTS_IN_GET {
        return Err(MethodError::new("requestTooLarge", "too many emails"));
    }
    let mut terms = Vec::new();
    collect_search_terms(&filter::parse(call, filter.as_ref())?, &mut terms);
    let (mail, terms) = (MailAccount::from_call(call).await?, Arc::new(terms));
    let requested = email_ids.iter().filter_map(|id| ids::parse_email(id)).collect();
    let mut list = Vec::new();
    for email in mail.emails.get(requested, false).await?.value {
        let (mut subject, mut preview) = (None, None);
        if !terms.is_empty() {
            let Some(bytes) = mail.message_bytes(&email).await? else { continue };
            let terms = terms.clone();
            let build_snippets = move || {
                let message = ParsedMessage::parse(bytes);
                let subject = headers::decode_text(
                    message.structure.envelope.subject.as_deref().unwrap_or_default(),
                );
                (
                    highlight(&subject, &terms, SearchField::Subject),
                    highlight(&view::single_line_text(&message), &terms, SearchField::Body),
                )
            };
            (subject, preview) = run_blocking(&mail.context, &mail.viewer, build_snippets).await?;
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
fn collect_search_terms(filter: &EmailFilter, all: &mut Vec<FullTextQuery>) {
    let (field, text) = match filter {
        EmailFilter::And(children) | EmailFilter::Or(children) => {
            return children.iter().for_each(|one| collect_search_terms(one, all));
        }
        EmailFilter::FullText(TextField::Text, text) => (SearchField::Any, text),
        EmailFilter::FullText(TextField::Subject, text) => (SearchField::Subject, text),
        EmailFilter::FullText(TextField::Body, text) => (SearchField::Body, text),
        _ => return,
    };
    // The number of terms is limited, because each term costs another pass over every text.
    if all.len() < 16 {
        all.push(FullTextQuery { field, text: text.clone() });
    }
}

/// Highlights the matches in a complete subject, or in an excerpt of a body around the first match.
/// Returns `None` if nothing matches.
fn highlight(text: &str, terms: &[FullTextQuery], field: SearchField) -> Option<String> {
    let mut hits: Vec<Range<usize>> =
        terms.iter().flat_map(|terms| terms.match_ranges(field, text)).collect();
    hits.sort_by_key(|hit| hit.start);
    let (first, is_whole) = (hits.first()?.start, field == SearchField::Subject);
    let mut from =
        if is_whole { 0 } else { text.ceil_char_boundary(first.saturating_sub(SNIPPET_LEAD_LEN)) };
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
        let piece = if c == '"' { c.to_string() } else { escape_html(c.encode_utf8(&mut [0; 4])) };
        if !is_whole && out.len() + tag.len() + piece.len() + "</mark>".len() > MAX_SNIPPET_LEN {
            break;
        }
        out.extend([tag, &piece]);
        is_marked = is_hit;
    }
    Some(if is_marked { out + "</mark>" } else { out })
}
