//! Support for directory tests that run over both TLS and Kerberos sealing.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use posthouse_tests::lab::AdLab;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

/// Returns the line of an answers file that makes a join trust the lab's certificate, if it has one.
pub(super) fn trust_answer(lab: &AdLab) -> String {
    match lab.has_tls {
        true => format!("ca_file = '{}'", lab.ca.display()),
        false => String::new(),
    }
}

/// A proxy for the controller's LDAP and Kerberos ports that cuts the responses into small pieces.
pub(super) struct FragmentingProxy {
    /// Everything that the controller has sent from its LDAP port.
    pub(super) ldap_responses: Arc<Mutex<Vec<u8>>>,
}

impl FragmentingProxy {
    pub(super) const ADDRESS: &str = "127.0.0.2";

    pub(super) async fn start(lab: &AdLab) -> Result<Self> {
        let ldap_responses = Arc::new(Mutex::new(Vec::new()));
        for (port, record) in [(389, Arc::clone(&ldap_responses)), (88, Arc::default())] {
            let listener = TcpListener::bind((Self::ADDRESS, port)).await?;
            let target = format!("{}:{port}", lab.dc_ip);
            tokio::spawn(async move {
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(relay(client, target.clone(), record.clone()));
                }
            });
        }
        Ok(Self { ldap_responses })
    }
}

async fn relay(client: TcpStream, target: String, record: Arc<Mutex<Vec<u8>>>) -> Result<()> {
    client.set_nodelay(true)?;
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = TcpStream::connect(target).await?.into_split();
    tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await });
    let mut buffer = [0; 4_096];
    for size in [1, 2, 1, 3, 509, 1, 4_096, 61].into_iter().cycle() {
        let count = from_server.read(&mut buffer[..size]).await?;
        if count == 0 {
            break;
        }
        record.lock().unwrap().extend(&buffer[..count]);
        to_client.write_all(&buffer[..count]).await?;
        tokio::task::yield_now().await;
    }
    Ok(())
}
