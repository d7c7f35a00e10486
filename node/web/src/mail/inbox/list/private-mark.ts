// Finds out which listed messages are private. The server must read their headers for that, so the
// list is drawn first, and its rows then ask together.
import { useQuery } from "@tanstack/react-query";

import { call, type Got } from "../../jmap/client";
import { portions } from "../data/account";

/** The time in milliseconds over which the requests of rows are collected. */
const DELAY = 200;

interface Batch {
  requests: { ids: string[]; signal: AbortSignal }[];
  privateIds: Promise<Set<string>>;
}

/** The batch of each account that has not been sent. */
const batches = new Map<string, Batch>();

async function fetchLater(accountId: string, requests: Batch["requests"]): Promise<Set<string>> {
  await new Promise((resolve) => setTimeout(resolve, DELAY));
  batches.delete(accountId);
  const wanted = requests.filter(({ signal }) => !signal.aborted).flatMap(({ ids }) => ids);
  const found = new Set<string>();
  for (const ids of portions([...new Set(wanted)])) {
    const request = { accountId, ids, properties: ["isPrivate"] };
    const { list } = await call<Got<{ id: string; isPrivate: boolean }>>("Email/get", request);
    for (const { id, isPrivate } of list) if (isPrivate) found.add(id);
  }
  return found;
}

async function hasPrivate(accountId: string, ids: string[], signal: AbortSignal): Promise<boolean> {
  let batch = batches.get(accountId);
  if (!batch) {
    const requests: Batch["requests"] = [];
    batch = { requests, privateIds: fetchLater(accountId, requests) };
    batches.set(accountId, batch);
  }
  batch.requests.push({ ids, signal });
  const privateIds = await batch.privateIds;
  return ids.some((id) => privateIds.has(id));
}

/** Returns whether one of the messages is private. Spaces separate the ids. */
export function useIsPrivate(accountId: string | undefined, emailIds: string | undefined): boolean {
  const { data } = useQuery({
    queryKey: ["private", accountId, emailIds],
    queryFn: ({ signal }) => hasPrivate(accountId!, emailIds!.split(" "), signal),
    enabled: !!accountId && !!emailIds,
    staleTime: Infinity,
  });
  return !!data;
}
