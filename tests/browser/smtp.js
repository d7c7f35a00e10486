// Delivers mail from the Internet to the node at POSTHOUSE_SMTP.
import assert from "node:assert/strict";
import { connect } from "node:net";
import { createInterface } from "node:readline";

import { need } from "./browser.js";

export async function deliver(to, lineCount = 1, { from = "sender@remote.example", subject = "Test" } = {}) {
  const [host, port] = need("POSTHOUSE_SMTP").split(":");
  const socket = connect(Number(port), host);
  const message = `From: ${from}\r\nTo: ${to}\r\nSubject: ${subject}\r\n\r\n${`${"x".repeat(98)}\r\n`.repeat(lineCount)}.`;
  const commands = ["HELO remote.example", `MAIL FROM:<${from}>`, `RCPT TO:<${to}>`, "DATA", message];
  try {
    for await (const reply of createInterface({ input: socket })) {
      assert.match(reply, /^[23]/);
      if (commands.length === 0) break;
      socket.write(`${commands.shift()}\r\n`);
    }
  } finally {
    socket.destroy();
  }
}
