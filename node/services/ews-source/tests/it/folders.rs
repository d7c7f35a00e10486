//! The hierarchy, permissions and public folders.

use posthouse_import::{
    FetchResult, FolderRole, ImportProblem, ImportSource, SourceError, SourceFlags, SourceFolder,
};

use crate::mock::{Exchange, assert_each_contains, folder};

pub(crate) fn lines(all: &[ImportProblem]) -> Vec<String> {
    all.iter().map(|one| format!("{}: {}", one.subject, one.reason)).collect()
}

fn describe(all: &[SourceFolder]) -> Vec<String> {
    let mut all: Vec<_> =
        all.iter().map(|one| format!("{:?} {}", one.role, one.path.join("/"))).collect();
    all.sort();
    all
}

pub(crate) fn permissions(all: &[(&str, &str)]) -> String {
    let one = |(user, level): &(&str, &str)| {
        let name = match *user {
            "Default" | "Anonymous" => "DistinguishedUser",
            _ if user.contains('@') => "PrimarySmtpAddress",
            _ => "DisplayName",
        };
        format!(
            "<t:CalendarPermission><t:UserId><t:{name}>{user}</t:{name}></t:UserId><t:CalendarPermissionLevel>{level}\
             </t:CalendarPermissionLevel></t:CalendarPermission>"
        )
    };
    format!(
        "<t:CalendarPermissions>{}</t:CalendarPermissions>",
        String::from_iter(all.iter().map(one))
    )
}

#[tokio::test]
async fn generated_folders_are_skipped_and_those_with_lost_items_are_named() {
    let server = Exchange::start().await;
    server.state().folders.extend([
        folder("team", "calendar", "Team", "IPF.Appointment"),
        folder("twin", "calendar", "Trips", "IPF.Appointment"),
        folder("trips", "msgfolderroot", "Trips", "IPF.Appointment"),
        folder("cache", "contacts", "Recipient Cache", "IPF.Contact.RecipientCache"),
        folder("lync", "contacts", "Buddies", "IPF.Contact.MOC.ImContactList"),
        folder("hidden", "contacts", "ExternalContacts", "IPF.Contact"),
        folder("journal", "msgfolderroot", "Journal", "IPF.Journal"),
        folder("files", "msgfolderroot", "Files", "IPF.Files"),
        folder("old", "deleteditems", "Old", "IPF.Appointment"),
    ]);
    server.state().folder("hidden").extra =
        "<t:ExtendedProperty><t:ExtendedFieldURI PropertyTag='0x10f4' \
        PropertyType='Boolean'/><t:Value>true</t:Value></t:ExtendedProperty>"
            .into();
    for id in ["cache", "hidden", "journal", "old"] {
        server.state().add(id, id, "Message", "");
    }
    let mut source = server.source();
    let all = source.folders().await.unwrap();
    let expected = [
        "Calendar Team",
        "Calendar Termine",
        "Calendar Termine/Trips",
        "Calendar Trips",
        "Contacts Kontakte",
        "Notes Notizen",
        "Tasks Aufgaben",
    ];
    assert_eq!(
        (describe(&all.items), all.problems),
        (expected.map(String::from).to_vec(), Vec::new())
    );
    let defaults = all.items.iter().filter(|one| source.is_default_folder(one) == Some(true));
    assert_eq!(
        Vec::from_iter(defaults.map(|one| &one.key)),
        ["calendar", "contacts", "tasks", "notes"]
    );
    assert_each_contains(
        &lines(&source.notes()),
        &["Journal: its 1 items", "Papierkorb/Old: its 1 items"],
    );
    assert_eq!(describe(&source.skipped_folders()), ["Calendar Papierkorb/Old"]);
}

#[tokio::test]
async fn a_delegate_who_cannot_read_private_items_stores_no_substitute() {
    let server = Exchange::start().await;
    server.state().denies_impersonation = true;
    server.state().folder("calendar").extra =
        "<t:EffectiveRights><t:ViewPrivateItems>false</t:ViewPrivateItems></t:EffectiveRights>"
            .into();
    server.state().add("calendar", "open", "CalendarItem", "");
    server.state().add(
        "calendar",
        "private",
        "CalendarItem",
        "<t:Sensitivity>Private</t:Sensitivity>",
    );
    let (mut source, folder) = server.open("calendar").await;
    let listing = source.list(&folder).await.unwrap();
    assert_eq!(
        (listing.items.len(), &*listing.items[0].key, source.sync_state()),
        (1, "open", None)
    );
    assert_each_contains(&lines(&listing.problems), &["any private items"]);
}

