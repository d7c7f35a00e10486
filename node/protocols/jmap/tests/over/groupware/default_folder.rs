//! Tests which folder is the default one.

use posthouse_store::{FolderUse, MailboxId, ObjectChange, Request};
use serde_json::json;

use super::typed_client;
use crate::support::TestServer;

#[tokio::test]
async fn default_folder_does_not_depend_on_the_order_of_creation() {
    let server = TestServer::new().await;
    let kinds = [
        ("Calendar", FolderUse::Calendar, "calendar"),
        ("TaskList", FolderUse::Tasks, "tasks"),
        ("AddressBook", FolderUse::Contacts, "contacts"),
    ];
    for (_, purpose, default_slug) in kinds {
        // A restore creates the folders in any order, before the user has opened one.
        for slug in [format!("a-{default_slug}"), default_slug.to_owned()] {
            let change = ObjectChange::CreateFolder { purpose, slug, properties: Vec::new() };
            let request = Request::ChangeObjects { mailbox: MailboxId(server.anna.id.0), change };
            server.stores.request(request).await.unwrap();
        }
    }
    for (kind, _, expected) in kinds {
        let all = typed_client(&server.anna, &server.anna, kind).call("get", json!({})).await;
        let defaults =
            all["list"].as_array().unwrap().iter().filter(|one| one["isDefault"] == true);
        assert_eq!(defaults.map(|one| &one["name"]).collect::<Vec<_>>(), [expected], "{all}");
    }
}
