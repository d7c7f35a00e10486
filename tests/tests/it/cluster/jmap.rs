//! Tests JMAP on real nodes with the third-party clients `jmap-client` and `jmapc`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::{Engine, prelude::BASE64_STANDARD};
use futures_util::{Stream, StreamExt};
use jmap_client::{
    DataType,
    client::{Client, Credentials},
    email::{self, Property},
    event_source::PushNotification,
    mailbox::{self, Role},
};
use posthouse_tests::{
    clients::{run_with_input, wait_for},
    cluster::TestCluster,
    node::{PASSWORD, TestNode},
};
use tokio::{process::Command, time::timeout};

const TIMEOUT: Duration = Duration::from_secs(60);

async fn login(node: &TestNode, user: &str) -> Result<Client> {
    let url = format!("https://localhost:{}", node.port("https").port());
    let builder = || {
        let credentials = Credentials::basic(&format!("{user}@example.test"), PASSWORD);
        // The client cannot be configured with a custom CA.
        Client::new().credentials(credentials).accept_invalid_certs(true).timeout(TIMEOUT)
    };
    // A new cluster needs a moment to agree on its level and create the mailboxes.
    wait_for("the login", async || {
        let client = builder().connect(&url).await.inspect_err(|error| println!("{error}")).ok()?;
        folder(&client, Role::Inbox)
            .await
            .inspect_err(|error| println!("{error}"))
            .ok()
            .map(|_| client)
    })
    .await
}

async fn folder(client: &Client, role: Role) -> Result<String> {
    let filter = Some(mailbox::query::Filter::role(role));
    client.mailbox_query(filter, None::<Vec<_>>).await?.take_ids().pop().context("no such folder")
}

async fn list(client: &Client, filter: email::query::Filter) -> Result<Vec<String>> {
    let order = Some([email::query::Comparator::received_at()]);
    Ok(client.email_query(Some(filter), order).await?.take_ids())
}

async fn state(client: &Client) -> Result<String> {
    let mut request = client.build();
    request.get_email().ids(Vec::<String>::new());
    Ok(request.send_get_email().await?.take_state())
}

async fn listen(
    client: &Client,
) -> Result<impl Stream<Item = jmap_client::Result<PushNotification>> + Unpin> {
    Ok(client.event_source(None::<Vec<_>>, false, Some(30), None).await?)
}

