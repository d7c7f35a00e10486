//! The API of the web-based setup. It requires the one-time code that only the console shows,
//! admits one browser at a time, and is closed permanently once the node is set up.

mod restore;
mod restore_point;
mod restorer;
mod session;
mod types;

use std::sync::{Arc, OnceLock};

use axum::{
    Json, Router,
    extract::{DefaultBodyLimit, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use serde::Serialize;
use tokio::sync::watch;

use crate::{
    ApplyError, ClusterJoiner, DirectoryJoinError, NodeOpener, PreflightChecker,
    apply_with_progress, directory::preview_as_bind_account, join, parse_invite_code,
    preview_directory,
};
pub use restorer::{RestoreProgress, Restorer};
use session::{LoginResult, SetupSession};
use types::{
    ChecksRequest, CodeRequest, DirectoryRequest, DoneResponse, InviteCodeResponse, JoinRequest,
    PasswordRequest, ProbeRequest, ProbeResponse, SetupRequest, StateResponse,
};

/// The maximum size of a request body, in bytes.
const MAX_BODY_SIZE: usize = 256 * 1024;
const SESSION_COOKIE: &str = "__Host-posthouse-setup";

/// The shared state of the web-based setup.
pub struct WebSetup {
    session: SetupSession,
    checker: PreflightChecker,
    opener: Arc<dyn NodeOpener>,
    joiner: OnceLock<Arc<dyn ClusterJoiner>>,
    restorer: OnceLock<Arc<dyn Restorer>>,
    /// The backup upload that is being restored.
    upload: tokio::sync::Mutex<Option<restore::BackupUpload>>,
    /// The progress of a restore from a restore point.
    restore_progress: tokio::sync::watch::Sender<RestoreProgress>,
    version: &'static str,
    suggested_host: String,
    /// Whether the disk could be encrypted at the appliance console, which the wizard then asks about.
    can_encrypt: bool,
    done: watch::Sender<Option<String>>,
    applying: Arc<tokio::sync::Mutex<()>>,
    /// The current stage while the answers are being applied.
    progress: parking_lot::Mutex<&'static str>,
}

impl WebSetup {
    /// Creates a setup that is unlocked by `code`.
    pub fn new(
        code: String,
        checker: PreflightChecker,
        opener: Arc<dyn NodeOpener>,
        version: &'static str,
        suggested_host: String,
        can_encrypt: bool,
    ) -> Arc<Self> {
        let clock = Box::new(std::time::Instant::now);
        Arc::new(Self {
            session: SetupSession::new(code, clock),
            checker,
            opener,
            joiner: OnceLock::new(),
            restorer: OnceLock::new(),
            restore_progress: tokio::sync::watch::Sender::default(),
            upload: tokio::sync::Mutex::default(),
            version,
            suggested_host,
            can_encrypt,
            done: watch::Sender::new(None),
            applying: Arc::default(),
            progress: parking_lot::Mutex::default(),
        })
    }

    /// Enables joining a cluster. Only the first call has an effect.
    pub fn set_joiner(&self, joiner: Arc<dyn ClusterJoiner>) {
        let _ = self.joiner.set(joiner);
    }

    /// Enables restoring a backup. Only the first call has an effect.
    pub fn set_restorer(&self, restorer: Arc<dyn Restorer>) {
        let _ = self.restorer.set(restorer);
    }

    /// Generates a one-time code that is easy to type: 12 characters, with 59 bits of entropy.
    pub fn generate_code() -> String {
        use rand::RngExt;
        const ALPHABET: &[u8] = b"abcdefghjkmnpqrstuvwxyz23456789";
        let mut random = rand::rng();
        let mut group = || -> String {
            (0..4).map(|_| char::from(ALPHABET[random.random_range(0..ALPHABET.len())])).collect()
        };
        format!("{}-{}-{}", group(), group(), group())
    }

    /// Waits until the node is set up, and returns the host name that clients use.
    pub async fn finished(&self) -> String {
        let mut done = self.done.subscribe();
        match done.wait_for(Option::is_some).await {
            Ok(host) => host.clone().unwrap_or_default(),
            // This arm is unreachable, because the sender lives as long as `self`.
            Err(_) => std::future::pending().await,
        }
    }
}

/// Returns the routes under `/api/v1/setup`.
pub fn router(setup: Arc<WebSetup>) -> Router {
    Router::new()
        .route("/api/v1/setup", get(get_state))
        .route("/api/v1/setup/code", post(submit_code))
        .route("/api/v1/setup/checks", post(run_checks))
        .route("/api/v1/setup/password-check", post(check_password))
        .route("/api/v1/setup/directory-test", post(test_directory))
        .route("/api/v1/setup/directory-look", post(probe_directory_join))
        .route("/api/v1/setup/apply", post(apply_answers))
        .route("/api/v1/setup/join-code", post(check_join_code))
        .route("/api/v1/setup/join", post(join_cluster))
        .merge(restore::routes())
        .merge(restore_point::routes())
        .layer(DefaultBodyLimit::max(MAX_BODY_SIZE))
        .with_state(setup)
}

type SetupState = State<Arc<WebSetup>>;

/// An error response in the problem details format (RFC 9457).
#[derive(Debug, Serialize)]
struct SetupApiError {
    status: u16,
    code: &'static str,
    message: String,
    remedy: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<String>,
}

impl SetupApiError {
    fn new(status: StatusCode, code: &'static str, message: &str, remedy: &str) -> Self {
        let (message, remedy) = (message.to_owned(), remedy.to_owned());
        Self { status: status.as_u16(), code, message, remedy, field: None }
    }
}

impl IntoResponse for SetupApiError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::BAD_REQUEST);
        let kind = [(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"))];
        (status, kind, Json(self)).into_response()
    }
}

fn session_token(headers: &HeaderMap) -> Option<&str> {
    let all = headers.get(header::COOKIE)?.to_str().ok()?;
    all.split(';').find_map(|pair| pair.trim().strip_prefix(SESSION_COOKIE)?.strip_prefix('='))
}

/// Requires a custom header, which other sites cannot make a browser send.
fn check_csrf_header(headers: &HeaderMap) -> Result<(), SetupApiError> {
    if headers.get("x-posthouse-request").is_none() {
        return Err(SetupApiError::new(
            StatusCode::FORBIDDEN,
            "cross_site",
            "the request did not come from the setup wizard",
            "",
        ));
    }
    Ok(())
}

/// Allows only requests from the browser that submitted the code. They must also carry the CSRF
/// header, which other sites cannot set.
fn authorise(setup: &WebSetup, headers: &HeaderMap) -> Result<(), SetupApiError> {
    if setup.done.borrow().is_some() {
        return Err(already_set_up());
    }
    check_csrf_header(headers)?;
    match session_token(headers) {
        Some(token) if setup.session.validate_token(token) => Ok(()),
        _ => Err(SetupApiError::new(
            StatusCode::UNAUTHORIZED,
            "no_code",
            "the setup code is required",
            "enter the code shown on the console",
        )),
    }
}

fn already_set_up() -> SetupApiError {
    SetupApiError::new(
        StatusCode::GONE,
        "set_up",
        "this node is already set up",
        "sign in as an administrator",
    )
}

async fn get_state(State(setup): SetupState, headers: HeaderMap) -> Json<StateResponse> {
    let done = setup.done.borrow().clone();
    let authenticated =
        session_token(&headers).is_some_and(|token| setup.session.validate_token(token));
    Json(match (done, authenticated) {
        (Some(host), _) => StateResponse::done(setup.version, &host),
        (None, true) => {
            let progress = *setup.progress.lock();
            let (host, data) = (&setup.suggested_host, &setup.checker.data);
            StateResponse::form(setup.version, host, data, progress, setup.can_encrypt)
        }
        (None, false) => StateResponse::code(setup.version, setup.session.lockout_seconds()),
    })
}

async fn submit_code(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<CodeRequest>,
) -> Result<Response, SetupApiError> {
    if setup.done.borrow().is_some() {
        return Err(already_set_up());
    }
    check_csrf_header(&headers)?;
    match setup.session.login(&request.code, session_token(&headers)) {
        LoginResult::Accepted(token) => {
            let value =
                format!("{SESSION_COOKIE}={token}; Path=/; Secure; HttpOnly; SameSite=Strict");
            let value = HeaderValue::from_str(&value).map_err(|_| {
                SetupApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "cookie", "", "")
            })?;
            Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, value)]).into_response())
        }
        LoginResult::WrongCode => Err(SetupApiError::new(
            StatusCode::FORBIDDEN,
            "wrong_code",
            "the setup code is incorrect",
            "enter the code shown on the console; it is not case-sensitive",
        )),
        LoginResult::InUse => Err(SetupApiError::new(
            StatusCode::CONFLICT,
            "in_use",
            "another browser is setting up this node",
            "continue in that browser, or restart the node to get a new code",
        )),
        LoginResult::LockedOut(seconds) => Err(SetupApiError::new(
            StatusCode::TOO_MANY_REQUESTS,
            "wait",
            "too many incorrect codes",
            &format!("wait {seconds} seconds, then try again"),
        )),
    }
}

