//! Creates emails by composing them from properties, by importing them or by copying them.

use std::collections::BTreeMap;

use axum::body::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_directory::Access;
use posthouse_mime::{Date, Header};
use posthouse_store::{EmailError, FolderId, Message, ModSeq, NewEmail, Refusal};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Mail, blobs,
    email::is_message,
    filter::timestamp,
    ids, keywords,
    message::{
        Letter,
        compose::{Draft, Stamp},
        properties::{Room, Teller, Wishes},
    },
    most_bytes,
    work::apart,
};
use crate::{
    codec::{MethodError, Object, Set, SetAnswer, SetError, arguments, limits},
    serve::{Answer, Call},
};

/// The state of one method call that modifies emails.
pub(super) struct Changing {
    pub(super) mail: Mail,
    pub(super) answer: SetAnswer,
    /// The state that the first change requires, from `ifInState`.
    pub(super) only_in: Option<ModSeq>,
    pub(super) state: ModSeq,
    pub(super) has_changed: bool,
}

impl Changing {
    pub(super) async fn begin(
        call: &Call,
        if_in_state: Option<String>,
    ) -> Result<Self, MethodError> {
        let mail = Mail::of(call).await?;
        let state = mail.emails.state().await?.state;
        let only_in = if_in_state.as_ref().map(|_| state);
        let answer = Set { if_in_state, ..Set::default() }.begin(&mail.state(state))?;
        Ok(Self { mail, answer, only_in, state, has_changed: false })
    }

    pub(super) fn changed(&mut self, state: ModSeq) {
        (self.only_in, self.state, self.has_changed) = (None, state, true);
    }

