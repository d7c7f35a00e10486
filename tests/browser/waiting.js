// Waiting assertions for values that no locator assertion covers, such as server state and geometry.
import assert from "node:assert/strict";

import { expect, TIMEOUT } from "./scenario.js";

/** Waits until `check` does not throw. It must only read, because it can run many times. */
export const eventually = (check) => expect(check).toPass({ timeout: TIMEOUT, intervals: [50, 100] });

/** Waits until `read` returns `expected`. Unlike `expect.poll`, it also waits while `read` throws, as it does for a record that is still missing. */
export const becomes = (read, expected) => eventually(async () => assert.deepEqual(await read(), expected));
