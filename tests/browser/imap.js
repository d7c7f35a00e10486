// As much of IMAP as shows whether a sign-on works.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { connect } from "node:tls";

/** The answer to a sign-on: `OK …` or `NO …`. `port` is that of IMAP under TLS; `options` may hold a certificate and its key. */
export async function authenticate(port, mechanism, initial, options = {}) {
  const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false, ...options });
  try {
    await once(socket, "secureConnect");
    socket.write(`a AUTHENTICATE ${mechanism} ${initial ? Buffer.from(initial).toString("base64") : "="}\r\n`);
    for await (const line of createInterface({ input: socket })) {
      if (line.startsWith("a ")) return line.slice(2);
    }
    throw new Error("the server hung up without an answer");
  } finally {
    socket.destroy();
  }
}

/** Logs in, runs commands that must all succeed, and returns their untagged responses. */
export async function run(port, name, password, commands) {
  const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
  const pending = [`LOGIN ${name} ${JSON.stringify(password)}`, ...commands];
  const responses = [];
  try {
    await once(socket, "secureConnect");
    socket.write(`a ${pending.shift()}\r\n`);
    for await (const line of createInterface({ input: socket })) {
      if (!line.startsWith("a ")) responses.push(line);
      else if (!line.startsWith("a OK")) throw new Error(line);
      else if (pending.length === 0) return responses.join("\n");
      else socket.write(`a ${pending.shift()}\r\n`);
    }
    throw new Error("the server closed the connection");
  } finally {
    socket.destroy();
  }
}
