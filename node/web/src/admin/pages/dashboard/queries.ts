import { useQuery } from "@tanstack/react-query";

import { api } from "../../../shared/api/client";

/** How often the dashboard reloads the state of the server, in milliseconds. */
const REFRESH = 10_000;

export function useStatus() {
  return useQuery({ queryKey: ["status"], queryFn: () => api("get", "/status"), refetchInterval: REFRESH, staleTime: 0 });
}

/** Returns the members of the cluster, or undefined while their current state is unknown. */
export function useNodes() {
  const cluster = useQuery({ queryKey: ["cluster", "status"], queryFn: () => api("get", "/cluster"), refetchInterval: REFRESH });
  return cluster.isError ? undefined : cluster.data?.nodes.filter((node) => node.state !== "removed");
}

export function useMailCounts(days: number) {
  return useQuery({ queryKey: ["mail-counts", days], queryFn: () => api("get", "/messages/counts", { query: { days } }), refetchInterval: 6 * REFRESH });
}
