//! Tests the operations on folders, their permissions and delegates.

mod set_up;

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, Change, MeetingDelivery, Share,
    ShareAccess::{self, Busy, Own, Read, Write},
    User,
};
use posthouse_items::Class;
use posthouse_net::xml::Element;
use posthouse_store::{FolderUse, MailboxId, Quota};

use crate::support::{Descendants, TestServer, TestUser, account};

const MESSAGE: &str = "Subject: Hello\r\n\r\nHello\r\n";
const ALL: &str = "<FolderShape><t:BaseShape>AllProperties</t:BaseShape><t:AdditionalProperties>\
    <t:FieldURI FieldURI='folder:PermissionSet'/></t:AdditionalProperties></FolderShape>";
const ID_ONLY: &str = "<FolderShape><t:BaseShape>IdOnly</t:BaseShape></FolderShape>";
const DENIED: &str = "ErrorAccessDenied";

fn named(name: &str) -> String {
    format!("<t:DistinguishedFolderId Id='{name}'/>")
}

fn of_anna(name: &str) -> String {
    format!(
        "<t:DistinguishedFolderId Id='{name}'><t:Mailbox>\
         <t:EmailAddress>anna@example.test</t:EmailAddress></t:Mailbox></t:DistinguishedFolderId>"
    )
}

fn get(ids: &str) -> String {
    format!("<GetFolder>{ALL}<FolderIds>{ids}</FolderIds></GetFolder>")
}

fn find(traversal: &str, id: &str, options: &str) -> String {
    format!(
        "<FindFolder Traversal='{traversal}'>{ALL}{options}\
         <ParentFolderIds>{id}</ParentFolderIds></FindFolder>"
    )
}

fn create(parent: &str, element: &str, name: &str, more: &str) -> String {
    format!(
        "<CreateFolder><ParentFolderId>{parent}</ParentFolderId><Folders><t:{element}>\
         <t:DisplayName>{name}</t:DisplayName>{more}</t:{element}></Folders></CreateFolder>"
    )
}

fn update(id: &str, field: &str, value: &str) -> String {
    format!(
        "<UpdateFolder><FolderChanges><t:FolderChange>{id}<t:Updates><t:SetFolderField>\
         <t:FieldURI FieldURI='folder:{field}'/><t:Folder><t:{field}>{value}</t:{field}></t:Folder>\
         </t:SetFolderField></t:Updates></t:FolderChange></FolderChanges></UpdateFolder>"
    )
}

fn transfer(verb: &str, id: &str, to: &str) -> String {
    format!("<{verb}Folder><ToFolderId>{to}</ToFolderId><FolderIds>{id}</FolderIds></{verb}Folder>")
}

fn remove(verb: &str, id: &str, how: &str) -> String {
    format!(
        "<{verb}Folder DeleteType='{how}' DeleteSubFolders='true'>\
         <FolderIds>{id}</FolderIds></{verb}Folder>"
    )
}

fn permissions(entries: &[(&str, &str)]) -> String {
    let entry = |(user, level): &(&str, &str)| {
        let name = if user.contains('@') { "PrimarySmtpAddress" } else { "DistinguishedUser" };
        let (level, rights) = if level.contains('<') { ("Custom", *level) } else { (*level, "") };
        format!(
            "<t:Permission><t:UserId><t:{name}>{user}</t:{name}></t:UserId>{rights}\
             <t:PermissionLevel>{level}</t:PermissionLevel></t:Permission>"
        )
    };
    format!("<t:Permissions>{}</t:Permissions>", entries.iter().map(entry).collect::<String>())
}

fn raw_id(element: &Element, name: &str) -> String {
    element.find(name).attribute("Id").unwrap().to_owned()
}

async fn new_folder(user: &TestUser, parent: &str, name: &str) -> String {
    user.ok(&create(parent, "Folder", name, "")).await.id("FolderId")
}

/// Returns the path and the message count of each folder in the store that contains `part`.
async fn stored(user: &TestUser, part: &str) -> Vec<String> {
    let all = user.session.own_mail_folders().await.unwrap().into_iter().map(|one| one.folder);
    let matching = all.filter(|one| one.name.contains(part));
    matching.map(|one| format!("{} {}", one.name, one.exists)).collect()
}

async fn share(server: &TestServer, path: &str, access: Option<ShareAccess>) {
    let all = server.anna.session.own_mail_folders().await.unwrap();
    let id = all.iter().find(|one| one.folder.name == path).unwrap().folder.id;
    server.change(Share::set(server.anna.id, id.0, server.ben.id, access)).await;
}

