//! Searches and exports the audit log.

use std::{cell::RefCell, collections::HashMap, io, sync::Arc};

use axum::{
    Json,
    body::Body,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt, stream};
use posthouse_accounts::account::actor_name;
use posthouse_api_macros::operation;
use posthouse_api_types::{AuditChange, AuditEntryView, AuditRevert, format_utc};
use posthouse_directory::{Actor, AuditEntry, ChangeError, Difference, ValueChange};
use posthouse_import::csv;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{HttpContext, Problem, problem::Params, validate};

/// The number of entries that an export reads at a time.
const EXPORT_BATCH_SIZE: usize = 2_000;
const CSV_COLUMNS: [&str; 6] = ["Entry", "Time (UTC)", "Actor", "Object", "Action", "Changes"];

/// The criteria, all of which must match.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct AuditFilter {
    /// Matches entries whose text, values or actor contain this text, ignoring case.
    #[serde(default)]
    search: String,
    /// Matches entries about the object with this name or address, such as a user, a domain or a
    /// setting. An account or domain is also found under its former names.
    #[serde(default)]
    object: String,
    /// The start of the period, in milliseconds since the Unix epoch.
    since: Option<u64>,
    /// The end of the period (exclusive).
    until: Option<u64>,
}

/// The part of the audit log to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct AuditPage {
    /// Returns only entries with a lower sequence number.
    before: Option<u64>,
    /// The maximum number of entries, up to 500.
    #[serde(default = "AuditPage::default_limit")]
    limit: usize,
}

impl AuditPage {
    const MAX: usize = 500;

    const fn default_limit() -> usize {
        100
    }
}

/// A validated [`AuditFilter`].
struct AuditSearch {
    context: Arc<HttpContext>,
    /// The text to find, in lower case.
    text: String,
    object: Option<ObjectQuery>,
    period: std::ops::Range<u64>,
}

/// The names and ids by which entries may refer to the requested object.
struct ObjectQuery {
    names: Vec<String>,
    ids: Vec<Uuid>,
}

impl ObjectQuery {
    fn resolve(context: &HttpContext, name: String) -> Self {
        let directory = &context.directory;
        let mut accounts = directory.accounts_by_address(&name);
        accounts.extend(directory.user_by_login(&name));
        let domain = directory.domain_by_name(&name).map(|domain| domain.id.0);
        let ids = accounts.iter().map(|account| account.id.0).chain(domain).collect();
        let names = accounts.iter().map(|one| super::accounts::qualified_name(context, one));
        Self { names: names.chain([name]).collect(), ids }
    }

    fn matches(&self, entry: &AuditEntry) -> bool {
        let mut ids = entry.details.objects.iter().filter_map(|object| object.id);
        ids.any(|id| self.ids.contains(&id)) || self.names.iter().any(|name| entry.names(name))
    }
}

impl AuditSearch {
    fn new(context: Arc<HttpContext>, filter: AuditFilter) -> Result<Arc<Self>, Problem> {
        let period = filter.since.unwrap_or(0)..filter.until.unwrap_or(u64::MAX);
        if period.is_empty() {
            return Err(Problem::invalid("until", "the end of the period must be after its start"));
        }
        let text: String = filter.search.trim().chars().take(validate::MAX_LINE_BYTES).collect();
        let name = validate::line("object", &filter.object)?;
        let object = (!name.is_empty()).then(|| ObjectQuery::resolve(&context, name));
        Ok(Arc::new(Self { context, text: text.to_lowercase(), object, period }))
    }

    async fn entries(
        self: &Arc<Self>,
        before: Option<u64>,
        limit: usize,
    ) -> Result<Vec<AuditEntry>, ChangeError> {
        let search = self.clone();
        // Cache the match per account, because a few actors write most of up to a million entries.
        let authors = RefCell::new(HashMap::new());
        let is_match = move |entry: &AuditEntry| {
            let has_text = |text: String| text.to_lowercase().contains(&search.text);
            let is_named = || has_text(actor_name(&search.context.directory, &entry.actor));
            let is_by_actor = || match &entry.actor {
                Actor::Account(id) => *authors.borrow_mut().entry(*id).or_insert_with(is_named),
                Actor::System(_) | Actor::ApiToken { .. } => is_named(),
            };
            search.period.contains(&entry.at.0)
                && search.object.as_ref().is_none_or(|object| object.matches(entry))
                && (search.text.is_empty() || has_text(entry.line()) || is_by_actor())
        };
        self.context.directory.search_audit_log(before, limit, is_match).await
    }

