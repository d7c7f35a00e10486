//! The GetItemEstimate command (MS-ASCMD §2.2.1.9): the number of commands that Sync would send.

use super::{MAX_COLLECTIONS, plan::Target, requested_options};
use crate::{
    collection::Collection,
    error::{Error, Result, status::SUCCESS},
    session::Session,
    wbxml::{
        Element,
        tags::{air_sync, estimate},
    },
};

const INVALID_COLLECTION: u16 = 2;
const NOT_PRIMED: u16 = 3;
const INVALID_KEY: u16 = 4;
const MAX_ESTIMATE: usize = 100_000;

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let requests = request.child(estimate::Collections).map_or(&[][..], Element::children);
    if requests.is_empty() || requests.len() > MAX_COLLECTIONS {
        return Err(Error::Malformed);
    }
    let ids: Vec<_> = requests
        .iter()
        .map(|one| one.text_of(estimate::CollectionId).unwrap_or_default())
        .collect();
    let mut responses = Vec::new();
    for ((request, id), collection) in
        requests.iter().zip(&ids).zip(session.collections(&ids).await?)
    {
        let response = estimate::Collection.of([estimate::CollectionId.text(id)]);
        let (status, response) = match count(session, request, collection).await {
            Ok(count) => (SUCCESS, response.with(estimate::Estimate.text(count))),
            Err(Error::Status(status)) => (status, response),
            Err(Error::NoSuchFolder) => (INVALID_COLLECTION, response),
            Err(error) => return Err(error),
        };
        responses.push(estimate::Response.of([estimate::Status.text(status), response]));
    }
    Ok(estimate::GetItemEstimate.of(responses))
}

async fn count(
    session: &Session,
    request: &Element,
    collection: Result<Collection>,
) -> Result<usize> {
    let collection = collection?;
    let key = request
        .text_of(air_sync::SyncKey)
        .filter(|key| *key != "0")
        .ok_or(Error::Status(NOT_PRIMED))?;
    let options = requested_options(request, &collection);
    let target = Target::load(session, collection, key, options).await?;
    Ok(target.ok_or(Error::Status(INVALID_KEY))?.plan(session, MAX_ESTIMATE).await?.steps.len())
}