fn shares(server: &TestServer) -> Vec<(AccountId, ShareAccess)> {
    let all = server.directory.shares_of(server.anna.id);
    let mut all: Vec<_> = all.iter().map(|share| (share.grantee, share.access)).collect();
    all.sort_by_key(|(_, access)| *access);
    all
}

/// Returns the response, and replaces the state with the new one.
async fn sync(user: &TestUser, shape: &str, root: &str, state: &mut String) -> Element {
    let request = format!(
        "<SyncFolderHierarchy>{shape}<SyncFolderId>{root}</SyncFolderId>\
         <SyncState>{state}</SyncState></SyncFolderHierarchy>"
    );
    let response = user.ok(&request).await;
    *state = response.get("SyncState");
    response
}

fn changes(response: &Element) -> Vec<&str> {
    response.find("Changes").children().map(|change| change.name.parts().1).collect()
}

/// Thunderbird and eM Client lose folders without FolderClass or DistinguishedFolderId. Apple Mail
/// needs one answer for each id, and Outlook for Mac crashes without PermissionSet.
#[tokio::test]
async fn each_distinguished_folder_gets_its_own_answer() {
    let server = TestServer::new().await;
    server.anna.append("INBOX", MESSAGE).await;
    let expected = [
        ("root", "Folder", "IPF.Note"),
        ("msgfolderroot", "Folder", "IPF.Note"),
        ("inbox", "Folder", "IPF.Note"),
        ("voicemail", "", ""),
        ("outbox", "Folder", "IPF.Note"),
        ("calendar", "CalendarFolder", "IPF.Appointment"),
        ("contacts", "ContactsFolder", "IPF.Contact"),
        ("publicfoldersroot", "", ""),
        ("tasks", "TasksFolder", "IPF.Task"),
        ("notes", "Folder", "IPF.StickyNote"),
    ];
    let response = server.anna.call(&get(&expected.map(|(name, ..)| named(name)).concat())).await;
    let messages = response.all("GetFolderResponseMessage");
    assert_eq!(messages.len(), expected.len());
    for (message, (name, element, class)) in messages.iter().zip(expected) {
        if element.is_empty() {
            assert_eq!(message.codes(), ["ErrorFolderNotFound"]);
            continue;
        }
        let folder = message.find(element);
        assert_eq!([folder.get("DistinguishedFolderId"), folder.get("FolderClass")], [name, class]);
        assert_eq!(
            folder.find("PermissionSet").texts("DistinguishedUser"),
            ["Default", "Anonymous"]
        );
    }
    let inbox = ["DisplayName", "TotalCount", "UnreadCount"].map(|name| messages[2].get(name));
    assert_eq!(inbox, ["Inbox", "1", "1"]);
    assert_eq!(raw_id(messages[2], "ParentFolderId"), raw_id(messages[1], "FolderId"));
    assert_eq!(messages[0].get("ChildFolderCount"), "1");
}

#[tokio::test]
async fn folders_are_created_renamed_moved_and_copied() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let top = named("msgfolderroot");
    let a = new_folder(anna, &top, "A &amp; Ä").await;
    let b = new_folder(anna, &a, "B").await;
    let c = new_folder(anna, &b, "C").await;
    anna.append("A & Ä/B/C", MESSAGE).await;
    assert_eq!(anna.ok(&find("Shallow", &a, "")).await.texts("DisplayName"), ["B"]);
    assert_eq!(anna.ok(&find("Deep", &a, "")).await.texts("DisplayName"), ["B", "C"]);
    assert_ne!(anna.ok(&update(&a, "DisplayName", "Work")).await.id("FolderId"), a);
    anna.ok(&transfer("Copy", &b, &named("inbox"))).await;
    anna.ok(&transfer("Move", &c, &a)).await;
    assert_eq!(stored(anna, "/").await, ["INBOX/B 0", "INBOX/B/C 1", "Work/B 0", "Work/C 1"]);

    let calendar = create(&named("calendar"), "CalendarFolder", "Trips", "");
    let trips = anna.ok(&calendar).await.find("CalendarFolder").id("FolderId");
    let class = |class| format!("<t:FolderClass>{class}</t:FolderClass>");
    for (request, code) in [
        (create(&a, "Folder", "B", ""), "ErrorFolderExists"),
        (calendar, "ErrorFolderExists"),
        (create(&a, "Folder", "x/y", ""), "ErrorFolderSave"),
        (create(&trips, "Folder", "x", ""), "ErrorInvalidParentFolder"),
        (create(&a, "SearchFolder", "x", ""), "ErrorInvalidFolderTypeForOperation"),
        (create(&a, "Folder", "x", &class("IPF.Journal")), "ErrorInvalidFolderTypeForOperation"),
        (update(&a, "FolderClass", "IPF.Task"), "ErrorInvalidPropertySet"),
        (update(&named("inbox"), "DisplayName", "x"), DENIED),
        (update(&trips, "DisplayName", "Travel"), "NoError"),
        (transfer("Move", &a, &b), "ErrorMoveCopyFailed"),
        (transfer("Copy", &a, &b), "ErrorMoveCopyFailed"),
        (transfer("Move", &trips, &a), "ErrorMoveCopyFailed"),
        (transfer("Move", &named("drafts"), &a), "ErrorMoveDistinguishedFolder"),
        (transfer("Move", &a, &named("voicemail")), "ErrorToFolderNotFound"),
    ] {
        assert_eq!(anna.call(&request).await.codes(), [code], "{request}");
    }
    assert_eq!(anna.ok(&get(&trips)).await.get("DisplayName"), "Travel");
    let ideas = anna.ok(&create(&top, "Folder", "Ideas", &class("IPF.StickyNote"))).await;
    assert_eq!(anna.ok(&get(&ideas.id("FolderId"))).await.get("FolderClass"), "IPF.StickyNote");
}

