// Imitates a poor connection between the browser and the node under test.
import { connect, createServer } from "node:net";

import { URL } from "./reading.js";
import { defer } from "./scenario.js";

/**
 * Starts an HTTP proxy for the node under test. After `stall()`, it accepts connections but passes
 * no data. After `cut()`, it closes every connection. `resume()` ends both.
 */
export async function startStallingProxy() {
  const { hostname, port } = new globalThis.URL(URL);
  const sockets = [];
  let state = "open";
  const server = createServer((client) => {
    if (state === "cut") return void client.destroy();
    const upstream = connect(Number(port), hostname);
    for (const socket of [client, upstream]) sockets.push(socket.on("error", () => undefined));
    client.once("data", () => {
      client.write("HTTP/1.1 200 OK\r\n\r\n");
      client.on("data", (data) => state === "open" && upstream.write(data));
      upstream.on("data", (data) => state === "open" && client.write(data));
    });
    upstream.on("close", () => state === "open" && client.end());
  });
  const reset = (next) => {
    state = next;
    sockets.splice(0).forEach((socket) => socket.destroy());
  };
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  defer(() => {
    reset("cut");
    server.close();
  });
  return {
    proxy: { server: `http://127.0.0.1:${server.address().port}`, bypass: "<-loopback>" },
    stall: () => (state = "stalled"),
    cut: () => reset("cut"),
    resume: () => reset("open"),
  };
}
