//! Tests authentication, discovery, paging and errors.

use posthouse_directory::{Change, SourceSpec};
use posthouse_scim::MAX_BODY;
use serde_json::{Value, json};

use crate::support::{Client, Fixture, MAIL_GROUP};

#[tokio::test]
async fn only_the_token_of_an_enabled_source_is_accepted() {
    let (fixture, client) = Fixture::start().await;
    let status = async |client: &Client| client.send("GET", "Schemas", Value::Null).await.0;
    assert_eq!(status(&client).await, 200);
    for token in [String::new(), format!("{}0", client.token)] {
        assert_eq!(status(&Client { token, ..client.clone() }).await, 401);
    }
    let spec = SourceSpec { enabled: false, ..SourceSpec::clone(&fixture.directory.sources()[0]) };
    fixture.change(Change::PutSource(Box::new(spec))).await;
    assert_eq!(status(&client).await, 403);
    fixture.change(Change::RemoveSource(client.source)).await;
    assert_eq!(status(&client).await, 401);
}

#[tokio::test]
async fn discovery_describes_every_schema_of_the_resource_types() {
    let (_fixture, client) = Fixture::start().await;
    assert_eq!(client.get("ServiceProviderConfig").await["filter"]["maxResults"], 200);
    let types = client.get("ResourceTypes").await;
    assert_eq!(types["Resources"][1]["schemaExtensions"][0]["schema"], MAIL_GROUP);
    for kind in types["Resources"].as_array().unwrap() {
        client.get(&kind["endpoint"].as_str().unwrap()[1..]).await;
        for urn in [&kind["schema"], &kind["schemaExtensions"][0]["schema"]] {
            let schema = client.get(&format!("Schemas/{}", urn.as_str().unwrap())).await;
            assert!(schema["attributes"][0]["name"].is_string(), "{schema}");
        }
    }
}

#[tokio::test]
async fn lists_are_paged_and_reduced_to_the_requested_attributes() {
    let (_fixture, client) = Fixture::start().await;
    let ids = [client.add_user("c").await, client.add_user("a").await, client.add_user("b").await];
    let page = client.get("Users?startIndex=2&count=1&attributes=userName").await;
    assert_eq!([&page["totalResults"], &page["startIndex"], &page["itemsPerPage"]], [3, 2, 1]);
    let schemas = ["urn:ietf:params:scim:schemas:core:2.0:User"];
    let expected = json!([{"schemas": schemas, "id": ids[1], "userName": "a@example.test"}]);
    assert_eq!(page["Resources"], expected);
    assert_eq!(client.get("Users?startIndex=-1&count=-1").await["Resources"], json!([]));
}

#[tokio::test]
async fn invalid_requests_return_scim_errors_and_change_nothing() {
    let (_fixture, client) = Fixture::start().await;
    let path = format!("Users/{}", client.add_user("anna").await);
    let before = client.get(&path).await;
    let patch = |operation: Value| json!({"Operations": [{"op": "add", "path": "title", "value": "x"}, operation]});
    for (method, path, body, status, scim_type) in [
        ("GET", "Users?filter=title%20pr", Value::Null, 400, Some("invalidFilter")),
        ("GET", "Users?count=many", Value::Null, 400, Some("invalidValue")),
        ("GET", "Users/7", Value::Null, 404, None),
        ("GET", &path.replace("Users", "Groups"), Value::Null, 404, None),
        ("POST", "Schemas", json!({}), 405, None),
        ("POST", "Bulk", json!({}), 501, None),
        ("POST", "Users", json!([]), 400, Some("invalidSyntax")),
        ("POST", "Users", json!({"userName": "x".repeat(MAX_BODY)}), 413, None),
        ("PUT", &path, json!({"title": "x"}), 400, Some("invalidValue")),
        (
            "PATCH",
            &path,
            patch(json!({"op": "remove", "path": "userName"})),
            400,
            Some("mutability"),
        ),
        ("PATCH", &path, patch(json!({"op": "move"})), 400, Some("invalidSyntax")),
        ("PATCH", &path, patch(json!({"op": "remove"})), 400, Some("noTarget")),
        ("PATCH", &path, patch(json!({"op": "remove", "path": "a["})), 400, Some("invalidPath")),
        (
            "PATCH",
            &path,
            patch(json!({"op": "add", "value": {"active": 2}})),
            400,
            Some("invalidValue"),
        ),
    ] {
        let (actual, error) = client.send(method, path, body).await;
        assert_eq!((actual, error["scimType"].as_str()), (status, scim_type), "{path}: {error}");
        assert_eq!(error["status"], status.to_string());
    }
    assert_eq!(client.get(&path).await, before);
}
