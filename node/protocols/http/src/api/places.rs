//! Tests a directory, network share or S3 bucket before it is put to use.

use axum::Json;
use posthouse_remote_storage::{Fault, Location};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::Input;

/// A storage location to test.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlaceTrialInput {
    /// The location.
    location: Location,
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
pub(crate) struct PlaceTrial {
    /// The number of files and directories at the location.
    entries: usize,
    /// The error; null if the test passed.
    problem: Option<String>,
    /// The suggested remedy.
    remedy: Option<String>,
    /// The SHA-256 fingerprint of an untrusted certificate.
    fingerprint: Option<String>,
}

async fn trial(input: PlaceTrialInput) -> posthouse_remote_storage::Result<usize> {
    let place = input.location.settled().await?.open(&input.secret)?;
    let entries = place.list("").await?.len();
    if input.writes {
        let name = format!("posthouse-trial-{}", Uuid::new_v4());
        place.put(&name, name.clone().into()).await?;
        let read = place.read(&name, 1024).await;
        place.remove(&name).await?;
        if read? != name {
            return Err(Fault::Failed.of("It does not give back what was written"));
        }
    }
    Ok(entries)
}

/// Tests a storage location from this node. Nothing is saved.
#[utoipa::path(post, path = "/places/trial", tag = "backups", request_body = PlaceTrialInput,
    responses((status = 200, body = PlaceTrial)))]
pub(crate) async fn try_place(Input(input): Input<PlaceTrialInput>) -> Json<PlaceTrial> {
    Json(match trial(input).await {
        Ok(entries) => PlaceTrial { entries, ..PlaceTrial::default() },
        Err(error) => PlaceTrial {
            entries: 0,
            problem: Some(error.what),
            remedy: Some(error.fault.remedy().to_owned()),
            fingerprint: match error.fault {
                Fault::Untrusted { fingerprint } => Some(fingerprint),
                _ => None,
            },
        },
    })
}
