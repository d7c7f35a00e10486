//! Checks that all mail is archived. Other modules check that the mailbox and the spool hold each
//! acknowledged message exactly once.

use posthouse_store::{
    ArchiveEnvelope, ArchiveParty, ArchiveQuery, ArchiveRecord, ArchiveResponse, BodyHash,
    Direction, IncomingMessage, RecordContent, Request, Response, SpoolId, Stores, UidSet,
};

use super::{
    clients::read_inbox,
    cluster::{APPEND_ONLY_MAILBOX, STORE},
};

pub(crate) fn entry(arriving: &IncomingMessage<'_>) -> ArchiveEnvelope {
    ArchiveEnvelope {
        delivery: arriving.delivery,
        matched_scopes: vec![(None, Direction::In)],
        sender: ArchiveParty { address: arriving.sender.to_owned(), account: None },
        recipients: Vec::new(),
        authenticated: Vec::new(),
        client: None,
        author: String::new(),
        subject: String::new(),
    }
}

/// Returns the messages of all volumes, or an error if a hash chain is broken.
async fn archived_messages(stores: &Stores) -> Result<Vec<BodyHash>, String> {
    let mut all = Vec::new();
    for volume in stores.volumes().await.map_err(|error| error.to_string())? {
        let (mut numbers, mut link) = (UidSet(vec![(1, volume.last)]), volume.id.first_link());
        while !numbers.is_empty() {
            let (volume, ascending, filter, limit) = (volume.id, true, None, 40);
            let question = ArchiveQuery::Rows { volume, numbers, ascending, filter, limit };
            let response = stores.request_in(STORE, Request::Archive(question)).await;
            let Ok(Response::Archive(ArchiveResponse::Rows { rows, rest })) = response else {
                return Err(format!("the archive does not answer: {response:?}"));
            };
            for row in rows {
                match ArchiveRecord::decode(&row.bytes.unwrap()).unwrap() {
                    ArchiveRecord {
                        previous, content: RecordContent::Mail { body, .. }, ..
                    } if previous == link && row.message == Some(body) => {
                        all.push(body);
                    }
                    other => return Err(format!("the chain breaks at {other:?}")),
                }
                link = row.link;
            }
            numbers = rest;
        }
    }
    Ok(all)
}

pub(crate) async fn verify(stores: &Stores) -> Result<(), String> {
    let inbox = read_inbox(stores, APPEND_ONLY_MAILBOX).await.ok_or("it does not answer")?;
    let mut accepted: Vec<_> = inbox.items.into_iter().map(|(_, body)| body).collect();
    let mut after = SpoolId(0);
    while let Ok(Response::Spool(entries)) =
        stores.request(Request::Spool { after, limit: 100, due: None }).await
        && let Some(last) = entries.last()
    {
        after = last.id;
        accepted.extend(entries.iter().map(|entry| entry.body));
    }
    let mut archived = archived_messages(stores).await?;
    accepted.sort_unstable();
    archived.sort_unstable();
    match accepted == archived {
        true => Ok(()),
        false => Err(format!("{} were accepted, {} archived", accepted.len(), archived.len())),
    }
}