    /// Turns a state mismatch or server failure into a method error if nothing has been changed
    /// yet. The call then stops, so the old draft is not destroyed when its replacement could not
    /// be stored.
    pub(super) fn or_fail<T>(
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

    pub(super) fn tell_created(
        &mut self,
        name: &str,
        outcome: Result<Value, SetError>,
    ) -> Result<(), MethodError> {
        let outcome = self.or_fail(outcome)?;
        self.answer.created(name, outcome);
        Ok(())
    }

    pub(super) fn end(self) -> Value {
        self.answer.end(&self.mail.state(self.state))
    }

    /// Completes the response of a method that only creates records.
    fn end_created(self) -> Value {
        let mut answer = self.end();
        if let Some(all) = answer.as_object_mut() {
            all.retain(|name, _| {
                ["oldState", "newState", "created", "notCreated"].contains(&name.as_str())
            });
        }
        answer
    }

    /// Returns a new email with its folder, keywords and received time set, and an empty message.
    fn place(
        &self,
        call: &Call,
        email: &Object,
        received: Option<Timestamp>,
    ) -> Result<NewEmail, SetError> {
        let given = |name: &str| email.get(name).unwrap_or(&Value::Null);
        let folder = one_folder(call, given("mailboxIds"))?;
        match self.mail.right(folder) {
            None => return Err(no_folder()),
            Some(access) if access < Access::Write => {
                return Err(SetError::forbidden("you may not add to this folder"));
            }
            Some(_) => {}
        }
        let received = match given("receivedAt") {
            Value::Null => received.unwrap_or_else(|| call.context.env.clock.now()),
            date => {
                timestamp(date).ok_or_else(|| SetError::invalid("receivedAt", "it is no date"))?
            }
        };
        Ok(NewEmail {
            folder,
            message: Message(Bytes::new()),
            flags: keywords::flags(given("keywords"))?,
            received,
        })
    }

    async fn add(&mut self, new: NewEmail, bytes: Bytes) -> Result<Value, SetError> {
        let created = match self
            .mail
            .emails
            .create(NewEmail { message: Message(bytes), ..new }, self.only_in)
            .await
        {
            Err(EmailError::Refused(Refusal::NoSuchFolder)) => return Err(no_folder()),
            created => created?,
        };
        self.changed(created.state);
        let new = created.value;
        Ok(json!({
            "id": ids::email(new.id), "blobId": blobs::of_email(new.id), "threadId": ids::thread(new.thread), "size": new.size,
        }))
    }

    /// Composes and stores a message for `Email/set`.
    pub(super) async fn write(&mut self, call: &Call, email: &Object) -> Result<Value, SetError> {
        let (context, most) = (&call.context, most_bytes(&call.context));
        let too_large = || SetError::new("tooLarge", format!("a message has at most {most} bytes"));
        let (new, said) = (self.place(call, email, None)?, email.clone());
        let draft = apart(context, &call.viewer, move || Draft::read(&said, most)).await??;
        let mut missing = draft.blobs();
        let found = blobs::read_all(&self.mail, &missing, most).await?.ok_or_else(too_large)?;
        missing.retain(|id| !found.contains_key(id));
        if !missing.is_empty() {
            return Err(SetError::new("blobNotFound", "").with("notFound", json!(missing)));
        }
        let address =
            context.directory.address_of(&call.viewer.identity.account).unwrap_or_default();
        let domain =
            address.rsplit_once('@').map(|(_, domain)| domain).filter(|domain| domain.is_ascii());
        let domain = domain.unwrap_or(&context.host).to_owned();
        let stamp = Stamp {
            seconds: context.env.clock.now().seconds(),
            random: context.env.random.u128(),
            domain,
        };
        let letter =
            apart(context, &call.viewer, move || Letter::read(draft.write(&found, &stamp).into()))
                .await?;
        if letter.bytes.len() > most {
            return Err(too_large());
        }
        let mut created = self.add(new, letter.bytes.clone()).await?;
        // The parts of the stored message have new blob ids, which the client needs.
        let place = self.mail.place(created["blobId"].as_str().unwrap_or_default().to_owned());
        let tell = move || {
            let mut told = Object::new();
            let _ = Teller::new(&letter, &place, &Wishes::only("attachments"), &Room::default())
                .complete(&mut told);
            told
        };
        for (name, value) in apart(context, &call.viewer, tell).await.unwrap_or_default() {
            created[name] = value;
        }
        Ok(created)
    }

    async fn import(&mut self, call: &Call, email: &Object) -> Result<Value, SetError> {
        only(email, "blobId")?;
        let id = email.get("blobId").and_then(Value::as_str).unwrap_or_default();
        let bytes = blobs::read(&self.mail, id)
            .await?
            .ok_or_else(|| SetError::invalid("blobId", "there is no such blob"))?;
        let new = self.place(call, email, last_hop(&bytes))?;
        if !is_message(&bytes) {
            return Err(SetError::new("invalidEmail", "it has no header"));
        }
        self.add(new, bytes).await
    }

    async fn copy(&mut self, call: &Call, from: &Mail, email: &Object) -> Result<Value, SetError> {
        only(email, "id")?;
        let id = email
            .get("id")
            .and_then(Value::as_str)
            .ok_or_else(|| SetError::invalid("id", "which email?"))?;
        let original = from.email(call.id(id)).await?.ok_or_else(SetError::not_found)?;
        let mut new = self.place(call, email, Some(original.received))?;
        if !email.contains_key("keywords") {
            new.flags = original.flags.clone();
        }
        self.add(new, from.bytes(&original).await?.ok_or_else(SetError::not_found)?).await
    }
}

/// Rejects all properties except `source`, `mailboxIds`, `keywords` and `receivedAt`.
fn only(email: &Object, source: &str) -> Result<(), SetError> {
    let other = email
        .keys()
        .find(|name| ![source, "mailboxIds", "keywords", "receivedAt"].contains(&name.as_str()));
    other.map_or(Ok(()), |name| Err(SetError::invalid(name, "it cannot be set")))
}

pub(super) fn no_folder() -> SetError {
    SetError::invalid("mailboxIds", "there is no such folder")
}

pub(super) fn too_many_folders() -> SetError {
    SetError::new("tooManyMailboxes", "a message is in one folder")
}

/// Returns the folder that `mailboxIds` specifies. An email is in exactly one folder.
pub(super) fn one_folder(call: &Call, ids: &Value) -> Result<FolderId, SetError> {
    let all = ids.as_object().filter(|all| all.values().all(|value| *value == true));
    match all.map(|all| all.keys().collect::<Vec<_>>()).as_deref() {
        Some([id]) => ids::read_folder(call.id(id)).ok_or_else(no_folder),
        Some([_, ..]) => Err(too_many_folders()),
        _ => Err(SetError::invalid("mailboxIds", "a message is in a folder")),
    }
}

/// Returns the timestamp of the most recent Received header field.
fn last_hop(message: &[u8]) -> Option<Timestamp> {
    let header = Header::of(message.get(..1 << 16).unwrap_or(message));
    let text = header.text(&header.all("Received").next()?);
    Some(Timestamp(u64::try_from(Date::parse(text.rsplit_once(';')?.1)?.seconds()).ok()? * 1000))
}

fn within_limit(emails: &BTreeMap<String, Object>) -> Result<(), MethodError> {
    match emails.len() > limits::SET {
        true => Err(MethodError::new("requestTooLarge", "too many emails")),
        false => Ok(()),
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Import {
    if_in_state: Option<String>,
    emails: BTreeMap<String, Object>,
}

pub(super) async fn import(call: &mut Call, all: Object) -> Answer {
    let Import { if_in_state, emails } = arguments(&all)?;
    within_limit(&emails)?;
    let mut changing = Changing::begin(call, if_in_state).await?;
    for (name, email) in emails {
        let outcome = changing.import(call, &email).await;
        changing.tell_created(&name, outcome)?;
    }
    Ok(changing.end_created())
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Copy {
    from_account_id: String,
    if_from_in_state: Option<String>,
    if_in_state: Option<String>,
    create: BTreeMap<String, Object>,
    on_success_destroy_original: Option<bool>,
    destroy_from_if_in_state: Option<String>,
}

pub(super) async fn copy(call: &mut Call, all: Object) -> Answer {
    let copy: Copy = arguments(&all)?;
    within_limit(&copy.create)?;
    let from = blobs::source(call, &copy.from_account_id).await?;
    if let Some(wanted) = copy.if_from_in_state
        && wanted != from.state(from.emails.state().await?.state)
    {
        return Err(MethodError::new("stateMismatch", ""));
    }
    let (mut changing, mut copied) = (Changing::begin(call, copy.if_in_state).await?, Vec::new());
    for (name, email) in copy.create {
        let outcome = changing.copy(call, &from, &email).await;
        copied.extend(email.get("id").filter(|_| outcome.is_ok()).cloned());
        changing.tell_created(&name, outcome)?;
    }
    if copy.on_success_destroy_original == Some(true) {
        let then = [
            ("accountId", json!(from.account.id())),
            ("ifInState", json!(copy.destroy_from_if_in_state)),
            ("destroy", json!(copied)),
        ];
        call.then.push((
            "Email/set",
            then.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        ));
    }
    let mut answer = changing.end_created();
    answer["fromAccountId"] = json!(from.account.id());
    Ok(answer)
}
