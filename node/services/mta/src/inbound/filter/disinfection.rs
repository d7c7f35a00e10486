//! Removes infected attachments, so that the rest of a message can be delivered.

use std::{sync::Arc, time::Duration};

use posthouse_filter::{
    attachments::{self, Removal},
    scan::{ScanRequest, ScanResult},
    spam_score::RuleHit,
};
use tokio::time::timeout;

use super::{attachment_policy, inbound::InboundCheck};

/// Maximum number of MIME parts that are scanned separately.
const MAX_PARTS: usize = 20;
/// The timeout for all additional scans of a message.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The infected parts of a message, and the entry that names the threat in message tracking.
pub(super) struct Disinfection {
    pub(super) removals: Vec<Removal>,
    pub(super) reason: RuleHit,
}

impl InboundCheck {
    /// Finds the infected parts by scanning each one, because scanners report only on whole
    /// messages. Returns `None` unless the message is clean without these parts.
    pub(super) async fn disinfect(
        &self,
        request: &ScanRequest<'_>,
        message: &Arc<Vec<u8>>,
        threat: &str,
    ) -> Option<Disinfection> {
        let scan = async |message: &[u8]| {
            self.scanner_config.scan(&self.filter, &ScanRequest { message, ..*request }).await
        };
        let find_removals = async {
            let mut files = attachment_policy::unpack(&self.env, message, true).await;
            // A container is listed after the files in it, and has the name of their MIME part.
            files.reverse();
            files.dedup_by(|one, other| one.part == other.part);
            let parts = files.into_iter().filter_map(|file| Some((file.part?, file.name)));
            let mut removals = Vec::new();
            for (part, name) in parts.take(MAX_PARTS) {
                if let ScanResult::Infected(threat) = scan(message.get(part.clone())?).await {
                    let notice = format!(
                        "The attachment {name:?} was removed because it contains the virus {threat}."
                    );
                    removals.push(Removal { part, notice });
                }
            }
            let rest = attachments::remove(message, &removals);
            (!removals.is_empty() && matches!(scan(&rest).await, ScanResult::Clean))
                .then_some(removals)
        };
        let removals = timeout(TIMEOUT, find_removals).await.ok()??;
        tracing::info!(target: "security", from = %self.client, sender = ?self.sender, virus = threat, "infected attachment removed");
        let text = format!("An attachment that contains the virus {threat} was removed.");
        Some(Disinfection { removals, reason: RuleHit::custom("virus-removed", 0, text) })
    }
}
