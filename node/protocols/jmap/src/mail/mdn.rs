//! `MDN/send` (RFC 9007 §2.1), which sends read receipts at a client's request.

pub(super) mod parse;

use std::collections::BTreeMap;

use posthouse_mime::Header;
use posthouse_mta::{
    message::{MdnSpec, build_mdn, mdn_recipients},
    notices::Catalogue,
};
use posthouse_store::{
    Email, EmailEdit, EnvelopeAddress, FlagChange, Flags, MailboxId, SubmissionOptions,
    SubmissionRequest,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{MailAccount, blocking::run_blocking, email_set, message::ParsedMessage};
use crate::{
    codec::{MethodError, Object, SetError, limits, parse_arguments},
    sending::{find_identity, submission_error},
    server::{MethodCall, MethodResult},
};

const KEYWORD: &str = "$mdnsent";
/// The maximum length in bytes of a name or value that a client supplies for the report.
const MAX_FIELD_LEN: usize = 400;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SendRequest {
    identity_id: String,
    send: BTreeMap<String, Object>,
    on_success_update_email: Option<BTreeMap<String, Value>>,
}

/// The properties of an MDN object that a client can set.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NewMdn {
    for_email_id: String,
    subject: Option<String>,
    text_body: Option<String>,
    include_original_message: Option<bool>,
    #[serde(rename = "reportingUA")]
    reporting_ua: Option<String>,
    disposition: Disposition,
    final_recipient: Option<String>,
    extension_fields: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Disposition {
    action_mode: String,
    sending_mode: String,
    r#type: String,
}

pub(super) async fn send(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let SendRequest { identity_id, send, on_success_update_email } = parse_arguments(&arguments)?;
    if send.len() > limits::MAX_OBJECTS_IN_SET {
        return Err(MethodError::new("requestTooLarge", "too many MDNs"));
    }
    let identity = find_identity(call, &identity_id)
        .await?
        .ok_or_else(|| MethodError::invalid_arguments("the identity does not exist"))?;
    let patches = on_success_update_email.unwrap_or_default();
    let patch_for = |name: &str| patches.get(&format!("#{name}"));
    if !send.keys().all(|name| patch_for(name).is_some_and(sets_keyword)) {
        return Err(MethodError::invalid_arguments("onSuccessUpdateEmail must set $mdnsent"));
    }
    let mail = MailAccount::from_call(call).await?;
    let (mut sent, mut not_sent, mut update) = (Value::Null, Value::Null, Object::new());
    for (name, new) in &send {
        match send_one(call, &mail, &identity, new).await {
            Ok((email_id, mut mdn)) => {
                mdn.retain(|property, value| !value.is_null() && !new.contains_key(property));
                sent[name] = mdn.into();
                update.insert(email_id, json!(patch_for(name)));
            }
            Err(error) => not_sent[name] = error.0.into(),
        }
    }
    if !update.is_empty() {
        let next = json!({ "accountId": call.account.id(), "update": update });
        call.implicit_calls.push(("Email/set", next.as_object().cloned().unwrap_or_default()));
    }
    Ok(json!({ "sent": sent, "notSent": not_sent }))
}

fn sets_keyword(patch: &Value) -> bool {
    patch[format!("keywords/{KEYWORD}")] == true || patch["keywords"][KEYWORD] == true
}

/// Sends one MDN, and returns the id of its email and its properties.
async fn send_one(
    call: &MethodCall,
    mail: &MailAccount,
    identity: &Value,
    new: &Object,
) -> Result<(String, Object), SetError> {
    let new = NewMdn::deserialize(new)
        .map_err(|error| SetError::new("invalidProperties", error.to_string()))?;
    let email_id = call.resolve_id(&new.for_email_id).to_owned();
    let mut spec = to_spec(new, identity)?;
    let email = mail.email(&email_id).await?.ok_or_else(SetError::not_found)?;
    let original = mail.message_bytes(&email).await?.ok_or_else(SetError::not_found)?;
    let (context, viewer) = (call.context.clone(), &call.viewer);
    // The key lets the store discard a retry of a submission whose outcome was unknown.
    let key = blake3::keyed_hash(&email.body.0, spec.from.as_bytes());
    let header = original.clone();
    spec.to =
        run_blocking(&context, viewer, move || mdn_recipients(&Header::parse(&header))).await?;
    let not_requested = || SetError::new("notFound", "the message does not request a read receipt");
    let reader = spec.to.first().ok_or_else(not_requested)?;
    spec.texts = Catalogue::for_address(&context.directory, &context.stores, reader).await;
    let build = move || {
        spec.id = context.env.random.u128();
        let message = ParsedMessage::parse(build_mdn(&spec, &original).into());
        (spec.to, parse::to_object(&message).unwrap_or_default(), message.bytes)
    };
    let (to, mdn, message) = run_blocking(&call.context, viewer, build).await?;
    let to = to.into_iter().map(|address| EnvelopeAddress { address, parameters: Vec::new() });
    let request = SubmissionRequest {
        options: SubmissionOptions {
            owner: MailboxId(viewer.id().0),
            key: u128::from_be_bytes(key.as_bytes().first_chunk().copied().unwrap_or_default()),
            known: Vec::new(),
            hold_until: None,
            note: String::new(),
        },
        delegate: viewer.identity.proxy_user.as_ref().map(|user| MailboxId(user.id.0)),
        client: viewer.client,
        // RFC 8098 §3 requires the null reverse-path.
        from: EnvelopeAddress::default(),
        to: to.collect(),
        message,
        sent_copy_mailbox: None,
    };
    submit_once(mail, &email, request).await.map(|()| (email_id, mdn))
}

/// Validates an MDN object. The fields of the result that depend on the email are left empty.
fn to_spec(new: NewMdn, identity: &Value) -> Result<MdnSpec, SetError> {
    let Disposition { action_mode, sending_mode, r#type: disposition_type } = new.disposition;
    if !matches!(action_mode.as_str(), "manual-action" | "automatic-action")
        || !matches!(sending_mode.as_str(), "mdn-sent-manually" | "mdn-sent-automatically")
        || !matches!(
            disposition_type.as_str(),
            "displayed" | "deleted" | "dispatched" | "processed"
        )
    {
        return Err(SetError::invalid_property("disposition", "the disposition is unknown"));
    }
    let from = identity["email"].as_str().unwrap_or_default();
    let final_recipient = new.final_recipient.as_deref().and_then(|text| text.rsplit(';').next());
    if final_recipient.is_some_and(|address| !address.trim().eq_ignore_ascii_case(from)) {
        return Err(SetError::new("forbiddenFrom", "finalRecipient is not the identity's address"));
    }
    let extension_fields = new.extension_fields.unwrap_or_default();
    if !extension_fields.keys().all(|name| is_extension_name(name)) {
        return Err(SetError::invalid_property("extensionFields", "a field name is not allowed"));
    }
    let mut texts =
        extension_fields.keys().chain(extension_fields.values()).chain(&new.reporting_ua);
    if texts.any(|text| text.len() > MAX_FIELD_LEN) {
        return Err(SetError::new("tooLarge", format!("a field exceeds {MAX_FIELD_LEN} bytes")));
    }
    Ok(MdnSpec {
        name: identity["name"].as_str().unwrap_or_default().to_owned(),
        from: from.to_owned(),
        disposition_mode: format!("{action_mode}/{}", sending_mode.replace("mdn", "MDN")),
        disposition_type,
        subject: new.subject,
        text: new.text_body,
        reporting_ua: new.reporting_ua,
        extension_fields,
        include_original: new.include_original_message.unwrap_or(false),
        ..MdnSpec::default()
    })
}

fn is_extension_name(name: &str) -> bool {
    let is_token = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    is_token && !name.is_empty() && !parse::is_standard_field(name)
}

/// Sets the keyword before it submits the MDN, so that only one of several concurrent requests
/// sends it. The keyword is removed again if the submission fails.
async fn submit_once(
    mail: &MailAccount,
    email: &Email,
    request: SubmissionRequest,
) -> Result<(), SetError> {
    if !change_keyword(mail, email, FlagChange::Add).await? {
        return Err(SetError::new("mdnAlreadySent", "the receipt was already sent or declined"));
    }
    let Err(error) = mail.context.submission_service.submit(request).await else { return Ok(()) };
    change_keyword(mail, email, FlagChange::Remove).await?;
    Err(submission_error(error))
}

/// Adds or removes the keyword, and returns whether that changed the email.
async fn change_keyword(
    mail: &MailAccount,
    email: &Email,
    change: FlagChange,
) -> Result<bool, SetError> {
    let flags = vec![(change, Flags { system: 0, keywords: vec![KEYWORD.to_owned()] })];
    let edits = [(email.id, EmailEdit::Update { flags, to: None })];
    let mut edited = mail.writer().edit_emails(&mail.rights, &edits, None).await?;
    let location = edited.value.outcomes.pop().transpose().map_err(email_set::to_set_error)?;
    Ok(location.flatten().is_some_and(|location| location.flags_changed))
}
