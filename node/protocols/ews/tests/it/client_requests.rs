//! Requests on which clients have failed with gromox, each under the commit that fixed it there.
//! These concern folders, synchronisation, shapes, searches and notifications.

use axum::body::to_bytes;

use crate::support::{Descendants, TestServer, TestUser, envelope};

const REPORT: &str = "From: postmaster@remote.test\r\nSubject: =?utf-8?q?Bounce=EF=BF=BE=01?=\r\n\
    Date: Fri, 15 Jan 2027 08:00:00 +0000\r\n\
    Content-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n\
    --b\r\n\r\nFailed\r\n--b\r\nContent-Type: message/delivery-status\r\n\r\nAction: failed\r\n--b--\r\n";
const CONTACT: &str = "<CreateItem><Items><t:Contact><t:DisplayName>Annette</t:DisplayName>\
    <t:EmailAddresses><t:Entry Key='EmailAddress1'>annette@remote.test</t:Entry></t:EmailAddresses>\
    </t:Contact></Items></CreateItem>";

/// The commit, the request, and the texts that the response has or, after `!`, lacks.
#[rustfmt::skip]
const CASES: &[(&str, &str, &[&str])] = &[
    ("8391edea3", "<FindItem Traversal='Shallow'><ItemShape>ID_ONLY</ItemShape><ParentFolderIds><t:DistinguishedFolderId Id='drafts'/></ParentFolderIds></FindItem>",
        &["TotalItemsInView=\"0\"", "IncludesLastItemInRange=\"true\"", "<t:Items/>"]),
    ("05c5a39b8", "<GetFolder><FolderShape><t:BaseShape>AllProperties</t:BaseShape></FolderShape><FolderIds>INBOX</FolderIds></GetFolder>",
        &["<t:ParentFolderId "]),
    ("ad84c9fe6", "<SyncFolderHierarchy><FolderShape>DEFAULT</FolderShape></SyncFolderHierarchy>",
        &[">IPF.Note<", ">IPF.Task<"]),
    ("780deccb6", "<SyncFolderHierarchy><FolderShape>DEFAULT</FolderShape></SyncFolderHierarchy>",
        &["<t:DistinguishedFolderId>sentitems<"]),
    ("5e38290f1", "<GetFolder><FolderShape>ID_ONLY<t:AdditionalProperties><t:FieldURI FieldURI='folder:ManagedFolderInformation'/></t:AdditionalProperties></FolderShape><FolderIds>INBOX</FolderIds></GetFolder>",
        &["NoError", "!Managed"]),
    ("3d7896ed9", "<GetFolder><FolderShape>ID_ONLY<t:AdditionalProperties><t:ExtendedFieldURI PropertyTag='0x3001' PropertyType='Null'/></t:AdditionalProperties></FolderShape><FolderIds>INBOX</FolderIds></GetFolder>",
        &["NoError", "!ExtendedProperty"]),
    ("9e7dbb28c", "<GetFolder><FolderShape>ID_ONLY</FolderShape><FolderIds><t:DistinguishedFolderId Id='inbox'><t:Mailbox><t:Address>ben@example.test</t:Address></t:Mailbox></t:DistinguishedFolderId></FolderIds></GetFolder>",
        &["ErrorFolderNotFound"]),
    ("9e7dbb28c", "<GetDelegate IncludePermissions='true'><Mailbox><t:Address>anna@example.test</t:Address></Mailbox></GetDelegate>",
        &["NoError"]),
    ("9e7dbb28c", "<GetUserOofSettingsRequest><t:Mailbox><t:EmailAddress>anna@example.test</t:EmailAddress></t:Mailbox></GetUserOofSettingsRequest>",
        &["NoError"]),
    ("1969c35e4", "<GetFolder><FolderShape>ID_ONLY</FolderShape><FolderIds><t:FolderId Id='x'/></FolderIds></GetFolder>",
        &["</m:ResponseCode><m:DescriptiveLinkKey>"]),
    ("05178bbc0", "<ResolveNames ReturnFullContactData='false'><UnresolvedEntry>ann</UnresolvedEntry></ResolveNames>",
        &["\"Warning\"", "</m:DescriptiveLinkKey><m:ResolutionSet"]),
    ("5bad12562", "<SyncFolderItems><ItemShape>ID_ONLY<t:AdditionalProperties><t:FieldURI FieldURI='message:IsRead'/></t:AdditionalProperties></ItemShape><SyncFolderId>INBOX</SyncFolderId></SyncFolderItems>",
        &["<t:IsRead>", "!<t:Flag", "!DescriptiveLinkKey"]),
    ("0eba9d20c", "<SyncFolderItems><ItemShape>DEFAULT</ItemShape><SyncFolderId>INBOX</SyncFolderId></SyncFolderItems>",
        &["<t:ItemClass>", "<t:IsDraft>", "<t:DateTimeSent>", "<t:DateTimeCreated>", "<t:From>", "<t:Size>", "<t:Sensitivity>"]),
    ("79dc5b5c8", "<SyncFolderItems><ItemShape>ID_ONLY</ItemShape><SyncFolderId>INBOX</SyncFolderId></SyncFolderItems>",
        &["<t:Create><t:Message>"]),
    ("f74ba1295", "<FindItem Traversal='Shallow'><ItemShape>DEFAULT</ItemShape><ParentFolderIds>INBOX</ParentFolderIds></FindItem>",
        &["Bounce", "!\u{fffe}", "!\u{1}", "!&#1;"]),
    ("ef8c55a38", "<SyncFolderItems><ItemShape>ID_ONLY</ItemShape><SyncFolderId>INBOX</SyncFolderId><MaxChangesReturned>2147483647</MaxChangesReturned></SyncFolderItems>",
        &["<t:Create>"]),
    ("403df5da8", "<SyncFolderItems><ItemShape>ID_ONLY</ItemShape><SyncFolderId><t:DistinguishedFolderId Id='calendar'/></SyncFolderId><SyncScope>NormalAndAssociatedItems</SyncScope></SyncFolderItems>",
        &["<m:IncludesLastItemInRange>true<", "<m:Changes/>"]),
    ("107252273", "<GetStreamingEvents><SubscriptionIds><t:SubscriptionId>x</t:SubscriptionId></SubscriptionIds><ConnectionTimeout>1</ConnectionTimeout></GetStreamingEvents>",
        &["\"Error\"", "<m:ConnectionStatus>Closed<"]),
    ("95577161e", "<GetStreamingEvents><SubscriptionIds><t:SubscriptionId>x</t:SubscriptionId></SubscriptionIds><ConnectionTimeout>1</ConnectionTimeout></GetStreamingEvents>",
        &["</Envelope>", "!<?xml"]),
    ("d5a592d1c", "<GetEvents>SUBSCRIPTION WATERMARK</GetEvents>",
        &["<t:UnreadCount>1</t:UnreadCount></t:ModifiedEvent>"]),
    ("5f1496abb", "<Unsubscribe>SUBSCRIPTION</Unsubscribe>",
        &["<m:UnsubscribeResponseMessage ResponseClass=\"Success\">"]),
];

