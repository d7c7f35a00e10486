//! Sends the requests for one mailbox, and waits while the server throttles them.

use std::time::Duration;

use bytes::Bytes;
use posthouse_ews_types::xml::{Element, ElementExt, Xml, m, t};
use posthouse_import::SourceError;
use posthouse_remote_storage::http::{Response, header};

use crate::{
    EwsAccount,
    soap::{self, BATCH_STOPPED, CallError, CallResult, NOT_PRIMARY, into_list, shape},
    transport::Transport,
};

/// The schema versions that are requested, in order of preference.
const VERSIONS: [&str; 2] = ["Exchange2013", "Exchange2010_SP2"];
const VERSION_ERRORS: [&str; 5] = [
    "ErrorIncorrectSchemaVersion",
    "ErrorInvalidRequest",
    "ErrorInvalidSchemaVersionForMailboxVersion",
    "ErrorInvalidServerVersion",
    "ErrorSchemaValidation",
];
/// The page to which IIS redirects a request when EWS has failed, in lower case.
const ERROR_PAGE: &str = "/ews/genericerrorpage.htm";
const IMPERSONATION_ERRORS: [&str; 4] = [
    "ErrorAccountDisabled",
    "ErrorImpersonateUserDenied",
    "ErrorImpersonationDenied",
    "ErrorImpersonationFailed",
];
/// The delay if a throttling server states none, and the longest one that is honoured.
const DEFAULT_DELAY: Duration = Duration::from_secs(10);
const MAX_DELAY: Duration = Duration::from_secs(600);
/// The number of consecutive delays after which the run ends.
const MAX_DELAYS: usize = 8;
/// Maximum number of ids in one request.
const BATCH_SIZE: usize = 50;
pub(crate) const PUBLIC_ROOT: &str = "publicfoldersroot";

pub(crate) struct EwsClient {
    transport: Transport,
    /// The address of the mailbox.
    pub mailbox: String,
    /// The name of the account that signs in.
    pub user: String,
    version: &'static str,
    /// If this is false, the account opens the mailbox with its own permissions.
    pub impersonates: bool,
    /// The number of delays since the last request that made progress.
    delays: usize,
}

impl EwsClient {
    pub(crate) fn new(account: EwsAccount) -> Result<Self, SourceError> {
        if !account.mailbox.contains('@') {
            return Err(SourceError::Permanent(format!(
                "EWS finds a mailbox by its email address, and {} is not one. Change the user's \
                 source username",
                account.mailbox
            )));
        }
        Ok(Self {
            mailbox: account.mailbox.clone(),
            user: account.user.clone(),
            version: VERSIONS[0],
            impersonates: !account.user.eq_ignore_ascii_case(&account.mailbox),
            delays: 0,
            transport: Transport::new(account)?,
        })
    }

    /// Returns the name of the account that signs in, or an empty one if that is the mailbox's
    /// owner. A service account has its permissions only for the migration.
    pub(crate) fn service_account(&self) -> &str {
        if self.user.eq_ignore_ascii_case(&self.mailbox) { "" } else { &self.user }
    }

    /// Names a well-known folder. The mailbox is always stated, so that no request can read the
    /// service account's own folders.
    pub(crate) fn distinguished(&self, name: &str) -> Xml {
        let mailbox = t("Mailbox").with(t("EmailAddress").text(&self.mailbox));
        let mailbox = (name != PUBLIC_ROOT).then_some(mailbox);
        t("DistinguishedFolderId").attribute("Id", name).with_all(mailbox)
    }

    /// Returns the id of a root folder. This settles the schema version, the kind of access and
    /// the address of the mailbox.
    pub(crate) async fn open(&mut self, root: &str) -> Result<String, SourceError> {
        let mut is_primary = false;
        loop {
            let request = m("GetFolder")
                .with(shape("FolderShape", "IdOnly", "", Vec::new()))
                .with(m("FolderIds").with(self.distinguished(root)));
            let error = match self.call(request).await {
                Ok(message) => {
                    match message.list("Folders").find_map(|it| soap::id_of(it, "FolderId")) {
                        Some(id) => return Ok(id.to_owned()),
                        None => CallError::malformed("has no folder"),
                    }
                }
                Err(error) => error,
            };
            if error.has_code(&VERSION_ERRORS) && self.version == VERSIONS[0] {
                self.version = VERSIONS[1];
            } else if error.has_code(&IMPERSONATION_ERRORS) && self.impersonates {
                self.impersonates = false;
            } else if let CallError::NotPrimary(address) = &error
                && !is_primary
            {
                self.mailbox.clone_from(address);
                is_primary = true;
            } else {
                return Err(self.open_error(root, error));
            }
        }
    }

    fn open_error(&self, root: &str, error: CallError) -> SourceError {
        let remedy = match error {
            CallError::Source(error) => return error,
            CallError::Unreadable(_) => "Check the EWS URL".to_owned(),
            CallError::NotPrimary(_) => "Check the user's source username".to_owned(),
            _ if error.has_code(&VERSION_ERRORS) => "Exchange 2010 SP2 or later is required".into(),
            _ if error.has_code(&["ErrorNonExistentMailbox", NOT_PRIMARY]) => {
                "Check the user's source username".to_owned()
            }
            _ if root == PUBLIC_ROOT => "Check that the user can open the public folders".into(),
            _ => format!(
                "Give {} the role ApplicationImpersonation, or Full Access to the mailbox",
                self.user
            ),
        };
        SourceError::Permanent(format!("{} cannot be opened: {error}. {remedy}", self.mailbox))
    }

