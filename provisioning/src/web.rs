//! The API of the web-based setup. It requires the one-time code that only the console shows,
//! admits one browser at a time, and is closed permanently once the node is set up.

mod door;
mod restore;
mod restore_point;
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
    ApplyError, Checker, Joiner, Obstacle, Opener, apply::unsealed_spec, apply_telling, check_code,
    join, look_at_directory,
};
use door::{Door, Knock};
pub use restore::Restorer;
pub use restore_point::Fetching;
use types::{
    ChecksRequest, CodeAnswer, CodeRequest, DirectoryRequest, DoneAnswer, JoinRequest, LookAnswer,
    LookRequest, SetupRequest, StateAnswer,
};

/// The maximum size of a request body, in bytes.
const MAX_BODY: usize = 256 * 1024;
const COOKIE: &str = "__Host-posthouse-setup";

/// The shared state of the web-based setup.
pub struct WebSetup {
    door: Door,
    checker: Checker,
    opener: Arc<dyn Opener>,
    joiner: OnceLock<Arc<dyn Joiner>>,
    restorer: OnceLock<Arc<dyn Restorer>>,
    /// The backup upload that is being restored.
    coming: tokio::sync::Mutex<Option<restore::Coming>>,
    /// The progress of a restore from a restore point.
    fetching: tokio::sync::watch::Sender<Fetching>,
    version: &'static str,
    suggested_host: String,
    done: watch::Sender<Option<String>>,
    applying: Arc<tokio::sync::Mutex<()>>,
    /// The current stage while the answers are being applied.
    progress: parking_lot::Mutex<&'static str>,
}

impl WebSetup {
    /// Creates a setup that is unlocked by `code`.
    pub fn new(
        code: String,
        checker: Checker,
        opener: Arc<dyn Opener>,
        version: &'static str,
        suggested_host: String,
    ) -> Arc<Self> {
        let clock = Box::new(std::time::Instant::now);
        Arc::new(Self {
            door: Door::new(code, clock),
            checker,
            opener,
            joiner: OnceLock::new(),
            restorer: OnceLock::new(),
            fetching: tokio::sync::watch::Sender::default(),
            coming: tokio::sync::Mutex::default(),
            version,
            suggested_host,
            done: watch::Sender::new(None),
            applying: Arc::default(),
            progress: parking_lot::Mutex::default(),
        })
    }

    /// Enables joining a cluster. Only the first call has an effect.
    pub fn join_by(&self, joiner: Arc<dyn Joiner>) {
        let _ = self.joiner.set(joiner);
    }

    /// Enables restoring a backup. Only the first call has an effect.
    pub fn restore_by(&self, restorer: Arc<dyn Restorer>) {
        let _ = self.restorer.set(restorer);
    }

    /// Generates a one-time code that is easy to type: 12 characters, with 59 bits of entropy.
    pub fn generate_code() -> String {
        use rand::Rng;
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
            // The sender lives as long as `self`.
            Err(_) => std::future::pending().await,
        }
    }
}

/// Returns the routes under `/api/v1/setup`.
pub fn router(setup: Arc<WebSetup>) -> Router {
    Router::new()
        .route("/api/v1/setup", get(state))
        .route("/api/v1/setup/code", post(code))
        .route("/api/v1/setup/checks", post(checks))
        .route("/api/v1/setup/directory-test", post(directory_test))
        .route("/api/v1/setup/directory-look", post(directory_look))
        .route("/api/v1/setup/apply", post(apply_answers))
        .route("/api/v1/setup/join-code", post(join_code))
        .route("/api/v1/setup/join", post(join_cluster))
        .merge(restore::routes())
        .merge(restore_point::routes())
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .with_state(setup)
}

type Shared = State<Arc<WebSetup>>;

/// An error response in the problem details format (RFC 9457).
#[derive(Debug, Serialize)]
struct Refusal {
    status: u16,
    code: &'static str,
    message: String,
    remedy: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<String>,
}

