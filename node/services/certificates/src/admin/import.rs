//! Installs a certificate from a PFX (PKCS #12) file.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_api_types::Pkcs12Input;
use posthouse_directory::Actor;
use zeroize::Zeroizing;

use super::{
    CertificateContext, check_acme_disabled, check_unexpired, install,
    pkcs12::{self, Pkcs12Error},
};
use crate::{
    CertificateError, KeyPair,
    chain::{self, ChainError},
};

/// Installs the certificate, chain and private key from a PFX file for all nodes.
pub async fn install_pkcs12(
    context: &CertificateContext,
    actor: Actor,
    input: Pkcs12Input,
) -> Result<(), CertificateError> {
    check_acme_disabled(context)?;
    let unpacked = tokio::task::spawn_blocking(move || unpack(&input)).await;
    let pair = unpacked.map_err(CertificateError::internal)??;
    check_unexpired(context, &pair, "file")?;
    install(context, actor, &pair).await
}

fn unpack(input: &Pkcs12Input) -> Result<KeyPair, CertificateError> {
    let invalid = |message: &str| CertificateError::invalid("file", message);
    let file = STANDARD.decode(input.file.trim());
    let file = Zeroizing::new(file.map_err(|_| invalid("the file is not encoded in Base64"))?);
    let contents = pkcs12::read(&file, &input.password).map_err(|error| {
        let field = if error == Pkcs12Error::WrongPassword { "password" } else { "file" };
        CertificateError::invalid(field, error.to_string())
    })?;
    let key = match contents.keys.as_slice() {
        [key] => Zeroizing::new(chain::to_pem("PRIVATE KEY", key)),
        [] => return Err(invalid("the file contains no private key: export it with the key")),
        _ => return Err(invalid("the file contains several private keys: export only one")),
    };
    chain::pair_from_der(&contents.certificates, &key).map_err(|error| match error {
        ChainError::KeyMismatch => invalid("the file contains no certificate for its private key"),
        other => invalid(&other.to_string()),
    })
}
