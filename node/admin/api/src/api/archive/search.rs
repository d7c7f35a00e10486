//! Archive search and export, for users who have the right to search.

use std::{io, sync::Arc};

use axum::{
    Json,
    body::Body,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_archive::{
    ArchiveSearcher, ArchivedMessageContent, SearchQuery, api::ArchiveSearchResults,
};
use posthouse_directory::name;
use posthouse_store::Direction;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{archive, find_user};
use crate::{
    Caller, HttpContext, Problem,
    problem::{Params, PathParams},
};

/// The user on whose behalf the archive is searched.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OnBehalfOf {
    /// The user on whose behalf to search, who must have the right to search the archive. Only a
    /// node's command line uses this parameter, because it has no such right of its own.
    by: Option<String>,
}

/// The search criteria, all of which must match. Text is matched as a substring, ignoring case.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ArchiveQuery {
    /// Matches mail accepted at or after this time, in milliseconds since the Unix epoch.
    since: Option<u64>,
    /// Matches mail accepted before this time.
    before: Option<u64>,
    /// Matches the envelope sender, the From header or the authenticated user.
    sender: Option<String>,
    /// Matches original and final recipients, including Bcc recipients.
    recipient: Option<String>,
    /// Matches the sender or a recipient.
    person: Option<String>,
    /// Matches the subject.
    subject: Option<String>,
    /// Words that must all occur in the body or the subject.
    words: Option<String>,
    /// `in`, `out`, `internal` or `relayed`.
    #[param(value_type = Option<String>)]
    direction: Option<Direction>,
}

/// The page to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ArchivePage {
    /// The `next` value of the previous page.
    from: Option<String>,
    /// The maximum number of messages, up to 200. The default is 50.
    limit: Option<usize>,
}

impl From<ArchiveQuery> for SearchQuery {
    fn from(query: ArchiveQuery) -> Self {
        let ArchiveQuery { since, before, sender, recipient, person, subject, words, direction } =
            query;
        let [sender, recipient, person] =
            [sender, recipient, person].map(|text| name::search_text(&text.unwrap_or_default()));
        let [subject, words] = [subject, words].map(Option::unwrap_or_default);
        Self { since, before, sender, recipient, person, subject, words, direction }
    }
}

/// Returns a searcher if the caller has the right to search the archive. App passwords never have
/// that right, because they are stored on devices.
pub(crate) fn authorize_search(
    context: &HttpContext,
    caller: &Caller,
    by: Option<&str>,
) -> Result<ArchiveSearcher, Problem> {
    caller.check_rights_apply()?;
    let account = match (&caller.account, by) {
        (Some(account), _) => (!caller.uses_app_password).then_some(account.id),
        (None, Some(name)) => Some(find_user(context, "by", name)?),
        (None, None) => None,
    };
    account.and_then(|id| archive(context).searcher(caller.actor.clone(), id)).ok_or_else(|| {
        let actor = posthouse_accounts::account::actor_name(&context.directory, &caller.actor);
        tracing::warn!(target: "security", %actor, "archive search denied: permission missing");
        Problem::forbidden("you do not have permission to search the archive")
            .remedy("A full administrator can grant this permission to individual users.")
    })
}

fn download_response(kind: &str, name: &str, body: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, kind.to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
        (header::CONTENT_ENCODING, "identity".to_owned()),
    ];
    (headers, body).into_response()
}

/// Searches the archive. Every search is recorded in the audit log.
#[operation(GET "/archive/messages", SearchArchive, tag = "archive",
    params(ArchiveQuery, ArchivePage, OnBehalfOf))]
async fn search_archive(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(query): Params<ArchiveQuery>,
    Params(page): Params<ArchivePage>,
    Params(name): Params<OnBehalfOf>,
) -> Result<Json<ArchiveSearchResults>, Problem> {
    let searcher = authorize_search(&context, &caller, name.by.as_deref())?;
    let found =
        searcher.search(&query.into(), page.from.as_deref(), page.limit.unwrap_or(50)).await?;
    Ok(Json(ArchiveSearchResults {
        items: found.messages,
        next: found.next,
        damaged: found.damaged,
        unexamined: found.unexamined,
        archiving_disabled: !posthouse_archive::is_enabled(&context.directory),
    }))
}

/// Returns the envelope and text of an archived message. The access is recorded in the audit log.
#[operation(GET "/archive/messages/{id}", SearchArchive, tag = "archive")]
async fn open_archived(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<String>,
    Params(name): Params<OnBehalfOf>,
) -> Result<Json<ArchivedMessageContent>, Problem> {
    let (envelope, message) =
        authorize_search(&context, &caller, name.by.as_deref())?.read(&id).await?;
    let opened =
        context.env.blocking(move || ArchivedMessageContent::new(envelope, &message)).await;
    opened.map(Json).map_err(|error| Problem::internal(&error))
}

/// Downloads an archived message exactly as it was accepted. The access is recorded in the audit
/// log.
#[operation(GET "/archive/messages/{id}/file", SearchArchive, tag = "archive",
    responses((status = 200, body = Vec<u8>, content_type = "application/octet-stream")))]
async fn take_archived(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<String>,
    Params(name): Params<OnBehalfOf>,
) -> Result<Response, Problem> {
    let (envelope, message) =
        authorize_search(&context, &caller, name.by.as_deref())?.read(&id).await?;
    Ok(download_response(
        "application/octet-stream",
        &format!("{}.eml", envelope.id),
        message.into(),
    ))
}

/// Exports all results of a search, with envelopes and hashes. The audit log records the query when
/// the export starts, and the export's fingerprint (the hash of its checksum file) when it ends.
#[operation(GET "/archive/export", SearchArchive, tag = "archive",
    params(ArchiveQuery, OnBehalfOf),
    responses((status = 200, body = Vec<u8>, content_type = "application/zip")))]
async fn export_archive(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(query): Params<ArchiveQuery>,
    Params(name): Params<OnBehalfOf>,
) -> Result<Response, Problem> {
    let export =
        authorize_search(&context, &caller, name.by.as_deref())?.export(&query.into()).await?;
    let chunks = futures_util::stream::unfold(export.stream(), |mut chunks| async move {
        let chunk = chunks.recv().await?;
        Some((chunk.map_err(io::Error::other), chunks))
    });
    Ok(download_response("application/zip", "archive.zip", Body::from_stream(chunks)))
}