async fn response_text(user: &TestUser, request: &str) -> String {
    let response = user.send("POST", "/EWS/Exchange.asmx", envelope("", request)).await;
    String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap()
}

#[tokio::test]
async fn responses_have_what_the_clients_need() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let subscribe = "<Subscribe><PullSubscriptionRequest><t:EventTypes>\
        <t:EventType>ModifiedEvent</t:EventType></t:EventTypes></PullSubscriptionRequest></Subscribe>";
    let subscription = anna.ok(subscribe).await;
    anna.append("INBOX", REPORT).await;
    anna.ok(CONTACT).await;
    let mut failures = Vec::new();
    for (commit, request, expected) in CASES {
        let request = request
            .replace("ID_ONLY", "<t:BaseShape>IdOnly</t:BaseShape>")
            .replace("DEFAULT", "<t:BaseShape>Default</t:BaseShape>")
            .replace("INBOX", "<t:DistinguishedFolderId Id='inbox'/>")
            .replace("SUBSCRIPTION", &subscription.id("SubscriptionId"))
            .replace("WATERMARK", &subscription.id("Watermark"));
        let text = response_text(anna, &request).await;
        let holds = |part: &&str| match part.strip_prefix('!') {
            Some(absent) => !text.contains(absent),
            None => text.contains(part),
        };
        if !expected.iter().all(holds) {
            failures.push(format!("{commit}: {expected:?} in {text}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
