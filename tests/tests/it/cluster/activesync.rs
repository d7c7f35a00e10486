//! Any node answers any phone.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    activesync::{
        CONTACTS, Connection, DRAFTS, INBOX, Phone, SENT, add,
        tags::{compose, contacts, email},
    },
    cluster::{TIMEOUT, TestCluster, wait},
    load::{Load, LoadOptions},
};

use crate::node::activesync::{commands, ping_result, waiting_ping};

pub(super) fn connect_to(phone: &mut Phone, cluster: &TestCluster, number: usize) -> Result<()> {
    let Connection { address, tls, .. } = Connection::new(cluster.node(number), "", "")?;
    (phone.connection.address, phone.connection.tls) = (address, tls);
    Ok(())
}

#[test]
fn push_works_on_any_node_and_a_mailbox_move_costs_one_repeated_request() -> Result<()> {
    let cluster = TestCluster::start(3)?;
    let connection = Connection::new(cluster.node(1), "anna", "phone")?;
    let mut phone =
        Phone::new(Connection { repeats_requests: true, ..connection }).provisioned()?;
    let [inbox, drafts, book, sent] = [INBOX, DRAFTS, CONTACTS, SENT].map(|kind| phone.id(kind));
    for number in 1..=3 {
        phone.sync(&inbox)?;
        connect_to(&mut phone, &cluster, number % 3 + 1)?;
        let waiting = waiting_ping(cluster.node(number % 3 + 1), &phone, &[&inbox], 1)?;
        cluster.deliver(number, "anna", &format!("m{number}"))?;
        assert_eq!(ping_result(waiting)?, (2, vec![inbox.clone()]));
        connect_to(&mut phone, &cluster, number)?;
    }

    for id in [&inbox, &drafts, &book] {
        phone.sync(id)?;
    }
    phone.add(&book, [contacts::FirstName.text("Before")])?;
    let additions = [
        (&drafts, [add("1", [email::Subject.text("Draft")])]),
        (&book, [add("1", [contacts::FirstName.text("During")])]),
    ];
    let message = "To: bob@example.test\r\nMessage-ID: <once>\r\nSubject: Once\r\n\r\nHello.\r\n";
    let send = compose::SendMail.of([
        compose::ClientId.text("1"),
        compose::SaveInSentItems.empty(),
        compose::Mime.opaque(message),
    ]);
    phone.connection.send(&send)?;
    for (id, commands) in &additions {
        phone.send(&phone.sync_request(id, commands))?;
    }
    let store = cluster.node(1).json(["user", "show", "anna"])?["store"].as_u64();
    cluster.move_mailbox("anna", if store == Some(2) { 3 } else { 2 })?;

    connect_to(&mut phone, &cluster, 1)?;
    assert_eq!((phone.connection.send(&send)?, phone.folder_sync()?), (None, 0));
    assert_eq!(commands(&phone.sync_once(&inbox, &[])?), []);
    for (id, commands) in &additions {
        phone.sync_once(id, commands)?;
    }
    assert_eq!(phone.sync(&drafts)?.values(email::Subject), ["Draft"]);
    assert_eq!(phone.sync(&book)?.values(contacts::FirstName), ["Before", "During"]);
    assert_eq!(phone.sync(&sent)?.values(email::Subject), ["Once"]);
    cluster.wait_until_delivered()?;
    cluster.wait_for_inbox(2, "bob", &["once"])
}

#[test]
fn nodes_that_are_asked_at_once_show_the_same_free_busy_token() -> Result<()> {
    let cluster = TestCluster::start(3)?;
    cluster.node(1).json(["setting", "set", "calendar.publish_free_busy", "true"])?;
    let token = |number| {
        // The URL is absent until the node has applied the setting.
        let url = wait(TIMEOUT, || {
            let shown = cluster.node(number).json(["outlook", "free-busy-url"])?;
            shown["url"].as_str().map(str::to_owned).context("publishing is off")
        })?;
        anyhow::Ok(url.split_once("/freebusy/").unwrap().1.to_owned())
    };
    let first = std::thread::scope(|scope| {
        [1, 2, 3].map(|number| scope.spawn(move || token(number))).map(|one| one.join().unwrap())
    });
    let stored = token(1)?;
    for shown in first {
        assert_eq!(shown?, stored);
    }
    Ok(())
}

#[test]
fn a_phone_with_lost_responses_and_killed_nodes_ends_equal_to_the_server() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    let options = LoadOptions {
        mailboxes: vec!["anna".into()],
        senders: 1,
        appenders: 1,
        readers: 0,
        flag_clients: 1,
        setting_clients: 0,
        large_every: 0,
        ..LoadOptions::default()
    };
    let load = Load::start(&cluster, options)?;
    let phone = load.start_phone(&cluster, 1, true)?;
    // Group 0 holds the registration of the device, and group 1 the mailbox with the sync state.
    for group in [1, 0] {
        load.wait_for_phone(&phone, 25)?;
        let leader = cluster.wait_for_leader(1, group, |_| true)?;
        cluster.kill(leader)?;
        load.refresh(&cluster);
        load.wait_for_phone(&phone, 15)?;
        cluster.restart(leader)?;
        load.refresh(&cluster);
    }
    load.finish();
    ensure!(phone.check(&cluster)? > 0, "no response was lost");
    Ok(())
}
