//! Sources: the external directories from which accounts are mapped.

pub(super) mod endpoint;
pub(super) mod options;
mod scim;

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::sites;
use posthouse_api_macros::operation;
use posthouse_api_types::{
    MappingInput, SiteRulesView, SourcePreview, SourceReport, SourceTlsMode, SourceType, SourceView,
};
use posthouse_directory::{
    Change, DocumentSpace, Domain, DomainId, SourceId, SourceKind, SourceSpec, new_id,
};
use posthouse_sources::{SourceOptions, Watermark};
use serde::Deserialize;
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

/// The maximum size of a list of PEM certificates.
const MAX_CA_BYTES: usize = 64 * 1024;
/// The maximum number of conflicts in the notes of a sync.
const MAX_CONFLICT_NOTES: usize = 50;

/// A source to create, update or preview.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Clone, Deserialize, ToSchema)]
pub(crate) struct SourceInput {
    /// Name for administrators.
    #[serde(default)]
    name: String,
    /// The kind of directory. It cannot be changed later.
    #[serde(default)]
    kind: SourceType,
    /// The mail domain into which accounts are mapped. The default is the primary domain.
    #[serde(default)]
    domain: Option<Uuid>,
    /// Name of the directory's domain, such as `ad.example.test`.
    directory_domain: String,
    /// The domain controllers, as `host` or `host:port`. If the list is empty, they are discovered
    /// through SRV records.
    #[serde(default)]
    controllers: Vec<String>,
    /// The TLS mode.
    #[serde(default)]
    tls: SourceTlsMode,
    /// The trusted CAs (PEM). If empty, the system's CAs are used.
    #[serde(default)]
    ca: String,
    /// Account to bind with: DN, `user@domain` or `DOMAIN\user`.
    bind_name: String,
    /// The bind password. If omitted, the stored password is kept, unless it would be sent to a
    /// different server.
    #[serde(default)]
    #[schema(format = Password)]
    bind_password: Option<String>,
    /// The search base; empty for the whole directory.
    #[serde(default)]
    base: String,
    /// An LDAP filter that users must match; empty for all users.
    #[serde(default)]
    user_filter: String,
    /// The percentage of accounts that may disappear in one sync without an administrator's
    /// confirmation.
    #[serde(default = "SourceInput::default_threshold")]
    removal_threshold_percent: u8,
    /// Whether the source is synchronised. The default is true.
    #[serde(default = "SourceInput::default_enabled")]
    enabled: bool,
    /// The default site of the source's accounts; only on creation.
    #[serde(default)]
    default_site: Option<String>,
}

/// A source to preview.
#[derive(Deserialize, ToSchema)]
pub(crate) struct SourcePreviewInput {
    #[serde(flatten)]
    source: SourceInput,
    /// The stored source whose password and mapping are used if none are given.
    #[serde(default)]
    id: Option<Uuid>,
    /// The mapping to preview.
    #[serde(default)]
    mapping: Option<MappingInput>,
}

impl SourcePreviewInput {
    /// Returns the source to read, its mapping and the bind password.
    pub(super) fn resolve(
        &self,
        context: &HttpContext,
    ) -> Result<(SourceSpec, SourceOptions, String), Problem> {
        let before = self.id.map(|id| find_ldap(context, id)).transpose()?;
        let spec = self.source.spec(context, before.as_deref())?;
        let password = self.source.password(context, before.as_deref(), &spec)?;
        let options = match (&self.mapping, &before) {
            (Some(mapping), _) => options::from_mapping(mapping, spec.kind)?,
            (None, Some(before)) => SourceOptions::load(&context.directory, before.id)
                .map_err(|bad| Problem::invalid("mapping", bad.to_string()))?,
            (None, None) => SourceOptions::default(),
        };
        Ok((spec, options, password))
    }
}

