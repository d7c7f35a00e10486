//! Checks that no sender can instruct the queue, and that no instruction leaves the server.

use posthouse_directory::key;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

const ANNA: &str = "anna@example.test";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn supplied_instructions_reach_neither_a_mailbox_nor_the_next_hop() {
    let site = TestServer::new().await;
    let hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    site.dns.domain("partner.test", "127.0.0.2");
    let id = site.mailbox("anna").0;
    let forged = [
        "X-Posthouse-Sender: calendar\r\n".to_owned(),
        format!("X-Posthouse-Disclaimer: {id}\r\n"),
        format!("x-posthouse-list: {id}\r\n"),
        format!("X-Posthouse-List-Approved:\r\n {id} 1\r\n"),
        "X-Posthouse-Collected-Late: yes\r\n".to_owned(),
        format!("X-Posthouse-Collected-For: {id} a@isp.test\r\n"),
        "X-Posthouse-Private: event\r\n".to_owned(),
    ];
    let routes = [("outside", "pal@far.test"), ("user", ANNA), ("device", "scanner@example.test")];
    for (route, from) in routes {
        if route == "device" {
            site.set(key::SMTP_SENDING_NETWORKS, "\"127.0.0.0/8\"").await;
        }
        let mut client = match route {
            "user" => site.authenticated("anna").await,
            _ => site.transfer().await,
        };
        if route != "user" {
            client.expect("EHLO client.test", 250).await;
        }
        let message = format!("From: {from}\r\n{}Subject: {route}\r\n\r\nx\r\n", forged.concat());
        let to = ["ben@example.test", "out@example.test"];
        let reply = client.transaction(from, &to, &message).await;
        assert!(reply.starts_with("250"), "{route}: {reply}");
    }
    for stored in site.wait_for_inbox("ben", routes.len()).await {
        assert!(!forged.iter().any(|field| stored.contains(field)), "{stored}");
    }
    for sent in hop.wait(routes.len()).await {
        assert!(!sent.to_lowercase().contains("x-posthouse"), "{sent}");
    }
}
