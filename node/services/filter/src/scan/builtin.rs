//! The client of the built-in ClamAV. The units in `image/clamav` define these paths, and the node
//! starts and monitors clamd.

use std::{path::Path, time::Duration};

use tokio::time::Instant;

use super::{ClamdVersion, ScanRequest, ScanResult, ScannerAddress, Scanners, clamav};

/// The file that exists once freshclam has downloaded a complete set of signatures.
pub const LAST_SUCCESS_FILE: &str = "/var/lib/posthouse-clamav/last-success";
const SOCKET: &str = "/run/posthouse-clamav/clamd/clamd.ctl";
const PROBE_MESSAGE: &[u8] = b"Subject: health check\r\n\r\nhealth check\r\n";

/// The built-in scanner. Its cache and its outages are separate from those of external scanners.
#[derive(Default)]
pub struct BuiltinScanner(Scanners);

impl BuiltinScanner {
    /// Returns whether the first download of the signatures is complete. This function blocks.
    pub fn has_signatures() -> bool {
        Path::new(LAST_SUCCESS_FILE).exists()
    }

    /// Scans a message, like [`Scanners::scan`]. Mail is not deferred before the first download,
    /// which can take long or fail.
    pub async fn scan(
        &self,
        request: &ScanRequest<'_>,
        max_outage: Option<Duration>,
        deadline: Instant,
    ) -> ScanResult {
        if !tokio::fs::try_exists(LAST_SUCCESS_FILE).await.unwrap_or(false) {
            return ScanResult::Skipped("the built-in scanner has no signatures yet".to_owned());
        }
        self.0.scan(&[ScannerAddress::clamd_socket(SOCKET)], request, max_outage, deadline).await
    }

    /// Checks that clamd works, and returns its version. The check is a scan, because clamd answers
    /// `PING` even if all its worker threads hang.
    pub async fn probe(&self) -> Result<ClamdVersion, String> {
        let address = ScannerAddress::clamd_socket(SOCKET);
        clamav::scan(address.connect().await?, PROBE_MESSAGE).await?;
        // Without mail in between, two short outages would otherwise count as one long outage, and
        // mail would be held.
        *self.0.outage.lock() = None;
        clamav::version(address.connect().await?).await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn signatures_are_looked_for_on_a_blocking_thread() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.max_blocking_threads(1).build().unwrap();
        let _context = runtime.enter();
        // The only blocking thread is busy until `_release` is dropped.
        let (_release, released) = std::sync::mpsc::channel::<()>();
        runtime.spawn_blocking(move || released.recv());
        let request = ScanRequest {
            client: [127, 0, 0, 1].into(),
            client_name: None,
            helo: "",
            sender: "",
            recipients: &[],
            message: PROBE_MESSAGE,
        };
        let scanner = BuiltinScanner::default();
        assert!(scanner.scan(&request, None, Instant::now()).now_or_never().is_none());
    }
}
