//! Blobs (RFC 8620 §6): messages, uploads, and their MIME parts.
//!
//! The blob id `m7` is the message of the email `e7`, and `u` followed by a hash is an upload. The
//! suffix `-2` selects the second part of either, and `-0` selects its displayed form. Uploads are
//! stored in the uploader's own mailbox, whichever account they are intended for, so no other user
//! can access them.

use std::collections::{BTreeMap, BTreeSet};

use axum::body::Bytes;
use posthouse_store::{BodyHash, CallError, Email, EmailId, FolderScope};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    MailAccount,
    blocking::run_blocking,
    ids,
    message::{DISPLAYED_FORM, ParsedMessage},
};
use crate::{
    codec::{MethodError, Object, SetError, limits, parse_arguments},
    server::{JmapContext, MethodCall, MethodResult, Viewer},
};

/// The maximum nesting depth of messages in a blob id.
const MAX_DEPTH: usize = 8;
/// To collect the parts of a new message, the server reads source blobs of at most this many times
/// the maximum message size in total.
const MAX_SOURCE_FACTOR: usize = 4;

pub(crate) fn email_blob_id(id: EmailId) -> String {
    format!("m{}", id.0)
}

/// Stores an upload for one day and returns its blob id.
pub(crate) async fn store(
    context: &JmapContext,
    viewer: &Viewer,
    bytes: Bytes,
) -> Result<String, CallError> {
    let own = context.stores.emails(context.own_account(viewer).mailbox(), FolderScope::All);
    Ok(format!("u{}", blake3::Hash::from(own.upload(bytes).await?.0).to_hex()))
}

/// Returns the content of a blob if the viewer may read it.
pub(crate) async fn read(mail: &MailAccount, id: &str) -> Result<Option<Bytes>, MethodError> {
    let mut segments = id.split('-');
    let first = segments.next().and_then(|first| first.split_at_checked(1));
    let path: Option<Vec<u64>> = segments.map(ids::parse_number).collect();
    let Some(path) = path.filter(|path| path.len() <= MAX_DEPTH) else { return Ok(None) };
    let whole = match first {
        Some(("m", _)) => match email_of(mail, id).await? {
            Some(email) => mail.message_bytes(&email).await?,
            None => None,
        },
        Some(("s", _)) if mail.account.may_manage_mailbox() => {
            crate::sending::script_blob(&mail.context, &mail.account, id).await?.map(Bytes::from)
        }
        Some(("u", hash)) => match blake3::Hash::from_hex(hash) {
            Ok(hash) => {
                let mailbox = mail.context.own_account(&mail.viewer).mailbox();
                let read = || mail.body(mailbox, BodyHash(hash.into()));
                posthouse_memory::read_charged(read, |body| body.as_ref().map_or(0, Bytes::len))
                    .await?
            }
            Err(_) => None,
        },
        _ => None,
    };
    if path.is_empty() || whole.is_none() {
        return Ok(whole);
    }
    let extract = move || {
        path.into_iter().try_fold(whole?, |bytes, number| {
            let message = ParsedMessage::parse(bytes);
            if number == DISPLAYED_FORM {
                return message.displayed_form().map(|displayed| displayed.bytes);
            }
            let leaf =
                message.part_lists().all.into_iter().find(|leaf| leaf.number as u64 == number)?;
            Some(message.content(leaf.part))
        })
    };
    run_blocking(&mail.context, &mail.viewer, extract).await
}

/// Returns the email to which a blob belongs, if there is one.
pub(crate) async fn email_of(mail: &MailAccount, id: &str) -> Result<Option<Email>, MethodError> {
    match id.split('-').next().and_then(|first| first.strip_prefix('m')) {
        Some(number) => mail.email(&format!("e{number}")).await,
        None => Ok(None),
    }
}

/// Returns those of the given blobs that exist, or `None` if they total more than `max` bytes. A
/// blob counts once for each reference to it. Each message is read only once for all of its parts.
pub(super) async fn read_all(
    mail: &MailAccount,
    all: &[String],
    max: usize,
) -> Result<Option<BTreeMap<String, Bytes>>, MethodError> {
    let mut wanted: BTreeMap<&str, BTreeSet<(String, Option<u64>)>> = BTreeMap::new();
    for id in all {
        let part =
            id.rsplit_once('-').and_then(|(whole, part)| Some((whole, ids::parse_number(part)?)));
        let part = part.filter(|(_, number)| *number != DISPLAYED_FORM);
        let (whole, part) = part.map_or((id.as_str(), None), |(whole, part)| (whole, Some(part)));
        wanted.entry(whole).or_default().insert((id.clone(), part));
    }
    let (mut found, mut bytes_read) = (BTreeMap::<String, Bytes>::new(), 0);
    for (whole, parts) in wanted {
        // Extracting a nested message requires reading the entire outer message, so `max` bytes are
        // added to the amount read.
        bytes_read += if whole.contains('-') { max } else { 0 };
        if bytes_read > MAX_SOURCE_FACTOR * max {
            return Ok(None);
        }
        let Some(bytes) = read(mail, whole).await? else { continue };
        bytes_read += bytes.len();
        let extract = move || {
            let parsed = parts.iter().any(|(_, part)| part.is_some());
            let parsed = parsed.then(|| ParsedMessage::parse(bytes.clone()));
            let leaves = parsed.as_ref().map(|parsed| parsed.part_lists().all).unwrap_or_default();
            let one = |(id, part): (String, Option<u64>)| {
                let Some(number) = part else { return Some((id, bytes.clone())) };
                let leaf = leaves.iter().find(|leaf| leaf.number as u64 == number)?;
                // The part is copied, because a slice would keep the whole message in memory.
                Some((id, Bytes::copy_from_slice(&parsed.as_ref()?.content(leaf.part))))
            };
            parts.into_iter().filter_map(one).collect::<Vec<_>>()
        };
        found.extend(run_blocking(&mail.context, &mail.viewer, extract).await?);
        let used: usize = all.iter().filter_map(|id| found.get(id)).map(Bytes::len).sum();
        if used > max || bytes_read > MAX_SOURCE_FACTOR * max {
            return Ok(None);
        }
    }
    Ok(Some(found))
}

/// Opens the source account of a `/copy` call.
pub(super) async fn open_source_account(
    call: &MethodCall,
    id: &str,
) -> Result<MailAccount, MethodError> {
    match MailAccount::from_id(&call.context, &call.viewer, id).await {
        Err(error) if error.kind == "accountNotFound" => {
            Err(MethodError::new("fromAccountNotFound", ""))
        }
        Ok(from) if from.account.id() == call.account.id() => {
            Err(MethodError::invalid_arguments("the source and target accounts must differ"))
        }
        found => found,
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BlobCopyRequest {
    from_account_id: String,
    blob_ids: Vec<String>,
}

pub(super) async fn copy(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let BlobCopyRequest { from_account_id, blob_ids } = parse_arguments(&arguments)?;
    if blob_ids.len() > limits::MAX_OBJECTS_IN_SET {
        return Err(MethodError::new("requestTooLarge", "too many blobs"));
    }
    let from = open_source_account(call, &from_account_id).await?;
    let mut response =
        json!({ "fromAccountId": from.account.id(), "copied": null, "notCopied": null });
    for id in blob_ids {
        let copied = match read(&from, &id).await? {
            Some(bytes) => store(&call.context, &call.viewer, bytes).await.map_err(SetError::from),
            None => Err(SetError::not_found()),
        };
        match copied {
            Ok(new) => response["copied"][id] = new.into(),
            Err(error) => response["notCopied"][id] = Value::Object(error.0),
        }
    }
    Ok(response)
}
