//! The `INSTREAM` command of clamd, which takes length-prefixed chunks followed by a length of
//! zero.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{Pipe, Scanned};

/// The size of a chunk, in bytes.
const PIECE: usize = 64 << 10;
/// Maximum size of a response, in bytes.
const MAX_ANSWER: u64 = 4096;

pub(super) async fn scan(mut pipe: Box<dyn Pipe>, message: &[u8]) -> Result<Scanned, String> {
    let sent = async {
        pipe.write_all(b"zINSTREAM\0").await?;
        for piece in message.chunks(PIECE) {
            pipe.write_all(&(piece.len() as u32).to_be_bytes()).await?;
            pipe.write_all(piece).await?;
        }
        pipe.write_all(&[0; 4]).await?;
        pipe.flush().await
    };
    // clamd disconnects if the message is too large, but responds first, so the response is read
    // even after a write error.
    let sent: std::io::Result<()> = sent.await;
    let mut answer = Vec::new();
    let read = (&mut pipe).take(MAX_ANSWER).read_to_end(&mut answer).await;
    let answer = String::from_utf8_lossy(&answer).trim_end_matches(['\0', '\n']).to_owned();
    if answer.is_empty() {
        let error = sent.err().or(read.err());
        return Err(error.map_or_else(|| "it says nothing".to_owned(), |error| error.to_string()));
    }
    understand(&answer)
}

fn understand(answer: &str) -> Result<Scanned, String> {
    let said = answer.strip_prefix("stream: ").unwrap_or(answer);
    if said == "OK" {
        return Ok(Scanned::Clean);
    }
    if let Some(name) = said.strip_suffix(" FOUND") {
        let is_unchecked = ["Heuristics.Limits.Exceeded", "Heuristics.Encrypted"]
            .iter()
            .any(|start| name.starts_with(start));
        let name = name.to_owned();
        return Ok(if is_unchecked { Scanned::Unchecked(name) } else { Scanned::Found(name) });
    }
    match said.contains("size limit exceeded") {
        true => Ok(Scanned::Unchecked("larger than the scanner takes".to_owned())),
        false => Err(said.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_told_apart() {
        use Scanned::{Clean, Found, Unchecked};
        for (answer, want) in [
            ("stream: OK", Ok(Clean)),
            ("stream: Eicar-Test FOUND", Ok(Found("Eicar-Test".into()))),
            (
                "stream: Heuristics.Limits.Exceeded.MaxRecursion FOUND",
                Ok(Unchecked("Heuristics.Limits.Exceeded.MaxRecursion".into())),
            ),
            (
                "INSTREAM size limit exceeded. ERROR",
                Ok(Unchecked("larger than the scanner takes".into())),
            ),
            ("stream: No database ERROR", Err("No database ERROR".to_owned())),
        ] {
            assert_eq!(understand(answer), want, "{answer}");
        }
    }
}
