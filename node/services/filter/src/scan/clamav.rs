//! The `INSTREAM` command of ClamAV, which takes length-prefixed chunks followed by a length of
//! zero.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{ScanResult, ScannerStream};

/// The size of a chunk, in bytes.
const CHUNK_SIZE: usize = 64 << 10;
/// Maximum size of a response, in bytes.
const MAX_RESPONSE: u64 = 4096;

pub(super) async fn scan(
    mut stream: Box<dyn ScannerStream>,
    message: &[u8],
) -> Result<ScanResult, String> {
    let sent = async {
        stream.write_all(b"zINSTREAM\0").await?;
        for chunk in message.chunks(CHUNK_SIZE) {
            stream.write_all(&(chunk.len() as u32).to_be_bytes()).await?;
            stream.write_all(chunk).await?;
        }
        stream.write_all(&[0; 4]).await?;
        stream.flush().await
    };
    // clamd disconnects if the message is too large, but responds first, so the response is read
    // even after a write error.
    let sent: std::io::Result<()> = sent.await;
    let mut response = Vec::new();
    let read = (&mut stream).take(MAX_RESPONSE).read_to_end(&mut response).await;
    let response = String::from_utf8_lossy(&response).trim_end_matches(['\0', '\n']).to_owned();
    if response.is_empty() {
        let error = sent.err().or(read.err());
        return Err(error.map_or_else(|| "empty response".to_owned(), |error| error.to_string()));
    }
    parse_response(&response)
}

fn parse_response(response: &str) -> Result<ScanResult, String> {
    let status = response.strip_prefix("stream: ").unwrap_or(response);
    if status == "OK" {
        return Ok(ScanResult::Clean);
    }
    if let Some(name) = status.strip_suffix(" FOUND") {
        let is_unchecked = ["Heuristics.Limits.Exceeded", "Heuristics.Encrypted"]
            .iter()
            .any(|start| name.starts_with(start));
        let name = name.to_owned();
        return Ok(if is_unchecked {
            ScanResult::Unchecked(name)
        } else {
            ScanResult::Infected(name)
        });
    }
    match status.contains("size limit exceeded") {
        true => Ok(ScanResult::Unchecked(
            "the message exceeds the size limit of the scanner".to_owned(),
        )),
        false => Err(status.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_clamd_responses() {
        use ScanResult::{Clean, Infected, Unchecked};
        for (response, want) in [
            ("stream: OK", Ok(Clean)),
            ("stream: Eicar-Test FOUND", Ok(Infected("Eicar-Test".into()))),
            (
                "stream: Heuristics.Limits.Exceeded.MaxRecursion FOUND",
                Ok(Unchecked("Heuristics.Limits.Exceeded.MaxRecursion".into())),
            ),
            (
                "INSTREAM size limit exceeded. ERROR",
                Ok(Unchecked("the message exceeds the size limit of the scanner".into())),
            ),
            ("stream: No database ERROR", Err("No database ERROR".to_owned())),
        ] {
            assert_eq!(parse_response(response), want, "{response}");
        }
    }
}
