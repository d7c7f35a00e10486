//! Tests of address books and contact cards.

use posthouse_directory::{Account, AccountKind, AccountState, Change, User};
use serde_json::json;

use super::{put_object, stored_content, text, typed_client, upload};
use crate::support::{TestServer, account};

const PHONE_VCARD: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:carla\r\nN:Weiß;Carla;;;\r\nFN:Carla Weiß\r\nX-SHOE:38\r\n\
    item1.EMAIL;type=INTERNET;type=pref:carla@far.test\r\nitem1.X-ABLabel:club\r\nTEL;type=CELL;type=IPHONE:1\r\nTEL:2\r\n\
    BDAY;X-APPLE-OMIT-YEAR=1604:1604-05-17\r\nPHOTO;ENCODING=b;TYPE=JPEG:/9j/\r\nEND:VCARD\r\n";

#[tokio::test]
async fn card_update_preserves_other_vcard_properties() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "ContactCard");
    let book = anna.for_type("AddressBook").first_id().await;
    let id = put_object(&server, (&server.anna, &book), "a.vcf", PHONE_VCARD).await;
    let card = anna.get(&id).await;
    assert_eq!(card["emails"], json!({ "1": { "address": "carla@far.test", "pref": 1 } }));
    assert_eq!(
        card["anniversaries"]["1"]["date"],
        json!({ "@type": "PartialDate", "month": 5, "day": 17 })
    );
    assert_eq!(card["media"]["1"]["uri"], "data:image/jpeg;base64,/9j/");
    anna.update(&id, json!({ "phones/2": null, "notes/n": { "note": "Met\r\nin May" } })).await;
    let expected =
        PHONE_VCARD.replace("TEL:2\r\n", "").replace("END:", "NOTE:Met\\nin May\r\nEND:");
    assert_eq!(stored_content(&server, (&server.anna, &book), &id).await, expected);

    let photo = json!({ "kind": "photo", "blobId": upload(&server.anna, &b"\x89PNG.."[..]).await });
    anna.update(&id, json!({ "media/1": photo })).await;
    assert_eq!(anna.get(&id).await["media"]["1"]["uri"], "data:image/png;base64,iVBORy4u");

    let group = json!({ "addressBookIds": { &book: true }, "kind": "group", "name": { "full": "Club" }, "members": { "carla": true } });
    let group = anna.create(group).await;
    let content = stored_content(&server, (&server.anna, &book), &group).await;
    assert!(
        content.contains("X-ADDRESSBOOKSERVER-KIND:group")
            && content.contains("SERVER-MEMBER:urn:uuid:carla"),
        "{content}"
    );
    assert_eq!(anna.query_ids(json!({ "hasMember": "carla" })).await, json!([group]));

    let ben = typed_client(&server.ben, &server.anna, "ContactCard");
    anna.for_type("AddressBook")
        .update(&book, json!({ "shareWith": { server.ben.account_id(): { "mayRead": true } } }))
        .await;
    assert_eq!(ben.query_ids(json!({ "text": "WEIß may" })).await, json!([id]));
    assert_eq!(ben.set_errors(json!({ "destroy": [id] })).await, "forbidden");
}

#[tokio::test]
async fn gal_cards_are_merged_into_queries_and_read_only() {
    let server = TestServer::new().await;
    let anna = typed_client(&server.anna, &server.anna, "ContactCard");
    let user = |name: &str| account(server.domain, name, AccountKind::User(User::default()));
    let hidden = Account { published: false, ..user("car-hidden") };
    let secret = format!("c{}", hidden.id.0.simple());
    let all = (0..30).map(|number| user(&format!("car{number:02}"))).chain([hidden]);
    server.change(Change::All(all.map(|one| Change::PutAccount(Box::new(one))).collect())).await;
    let book = anna.for_type("AddressBook").first_id().await;
    anna.create(json!({ "addressBookIds": { book: true }, "name": { "full": "Car10 too" } })).await;

    let found = anna
        .call("query", json!({ "filter": { "text": "car" }, "position": 10, "limit": 3 }))
        .await;
    let cards = anna.call("get", json!({ "ids": found["ids"] })).await["list"].clone();
    assert_eq!(
        [0, 1, 2].map(|at| text(&cards[at]["name"]["full"])),
        ["CAR10", "Car10 too", "CAR11"]
    );
    assert_eq!(cards[0]["emails"]["1"]["address"], "car10@example.test");
    let counted = json!({ "filter": { "email": "car", "inAddressBook": "company" }, "limit": 1, "calculateTotal": true });
    assert_eq!(anna.call("query", counted).await["total"], 30);
    assert!(anna.get(&secret).await.is_null());
    let changes = json!({ "create": { "a": { "addressBookIds": { "company": true } } }, "destroy": [cards[0]["id"]] });
    assert_eq!(anna.set_errors(changes).await, "forbidden forbidden");

    let state = anna.state().await;
    let new =
        server.add_account("new", AccountKind::User(User::default()), AccountState::Enabled).await;
    let response = anna.call("changes", json!({ "sinceState": state })).await;
    assert_eq!(response["created"], json!([format!("c{}", new.0.simple())]));
}
