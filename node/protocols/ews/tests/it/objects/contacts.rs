//! Contacts and contact groups.

use base64::{Engine, engine::general_purpose::STANDARD};

use super::*;

pub const CARD: &str = "FN:Dr Ida Berg (Lab)\nN:Berg;Ida;;Dr;\nORG:Acme;Research;North\n\
    item1.EMAIL:a@x.test\nitem1.X-ABLabel:club\nEMAIL:b@x.test\nEMAIL:c@x.test\nEMAIL:d@x.test\n\
    TEL;TYPE=WORK:1\nADR;TYPE=WORK:Box 7;;Main St;Ulm;;89073;DE\nBDAY:1980-05-17\nNOTE:a  b\\nc\n\
    PHOTO;ENCODING=b;TYPE=JPEG:/9j/AAAA\nX-CUSTOM:kept";

#[tokio::test]
async fn every_property_of_a_new_contact_is_returned() {
    let server = TestServer::new().await;
    let texts = "DisplayName GivenName Initials MiddleName Nickname CompanyName AssistantName \
        BusinessHomePage Department Generation JobTitle Manager OfficeLocation Profession \
        SpouseName Surname PhoneticFirstName PhoneticLastName";
    let phones = "AssistantPhone BusinessFax BusinessPhone BusinessPhone2 Callback CarPhone \
        CompanyMainPhone HomeFax HomePhone HomePhone2 Isdn MobilePhone OtherFax OtherTelephone \
        Pager PrimaryPhone RadioPhone Telex TtyTddPhone";
    let text = |names: &str| -> String {
        names.split(' ').map(|name| format!("<t:{name}>{name};ü</t:{name}>")).collect()
    };
    let address = text("Street City State CountryOrRegion PostalCode");
    let mut sent = text(texts);
    for (name, keys) in [
        ("PhoneNumbers", phones),
        ("EmailAddresses", "EmailAddress1 EmailAddress3"),
        ("ImAddresses", "ImAddress1 ImAddress2 ImAddress3"),
        ("PhysicalAddresses", "Business Home Other"),
    ] {
        let content = |key| if name == "PhysicalAddresses" { &*address } else { key };
        let entry = |key| format!("<t:Entry Key='{key}'>{}</t:Entry>", content(key));
        sent += &format!("<t:{name}>{}</t:{name}>", keys.split(' ').map(entry).collect::<String>());
    }
    sent += "<t:Children><t:String>Ole</t:String><t:String>Pia</t:String></t:Children>\
        <t:Categories><t:String>A,B</t:String></t:Categories><t:Body BodyType='Text'>a\nb</t:Body>\
        <t:WeddingAnniversary>2010-06-01T11:59:00Z</t:WeddingAnniversary><t:Photo>/9j/AAAA</t:Photo>";
    let sent = format!("<t:Contact>{sent}</t:Contact>");
    let id = create(&server.anna, &sent).await;
    let read = server.anna.get_item(&id, "<t:FieldURI FieldURI='contacts:Photo'/>").await;
    let document = Element::parse_up_to(envelope("", &sent).as_bytes(), usize::MAX).unwrap();
    for property in document.find("Contact").children() {
        assert_eq!(read.child_named(property.name.parts().1), Some(property));
    }
    assert_eq!(["HasPicture", "IsContactPhoto"].map(|name| read.get(name)), ["true"; 2]);
    assert_eq!(read.find("Attachments").get("Name"), "ContactPicture.jpg");
}

fn indexed(path: &str, key: &str, value: Option<(&str, &str)>) -> String {
    let path = format!("<t:IndexedFieldURI FieldURI='{path}' FieldIndex='{key}'/>");
    match value {
        None => format!("<t:DeleteItemField>{path}</t:DeleteItemField>"),
        Some((name, content)) => format!(
            "<t:SetItemField>{path}<t:Contact><t:{name}><t:Entry Key='{key}'>{content}</t:Entry>\
             </t:{name}></t:Contact></t:SetItemField>"
        ),
    }
}

