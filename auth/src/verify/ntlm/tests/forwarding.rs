//! Tests of forwarding NTLM logons to the node that holds the secure channel.

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{NodeId, env::BoxFuture, network::LinkError};
use posthouse_netlogon::{LogonError, NetworkLogon};

use super::{
    client::TestClient,
    forged::{anna, login, setup_with_controller},
};
use crate::{AuthError, Authenticator, NetlogonForwarder};

/// A forwarder that calls another authenticator or fails with a configured error.
struct TestForwarder {
    to: Authenticator,
    fails: Mutex<Option<LinkError>>,
}

impl NetlogonForwarder for TestForwarder {
    fn forward(
        &self,
        request: String,
        _: Duration,
    ) -> Option<BoxFuture<Result<Vec<u8>, LinkError>>> {
        let (to, fails) = (self.to.clone(), self.fails.lock().clone());
        Some(Box::pin(async move {
            match fails {
                Some(error) => Err(error),
                None => to
                    .handle_netlogon_request(&request)
                    .await
                    .map_err(|text| LinkError::Refused(NodeId(2), text)),
            }
        }))
    }
}

#[tokio::test]
async fn controller_receives_each_logon_once() {
    let (_, local, _folder, local_requests) = setup_with_controller().await;
    let (_, remote, _folder, remote_requests) = setup_with_controller().await;
    let forwarder = Arc::new(TestForwarder { to: remote.clone(), fails: Mutex::default() });
    local.set_netlogon_forwarder(forwarder.clone());
    let client = |password: &str| TestClient {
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
        *forwarder.fails.lock() = fails.clone();
        let before = [&local_requests, &remote_requests].map(|requests| requests.load(SeqCst));
        let answer = login(&local, &client(password)).await;
        assert_eq!(answer.err().map(|reason| reason.label()), label, "{fails:?}");
        let after = [&local_requests, &remote_requests].map(|requests| requests.load(SeqCst));
        assert_eq!((after[0] - before[0], after[1] - before[1]), counts, "{fails:?}");
    }
    // If the remote node reaches no controller, the requesting node tries by itself.
    *forwarder.fails.lock() = None;
    let unreachable =
        |_: &NetworkLogon| Err(LogonError::NotSent("no controller answers".to_owned()));
    *remote.inner.domain.mock_controller.write() = Some(Arc::new(unreachable));
    assert_eq!(login(&local, &client("right")).await.as_deref(), Ok("alice"));
    *local.inner.domain.mock_controller.write() = Some(Arc::new(unreachable));
    let down = AuthError::DirectoryDown("no controller answers".to_owned());
    assert_eq!(login(&local, &client("right")).await, Err(down));
}
