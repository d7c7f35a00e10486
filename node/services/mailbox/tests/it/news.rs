//! The Xref field of articles.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountState, ShareAccess};
use posthouse_mailbox::news::{CrossPosts, NewsService};
use posthouse_store::{Flags, Message, NewItem, UidSet};

use crate::support::Fixture;

#[tokio::test]
async fn xref_names_the_readable_copies_and_replaces_the_posters_field() {
    let test = Fixture::start(AccountState::PublicFolders).await;
    let mut folders = Vec::new();
    for (name, earlier) in [("Public/a", 1), ("Public/b", 4), ("Public/secret", 1)] {
        test.create(name).await;
        folders.push(test.fill(name, earlier).await);
    }
    for folder in &folders[..2] {
        test.grant(folder.id.0, Some(ShareAccess::Read)).await;
    }
    let post = async |subject: &str, stored_in: usize| {
        let text = format!(
            "Subject: {subject}\r\nXref: other example.test.b:1\r\n\
             Newsgroups: example.test.a,\r\n Example.test.B,example.test.secret\r\n\r\ntext\r\n"
        );
        let message = Message(text.into());
        let item = NewItem { message, flags: Flags::default(), received: Timestamp(1_000_000) };
        for folder in &folders[..stored_in] {
            test.store().append(&folder.name, vec![item.clone()]).await.unwrap();
        }
    };
    let news =
        NewsService { directory: test.node.directory.clone(), stores: test.node.stores.clone() };
    let groups = news.groups(Some(test.ben)).await.unwrap();
    let mut cross_posts = CrossPosts::default();
    let mut xref = async |group: usize, number| {
        let group = &groups[group];
        let item = news.items(group, &UidSet::from_uids([number])).await.unwrap().remove(0);
        let mut article = news.article(group, &item).await.unwrap().unwrap();
        cross_posts.add_xref(&news, Some(test.ben), (group, &item), &mut article).await.unwrap();
        article.field("Xref")
    };
    post("first", 3).await;
    for (group, number) in [(0, 2), (1, 5)] {
        assert_eq!(xref(group, number).await, "posthouse example.test.a:2 example.test.b:5");
    }
    post("in one group", 1).await;
    post("later", 3).await;
    assert_eq!(xref(0, 1).await, "");
    assert_eq!(xref(0, 3).await, "");
    assert_eq!(xref(0, 4).await, "posthouse example.test.a:4 example.test.b:6");
    test.grant(folders[1].id.0, None).await;
    assert_eq!(xref(0, 4).await, "");
}
