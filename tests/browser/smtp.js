// Delivers mail from the Internet to the node at POSTHOUSE_SMTP.
import assert from "node:assert/strict";
import { connect } from "node:net";
import { createInterface } from "node:readline";

import { need } from "./browser.js";

export async function deliver(to, lineCount = 1) {
  const [host, port] = need("POSTHOUSE_SMTP").split(":");
  const socket = connect(Number(port), host);
  const message = `From: sender@remote.example\r\nTo: ${to}\r\nSubject: Test\r\n\r\n${`${"x".repeat(98)}\r\n`.repeat(lineCount)}.`;
  const commands = ["HELO remote.example", "MAIL FROM:<sender@remote.example>", `RCPT TO:<${to}>`, "DATA", message];
  for await (const reply of createInterface({ input: socket })) {
    assert.match(reply, /^[23]/);
    if (commands.length === 0) break;
    socket.write(`${commands.shift()}\r\n`);
  }
  socket.destroy();
}