impl Refusal {
    fn new(status: StatusCode, code: &'static str, message: &str, remedy: &str) -> Self {
        let (message, remedy) = (message.to_owned(), remedy.to_owned());
        Self { status: status.as_u16(), code, message, remedy, field: None }
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::BAD_REQUEST);
        let kind = [(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"))];
        (status, kind, Json(self)).into_response()
    }
}

fn cookie(headers: &HeaderMap) -> Option<&str> {
    let all = headers.get(header::COOKIE)?.to_str().ok()?;
    all.split(';').find_map(|pair| pair.trim().strip_prefix(COOKIE)?.strip_prefix('='))
}

/// Requires a custom header, which other sites cannot make a browser send.
fn from_our_pages(headers: &HeaderMap) -> Result<(), Refusal> {
    if headers.get("x-posthouse-request").is_none() {
        return Err(Refusal::new(
            StatusCode::FORBIDDEN,
            "cross_site",
            "not from the set-up page",
            "",
        ));
    }
    Ok(())
}

/// Allows only requests from the browser that submitted the code. They must also carry the CSRF
/// header, which other sites cannot set.
fn admit(setup: &WebSetup, headers: &HeaderMap) -> Result<(), Refusal> {
    if setup.done.borrow().is_some() {
        return Err(closed());
    }
    from_our_pages(headers)?;
    match cookie(headers) {
        Some(token) if setup.door.is_inside(token) => Ok(()),
        _ => Err(Refusal::new(
            StatusCode::UNAUTHORIZED,
            "no_code",
            "the set-up code is needed first",
            "type the code that the console shows",
        )),
    }
}

fn closed() -> Refusal {
    Refusal::new(
        StatusCode::GONE,
        "set_up",
        "this node is set up already",
        "sign on as administrator",
    )
}

async fn state(State(setup): Shared, headers: HeaderMap) -> Json<StateAnswer> {
    let done = setup.done.borrow().clone();
    let inside = cookie(&headers).is_some_and(|token| setup.door.is_inside(token));
    Json(match (done, inside) {
        (Some(host), _) => StateAnswer::done(setup.version, &host),
        (None, true) => {
            let progress = *setup.progress.lock();
            StateAnswer::form(setup.version, &setup.suggested_host, &setup.checker.data, progress)
        }
        (None, false) => StateAnswer::code(setup.version, setup.door.wait()),
    })
}

async fn code(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<CodeRequest>,
) -> Result<Response, Refusal> {
    if setup.done.borrow().is_some() {
        return Err(closed());
    }
    from_our_pages(&headers)?;
    match setup.door.knock(&request.code, cookie(&headers)) {
        Knock::Open(token) => {
            let value = format!("{COOKIE}={token}; Path=/; Secure; HttpOnly; SameSite=Strict");
            let value = HeaderValue::from_str(&value)
                .map_err(|_| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, "cookie", "", ""))?;
            Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, value)]).into_response())
        }
        Knock::Wrong => Err(Refusal::new(
            StatusCode::FORBIDDEN,
            "wrong_code",
            "this is not the code",
            "type the code that the console shows; capital letters do not matter",
        )),
        Knock::InUse => Err(Refusal::new(
            StatusCode::CONFLICT,
            "in_use",
            "another browser is setting this node up",
            "go on there, or restart the node: it then shows a new code",
        )),
        Knock::Wait(seconds) => Err(Refusal::new(
            StatusCode::TOO_MANY_REQUESTS,
            "wait",
            "too many wrong codes",
            &format!("wait {seconds} seconds, then try again"),
        )),
    }
}

async fn checks(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<ChecksRequest>,
) -> Result<Response, Refusal> {
    admit(&setup, &headers)?;
    let checks = setup.checker.run(&request.host, &request.mail_domain).await;
    Ok(Json(checks.iter().map(types::CheckAnswer::from).collect::<Vec<_>>()).into_response())
}

async fn directory_test(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<DirectoryRequest>,
) -> Result<Response, Refusal> {
    admit(&setup, &headers)?;
    let mail_domain = request.mail_domain.clone();
    let answers = request.into_answers();
    let spec =
        unsealed_spec(&answers, posthouse_directory::DomainId(posthouse_directory::fresh_id()));
    let options = posthouse_sources::SourceOptions::default();
    let password = answers.bind_password.expose();
    match posthouse_sources::preview(&spec, &options, &mail_domain, password).await {
        Ok(preview) => Ok(Json(types::PreviewAnswer::from(preview)).into_response()),
        Err(error) => {
            let (message, remedy) = (error.to_string(), error.remedy());
            let status = StatusCode::UNPROCESSABLE_ENTITY;
            Err(Refusal::new(status, "directory", &message, remedy))
        }
    }
}