fn view(context: &HttpContext, spec: &SourceSpec) -> SourceView {
    SourceView {
        id: spec.id.0,
        name: spec.name.clone(),
        kind: spec.kind.into(),
        domain: spec.domain.0,
        directory_domain: spec.directory_domain.clone(),
        controllers: spec.controllers.clone(),
        tls: endpoint::tls_name(spec.tls),
        ca: spec.ca.clone(),
        bind_name: spec.bind_name.clone(),
        has_password: !spec.bind_secret.is_empty(),
        base: spec.base.clone(),
        user_filter: spec.user_filter.clone(),
        removal_threshold_percent: spec.removal_threshold_percent,
        enabled: spec.enabled,
        read: spec.watermark.is_some(),
        follows: change_tracking(spec).to_owned(),
        problem: spec.problem.clone(),
        accounts: context.directory.accounts_of(spec.id).len(),
        conflicts: context.directory.conflicts(spec.id).into_iter().map(Into::into).collect(),
        omissions: context.directory.sync_omissions(spec.id).into(),
        tenant_url: (spec.kind == SourceKind::Scim).then(|| scim::tenant_url(context)),
    }
}

/// Returns the name of the source's change tracking method, for [`SourceView::follows`].
fn change_tracking(spec: &SourceSpec) -> &'static str {
    let watermark = spec.watermark.as_deref().and_then(Watermark::decode);
    match (watermark, spec.kind) {
        (None, _) | (_, SourceKind::Scim) => "",
        (Some(mark), SourceKind::ActiveDirectory) if mark.uses_dirsync() => "dirsync",
        (Some(_), SourceKind::ActiveDirectory) => "usn_changed",
        (Some(_), SourceKind::OpenDirectory | SourceKind::Ldap) => "modify_timestamp",
    }
}

impl SourceInput {
    const fn default_threshold() -> u8 {
        SourceSpec::DEFAULT_REMOVAL_THRESHOLD
    }

    const fn default_enabled() -> bool {
        true
    }

    fn spec(
        &self,
        context: &HttpContext,
        before: Option<&SourceSpec>,
    ) -> Result<SourceSpec, Problem> {
        if matches!(self.kind, SourceType::Scim) {
            let remedy = "Run posthouse source add-scim, or use POST /sources/scim.";
            return Err(
                Problem::invalid("kind", "a SCIM connection has no LDAP settings").remedy(remedy)
            );
        }
        let directory_domain = validate::line("directory_domain", &self.directory_domain)?;
        if directory_domain.is_empty() {
            return Err(Problem::invalid(
                "directory_domain",
                "the domain of the directory is required",
            ));
        }
        if self.removal_threshold_percent > 100 {
            return Err(Problem::invalid(
                "removal_threshold_percent",
                "the threshold must not exceed 100 percent",
            ));
        }
        let name = validate::line("name", &self.name)?;
        let kind = SourceKind::from(self.kind);
        if before.is_some_and(|before| before.kind != kind) {
            let text = "the type of a directory connection cannot be changed: delete it and \
                create a new one";
            return Err(Problem::invalid("kind", text));
        }
        Ok(SourceSpec {
            id: before.map_or_else(|| SourceId(new_id()), |before| before.id),
            name: if name.is_empty() { directory_domain.clone() } else { name },
            kind,
            domain: mail_domain(context, self.domain)?.id,
            directory_domain: directory_domain.to_lowercase(),
            controllers: validate::lines("controllers", &self.controllers)?,
            tls: endpoint::protection(kind, self.tls)?,
            ca: validate::bounded("ca", &self.ca, MAX_CA_BYTES, true)?,
            bind_name: validate::line("bind_name", &self.bind_name)?,
            bind_secret: Vec::new(),
            base: validate::text("base", &self.base)?,
            user_filter: validate::text("user_filter", &self.user_filter)?,
            removal_threshold_percent: self.removal_threshold_percent,
            enabled: self.enabled,
            watermark: before.and_then(|before| before.watermark.clone()),
            problem: before.map(|before| before.problem.clone()).unwrap_or_default(),
        })
    }

