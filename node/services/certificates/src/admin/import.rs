//! Installs a certificate from a PFX (PKCS #12) file.

use std::sync::Arc;

use axum::{Json, extract::State};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_api_macros::operation;
use posthouse_api_types::{Pkcs12Input, TlsView};
use posthouse_auth::key_type;
use zeroize::Zeroizing;

use super::{
    chain, check_acme_disabled, install,
    pkcs12::{self, Pkcs12Error},
    view,
};
use crate::{Caller, HttpContext, Input, Problem};

/// Installs the certificate, chain and private key from a PFX (PKCS #12) file. All nodes use it
/// within seconds.
#[operation(PUT "/tls/pkcs12", Full, tag = "settings")]
async fn put_tls_pkcs12(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<Pkcs12Input>,
) -> Result<Json<TlsView>, Problem> {
    check_acme_disabled(&context)?;
    let unpacked = tokio::task::spawn_blocking(move || unpack(&input)).await;
    let (chain, key) = unpacked.map_err(|error| Problem::internal(&error.to_string()))??;
    install(&context, &caller, chain, key, "file").await?;
    view(&context).map(Json)
}

/// Returns the chain and the private key in PEM.
fn unpack(input: &Pkcs12Input) -> Result<(String, Zeroizing<String>), Problem> {
    let invalid = |message: &str| Problem::invalid("file", message);
    let file = STANDARD.decode(input.file.trim());
    let file = Zeroizing::new(file.map_err(|_| invalid("the file is not encoded in Base64"))?);
    let contents = pkcs12::read(&file, &input.password).map_err(|error| {
        let field = if error == Pkcs12Error::WrongPassword { "password" } else { "file" };
        Problem::invalid(field, error.to_string())
    })?;
    let key = match contents.keys.as_slice() {
        [key] => Zeroizing::new(chain::to_pem("PRIVATE KEY", key)),
        [] => return Err(invalid("the file contains no private key: export it with the key")),
        _ => return Err(invalid("the file contains several private keys: export only one")),
    };
    if key_type(key.as_bytes()).is_err() {
        return Err(invalid(
            "the private key is not supported: use RSA with 2048 to 4096 bits, or ECDSA with P-256 \
             or P-384",
        ));
    }
    let chain = chain::for_key(&contents.certificates, &key)
        .ok_or_else(|| invalid("the file contains no certificate for its private key"))?;
    Ok((chain, key))
}
