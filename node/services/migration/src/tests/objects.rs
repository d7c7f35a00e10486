use posthouse_store::{Object, ObjectChange, Only, Property, SpoolId, Which};

use super::*;
use crate::entries;

fn part(kind: &str, uid: &str, summary: &str) -> String {
    format!(
        "BEGIN:{kind}\r\nUID:{uid}\r\nDTSTAMP:20260101T000000Z\r\nDTSTART:20300101T100000Z\r\nSUMMARY:{summary}\r\n\
         ORGANIZER:mailto:anna@example.test\r\nATTENDEE:mailto:guest@example.org\r\nEND:{kind}\r\n"
    )
}

fn calendar(parts: &str) -> String {
    format!("BEGIN:VCALENDAR\r\nPRODID:old\r\nVERSION:2.0\r\nX-OLD:1\r\n{parts}END:VCALENDAR\r\n")
}

fn event(uid: &str, summary: &str) -> String {
    calendar(&part("VEVENT", uid, summary))
}

fn rewrite(old: &Old, key: &str, text: String) {
    old.edit(key, |it| (it.0.version, it.1) = (text.clone(), text.into()));
}

/// Returns all local objects, by folder name and UID.
async fn objects(site: &Site) -> BTreeMap<String, (FolderId, Object)> {
    let mut all = BTreeMap::new();
    for ours in site.here.stores.object_folders(site.here.mailbox, None).await.unwrap().unwrap() {
        let (folder, which, after) = (ours.id, Which::All, String::new());
        let found = site
            .ask(|mailbox| Request::Objects { mailbox, folder, which, after, content: true })
            .await;
        let Response::Objects { objects, .. } = found else { panic!("{found:?}") };
        let name = ours.property(Property::NAME).unwrap();
        all.extend(
            objects.into_iter().map(|it| (format!("{name}: {}", it.row.facts.ident), (folder, it))),
        );
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_come_with_their_bytes_follow_and_invite_nobody() {
    let (site, old) = (Site::new().await, Old::default());
    for (name, role) in
        [("Kalender", Role::Calendar), ("Team", Role::Calendar), ("People", Role::Contacts)]
    {
        old.folder(name, role);
    }
    let [changed, deleted, moved, mine, gone_here] =
        ["changed", "deleted", "moved", "mine", "gone"]
            .map(|uid| old.put("Kalender", &event(uid, "1")));
    old.put("Kalender", &calendar(&part("VTODO", "task", "1")));
    old.put("Kalender", "no calendar");
    let file =
        old.put("Team", &calendar(&(part("VEVENT", "one", "1") + &part("VEVENT", "two", "1"))));
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:card\r\nFN:Jörg\r\nEND:VCARD\r\n";
    old.put("People", card);
    let (progress, _) = site.does(site.run(Job::Rehearsal, true), &old).await;
    assert_eq!((progress.problems, objects(&site).await.len()), (1, 0));
    let (progress, report) = site.copy(&old).await;
    assert_eq!((progress.brought.objects, progress.problems), (9, 1), "{report:?}");
    let found = objects(&site).await;
    assert_eq!(found["Calendar: mine"].1.content.as_ref().unwrap(), &event("mine", "1"));
    assert_eq!(found["Contacts: card"].1.content.as_ref().unwrap(), card);
    old.fetched();
    assert_eq!(
        (site.copy(&old).await.0.brought.objects, old.fetched()),
        (0, 1),
        "only the broken one"
    );

    let (folder, object) = found["Calendar: mine"].clone();
    let change = entries::object(event("mine", "here").into()).unwrap().put(
        folder,
        object.row.name,
        Only::Always,
    );
    site.ask(|mailbox| Request::ChangeObjects { mailbox, change }).await;
    let name = found["Calendar: gone"].1.row.name.clone();
    let change = ObjectChange::Remove { folder, name, only: Only::Always, mail: Vec::new() };
    site.ask(|mailbox| Request::ChangeObjects { mailbox, change }).await;
    for (key, uid) in [(changed, "changed"), (mine, "mine"), (gone_here, "gone")] {
        rewrite(&old, &key, event(uid, "2"));
    }
    rewrite(&old, &file, event("two", "1"));
    old.remove(&deleted);
    old.shift(&moved, "Team");
    let (_, report) = site.copy(&old).await;
    let found = objects(&site).await;
    let wanted = [
        "Calendar: changed",
        "Calendar: mine",
        "Contacts: card",
        "Tasks: task",
        "Team: moved",
        "Team: two",
    ];
    assert_eq!(found.keys().collect::<Vec<_>>(), wanted);
    assert_eq!(found["Calendar: changed"].1.content.as_ref().unwrap(), &event("changed", "2"));
    assert_eq!(found["Calendar: mine"].1.content.as_ref().unwrap(), &event("mine", "here"));
    assert!(report.remarks.iter().any(|it| it.why.contains("the one here stays")));
    let spool = site.ask(|_| Request::Spool { after: SpoolId(0), limit: 10, due: None }).await;
    assert_eq!(spool, Response::Spool(Vec::new()));
}
