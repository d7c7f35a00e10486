//! Runs the requests in `item_requests.xml`, whose kinds have caused faults in another server.

use posthouse_groupware::calendar_text;
use posthouse_net::xml::Element;

use crate::support::{Descendants, TestServer};

#[tokio::test]
async fn requests_of_clients_have_their_effect() {
    let cases = Element::parse(include_bytes!("item_requests.xml")).unwrap();
    for case in cases.children() {
        run(case).await;
    }
}

async fn run(case: &Element) {
    let server = TestServer::new().await;
    let name = case.attribute("Name").unwrap();
    let (mut id, mut item) = (String::new(), None);
    for step in case.children() {
        let expected = step.text();
        match step.name.parts().1 {
            "Read" => {
                let paths: String = step.children().map(Element::to_xml).collect();
                item = Some(server.anna.get_item(&format!("<t:ItemId Id='{id}'/>"), &paths).await);
            }
            "Has" => {
                let texts = item.as_ref().unwrap().texts(step.attribute("Element").unwrap());
                assert_eq!(texts.join("|"), expected, "{name}");
            }
            "Sent" => {
                let (_, mail) = server.spool().await.pop().unwrap();
                let itip = calendar_text(mail.as_bytes()).unwrap_or_default().replace("\r\n ", "");
                assert!(format!("{mail}{itip}").contains(&*expected), "{name}: {mail}");
            }
            _ => {
                let response = server.anna.ok(&step.to_xml().replace("$ID", &id)).await;
                if let Some(new) = response.all("ItemId").first() {
                    id = new.attribute("Id").unwrap().to_owned();
                }
            }
        }
    }
}
