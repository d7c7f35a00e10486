//! The files in the `tls` directory, which hold the client-facing certificates.

use std::path::{Path, PathBuf};

/// The certificate and key that an administrator can place in the `tls` directory for this node.
pub const CUSTOM: (&str, &str) = ("custom-cert.pem", "custom-key.pem");
/// The certificate that an administrator installed for all nodes. It is synchronised from the
/// directory.
pub const SHARED: (&str, &str) = ("shared-cert.pem", "shared-key.pem");
/// A second shared certificate, for clients that do not support the first one's key type.
pub const SHARED_SECOND: (&str, &str) = ("shared-second-cert.pem", "shared-second-key.pem");
/// The certificate of the built-in CA, for clients to trust.
pub const CA: &str = "ca.pem";
/// The key of the built-in CA.
pub const CA_KEY: &str = "ca-key.pem";
/// The certificate and key that the built-in CA issued for this node.
pub const NODE_CERT: (&str, &str) = ("cert.pem", "key.pem");
/// The RSA variant of the node's certificate. Its key is generated some time after the first start.
pub const NODE_CERT_RSA: (&str, &str) = ("cert-rsa.pem", "key-rsa.pem");

/// Returns the files of the active certificate. The order of precedence is the custom certificate,
/// the shared one, and the one from the built-in CA.
pub fn active_certificate(folder: &Path) -> (PathBuf, PathBuf) {
    let files = |(cert, key): (&str, &str)| (folder.join(cert), folder.join(key));
    let given = [CUSTOM, SHARED].map(files);
    let mut given = given.into_iter().filter(|(cert, key)| cert.exists() && key.exists());
    given.next().unwrap_or_else(|| files(NODE_CERT))
}
