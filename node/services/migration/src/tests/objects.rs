use posthouse_store::{Object, ObjectChange, ObjectSelector, Precondition, Property, SpoolId};

use super::*;
use crate::entries;

pub(super) fn part(kind: &str, uid: &str, summary: &str) -> String {
    format!(
        "BEGIN:{kind}\r\nUID:{uid}\r\nDTSTAMP:20260101T000000Z\r\nDTSTART:20300101T100000Z\r\nSUMMARY:{summary}\r\n\
         ORGANIZER:mailto:anna@example.test\r\nATTENDEE:mailto:guest@example.org\r\nEND:{kind}\r\n"
    )
}

pub(super) fn calendar(parts: &str) -> String {
    format!("BEGIN:VCALENDAR\r\nPRODID:old\r\nVERSION:2.0\r\nX-OLD:1\r\n{parts}END:VCALENDAR\r\n")
}

pub(super) fn event(uid: &str, summary: &str) -> String {
    calendar(&part("VEVENT", uid, summary))
}

fn rewrite(source: &MockSource, key: &str, text: String) {
    source.edit(key, |it| (it.0.version, it.1) = (text.clone(), text.into()));
}

/// Returns all local objects, by folder name and UID.
pub(super) async fn objects(site: &TestNode) -> BTreeMap<String, (FolderId, Object)> {
    let mut all = BTreeMap::new();
    for local in site
        .target
        .stores
        .mailbox(site.target.mailbox)
        .object_folders_with_defaults(None)
        .await
        .unwrap()
    {
        let (folder, selector, after) = (local.id, ObjectSelector::All, String::new());
        let found = site
            .request(|mailbox| Request::Objects { mailbox, folder, selector, after, content: true })
            .await;
        let Response::Objects { objects, .. } = found else { panic!("{found:?}") };
        let name = local.property(Property::NAME).unwrap();
        all.extend(
            objects.into_iter().map(|it| (format!("{name}: {}", it.row.facts.ident), (folder, it))),
        );
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn a_calendar_follows_its_name_until_it_is_renamed_here() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    for (name, uid) in [("Kalender", "main"), ("Team", "team")] {
        source.folder(name, FolderRole::Calendar);
        source.put(name, &event(uid, "1"));
    }
    let copy_as = async |name| {
        source.0.lock().names.extend([("Kalender", "Agenda"), ("Team", name)]);
        site.copy(&source).await;
        Vec::from_iter(objects(&site).await.into_keys())
    };
    site.copy(&source).await;
    assert_eq!(copy_as("Crew").await, ["Calendar: main", "Crew: team"]);

    let folder = objects(&site).await["Crew: team"].0;
    let own = Property { viewer: None, name: Property::NAME.into(), value: Some("Mine".into()) };
    site.target.client().set_properties(folder, vec![own]).await.unwrap();
    assert_eq!(copy_as("Staff").await, ["Calendar: main", "Mine: team"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_are_imported_verbatim_and_synced_without_invitations() {
    let (site, source) = (TestNode::new().await, MockSource::default());
    for (name, role) in [
        ("Kalender", FolderRole::Calendar),
        ("Team", FolderRole::Calendar),
        ("People", FolderRole::Contacts),
    ] {
        source.folder(name, role);
    }
    let [changed, deleted, moved, mine, gone_here] =
        ["changed", "deleted", "moved", "mine", "gone"]
            .map(|uid| source.put("Kalender", &event(uid, "1")));
    source.put("Kalender", &calendar(&part("VTODO", "task", "1")));
    source.put("Kalender", "no calendar");
    let file =
        source.put("Team", &calendar(&(part("VEVENT", "one", "1") + &part("VEVENT", "two", "1"))));
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:card\r\nFN:Jörg\r\nEND:VCARD\r\n";
    source.put("People", card);
    let (progress, _) = site.execute(site.run(MigrationJob::DryRun, true), &source).await;
    assert_eq!((progress.problems, objects(&site).await.len()), (1, 0));
    let (progress, report) = site.copy(&source).await;
    assert_eq!((progress.imported.objects, progress.problems), (9, 1), "{report:?}");
    let found = objects(&site).await;
    assert_eq!(found["Calendar: mine"].1.content.as_ref().unwrap(), &event("mine", "1"));
    assert_eq!(found["Contacts: card"].1.content.as_ref().unwrap(), card);
    source.take_fetch_count();
    assert_eq!(
        (site.copy(&source).await.0.imported.objects, source.take_fetch_count()),
        (0, 1),
        "only the broken one"
    );

    let (folder, object) = found["Calendar: mine"].clone();
    let put = entries::parse_single_object(event("mine", "here").into()).unwrap().into_put(
        folder,
        object.row.name,
        Precondition::None,
    );
    site.target.client().put_object(put).await.unwrap();
    let name = found["Calendar: gone"].1.row.name.clone();
    let change =
        ObjectChange::Remove { folder, name, precondition: Precondition::None, mail: Vec::new() };
    site.request(|mailbox| Request::ChangeObjects { mailbox, change }).await;
    for (key, uid) in [(changed, "changed"), (mine, "mine"), (gone_here, "gone")] {
        rewrite(&source, &key, event(uid, "2"));
    }
    rewrite(&source, &file, event("two", "1"));
    source.remove(&deleted);
    source.move_to(&moved, "Team");
    let (_, report) = site.copy(&source).await;
    let found = objects(&site).await;
    let expected = [
        "Calendar: changed",
        "Calendar: mine",
        "Contacts: card",
        "Tasks: task",
        "Team: moved",
        "Team: two",
    ];
    assert_eq!(found.keys().collect::<Vec<_>>(), expected);
    assert_eq!(found["Calendar: changed"].1.content.as_ref().unwrap(), &event("changed", "2"));
    assert_eq!(found["Calendar: mine"].1.content.as_ref().unwrap(), &event("mine", "here"));
    assert!(report.remarks.iter().any(|it| it.why.contains("the version on this server is kept")));
    let spool = site.request(|_| Request::Spool { after: SpoolId(0), limit: 10, due: None }).await;
    assert_eq!(spool, Response::Spool(Vec::new()));
}
