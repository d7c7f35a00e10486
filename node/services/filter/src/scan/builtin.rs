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

    /// Scans a message, like [`Scanners::scan`]. Without signatures clamd does not run, which is an
    /// outage like any other.
    pub async fn scan(
        &self,
        request: &ScanRequest<'_>,
        max_outage: Option<Duration>,
        deadline: Instant,
    ) -> ScanResult {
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
