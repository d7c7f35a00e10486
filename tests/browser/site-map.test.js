// The drawing of sites and links on the cluster page. The status of a single node is extended to
// each layout.
import { after, before } from "node:test";

import { assertAccessible, assertFits, DESK, go, launch, PHONE, shot } from "./browser.js";
import { api, openConsole } from "./console.js";
import { expect, scenario } from "./scenario.js";

const BRANCH = ["Berlin", "Berlin", "Berlin", "Hamburg"];
const THREE = ["Berlin", "Berlin", "Hamburg", "Hamburg", "Frankfurt am Main"];

/** The name of each layout, the site of each node, the unreachable site and the expected texts. */
const LAYOUTS = [
  ["two-nodes", ["Berlin", "Berlin"], null, ["Within the site: 0.4 ms", "needs a third node"]],
  ["two-sites", BRANCH, null, ["Link between Berlin and Hamburg: 100 ms"]],
  ["three-sites", THREE, null, ["Link between Berlin and Frankfurt am Main: 100 ms"]],
  ["cut", THREE, "Hamburg", ["Berlin and Hamburg: no connection", "may still be working"]],
];

let browser;
before(async () => {
  browser = await launch();
});
after(() => browser?.close());

function extend(status, sites, cutSite) {
  const nodes = sites.map((site, index) => ({
    ...status.nodes[0],
    id: index + 1,
    host: `mail${index + 1}.example.test`,
    site,
    reachable: site !== cutSite,
  }));
  const link = (from, to) => ({
    from: from.id,
    to: to.id,
    reachable: to.reachable,
    round_trip_us: from.site === to.site ? 400 : 100_000,
  });
  const matrix = nodes
    .filter((from) => from.reachable)
    .flatMap((from) => nodes.filter((to) => to !== from).map((to) => link(from, to)));
  const names = cutSite ? [cutSite] : [];
  return { ...status, nodes, matrix, unreachable_sites: { names, nodes: [], groups: [] } };
}

for (const [name, sites, cutSite, texts] of LAYOUTS) {
  scenario(`the layout ${name} is drawn on wide and narrow screens, light and dark`, async () => {
    const json = extend(await api("GET", "/cluster"), sites, cutSite);
    const { page } = await openConsole(browser);
    await page.route("**/api/v1/cluster", (route) => route.fulfill({ json }));
    await go(page, "Cluster");
    const map = page.getByRole("region", { name: "Sites and links" });
    for (const text of texts) await expect(map).toContainText(text);
    await expect(map.getByRole("listitem")).toHaveCount(sites.length);
    await expect(map.getByRole("note")).toHaveCount(sites.length === 2 ? 1 : 0);
    for (const [viewport, colorScheme] of [
      [DESK, "light"],
      [PHONE, "dark"],
    ]) {
      await page.setViewportSize(viewport);
      await page.emulateMedia({ colorScheme });
      await expect(page.locator("html")).toHaveAttribute("data-mantine-color-scheme", colorScheme);
      await assertFits(page);
      await assertAccessible(page);
      await shot(page, `site-map-${name}-${colorScheme}`);
    }
  });
}