    /// Returns the bind password. A stored password is reused only for the same servers, CAs and
    /// bind account. Otherwise anyone who can edit a source could have it sent to a server that
    /// they control.
    fn password(
        &self,
        context: &HttpContext,
        before: Option<&SourceSpec>,
        spec: &SourceSpec,
    ) -> Result<String, Problem> {
        if let Some(password) = self.bind_password.as_ref().filter(|text| !text.is_empty()) {
            return Ok(password.clone());
        }
        let missing = |text: &str| Problem::invalid("bind_password", text.to_owned());
        let before =
            before.ok_or_else(|| missing("the password of the bind account is required"))?;
        match endpoint::changed_field(before, spec) {
            None => {}
            Some(field) if is_joined(context, before.id) => {
                let text = "the domain, domain controllers, protection, CAs and bind account of a \
                    joined Active Directory domain are set by the join";
                let remedy = "Join again with the new values: posthouse directory join --replace.";
                return Err(Problem::invalid(field, text).remedy(remedy));
            }
            Some(_) => {
                return Err(missing(
                    "enter the password again, because the server or the bind account has changed",
                ));
            }
        }
        context
            .auth
            .unseal(SourceSpec::SECRET_CONTEXT, &before.bind_secret)
            .and_then(|secret| String::from_utf8(secret).ok())
            .ok_or_else(|| missing("the stored password cannot be decrypted; enter it again"))
    }
}

/// Returns the domain with this id, or the primary domain for `None`.
fn mail_domain(context: &HttpContext, id: Option<Uuid>) -> Result<Arc<Domain>, Problem> {
    let mut domains = context.directory.domains().into_iter();
    domains
        .find(|domain| id.map_or(domain.primary, |id| domain.id == DomainId(id)))
        .ok_or_else(|| Problem::not_found("domain").field("domain"))
}

/// Returns whether the source binds as the cluster's machine account, whose password no
/// administrator knows.
fn is_joined(context: &HttpContext, source: SourceId) -> bool {
    context.directory.document(DocumentSpace::MachineAccount, source.0.as_bytes()).is_some()
}

pub(super) fn find(context: &HttpContext, id: Uuid) -> Result<Arc<SourceSpec>, Problem> {
    let mut sources = context.directory.sources().into_iter();
    sources
        .find(|source| source.id.0 == id)
        .ok_or_else(|| Problem::not_found("directory connection"))
}

/// Finds a source for an operation that connects to its LDAP servers or configures their mapping.
pub(super) fn find_ldap(context: &HttpContext, id: Uuid) -> Result<Arc<SourceSpec>, Problem> {
    Some(find(context, id)?).filter(|source| source.kind.uses_ldap()).ok_or_else(|| {
        let text = "this operation is not available for a SCIM connection";
        Problem::new(StatusCode::CONFLICT, "not_ldap", text)
            .remedy("Start provisioning and change its mappings in the identity provider.")
    })
}

async fn put(
    context: &HttpContext,
    caller: &Caller,
    before: Option<&SourceSpec>,
    input: &SourceInput,
) -> Result<Json<SourceView>, Problem> {
    let mut spec = input.spec(context, before)?;
    let password = input.password(context, before, &spec)?;
    let stored = before.map_or(&[][..], |before| before.bind_secret.as_slice());
    spec.bind_secret =
        match before.filter(|_| input.bind_password.as_deref().is_none_or(str::is_empty)) {
            Some(before) => before.bind_secret.clone(),
            None => context.reseal(SourceSpec::SECRET_CONTEXT, &password, stored),
        };
    let id = spec.id.0;
    let mut changes = vec![Change::PutSource(Box::new(spec.clone()))];
    if let Some(default_site) = input.default_site.clone().filter(|site| !site.is_empty()) {
        let rules = SiteRulesView { default_site, rules: Vec::new() };
        changes.push(sites::rules::change(&context.admin(caller), &spec, &rules)?);
    }
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    Ok(Json(view(context, &*find(context, id)?)))
}

/// Lists sources with their state.
#[operation(GET "/sources", Read, tag = "sources")]
async fn list_sources(State(context): State<Arc<HttpContext>>) -> Json<Vec<SourceView>> {
    Json(context.directory.sources().iter().map(|spec| view(&context, spec)).collect())
}

