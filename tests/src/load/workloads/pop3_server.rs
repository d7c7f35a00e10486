//! A mock POP3 server with one mailbox. It accepts any login and does not lock the mailbox, so that
//! collection runs can overlap.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use anyhow::Result;
use parking_lot::Mutex;

use crate::{cluster::TIMEOUT, load::message, wire::LineStream};

pub(super) struct Pop3Server {
    pub address: SocketAddr,
    /// The ids of the messages in the mailbox.
    pub mailbox: Arc<Mutex<BTreeSet<String>>>,
}

impl Pop3Server {
    pub(super) fn start(ip: Ipv4Addr) -> Result<Self> {
        let listener = TcpListener::bind((ip, 0))?;
        let server = Self { address: listener.local_addr()?, mailbox: Arc::default() };
        let mailbox = Arc::downgrade(&server.mailbox);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let Some(mailbox) = mailbox.upgrade() else { return };
                thread::spawn(move || serve(stream, &mailbox));
            }
        });
        Ok(server)
    }
}

impl Drop for Pop3Server {
    fn drop(&mut self) {
        // The listening thread ends at the first connection after the mailbox is gone.
        self.mailbox = Arc::default();
        let _ = TcpStream::connect_timeout(&self.address, TIMEOUT);
    }
}

fn serve(stream: TcpStream, mailbox: &Mutex<BTreeSet<String>>) -> Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut lines = LineStream::new(stream);
    let (ids, mut deleted) = (Vec::from_iter(mailbox.lock().clone()), Vec::new());
    let listing = |field: fn(&str) -> String| -> String {
        let entries = ids.iter().zip(1..).map(|(id, number)| format!("{number} {}\r\n", field(id)));
        entries.chain([".\r\n".to_owned()]).collect()
    };
    lines.send(b"+OK\r\n")?;
    loop {
        let line = lines.line()?;
        let (command, argument) = line.split_once(' ').unwrap_or((&line, ""));
        let id = argument.parse().ok().and_then(|number: usize| ids.get(number.checked_sub(1)?));
        let response = match (command, id) {
            ("USER" | "PASS", _) => "+OK\r\n".to_owned(),
            ("LIST", _) => format!("+OK\r\n{}", listing(|id| message(id).len().to_string())),
            ("UIDL", _) => format!("+OK\r\n{}", listing(str::to_owned)),
            ("RETR", Some(id)) => format!("+OK\r\n{}.\r\n", message(id)),
            ("DELE", Some(id)) => {
                deleted.push(id);
                "+OK\r\n".to_owned()
            }
            ("QUIT", _) => {
                mailbox.lock().retain(|id| !deleted.contains(&id));
                return lines.send(b"+OK\r\n");
            }
            _ => "-ERR\r\n".to_owned(),
        };
        lines.send(response.as_bytes())?;
    }
}
