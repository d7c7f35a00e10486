//! A client for the milter protocol, version 6. All steps are sent together, because the message is
//! already complete. Modifications that the milter requests are not applied, because they would
//! break signatures.

use std::net::IpAddr;

use posthouse_mime::Header;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{Letter, Scanned, place::Pipe};

const VERSION: u32 = 6;
/// The actions that a milter may request. Added and changed header fields are ignored, and
/// quarantine counts as a detection.
const ACTIONS: u32 = 0x31;
/// The protocol flags with which a milter may skip steps or omit their replies.
const STEPS: u32 = 0x1f_ffff;
/// Maximum size of a body chunk, in bytes.
const PIECE: usize = 65_535;
/// Maximum size of a response, in bytes.
const MAX_ANSWER: usize = 1 << 20;

/// A protocol step: its command code, the flag with which a milter skips it, and the flag with
/// which a milter omits the reply.
struct Step(u8, u32, u32);

const CONNECT: Step = Step(b'C', 0x1, 0x1000);
const HELO: Step = Step(b'H', 0x2, 0x2000);
const MAIL: Step = Step(b'M', 0x4, 0x4000);
const RCPT: Step = Step(b'R', 0x8, 0x8000);
const DATA: Step = Step(b'T', 0x200, 0x1_0000);
const FIELD: Step = Step(b'L', 0x20, 0x80);
const END_OF_HEADER: Step = Step(b'N', 0x40, 0x4_0000);
const BODY: Step = Step(b'B', 0x10, 0x8_0000);

struct Talk {
    pipe: Box<dyn Pipe>,
    steps: u32,
}

/// The result, if the milter has decided before the end of the message.
type Decided = Option<Result<Scanned, String>>;

impl Talk {
    async fn send(&mut self, letter: u8, data: &[u8]) -> Result<(), String> {
        let length = (data.len() as u32 + 1).to_be_bytes();
        let packet = [length.as_slice(), &[letter], data].concat();
        self.pipe.write_all(&packet).await.map_err(|error| error.to_string())
    }

    async fn answer(&mut self) -> Result<(u8, Vec<u8>), String> {
        let broken = |error: std::io::Error| error.to_string();
        let length = self.pipe.read_u32().await.map_err(broken)? as usize;
        if length == 0 || length > MAX_ANSWER {
            return Err("its answer cannot be read".to_owned());
        }
        let mut packet = vec![0; length];
        self.pipe.read_exact(&mut packet).await.map_err(broken)?;
        let letter = packet.remove(0);
        Ok((letter, packet))
    }

    async fn step(&mut self, step: &Step, data: &[u8]) -> Result<Decided, String> {
        if self.steps & step.1 != 0 {
            return Ok(None);
        }
        self.send(step.0, data).await?;
        if self.steps & step.2 != 0 {
            return Ok(None);
        }
        loop {
            match self.answer().await? {
                // This is a progress notification: the milter is still working.
                (b'p', _) => {}
                // The milter wants to skip the rest of this step.
                (b's', _) => {
                    self.steps |= step.1;
                    return Ok(None);
                }
                (letter, data) => return Ok(decided(letter, &data)),
            }
        }
    }
}

/// Interprets a response. Returns `None` if the milter has not decided yet.
fn decided(letter: u8, data: &[u8]) -> Decided {
    let text = || {
        let text = String::from_utf8_lossy(data).trim_end_matches('\0').to_owned();
        if text.is_empty() { "refused by the filter".to_owned() } else { text }
    };
    match letter {
        b'a' => Some(Ok(Scanned::Clean)),
        b'r' | b'd' | b'q' => Some(Ok(Scanned::Found(text()))),
        b'y' if data.first() == Some(&b'5') => Some(Ok(Scanned::Found(text()))),
        b't' | b'y' => Some(Err(text())),
        _ => None,
    }
}

pub(super) async fn scan(pipe: Box<dyn Pipe>, letter: &Letter<'_>) -> Result<Scanned, String> {
    let mut talk = Talk { pipe, steps: 0 };
    let offer = [VERSION, ACTIONS, STEPS].map(u32::to_be_bytes).concat();
    talk.send(b'O', &offer).await?;
    let (word, agreed) = talk.answer().await?;
    let steps = agreed.get(8..12).and_then(|four| four.try_into().ok()).map(u32::from_be_bytes);
    let (b'O', Some(steps)) = (word, steps) else {
        return Err("it does not speak the protocol of filters".to_owned());
    };
    talk.steps = steps;
    let outcome = tell(&mut talk, letter).await;
    let _ = talk.send(b'Q', &[]).await;
    outcome
}

async fn tell(talk: &mut Talk, letter: &Letter<'_>) -> Result<Scanned, String> {
    let (family, address) = match letter.client {
        IpAddr::V4(address) => (b'4', address.to_string()),
        IpAddr::V6(address) => (b'6', address.to_string()),
    };
    let client = format!("[{address}]\0");
    let connect = [client.as_bytes(), &[family, 0, 25], address.as_bytes(), &[0]].concat();
    let mut steps = vec![
        (&CONNECT, connect),
        (&HELO, format!("{}\0", letter.helo).into_bytes()),
        (&MAIL, format!("<{}>\0", letter.sender).into_bytes()),
    ];
    let recipients = letter.recipients.iter();
    steps.extend(recipients.map(|to| (&RCPT, format!("<{to}>\0").into_bytes())));
    steps.push((&DATA, Vec::new()));
    let header = Header::of(letter.message);
    for field in header.fields() {
        let value = header.text(&field);
        steps.push((&FIELD, format!("{}\0{}\0", field.name, value.trim()).into_bytes()));
    }
    steps.push((&END_OF_HEADER, Vec::new()));
    for (step, data) in steps {
        if let Some(decided) = talk.step(step, &data).await? {
            return decided;
        }
    }
    let body = letter.message.get(header.bytes().len()..).unwrap_or_default();
    for piece in body.strip_prefix(b"\r\n").unwrap_or(body).chunks(PIECE) {
        if let Some(decided) = talk.step(&BODY, piece).await? {
            return decided;
        }
    }
    talk.send(b'E', &[]).await?;
    loop {
        match talk.answer().await? {
            (b'c', _) => return Ok(Scanned::Clean),
            (letter, data) => {
                if let Some(decided) = decided(letter, &data) {
                    return decided;
                }
            }
        }
    }
}