#[tokio::test]
async fn find_folder_applies_the_restriction_and_the_page() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let options = "<IndexedPageFolderView MaxEntriesReturned='1' Offset='0' BasePoint='Beginning'/>\
        <Restriction><t:IsEqualTo><t:FieldURI FieldURI='folder:FolderClass'/><t:FieldURIOrConstant>\
        <t:Constant Value='IPF.Task'/></t:FieldURIOrConstant></t:IsEqualTo></Restriction>";
    anna.ok(&create(&named("tasks"), "TasksFolder", "More", "")).await;
    let response = anna.ok(&find("Deep", &named("root"), options)).await;
    assert_eq!(response.texts("FolderClass"), ["IPF.Task"]);
    assert_eq!(response.find("RootFolder").attribute("TotalItemsInView"), Some("2"));
}

#[tokio::test]
async fn folders_are_deleted_and_emptied() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let (top, soft) = (named("msgfolderroot"), "MoveToDeletedItems");
    let mut old = String::new();
    for _ in 0..2 {
        old = new_folder(anna, &top, "Old").await;
        new_folder(anna, &old, "Sub").await;
        anna.ok(&remove("Delete", &old, soft)).await;
    }
    let in_trash = ["Trash/Old 0", "Trash/Old (2) 0", "Trash/Old (2)/Sub 0", "Trash/Old/Sub 0"];
    assert_eq!(stored(anna, "Old").await, in_trash);
    anna.ok(&remove("Delete", &old, soft)).await;
    let other = new_folder(anna, &top, "Older").await;
    anna.ok(&remove("Delete", &other, "HardDelete")).await;
    assert_eq!(stored(anna, "Old").await, ["Trash/Old 0", "Trash/Old/Sub 0"]);

    new_folder(anna, &named("inbox"), "New").await;
    anna.append("INBOX", MESSAGE).await;
    anna.ok(&remove("Empty", &named("inbox"), soft)).await;
    assert_eq!(stored(anna, "INBOX").await, ["INBOX 0"]);
    assert_eq!(stored(anna, "Trash").await[..2], ["Trash 1", "Trash/New 0"]);
    anna.ok(&remove("Empty", &named("deleteditems"), soft)).await;
    assert_eq!(stored(anna, "Trash").await, ["Trash 0"]);

    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:a\r\nFN:A\r\nEND:VCARD\r\n";
    anna.put_object(Class::Contacts, "a.vcf", card).await;
    anna.ok(&remove("Empty", &named("contacts"), "HardDelete")).await;
    assert!(anna.objects(Class::Contacts).await.is_empty());
    let trips = anna.ok(&create(&top, "CalendarFolder", "Trips", "")).await.id("FolderId");
    let group = new_folder(anna, &top, "Group").await;
    let client = anna.session.store_client(MailboxId(anna.id.0));
    client.rename_folder("Sent", "Group/Sent").await.unwrap();
    for (request, code) in [
        (remove("Delete", &trips, soft), "NoError"),
        (get(&trips), "ErrorFolderNotFound"),
        (remove("Delete", &named("junkemail"), soft), "NoError"),
        (remove("Empty", &named("deleteditems"), soft), "NoError"),
        (remove("Delete", &named("drafts"), soft), "ErrorDeleteDistinguishedFolder"),
        (remove("Delete", &group, soft), "ErrorDeleteDistinguishedFolder"),
        (remove("Empty", &group, "HardDelete"), "ErrorDeleteDistinguishedFolder"),
        (remove("Empty", &named("calendar"), soft), "ErrorCannotEmptyFolder"),
    ] {
        assert_eq!(anna.call(&request).await.codes(), [code], "{request}");
    }
}

