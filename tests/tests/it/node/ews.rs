//! Tests EWS on real nodes with plain SOAP requests. The tests in `mechanisms` cover its
//! authentication.

mod events;

use anyhow::{Context, Result, ensure};
use posthouse_net::xml::Element;
use posthouse_tests::{dav::DavClient, node::TestNode};

const XML: &str = "Content-Type: text/xml";

/// Sends one operation, and returns its response message if it has succeeded.
pub(crate) fn call(client: &DavClient, operation: &str) -> Result<Element> {
    let request = format!(
        "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
         xmlns='http://schemas.microsoft.com/exchange/services/2006/messages' \
         xmlns:t='http://schemas.microsoft.com/exchange/services/2006/types'>\
         <s:Body>{operation}</s:Body></s:Envelope>"
    );
    let response = client.send("POST", "/EWS/Exchange.asmx", &[XML], &request)?;
    let context = || format!("{operation}: {response:?}");
    let envelope = Element::parse(response.text.as_bytes()).ok().with_context(context)?;
    let message = find(&envelope, "ResponseMessages").ok().and_then(|all| all.children().next());
    let message = message.with_context(context)?;
    ensure!(message.attribute("ResponseClass") == Some("Success"), context());
    Ok(message.clone())
}

/// Returns the first descendant with this local name.
pub(crate) fn find<'a>(parent: &'a Element, name: &str) -> Result<&'a Element> {
    let deeper = || parent.children().find_map(|child| find(child, name).ok());
    parent.child_named(name).or_else(deeper).with_context(|| format!("no {name}"))
}

/// Returns the id in the first descendant with this local name.
pub(crate) fn id_in(parent: &Element, name: &str) -> Result<String> {
    Ok(find(parent, name)?.attribute("Id").context("no id")?.to_owned())
}

pub(crate) fn item_id(id: &str) -> String {
    format!("<t:ItemId Id='{id}'/>")
}

/// Creates an item in a distinguished folder, and returns its id.
pub(crate) fn create_item(client: &DavClient, folder: &str, item: &str) -> Result<String> {
    let request = format!(
        "<CreateItem MessageDisposition='SaveOnly' SendMeetingInvitations='SendOnlyToAll'>\
         <SavedItemFolderId><t:DistinguishedFolderId Id='{folder}'/></SavedItemFolderId>\
         <Items>{item}</Items></CreateItem>"
    );
    id_in(&call(client, &request)?, "ItemId")
}

/// Sets fields of an item, each given by its URI and its content. `id` is an element.
pub(crate) fn update_item(
    client: &DavClient,
    id: &str,
    class: &str,
    fields: &[(&str, &str)],
) -> Result<()> {
    let set = |(uri, content): &(&str, &str)| {
        let name = uri.split_once(':').unwrap().1;
        format!(
            "<t:SetItemField><t:FieldURI FieldURI='{uri}'/>\
             <t:{class}><t:{name}>{content}</t:{name}></t:{class}></t:SetItemField>"
        )
    };
    let updates: String = fields.iter().map(set).collect();
    let request = format!(
        "<UpdateItem ConflictResolution='AutoResolve' MessageDisposition='SaveOnly' \
         SendMeetingInvitationsOrCancellations='SendOnlyToAll'><ItemChanges><t:ItemChange>{id}\
         <t:Updates>{updates}</t:Updates></t:ItemChange></ItemChanges></UpdateItem>"
    );
    call(client, &request).map(drop)
}

/// Deletes an item. `id` is an element.
pub(crate) fn delete_item(client: &DavClient, id: &str) -> Result<()> {
    let request = format!(
        "<DeleteItem DeleteType='HardDelete' SendMeetingCancellations='SendOnlyToAll'>\
         <ItemIds>{id}</ItemIds></DeleteItem>"
    );
    call(client, &request).map(drop)
}

#[test]
fn autodiscover_names_ews_only_to_clients_that_want_it() -> Result<()> {
    let node = TestNode::start()?;
    let client = DavClient::new(&node, Vec::new(), "anna")?;
    let discover = |agent: &str| {
        let request = "<Autodiscover><Request><EMailAddress>anna@example.test</EMailAddress>\
                       </Request></Autodiscover>";
        let headers = [XML, &format!("User-Agent: {agent}")];
        anyhow::Ok(client.send("POST", "/autodiscover/autodiscover.xml", &headers, request)?.text)
    };
    let url = "<EwsUrl>https://mail.example.test/EWS/Exchange.asmx</EwsUrl>";
    let text = discover("macOS/15.1 AppleExchangeWebServices/836")?;
    assert!(text.contains(url), "no {url} in {text}");
    let text = discover("Mozilla/5.0 Gecko/20100101 Thunderbird/140.0")?;
    assert!(text.contains("<Type>IMAP</Type>") && !text.contains("EwsUrl"), "{text}");
    Ok(())
}
