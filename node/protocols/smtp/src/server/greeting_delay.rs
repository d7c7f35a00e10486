//! Delays the greeting to detect clients that do not wait for it (RFC 5321 §4.3.1). Such clients
//! are almost always spam bots.

use std::{net::IpAddr, time::Duration};

use posthouse_net::Stream;
use posthouse_smtp_proto::Reply;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use super::SmtpContext;

/// Waits for `delay` and returns whether the session may begin.
pub(super) async fn wait(
    stream: &mut Box<dyn Stream>,
    delay: Duration,
    client: IpAddr,
    context: &SmtpContext,
    stop: &CancellationToken,
) -> bool {
    let mut input = [0; 1024];
    let reply = tokio::select! {
        // Input that has arrived counts even if the task is polled only after the delay.
        biased;
        read = stream.read(&mut input) => {
            if !read.is_ok_and(|count| count > 0) {
                return false;
            }
            metrics::counter!("posthouse_smtp_early_talkers_total").increment(1);
            if context.mta.track_refused_connection(client, Reply::EarlyTalker) {
                tracing::info!(target: "security", from = %client, "client sent data before the greeting");
            }
            Reply::EarlyTalker
        }
        () = stop.cancelled() => Reply::ShuttingDown,
        () = sleep(delay) => return true,
    };
    let mut line = Vec::new();
    reply.write(&mut line);
    // The connection is closed whether or not the reply can be written.
    let _ = timeout(context.timeouts.write, stream.write_all(&line)).await;
    false
}
