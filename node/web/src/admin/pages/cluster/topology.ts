// Derives the sites and the links between them from the cluster status.

import type { Schemas } from "../../../shared/api/client";

type Node = Schemas["ClusterNode"];
type Status = Pick<Schemas["ClusterStatus"], "nodes" | "matrix">;

/** The summary of all connections between two sets of nodes. */
export interface Link {
  /** A link is `unknown` if no node at either end has reported to this one. */
  state: "up" | "partial" | "down" | "unknown";
  /** The median round-trip time in microseconds, once it has been measured. */
  roundTrip?: number;
}

export interface Site {
  name: string;
  nodes: Node[];
  /** The link between the site's own nodes, if it has several. */
  local?: Link;
}

export interface SiteLink extends Link {
  /** The positions of the two sites, the lower one first. */
  from: number;
  to: number;
  /** 0 between adjacent sites. Other links pass the sites in between on a lane of their own. */
  lane: number;
}

export interface Topology {
  sites: Site[];
  links: SiteLink[];
}

function linkBetween(status: Status, ones: Node[], others: Node[]): Link {
  const has = (nodes: Node[], id: number) => nodes.some((node) => node.id === id);
  const reports = status.matrix.filter(
    ({ from, to }) => (has(ones, from) && has(others, to)) || (has(others, from) && has(ones, to)),
  );
  const working = reports.filter((report) => report.reachable);
  if (working.length === 0) return { state: reports.length > 0 ? "down" : "unknown" };
  // A node that nobody reaches says nothing about the link.
  const isRunning = (id: number) =>
    status.matrix.some(({ from, to, reachable }) => from === id || (to === id && reachable));
  const isPartial = reports.some((report) => !report.reachable && isRunning(report.to));
  const times = working.flatMap((report) => report.round_trip_us ?? []).sort((a, b) => a - b);
  return { state: isPartial ? "partial" : "up", roundTrip: times.at(times.length / 2) };
}

/** The sites are in the order in which they joined, so the drawing is the same on every node. */
export function topology(status: Status): Topology {
  const members = status.nodes.filter((node) => node.state !== "removed");
  const sites = [...new Set(members.map((node) => node.site))].map((name): Site => {
    const nodes = members.filter((node) => node.site === name);
    return { name, nodes, local: nodes.length > 1 ? linkBetween(status, nodes, nodes) : undefined };
  });
  const links: SiteLink[] = [];
  let lanes = 0;
  for (let distance = 1; distance < sites.length; distance++) {
    for (const [from, site] of sites.slice(0, -distance).entries()) {
      const to = from + distance;
      const lane = distance === 1 ? 0 : ++lanes;
      links.push({ ...linkBetween(status, site.nodes, sites[to]?.nodes ?? []), from, to, lane });
    }
  }
  return { sites, links };
}
