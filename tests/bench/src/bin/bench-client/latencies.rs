//! Measures IMAP latencies in a mailbox that the `fill` command has prepared.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt},
    time::timeout,
};

use crate::{Imap, RESPONSE_TIMEOUT};

const SAMPLES: usize = 21;

/// Returns the median latencies in milliseconds.
pub(crate) async fn measure(
    address: SocketAddr,
    user: &str,
    password: &str,
) -> Result<serde_json::Value> {
    let mut reader = Imap::login(address, user, password).await?;
    let mut writer = Imap::login(address, user, password).await?;
    let select = command_latency(&mut reader, "SELECT Full").await?;
    let sort = command_latency(&mut reader, "UID SORT (REVERSE DATE) UTF-8 ALL").await?;
    let idle = idle_latency(&mut reader, &mut writer).await?;
    Ok(serde_json::json!({ "select": select, "sort": sort, "idle": idle }))
}

async fn command_latency(imap: &mut Imap, command: &str) -> Result<f64> {
    let mut samples = Vec::new();
    for _ in 0..SAMPLES {
        let start = Instant::now();
        imap.command(command).await?;
        samples.push(start.elapsed());
    }
    Ok(median_millis(samples))
}

/// Measures from the start of the APPEND, because the notification can precede its response.
async fn idle_latency(reader: &mut Imap, writer: &mut Imap) -> Result<f64> {
    reader.command("SELECT INBOX").await?;
    reader.0.write_all(b"x IDLE\r\n").await?;
    reader.0.flush().await?;
    read_until(reader, "+ ").await?;
    let mut samples = Vec::new();
    for _ in 0..SAMPLES {
        let start = Instant::now();
        writer.append("INBOX", b"Subject: new\r\n\r\nhello\r\n").await?;
        read_until(reader, " EXISTS").await?;
        samples.push(start.elapsed());
    }
    Ok(median_millis(samples))
}

async fn read_until(imap: &mut Imap, text: &str) -> Result<()> {
    let mut lines = String::new();
    while !lines.contains(text) {
        let read = timeout(RESPONSE_TIMEOUT, imap.0.read_line(&mut lines)).await??;
        ensure!(read > 0, "IDLE: the connection was closed");
    }
    Ok(())
}

fn median_millis(mut samples: Vec<Duration>) -> f64 {
    samples.sort();
    samples[samples.len() / 2].as_secs_f64() * 1000.0
}
