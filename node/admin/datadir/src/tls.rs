//! Files of the `tls` folder: the certificates that clients see.

use std::path::{Path, PathBuf};

/// Put files of these names into the `tls` folder to use another certificate.
pub const CUSTOM: (&str, &str) = ("custom-cert.pem", "custom-key.pem");
/// The certificate that an administrator gave for all nodes; kept in step with the directory.
pub const SHARED: (&str, &str) = ("shared-cert.pem", "shared-key.pem");
/// Another one, for clients that cannot use the key of the first.
pub const SHARED_SECOND: (&str, &str) = ("shared-second-cert.pem", "shared-second-key.pem");
/// The own CA, for clients to trust.
pub const CA: &str = "ca.pem";
/// Its key.
pub const CA_KEY: &str = "ca-key.pem";
/// What that CA has signed for this node.
pub const OWN: (&str, &str) = ("cert.pem", "key.pem");
/// The same with an RSA key. The key is there some time after the first start.
pub const OWN_RSA: (&str, &str) = ("cert-rsa.pem", "key-rsa.pem");

/// The files of the certificate that is in use: the one given to this node, the one for all, our own.
pub fn in_use(folder: &Path) -> (PathBuf, PathBuf) {
    let files = |(cert, key): (&str, &str)| (folder.join(cert), folder.join(key));
    let given = [CUSTOM, SHARED].map(files);
    let mut given = given.into_iter().filter(|(cert, key)| cert.exists() && key.exists());
    given.next().unwrap_or_else(|| files(OWN))
}
