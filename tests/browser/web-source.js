// Loads modules of the web UI for tests that need no browser.
import { join } from "node:path";

import { runnerImport } from "../../node/web/node_modules/vite/dist/node/index.js";

const root = join(import.meta.dirname, "../../node/web");

/** Returns a new instance of a TypeScript module. `name` is its path in `src`, without the extension. */
export const importSource = async (name) => (await runnerImport(join(root, `src/${name}.ts`), { root, logLevel: "error" })).module;
