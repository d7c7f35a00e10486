// Tests the logic of the message list and the reading pane, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { PendingReads } = await importSource("mail/inbox/pending-reads");

test("displayed messages are marked as read according to the policy", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  // A step is a number of milliseconds that pass, or an event. Messages a and b are displayed first.
  const cases = [
    [0, [], "ab"],
    [3, [2999], ""],
    [3, [3000], "ab"],
    [3, [2999, "leave", 5000], ""],
    [3, [2000, "leave", "show", 2000], ""],
    [3, [2000, "leave", "show", 3000], "ab"],
    [3, ["cancel", 3000], "b"],
    ["leave", [60_000], ""],
    ["leave", ["leave", "leave"], "ab"],
    ["leave", ["cancel", "leave"], "b"],
    ["never", [60_000, "leave"], ""],
  ];
  for (const [policy, steps, expected] of cases) {
    const marked = [];
    const reads = new PendingReads((ids) => marked.push(...ids));
    const events = {
      show: () => reads.show(["a", "b"], policy),
      cancel: () => reads.cancel(["a"]),
      leave: () => reads.leave(),
    };
    for (const step of ["show", ...steps]) {
      if (typeof step === "number") t.mock.timers.tick(step);
      else events[step]();
    }
    assert.equal(marked.join(""), expected, `${policy}: ${steps}`);
  }
});
