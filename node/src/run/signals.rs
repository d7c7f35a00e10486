//! Handles Unix signals and sends status notifications to systemd.

use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Cancels `stop` on SIGINT or SIGTERM. A second signal exits immediately, which is safe because
/// everything that was acknowledged is on disk.
pub(super) fn stop_on_signal(stop: CancellationToken) {
    let signals = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
    let (Ok(mut interrupt), Ok(mut terminate)) = signals else {
        tracing::error!(target: "error",
            "cannot install signal handlers; the node cannot shut down gracefully");
        return;
    };
    tokio::spawn(async move {
        let mut next = async || {
            tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
        };
        next().await;
        tracing::info!(target: "operation", "stopping");
        let _ = sd_notify::notify(&[sd_notify::NotifyState::Stopping]);
        stop.cancel();
        next().await;
        std::process::exit(130);
    });
}

/// Returns the stream of SIGHUP signals, which trigger a reload of the certificate files.
pub(super) fn reload_signal() -> std::io::Result<tokio::signal::unix::Signal> {
    signal(SignalKind::hangup())
}

/// Notifies systemd that the node is ready, with a status text.
pub(super) fn notify_ready(status: &str) {
    let _ =
        sd_notify::notify(&[sd_notify::NotifyState::Ready, sd_notify::NotifyState::Status(status)]);
}
