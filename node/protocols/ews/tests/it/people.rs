//! Tests name resolution, groups, personas, photos and rooms.

use axum::body::to_bytes;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, AliasInfo, Change, Delegate, Domain, DomainId,
    GroupInfo, Person, ResourceInfo, ResourceKind, SettingChange, Share, ShareAccess, User, key,
    new_id,
};
use posthouse_items::Class;

use crate::support::{Descendants, TestServer, TestUser, account};

const NO_RESULTS: &str = "ErrorNameResolutionNoResults";
const PHOTO: &[u8] = b"\xFF\xD8jpeg";

pub async fn put_account(server: &TestServer, account: Account) -> AccountId {
    let id = account.id;
    server.change(Change::PutAccount(Box::new(account))).await;
    id
}

pub async fn add_group(server: &TestServer, name: &str, members: Vec<AccountId>) -> AccountId {
    let kind = AccountKind::Group(GroupInfo { members, ..GroupInfo::default() });
    put_account(server, account(server.domain, name, kind)).await
}

pub fn resource(domain: DomainId, name: &str, kind: ResourceKind) -> Account {
    account(domain, name, AccountKind::Resource(ResourceInfo { kind, ..ResourceInfo::default() }))
}

/// Returns a user with every field and a photo.
pub fn colleague(domain: DomainId, name: &str) -> Account {
    let person = Person {
        given_name: "Jo".into(),
        surname: "M<ü>ller".into(),
        title: "Chemist".into(),
        department: "Research".into(),
        company: "Example".into(),
        office: "B12".into(),
        phone: "100".into(),
        mobile: "101".into(),
        fax: "102".into(),
        home_phone: "103".into(),
        postal_address: "1 Main Street".into(),
        photo: Some(PHOTO.into()),
        ..Person::default()
    };
    account(domain, name, AccountKind::User(User { person, ..User::default() }))
}

async fn put_card(user: &TestUser, name: &str, lines: &str) {
    let card = format!("BEGIN:VCARD\nVERSION:3.0\nUID:{name}\nFN:{name}\n{lines}\nEND:VCARD\n");
    user.put_object(Class::Contacts, name, &card.replace('\n', "\r\n")).await;
}

/// Starts a server with the user Carla, and with Carlos among Anna's contacts.
async fn server_with_people() -> (TestServer, AccountId) {
    let server = TestServer::new().await;
    let carla = put_account(&server, colleague(server.domain, "carla")).await;
    let lines = "N:Ruiz;Carlos;J;Dr.;Jr.\nNICKNAME:Charlie\nEMAIL:c.ruiz@other.test\n\
        ADR;TYPE=HOME:;;Calle 1;Lima;Lima;15001;Peru\nPHOTO;ENCODING=b;TYPE=PNG:iVBORw==";
    put_card(&server.anna, "Carlos", lines).await;
    (server, carla)
}

fn resolve(attributes: &str, entry: &str) -> String {
    format!("<ResolveNames {attributes}><UnresolvedEntry>{entry}</UnresolvedEntry></ResolveNames>")
}

fn expand(mailbox: &str) -> String {
    format!("<ExpandDL><Mailbox>{mailbox}</Mailbox></ExpandDL>")
}

fn email(address: &str) -> String {
    format!("<t:EmailAddress>{address}</t:EmailAddress>")
}

fn get_photo(address: &str) -> String {
    format!("<GetUserPhoto><Email>{address}</Email></GetUserPhoto>")
}

fn get_persona(address: &str) -> String {
    format!("<GetPersona><EmailAddress>{}</EmailAddress></GetPersona>", email(address))
}

