//! Trying a folder, a share or a bucket before anything relies on it.

use axum::Json;
use posthouse_remote_storage::{Fault, Location};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::Input;

/// A place to try.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlaceTrialInput {
    /// Where it is.
    location: Location,
    /// Password of the share, or secret key of S3.
    #[serde(default)]
    #[schema(value_type = String)]
    secret: Zeroizing<String>,
    /// Whether a small file is written there, read and removed.
    #[serde(default)]
    writes: bool,
}

/// What came of it.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct PlaceTrial {
    /// Files and folders that lie there.
    entries: usize,
    /// What does not work; missing if all does.
    problem: Option<String>,
    /// What to do about that.
    remedy: Option<String>,
    /// SHA-256 of a certificate that is not believed.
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

/// Tries a place from this node. Nothing is kept.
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
