//! Creates emails by composing them from properties, by importing them or by copying them.

use std::collections::BTreeMap;

use axum::body::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_mailbox::MailboxError;
use posthouse_mime::{Date, Header};
use posthouse_store::{FolderId, Message, ModSeq, NewEmail, Refusal};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    MailAccount, blobs,
    blocking::run_blocking,
    email::looks_like_message,
    filter::parse_timestamp,
    ids, keywords, max_message_size,
    message::{
        ParsedMessage,
        compose::{Draft, HeaderDefaults},
        properties::{EmailGetOptions, EmailPropertyBuilder, ResponseBudget},
    },
};
use crate::{
    codec::{MethodError, Object, SetError, SetRequest, SetResponse, limits, parse_arguments},
    server::{MethodCall, MethodResult},
};

/// The state of one method call that modifies emails.
pub(super) struct EmailSetOperation {
    pub(super) mail: MailAccount,
    pub(super) response: SetResponse,
    /// The state that the first change requires, from `ifInState`.
    pub(super) required_state: Option<ModSeq>,
    pub(super) state: ModSeq,
    pub(super) has_changed: bool,
}

impl EmailSetOperation {
    pub(super) async fn begin(
        call: &MethodCall,
        if_in_state: Option<String>,
    ) -> Result<Self, MethodError> {
        let mail = MailAccount::from_call(call).await?;
        let state = mail.emails.state().await?.state;
        let required_state = if_in_state.as_ref().map(|_| state);
        let response = SetRequest { if_in_state, ..SetRequest::default() }
            .begin_response(&mail.state(state))?;
        Ok(Self { mail, response, required_state, state, has_changed: false })
    }

    pub(super) fn record_change(&mut self, state: ModSeq) {
        (self.required_state, self.state, self.has_changed) = (None, state, true);
    }

    /// Turns a state mismatch or server failure into a method error if nothing has been changed
    /// yet. The call then stops, so the old draft is not destroyed when its replacement could not
    /// be stored.
    pub(super) fn escalate_error<T>(
        &self,
        outcome: Result<T, SetError>,
    ) -> Result<Result<T, SetError>, MethodError> {
        let Some(error) = outcome.as_ref().err().filter(|_| !self.has_changed) else {
            return Ok(outcome);
        };
        let description = error.0.get("description").and_then(Value::as_str).unwrap_or_default();
        let mut kinds = ["stateMismatch", "serverUnavailable", "serverFail"].into_iter();
        match kinds.find(|kind| error.0["type"] == *kind) {
            Some(kind) => Err(MethodError::new(kind, description)),
            None => Ok(outcome),
        }
    }

    pub(super) fn report_created(
        &mut self,
        name: &str,
        outcome: Result<Value, SetError>,
    ) -> Result<(), MethodError> {
        let outcome = self.escalate_error(outcome)?;
        self.response.created(name, outcome);
        Ok(())
    }

    pub(super) fn finish(self) -> Value {
        self.response.finish(&self.mail.state(self.state))
    }

    /// Completes the response of a method that only creates records.
    fn finish_create_only(self) -> Value {
        let mut response = self.finish();
        if let Some(all) = response.as_object_mut() {
            all.retain(|name, _| {
                ["oldState", "newState", "created", "notCreated"].contains(&name.as_str())
            });
        }
        response
    }

    /// Returns a new email with its folder, keywords and received time set, and an empty message.
    fn prepare_email(
        &self,
        call: &MethodCall,
        email: &Object,
        received: Option<Timestamp>,
    ) -> Result<NewEmail, SetError> {
        let given = |name: &str| email.get(name).unwrap_or(&Value::Null);
        let folder = parse_single_folder(call, given("mailboxIds"))?;
        // A message that cannot be stored is not composed.
        self.mail.rights.check_writable(folder).map_err(creation_error)?;
        let received = match given("receivedAt") {
            Value::Null => received.unwrap_or_else(|| call.context.env.clock.now()),
            date => parse_timestamp(date).ok_or_else(|| {
                SetError::invalid_property("receivedAt", "the value must be a date")
            })?,
        };
        Ok(NewEmail {
            folder,
            message: Message(Bytes::new()),
            flags: keywords::to_flags(given("keywords"))?,
            received,
        })
    }

