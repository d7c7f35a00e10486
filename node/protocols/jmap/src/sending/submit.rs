//! `EmailSubmission/set`: submits messages and cancels submissions.

use std::{collections::BTreeMap, time::Duration};

use axum::body::Bytes;
use posthouse_directory::Access;
use posthouse_mime::{Structure, decode_words};
use posthouse_store::{
    Email, FolderId, FolderUse, Holding, Letter, MailboxId, Part, Refusal, Request, Response,
    Submission, SubmissionChange, Submissions, UndoStatus, Unsent,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    envelope::{Address, Envelope},
    identity, only,
    submission::{self, Note},
    text_of,
};
use crate::{
    codec::{Object, Set, SetError, arguments},
    mail::{Mail, ids},
    serve::{Answer, Call, Context, Viewer},
};

/// The period after sending during which an identical submission is treated as a retry.
const REPEATED: Duration = Duration::from_secs(24 * 3600);
/// The maximum number of characters of the subject that are stored with a submission.
const MAX_SUBJECT: usize = 200;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Afterwards {
    on_success_update_email: Option<BTreeMap<String, Object>>,
    on_success_destroy_email: Option<Vec<String>>,
}

pub(super) fn max_attachments(context: &Context, viewer: &Viewer) -> Option<u64> {
    context.directory.appearance(viewer.identity.account.domain).max_attachment_bytes
}

pub(super) async fn set(call: &mut Call, all: Object) -> Answer {
    let (set, afterwards): (_, Afterwards) = (Set::read(&all)?, arguments(&all)?);
    let patches = afterwards.on_success_update_email.unwrap_or_default();
    let mut found = submission::all(call).await?;
    let mut answer = set.begin(&submission::state_of(&found))?;
    // This maps each successful submission, by its id or `#` and its creation id, to its email id.
    let mut emails = BTreeMap::new();
    for (name, new) in &set.create {
        let reference = format!("#{name}");
        let patch = patches.get(&reference);
        let outcome = create(call, new, patch).await.map(|(taken, note)| {
            call.created.insert(name.clone(), submission::id_of(&taken));
            let mut record = submission::record(&taken, &note);
            record.as_object_mut().into_iter().for_each(|all| {
                all.retain(|name, _| name != "subject" && new.get(name).is_none_or(Value::is_null));
            });
            emails.insert(reference, note.email);
            record
        });
        answer.created(name, outcome);
    }
    if !set.create.is_empty() && set.update.len() + set.destroy.len() > 0 {
        found = submission::all(call).await.unwrap_or(found);
    }
    for (id, changes) in &set.update {
        let outcome = change(call, &found, id, Some(changes)).await;
        answer.updated(
            id,
            outcome.map(|email| emails.insert(id.clone(), email)).map(|_| Value::Null),
        );
    }
    for id in &set.destroy {
        let outcome = change(call, &found, id, None).await;
        answer.destroyed(id, outcome.map(|email| drop(emails.insert(id.clone(), email))));
    }
    let update = patches
        .into_iter()
        .filter_map(|(id, patch)| Some((emails.get(&id)?.clone(), patch.into())));
    let destroy = afterwards.on_success_destroy_email.iter().flatten();
    let (update, destroy): (Object, Vec<_>) =
        (update.collect(), destroy.filter_map(|id| emails.get(id)).collect());
    if update.len() + destroy.len() > 0 {
        let next = json!({ "accountId": call.account.id(), "update": update, "destroy": destroy });
        call.then.push(("Email/set", next.as_object().cloned().unwrap_or_default()));
    }
    // Completed changes must be reported even if the store has become unavailable.
    let state = submission::state(&call.context, &call.viewer).await;
    Ok(answer.end(&state.unwrap_or_else(|_| submission::state_of(&found))))
}

