//! Tests that forwards and queued mail reach a renamed user, and not the next user of that name.

use std::time::Duration;

use posthouse_directory::{Account, User};

use crate::support::{TestServer, enqueue_at};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_user_of_a_name_inherits_no_mail() {
    let site = TestServer::new().await;
    let mary = site.add_user("mary", User::default()).await;
    site.add_alias("press", &["mary"]).await;
    site.set_script("ben", "redirect \"mary@example.test\";").await;
    let accepted = site.env.clock.now();
    site.advance_clock(Duration::from_secs(1));

    let renamed =
        Account { name: "maria".into(), ..Account::clone(&site.directory.account(mary).unwrap()) };
    // The first change keeps the old address, and the second removes it.
    site.put_account(renamed.clone()).await;
    site.put_account(renamed).await;
    site.add_user("mary", User::default()).await;

    enqueue_at(&site.stores, "mary@example.test".into(), accepted).await;
    let mut client = site.authenticated("anna").await;
    for name in ["press", "ben", "mary"] {
        let to = format!("{name}@example.test");
        let message = format!("From: anna@example.test\r\nSubject: for {name}\r\n\r\nHello\r\n");
        let reply = client.transaction("anna@example.test", &[&to], &message).await;
        assert!(reply.starts_with("250"), "{reply}");
    }
    site.settle().await;
    assert_eq!(site.inbox("maria").await.len(), 3);
    let inbox = site.inbox("mary").await;
    assert!(inbox.len() == 1 && inbox[0].contains("for mary"), "{inbox:?}");
}