/// Thunderbird requests only ids, and must still learn of a rename.
#[tokio::test]
async fn hierarchy_sync_reports_each_change_once_with_parents_first() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let (top, state) = (&named("msgfolderroot"), &mut String::new());
    new_folder(anna, top, "Outbox").await;
    let first = sync(anna, ALL, top, state).await;
    let names = first.texts("DisplayName");
    assert!(
        ["Inbox", "Outbox", "Outbox (Exchange)"].iter().all(|one| names.contains(&(*one).into()))
    );
    state.clear();
    sync(anna, ID_ONLY, top, state).await;
    assert!(changes(&sync(anna, ID_ONLY, top, state).await).is_empty());

    let child = new_folder(anna, top, "A").await;
    let parent = new_folder(anna, top, "Z").await;
    anna.ok(&transfer("Move", &child, &parent)).await;
    let created = sync(anna, ID_ONLY, top, state).await;
    assert_eq!(changes(&created), ["Create", "Create"]);
    assert_eq!(created.id("FolderId"), parent);
    anna.ok(&update(&child, "DisplayName", "B")).await;
    assert_eq!(changes(&sync(anna, ID_ONLY, top, state).await), ["Update"]);
    anna.append("Z", MESSAGE).await;
    assert_eq!(changes(&sync(anna, ID_ONLY, top, state).await), ["Update"]);
    anna.ok(&remove("Delete", &parent, "SoftDelete")).await;
    let deleted = sync(anna, ID_ONLY, top, state).await;
    assert_eq!(changes(&deleted), ["Delete", "Delete"]);
    assert_eq!(raw_id(&deleted, "FolderId"), raw_id(created.all("Create")[1], "FolderId"));

    state.clear();
    sync(anna, ID_ONLY, &named("root"), state).await;
    for state in [state.as_str(), "AAAA"] {
        let request =
            format!("<SyncFolderHierarchy><SyncState>{state}</SyncState></SyncFolderHierarchy>");
        assert_eq!(anna.call(&request).await.codes(), ["ErrorInvalidSyncStateData"]);
    }
}

#[tokio::test]
async fn shared_folders_are_limited_to_the_granted_rights() {
    let server = TestServer::new().await;
    let (anna, ben, top) = (&server.anna, &server.ben, &of_anna("msgfolderroot"));
    let hidden = new_folder(anna, top, "Projects").await;
    let folder = new_folder(anna, &hidden, "Open").await;
    let secret = new_folder(anna, &folder, "Secret").await;
    anna.append("Projects/Open", MESSAGE).await;
    assert_eq!(ben.call(&get(top)).await.codes(), ["ErrorFolderNotFound"]);
    share(&server, "Projects/Open", Some(Read)).await;
    let state = &mut String::new();
    let seen = sync(ben, ALL, top, state).await;
    assert_eq!(seen.texts("DisplayName"), ["Projects/Open", "BEN"]);
    assert_eq!([seen.get("ChildFolderCount"), seen.get("CreateContents")], ["0", "false"]);
    let own_inbox = &named("inbox");
    for (request, code) in [
        (get(&secret), "ErrorFolderNotFound"),
        (create(&folder, "Folder", "x", ""), DENIED),
        (create(top, "Folder", "x", ""), DENIED),
        (create(top, "CalendarFolder", "x", ""), DENIED),
        (update(&folder, "DisplayName", "x"), DENIED),
        (update(&folder, "PermissionSet", &permissions(&[("ben@example.test", "Owner")])), DENIED),
        (remove("Delete", &folder, "HardDelete"), DENIED),
        (remove("Empty", &folder, "HardDelete"), DENIED),
        (transfer("Copy", own_inbox, &folder), DENIED),
        (transfer("Move", &folder, own_inbox), "ErrorCrossMailboxMoveCopy"),
        (transfer("Copy", &folder, own_inbox), "NoError"),
    ] {
        assert_eq!(ben.call(&request).await.codes(), [code], "{request}");
    }
    assert_eq!(stored(ben, "Open").await, ["INBOX/Open 1"]);

    share(&server, "Projects/Open", Some(Own)).await;
    new_folder(ben, &folder, "Mine").await;
    assert_eq!(changes(&sync(ben, ALL, top, state).await), ["Update", "Create"]);
    // The folder has a subfolder that Ben cannot see.
    assert_eq!(ben.call(&remove("Delete", &folder, "HardDelete")).await.codes(), [DENIED]);
    // The subfolder that Ben has created goes with the share of its parent.
    share(&server, "INBOX", Some(Read)).await;
    share(&server, "Projects/Open", None).await;
    assert_eq!(changes(&sync(ben, ALL, top, state).await), ["Create", "Delete", "Delete"]);
}

