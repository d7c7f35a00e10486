//! Read methods for emails: `Email/get`, `Email/changes` and `Email/parse`.

use std::sync::Arc;

use axum::body::Bytes;
use posthouse_mailbox::snooze;
use posthouse_mime::Header;
use posthouse_store::{
    ChangeSet, Email, EmailFilter, EmailId, EmailQuery, EmailWithImportance, FolderId, QueryStart,
    ThreadId,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    MailAccount, blobs,
    blocking::run_blocking,
    ids, keywords, marks,
    message::{
        ParsedMessage,
        properties::{EmailGetOptions, EmailPropertyBuilder, ResponseBudget, envelope_property},
    },
    smime::SmimeVerifier,
    snoozed,
    view::MessageLocation,
};
use crate::{
    codec::{
        ChangesRequest, GetRequest, MethodError, Object, format_utc_date, limits, parse_arguments,
    },
    server::{MethodCall, MethodResult},
};

/// Parses the arguments of `/get` and resolves creation ids.
pub(super) fn parse_get(call: &MethodCall, arguments: &Object) -> Result<GetRequest, MethodError> {
    let mut get = GetRequest::parse(arguments)?;
    for id in get.ids.iter_mut().flatten() {
        *id = call.resolve_id(id).to_owned();
    }
    Ok(get)
}

/// Lists all emails, or one per thread, for a `/get` call without `ids`.
pub(super) async fn list_all_ids(
    mail: &MailAccount,
    collapse: bool,
) -> Result<Vec<(EmailId, ThreadId)>, MethodError> {
    let (filter, start, limit) = (
        EmailFilter::And(Vec::new()),
        QueryStart::Position(0),
        limits::MAX_OBJECTS_IN_GET as u32 + 1,
    );
    let query = EmailQuery { filter, sort: Vec::new(), collapse, start, limit, total: false };
    let all = Some(mail.emails.query(query).await?.value.ids)
        .filter(|all| all.len() <= limits::MAX_OBJECTS_IN_GET);
    all.ok_or_else(|| MethodError::new("requestTooLarge", "too many emails: specify their ids"))
}

pub(super) async fn get(call: &mut MethodCall, all: Object) -> MethodResult {
    let (get, options) = (parse_get(call, &all)?, Arc::new(EmailGetOptions::parse(&all, true)?));
    let mail = MailAccount::from_call(call).await?;
    let wanted = match &get.ids {
        Some(all) => all.iter().filter_map(|id| ids::parse_email(id)).collect(),
        None => list_all_ids(&mail, false).await?.into_iter().map(|(id, _)| id).collect(),
    };
    let found = mail.emails.get_with_importance(wanted, options.needs_structure()).await?;
    let has_snoozed = found.value.iter().any(|one| snooze::until(&one.email.flags).is_some());
    let snoozed_folder = snoozed::folder(&mail, has_snoozed).await?;
    let (mut records, mut budget) = (Vec::new(), ResponseBudget::default());
    for EmailWithImportance { email, importance } in found.value {
        let mut record: Object = options
            .property_names()
            .chain(["id"])
            .filter_map(|name| {
                Some((name.to_owned(), stored_property(&email, snoozed_folder, name)?))
            })
            .collect();
        // If the message is read anyway, its header also provides an importance that is not stored.
        if !options.needs_bytes() && options.property_names().any(|name| name == marks::IMPORTANCE)
        {
            record.insert(marks::IMPORTANCE.to_owned(), importance.map(marks::importance).into());
        }
        if !options.needs_bytes() && options.property_names().any(|name| name == marks::IS_PRIVATE)
        {
            let Some(is_private) = marks::is_private(&mail, &email).await? else { continue };
            record.insert(marks::IS_PRIVATE.to_owned(), is_private.into());
        }
        // Only address lists count against the response budget here. They can have thousands of
        // recipients, and all other stored properties are small.
        let address_count =
            record.values().filter_map(Value::as_array).map(Vec::len).sum::<usize>();
        budget.consume(address_count * 128)?;
        if options.needs_bytes() {
            let Some(bytes) = mail.message_bytes(&email).await? else { continue };
            let location = mail.message_location(blobs::email_blob_id(email.id));
            let verifier = SmimeVerifier::new(&mail.context, Some(email.received));
            let message = MessageToRead { bytes, location, verifier };
            (record, budget) = message.add_properties(&mail, &options, record, budget).await?;
        }
        records.push(record.into());
    }
    Ok(GetRequest { properties: None, ..get }.response(&mail.state(found.state), records))
}

