//! A scriptable fake domain controller for tests.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use crate::{
    DomainController, Key,
    crypto::{credential, session_key},
    endpoint_mapper,
    messages::{ACCESS_DENIED, opnum},
    ndr::{NdrWriter, utf16le},
    pdu::{self, FIRST_FRAG, HEADER_LEN, LAST_FRAG, MAX_FRAGMENT, Pdu, SecurityTrailer, kind},
    seal::{SealContext, Side},
};

/// The scripted reply to one logon request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogonReply {
    /// The logon succeeds as Alice.
    Success,
    Status(u32),
    Fault(u32),
    /// The controller closes the connection.
    Disconnect,
    /// The controller never responds.
    Hang,
}

/// The fake controller's script and counters.
pub(crate) struct FakeController {
    pub(crate) secret: Key,
    /// The replies to the next logon requests. If the queue is empty, the reply is
    /// [`LogonReply::Success`].
    pub(crate) replies: Mutex<VecDeque<LogonReply>>,
    /// The number of sessions established.
    pub(crate) sessions: AtomicUsize,
    /// The number of connections to the Netlogon port.
    pub(crate) connections: AtomicUsize,
    /// The number of logon requests.
    pub(crate) logons: AtomicUsize,
    /// Whether the controller returns an invalid server credential.
    pub(crate) impostor: bool,
    key: Mutex<Key>,
}

impl FakeController {
    /// Starts a controller that knows `secret`, the hash of the machine account's password.
    pub(crate) async fn start(secret: [u8; 16], impostor: bool) -> (Arc<Self>, DomainController) {
        let fake = Arc::new(Self {
            secret: Key::new(secret),
            replies: Mutex::default(),
            sessions: AtomicUsize::new(0),
            connections: AtomicUsize::new(0),
            logons: AtomicUsize::new(0),
            impostor,
            key: Mutex::default(),
        });
        let [mapper, netlogon] =
            [TcpListener::bind("127.0.0.1:0").await, TcpListener::bind("127.0.0.1:0").await]
                .map(|listener| listener.unwrap());
        let port = netlogon.local_addr().unwrap().port();
        let controller = DomainController {
            host: "127.0.0.1".into(),
            port: mapper.local_addr().unwrap().port(),
        };
        for (listener, port) in [(mapper, Some(port)), (netlogon, None)] {
            let fake = fake.clone();
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(fake.clone().serve(stream, port));
                }
            });
        }
        (fake, controller)
    }

    /// Discards the session key, as if another client had replaced the session.
    pub(crate) fn invalidate_session(&self) {
        *self.key.lock() = Key::default();
    }

    async fn serve(
        self: Arc<Self>,
        mut stream: TcpStream,
        netlogon_port: Option<u16>,
    ) -> Option<()> {
        let (mut seal, mut challenges): (Option<SealContext>, _) = (None, [[0; 8]; 2]);
        if netlogon_port.is_none() {
            self.connections.fetch_add(1, SeqCst);
        }
        loop {
            let message = read_pdu(&mut stream).await?;
            let frame = Pdu::parse(&message)?;
            if frame.kind == kind::BIND {
                let mut reply = frame;
                (reply.kind, reply.trailer) = (kind::BIND_ACK, None);
                let body = bind_ack_body();
                reply.body = &body;
                if frame.trailer.is_some() {
                    let key = self.key.lock().clone();
                    if *key == [0; 16] {
                        reply.kind = kind::BIND_NAK;
                    }
                    seal = Some(SealContext::new(key, Side::Controller));
                }
                stream.write_all(&reply.encode(MAX_FRAGMENT)?).await.ok()?;
                continue;
            }
            let (head, data) = frame.body.split_first_chunk::<8>()?;
            let mut data = data.to_vec();
            if let (Some(seal), Some(trailer)) = (&mut seal, frame.trailer) {
                assert!(seal.unseal(&mut data, trailer.value));
                data.truncate(data.len() - trailer.padding);
            }
            let results = match (netlogon_port, u16::from_le_bytes([head[6], head[7]])) {
                (Some(port), endpoint_mapper::EPT_MAP) => map_response(port),
                (None, opnum::SERVER_REQ_CHALLENGE) => {
                    challenges = [*data.last_chunk()?, rand::random()];
                    [&challenges[1][..], &[0; 4]].concat()
                }
                (None, opnum::SERVER_AUTHENTICATE3) => self.authenticate(&data, challenges)?,
                (None, opnum::LOGON_SAM_LOGON_EX) => {
                    self.logons.fetch_add(1, SeqCst);
                    let reply = self.replies.lock().pop_front();
                    match reply.unwrap_or(LogonReply::Success) {
                        LogonReply::Success => validation(300),
                        LogonReply::Status(status) => [
                            &[6, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0],
                            &status.to_le_bytes()[..],
                        ]
                        .concat(),
                        LogonReply::Fault(status) => {
                            let body = [&[0; 8], &status.to_le_bytes()[..], &[0; 4]].concat();
                            let fault =
                                Pdu { kind: kind::FAULT, body: &body, trailer: None, ..frame };
                            stream.write_all(&fault.encode(MAX_FRAGMENT)?).await.ok()?;
                            continue;
                        }
                        LogonReply::Disconnect => return None,
                        LogonReply::Hang => std::future::pending().await,
                    }
                }
                other => panic!("{other:?}"),
            };
            for part in response_fragments(&frame, &results, &mut seal)? {
                stream.write_all(&part).await.ok()?;
            }
        }
    }

    fn authenticate(&self, data: &[u8], [client, server]: [[u8; 8]; 2]) -> Option<Vec<u8>> {
        let key = session_key(&self.secret, &client, &server);
        let (rest, flags) = data.split_last_chunk::<4>()?;
        // The credential lies between the computer name and the aligned flags, so it is found by
        // searching.
        let proof = credential(&key, &client);
        let valid = rest.windows(8).any(|found| found == proof);
        let status = if valid { 0 } else { ACCESS_DENIED };
        let own = if self.impostor { [9; 8] } else { credential(&key, &server) };
        if valid {
            self.sessions.fetch_add(1, SeqCst);
            *self.key.lock() = key;
        }
        Some([&own, &flags[..], &[0; 4], &status.to_le_bytes()].concat())
    }
}

