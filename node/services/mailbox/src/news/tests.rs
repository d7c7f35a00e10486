use posthouse_cluster::Timestamp;
use posthouse_directory::new_id;
use posthouse_store::{BodyHash, Flags, FolderId, FolderUse};

use super::{names::NameRegistry, post::PostHeader, *};

fn group(names: &mut NameRegistry, id: u64, path: &str) -> Newsgroup {
    let folder = Folder {
        id: FolderId(id),
        name: format!("Public/{path}"),
        purpose: FolderUse::None,
        subscribed: false,
        uid_validity: 1,
        uid_next: 1,
        highest_modseq: 1,
        exists: 0,
        unseen: 0,
        deleted: 0,
        size: 0,
    };
    names.group(AccountId(new_id()), (DomainId(new_id()), "a.test"), folder).unwrap()
}

fn article(message: &str) -> (Newsgroup, Article) {
    let group = group(&mut NameRegistry::default(), 3, "News");
    let item = Item {
        uid: 7,
        modseq: 1,
        flags: Flags::default(),
        received: Timestamp(0),
        size: 0,
        body: BodyHash([0; 32]),
        structure: None,
    };
    let article = Article::new(&group, &item, message.as_bytes());
    (group, article)
}

#[test]
fn group_names_are_unique_and_have_no_spaces_or_wildcards() {
    let mut names = NameRegistry::default();
    for (id, (path, expected)) in (1..).zip([
        ("Company News", "a.test.company-news"),
        ("company, news!", "a.test.company-news-2"),
        ("Lists/C++ *.h", "a.test.lists.c++-h"),
        ("Büro", "a.test.buro"),
        ("Новости/Отдел продаж", "a.test.novosti.otdel-prodazh"),
        ("Письма", "a.test.pisma"),
        ("Νέα", "a.test.nea"),
        ("北京", "a.test.beijing"),
        ("***", "a.test.folder"),
        ("→", "a.test.folder-2"),
    ]) {
        assert_eq!(group(&mut names, id, path).name(), expected);
    }
    assert_eq!(group(&mut names, 99, &"x".repeat(500)).name().len(), 200);
}

#[test]
fn low_water_mark_is_never_zero() {
    let marks = |ranges: &[(Uid, Uid)], next| WaterMarks::new(&UidSet(ranges.to_vec()), next);
    assert_eq!(marks(&[], 1), WaterMarks { count: 0, low: 1, high: 0 });
    assert_eq!(marks(&[], 9), WaterMarks { count: 0, low: 9, high: 8 });
    assert_eq!(marks(&[(3, 4), (7, 7)], 9), WaterMarks { count: 3, low: 3, high: 7 });
}

#[test]
fn article_numbers_stay_below_two_to_the_31st() {
    let numbers = servable(&UidSet(vec![(5, 5), (MAX_ARTICLE_NUMBER, MAX_ARTICLE_NUMBER + 9)]));
    assert_eq!(numbers.iter().collect::<Vec<_>>(), [5, 2_147_483_647]);
    assert_eq!(WaterMarks::new(&UidSet::default(), Uid::MAX).low, MAX_ARTICLE_NUMBER);
}

#[test]
fn only_missing_fields_are_added() {
    let head = "From: a@b\r\nSubject: s\r\nDate: x\r\nMessage-ID: <Own@b> (comment)\r\n";
    let (_, filed) = article(&format!("{head}\r\ntext\r\n"));
    let expected = format!("Path: not-for-mail\r\nNewsgroups: a.test.news\r\n{head}");
    assert_eq!(String::from_utf8_lossy(&filed.head), expected);
    assert_eq!(filed.message_id, "<Own@b>");
    let complete = format!("Path: p\r\nNewsgroups: x,y\r\n{head}");
    assert_eq!(article(&format!("{complete}\r\n")).1.head, complete.as_bytes());
}

#[test]
fn unusable_message_id_is_replaced_by_one_that_can_be_looked_up() {
    for field in ["", "Message-ID: <no-at>\r\n", "Message-ID: > <\r\n", "Message-ID: <a b@c>\r\n"] {
        let (group, article) = article(&format!("{field}Subject: s\r\n\r\n"));
        assert!(is_message_id(&article.message_id) && article.message_id.contains('@'));
        assert_eq!(article::number_in_generated_id(&group, &article.message_id), Some(7));
        let head = String::from_utf8_lossy(&article.head);
        assert_eq!(head.matches("\nMessage-ID:").count(), 1, "{head}");
    }
}

#[test]
fn overview_fields_are_unfolded_and_have_no_tabs() {
    let (_, article) = article("Subject: one\r\n\ttwo\tthree\r\n\r\n");
    assert_eq!(article.field("subject"), "one two three");
    assert_eq!(article.field("References"), "");
}

#[test]
fn size_counts_crlf_but_not_dot_stuffing() {
    let (_, article) = article("Subject: s\n\n.one\nt\0o\r.\r\nthree");
    assert_eq!(article.body, b".one\r\nt o .\r\nthree\r\n");
    assert_eq!(article.field(":bytes"), (article.head.len() + 2 + 20).to_string());
    assert_eq!(article.field(":lines"), "3");
}

#[test]
fn newsgroups_field_may_be_folded() {
    let header = PostHeader::parse(b"Subject: s\r\nNewsgroups: a.b,\r\n\tA.c , a.b,\r\n\r\n");
    assert_eq!(Vec::from_iter(header.unwrap().groups), ["a.b", "a.c"]);
}

#[test]
fn malformed_posts_and_control_messages_are_refused() {
    let many: Vec<_> = (0..21).map(|number| format!("a.g{number}")).collect();
    for (fields, reason) in [
        ("Newsgroups: a\r\nControl: cancel <a@b>", "control messages"),
        ("Newsgroups: a\r\nsupersedes: <a@b>", "control messages"),
        ("To: a@b", "one Newsgroups"),
        ("Newsgroups: ,", "one Newsgroups"),
        ("Newsgroups: a\r\nNewsgroups: b", "one Newsgroups"),
        ("Newsgroups: a\r\nSubject: second", "one Subject"),
        ("Newsgroups: a\r\nMessage-ID: none", "not valid"),
        ("Newsgroups: a\r\nMessage-ID: <1.2.3@nntp.invalid>", "not valid"),
        (&format!("Newsgroups: {}", many.join(",")), "at most 20"),
    ] {
        let error = PostHeader::parse(format!("Subject: s\r\n{fields}\r\n\r\n").as_bytes());
        assert!(error.unwrap_err().to_string().contains(reason), "{fields}");
    }
}