/// Cancels a submission, or destroys it if `patch` is `None`. Returns the id of its email.
async fn change(
    call: &Call,
    found: &Submissions,
    id: &str,
    patch: Option<&Object>,
) -> Result<String, SetError> {
    let mut same = found.all.iter().filter(|(_, one)| submission::id_of(one) == call.id(id));
    let Some((store, one, note)) =
        same.find_map(|(store, one)| Some((*store, one, Note::of(call, one)?)))
    else {
        return Err(match found.some_missing {
            true => SetError::new("serverUnavailable", "a part of the server does not answer"),
            false => SetError::not_found(),
        });
    };
    let change = match patch {
        None => SubmissionChange::Forget(one.id),
        Some(patch) => {
            let (record, mut patch) = (submission::record(one, &note), patch.clone());
            patch.retain(|name, value| record.get(name) != Some(value));
            only(&["undoStatus"], &patch)?;
            match patch.get("undoStatus") {
                None => return Ok(note.email),
                Some(status) if status == "canceled" => SubmissionChange::Cancel(one.id),
                Some(_) => return Err(SetError::invalid("undoStatus", "can only become canceled")),
            }
        }
    };
    match call.context.stores.request_in(store, Request::ChangeSubmission(change)).await? {
        Response::Refused(Refusal::Changed) => {
            Err(SetError::new("cannotUnsend", "it has gone already"))
        }
        Response::Refused(refusal) => Err(refusal.into()),
        _ => {
            if patch.is_some() {
                call.context.post.note_cancelled(one);
            }
            Ok(note.email)
        }
    }
}

/// Returns a key that is the same for a retried request, regardless of the release time.
fn key(call: &Call, email: &str, identity: &str, envelope: Option<&Envelope>) -> u128 {
    let all = envelope.into_iter().flat_map(|envelope| &envelope.rcpt_to);
    let mut recipients: Vec<&str> = all.map(|one| one.email.as_str()).collect();
    recipients.sort_unstable();
    let hash = blake3::hash(
        json!([call.account.id(), email, identity, recipients]).to_string().as_bytes(),
    );
    u128::from_be_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default())
}

/// Submits an email. `patch` is the client's `onSuccessUpdateEmail` patch for this submission.
async fn create(
    call: &Call,
    new: &Object,
    patch: Option<&Object>,
) -> Result<(Submission, Note), SetError> {
    let (context, viewer) = (&call.context, &call.viewer);
    only(&["identityId", "emailId", "envelope"], new)?;
    let (identity, email) =
        (call.id(text_of(new, "identityId")?), call.id(text_of(new, "emailId")?));
    let given = new.get("envelope").map(Option::<Envelope>::deserialize).transpose();
    let given = given.map_err(|why| SetError::invalid("envelope", why.to_string()))?.flatten();
    let (owner, key) = (MailboxId(viewer.id().0), key(call, email, identity, given.as_ref()));
    let now = context.env.clock.now();

    // Duplicates are detected before the email is read, because the first attempt may have
    // destroyed the email.
    let earlier = context.stores.submissions(owner, Some(key), true).await?.all;
    let counts = |one: &&Submission| match one.status {
        UndoStatus::Pending => true,
        UndoStatus::Final => now < one.send_at.after(REPEATED),
        UndoStatus::Cancelled => false,
    };
    let mut counting = earlier.iter().map(|(_, one)| one).filter(counts);
    if let Some(first) = counting.find_map(|one| Some((one.clone(), Note::of(call, one)?))) {
        return Ok(first);
    }

    let writer = identity::find(call, identity);
    let writer =
        writer.ok_or_else(|| SetError::invalid("identityId", "there is no such identity"))?;
    let (found, structure, message) = load(call, email).await?;
    let is_filed = is_filed(call, found.folder, patch).await?;
    if let Some(most) =
        max_attachments(context, viewer).filter(|most| attached(&structure.root) > *most)
    {
        let error =
            SetError::new("tooLarge", format!("attachments may have {most} bytes together"));
        return Err(error.with("maxSize", json!(most)));
    }
    let address = writer["email"].as_str().unwrap_or_default();
    let envelope = given.unwrap_or_else(|| Envelope::of(address, &structure.envelope));
    if envelope.rcpt_to.is_empty() {
        return Err(SetError::new("noRecipients", "the message is to nobody"));
    }
    let subject = decode_words(structure.envelope.subject.as_deref().unwrap_or_default());
    let note = Note {
        account: call.account.id(),
        identity: identity.to_owned(),
        email: email.to_owned(),
        thread: ids::thread(found.thread),
        subject: subject.chars().take(MAX_SUBJECT).collect(),
        envelope,
    };
    let letter = Letter {
        holding: Holding {
            owner,
            key,
            known: earlier.iter().map(|(_, one)| one.id).collect(),
            until: note.envelope.until(now)?,
            note: json!(note).to_string(),
        },
        acting: viewer.identity.acting.as_ref().map(|person| MailboxId(person.id.0)),
        client: viewer.client,
        from: note.envelope.mail_from.for_smtp(),
        to: note.envelope.rcpt_to.iter().map(Address::for_smtp).collect(),
        message,
        filed_in: is_filed.then(|| call.account.mailbox()),
    };
    match context.post.submit(letter).await.map_err(refused)? {
        // A retry overtook this request and was then cancelled. The call fails so that the email
        // remains a draft.
        taken if taken.status == UndoStatus::Cancelled => {
            Err(SetError::forbidden("it was called back"))
        }
        taken => Ok((taken, note)),
    }
}

