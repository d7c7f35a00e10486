//! Creates the cluster's SRS key, from which the keys of signed links are also derived.

use posthouse_auth::Authenticator;
use posthouse_directory::{Actor, ChangeError, Directory};

use crate::SRS_SECRET;

/// Creates the key unless it exists. Any node may call this before it needs the key. A key that
/// cannot be decrypted is not replaced, because addresses and links that it signed are in use.
pub async fn ensure_srs_key(
    directory: &Directory,
    auth: &Authenticator,
) -> Result<(), ChangeError> {
    if directory.secret(SRS_SECRET).is_some() {
        return Ok(());
    }
    let random = &directory.environment().random;
    let key = [random.u128().to_le_bytes(), random.u128().to_le_bytes()].concat();
    auth.put_secret_if_absent(Actor::System("SRS key generation".to_owned()), SRS_SECRET, &key)
        .await
}