    async fn add(&mut self, new: NewEmail, bytes: Bytes) -> Result<Value, SetError> {
        let new = NewEmail { message: Message(bytes), ..new };
        let created =
            self.mail.writer().add_email(&self.mail.rights, new, self.required_state).await;
        let created = created.map_err(creation_error)?;
        self.record_change(created.state);
        let new = created.value;
        Ok(json!({
            "id": ids::email(new.id), "blobId": blobs::email_blob_id(new.id), "threadId": ids::thread(new.thread), "size": new.size,
        }))
    }

    /// Composes and stores a message for `Email/set`.
    pub(super) async fn compose(
        &mut self,
        call: &MethodCall,
        email: &Object,
    ) -> Result<Value, SetError> {
        let (context, max) = (&call.context, max_message_size(&call.context));
        let too_large =
            || SetError::new("tooLarge", format!("the message exceeds the limit of {max} bytes"));
        let (new, submitted) = (self.prepare_email(call, email, None)?, email.clone());
        let draft =
            run_blocking(context, &call.viewer, move || Draft::parse(&submitted, max)).await??;
        let mut missing = draft.blob_ids();
        let found = blobs::read_all(&self.mail, &missing, max).await?.ok_or_else(too_large)?;
        missing.retain(|id| !found.contains_key(id));
        if !missing.is_empty() {
            return Err(SetError::new("blobNotFound", "").with("notFound", json!(missing)));
        }
        let address =
            context.directory.address_of(&call.viewer.identity.account).unwrap_or_default();
        let domain =
            address.rsplit_once('@').map(|(_, domain)| domain).filter(|domain| domain.is_ascii());
        let domain = domain.unwrap_or(&context.host).to_owned();
        let defaults = HeaderDefaults {
            seconds: context.env.clock.now().seconds(),
            random: context.env.random.u128(),
            domain,
        };
        let message = run_blocking(context, &call.viewer, move || {
            ParsedMessage::parse(draft.write(&found, &defaults).into())
        })
        .await?;
        if message.bytes.len() > max {
            return Err(too_large());
        }
        let mut created = self.add(new, message.bytes.clone()).await?;
        // The parts of the stored message have new blob ids, which the client needs.
        let location =
            self.mail.message_location(created["blobId"].as_str().unwrap_or_default().to_owned());
        let list_attachments = move || {
            let mut properties = Object::new();
            let _ = EmailPropertyBuilder::new(
                &message,
                &location,
                &EmailGetOptions::for_property("attachments"),
                &ResponseBudget::default(),
            )
            .add_properties(&mut properties);
            properties
        };
        for (name, value) in
            run_blocking(context, &call.viewer, list_attachments).await.unwrap_or_default()
        {
            created[name] = value;
        }
        Ok(created)
    }

    async fn import(&mut self, call: &MethodCall, email: &Object) -> Result<Value, SetError> {
        check_properties(email, "blobId")?;
        let id = email.get("blobId").and_then(Value::as_str).unwrap_or_default();
        let bytes = blobs::read(&self.mail, id)
            .await?
            .ok_or_else(|| SetError::invalid_property("blobId", "the blob does not exist"))?;
        let new = self.prepare_email(call, email, last_received_time(&bytes))?;
        if !looks_like_message(&bytes) {
            return Err(SetError::new("invalidEmail", "the message has no header"));
        }
        self.add(new, bytes).await
    }

    async fn copy(
        &mut self,
        call: &MethodCall,
        from: &MailAccount,
        email: &Object,
    ) -> Result<Value, SetError> {
        check_properties(email, "id")?;
        let id = email
            .get("id")
            .and_then(Value::as_str)
            .ok_or_else(|| SetError::invalid_property("id", "the email id is required"))?;
        let original = from.email(call.resolve_id(id)).await?.ok_or_else(SetError::not_found)?;
        let mut new = self.prepare_email(call, email, Some(original.received))?;
        if !email.contains_key("keywords") {
            new.flags = original.flags.clone();
        }
        self.add(new, from.message_bytes(&original).await?.ok_or_else(SetError::not_found)?).await
    }
}