    /// Returns the next records of an export, and the position of those that follow.
    async fn csv_batch(
        self: Arc<Self>,
        before: Option<u64>,
    ) -> io::Result<Option<(String, Option<u64>)>> {
        let Some(before) = before else { return Ok(None) };
        let entries = self.entries(Some(before), EXPORT_BATCH_SIZE).await;
        let entries = entries.map_err(io::Error::other)?;
        let next = entries.get(EXPORT_BATCH_SIZE - 1).map(|last| last.sequence);
        Ok(Some((entries.iter().map(|entry| csv_record(&self.context, entry)).collect(), next)))
    }
}

fn csv_record(context: &HttpContext, entry: &AuditEntry) -> String {
    let object = entry.details.objects.first().map(|object| object.name.as_str());
    csv::line([
        entry.sequence.to_string().as_str(),
        format_utc(entry.at.0).as_str(),
        actor_name(&context.directory, &entry.actor).as_str(),
        object.unwrap_or_default(),
        entry.text.as_str(),
        entry.details.describe_changes().as_str(),
    ])
}

fn change_view(ValueChange { field, difference }: ValueChange) -> AuditChange {
    match difference {
        Difference::Replaced { old, new } => AuditChange::Replaced { field, old, new },
        Difference::Edited { added, removed } => AuditChange::Edited { field, added, removed },
        Difference::Hidden => AuditChange::Hidden { field },
    }
}

fn view(context: &HttpContext, entry: AuditEntry) -> AuditEntryView {
    let text = entry.line();
    let revert = entry.details.revert.and_then(|setting| {
        let value = serde_json::from_str(setting.value.as_deref().unwrap_or("null")).ok()?;
        Some(AuditRevert { name: setting.name, value })
    });
    AuditEntryView {
        sequence: entry.sequence,
        at: entry.at.0,
        who: actor_name(&context.directory, &entry.actor),
        text,
        action: entry.text,
        objects: entry.details.objects.into_iter().map(|object| object.name).collect(),
        changes: entry.details.changes.into_iter().map(change_view).collect(),
        omitted_changes: entry.details.omitted,
        revert,
    }
}

/// Lists audit log entries, newest first.
#[operation(GET "/audit", Read, tag = "audit", params(AuditFilter, AuditPage))]
async fn list_audit(
    State(context): State<Arc<HttpContext>>,
    Params(filter): Params<AuditFilter>,
    Params(page): Params<AuditPage>,
) -> Result<Json<Vec<AuditEntryView>>, Problem> {
    let search = AuditSearch::new(context.clone(), filter)?;
    let entries = search.entries(page.before, page.limit.min(AuditPage::MAX)).await?;
    Ok(Json(entries.into_iter().map(|entry| view(&context, entry)).collect()))
}

/// Exports all matching audit log entries as CSV, newest first.
#[operation(GET "/audit/export", Read, tag = "audit",
    responses((status = 200, content_type = "text/csv", body = String)))]
async fn export_audit(
    State(context): State<Arc<HttpContext>>,
    Params(filter): Params<AuditFilter>,
) -> Result<Response, Problem> {
    let search = AuditSearch::new(context, filter)?;
    // Excel recognises UTF-8 only by the byte order mark.
    let heading = format!("\u{feff}{}", csv::line(CSV_COLUMNS));
    let records =
        stream::try_unfold(Some(u64::MAX), move |before| search.clone().csv_batch(before));
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"audit-log.csv\""),
    ];
    Ok((headers, Body::from_stream(stream::iter([Ok(heading)]).chain(records))).into_response())
}
