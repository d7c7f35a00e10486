//! Generates messages whose content is derived from their Message-ID, so that stored messages can
//! be verified.

/// Marks the Message-ID of a message that is too large to be stored inline in the Raft log.
pub const LARGE_MARKER: &str = "-large";

/// Builds a complete message as a gateway would relay it from an external sender.
pub fn message(id: &str) -> String {
    format!(
        "Received: from mx.remote.example (mx.remote.example [198.51.100.7])\r\n\tby gate.example.test with ESMTP; \
         Thu, 24 Dec 2026 12:00:00 +0000\r\nFrom: <sender@remote.example>\r\nTo: <somebody@example.test>\r\nMessage-ID: <{id}>\r\n\
         Subject: {id}\r\n\r\n{}",
        body(id)
    )
}

/// Builds the message body. No line starts with a dot.
pub fn body(id: &str) -> String {
    let mut state = id.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |state, byte| {
        (state ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    let lines = if id.contains(LARGE_MARKER) { 400 + state % 800 } else { 2 + state % 12 };
    let mut text = format!("text of {id}\r\n");
    for _ in 0..lines {
        for _ in 0..4 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            text += &format!("{state:016x}");
        }
        text += "\r\n";
    }
    text
}