/// Returns a source.
#[operation(GET "/sources/{id}", Read, tag = "sources")]
async fn get_source(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<SourceView>, Problem> {
    Ok(Json(view(&context, &*find(&context, id)?)))
}

/// Creates a source. It is synchronised immediately and kept up to date afterwards.
#[operation(POST "/sources", Full, tag = "sources", responses((status = 201, body = SourceView)))]
async fn create_source(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SourceInput>,
) -> Result<(StatusCode, Json<SourceView>), Problem> {
    Ok((StatusCode::CREATED, put(&context, &caller, None, &input).await?))
}

/// Updates a source.
#[operation(PUT "/sources/{id}", Full, tag = "sources")]
async fn update_source(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<SourceInput>,
) -> Result<Json<SourceView>, Problem> {
    let before = find(&context, id)?;
    if input.default_site.is_some() {
        let text = "the default site must be changed with the account rules of the connection";
        return Err(Problem::invalid("default_site", text));
    }
    if before.kind.uses_ldap() {
        return put(&context, &caller, Some(&before), &input).await;
    }
    context.directory.change(caller.actor, scim::update(&context, &before, &input)?).await?;
    Ok(Json(view(&context, &*find(&context, id)?)))
}

/// Removes a source. Its accounts are disabled but not removed.
#[operation(DELETE "/sources/{id}", Full, tag = "sources",
    responses((status = 204, description = "Removed")))]
async fn remove_source(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let source = find(&context, id)?;
    if is_joined(&context, source.id) {
        let text = "this directory connection uses the cluster's Active Directory computer account";
        return Err(Problem::new(StatusCode::CONFLICT, "joined", text.to_owned())
            .remedy("Leave the Active Directory domain first: posthouse directory leave."));
    }
    context.directory.change(caller.actor.clone(), Change::RemoveSource(source.id)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Reads the described source and reports what would be mapped. This operation changes nothing.
#[operation(POST "/sources/preview", Full, without_quorum, tag = "sources")]
async fn preview_source(
    State(context): State<Arc<HttpContext>>,
    Input(input): Input<SourcePreviewInput>,
) -> Result<Json<SourcePreview>, Problem> {
    let (spec, options, password) = input.resolve(&context)?;
    context.sources.preview(spec, options, password).await.map(Json).map_err(sync_error)
}

/// Synchronises a source now.
#[operation(POST "/sources/{id}/sync", Full, tag = "sources")]
async fn sync_source(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<SourceReport>, Problem> {
    let source = find_ldap(&context, id)?;
    let mut report = context.sources.sync(source.id).await.map_err(sync_error)?;
    report.omissions = context.directory.sync_omissions(source.id).into();
    let conflicts = context.directory.conflicts(source.id);
    let listed = conflicts.iter().take(MAX_CONFLICT_NOTES);
    report
        .notes
        .extend(listed.map(|conflict| format!("{}. {}", conflict.message, conflict.remedy)));
    if conflicts.len() > MAX_CONFLICT_NOTES {
        let omitted = conflicts.len() - MAX_CONFLICT_NOTES;
        report.notes.push(format!("{omitted} more conflicts are not shown"));
    }
    Ok(Json(report))
}

/// Confirms the removal of the accounts that have disappeared from a source, and synchronises it.
/// Those accounts are disabled.
#[operation(POST "/sources/{id}/confirm", Full, tag = "sources")]
async fn confirm_source(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<SourceReport>, Problem> {
    let source = find_ldap(&context, id)?;
    let text =
        format!("confirmed the removal of accounts from the directory connection {}", source.name);
    context.directory.change(caller.actor, Change::Audit(text)).await?;
    let report = context.sources.confirm_removals(source.id).await.map_err(sync_error)?;
    Ok(Json(SourceReport {
        omissions: context.directory.sync_omissions(source.id).into(),
        ..report
    }))
}

pub(super) fn sync_error(reason: String) -> Problem {
    Problem::new(StatusCode::BAD_GATEWAY, "source_failed", reason).remedy(
        "Check the domain, domain controllers, certificate, bind account and password of \
            the directory connection.",
    )
}
