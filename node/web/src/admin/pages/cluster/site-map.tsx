// Draws the sites, their nodes and the links between them.

import { Alert, Group, Paper, Text, Title, VisuallyHidden } from "@mantine/core";
import type { CSSProperties } from "react";

import { t } from "../../../shared/language";
import type { Cluster } from "./cluster";
import { roundTrip } from "./matrix";
import { NodeBadge } from "./nodes";
import "./site-map.css";
import { type Link, type Site, type SiteLink, topology } from "./topology";

/** More sites than this are drawn one below the other, even on a wide screen. */
const MAX_SITES_IN_A_ROW = 3;

function describe(link: Link): string {
  return {
    up: roundTrip(link.roundTrip),
    partial: t("{time}, some connections down", { time: roundTrip(link.roundTrip) }),
    down: t("no connection"),
    unknown: t("unknown"),
  }[link.state];
}

export function SiteMap({ cluster }: { cluster: Cluster }) {
  const { sites, links } = topology(cluster);
  const nodeCount = sites.flatMap((site) => site.nodes).length;
  if (nodeCount < 2) return null;
  return (
    <Paper withBorder p="md" component="section" aria-label={t("Sites and links")}>
      <Title order={2} size="h4" mb="sm">
        {t("Sites and links")}
      </Title>
      <div className="site-map" data-row={sites.length <= MAX_SITES_IN_A_ROW || undefined}>
        {sites.map((site, position) => (
          <SiteCard key={site.name} site={site} position={position} cluster={cluster} />
        ))}
        {links.map((link) => (
          <LinkLine key={`${link.from}-${link.to}`} link={link} sites={sites} />
        ))}
      </div>
      {nodeCount === 2 && (
        <Alert variant="light" role="note" mt="md">
          {t(
            "Automatic failover after a crash needs a third node. With two nodes, only a clean shutdown or an update can hand over.",
          )}
        </Alert>
      )}
    </Paper>
  );
}

/** Along the sequence of sites, each has three grid tracks: its two halves, and the gap after it. */
const firstLine = (position: number) => 3 * position + 1;

/** The style sheet decides which of the two spans is the row and which the column. */
const placed = (along: string, across: string) =>
  ({ "--along": along, "--across": across }) as CSSProperties;

function SiteCard({ site, position, cluster }: { site: Site; position: number; cluster: Cluster }) {
  const title = t("Site {site}", { site: site.name });
  const isUnreachable = cluster.unreachable_sites?.names.includes(site.name);
  return (
    <div
      className="site-map-site"
      role="group"
      aria-label={title}
      data-state={isUnreachable ? "unknown" : undefined}
      style={placed(`${firstLine(position)} / span 2`, "1")}
    >
      <Title order={3} size="h5" className="wrap">
        {title}
      </Title>
      <ul data-state={site.local?.state}>
        {site.nodes.map((node) => (
          <li key={node.id}>
            <Group gap={6} justify="space-between">
              <Text size="sm" className="wrap" title={node.host}>
                {node.id} {node.host.split(".")[0]}{" "}
                {node.id === cluster.this_node && (
                  <Text span size="xs" c="dimmed">
                    {t("This node")}
                  </Text>
                )}
              </Text>
              <NodeBadge node={node} />
            </Group>
          </li>
        ))}
      </ul>
      <Text size="sm" c="dimmed">
        {isUnreachable
          ? t("This site may still be working.")
          : site.local && t("Within the site: {state}", { state: describe(site.local) })}
      </Text>
    </div>
  );
}

function LinkLine({ link, sites }: { link: SiteLink; sites: Site[] }) {
  const [one = "", other = ""] = [link.from, link.to].map((position) => sites[position]?.name);
  const style =
    link.lane === 0
      ? placed(`${firstLine(link.from) + 2}`, "1")
      : placed(`${firstLine(link.from) + 1} / ${firstLine(link.to) + 1}`, `2 / span ${link.lane}`);
  return (
    <div
      className={link.lane === 0 ? "site-map-link" : "site-map-detour"}
      data-state={link.state}
      style={style}
    >
      <span className="site-map-label">
        <VisuallyHidden>{t("Link between {one} and {other}:", { one, other })} </VisuallyHidden>
        {describe(link)}
      </span>
    </div>
  );
}
