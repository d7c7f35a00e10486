//! The `VERSION` and `INSTREAM` commands of ClamAV. `INSTREAM` takes length-prefixed chunks followed
//! by a length of zero.

use mail_parser::DateTime;
use posthouse_cluster::Timestamp;
use posthouse_net::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::ScanResult;

/// The size of a chunk, in bytes.
const CHUNK_SIZE: usize = 64 << 10;
/// Maximum size of a response, in bytes.
const MAX_RESPONSE: u64 = 4096;
/// Maximum length of a version number, in bytes.
const MAX_ENGINE_VERSION: usize = 32;

/// The versions of clamd and of its signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClamdVersion {
    pub engine: String,
    /// This is `None` if clamd has loaded only custom signatures.
    pub signatures: Option<SignatureVersion>,
}

/// The version of the official database `daily`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignatureVersion {
    pub version: u32,
    pub built: Timestamp,
}

pub(crate) async fn version(mut stream: Box<dyn Stream>) -> Result<ClamdVersion, String> {
    let mut response = Vec::new();
    let exchange = async {
        stream.write_all(b"zVERSION\0").await?;
        (&mut stream).take(MAX_RESPONSE).read_to_end(&mut response).await
    };
    exchange.await.map_err(|error| error.to_string())?;
    parse_version(&String::from_utf8_lossy(&response))
        .ok_or_else(|| "the response to VERSION is invalid".to_owned())
}

/// Parses `ClamAV 1.4.3/27800/Tue Oct 21 08:26:31 2025`, in which the time must be UTC.
fn parse_version(response: &str) -> Option<ClamdVersion> {
    let mut parts = response.trim_end_matches(['\0', '\n']).strip_prefix("ClamAV ")?.split('/');
    let engine = parts.next().filter(|engine| {
        engine.len() <= MAX_ENGINE_VERSION && engine.bytes().all(|byte| byte.is_ascii_graphic())
    })?;
    let mut signatures = || {
        let version = parts.next()?.parse().ok()?;
        let words: Vec<&str> = parts.next()?.split_whitespace().collect();
        let [_, month, day, time, year] = words.as_slice() else { return None };
        let built = DateTime::parse_rfc822(&format!("{day} {month} {year} {time} +0000"));
        let seconds = u64::try_from(built.filter(DateTime::is_valid)?.to_timestamp()).ok()?;
        Some(SignatureVersion { version, built: Timestamp(seconds * 1000) })
    };
    Some(ClamdVersion { engine: engine.to_owned(), signatures: signatures() })
}

pub(super) async fn scan(
    mut stream: Box<dyn Stream>,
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
    fn version_is_parsed_with_and_without_official_signatures() {
        let official = parse_version("ClamAV 1.4.3/27800/Wed Oct  1 08:26:31 2025\0").unwrap();
        let signatures = SignatureVersion { version: 27800, built: Timestamp(1_759_307_191_000) };
        assert_eq!((official.engine.as_str(), official.signatures), ("1.4.3", Some(signatures)));
        let custom = parse_version("ClamAV 1.4.6\0").unwrap();
        assert_eq!((custom.engine.as_str(), custom.signatures), ("1.4.6", None));
        assert_eq!(parse_version("UNKNOWN COMMAND\n"), None);
    }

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
