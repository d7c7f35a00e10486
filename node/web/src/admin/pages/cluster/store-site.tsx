import { Select } from "@mantine/core";

import type { Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { BranchChoice } from "../../parts/branch-choice";
import type { Order } from "../../parts/order";
import type { Cluster } from "./cluster";

interface StoreSiteProps {
  store: Schemas["ClusterStore"];
  cluster: Cluster;
  /** Shows the plan of an order, which the administrator then confirms. */
  onOrder: (order: Order) => void;
}

/** Changes the site of a store, and whether that site is a branch. */
export function StoreSite({ store, cluster, onOrder }: StoreSiteProps) {
  const current = store.site ?? "";
  const members = cluster.nodes.filter((node) => node.state !== "removed");
  const sites = [...new Set([current, ...members.map((node) => node.site)])].sort();
  if (sites.length < 2) return null;
  return (
    <>
      <Select
        label={t("Site")}
        data={sites}
        value={current}
        allowDeselect={false}
        onChange={(site) => site && onOrder({ kind: "set_store_site", store: store.id, site })}
      />
      <BranchChoice
        value={store.independent ?? null}
        onChange={(independent) => onOrder({ kind: "set_branch", site: current, independent })}
      />
    </>
  );
}
