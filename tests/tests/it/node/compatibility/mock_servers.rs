//! A web server and a smart host on loopback. Each function returns the port.

use std::{
    fs::{self, OpenOptions},
    io::{BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    thread,
};

use anyhow::Result;

/// Answers every request with a calendar file.
pub(crate) fn serve_file(file: PathBuf) -> Result<String> {
    listen(file, |mut socket, file| {
        let lines = BufReader::new(&socket).lines().map_while(Result::ok);
        lines.take_while(|line| !line.is_empty()).for_each(drop);
        let body = fs::read_to_string(file)?;
        let header = format!("Content-Type: text/calendar\r\nContent-Length: {}", body.len());
        Ok(write!(socket, "HTTP/1.1 200 OK\r\n{header}\r\n\r\n{body}")?)
    })
}

/// Accepts all mail, and appends the commands and the messages to a file.
pub(super) fn receive_mail(file: PathBuf) -> Result<String> {
    listen(file, |socket, file| {
        let mut transcript = OpenOptions::new().create(true).append(true).open(file)?;
        (&socket).write_all(b"220 mock\r\n")?;
        let mut is_in_message = false;
        for line in BufReader::new(&socket).lines() {
            let line = line?;
            transcript.write_all(format!("{line}\n").as_bytes())?;
            let reply = match (is_in_message, line.as_str()) {
                (false, "DATA") => "354 go ahead\r\n",
                (false, _) | (true, ".") => "250-ok\r\n250 8BITMIME\r\n",
                (true, _) => continue,
            };
            is_in_message = reply.starts_with("354");
            (&socket).write_all(reply.as_bytes())?;
        }
        Ok(())
    })
}

fn listen(file: PathBuf, session: fn(TcpStream, &Path) -> Result<()>) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let file = file.clone();
            thread::spawn(move || session(socket, &file));
        }
    });
    Ok(port.to_string())
}
