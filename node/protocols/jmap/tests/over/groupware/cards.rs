//! Tests of address books and contact cards.

use posthouse_directory::{Account, Change, Kind, State, User};
use serde_json::json;

use super::{desk, put, stored, text, upload};
use crate::support::{Site, account};

const OF_PHONE: &str = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:carla\r\nN:Weiß;Carla;;;\r\nFN:Carla Weiß\r\nX-SHOE:38\r\n\
    item1.EMAIL;type=INTERNET;type=pref:carla@far.test\r\nitem1.X-ABLabel:club\r\nTEL;type=CELL;type=IPHONE:1\r\nTEL:2\r\n\
    BDAY;X-APPLE-OMIT-YEAR=1604:1604-05-17\r\nPHOTO;ENCODING=b;TYPE=JPEG:/9j/\r\nEND:VCARD\r\n";

#[tokio::test]
async fn a_change_keeps_all_else_of_a_card() {
    let site = Site::new().await;
    let anna = desk(&site.anna, &site.anna, "ContactCard");
    let book = anna.of("AddressBook").first().await;
    let id = put(&site, (&site.anna, &book), "a.vcf", OF_PHONE).await;
    let card = anna.get(&id).await;
    assert_eq!(card["emails"], json!({ "1": { "address": "carla@far.test", "pref": 1 } }));
    assert_eq!(
        card["anniversaries"]["1"]["date"],
        json!({ "@type": "PartialDate", "month": 5, "day": 17 })
    );
    assert_eq!(card["media"]["1"]["uri"], "data:image/jpeg;base64,/9j/");
    anna.change(&id, json!({ "phones/2": null, "notes/n": { "note": "Met\r\nin May" } })).await;
    let expected = OF_PHONE.replace("TEL:2\r\n", "").replace("END:", "NOTE:Met\\nin May\r\nEND:");
    assert_eq!(stored(&site, (&site.anna, &book), &id).await, expected);

    let photo = json!({ "kind": "photo", "blobId": upload(&site.anna, &b"\x89PNG.."[..]).await });
    anna.change(&id, json!({ "media/1": photo })).await;
    assert_eq!(anna.get(&id).await["media"]["1"]["uri"], "data:image/png;base64,iVBORy4u");

    let group = json!({ "addressBookIds": { &book: true }, "kind": "group", "name": { "full": "Club" }, "members": { "carla": true } });
    let group = anna.make(group).await;
    let kept = stored(&site, (&site.anna, &book), &group).await;
    assert!(
        kept.contains("X-ADDRESSBOOKSERVER-KIND:group")
            && kept.contains("SERVER-MEMBER:urn:uuid:carla"),
        "{kept}"
    );
    assert_eq!(anna.find(json!({ "hasMember": "carla" })).await, json!([group]));

    let ben = desk(&site.ben, &site.anna, "ContactCard");
    anna.of("AddressBook")
        .change(&book, json!({ "shareWith": { site.ben.account(): { "mayRead": true } } }))
        .await;
    assert_eq!(ben.find(json!({ "text": "WEIß may" })).await, json!([id]));
    assert_eq!(ben.refusals(json!({ "destroy": [id] })).await, "forbidden");
}

#[tokio::test]
async fn colleagues_are_found_among_ones_own_cards_and_cannot_be_changed() {
    let site = Site::new().await;
    let anna = desk(&site.anna, &site.anna, "ContactCard");
    let user = |name: &str| account(site.domain, name, Kind::User(User::default()), State::Enabled);
    let hidden = Account { published: false, ..user("car-hidden") };
    let secret = format!("c{}", hidden.id.0.simple());
    let all = (0..30).map(|number| user(&format!("car{number:02}"))).chain([hidden]);
    site.change(Change::All(all.map(|one| Change::PutAccount(Box::new(one))).collect())).await;
    let book = anna.of("AddressBook").first().await;
    anna.make(json!({ "addressBookIds": { book: true }, "name": { "full": "Car10 too" } })).await;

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
    assert_eq!(anna.refusals(changes).await, "forbidden forbidden");

    let state = anna.state().await;
    let new = site.add("new", Kind::User(User::default()), State::Enabled).await;
    let told = anna.call("changes", json!({ "sinceState": state })).await;
    assert_eq!(told["created"], json!([format!("c{}", new.0.simple())]));
}
