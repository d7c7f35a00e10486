//! Endpoints for the TLS certificate that all nodes present to clients.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, header},
    response::IntoResponse,
};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    Pkcs12Input, SignedCertificateInput, SigningRequestInput, SigningRequestView, TlsInput, TlsView,
};
use posthouse_certificates::{CertificateError, admin};
use posthouse_directory::key;

use crate::{Caller, HttpContext, Input, Problem};

impl From<CertificateError> for Problem {
    fn from(error: CertificateError) -> Self {
        let message = error.to_string();
        match error {
            CertificateError::AcmeEnabled => Self::new(StatusCode::CONFLICT, "ordered", message)
                .remedy(format!("Set {} to false first.", key::ACME)),
            CertificateError::RequestPending => Self::new(StatusCode::CONFLICT, "exists", message)
                .remedy("Complete or delete that request first."),
            CertificateError::NotInstalled => {
                Self::new(StatusCode::CONFLICT, "not_installed", message)
                    .remedy("Upload a certificate or enable ACME first.")
            }
            CertificateError::NoRequest => Self::not_found("certificate signing request"),
            CertificateError::Internal(cause) => Self::internal(&cause),
            CertificateError::Invalid(error) => error.into(),
            CertificateError::Directory(error) => error.into(),
        }
    }
}

fn view(context: &HttpContext) -> Result<Json<TlsView>, Problem> {
    Ok(Json(admin::view(&context.certificates())?))
}

/// Returns the certificate that is presented to clients.
#[operation(GET "/tls", Read, tag = "settings")]
async fn get_tls(State(context): State<Arc<HttpContext>>) -> Result<Json<TlsView>, Problem> {
    view(&context)
}

/// Installs a certificate. All nodes use it within seconds.
#[operation(PUT "/tls", Full, tag = "settings")]
async fn put_tls(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<TlsInput>,
) -> Result<Json<TlsView>, Problem> {
    admin::install_pem(&context.certificates(), caller.actor, input).await?;
    view(&context)
}

/// Removes the installed certificate, if any. All nodes issue new ones from the internal CA.
#[operation(DELETE "/tls", Full, tag = "settings")]
async fn remove_tls(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<TlsView>, Problem> {
    admin::reset(&context.certificates(), caller.actor).await?;
    view(&context)
}

/// Downloads the certificate of the internal CA, for clients to trust.
#[operation(GET "/tls/ca", Authenticated, operation_id = "get_tls_ca", tag = "settings",
    responses((status = 200, content_type = "application/x-pem-file", body = String)))]
async fn get_tls_authority(
    State(context): State<Arc<HttpContext>>,
) -> Result<impl IntoResponse, Problem> {
    let ca = admin::internal_ca_pem(&context.certificates());
    let ca = ca.ok_or_else(|| Problem::not_found("certificate authority"))?;
    let disposition = "attachment; filename=\"posthouse-ca.pem\"";
    let headers = [
        (header::CONTENT_TYPE, "application/x-pem-file"),
        (header::CONTENT_DISPOSITION, disposition),
    ];
    Ok((headers, ca))
}

/// Downloads the certificate of the internal CA in DER, which some phones require.
#[operation(GET "/tls/ca/der", Authenticated, tag = "settings",
    responses((status = 200, content_type = "application/pkix-cert", body = Vec<u8>)))]
async fn get_tls_ca_der(
    State(context): State<Arc<HttpContext>>,
) -> Result<impl IntoResponse, Problem> {
    let ca = admin::internal_ca_der(&context.certificates());
    let ca = ca.ok_or_else(|| Problem::not_found("certificate authority"))?;
    let headers = [
        (header::CONTENT_TYPE, "application/pkix-cert"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"posthouse-ca.cer\""),
    ];
    Ok((headers, ca.to_vec()))
}

/// Returns the uploaded or ACME certificate with its unencrypted private key, in the form that
/// `PUT /tls` accepts. The export is recorded in the audit log.
#[operation(POST "/tls/export", Full, tag = "settings")]
async fn export_tls(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<TlsInput>, Problem> {
    Ok(Json(admin::export(&context.certificates(), caller.actor).await?))
}

/// Installs the certificate, chain and private key from a PFX (PKCS #12) file. All nodes use it
/// within seconds.
#[operation(PUT "/tls/pkcs12", Full, tag = "settings")]
async fn put_tls_pkcs12(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<Pkcs12Input>,
) -> Result<Json<TlsView>, Problem> {
    admin::install_pkcs12(&context.certificates(), caller.actor, input).await?;
    view(&context)
}

/// Creates a private key and a certificate signing request (CSR). The current certificate stays in
/// use until the request is completed.
#[operation(POST "/tls/request", Full, tag = "settings")]
async fn create_tls_request(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SigningRequestInput>,
) -> Result<Json<SigningRequestView>, Problem> {
    Ok(Json(admin::create_request(&context.certificates(), caller.actor, &input).await?))
}

/// Completes the pending request: installs the certificate that a CA issued for it. All nodes use
/// it within seconds.
#[operation(PUT "/tls/request/certificate", Full, tag = "settings")]
async fn complete_tls_request(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<SignedCertificateInput>,
) -> Result<Json<TlsView>, Problem> {
    admin::complete_request(&context.certificates(), caller.actor, &input).await?;
    view(&context)
}

/// Deletes the pending request and its private key.
#[operation(DELETE "/tls/request", Full, tag = "settings", responses((status = 204)))]
async fn remove_tls_request(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    admin::remove_request(&context.certificates(), caller.actor).await?;
    Ok(StatusCode::NO_CONTENT)
}
