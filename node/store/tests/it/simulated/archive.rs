//! Checks that all mail is archived. Other modules check that the mailbox and the spool hold each
//! acknowledged message exactly once.

use posthouse_store::{
    ArchiveAnswer, ArchiveQuestion, Arriving, BodyHash, Direction, Entry, Party, Record, Recorded,
    Request, Response, SpoolId, Stores, UidSet,
};

use super::{
    clients::look,
    cluster::{KEPT, STORE},
};

pub(crate) fn entry(arriving: &Arriving<'_>) -> Entry {
    Entry {
        delivery: arriving.delivery,
        ways: vec![(None, Direction::In)],
        sender: Party { address: arriving.sender.to_owned(), account: None },
        recipients: Vec::new(),
        signed_on: Vec::new(),
        client: None,
        author: String::new(),
        subject: String::new(),
    }
}

/// Returns the messages of all volumes, or an error if a hash chain is broken.
async fn archived(stores: &Stores) -> Result<Vec<BodyHash>, String> {
    let mut all = Vec::new();
    for volume in stores.volumes().await.map_err(|error| error.to_string())? {
        let (mut numbers, mut link) = (UidSet(vec![(1, volume.last)]), volume.id.first_link());
        while !numbers.is_empty() {
            let (volume, ascending, sought, limit) = (volume.id, true, None, 40);
            let question = ArchiveQuestion::Rows { volume, numbers, ascending, sought, limit };
            let answer = stores.request_in(STORE, Request::Archive(question)).await;
            let Ok(Response::Archive(ArchiveAnswer::Rows { rows, rest })) = answer else {
                return Err(format!("the archive does not answer: {answer:?}"));
            };
            for row in rows {
                match Record::decode(&row.bytes.unwrap()).unwrap() {
                    Record { previous, what: Recorded::Mail { body, .. }, .. }
                        if previous == link && row.message == Some(body) =>
                    {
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

pub(crate) async fn judge(stores: &Stores) -> Result<(), String> {
    let inbox = look(stores, KEPT).await.ok_or("it does not answer")?;
    let mut accepted: Vec<_> = inbox.items.into_iter().map(|(_, body)| body).collect();
    let mut after = SpoolId(0);
    while let Ok(Response::Spool(some)) =
        stores.request(Request::Spool { after, limit: 100, due: None }).await
        && let Some(last) = some.last()
    {
        after = last.id;
        accepted.extend(some.iter().map(|entry| entry.body));
    }
    let mut archived = archived(stores).await?;
    accepted.sort_unstable();
    archived.sort_unstable();
    match accepted == archived {
        true => Ok(()),
        false => Err(format!("{} were accepted, {} archived", accepted.len(), archived.len())),
    }
}