#[tokio::test]
async fn public_folders_are_below_their_own_root() {
    let server = TestServer::new().await;
    let public = account(server.domain, "public", AccountKind::User(User::default()));
    let public = Account { state: AccountState::PublicFolders, ..public };
    let (owner, mailbox, session) = (public.id, MailboxId(public.id.0), &server.anna.session);
    server.change(Change::PutAccount(Box::new(public))).await;
    let client = session.store_client(mailbox);
    client.create(Quota::default()).await.unwrap();
    let news = client.create_folder("Public/News", FolderUse::None).await.unwrap();
    server.change(Share::set(owner, news.id.0, Share::domain(server.domain), Some(Read))).await;
    server.change(Share::set(owner, Share::ALL, server.anna.id, Some(Own))).await;

    let root = &named("publicfoldersroot");
    assert_eq!(server.ben.call(&create(root, "Folder", "Sales", "")).await.codes(), [DENIED]);
    let sales = new_folder(&server.anna, root, "Sales").await;
    let listed = server.ben.ok(&find("Shallow", root, "")).await;
    assert_eq!(listed.texts("DisplayName"), ["News", "BEN", "Sales", "BEN"]);
    server.anna.ok(&remove("Delete", &sales, "MoveToDeletedItems")).await;
    let root = server.anna.ok(&get(root)).await;
    assert_eq!(root.get("DistinguishedFolderId"), "publicfoldersroot");
    assert_eq!(root.get("ChildFolderCount"), "1");
}

#[tokio::test]
async fn permissions_become_shares_that_grant_no_more() {
    let server = TestServer::new().await;
    let (anna, ben, calendar) = (&server.anna, "ben@example.test", &named("calendar"));
    let set =
        |id: &str, entries: &[(&str, &str)]| update(id, "PermissionSet", &permissions(entries));
    let without_delete = "<t:CanCreateItems>true</t:CanCreateItems><t:EditItems>All</t:EditItems>\
        <t:IsFolderOwner>true</t:IsFolderOwner><t:ReadItems>FullDetails</t:ReadItems>";
    let with_delete = format!("{without_delete}<t:DeleteItems>All</t:DeleteItems>");
    for (level, access, shown) in [
        ("Owner", Own, "Owner"),
        ("PublishingEditor", Write, "Editor"),
        ("Author", Read, "Reviewer"),
        ("Owner", Own, "Owner"),
        (&with_delete, Write, "Editor"),
        (without_delete, Read, "Reviewer"),
        ("FreeBusyTimeAndSubjectAndLocation", Busy, "FreeBusyTimeOnly"),
    ] {
        anna.ok(&set(calendar, &[("Default", "None"), ("Anonymous", "None"), (ben, level)])).await;
        assert_eq!(shares(&server), [(server.ben.id, access)]);
        let levels = anna.ok(&get(calendar)).await.texts("CalendarPermissionLevel");
        assert_eq!(levels, ["None", "None", shown]);
    }
    let top = &named("msgfolderroot");
    for (request, code) in [
        (set(calendar, &[(ben, "Contributor")]), "ErrorInvalidPermissionSettings"),
        (set(calendar, &[(ben, "Author")]), "ErrorInvalidPermissionSettings"),
        (set(calendar, &[(ben, without_delete)]), "ErrorInvalidPermissionSettings"),
        (set(calendar, &[(ben, &with_delete)]), "ErrorInvalidPermissionSettings"),
        (set(calendar, &[(ben, "PublishingEditor")]), "ErrorInvalidPermissionSettings"),
        (
            set(calendar, &[(ben, "FreeBusyTimeAndSubjectAndLocation")]),
            "ErrorInvalidPermissionSettings",
        ),
        (set(calendar, &[("Anonymous", "Reviewer")]), "ErrorInvalidPermissionSettings"),
        (set(top, &[(ben, "Reviewer")]), "ErrorInvalidPermissionSettings"),
        (set(calendar, &[("nobody@example.test", "Reviewer")]), "ErrorInvalidUserInfo"),
        (set(calendar, &[(ben, "Reviewer"), (ben, "Owner")]), "ErrorDuplicateUserIdsSpecified"),
    ] {
        assert_eq!(anna.call(&request).await.codes(), [code], "{request}");
    }
    anna.ok(&set(calendar, &[("Default", "Reviewer")])).await;
    assert_eq!(shares(&server), [(Share::domain(server.domain), Read)]);
    let editor = format!("<t:PermissionSet>{}</t:PermissionSet>", permissions(&[(ben, "Editor")]));
    let team = anna.ok(&create(top, "Folder", "Team", &editor)).await.id("FolderId");
    assert_eq!(server.ben.ok(&get(&team)).await.get("CreateContents"), "true");
}

