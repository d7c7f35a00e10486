// The sites and links that the cluster page draws, without a browser.
import assert from "node:assert/strict";
import { test } from "node:test";

import { importSource } from "./web-source.js";

const { topology } = await importSource("admin/pages/cluster/topology");

/** `sites` has a letter for each node. A report such as `1>2:40` has the time, or `x` for a failure. */
function status(sites, reports) {
  const nodes = [...sites].map((site, index) => ({
    id: index + 1,
    site,
    state: site === "-" ? "removed" : "active",
  }));
  const matrix = [...reports.matchAll(/(\d)>(\d):(\w+)/g)].map(([, from, to, time]) => ({
    from: Number(from),
    to: Number(to),
    reachable: time !== "x",
    round_trip_us: time === "x" ? null : Number(time),
  }));
  return { nodes, matrix };
}

const summary = (link) => [link.state, link.roundTrip].join(" ").trim();

test("a link sums up the connections between two sites", () => {
  for (const [reports, expected] of [
    ["1>3:90 2>3:100 3>1:500 1>2:1", "up 100"],
    ["1>3:x 2>3:x 1>2:1", "down"],
    ["1>3:x 2>3:100 3>2:100", "partial 100"],
    // Node 2 has failed, which is not the fault of the link.
    ["1>3:100 3>1:100 1>2:x 3>2:x", "up 100"],
    ["1>2:1", "unknown"],
  ]) {
    assert.deepEqual(topology(status("aab", reports)).links.map(summary), [expected], reports);
  }
});

test("only a site with several members has a local link", () => {
  const { sites } = topology(status("ab-a", "1>4:3 1>2:100"));
  const described = sites.map(({ name, local }) => [name, local && summary(local)]);
  assert.deepEqual(described, [
    ["a", "up 3"],
    ["b", undefined],
  ]);
});

test("every pair of sites has a link, and detours have lanes of their own", () => {
  const { links } = topology(status("abcd", ""));
  const lanes = links.map(({ from, to, lane }) => `${from}-${to}:${lane}`);
  assert.deepEqual(lanes, ["0-1:0", "1-2:0", "2-3:0", "0-2:1", "1-3:2", "0-3:3"]);
});