/// A message whose properties are computed from its bytes.
struct MessageToRead {
    bytes: Bytes,
    location: MessageLocation,
    verifier: SmimeVerifier,
}

impl MessageToRead {
    /// Returns `record` with the requested properties that it lacks, and what is left of the budget.
    async fn add_properties(
        self,
        mail: &MailAccount,
        options: &Arc<EmailGetOptions>,
        mut record: Object,
        budget: ResponseBudget,
    ) -> Result<(Object, ResponseBudget), MethodError> {
        let (Self { bytes, location, verifier }, shared) = (self, options.clone());
        let build_record = move || {
            let message = ParsedMessage::parse(bytes);
            let signature = verifier.add_properties(&message, &shared, &mut record);
            let done = EmailPropertyBuilder::new(&message, &location, &shared, &budget)
                .add_properties(&mut record);
            done.map(|()| (record, budget, signature))
        };
        let (mut record, budget, signature) =
            run_blocking(&mail.context, &mail.viewer, build_record).await??;
        if let Some(signature) = signature {
            // Unboxed, the download of a list would enlarge the future of every request.
            Box::pin(signature.check_revocation(&mail.context, options, &mut record)).await;
        }
        Ok((record, budget))
    }
}

/// Returns a property that is available without reading the message.
pub(crate) fn stored_property(
    email: &Email,
    snoozed_folder: Option<FolderId>,
    name: &str,
) -> Option<Value> {
    Some(match name {
        "id" => json!(ids::email(email.id)),
        "blobId" => json!(blobs::email_blob_id(email.id)),
        "threadId" => json!(ids::thread(email.thread)),
        "mailboxIds" => json!({ ids::folder(email.folder): true }),
        "keywords" => keywords::from_flags(&email.flags),
        "size" => json!(email.size),
        "receivedAt" => json!(format_utc_date(email.received.seconds() as i64)),
        "preview" => json!(email.preview),
        "hasAttachment" => json!(email.has_attachment),
        snoozed::PROPERTY => snoozed::property(email, snoozed_folder),
        marks::SCHEDULING_METHOD => {
            json!(marks::scheduling_method(&email.structure.as_ref()?.root))
        }
        _ => return envelope_property(&email.structure.as_ref()?.envelope, name),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EmailParseRequest {
    blob_ids: Vec<String>,
}

/// Returns whether the bytes begin with a header field.
pub(super) fn looks_like_message(bytes: &[u8]) -> bool {
    Header::parse(bytes.get(..1 << 16).unwrap_or(bytes)).fields().next().is_some()
}

pub(super) async fn parse(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (EmailParseRequest { blob_ids }, options) =
        (parse_arguments(&arguments)?, Arc::new(EmailGetOptions::parse(&arguments, false)?));
    if blob_ids.len() > limits::MAX_OBJECTS_IN_GET {
        return Err(MethodError::new("requestTooLarge", "too many blobs"));
    }
    let mail = MailAccount::from_call(call).await?;
    let (mut parsed, mut not_parsable, mut missing, mut budget) =
        (Value::Null, Vec::new(), Vec::new(), ResponseBudget::default());
    for id in blob_ids {
        match blobs::read(&mail, &id).await? {
            None => missing.push(id),
            Some(bytes) if !looks_like_message(&bytes) => not_parsable.push(id),
            Some(bytes) => {
                let location = mail.message_location(id.clone());
                let verifier = SmimeVerifier::new(&mail.context, None);
                let message = MessageToRead { bytes, location, verifier };
                let (record, left) =
                    message.add_properties(&mail, &options, Object::new(), budget).await?;
                (parsed[id], budget) = (Value::Object(record), left);
            }
        }
    }
    let non_empty = |ids: Vec<String>| Some(ids).filter(|ids| !ids.is_empty());
    Ok(
        json!({ "parsed": parsed, "notParsable": non_empty(not_parsable), "notFound": non_empty(missing) }),
    )
}

pub(super) fn change_lists<Id: Copy>(
    changed: &ChangeSet<Id>,
    id: fn(Id) -> String,
) -> [Vec<String>; 3] {
    [&changed.created, &changed.updated, &changed.destroyed]
        .map(|all| all.iter().copied().map(id).collect())
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (changes, mail) = (ChangesRequest::parse(&arguments)?, MailAccount::from_call(call).await?);
    let since =
        mail.parse_state(&changes.since_state).ok_or_else(ChangesRequest::cannot_calculate)?;
    let changed = mail.emails.changes(since, changes.max_ids() as u32).await?.value;
    Ok(changes.response(
        &mail.state(changed.upto),
        changed.more,
        change_lists(&changed, ids::email),
    ))
}