/// Returns a request about Anna's delegates.
fn delegation(verb: &str, content: &str) -> String {
    format!(
        "<{verb}Delegate IncludePermissions='true'><Mailbox><t:EmailAddress>anna@example.test\
         </t:EmailAddress></Mailbox>{content}</{verb}Delegate>"
    )
}

fn delegate(verb: &str, address: &str, calendar: &str, more: &str) -> String {
    let id = format!("<t:UserId><t:PrimarySmtpAddress>{address}</t:PrimarySmtpAddress></t:UserId>");
    let user = format!(
        "<UserIds>{id}</UserIds><DelegateUsers><t:DelegateUser>{id}<t:DelegatePermissions>\
         <t:CalendarFolderPermissionLevel>{calendar}</t:CalendarFolderPermissionLevel>\
         <t:TasksFolderPermissionLevel>Reviewer</t:TasksFolderPermissionLevel>\
         </t:DelegatePermissions>{more}</t:DelegateUser></DelegateUsers>"
    );
    delegation(verb, &user)
}

#[tokio::test]
async fn delegates_are_added_changed_and_removed_with_their_shares() {
    let server = TestServer::new().await;
    let (anna, ben, id) = (&server.anna, "ben@example.test", server.ben.id);
    let none = anna.ok(&delegation("Get", "")).await;
    assert_eq!(none.attribute("ResponseClass"), Some("Success"));
    assert!(none.all("ResponseMessages").is_empty());
    let add = delegate("Add", ben, "Editor", "");
    assert_eq!(server.ben.call(&add).await.codes(), [DENIED]);
    assert_eq!(server.ben.call(&delegation("Get", "")).await.codes(), [DENIED]);
    anna.ok(&add).await;
    assert!(server.directory.acts_for(id, anna.id));
    assert_eq!(shares(&server), [(id, Read), (id, Write)]);
    let listed = anna.ok(&delegation("Get", "")).await;
    let levels: Vec<_> = listed.find("DelegatePermissions").children().map(Element::text).collect();
    assert_eq!(levels, ["Editor", "Reviewer", "None", "None", "None", "None"]);

    let private = "<t:ViewPrivateItems>true</t:ViewPrivateItems>";
    let no_copies = "<t:ReceiveCopiesOfMeetingMessages>false</t:ReceiveCopiesOfMeetingMessages>";
    for (request, code) in [
        (add, "ErrorDelegateAlreadyExists"),
        (delegate("Add", "anna@example.test", "None", ""), "ErrorDelegateCannotAddOwner"),
        (delegate("Add", "@example.test", "None", ""), "ErrorDelegateNoUser"),
        (delegate("Add", "nobody@example.test", "None", ""), "ErrorDelegateNoUser"),
        (delegate("Update", ben, "Editor", private), "NoError"),
        (delegate("Update", ben, "None", no_copies), "NoError"),
        (delegate("Update", ben, "Reviewer", no_copies), "NoError"),
        (delegate("Update", ben, "Author", ""), "ErrorInvalidPermissionSettings"),
    ] {
        assert_eq!(anna.call(&request).await.codes(), ["NoError", code], "{request}");
    }
    assert_eq!(shares(&server), [(id, Read), (id, Read)]);
    // The last update did not mention the permission, so it remains.
    assert_eq!(anna.ok(&delegation("Get", "")).await.get("ViewPrivateItems"), "true");
    anna.ok(&delegate("Update", ben, "Reviewer", &private.replace("true", "false"))).await;
    assert!(!server.directory.sees_private_items(id, anna.id));
    let copies = no_copies.replace("false", "true");
    let deliver = |scope| {
        delegation("Update", &format!("<DeliverMeetingRequests>{scope}</DeliverMeetingRequests>"))
    };
    for (request, stored, scope) in [
        (deliver("DelegatesOnly"), MeetingDelivery::OwnerOnly, "DelegatesAndMe"),
        (delegate("Update", ben, "Editor", &copies), MeetingDelivery::Both, "DelegatesAndMe"),
        (deliver("DelegatesOnly"), MeetingDelivery::DelegateOnly, "DelegatesOnly"),
        (
            delegate("Update", ben, "Editor", &copies),
            MeetingDelivery::DelegateOnly,
            "DelegatesOnly",
        ),
        (deliver("DelegatesAndSendInformationToMe"), MeetingDelivery::Both, "DelegatesAndMe"),
        (deliver("NoForward"), MeetingDelivery::OwnerOnly, "DelegatesAndMe"),
    ] {
        anna.ok(&request).await;
        let options = server.directory.delegate_options(anna.id, id).unwrap();
        assert_eq!(options.meeting_delivery, stored, "{request}");
        let listed = anna.ok(&delegation("Get", "")).await;
        assert_eq!(listed.get("DeliverMeetingRequests"), scope, "{request}");
        let has_copies = stored != MeetingDelivery::OwnerOnly;
        assert_eq!(listed.get("ReceiveCopiesOfMeetingMessages"), has_copies.to_string());
    }
    server.change(Share::set(anna.id, Share::ALL, id, Some(Write))).await;
    let lower = anna.call(&delegate("Update", ben, "None", "")).await;
    assert_eq!(lower.codes(), ["NoError", "ErrorInvalidDelegatePermission"]);

    anna.ok(&delegate("Remove", ben, "", "")).await;
    assert!(!server.directory.acts_for(id, anna.id));
    assert_eq!(shares(&server), [(id, Write)]);
    let removed = anna.call(&delegate("Get", ben, "", "")).await;
    assert_eq!(removed.codes(), ["NoError", "ErrorNotDelegate"]);
}