#[tokio::test]
async fn names_are_resolved_within_the_scope() {
    let (server, _) = server_with_people().await;
    let (carla, carlos) = ("carla@example.test", "c.ruiz@other.test");
    let several = "ErrorNameResolutionMultipleResults";
    for (scope, entry, code, found) in [
        ("ActiveDirectoryContacts", "carl", several, vec![carla, carlos]),
        ("ContactsActiveDirectory", "carl", several, vec![carlos, carla]),
        ("ActiveDirectory", "carl", "NoError", vec![carla]),
        ("Contacts", "carl", "NoError", vec![carlos]),
        ("ActiveDirectoryContacts", "SMTP:carl", "NoError", vec![carla]),
        ("ActiveDirectoryContacts", "smtp:Carla@example.test", "NoError", vec![carla]),
        // Apple Mail clears the recipient field unless the lack of results is an error.
        ("Contacts", carla, NO_RESULTS, vec![]),
        ("ActiveDirectoryContacts", "ruiz@other.test", NO_RESULTS, vec![]),
        ("ActiveDirectoryContacts", "", NO_RESULTS, vec![]),
    ] {
        let response = server.anna.call(&resolve(&format!("SearchScope='{scope}'"), entry)).await;
        assert_eq!(response.codes(), [code], "{scope} {entry}");
        assert_eq!(response.texts("EmailAddress"), found, "{scope} {entry}");
    }
    assert_eq!(server.ben.call(&resolve("", "carlos")).await.codes(), [NO_RESULTS]);

    let response = server.anna.call(&resolve("ReturnFullContactData='true'", "carl")).await;
    assert_eq!(response.texts("ContactSource"), ["ActiveDirectory", "Store"]);
    assert_eq!(response.texts("Surname"), ["M<ü>ller", "Ruiz"]);
    assert_eq!(response.texts("MailboxType"), ["Mailbox", "Contact"]);
    let id = server.anna.object_id(Class::Contacts, "Carlos").await;
    assert!(id.contains(response.find("ItemId").attribute("Id").unwrap()));
    // eM Client reads the elements of a warning strictly in order.
    let message = response.find("ResolveNamesResponseMessage");
    let names: Vec<_> = message.children().map(|child| child.name.parts().1).collect();
    assert_eq!(names, ["MessageText", "ResponseCode", "DescriptiveLinkKey", "ResolutionSet"]);
    assert_eq!(message.attribute("ResponseClass"), Some("Warning"));
}

#[tokio::test]
async fn at_most_100_names_are_returned() {
    let server = TestServer::new().await;
    let user = |n| account(server.domain, &format!("clerk{n}"), AccountKind::User(User::default()));
    let changes = (0..101).map(|n| Change::PutAccount(Box::new(user(n))));
    server.change(Change::All(changes.collect())).await;
    let response = server.anna.call(&resolve("", "clerk")).await;
    assert_eq!(response.all("Resolution").len(), 100);
    assert_eq!(response.find("ResolutionSet").attribute("IncludesLastItemInRange"), Some("false"));
    let response = server.anna.call(&resolve("", &"a".repeat(257))).await;
    assert_eq!(response.codes(), ["ErrorInvalidRequest"]);
}

#[tokio::test]
async fn accounts_outside_the_address_list_are_never_revealed() {
    let (server, carla) = server_with_people().await;
    let (id, name, aliases, description) =
        (DomainId(new_id()), "second.test".into(), Vec::new(), String::new());
    server
        .change(Change::PutDomain(Domain { id, name, aliases, primary: false, description }))
        .await;
    let hidden = Account { published: false, ..colleague(server.domain, "secret1") };
    let hidden = put_account(&server, hidden).await;
    let foreign = put_account(&server, colleague(id, "secret2")).await;
    put_account(&server, resource(id, "secret3", ResourceKind::Room)).await;
    let inner = add_group(&server, "inner", vec![server.ben.id]).await;
    add_group(&server, "team", vec![carla, hidden, foreign, inner]).await;
    let persona = server.anna.ok(&get_persona("secret2@second.test")).await.id("PersonaId");
    let (name, value) = (key::LDAP_OWN_DOMAIN_ONLY.into(), Some("true".into()));
    server.change(Change::Set(SettingChange { name, value })).await;

    let members = server.anna.ok(&expand(&email("team@example.test"))).await;
    let mut kinds = members.texts("MailboxType");
    kinds.sort();
    assert_eq!(kinds, ["Mailbox", "PublicDL"]);
    let mut requests = vec![
        expand(&email("team@example.test")),
        resolve("", "secret"),
        "<FindPeople/>".into(),
        "<GetRoomLists/>".into(),
        format!("<GetRooms><RoomList>{}</RoomList></GetRooms>", email("all-rooms@second.test")),
        format!("<GetPersona>{persona}</GetPersona>"),
    ];
    for address in ["secret1@example.test", "secret2@second.test"] {
        requests.extend([resolve("", address), get_persona(address), get_photo(address)]);
    }
    for request in requests {
        let response = server.anna.call(&request).await.to_xml();
        let leaks = ["secret", "second.test", "PictureData"].map(|text| response.contains(text));
        assert_eq!(leaks, [false; 3], "{response}");
    }
}