/// Waits for an EmailDelivery push event, and returns the emails created since the state `since`.
async fn wait_for_new_emails(
    client: &Client,
    events: &mut (impl Stream<Item = jmap_client::Result<PushNotification>> + Unpin),
    since: &str,
) -> Result<Vec<String>> {
    loop {
        let event = timeout(TIMEOUT, events.next())
            .await
            .context("no news")?
            .context("the end of the news")??;
        if matches!(event, PushNotification::StateChange(changes) if changes.has_type(DataType::EmailDelivery))
        {
            return Ok(client.email_changes(since, None).await?.take_created());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn jmap_client_and_jmapc_read_write_and_send() -> Result<()> {
    let node = TestNode::start()?;
    let (anna, bob) = (login(&node, "anna").await?, login(&node, "bob").await?);
    assert_eq!(anna.session().username(), "anna@example.test");
    let plans = anna.mailbox_create("Pläne", None::<String>, Role::None).await?.take_id();
    anna.mailbox_rename(&plans, "Plans").await?;
    let fetched = anna.mailbox_get(&plans, None::<Vec<_>>).await?.context("the folder")?;
    assert_eq!((fetched.name(), fetched.total_emails()), (Some("Plans"), 0));

    let bytes: Vec<u8> = (0..3_000_000_u32).map(|n| (n % 251) as u8).collect();
    let blob = anna.upload(None, bytes.clone(), Some("application/zip")).await?;
    ensure!(anna.download(blob.blob_id()).await? == bytes, "other bytes came back");

    let message = "From: anna@example.test\r\nTo: Bob <bob@example.test>\r\nSubject: Lunch\r\n\r\nThere are walnuts.\r\n";
    let drafts = folder(&anna, Role::Drafts).await?;
    let draft =
        anna.email_import(message.into(), [&drafts], Some(["$draft"]), None).await?.take_id();
    let mut request = anna.build();
    // The client omits this capability for Identity requests.
    request.add_capability(jmap_client::URI::Submission);
    request.get_identity();
    let identity = request.send_get_identity().await?.pop().context("an identity")?.take_id();
    let (before, mut events) = (state(&bob).await?, listen(&bob).await?);
    anna.email_submission_create(&draft, identity).await?;
    let new = wait_for_new_emails(&bob, &mut events, &before).await?;
    assert_eq!(list(&bob, email::query::Filter::text("walnut")).await?, new);
    let got = bob.email_get(&new[0], None::<Vec<_>>).await?.context("the email")?;
    assert_eq!((got.subject(), got.preview()), (Some("Lunch"), Some("There are walnuts.")));
    let thread =
        bob.thread_get(got.thread_id().context("a thread")?).await?.context("the thread")?;
    assert_eq!(thread.email_ids(), new);
    let marks = bob.search_snippet_get(Some(email::query::Filter::text("lunch")), &new).await?;
    assert_eq!(marks.list()[0].subject(), Some("<mark>Lunch</mark>"));

    let before = state(&anna).await?;
    anna.email_set_mailboxes(&draft, [&plans]).await?;
    anna.email_set_keyword(&draft, "$draft", false).await?;
    assert_eq!(anna.email_changes(&before, None).await?.updated(), [&*draft]);
    assert_eq!(list(&anna, email::query::Filter::in_mailbox(&plans)).await?, [&*draft]);
    assert!(
        anna.email_get(&draft, Some([Property::Keywords]))
            .await?
            .context("the email")?
            .keywords()
            .is_empty()
    );
    assert!(anna.mailbox_destroy(&plans, false).await.is_err());
    anna.mailbox_destroy(&plans, true).await?;
    assert_eq!(anna.email_changes(&before, None).await?.destroyed(), [draft]);

    let need = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/need-python");
    let installed = Command::new(need).args(["jmapc", "jmapc==0.4.0"]).output().await?;
    ensure!(installed.status.success(), "{installed:?}");
    let mut python =
        Command::new(format!("{}/python", String::from_utf8(installed.stdout)?.trim()));
    python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/jmap_scenario.py"));
    python
        .args([&format!("localhost:{}", node.port("https").port()), PASSWORD])
        .arg(node.scratch());
    let output_text = run_with_input(python.env("REQUESTS_CA_BUNDLE", node.ca()), "").await?;
    ensure!(output_text.lines().any(|line| line == "ok"), "{output_text}");

    // The text of an attachment becomes searchable in the background, whatever its media type.
    let docx = [("word/document.xml", "<w:p><w:t>Pista</w:t><w:t>chio</w:t></w:p>")];
    let docx = BASE64_STANDARD.encode(posthouse_document_text::testing::archive(&docx)?);
    let message = format!(
        "Subject: Recipe\r\nContent-Type: application/octet-stream\r\n\
         Content-Transfer-Encoding: base64\r\n\r\n{docx}\r\n"
    );
    let recipe =
        anna.email_import(message.into(), [&drafts], Some(["$draft"]), None).await?.take_id();
    let found = wait_for("the indexing of the attachment", async || {
        list(&anna, email::query::Filter::text("recipe pistachio")).await.ok()?.pop()
    });
    assert_eq!(found.await.with_context(|| node.log())?, recipe);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_serves_jmap_and_ids_and_states_survive_failover() -> Result<()> {
    let mut cluster = TestCluster::start(3)?;
    cluster.move_mailbox("anna", 1)?;
    let leader = cluster.wait_for_leader(1, 1, |leader| leader == 1)?;
    let mut clients = Vec::new();
    for number in 1..=3 {
        clients.push(login(cluster.node(number), "anna").await?);
    }
    let [first, second, third] = &clients[..] else { unreachable!() };
    let (empty, mut events) = (state(first).await?, listen(third).await?);
    ensure!(cluster.deliver(2, "anna", "one@remote.example")?.starts_with("250"));
    let ids = wait_for_new_emails(third, &mut events, &empty).await?;
    let (inbox, archive) = (folder(first, Role::Inbox).await?, folder(first, Role::Archive).await?);
    let before = state(first).await?;
    for client in &clients {
        assert_eq!(
            (&list(client, email::query::Filter::in_mailbox(&inbox)).await?, &state(client).await?),
            (&ids, &before)
        );
    }
    // This blob is too large to be stored inline in the Raft log.
    let bytes = vec![7; 2_000_000];
    let blob = second.upload(None, bytes.clone(), None).await?;
    first.email_set_mailboxes(&ids[0], [&archive]).await?;
    let moved = state(first).await?;

    cluster.kill(leader)?;
    cluster.wait_for_leader(2, 1, |now| now != leader)?;
    for client in [second, third] {
        let changes =
            wait_for("an answer", async || client.email_changes(&before, None).await.ok()).await?;
        assert_eq!(
            (changes.updated(), changes.total_changes(), changes.new_state()),
            (&ids[..], 1, &*moved)
        );
        assert_eq!(list(client, email::query::Filter::in_mailbox(&archive)).await?, ids);
    }
    ensure!(third.download(blob.blob_id()).await? == bytes, "other bytes came back");
    ensure!(cluster.deliver(2, "anna", "two@remote.example")?.starts_with("250"));
    // The move also triggers an EmailDelivery event.
    let mut new = Vec::new();
    while new.is_empty() {
        new = wait_for_new_emails(third, &mut events, &moved).await?;
    }
    assert_eq!(list(second, email::query::Filter::in_mailbox(&inbox)).await?, new);
    assert_ne!(new, ids);
    Ok(())
}