#[tokio::test]
async fn reader_cannot_probe_for_the_hidden_grantees_of_a_folder() {
    let server = TestServer::new().await;
    let mut carla = account(server.domain, "carla", AccountKind::User(User::default()));
    let grantee = carla.id;
    carla.published = false;
    server.change(Change::PutAccount(Box::new(carla))).await;
    share(&server, "INBOX", Some(Read)).await;
    let entries = permissions(&[("carla@example.test", "Reviewer")]);
    let set = format!("<t:PermissionSet>{entries}</t:PermissionSet>");
    let request = create(&of_anna("inbox"), "Folder", "x", &set);
    let before = server.ben.call(&request).await;
    let all = server.anna.session.own_mail_folders().await.unwrap();
    let inbox = all.iter().find(|one| one.folder.name == "INBOX").unwrap().folder.id;
    server.change(Share::set(server.anna.id, inbox.0, grantee, Some(Read))).await;
    assert_eq!(server.ben.call(&request).await, before);
    server.anna.ok(&request).await;
}

#[tokio::test]
async fn storing_a_message_that_is_then_hidden_succeeds() {
    let server = TestServer::new().await;
    server.change(Share::set(server.anna.id, Share::ALL, server.ben.id, Some(Write))).await;
    let inbox = "<t:DistinguishedFolderId Id='inbox'><t:Mailbox><t:EmailAddress>anna@example.test\
        </t:EmailAddress></t:Mailbox></t:DistinguishedFolderId>";
    let create = format!(
        "<CreateItem MessageDisposition='SaveOnly'><SavedItemFolderId>{inbox}</SavedItemFolderId>\
         <Items><t:PostItem><t:Sensitivity>Private</t:Sensitivity></t:PostItem></Items></CreateItem>"
    );
    assert!(server.ben.ok(&create).await.texts("ItemId").is_empty());
    let find = format!(
        "<FindItem Traversal='Shallow'><ItemShape><t:BaseShape>IdOnly</t:BaseShape></ItemShape>\
         <ParentFolderIds>{inbox}</ParentFolderIds></FindItem>"
    );
    assert_eq!(server.anna.ok(&find).await.texts("ItemId").len(), 1);
}

