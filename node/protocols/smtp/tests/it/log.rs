//! Tests for the log entries of a message in transit.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    sync::{Arc, Mutex},
};

use tracing::{
    Event, Metadata, Subscriber,
    field::{Field, Visit},
    span::{Attributes, Id, Record},
};

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

/// The fields of a log entry by name. The text is in the field `message`.
#[derive(Default)]
struct Line(BTreeMap<&'static str, String>);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.0.insert(field.name(), format!("{value:?}").trim_matches('"').to_owned());
    }
}

/// Collects the log entries with the target `mail`.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<Line>>>);

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "mail"
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = Line::default();
        event.record(&mut line);
        self.0.lock().unwrap().push(line);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_has_one_id_from_acceptance_to_delivery_and_the_reason_for_a_rejection() {
    let log = Log::default();
    tracing::subscriber::set_global_default(log.clone()).unwrap();
    let site = TestServer::new().await;
    site.dns.domain("partner.test", "127.0.0.2");
    let _hop = NextHop::start("127.0.0.2", site.remote_port, WELL_BEHAVED).await;
    let mut client = site.authenticated("anna").await;
    let text = "From: anna@example.test\r\n\r\nHello\r\n";
    let to = ["friend@partner.test", "a@nowhere.test"];
    let reply = client.transaction("anna@example.test", &to, text).await;
    let id = reply.split(['(', ')']).nth(1).and_then(|words| words.strip_prefix("id ")).unwrap();
    site.wait_for_spool(<[_]>::is_empty).await;
    client.transaction("anna@example.test", &["ben@example.test"], "From: x@y.test\r\n\r\n").await;
    client.expect("MAIL FROM:<anna@example.test>", 250).await;
    client.expect("RCPT TO:<nobody@example.test>", 550).await;
    client.expect("RSET", 250).await;
    site.wait_for_event("nobody@example.test", |_| true).await;
    let lines = log.0.lock().unwrap();
    for (text, cause) in [("message refused", "rights"), ("refused before DATA", "recipient")] {
        let line = &lines.iter().find(|line| line.0["message"] == text).unwrap().0;
        assert!(line["cause"] == cause && line["reason"].len() > "550 ".len(), "{line:?}");
    }
    for text in ["message accepted", "sent", "failed"] {
        let line = lines.iter().find(|line| line.0["message"] == text);
        assert_eq!(line.unwrap().0["id"], id, "{text}");
    }
}