    /// Executes an operation that has one result, and returns its response message.
    pub(crate) async fn call(&mut self, operation: Xml) -> CallResult<Element> {
        loop {
            let message = self.send(operation.clone()).await.and_then(|response| {
                let is_list = response.attribute_named("ResponseClass").is_none()
                    && response.child_named("ResponseMessages").is_some();
                let message = if is_list {
                    into_list(response, "ResponseMessages").next()
                } else {
                    Some(response)
                };
                soap::check(message.ok_or_else(|| CallError::malformed("is empty"))?)
            });
            match message {
                Err(CallError::Throttled(delay)) => self.wait(delay).await?,
                other => {
                    self.delays = 0;
                    return other;
                }
            }
        }
    }

    /// Executes an operation for each of `ids`, which `request` receives in portions. Each result
    /// is the first element in the `list` of a response message.
    pub(crate) async fn batch(
        &mut self,
        ids: &[Xml],
        list: &str,
        request: impl Fn(Vec<Xml>) -> Xml,
    ) -> Result<Vec<CallResult<Element>>, SourceError> {
        let mut results = vec![Err(CallError::malformed("has no result")); ids.len()];
        let all: Vec<usize> = (0..ids.len()).collect();
        let mut portions: Vec<Vec<usize>> =
            all.chunks(BATCH_SIZE).rev().map(<[_]>::to_vec).collect();
        while let Some(mut portion) = portions.pop() {
            let operation = request(portion.iter().map(|at| ids[*at].clone()).collect());
            let messages = match self.send_batch(operation, portion.len()).await {
                Ok(messages) => messages,
                Err(CallError::Source(error)) => return Err(error),
                Err(error @ CallError::Throttled(_)) => vec![Err(error); portion.len()],
                Err(error) if portion.len() == 1 => vec![Err(error)],
                // One damaged or very large item must not hide the others.
                Err(_) => {
                    portions.extend([portion.split_off(portion.len() / 2), portion]);
                    continue;
                }
            };
            let mut unfinished = Vec::new();
            let mut delay = None;
            for (at, message) in portion.iter().zip(messages) {
                match message {
                    Err(CallError::Source(error)) => return Err(error),
                    Err(CallError::Throttled(stated)) => {
                        delay = delay.max(Some(stated));
                        unfinished.push(*at);
                    }
                    Err(error) if error.has_code(&[BATCH_STOPPED]) => unfinished.push(*at),
                    message => {
                        let first = message.map(|message| into_list(message, list).next());
                        let missing = || CallError::malformed("has no result");
                        results[*at] = first.and_then(|first| first.ok_or_else(missing));
                        self.delays = 0;
                    }
                }
            }
            if delay.is_some() || unfinished.len() == portion.len() {
                self.wait(delay.flatten()).await?;
            }
            portions.extend(Some(unfinished).filter(|rest| !rest.is_empty()));
        }
        Ok(results)
    }

    async fn send_batch(
        &mut self,
        operation: Xml,
        count: usize,
    ) -> CallResult<Vec<CallResult<Element>>> {
        let response = self.send(operation).await?;
        let messages: Vec<_> = into_list(response, "ResponseMessages").map(soap::check).collect();
        match messages.len() == count {
            true => Ok(messages),
            false => Err(CallError::malformed("has the wrong number of results")),
        }
    }

    async fn wait(&mut self, delay: Option<Duration>) -> Result<(), SourceError> {
        let delay = delay.unwrap_or(DEFAULT_DELAY);
        if delay > MAX_DELAY || self.delays >= MAX_DELAYS {
            return Err(SourceError::RateLimited(format!(
                "{} keeps throttling {}. The next run continues. To avoid this, give the account \
                 a throttling policy without limits",
                self.transport.host(),
                self.user
            )));
        }
        self.delays += 1;
        tokio::time::sleep(delay).await;
        Ok(())
    }

    /// Sends a request once, and returns the content of the response's body.
    async fn send(&mut self, operation: Xml) -> CallResult<Element> {
        let impersonated = self.impersonates.then_some(self.mailbox.as_str());
        let document = soap::envelope(self.version, impersonated, operation);
        let response = self.transport.post(document.into()).await?;
        let status = response.status().as_u16();
        let body = response.body().clone();
        let content = tokio::task::spawn_blocking(move || soap::parse_body(&body)).await;
        match content.unwrap_or_else(|error| Err(CallError::Unreadable(error.to_string()))) {
            Err(CallError::Unreadable(_)) if status != 200 => Err(self.status_error(&response)),
            content => content,
        }
    }

    /// Returns the error for a response that is not a SOAP message.
    fn status_error(&self, response: &Response<Bytes>) -> CallError {
        let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        let delay = header(header::RETRY_AFTER).and_then(|seconds| seconds.trim().parse().ok());
        let failure = format!("{} responded with {}", self.transport.host(), response.status());
        let location = header(header::LOCATION).unwrap_or_default().to_ascii_lowercase();
        match (response.status().as_u16(), delay.map(Duration::from_secs)) {
            (429, delay) | (503, delay @ Some(_)) => CallError::Throttled(delay),
            (408 | 500..=599, _) => SourceError::Transient(failure).into(),
            (302, _) if location.contains(ERROR_PAGE) => SourceError::Transient(failure).into(),
            (403, _) => {
                SourceError::Permanent(format!("{failure}. Allow EWS for {}", self.user)).into()
            }
            (300..=399, _) => SourceError::Permanent(format!(
                "{failure}, and the password is not sent to another URL. Enter the URL of EWS itself"
            ))
            .into(),
            _ => SourceError::Permanent(format!("{failure}. Check the EWS URL")).into(),
        }
    }
}