#[tokio::test]
async fn view_private_items_reveals_mail_and_events_and_restarts_the_sync() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    server.change(Share::set(anna.id, Share::ALL, server.ben.id, Some(Read))).await;
    let uid = anna.append("INBOX", "Subject: Doctor\r\nSensitivity: Private\r\n\r\nx\r\n").await;
    let create = "<CreateItem><Items><t:CalendarItem><t:Subject>Doctor</t:Subject>\
        <t:Sensitivity>Private</t:Sensitivity><t:Start>2097-03-25T08:00:00Z</t:Start>\
        <t:End>2097-03-25T09:00:00Z</t:End></t:CalendarItem></Items></CreateItem>";
    anna.ok(create).await;
    let shape = "<ItemShape><t:BaseShape>AllProperties</t:BaseShape></ItemShape>";
    let folder = |name: &str| {
        format!(
            "<t:DistinguishedFolderId Id='{name}'><t:Mailbox><t:EmailAddress>anna@example.test\
             </t:EmailAddress></t:Mailbox></t:DistinguishedFolderId>"
        )
    };
    let sync = |name: &str, state: &str| {
        format!(
            "<SyncFolderItems>{shape}<SyncFolderId>{}</SyncFolderId><SyncState>{state}</SyncState>\
             </SyncFolderItems>",
            folder(name)
        )
    };
    let id = anna.message_id("INBOX", uid).await;
    let inbox = folder("inbox");
    let requests = [
        format!("<GetItem>{shape}<ItemIds>{id}</ItemIds></GetItem>"),
        format!(
            "<FindItem Traversal='Shallow'>{shape}<ParentFolderIds>{inbox}</ParentFolderIds></FindItem>"
        ),
        sync("inbox", ""),
        sync("calendar", ""),
    ];
    let resume = sync("inbox", &server.ben.ok(&sync("inbox", "")).await.get("SyncState"));
    for (verb, is_permitted) in [("Add", false), ("Update", true), ("Update", false)] {
        let permission = format!("<t:ViewPrivateItems>{is_permitted}</t:ViewPrivateItems>");
        anna.ok(&delegate(verb, "ben@example.test", "Reviewer", &permission)).await;
        for request in &requests {
            let subjects = server.ben.call(request).await.texts("Subject");
            assert_eq!(subjects == ["Doctor"], is_permitted, "{request}");
        }
        let code = if is_permitted { "ErrorInvalidSyncStateData" } else { "NoError" };
        assert_eq!(server.ben.call(&resume).await.codes(), [code]);
    }
}

#[tokio::test]
async fn subclass_of_a_folder_is_read_back() {
    let TestServer { anna, .. } = &TestServer::new().await;
    for base in ["IPF.Note", "IPF.Appointment", "IPF.Contact", "IPF.Task", "IPF.StickyNote"] {
        let class = format!("<t:FolderClass>{base}.Own</t:FolderClass>");
        let created = anna.ok(&create(&named("msgfolderroot"), "Folder", base, &class)).await;
        let id = created.id("FolderId");
        anna.ok(&update(&id, "DisplayName", &format!("Renamed {base}"))).await;
        assert_eq!(anna.ok(&get(&id)).await.get("FolderClass"), format!("{base}.Own"));
        anna.ok(&update(&id, "FolderClass", base)).await;
        assert_eq!(anna.ok(&get(&id)).await.get("FolderClass"), base);
    }
}

#[tokio::test]
async fn names_that_differ_only_in_case_are_the_same() {
    const EXISTS: &str = "ErrorFolderExists";
    let TestServer { anna, .. } = &TestServer::new().await;
    let (top, calendar) = (named("msgfolderroot"), named("calendar"));
    let upper = new_folder(anna, &top, "Ämter").await;
    let other = new_folder(anna, &top, "Other").await;
    let lower = new_folder(anna, &other, "ämter").await;
    let trips = anna.ok(&create(&calendar, "CalendarFolder", "Trips", "")).await;
    let trips = trips.find("CalendarFolder").id("FolderId");
    anna.ok(&create(&calendar, "CalendarFolder", "Sport", "")).await;
    for (request, code) in [
        (create(&top, "Folder", "ÄMTER", ""), EXISTS),
        (update(&other, "DisplayName", "ämter"), EXISTS),
        (transfer("Move", &lower, &top), EXISTS),
        (transfer("Copy", &lower, &top), EXISTS),
        (create(&calendar, "CalendarFolder", "trips", ""), EXISTS),
        (update(&trips, "DisplayName", "sport"), EXISTS),
        (update(&trips, "DisplayName", "TRIPS"), "NoError"),
        (update(&other, "DisplayName", "OTHER"), "NoError"),
        (remove("Delete", &upper, "MoveToDeletedItems"), "NoError"),
        (remove("Delete", &lower, "MoveToDeletedItems"), "NoError"),
    ] {
        assert_eq!(anna.call(&request).await.codes(), [code], "{request}");
    }
}
