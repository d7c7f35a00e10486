//! An IMAP server on loopback with one folder, whose messages the test chooses.

use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

/// A message at the provider.
#[derive(Clone)]
pub(crate) struct Stored {
    pub(crate) flags: &'static str,
    pub(crate) internal_date: &'static str,
    pub(crate) text: String,
}

/// Starts the server and returns its port.
pub(crate) async fn start(messages: Vec<Stored>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, messages.clone()));
        }
    });
    port
}

async fn serve(mut stream: TcpStream, messages: Vec<Stored>) -> std::io::Result<()> {
    let (read, mut write) = stream.split();
    write.write_all(b"* OK [CAPABILITY IMAP4rev1 UIDPLUS] ready\r\n").await?;
    let mut lines = BufReader::new(read).lines();
    while let Some(line) = lines.next_line().await? {
        let (tag, command) = line.split_once(' ').unwrap();
        let data = respond(command, &messages);
        write.write_all(format!("{data}{tag} OK done\r\n").as_bytes()).await?;
    }
    Ok(())
}

fn respond(command: &str, messages: &[Stored]) -> String {
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["CAPABILITY"] => "* CAPABILITY IMAP4rev1 UIDPLUS\r\n".to_owned(),
        ["LIST", ..] => "* LIST () \"/\" INBOX\r\n".to_owned(),
        ["EXAMINE" | "SELECT", ..] => {
            format!("* {} EXISTS\r\n* OK [UIDVALIDITY 1] valid\r\n", messages.len())
        }
        ["UID", "FETCH", "1:*", ..] => {
            let describe = |(uid, Stored { flags, internal_date, text }): (u32, &Stored)| {
                format!(
                    "* {uid} FETCH (UID {uid} FLAGS ({flags}) INTERNALDATE \"{internal_date}\" \
                     RFC822.SIZE {})\r\n",
                    text.len()
                )
            };
            (1..).zip(messages).map(describe).collect::<Vec<_>>().concat()
        }
        ["UID", "FETCH", uid, ..] => {
            let text = &messages[uid.parse::<usize>().unwrap() - 1].text;
            format!("* {uid} FETCH (UID {uid} BODY[] {{{}}}\r\n{text})\r\n", text.len())
        }
        _ => String::new(),
    }
}
