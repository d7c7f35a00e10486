// Tests the logic of the message list and the reading pane, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { keywordForName, nameForKeyword } = await importSource("mail/inbox/label-keywords");
const { moveSwipe, triggeredAction } = await importSource("mail/inbox/list/swipe-gesture");
const { isOrganisation } = await importSource("mail/inbox/list/organisation");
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

test("a label's keyword carries its name to colleagues", () => {
  const cases = [
    ["Urgent", "Urgent"],
    ["Büro <b>", "Buro b"],
    ["Waiting for Bob", "Waiting for bob"],
    ["Große Kunden", "Große kunden"],
    ["Срочный 1", "Срочный 1"],
    ["緊急", "緊急"],
    ["🔥", "🔥"],
    ["я".repeat(40), `Я${"я".repeat(21)}`],
  ];
  for (const [name, expected] of cases) {
    const keyword = keywordForName(name);
    assert.match(keyword, /^label-[a-z0-9_-]{1,114}$/);
    assert.equal(nameForKeyword(keyword), expected);
  }
});

test("a malformed label keyword is displayed literally", () => {
  const cases = [
    ["label-", "label-"],
    ["label-a_zzzz", "A_zzzz"],
    ["label-a_06cu", "A_06cu"],
  ];
  for (const [keyword, expected] of cases) assert.equal(nameForKeyword(keyword), expected);
});

test("only a long horizontal movement triggers a permitted action", () => {
  const both = ["archive", "remove"];
  // Each case has the positions of the finger, the permitted actions and the width of the row.
  const cases = [
    ["130,0", both, 390, "archive"],
    ["-130,0", both, 390, "remove"],
    ["129,0", both, 390, undefined],
    ["160,0", both, 1200, "archive"],
    ["1,4 20,4 200,150", both, 390, "archive"],
    ["5,20 300,20", both, 390, undefined],
    ["200,150", both, 390, undefined],
    ["200,0 20,0", both, 390, undefined],
    ["200,0", ["remove"], 390, undefined],
    ["200,0 -200,0", ["remove"], 390, "remove"],
  ];
  for (const [path, allowed, width, expected] of cases) {
    const points = path.split(" ").map((point) => point.split(",").map(Number));
    const swipe = points.reduce((state, [dx, dy]) => moveSwipe(state, dx, dy, allowed), {
      offset: 0,
    });
    assert.equal(triggeredAction(swipe, width), expected, path);
  }
});

test("organisations are distinguished from people", () => {
  const cases = [
    ["Example Support", "care@example.test", true],
    ["XY Air", "No-Reply@flights.example", true],
    ["Anna Example", "anna@example.test", false],
    ["Keller, Carla", "info@paper.example", false],
    ["Ina Fischer", "infofischer@paper.example", false],
    [null, "info@paper.example", false],
  ];
  for (const [name, email, expected] of cases)
    assert.equal(isOrganisation({ name, email }), expected, email);
});
