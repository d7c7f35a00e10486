//! The archive for those who have the right to search it.

use std::{io, sync::Arc};

use axum::{
    Json,
    body::Body,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use posthouse_archive::{ArchivedMessage, OpenedMessage, Question, Searcher};
use posthouse_store::Direction;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{archive, user_named};
use crate::{
    Caller, Context, Problem,
    problem::{At, Params},
};

/// Whose right is used.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct InTheName {
    /// Only for the command line of a node, which has no right of its own: a user who has it.
    by: Option<String>,
}

/// What is looked for: all of it has to hold. Parts are enough, in any case.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ArchiveQuery {
    /// Accepted from this time on, in milliseconds since the Unix epoch.
    since: Option<u64>,
    /// Accepted before this time.
    before: Option<u64>,
    /// In the envelope, in From, or signed on.
    sender: Option<String>,
    /// As given or as reached, hidden ones too.
    recipient: Option<String>,
    /// Sender or recipient.
    person: Option<String>,
    /// In the subject.
    subject: Option<String>,
    /// Each of them in the text or the subject.
    words: Option<String>,
    /// `in`, `out`, `internal` or `relayed`.
    #[param(value_type = Option<String>)]
    direction: Option<Direction>,
}

/// Which page.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ArchivePage {
    /// `next` of the page before.
    from: Option<String>,
    /// At most so many, up to 200; 50 if left out.
    limit: Option<usize>,
}

/// A page of what was found.
#[derive(Serialize, ToSchema)]
pub(crate) struct ArchiveFound {
    /// The newest first.
    items: Vec<ArchivedMessage>,
    /// Where the next page begins.
    next: Option<String>,
    /// Records that were passed over because they are not what they were.
    damaged: u32,
}

impl From<ArchiveQuery> for Question {
    fn from(query: ArchiveQuery) -> Self {
        let ArchiveQuery { since, before, sender, recipient, person, subject, words, direction } =
            query;
        let [sender, recipient, person, subject, words] =
            [sender, recipient, person, subject, words].map(Option::unwrap_or_default);
        Self { since, before, sender, recipient, person, subject, words, direction }
    }
}

/// Refuses who has not the right. It is not given to what is kept in some device.
pub(crate) fn searcher(
    context: &Context,
    caller: &Caller,
    by: Option<&str>,
) -> Result<Searcher, Problem> {
    let account = match (&caller.account, by) {
        (Some(account), _) => Some(account.id).filter(|_| !caller.reads_only),
        (None, Some(name)) => Some(user_named(context, "by", name)?),
        (None, None) => None,
    };
    account.and_then(|id| archive(context).searcher(caller.actor.clone(), id)).ok_or_else(|| {
        tracing::warn!(target: "security", actor = ?caller.actor, "refused: no right to search the archive");
        Problem::forbidden("the right to search the archive is missing")
            .remedy("A full administrator grants it to a user by name.")
    })
}

fn download(kind: &str, name: &str, body: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, kind.to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
        (header::CONTENT_ENCODING, "identity".to_owned()),
    ];
    (headers, body).into_response()
}

/// Searches the archive. Each search is in the audit log.
#[utoipa::path(get, path = "/archive/messages", tag = "archive", params(ArchiveQuery, ArchivePage, InTheName),
    responses((status = 200, body = ArchiveFound)))]
pub(crate) async fn search_archive(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(query): Params<ArchiveQuery>,
    Params(page): Params<ArchivePage>,
    Params(name): Params<InTheName>,
) -> Result<Json<ArchiveFound>, Problem> {
    let searcher = searcher(&context, &caller, name.by.as_deref())?;
    let found =
        searcher.search(&query.into(), page.from.as_deref(), page.limit.unwrap_or(50)).await?;
    Ok(Json(ArchiveFound { items: found.messages, next: found.next, damaged: found.damaged }))
}

/// Envelope and text of an archived message. That it was read is in the audit log.
#[utoipa::path(get, path = "/archive/messages/{id}", tag = "archive", params(("id" = String, Path), InTheName),
    responses((status = 200, body = OpenedMessage)))]
pub(crate) async fn open_archived(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<String>,
    Params(name): Params<InTheName>,
) -> Result<Json<OpenedMessage>, Problem> {
    let (envelope, message) = searcher(&context, &caller, name.by.as_deref())?.read(&id).await?;
    let opened = context.env.blocking(move || OpenedMessage::of(envelope, &message)).await;
    opened.map(Json).map_err(|error| Problem::internal(&error))
}

/// An archived message as it was accepted. That it was read is in the audit log.
#[utoipa::path(get, path = "/archive/messages/{id}/file", tag = "archive", params(("id" = String, Path), InTheName),
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream")))]
pub(crate) async fn take_archived(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<String>,
    Params(name): Params<InTheName>,
) -> Result<Response, Problem> {
    let (envelope, message) = searcher(&context, &caller, name.by.as_deref())?.read(&id).await?;
    Ok(download("application/octet-stream", &format!("{}.eml", envelope.id), message.into()))
}

/// All that a search finds, with envelopes and hashes. The audit log gets the question first, and at the end the fingerprint.
#[utoipa::path(get, path = "/archive/export", tag = "archive", params(ArchiveQuery, InTheName),
    responses((status = 200, body = Vec<u8>, content_type = "application/zip")))]
pub(crate) async fn export_archive(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(query): Params<ArchiveQuery>,
    Params(name): Params<InTheName>,
) -> Result<Response, Problem> {
    let export = searcher(&context, &caller, name.by.as_deref())?.export(&query.into()).await?;
    let pieces = futures_util::stream::unfold(export.pieces(), |mut pieces| async move {
        let piece = pieces.recv().await?;
        Some((piece.map_err(io::Error::other), pieces))
    });
    Ok(download("application/zip", "archive.zip", Body::from_stream(pieces)))
}
