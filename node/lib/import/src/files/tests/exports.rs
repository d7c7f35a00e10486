//! Tests the details in which other programs' exports differ, and what the report says about them.

use super::*;

async fn listed(files: &[(&str, &str)]) -> (Vec<String>, Vec<ImportProblem>, Vec<ImportProblem>) {
    let disk = Disk::with_files(files);
    let mut source = disk.source_for("anna");
    let listing = source.folders().await.unwrap();
    let mut names: Vec<_> = listing.items.iter().map(|folder| folder.path.join("/")).collect();
    names.sort();
    (names, listing.problems, source.notes())
}

fn subjects(remarks: &[ImportProblem]) -> Vec<&str> {
    remarks.iter().map(|remark| remark.subject.as_str()).collect()
}

fn outlook_calendar(name: &str, lines: &str) -> String {
    format!("BEGIN:VCALENDAR\nX-WR-CALNAME:{name}\n{lines}\nEND:VCALENDAR\n")
}

#[tokio::test]
async fn only_the_users_own_primary_calendar_becomes_the_default() {
    let primary = |name: &str, owner: &str| {
        let lines = format!("X-PRIMARY-CALENDAR:TRUE\nX-OWNER;CN=\"{name}\":mailto:{owner}@x.test");
        outlook_calendar(name, &lines)
    };
    let own = primary("Anna Berg", "Anna");
    let other_address = primary("Anna Berg", "a.berg");
    let room = primary("Room", "room");
    let second = outlook_calendar("Golf", "");
    for (files, expected) in [
        (&[("anna.ics", &*other_address)][..], &["Calendar"][..]),
        (&[("anna/1.ics", &other_address), ("anna/2.ics", &second)], &["Calendar", "Golf"]),
        (&[("anna/1.ics", &room), ("anna/2.ics", &own)], &["Calendar", "Room"]),
        (&[("anna.ics", &other_address), ("anna/1.ics", &room)], &["Calendar", "Room"]),
        (&[("anna/1.ics", &room), ("anna/2.ics", &other_address)], &["Anna Berg", "Room"]),
    ] {
        assert_eq!(listed(files).await.0, expected, "{files:?}");
    }
}

#[tokio::test]
async fn export_of_a_date_range_is_named() {
    let clipped = outlook_calendar("A", "X-CLIPSTART:20260618T220000Z\nX-CLIPEND:20260619T220000Z");
    let whole = outlook_calendar("B", "X-CALSTART:20260619T073000Z\nX-CALEND:20260619T123000Z");
    let (_, problems, notes) = listed(&[("anna/a.ics", &clipped), ("anna/b.ics", &whole)]).await;
    assert_eq!((subjects(&problems), subjects(&notes)), (vec![], vec!["anna/a.ics"]));
    assert!(notes[0].reason.contains("from 2026-06-18 until 2026-06-19"), "{notes:?}");
}

#[tokio::test]
async fn files_with_mail_rules_are_named() {
    let rule = "require \"fileinto\";\r\nif true { fileinto \"A\"; }\r\n";
    for (path, content, is_named) in [
        ("anna/filter.siv", rule, false),
        ("anna/old/filter.siv", rule, true),
        ("anna/main.siv", "require \"fileinto\"; fileinto \"A\";", true),
        ("anna/main.siv", "#!1 none\r\nrequire \"fileinto\";\r\nkeep;\r\n", false),
        ("anna/main.siv", "", false),
        ("anna/sieve/main.sieve", rule, true),
        ("anna/.dovecot.sieve", rule, true),
        ("anna/.forward", "ben@y.test\n", true),
    ] {
        let (_, problems, notes) = listed(&[("anna/INBOX/#msgs/", ""), (path, content)]).await;
        assert_eq!(problems, []);
        assert_eq!(subjects(&notes), Vec::from_iter(is_named.then_some(path)), "{content}");
    }
}

#[tokio::test]
async fn unsupported_file_beside_those_of_other_users_is_named() {
    for (paths, expected) in [
        (&["anna.olm", "ben.olm"][..], &["anna.olm"][..]),
        (&["Anna@x.test.nsf"], &["Anna@x.test.nsf"]),
        (&["anna.tar.gz"], &["anna.tar.gz"]),
        (&["anna.olm", "x.test/anna/Maildir/cur/"], &["anna.olm"]),
        (&["anna.zip", "anna/Maildir/cur/"], &[]),
    ] {
        let files: Vec<_> = paths.iter().map(|path| (*path, "PK")).collect();
        let (folders, problems, _) = listed(&files).await;
        assert_eq!(subjects(&problems), expected);
        assert!(problems.iter().all(|problem| problem.reason.contains("not supported")));
        assert_eq!(folders.len(), paths.iter().filter(|path| path.ends_with('/')).count());
    }
}

#[tokio::test]
async fn only_googles_own_categories_are_dropped() {
    for (labels, expected) in [
        ("Inbox,Category Updates,Category purchases", &["INBOX"][..]),
        ("Inbox,Category Management", &["Category Management", "INBOX"]),
        ("Posteingang,Kategorie: Soziale Netzwerke,Kategorie A", &["INBOX", "Kategorie A"]),
        ("Posteingang,\"Kategorie \"\"Werbung\"\"\"", &["INBOX"]),
        ("Corbeille,Catégorie\u{a0}: Mises à jour", &["Trash"]),
    ] {
        let file = format!(
            "From 17@xxx Mon Nov 02 11:00:00 +0100 2026\r\nX-Gmail-Labels: {labels}\r\nA: 1\r\n\r\n"
        );
        assert_eq!(listed(&[("anna.mbox", &file)]).await.0, expected, "{labels}");
    }
}

#[tokio::test]
async fn maildir_flags_survive_a_replaced_colon() {
    for (name, key, flags) in [
        ("1.host 2,RS", "1.host", 3),
        ("1.host,S=52-2,RS", "1.host,S=52", 3),
        ("1.host%3A2,RS", "1.host", 3),
        ("1.host\u{ff1a}2,RS", "1.host", 3),
        ("1.mail-2,S=5", "1.mail-2,S=5", 0),
        ("1.mail_2,S=5", "1.mail_2,S=5", 0),
    ] {
        let disk = Disk::with_files(&[(&format!("anna/Maildir/cur/{name}"), "A: 1\n")]);
        let items = read_all(disk.source_for("anna")).await.1;
        assert_eq!((items[0].key.as_str(), items[0].flags.system), (key, flags), "{name}");
    }
}
