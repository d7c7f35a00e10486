//! Saves drafts by EWS, and sends messages to their author with a copy in Sent.

use anyhow::{Result, ensure};

use super::{Client, FinishedRound, Workload, client::record};
use crate::{checker::tally::Outcomes, cluster::TestCluster, history::OpOutcome, load::body};

#[derive(Default)]
struct Ews {
    saved: Outcomes,
    sent: Outcomes,
}

pub(super) fn set_up(_: &TestCluster, _: &Client) -> Result<Box<dyn Workload>> {
    Ok(Box::<Ews>::default())
}

fn create_item(client: &Client, disposition: &str, folder: &str, id: &str) -> Result<OpOutcome> {
    let (text, address) = (body(id), client.address());
    let request = format!(
        "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
         xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
         xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'><s:Body>\
         <CreateItem MessageDisposition='{disposition}'>\
         <SavedItemFolderId><t:DistinguishedFolderId Id='{folder}'/></SavedItemFolderId>\
         <Items><t:Message><t:Subject>{id}</t:Subject><t:Body BodyType='Text'>{text}</t:Body>\
         <t:ToRecipients><t:Mailbox><t:EmailAddress>{address}</t:EmailAddress></t:Mailbox>\
         </t:ToRecipients></t:Message></Items></CreateItem></s:Body></s:Envelope>"
    );
    let (status, response) =
        client.http(&client.user, "POST /EWS/Exchange.asmx", "text/xml", &request)?;
    ensure!(response.contains("ResponseClass=\"Success\""), "{status} {response}");
    Ok(OpOutcome::Done)
}

impl Workload for Ews {
    fn operate(&mut self, client: &Client, id: &str) -> Result<()> {
        record(&mut self.saved, id, create_item(client, "SaveOnly", "drafts", id))?;
        record(&mut self.sent, id, create_item(client, "SendAndSaveCopy", "sentitems", id))
    }

    fn check(&mut self, client: &Client, round: &mut FinishedRound<'_>) -> Result<()> {
        let subjects = |folder| client.subjects(&client.user, folder);
        round.report.tally("EWS: drafts", &self.saved, &subjects("Drafts")?);
        round.report.tally("EWS: sent messages", &self.sent, &subjects("INBOX")?);
        round.report.tally("EWS: copies in Sent", &self.sent, &subjects("Sent")?);
        Ok(())
    }
}