/// Returns whether the patch moves the email from the folder `from` to the Sent folder of another
/// user's account, and the viewer is allowed to do so.
async fn is_filed(call: &Call, from: FolderId, patch: Option<&Object>) -> Result<bool, SetError> {
    let Some(patch) = patch.filter(|_| !call.account.is_own()) else { return Ok(false) };
    let mut record = Object::from_iter([
        ("mailboxIds".to_owned(), json!({ ids::folder(from): true })),
        ("keywords".to_owned(), json!({})),
    ]);
    let may_write = |folder| call.account.access(folder) >= Some(Access::Write);
    if crate::codec::patch(&mut record, patch).is_err() || record.len() > 2 || !may_write(from) {
        return Ok(false);
    }
    let folders = Mail::of(call).await?.emails.folders().await?.value;
    let mut sent =
        folders.iter().map(|one| &one.folder).filter(|one| one.purpose == FolderUse::Sent);
    let goes_there = |id| record.get("mailboxIds") == Some(&json!({ ids::folder(id): true }));
    Ok(sent.any(|folder| may_write(folder.id) && goes_there(folder.id)))
}

/// Returns an email with its MIME structure and its raw message.
async fn load(call: &Call, id: &str) -> Result<(Email, Structure, Bytes), SetError> {
    let missing = || SetError::invalid("emailId", "there is no such email");
    let mail = Mail::of(call).await?;
    let email = mail.email(id).await?.ok_or_else(missing)?;
    let message = mail.bytes(&email).await?.ok_or_else(missing)?;
    let read = call.context.env.blocking(move || (Structure::parse(&message), message)).await;
    let (structure, message) = read.map_err(|why| SetError::new("serverUnavailable", why))?;
    Ok((email, structure, message))
}

/// Returns the approximate decoded size in bytes of all parts other than the body text.
fn attached(part: &Part) -> u64 {
    if !part.children.is_empty() {
        return part.children.iter().map(attached).sum();
    }
    let is_text = part.kind == "text" && part.file_name().is_none();
    let stored = u64::from(part.end.saturating_sub(part.body));
    match part.encoding.as_str() {
        _ if is_text => 0,
        // The padding is not inspected, so its maximum of two bytes is subtracted.
        "base64" => (stored.saturating_sub(2 * u64::from(part.lines)) / 4 * 3).saturating_sub(2),
        _ => stored,
    }
}

fn refused(why: Unsent) -> SetError {
    match why {
        Unsent::Sender(text) => SetError::new("forbiddenMailFrom", text),
        Unsent::From(text) => SetError::new("forbiddenFrom", text),
        Unsent::Recipients(all) => {
            let reasons: Vec<_> = all.iter().map(|(who, why)| format!("{who}: {why}")).collect();
            let addresses: Vec<_> = all.into_iter().map(|(who, _)| who).collect();
            SetError::new("invalidRecipients", reasons.join("; "))
                .with("invalidRecipients", json!(addresses))
        }
        Unsent::TooMany(most) => {
            SetError::new("tooManyRecipients", format!("at most {most} recipients"))
                .with("maxRecipients", json!(most))
        }
        Unsent::TooLarge(most) => {
            SetError::new("tooLarge", format!("a message has at most {most} bytes"))
                .with("maxSize", json!(most))
        }
        Unsent::Malformed(text) => SetError::new("invalidEmail", text),
        Unsent::Parameter(text) => SetError::invalid("envelope", text),
        Unsent::Limit(text) => SetError::new("rateLimit", text),
        Unsent::Forbidden(text) => SetError::new("forbiddenToSend", text),
        Unsent::NotNow(text) => SetError::new("serverUnavailable", text),
    }
}