/// Rejects all properties except `source`, `mailboxIds`, `keywords` and `receivedAt`.
fn check_properties(email: &Object, source: &str) -> Result<(), SetError> {
    let other = email
        .keys()
        .find(|name| ![source, "mailboxIds", "keywords", "receivedAt"].contains(&name.as_str()));
    other.map_or(Ok(()), |name| Err(SetError::invalid_property(name, "the property cannot be set")))
}

fn creation_error(error: MailboxError) -> SetError {
    match error {
        MailboxError::Refused(Refusal::NoSuchFolder) => no_such_folder(),
        MailboxError::Denied => {
            SetError::forbidden("you do not have permission to add messages to this folder")
        }
        other => other.into(),
    }
}

pub(super) fn no_such_folder() -> SetError {
    SetError::invalid_property("mailboxIds", "the folder does not exist")
}

pub(super) fn too_many_folders() -> SetError {
    SetError::new("tooManyMailboxes", "a message can be in only one folder")
}

/// Returns the folder that `mailboxIds` specifies. An email is in exactly one folder.
pub(super) fn parse_single_folder(call: &MethodCall, ids: &Value) -> Result<FolderId, SetError> {
    let all = ids.as_object().filter(|all| all.values().all(|value| *value == true));
    match all.map(|all| all.keys().collect::<Vec<_>>()).as_deref() {
        Some([id]) => ids::parse_folder(call.resolve_id(id)).ok_or_else(no_such_folder),
        Some([_, ..]) => Err(too_many_folders()),
        _ => Err(SetError::invalid_property("mailboxIds", "a message must be in a folder")),
    }
}

/// Returns the timestamp of the most recent Received header field.
fn last_received_time(message: &[u8]) -> Option<Timestamp> {
    let header = Header::parse(message.get(..1 << 16).unwrap_or(message));
    let text = header.text(&header.all("Received").next()?);
    Some(Timestamp(u64::try_from(Date::parse(text.rsplit_once(';')?.1)?.seconds()).ok()? * 1000))
}

fn check_set_limit(emails: &BTreeMap<String, Object>) -> Result<(), MethodError> {
    match emails.len() > limits::MAX_OBJECTS_IN_SET {
        true => Err(MethodError::new("requestTooLarge", "too many emails")),
        false => Ok(()),
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EmailImportRequest {
    if_in_state: Option<String>,
    emails: BTreeMap<String, Object>,
}

pub(super) async fn import(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let EmailImportRequest { if_in_state, emails } = parse_arguments(&arguments)?;
    check_set_limit(&emails)?;
    let mut operation = EmailSetOperation::begin(call, if_in_state).await?;
    for (name, email) in emails {
        let outcome = operation.import(call, &email).await;
        operation.report_created(&name, outcome)?;
    }
    Ok(operation.finish_create_only())
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct EmailCopyRequest {
    from_account_id: String,
    if_from_in_state: Option<String>,
    if_in_state: Option<String>,
    create: BTreeMap<String, Object>,
    on_success_destroy_original: Option<bool>,
    destroy_from_if_in_state: Option<String>,
}

pub(super) async fn copy(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let copy: EmailCopyRequest = parse_arguments(&arguments)?;
    check_set_limit(&copy.create)?;
    let from = blobs::open_source_account(call, &copy.from_account_id).await?;
    if let Some(expected) = copy.if_from_in_state
        && expected != from.state(from.emails.state().await?.state)
    {
        return Err(MethodError::new("stateMismatch", ""));
    }
    let (mut operation, mut copied) =
        (EmailSetOperation::begin(call, copy.if_in_state).await?, Vec::new());
    for (name, email) in copy.create {
        let outcome = operation.copy(call, &from, &email).await;
        copied.extend(email.get("id").filter(|_| outcome.is_ok()).cloned());
        operation.report_created(&name, outcome)?;
    }
    if copy.on_success_destroy_original == Some(true) {
        let implicit_set = [
            ("accountId", json!(from.account.id())),
            ("ifInState", json!(copy.destroy_from_if_in_state)),
            ("destroy", json!(copied)),
        ];
        call.implicit_calls.push((
            "Email/set",
            implicit_set.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        ));
    }
    let mut response = operation.finish_create_only();
    response["fromAccountId"] = json!(from.account.id());
    Ok(response)
}
