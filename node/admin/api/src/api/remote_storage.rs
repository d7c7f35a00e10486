//! Tests a directory, network share or S3 bucket before it is put to use.

use axum::Json;
use posthouse_api_macros::operation;
use posthouse_remote_storage::{StorageErrorKind, StorageLocation};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::Input;

/// A storage location to test.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StorageTestInput {
    /// The location.
    location: StorageLocation,
    /// The password of the share, or the S3 secret key.
    #[serde(default)]
    #[schema(value_type = String)]
    secret: Zeroizing<String>,
    /// Whether to write, read back and delete a small test file.
    #[serde(default)]
    writes: bool,
}

/// The result of a storage test.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct StorageTestResult {
    /// The number of files and directories at the location.
    entries: usize,
    /// The error; null if the test passed.
    problem: Option<String>,
    /// The suggested remedy.
    remedy: Option<String>,
    /// The SHA-256 fingerprint of an untrusted certificate.
    fingerprint: Option<String>,
}

async fn run_test(input: StorageTestInput) -> posthouse_remote_storage::Result<usize> {
    let storage = input.location.resolve().await?.open(&input.secret)?;
    let entries = storage.list("").await?.len();
    if input.writes {
        let name = format!("posthouse-trial-{}", Uuid::new_v4());
        storage.put(&name, name.clone().into()).await?;
        let read = storage.read(&name, 1024).await;
        storage.remove(&name).await?;
        if read? != name {
            return Err(StorageErrorKind::Failed
                .error("The test file that was read back differs from the one that was written"));
        }
    }
    Ok(entries)
}

/// Tests a storage location from this node. Nothing is saved.
#[operation(POST "/backup-destinations/test", Full, operation_id = "test_backup_destination",
    tag = "backups")]
async fn test_storage(Input(input): Input<StorageTestInput>) -> Json<StorageTestResult> {
    Json(match run_test(input).await {
        Ok(entries) => StorageTestResult { entries, ..StorageTestResult::default() },
        Err(error) => StorageTestResult {
            entries: 0,
            problem: Some(error.message),
            remedy: Some(error.kind.remedy().to_owned()),
            fingerprint: match error.kind {
                StorageErrorKind::Untrusted { fingerprint } => Some(fingerprint),
                _ => None,
            },
        },
    })
}