async fn run_checks(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<ChecksRequest>,
) -> Result<Response, SetupApiError> {
    authorise(&setup, &headers)?;
    let checks = setup.checker.run(&request.host, &request.mail_domain).await;
    Ok(Json(checks.iter().map(types::CheckResponse::from).collect::<Vec<_>>()).into_response())
}

/// Applies the rules for the first administrator's password, which a browser cannot all check.
async fn check_password(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<PasswordRequest>,
) -> Result<StatusCode, SetupApiError> {
    authorise(&setup, &headers)?;
    match request.password.problem_for(&request.name, &request.mail_domain) {
        None => Ok(StatusCode::NO_CONTENT),
        Some(problem) => {
            Err(SetupApiError::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", problem, ""))
        }
    }
}

async fn test_directory(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<DirectoryRequest>,
) -> Result<Response, SetupApiError> {
    authorise(&setup, &headers)?;
    let (answers, directory) = request.into_preview_answers();
    let preview = preview_as_bind_account(&answers, &directory).await;
    Ok(Json(preview.map_err(|cause| directory_error(&cause.into()))?).into_response())
}

async fn apply_answers(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<SetupRequest>,
) -> Result<Json<DoneResponse>, SetupApiError> {
    authorise(&setup, &headers)?;
    let Ok(applying) = setup.applying.clone().try_lock_owned() else {
        return Err(SetupApiError::new(
            StatusCode::CONFLICT,
            "in_use",
            "setup is already running",
            "",
        ));
    };
    let answers = request.into_answers();
    // The work runs in its own task, so that closing the browser does not cancel it halfway.
    let task = tokio::spawn(async move {
        let _applying = applying;
        let report_progress = |stage| *setup.progress.lock() = stage;
        let applied = apply_with_progress(&answers, setup.opener.as_ref(), &report_progress).await;
        report_progress("");
        let outcome = applied.map_err(|error| apply_error(&error))?;
        setup.done.send_replace(Some(answers.host.clone()));
        Ok(Json(DoneResponse::new(&answers, &outcome)))
    });
    let task_failed = |_| {
        let status = StatusCode::INTERNAL_SERVER_ERROR;
        SetupApiError::new(status, "broken", "setup was interrupted", "see the node's log")
    };
    task.await.map_err(task_failed)?
}

/// Checks whether a directory can be joined with the submitted values. It creates nothing, and
/// never sends the password to an untrusted server.
async fn probe_directory_join(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<ProbeRequest>,
) -> Result<Json<ProbeResponse>, SetupApiError> {
    authorise(&setup, &headers)?;
    match preview_directory(&request.into_answers()).await {
        Ok(preview) => Ok(Json(ProbeResponse::ready(preview))),
        Err(DirectoryJoinError { certificate: Some(presented), .. }) => {
            Ok(Json(ProbeResponse::untrusted_certificate(*presented)))
        }
        Err(cause) => Err(directory_error(&cause)),
    }
}

fn directory_error(cause: &DirectoryJoinError) -> SetupApiError {
    let status = StatusCode::UNPROCESSABLE_ENTITY;
    let mut refusal = SetupApiError::new(status, "directory", &cause.message, &cause.remedy);
    refusal.field = Some(cause.field.clone()).filter(|field| !field.is_empty());
    refusal
}

/// Validates an invite code without contacting the cluster.
async fn check_join_code(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<CodeRequest>,
) -> Result<Json<InviteCodeResponse>, SetupApiError> {
    authorise(&setup, &headers)?;
    let addresses = parse_invite_code(&request.code).map_err(|problem| {
        let remedy =
            "compare the code with the output of `posthouse cluster invite`, or copy it again";
        let mut refusal =
            SetupApiError::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", &problem, remedy);
        refusal.field = Some("join".to_owned());
        refusal
    })?;
    Ok(Json(InviteCodeResponse { addresses }))
}

async fn join_cluster(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<JoinRequest>,
) -> Result<Json<DoneResponse>, SetupApiError> {
    authorise(&setup, &headers)?;
    let Some(joiner) = setup.joiner.get() else {
        let remedy = "use `posthouse join` in a terminal";
        let status = StatusCode::NOT_IMPLEMENTED;
        return Err(SetupApiError::new(
            status,
            "closed",
            "this setup wizard cannot join a cluster",
            remedy,
        ));
    };
    let Ok(_applying) = setup.applying.try_lock() else {
        return Err(SetupApiError::new(
            StatusCode::CONFLICT,
            "in_use",
            "setup is already running",
            "",
        ));
    };
    let answers = request.into_answers();
    match join(&answers, joiner.as_ref()).await {
        Ok(outcome) => {
            setup.done.send_replace(Some(answers.host.clone()));
            Ok(Json(DoneResponse::joined(&answers, &outcome)))
        }
        Err(error) => Err(apply_error(&error)),
    }
}

fn apply_error(error: &ApplyError) -> SetupApiError {
    match error {
        ApplyError::Invalid(problems) => {
            let first = problems.first();
            let message = first.map_or("", |p| p.message.as_str());
            let mut refusal = SetupApiError::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                "invalid",
                message,
                "correct the value",
            );
            refusal.field = first.map(|problem| problem.field.clone());
            refusal
        }
        ApplyError::AlreadySetUp => already_set_up(),
        ApplyError::Directory(cause) => directory_error(cause),
        ApplyError::Change(_) | ApplyError::File(_) | ApplyError::Join(_) => {
            SetupApiError::new(StatusCode::UNPROCESSABLE_ENTITY, "refused", &error.to_string(), "")
        }
        ApplyError::Open(_) => SetupApiError::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            "storage",
            &error.to_string(),
            "check the data directory and the node's log",
        ),
    }
}

#[cfg(test)]
mod tests;
