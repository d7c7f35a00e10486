//! Tests of forwarding NTLM logons to the node that holds the secure channel.

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{NodeId, env::BoxFuture, network::LinkError};
use posthouse_netlogon::{Failure, Logon};

use super::{
    client::Client,
    forged::{anna, directory, sign_on},
};
use crate::{Authenticator, ChannelHolder, Reason};

/// A forwarder that calls another authenticator or fails with a configured error.
struct Way {
    to: Authenticator,
    fails: Mutex<Option<LinkError>>,
}

impl ChannelHolder for Way {
    fn ask(&self, question: String, _: Duration) -> Option<BoxFuture<Result<Vec<u8>, LinkError>>> {
        let (to, fails) = (self.to.clone(), self.fails.lock().clone());
        Some(Box::pin(async move {
            match fails {
                Some(error) => Err(error),
                None => to
                    .answer_for_domain(&question)
                    .await
                    .map_err(|text| LinkError::Refused(NodeId(2), text)),
            }
        }))
    }
}

#[tokio::test]
async fn a_controller_is_asked_once_whichever_node_asks_it() {
    let (_, here, _folder, asked_here) = directory().await;
    let (_, there, _folder, asked_there) = directory().await;
    let way = Arc::new(Way { to: there.clone(), fails: Mutex::default() });
    here.ask_domain_through(way.clone());
    let client = |password: &str| Client {
        user: "alice".to_owned(),
        password: password.to_owned(),
        ..anna()
    };
    let gone = || "gone".to_owned();
    for (fails, password, label, counts) in [
        (None, "right", None, (0, 1)),
        (None, "wrong", Some("wrong_password"), (0, 1)),
        (Some(LinkError::Unreachable(NodeId(2), gone())), "right", None, (1, 0)),
        (Some(LinkError::Refused(NodeId(2), gone())), "right", None, (1, 0)),
        // A controller may already have counted the attempt, so it is not retried.
        (Some(LinkError::Lost(NodeId(2), gone())), "right", Some("directory_down"), (0, 0)),
    ] {
        *way.fails.lock() = fails.clone();
        let before = [&asked_here, &asked_there].map(|asked| asked.load(SeqCst));
        let answer = sign_on(&here, &client(password)).await;
        assert_eq!(answer.err().map(|reason| reason.label()), label, "{fails:?}");
        let after = [&asked_here, &asked_there].map(|asked| asked.load(SeqCst));
        assert_eq!((after[0] - before[0], after[1] - before[1]), counts, "{fails:?}");
    }
    // If the remote node reaches no controller, the requesting node tries by itself.
    *way.fails.lock() = None;
    let away = |_: &Logon| Err(Failure::NotAsked("no controller answers".to_owned()));
    *there.inner.domain.pretended.write() = Some(Arc::new(away));
    assert_eq!(sign_on(&here, &client("right")).await.as_deref(), Ok("alice"));
    *here.inner.domain.pretended.write() = Some(Arc::new(away));
    let down = Reason::DirectoryDown("no controller answers".to_owned());
    assert_eq!(sign_on(&here, &client("right")).await, Err(down));
}
