//! Lists the archive volumes of all stores.

use futures_util::future::join_all;
use posthouse_cluster::GroupId;

use crate::{
    Request, Response, StoreError, Stores,
    archive::{ArchiveQuery, ArchiveResponse, Volume},
};

impl Stores {
    /// Returns the volumes of all stores, oldest month first. Fails unless every store responds,
    /// except for stores that are permanently lost.
    pub async fn volumes(&self) -> Result<Vec<Volume>, StoreError> {
        let mut all = self.volume_copies().await?;
        all.dedup_by_key(|volume| volume.id);
        Ok(all)
    }

    /// Like [`Stores::volumes`], but lists both copies of a volume that is being moved to another
    /// store, the more complete copy first.
    pub async fn volume_copies(&self) -> Result<Vec<Volume>, StoreError> {
        let list_volumes = async |store: GroupId| match self
            .request_in(store, Request::Archive(ArchiveQuery::Volumes))
            .await?
        {
            Response::Archive(ArchiveResponse::Volumes(found)) => {
                Ok(found.into_iter().map(move |volume| Volume { store, ..volume }))
            }
            other => Err(StoreError::Unavailable(format!("unexpected response: {other:?}"))),
        };
        let mut all = Vec::new();
        for found in
            join_all(self.all().into_iter().filter(|one| !self.is_lost(*one)).map(list_volumes))
                .await
        {
            all.extend(found?);
        }
        all.sort_by_key(|volume| (volume.id, std::cmp::Reverse((volume.last, volume.modseq))));
        Ok(all)
    }
}