#[tokio::test]
async fn contact_groups_are_expanded_and_other_recipients_are_not() {
    let (server, _) = server_with_people().await;
    let lines = "X-ADDRESSBOOKSERVER-KIND:group\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:Carlos";
    put_card(&server.anna, "Friends", lines).await;
    let found = server.anna.ok("<FindPeople><QueryString>friends</QueryString></FindPeople>").await;
    assert_eq!(
        [found.get("PersonaType"), found.get("MailboxType")],
        ["DistributionList", "PrivateDL"]
    );
    let request = expand(&found.id("ItemId"));
    assert_eq!(server.ben.call(&request).await.codes(), ["ErrorItemNotFound"]);
    for other in [server.anna.object_id(Class::Contacts, "Carlos").await, email("ben@example.test")]
    {
        assert_eq!(server.anna.call(&expand(&other)).await.codes(), [NO_RESULTS]);
    }
    assert_eq!(server.anna.ok(&request).await.texts("EmailAddress"), ["c.ruiz@other.test"]);
}

fn equals(path: &str, value: &str) -> String {
    format!(
        "<t:IsEqualTo><t:FieldURI FieldURI='{path}'/><t:FieldURIOrConstant>\
         <t:Constant Value='{value}'/></t:FieldURIOrConstant></t:IsEqualTo>"
    )
}

fn restriction(expression: &str) -> String {
    format!("<Restriction>{expression}</Restriction>")
}

#[tokio::test]
async fn restriction_selects_people_before_they_are_paged() {
    let (server, _) = server_with_people().await;
    let (ruiz, chemist) = (equals("persona:Surname", "ruiz"), equals("persona:Title", "Chemist"));
    let either = restriction(&format!("<t:Or>{ruiz}{chemist}</t:Or>"));
    let page = "<IndexedPageItemView MaxEntriesReturned='1' Offset='1' BasePoint='Beginning'/>";
    for (options, names, total) in [
        (restriction(&ruiz), vec!["Carlos"], "1"),
        (restriction(&equals("persona:EmailAddress", "ben@example.test")), vec!["BEN"], "1"),
        (restriction(&equals("persona:PersonaType", "Room")), vec![], "0"),
        (format!("{page}{either}"), vec!["Carlos"], "2"),
        (
            format!("{either}<AggregationRestriction>{chemist}</AggregationRestriction>"),
            vec!["CARLA"],
            "1",
        ),
        (format!("{either}<QueryString>carlos</QueryString>"), vec!["Carlos"], "1"),
    ] {
        let response = server.anna.ok(&format!("<FindPeople>{options}</FindPeople>")).await;
        assert_eq!(response.texts("FileAs"), names, "{options}");
        assert_eq!(response.get("TotalNumberOfPeopleInView"), total, "{options}");
    }
}

#[tokio::test]
async fn people_are_found_in_pages() {
    let (server, _) = server_with_people().await;
    let parent = |id: &str| format!("<ParentFolderId><t:{id}/></ParentFolderId>");
    let page = "<IndexedPageItemView MaxEntriesReturned='2' Offset='2' BasePoint='Beginning'/>";
    let mailbox = "<QuerySources><t:Source>Mailbox</t:Source></QuerySources>";
    for (options, names, total) in [
        (page.into(), vec!["CARLA", "Carlos"], "4"),
        (page.to_owned() + &parent("AddressListId Id='1'"), vec!["CARLA"], "3"),
        (parent("DistinguishedFolderId Id='directory'"), vec!["ANNA", "BEN", "CARLA"], "3"),
        (parent("DistinguishedFolderId Id='contacts'"), vec!["Carlos"], "1"),
        ("<QueryString>carl</QueryString>".into(), vec!["CARLA", "Carlos"], "2"),
        (format!("<QueryString>carl</QueryString>{mailbox}"), vec!["Carlos"], "1"),
    ] {
        let response = server.anna.ok(&format!("<FindPeople>{options}</FindPeople>")).await;
        assert_eq!(response.texts("FileAs"), names, "{options}");
        assert_eq!(response.get("TotalNumberOfPeopleInView"), total, "{options}");
        // Outlook for Mac discards a wrapped response, and a persona that lacks one of these.
        for persona in response.child_named("People").unwrap().children() {
            assert!(persona.child_named("PersonaId").is_some());
            assert_eq!(persona.get("PersonaType"), "Person");
            assert!(persona.find("EmailAddress").get("EmailAddress").contains('@'));
        }
    }
    for (options, code) in [
        (restriction(&equals("persona:Children", "Ida")), "ErrorUnsupportedPathForQuery"),
        (restriction(&equals("contacts:Surname", "Ruiz")), "ErrorUnsupportedPathForQuery"),
        (page.replace("Beginning", "End"), "ErrorInvalidIndexedPagingParameters"),
        (parent("DistinguishedFolderId Id='inbox'"), "ErrorInvalidFolderTypeForOperation"),
    ] {
        let response = server.anna.call(&format!("<FindPeople>{options}</FindPeople>")).await;
        assert_eq!(response.child_named("ResponseCode").unwrap().text(), code);
    }
}

