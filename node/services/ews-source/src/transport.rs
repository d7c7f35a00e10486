//! Posts documents on one authenticated connection. Redirects are not followed, so credentials go
//! only to the server that the administrator has configured.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use posthouse_auth::{NtlmClient, NtlmTarget};
use posthouse_import::SourceError;
use posthouse_remote_storage::{
    StorageError, StorageErrorKind,
    http::{DedicatedConnection, Request, Response, StatusCode, header},
};
use zeroize::Zeroizing;

use crate::{EwsAccount, account::Endpoint, soap::CallError};

/// Maximum size of a response, in bytes.
const MAX_RESPONSE: usize = 192 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scheme {
    Basic,
    /// NTLM under this name. Windows also accepts its messages as `Negotiate`.
    Ntlm(&'static str),
}

pub(crate) struct Transport {
    endpoint: Endpoint,
    account: EwsAccount,
    scheme: Option<Scheme>,
    connection: Option<DedicatedConnection>,
}

impl From<StorageError> for CallError {
    fn from(error: StorageError) -> Self {
        match error.kind {
            StorageErrorKind::Unavailable => SourceError::Transient(error.to_string()).into(),
            StorageErrorKind::TooLarge => Self::Unreadable(error.message),
            StorageErrorKind::Failed => {
                SourceError::Permanent(format!("{}. Check the EWS URL", error.message)).into()
            }
            _ => SourceError::Permanent(error.to_string()).into(),
        }
    }
}

/// Returns the parameters of an authentication scheme, if the response offers it.
fn challenge<'r>(response: &'r Response<Bytes>, scheme: &str) -> Option<&'r str> {
    let values = response.headers().get_all(header::WWW_AUTHENTICATE).into_iter();
    let offers = values.filter_map(|value| value.to_str().ok()).flat_map(|all| all.split(','));
    let mut offers = offers.map(|one| one.trim().split_once(' ').unwrap_or((one.trim(), "")));
    offers.find(|(name, _)| name.eq_ignore_ascii_case(scheme)).map(|(_, rest)| rest.trim())
}

fn is_unauthorized(response: &Response<Bytes>) -> bool {
    response.status() == StatusCode::UNAUTHORIZED
}

impl Transport {
    pub(crate) fn new(account: EwsAccount) -> Result<Self, SourceError> {
        let pin = account.fingerprint.as_deref();
        let endpoint = Endpoint::new(&account.url, pin, account.older_ciphers);
        let endpoint = endpoint.map_err(SourceError::Permanent)?;
        Ok(Self { endpoint, account, scheme: None, connection: None })
    }

    pub(crate) fn host(&self) -> &str {
        &self.endpoint.host
    }

    /// Returns the response to a document, whose status is never 401.
    pub(crate) async fn post(&mut self, body: Bytes) -> Result<Response<Bytes>, CallError> {
        if let Some(mut connection) = self.connection.take() {
            let basic = (self.scheme == Some(Scheme::Basic)).then(|| self.basic());
            match self.send(&mut connection, basic, body.clone()).await {
                // The server has closed the connection, or has forgotten its authentication.
                Err(CallError::Source(SourceError::Transient(_))) => {}
                Ok(response)
                    if is_unauthorized(&response) && self.scheme != Some(Scheme::Basic) => {}
                response => return self.accept(connection, response?),
            }
        }
        let scheme = match self.scheme {
            Some(known) => known,
            None => {
                let mut connection = self.endpoint.client.connect().await?;
                let response = self.send(&mut connection, None, Bytes::new()).await?;
                if !is_unauthorized(&response) {
                    return Ok(response);
                }
                *self.scheme.insert(self.choose_scheme(&response)?)
            }
        };
        let mut connection = self.endpoint.client.connect().await?;
        let response = match scheme {
            Scheme::Basic => self.send(&mut connection, Some(self.basic()), body).await?,
            Scheme::Ntlm(name) => self.send_with_ntlm(&mut connection, name, body).await?,
        };
        self.accept(connection, response)
    }