async fn apply_answers(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<SetupRequest>,
) -> Result<Json<DoneAnswer>, Refusal> {
    admit(&setup, &headers)?;
    let Ok(applying) = setup.applying.clone().try_lock_owned() else {
        return Err(Refusal::new(StatusCode::CONFLICT, "in_use", "set-up is running already", ""));
    };
    let answers = request.into_answers();
    // The work runs in its own task, so that closing the browser does not cancel it halfway.
    let work = tokio::spawn(async move {
        let _applying = applying;
        let tell = |stage| *setup.progress.lock() = stage;
        let applied = apply_telling(&answers, setup.opener.as_ref(), &tell).await;
        tell("");
        let outcome = applied.map_err(|error| refusal(&error))?;
        setup.done.send_replace(Some(answers.host.clone()));
        Ok(Json(DoneAnswer::new(&answers, &outcome)))
    });
    let broken = |_| {
        let status = StatusCode::INTERNAL_SERVER_ERROR;
        Refusal::new(status, "broken", "set-up broke off", "see the log of the node")
    };
    work.await.map_err(broken)?
}

/// Checks whether a directory can be joined with the submitted values. It creates nothing, and
/// never sends the password to an untrusted server.
async fn directory_look(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<LookRequest>,
) -> Result<Json<LookAnswer>, Refusal> {
    admit(&setup, &headers)?;
    match look_at_directory(&request.into_answers()).await {
        Ok(()) => Ok(Json(LookAnswer::ready())),
        Err(Obstacle { certificate: Some(shown), .. }) => Ok(Json(LookAnswer::agree_to(*shown))),
        Err(obstacle) => Err(hindered(&obstacle)),
    }
}

fn hindered(obstacle: &Obstacle) -> Refusal {
    let status = StatusCode::UNPROCESSABLE_ENTITY;
    let mut refusal = Refusal::new(status, "directory", &obstacle.message, &obstacle.remedy);
    refusal.field = Some(obstacle.field.clone()).filter(|field| !field.is_empty());
    refusal
}

/// Validates an invitation code without contacting the cluster.
async fn join_code(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<CodeRequest>,
) -> Result<Json<CodeAnswer>, Refusal> {
    admit(&setup, &headers)?;
    let addresses = check_code(&request.code).map_err(|problem| {
        let remedy = "compare it with what `posthouse cluster invite` printed, or copy it again";
        let mut refusal =
            Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, "invalid", &problem, remedy);
        refusal.field = Some("join".to_owned());
        refusal
    })?;
    Ok(Json(CodeAnswer { addresses }))
}

async fn join_cluster(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<JoinRequest>,
) -> Result<Json<DoneAnswer>, Refusal> {
    admit(&setup, &headers)?;
    let Some(joiner) = setup.joiner.get() else {
        let remedy = "use `posthouse join` in a terminal";
        let status = StatusCode::NOT_IMPLEMENTED;
        return Err(Refusal::new(status, "closed", "this page cannot join a cluster", remedy));
    };
    let Ok(_applying) = setup.applying.try_lock() else {
        return Err(Refusal::new(StatusCode::CONFLICT, "in_use", "set-up is running already", ""));
    };
    let answers = request.into_answers();
    match join(&answers, joiner.as_ref()).await {
        Ok(outcome) => {
            setup.done.send_replace(Some(answers.host.clone()));
            Ok(Json(DoneAnswer::joined(&answers, &outcome)))
        }
        Err(error) => Err(refusal(&error)),
    }
}

fn refusal(error: &ApplyError) -> Refusal {
    match error {
        ApplyError::Invalid(problems) => {
            let first = problems.first();
            let message = first.map_or("", |p| p.message.as_str());
            let mut refusal = Refusal::new(
                StatusCode::UNPROCESSABLE_ENTITY,
                "invalid",
                message,
                "correct the answer",
            );
            refusal.field = first.map(|problem| problem.field.clone());
            refusal
        }
        ApplyError::AlreadySetUp => closed(),
        ApplyError::Directory(obstacle) => hindered(obstacle),
        ApplyError::Change(_) | ApplyError::File(_) | ApplyError::Join(_) => {
            Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, "refused", &error.to_string(), "")
        }
        ApplyError::Open(_) => Refusal::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            "storage",
            &error.to_string(),
            "check the data folder and the log of the node",
        ),
    }
}

#[cfg(test)]
mod tests;