#[tokio::test]
async fn indexed_change_affects_only_its_entry() {
    let server = TestServer::new().await;
    let (anna, id) = (&server.anna, put(&server.anna, Class::Contacts, "1", CARD).await);
    let before = stored(anna, Class::Contacts).await;
    let changes = [
        indexed(
            "contacts:EmailAddress",
            "EmailAddress2",
            Some(("EmailAddresses", "SMTP:e@x.test")),
        ),
        indexed("contacts:PhoneNumber", "BusinessPhone", None),
        indexed(
            "contacts:PhysicalAddress:City",
            "Business",
            Some(("PhysicalAddresses", "<t:City>Bonn</t:City>")),
        ),
        indexed("contacts:PhysicalAddress:PostalCode", "Business", None),
        set("DisplayName", "Ida"),
        delete("Birthday"),
    ];
    anna.ok(&update(&id, &changes.concat())).await;
    let after = stored(anna, Class::Contacts).await;
    let after: Vec<_> = after.lines().filter(|line| !line.starts_with("REV:")).collect();
    let expected = before.replace("b@x", "e@x").replace("Ulm;;89073", "Bonn;;");
    let expected = expected.replace("Dr Ida Berg (Lab)", "Ida");
    let is_kept = |line: &&str| !line.starts_with("TEL") && !line.starts_with("BDAY");
    assert_eq!(after, expected.lines().filter(is_kept).collect::<Vec<_>>());
}

#[tokio::test]
async fn contact_is_created_from_a_vcard_with_an_attached_photo() {
    let server = TestServer::new().await;
    let card =
        STANDARD.encode("BEGIN:VCARD\r\nVERSION:2.1\r\nN:Berg;Ida\r\nX-A:b\r\nEND:VCARD\r\n");
    let contact = format!(
        "<t:Contact><t:MimeContent>{card}</t:MimeContent><t:Attachments><t:FileAttachment>\
         <t:Name>ContactPicture.jpg</t:Name><t:Content>/9j/AAAA</t:Content></t:FileAttachment>\
         </t:Attachments></t:Contact>"
    );
    let read = server.anna.get_item(&create(&server.anna, &contact).await, MIME).await;
    let card = String::from_utf8(STANDARD.decode(read.get("MimeContent")).unwrap()).unwrap();
    assert!(card.contains("X-A:b") && card.contains("/9j/AAAA"), "{card}");
    assert_eq!(read.get("Surname"), "Berg");
}

fn members(mailboxes: &[&str]) -> String {
    let member = |one: &&str| format!("<t:Member><t:Mailbox>{one}</t:Mailbox></t:Member>");
    format!("<t:Members>{}</t:Members>", mailboxes.iter().map(member).collect::<String>())
}

#[tokio::test]
async fn members_are_cards_where_possible_and_hidden_ones_remain() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    put(anna, Class::Contacts, "ida", CARD).await;
    let nested = put(anna, Class::Contacts, "sub", "FN:Sub\nX-ADDRESSBOOKSERVER-KIND:group").await;
    let lines = "FN:Team\nX-ADDRESSBOOKSERVER-KIND:group\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:gone";
    let id = put(anna, Class::Contacts, "team", lines).await;
    // Evolution names members only by their addresses.
    let ida = "<t:Name>I</t:Name><t:EmailAddress>A@x.test</t:EmailAddress>";
    let bo = "<t:Name>Bo \"B\"; ^n:</t:Name><t:EmailAddress>bo@x.test</t:EmailAddress>";
    let changes = change("Set", "Members", &members(&[ida, bo]))
        + &change("AppendTo", "Members", &members(&[&nested]));
    anna.ok(&update(&id, &changes)).await;
    let read = anna.get_item(&id, "").await;
    assert_eq!(read.texts("Name"), ["Dr Ida Berg (Lab)", "Sub", "Bo \"B\"; ^n:"]);
    assert_eq!(read.texts("MailboxType"), ["Contact", "PrivateDL", "OneOff"]);

    let key = read.find("Member").attribute("Key").unwrap();
    let changes =
        indexed("distributionlist:Members:Member", key, None) + &set("DisplayName", "Crew");
    anna.ok(&update(&id, &changes)).await;
    let read = anna.get_item(&id, "").await;
    assert_eq!(
        (read.get("Subject"), read.texts("EmailAddress")),
        ("Crew".into(), vec!["bo@x.test".into()])
    );
    anna.ok(&update(&id, &delete("Members"))).await;
    let all = stored(anna, Class::Contacts).await;
    let left: Vec<_> = all.lines().filter(|line| line.contains("MEMBER")).collect();
    assert_eq!(left, ["X-ADDRESSBOOKSERVER-MEMBER:urn:uuid:gone"]);

    let foreign = members(&[&create(&server.ben, "<t:DistributionList/>").await]);
    let response = anna.call(&update(&id, &change("Set", "Members", &foreign))).await;
    assert_eq!(response.codes(), ["ErrorItemNotFound"]);
}

#[tokio::test]
async fn private_contact_is_stored_as_private() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let contact = "<t:Contact><t:Sensitivity>Private</t:Sensitivity>\
        <t:GivenName>Dana</t:GivenName></t:Contact>";
    let id = create(anna, contact).await;
    assert_eq!(anna.get_item(&id, "").await.get("Sensitivity"), "Private");
}