    /// Prefers Basic, because NTLM fails behind a proxy with another certificate, unless the
    /// credentials are not ASCII: the encoding that Basic expects is unknown. Only one scheme is
    /// tried, so that a wrong password counts once towards a lockout.
    fn choose_scheme(&self, response: &Response<Bytes>) -> Result<Scheme, SourceError> {
        let ntlm =
            ["NTLM", "Negotiate"].into_iter().find(|name| challenge(response, name).is_some());
        let basic = challenge(response, "Basic").map(|_| Scheme::Basic);
        let ntlm = ntlm.map(Scheme::Ntlm);
        let is_ascii = self.account.user.is_ascii() && self.account.password.is_ascii();
        let preferred = if is_ascii { basic.or(ntlm) } else { ntlm.or(basic) };
        preferred.ok_or_else(|| {
            SourceError::Permanent(format!(
                "{} accepts neither NTLM nor Basic authentication. Enable one of them for EWS",
                self.host()
            ))
        })
    }

    fn accept(
        &mut self,
        connection: DedicatedConnection,
        response: Response<Bytes>,
    ) -> Result<Response<Bytes>, CallError> {
        if is_unauthorized(&response) {
            let hint = match self.scheme {
                Some(Scheme::Ntlm(_)) => ", and that no proxy presents another certificate",
                _ => "",
            };
            return Err(CallError::Source(SourceError::Permanent(format!(
                "{} rejected the login of {}. Check the user name and password{hint}",
                self.host(),
                self.account.user
            ))));
        }
        self.connection = Some(connection);
        Ok(response)
    }

    fn basic(&self) -> Zeroizing<String> {
        let pair = format!("{}:{}", self.account.windows_name(), *self.account.password);
        Zeroizing::new(format!("Basic {}", STANDARD.encode(&*Zeroizing::new(pair))))
    }

    async fn send_with_ntlm(
        &self,
        connection: &mut DedicatedConnection,
        scheme: &str,
        body: Bytes,
    ) -> Result<Response<Bytes>, CallError> {
        let token = |bytes| Some(Zeroizing::new(format!("{scheme} {}", STANDARD.encode(bytes))));
        let response = self.send(connection, token(NtlmClient::negotiate()), Bytes::new()).await?;
        if !is_unauthorized(&response) {
            return Ok(response);
        }
        let target = NtlmTarget {
            service: &format!("HTTP/{}", self.host()),
            certificate: connection.certificate.as_deref().unwrap_or_default(),
        };
        let client = NtlmClient::new(&self.account.windows_name(), &self.account.password);
        let message = challenge(&response, scheme).and_then(|text| STANDARD.decode(text).ok());
        let message = message.and_then(|message| client.authenticate(&message, &target));
        let message = message.ok_or_else(|| {
            SourceError::Permanent(format!(
                "{} sent no valid NTLM challenge. Enable NTLM or Basic authentication for EWS",
                self.host()
            ))
        })?;
        self.send(connection, token(message), body).await
    }

    async fn send(
        &self,
        connection: &mut DedicatedConnection,
        authorization: Option<Zeroizing<String>>,
        body: Bytes,
    ) -> Result<Response<Bytes>, CallError> {
        let mut request = Request::post(&self.endpoint.path)
            .header(header::CONTENT_TYPE, "text/xml; charset=utf-8")
            // IIS requires the length even for an empty body.
            .header(header::CONTENT_LENGTH, body.len());
        // The front end routes a request to the server that holds this mailbox.
        if let Ok(anchor) = header::HeaderValue::from_bytes(self.account.mailbox.as_bytes()) {
            request = request.header("x-anchormailbox", anchor);
        }
        if let Some(Ok(mut value)) = authorization.map(|one| header::HeaderValue::from_str(&one)) {
            value.set_sensitive(true);
            request = request.header(header::AUTHORIZATION, value);
        }
        let request =
            request.body(body).map_err(|error| SourceError::Permanent(error.to_string()))?;
        Ok(self.endpoint.client.send_on(connection, &request, MAX_RESPONSE).await?)
    }
}
