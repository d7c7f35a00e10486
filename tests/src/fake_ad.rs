//! An Active Directory domain controller in the process of a test. It serves LDAPS on a free
//! loopback port, and is edited with the same operations as the lab's Samba.
//!
//! Its bind account can use neither DirSync nor tombstones. There is no KDC, so passwords do not
//! change.

mod database;
mod search;

use std::sync::Arc;

use anyhow::Result;
use futures_util::{SinkExt, StreamExt};
use ldap3_proto::{
    LdapCodec, LdapResultCode,
    control::LdapControl,
    proto::{LdapBindCred, LdapBindResponse, LdapMsg, LdapOp, LdapResult, LdapSearchResultEntry},
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    net::TcpStream,
    sync::watch,
    task::{JoinHandle, JoinSet},
};
use tokio_rustls::TlsAcceptor;
use tokio_util::codec::Framed;

use self::database::Database;
use crate::{
    fake_ldap::{Connection, Endpoint, PASSWORD, result, send},
    lab::AdminOp,
};

const READER: &str = "posthouse-read";
/// LDAP_SERVER_NOTIFICATION_OID.
const NOTIFICATION: &str = "1.2.840.113556.1.4.528";

/// Whether a domain controller accepts subscriptions to its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notifications {
    Sent,
    /// A test then decides when a change is read.
    Refused,
}

struct Shared {
    database: Mutex<Database>,
    changes: watch::Sender<()>,
    notifications: Notifications,
}

/// A running domain controller. Dropping it stops the server.
pub struct FakeAd {
    controller: String,
    ca: String,
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

impl Drop for FakeAd {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl FakeAd {
    /// Starts the controller of a domain that has only the bind account.
    pub async fn start(
        dns_domain: &str,
        netbios: &str,
        notifications: Notifications,
    ) -> Result<Self> {
        let mut database = Database::new(dns_domain, netbios);
        let (name, password) = (READER.into(), Some(PASSWORD.into()));
        database.apply(&AdminOp::AddUser { name, password, attributes: json!({}) })?;
        let (database, changes) = (Mutex::new(database), watch::Sender::new(()));
        let shared = Arc::new(Shared { database, changes, notifications });
        let Endpoint { listener, acceptor, controller, ca } = Endpoint::open().await?;
        let served = shared.clone();
        let task = tokio::spawn(async move {
            let mut open = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                while open.try_join_next().is_some() {}
                open.spawn(serve(stream, acceptor.clone(), served.clone()));
            }
        });
        Ok(Self { controller, ca, shared, task })
    }

    /// Returns the fields of `POST /sources` that describe this domain.
    pub fn connection(&self) -> Value {
        let domain = self.shared.database.lock().dns_domain.clone();
        json!({
            "directory_domain": domain,
            "controllers": [self.controller],
            "ca": self.ca,
            "bind_name": format!("{READER}@{domain}"),
            "bind_password": PASSWORD,
        })
    }

    /// Returns the default naming context.
    pub fn base_dn(&self) -> String {
        self.shared.database.lock().base_dn.clone()
    }

    /// Applies operations. A search sees none or all of them.
    pub fn admin(&self, operations: &[AdminOp]) -> Result<()> {
        let mut database = self.shared.database.lock();
        operations.iter().try_for_each(|operation| database.apply(operation))?;
        self.shared.changes.send_replace(());
        Ok(())
    }

    /// Returns the objectSid of the account with this sAMAccountName.
    pub fn sid(&self, name: &str) -> Result<Vec<u8>> {
        let database = self.shared.database.lock();
        Ok(database.named(name)?.values("objectsid").concat())
    }
}

async fn serve(stream: TcpStream, acceptor: TlsAcceptor, shared: Arc<Shared>) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let mut connection = Framed::new(acceptor.accept(stream).await.ok()?, LdapCodec::default());
    let mut is_bound = false;
    loop {
        let LdapMsg { msgid, op, ctrl } = connection.next().await?.ok()?;
        match op {
            LdapOp::BindRequest(request) => {
                let LdapBindCred::Simple(password) = &request.cred else { return None };
                let res = bind_result(shared.database.lock().bind(&request.dn, password));
                is_bound = res.code == LdapResultCode::Success;
                let response = LdapOp::BindResponse(LdapBindResponse { res, saslcreds: None });
                send(&mut connection, msgid, response, Vec::new()).await?;
            }
            LdapOp::SearchRequest(_)
                if is_bound
                    && shared.notifications == Notifications::Sent
                    && ctrl.iter().any(is_notification) =>
            {
                return notify(&mut connection, msgid, shared.changes.subscribe()).await;
            }
            LdapOp::SearchRequest(request) => {
                let page = search::run(&shared.database.lock(), &request, &ctrl, is_bound);
                for entry in page.entries {
                    let op = LdapOp::SearchResultEntry(entry);
                    connection.feed(LdapMsg { msgid, op, ctrl: Vec::new() }).await.ok()?;
                }
                let done = LdapOp::SearchResultDone(result(page.code, &[]));
                send(&mut connection, msgid, done, page.controls).await?;
            }
            LdapOp::UnbindRequest => return None,
            _ => {}
        }
    }
}

fn is_notification(control: &LdapControl) -> bool {
    matches!(control, LdapControl::Unknown { oid, .. } if oid == NOTIFICATION)
}

fn bind_result(outcome: Result<(), u32>) -> LdapResult {
    let Err(code) = outcome else { return result(LdapResultCode::Success, &[]) };
    let message = format!(
        "80090308: LdapErr: DSID-0C09044E, comment: AcceptSecurityContext error, data {code:x}, v4563"
    );
    LdapResult { message, ..result(LdapResultCode::InvalidCredentials, &[]) }
}

/// Reports each change with an entry without attributes, until the client disconnects.
async fn notify(
    connection: &mut Connection,
    msgid: i32,
    mut changes: watch::Receiver<()>,
) -> Option<()> {
    loop {
        tokio::select! {
            _ = connection.next() => return None,
            changed = changes.changed() => changed.ok()?,
        }
        let entry = LdapSearchResultEntry { dn: String::new(), attributes: Vec::new() };
        send(connection, msgid, LdapOp::SearchResultEntry(entry), Vec::new()).await?;
    }
}
