//! ICAP RESPMOD (RFC 3507). The message is submitted as the body of a synthetic HTTP response.

use posthouse_net::Stream;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, ReadHalf};

use super::{ScanResult, ScannerAddress};

/// Maximum size of a response header, in bytes.
const MAX_HEADER_SIZE: u64 = 64 << 10;
/// The names of the antivirus service of c-icap. By default it returns objects above
/// `MaxObjectSize` unscanned, and its response does not differ from that for a clean object.
const C_ICAP_SERVICES: [&str; 2] = ["virus_scan", "srv_clamav"];
/// The arguments that make this service scan the whole object before it responds.
const C_ICAP_ARGUMENTS: &str = "?allow204=on&sizelimit=off&mode=simple";
/// The response fields in which servers report a threat.
const THREAT_FIELDS: [&str; 4] =
    ["x-infection-found", "x-virus-id", "x-virus-name", "x-violations-found"];

type ResponseReader = BufReader<ReadHalf<Box<dyn Stream>>>;

pub(super) async fn scan(
    scanner: &ScannerAddress,
    stream: Box<dyn Stream>,
    message: &[u8],
) -> Result<ScanResult, String> {
    let (host, service) = (&scanner.address, &scanner.service);
    let arguments = if C_ICAP_SERVICES.contains(&service.as_str()) { C_ICAP_ARGUMENTS } else { "" };
    let request = format!("GET /message HTTP/1.1\r\nHost: {host}\r\n\r\n");
    let response = format!(
        "HTTP/1.1 200 OK\r\nContent-Type: message/rfc822\r\nContent-Length: {}\r\n\r\n",
        message.len()
    );
    let header = format!(
        "RESPMOD icap://{host}/{service}{arguments} ICAP/1.0\r\nHost: {host}\r\nAllow: 204\r\nConnection: close\r\n\
         Encapsulated: req-hdr=0, res-hdr={}, res-body={}\r\n\r\n{request}{response}{:x}\r\n",
        request.len(),
        request.len() + response.len(),
        message.len().max(1),
    );
    let body = if message.is_empty() { b"\n".as_slice() } else { message };
    let (reader, mut writer) = tokio::io::split(stream);
    let send = async {
        writer.write_all(header.as_bytes()).await?;
        writer.write_all(body).await?;
        writer.write_all(b"\r\n0\r\n\r\n").await?;
        writer.flush().await
    };
    // A server may return the body while it is still receiving it, and then stops reading until
    // the client reads. It may also respond and disconnect early, which causes a write error.
    let mut reader = BufReader::new(reader);
    let mut response = std::pin::pin!(read_response(&mut reader, body));
    tokio::select! {
        biased;
        sent = send => {
            response.await.map_err(|error| sent.err().map_or(error, |sent| sent.to_string()))
        }
        result = &mut response => result,
    }
}

async fn read_response(stream: &mut ResponseReader, sent: &[u8]) -> Result<ScanResult, String> {
    let ResponseHeader { status, fields } = read_header(stream).await?;
    let field = |wanted: &str| {
        fields.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.clone())
    };
    let found = THREAT_FIELDS.into_iter().find_map(field);
    match (status, found) {
        (204, _) => return Ok(ScanResult::Clean),
        (200 | 201, Some(found)) => {
            // The value has the form `Type=0; Resolution=2; Threat=Name;`.
            let threat = found.split(';').find_map(|part| part.trim().strip_prefix("Threat="));
            return Ok(ScanResult::Infected(threat.unwrap_or(&found).trim().to_owned()));
        }
        (200 | 201, None) => {}
        (404, _) => return Err("ICAP service not found".to_owned()),
        (status, _) => return Err(format!("ICAP status {status}")),
    }
    // Some servers always return the message, which is clean if it is unchanged.
    let parts = field("encapsulated").unwrap_or_default();
    if parts.contains("req-hdr") {
        read_header(stream).await?;
    }
    let status = read_header(stream).await?.status;
    let same = status == 200 && !parts.contains("null-body") && body_matches(stream, sent).await?;
    Ok(if same {
        ScanResult::Clean
    } else {
        ScanResult::Infected("content modified by the scanner".to_owned())
    })
}

/// The header of an ICAP response or of the HTTP message that it encapsulates.
struct ResponseHeader {
    status: u16,
    /// The names, in lower case, and the values of the fields.
    fields: Vec<(String, String)>,
}

async fn read_header(stream: &mut ResponseReader) -> Result<ResponseHeader, String> {
    let mut left = stream.take(MAX_HEADER_SIZE);
    let (mut status, mut fields) = (None, Vec::new());
    loop {
        let mut line = String::new();
        let count = left.read_line(&mut line).await.map_err(|error| error.to_string())?;
        let line = line.trim_end();
        match (count, status) {
            (0, _) => return Err("incomplete response".to_owned()),
            (_, None) => {
                let code = line.split(' ').nth(1).and_then(|code| code.parse::<u16>().ok());
                // The header of an encapsulated request has no status code.
                status = Some(code.unwrap_or(0));
            }
            (_, Some(status)) if line.is_empty() => return Ok(ResponseHeader { status, fields }),
            _ => {
                if let Some((name, value)) = line.split_once(':') {
                    fields.push((name.trim().to_ascii_lowercase(), value.trim().to_owned()));
                }
            }
        }
    }
}

/// Reads a chunked body and returns whether it equals `sent`.
async fn body_matches(stream: &mut ResponseReader, sent: &[u8]) -> Result<bool, String> {
    let io_error = |error: std::io::Error| error.to_string();
    let mut rest = sent;
    loop {
        let mut line = String::new();
        (&mut *stream).take(64).read_line(&mut line).await.map_err(io_error)?;
        let size = line.trim().split(';').next().unwrap_or_default();
        let size = usize::from_str_radix(size, 16).map_err(|_| "malformed response".to_owned())?;
        if size == 0 {
            return Ok(rest.is_empty());
        }
        let Some((expected, after)) = rest.split_at_checked(size) else { return Ok(false) };
        let mut chunk = vec![0; size + 2];
        stream.read_exact(&mut chunk).await.map_err(io_error)?;
        if chunk.get(..size) != Some(expected) {
            return Ok(false);
        }
        rest = after;
    }
}