#[tokio::test]
async fn persona_of_a_contact_needs_access_to_its_folder() {
    let (server, _) = server_with_people().await;
    let carla = server.ben.ok(&get_persona("carla@example.test")).await;
    assert_eq!(carla.texts("Number"), ["100", "103", "101", "102"]);
    let again = server.ben.ok(&format!("<GetPersona>{}</GetPersona>", carla.id("PersonaId"))).await;
    assert_eq!(again.to_xml(), carla.to_xml());

    let carlos = server.anna.ok(&get_persona("c.ruiz@other.test")).await;
    let request = format!("<GetPersona>{}</GetPersona>", carlos.id("PersonaId"));
    assert_eq!(server.ben.call(&request).await.codes(), ["ErrorItemNotFound"]);
    let folder = server.anna.object_folder(Class::Contacts).await.view.folder.id.0;
    server.change(Share::set(server.anna.id, folder, server.ben.id, Some(ShareAccess::Read))).await;
    assert_eq!(server.ben.ok(&request).await.get("City"), "Lima");
}

#[tokio::test]
async fn photos_come_from_the_directory_and_from_contacts() {
    let (server, _) = server_with_people().await;
    assert_eq!(
        server.anna.ok(&get_photo("carla@example.test")).await.get("PictureData"),
        "/9hqcGVn"
    );
    assert_eq!(
        server.anna.call(&get_photo("ben@example.test")).await.codes(),
        ["ErrorItemNotFound"]
    );
    let get = async |query: &str| {
        server.anna.send("GET", &format!("/EWS/Exchange.asmx/s/GetUserPhoto?{query}"), "").await
    };
    let response = get("email=carla%40example.test&size=HR96x96").await;
    assert_eq!(to_bytes(response.into_body(), usize::MAX).await.unwrap(), PHOTO);
    assert_eq!(get("email=c.ruiz@other.test").await.headers()["content-type"], "image/png");
    assert_eq!(get("email=ruiz@other.test").await.status(), 404);
    assert_eq!(get("size=HR96x96").await.status(), 400);
}

#[tokio::test]
async fn rooms_of_a_domain_form_a_list() {
    use ResourceKind::{Equipment, Room};
    let server = TestServer::new().await;
    for (name, kind) in [("pine", Room), ("oak", Room), ("van", Equipment)] {
        put_account(&server, resource(server.domain, name, kind)).await;
    }
    let list = server.anna.ok("<GetRoomLists/>").await.id("EmailAddress");
    let rooms = server.anna.ok(&format!("<GetRooms><RoomList>{list}</RoomList></GetRooms>")).await;
    assert_eq!(rooms.texts("EmailAddress"), ["oak@example.test", "pine@example.test"]);
    assert_eq!(server.anna.ok(&get_persona("oak@example.test")).await.get("PersonaType"), "Room");
    assert_eq!(server.anna.call("<GetRooms/>").await.codes(), [NO_RESULTS]);
}

#[tokio::test]
async fn aliases_are_listed_for_those_who_can_send_from_them() {
    let server = TestServer::new().await;
    let alias = AccountKind::Alias(AliasInfo { targets: vec!["anna".into()] });
    server.add_account("sales", alias, AccountState::Enabled).await;
    let request = resolve("ReturnFullContactData='true'", "anna@example.test");
    let sees_alias = async |user: &TestUser| {
        let entries = user.ok(&request).await.texts("Entry");
        entries.iter().any(|entry| entry.ends_with("sales@example.test"))
    };
    assert!(sees_alias(&server.anna).await);
    assert!(!sees_alias(&server.ben).await);
    server.change(Delegate { owner: server.anna.id, delegate: server.ben.id }.set(true)).await;
    assert!(sees_alias(&server.ben).await);
}
