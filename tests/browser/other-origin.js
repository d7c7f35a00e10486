// A web server on another origin, which the links and images of test messages refer to.
import { once } from "node:events";
import { createServer } from "node:http";

import { defer } from "./scenario.js";

/** Serves `html` until the scenario ends. Returns the `url` and the current number of `connections`. */
export async function otherOrigin(html = "") {
  const server = createServer((_, response) => response.setHeader("content-type", "text/html").end(html));
  await once(server.listen(0, "127.0.0.1"), "listening");
  defer(() => server.close().closeAllConnections());
  const origin = { url: `http://127.0.0.1:${server.address().port}`, connections: 0 };
  server.on("connection", () => (origin.connections += 1));
  return origin;
}
