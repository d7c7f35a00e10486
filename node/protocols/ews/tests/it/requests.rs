//! Tests what all operations share: authentication, the switch, limits and unknown requests.

use axum::{body::Body, http::Request};
use posthouse_directory::{Change, SettingChange, key};
use tower::ServiceExt;

use crate::support::{Descendants, TestServer, envelope};

#[tokio::test]
async fn endpoint_needs_a_user_and_the_switch() {
    let server = TestServer::new().await;
    let anonymous = Request::post("/EWS/Exchange.asmx").body(Body::empty()).unwrap();
    let response = server.anna.router.clone().oneshot(anonymous).await.unwrap();
    assert_eq!(response.status(), 401);
    assert!(response.headers()["www-authenticate"].as_bytes().starts_with(b"Basic "));
    assert_eq!(server.anna.send("GET", "/EWS/Exchange.asmx", "").await.status(), 200);
    let (name, value) = (key::EWS_ENABLED.into(), Some("false".into()));
    server.change(Change::Set(SettingChange { name, value })).await;
    assert_eq!(server.anna.send("POST", "/EWS/Exchange.asmx", "").await.status(), 403);
}

#[tokio::test]
async fn unknown_operation_gets_an_error_with_the_status_200() {
    let server = TestServer::new().await;
    let response = server.anna.call("<GetClientAccessToken/>").await;
    let message = response.find("GetClientAccessTokenResponseMessage");
    let names: Vec<_> = message.children().map(|child| child.name.parts().1).collect();
    assert_eq!(names, ["MessageText", "ResponseCode", "DescriptiveLinkKey"]);
    assert_eq!(response.codes(), ["ErrorInvalidOperation"]);
    let response = server.anna.call("<RefreshSharingFolder/>").await;
    assert_eq!(response.attribute("ResponseClass"), Some("Error"));
}

#[tokio::test]
async fn entities_deep_nesting_and_oversized_batches_are_refused() {
    let server = TestServer::new().await;
    for (document, reason) in [
        ("<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>".to_owned(), "Document type"),
        ("<a>".repeat(100_000), "nested too deeply"),
        (envelope("", &"<a/>".repeat(60_000)), "too many elements"),
        (envelope("", ""), "no operation"),
        ("<a><b&>".to_owned(), ""),
    ] {
        let (status, fault) = server.anna.post(document).await;
        assert!(status == 400 && fault.get("faultstring").contains(reason), "{}", fault.to_xml());
    }
    let ids = "<t:ItemId Id='AA=='/>".repeat(1001);
    let response = server.anna.call(&format!("<GetItem><ItemIds>{ids}</ItemIds></GetItem>")).await;
    assert_eq!(response.codes(), ["ErrorInvalidRequest"]);
}

#[tokio::test]
async fn request_in_the_name_of_another_user_is_refused() {
    let server = TestServer::new().await;
    for (user, status) in [("ben", 400), ("anna", 200)] {
        let header = format!(
            "<t:ExchangeImpersonation><t:ConnectingSID><t:PrimarySmtpAddress>{user}@example.test\
             </t:PrimarySmtpAddress></t:ConnectingSID></t:ExchangeImpersonation>"
        );
        assert_eq!(server.anna.post(envelope(&header, "<GetItem/>")).await.0, status, "{user}");
    }
}

#[tokio::test]
async fn first_request_of_thunderbird_succeeds_despite_an_unknown_field() {
    let server = TestServer::new().await;
    let names = "msgfolderroot inbox deleteditems drafts outbox sentitems junkemail archive";
    let id = |name| format!("<t:DistinguishedFolderId Id='{name}'/>");
    let request = format!(
        "<GetFolder><FolderShape><t:BaseShape>IdOnly</t:BaseShape><t:AdditionalProperties>\
         <t:FieldURI FieldURI='folder:Unknown'/></t:AdditionalProperties></FolderShape>\
         <FolderIds>{}</FolderIds></GetFolder>",
        String::from_iter(names.split(' ').map(id))
    );
    let version = "<t:RequestServerVersion Version='Exchange2007_SP1'/>";
    let (_, response) = server.anna.post(envelope(version, &request)).await;
    assert_eq!(response.codes(), ["NoError"; 8]);
    // eM Client refuses a success that has the elements of an error.
    for message in response.all("GetFolderResponseMessage") {
        let names: Vec<_> = message.children().map(|child| child.name.parts().1).collect();
        assert_eq!(names, ["ResponseCode", "Folders"]);
    }
}

#[tokio::test]
async fn unreachable_store_is_a_temporary_error() {
    let mut server = TestServer::new().await;
    let anna = server.stop_store().await;
    let ids = "<t:DistinguishedFolderId Id='inbox'/>".repeat(2);
    let request = format!("<GetFolder><FolderIds>{ids}</FolderIds></GetFolder>");
    assert_eq!(anna.call(&request).await.codes(), ["ErrorServerBusy"; 2]);
}