#[tokio::test]
async fn permissions_are_rounded_down_and_the_loss_is_named() {
    let usual =
        [("Default", "FreeBusyTimeOnly"), ("Anonymous", "None"), ("NT User:S-1-5-21-7", "Editor")];
    let named = [
        ("a@x.test", "Owner"),
        ("b@x.test", "Editor"),
        ("c@x.test", "FreeBusyTimeOnly"),
        ("EXAMPLE\\Sales", "Reviewer"),
        ("d@x.test", "None"),
    ];
    let lossy = [
        ("Default", "FreeBusyTimeAndSubjectAndLocation"),
        ("Anonymous", "Reviewer"),
        ("a@x.test", "Author"),
        ("b@x.test", "Contributor"),
    ];
    for (id, set, expected, notes) in [
        ("calendar", &usual[..], "", &[][..]),
        (
            "calendar",
            &named,
            "user=a@x.test lrswitekxa,user=b@x.test lrswite,user=c@x.test 9,group=Sales lr,user=d@x.test ",
            &[],
        ),
        (
            "calendar",
            &lossy,
            "user=a@x.test lr,user=b@x.test ",
            &[
                "anyone (FreeBusyTimeAndSubject",
                "anonymous users",
                "(Author): it was reduced",
                "(Contributor)",
            ],
        ),
        ("calendar", &[("Default", "None")], "", &["the default calendar permission"]),
        ("tasks", &[("Default", "None")], "", &[]),
        ("contacts", &[("Default", "Reviewer")], "anyone lr", &[]),
        ("secret", &[("a@x.test", "Reviewer")], "user=a@x.test lr", &[]),
    ] {
        let server = Exchange::start().await;
        server.state().folders.push(folder("secret", "contacts", "Family", "IPF.Contact"));
        server.state().add("secret", "c", "Contact", "<t:Sensitivity>Private</t:Sensitivity>");
        server.state().folder(id).permissions = permissions(set);
        let (mut source, folder) = server.open(id).await;
        let acl = source.acl(&folder).await.unwrap().unwrap();
        assert_eq!(
            Vec::from_iter(acl.iter().map(|it| format!("{} {}", it.identifier, it.rights)))
                .join(","),
            expected
        );
        assert_each_contains(&lines(&source.take_conversion_notes(id)), notes);
    }
}

#[tokio::test]
async fn public_folders_are_listed_level_by_level_and_include_mail() {
    let server = Exchange::start().await;
    server.state().folders.extend([
        folder("publicfoldersroot", "", "IPM_SUBTREE", ""),
        folder("sales", "publicfoldersroot", "Sales", "IPF.Note"),
        folder("fairs", "sales", "Fairs", "IPF.Appointment"),
        folder("board", "fairs", "Board", ""),
    ]);
    let post = "<t:MimeContent>U3ViamVjdDogSGkNCg0K</t:MimeContent><t:IsRead>true</t:IsRead>\
        <t:DateTimeReceived>2001-09-09T01:46:40Z</t:DateTimeReceived>";
    server.state().add("board", "post", "PostItem", post);
    let mut source = server.source();
    assert!(source.select_public_folders());
    let all = source.folders().await.unwrap().items;
    assert_eq!(describe(&all), ["Calendar Sales/Fairs", "Mail Sales", "Mail Sales/Fairs/Board"]);
    let board = all.iter().find(|one| one.key == "board" && one.role == FolderRole::Mail).unwrap();
    let items = source.list(board).await.unwrap().items;
    assert_eq!(
        (items[0].received, items[0].flags.system, &*items[0].version),
        (Some(1_000_000_000), SourceFlags::SEEN, "")
    );
    assert_eq!(
        source.fetch(board, &items, &[]).await.unwrap(),
        [FetchResult::Bytes("Subject: Hi\r\n\r\n".into())]
    );
    assert_eq!(source.settings().await.unwrap(), None);

    (0..9).for_each(|number| server.state().add("board", &number.to_string(), "PostItem", post));
    server.state().deletes_after_page = true;
    assert!(matches!(source.list(board).await, Err(SourceError::Transient(_))));
    assert_eq!(source.list(board).await.unwrap().items.len(), 9);
    assert_eq!(server.state().count("SyncFolderItems"), 0);
}

#[tokio::test]
async fn only_a_service_account_loses_its_own_permission() {
    for (mailbox, expected) in [("anna@example.test", 0), ("ben@example.test", 1)] {
        let mut server = Exchange::start().await;
        server.state().accepts_any_name = true;
        server.account.user = "ben@example.test".into();
        server.account.mailbox = mailbox.into();
        server.state().folder("tasks").permissions = permissions(&[("ben@example.test", "Owner")]);
        let (mut source, folder) = server.open("tasks").await;
        assert_eq!(source.acl(&folder).await.unwrap().unwrap().len(), expected, "{mailbox}");
    }
}