async fn read_pdu(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut message = vec![0; HEADER_LEN];
    stream.read_exact(&mut message).await.ok()?;
    let length = pdu::fragment_length(message.first_chunk()?)?;
    message.resize(length, 0);
    stream.read_exact(&mut message[HEADER_LEN..]).await.ok()?;
    Some(message)
}

fn bind_ack_body() -> Vec<u8> {
    let mut body = NdrWriter::default();
    body.u16(MAX_FRAGMENT);
    body.u16(MAX_FRAGMENT);
    body.u32(1);
    body.u16(5);
    body.raw(b"1234\0");
    body.u32(1);
    body.u32(0);
    body.raw(&[0; 20]);
    body.finish()
}

/// Builds the endpoint mapper's response.
pub(crate) fn map_response(port: u16) -> Vec<u8> {
    let tower = endpoint_mapper::tower(port);
    let mut writer = NdrWriter::default();
    writer.raw(&[0; 20]);
    for value in [1, 4, 0, 1] {
        writer.u32(value);
    }
    writer.pointer();
    writer.u32(tower.len() as u32);
    writer.u32(tower.len() as u32);
    writer.raw(&tower);
    writer.u32(0);
    writer.finish()
}

/// Splits a response into fragments of at most 2,000 bytes of data.
fn response_fragments(
    request: &Pdu<'_>,
    results: &[u8],
    seal: &mut Option<SealContext>,
) -> Option<Vec<Vec<u8>>> {
    let parts: Vec<&[u8]> = results.chunks(2_000).collect();
    let mut messages = Vec::new();
    for (at, part) in parts.iter().enumerate() {
        let padding = part.len().next_multiple_of(16) - part.len();
        let mut data = [part, &vec![0; padding][..]].concat();
        let signature = seal.as_mut().map(|seal| seal.seal(&mut data, [3; 8]));
        let body = [&[0; 8], &data[..]].concat();
        let trailer = signature.as_ref().map(|value| SecurityTrailer { padding, value });
        let flags = if at == 0 { FIRST_FRAG } else { 0 }
            | if at + 1 == parts.len() { LAST_FRAG } else { 0 };
        let frame =
            Pdu { kind: kind::RESPONSE, flags, call_id: request.call_id, body: &body, trailer };
        messages.push(frame.encode(MAX_FRAGMENT)?);
    }
    Some(messages)
}

/// The RID of Alice in [`validation`].
pub(crate) const ALICE_RID: u32 = 1104;
/// The RID of the only extra SID.
pub(crate) const EXTRA_RID: u32 = 2208;

/// Returns the SID `S-1-5-21-7-<rid>` in binary format.
pub(crate) fn sid(rid: u32) -> Vec<u8> {
    [&[1, 3, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0, 7, 0, 0, 0][..], &rid.to_le_bytes()].concat()
}

/// Builds a successful logon response for `EXAMPLE\alice` with the given number of groups.
pub(crate) fn validation(groups: usize) -> Vec<u8> {
    let mut writer = NdrWriter::default();
    writer.u16(6);
    user_info(&mut writer, ALICE_RID, groups, 12 * 8);
    for value in [1, 0, 0] {
        writer.u32(value);
    }
    writer.finish()
}

/// Returns the `KERB_VALIDATION_INFO` buffer of a PAC.
pub(crate) fn logon_info(rid: u32, groups: usize) -> Vec<u8> {
    let mut writer = NdrWriter::default();
    writer.raw(&[1, 0x10, 8, 0, 0xcc, 0xcc, 0xcc, 0xcc]);
    writer.raw(&[0; 8]);
    user_info(&mut writer, rid, groups, 12);
    writer.finish()
}

fn user_info(writer: &mut NdrWriter, rid: u32, groups: usize, trailer: usize) {
    let texts = ["alice", "Alice Liddell", "", "", "", ""].map(utf16le);
    let [server, domain] = ["DC1", "EXAMPLE"].map(utf16le);
    writer.pointer();
    writer.raw(&[0xff; 48]);
    texts.iter().for_each(|text| writer.string_header(text));
    for value in [0, rid, 513, groups as u32] {
        writer.u32(value);
    }
    writer.pointer();
    writer.u32(0x120);
    writer.raw(&[0x5e; 16]);
    writer.string_header(&server);
    writer.string_header(&domain);
    writer.pointer();
    writer.raw(&[0; 8]);
    writer.u32(0x10);
    writer.raw(&[0; 28]);
    writer.u32(1);
    writer.pointer();
    writer.raw(&vec![0; trailer]);
    texts.iter().for_each(|text| writer.string_body(text, 2));
    writer.u32(groups as u32);
    writer.raw(&vec![1; groups * 8]);
    writer.string_body(&server, 2);
    writer.string_body(&domain, 2);
    // The domain SID is followed by the array of extra SIDs.
    writer.u32(2);
    writer.raw(&[1, 2, 0, 0, 0, 0, 0, 5, 21, 0, 0, 0, 7, 0, 0, 0]);
    writer.u32(1);
    writer.pointer();
    writer.u32(7);
    writer.u32(3);
    writer.raw(&sid(EXTRA_RID));
}
