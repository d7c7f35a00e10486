import { useInfiniteQuery } from "@tanstack/react-query";
import { useEffect } from "react";

import { api, type Schemas } from "../../shared/api/client";

export type QueuedMessage = Schemas["QueueEntry"] & { subject?: string | null };

/** A longer queue is not reloaded automatically, because each reload reads all of it. */
const MAX_POLLED = 500;

const countScanned = (parts: Schemas["QueueMatches"][] = []) => parts.reduce((sum, part) => sum + part.scanned, 0);

/** Searches the whole queue. The server answers in parts, and the matches are returned as they arrive. */
export function useQueueSearch(text: string) {
  const query = useInfiniteQuery({
    queryKey: ["queue", "search", text],
    queryFn: ({ pageParam }) => api("get", "/queue/search", { query: { text, after: pageParam } }),
    initialPageParam: 0,
    getNextPageParam: (last) => last.next ?? undefined,
    refetchInterval: ({ state }) => (countScanned(state.data?.pages) <= MAX_POLLED ? 10_000 : false),
    gcTime: 0,
  });
  const { data, hasNextPage, isFetching, isError, fetchNextPage } = query;
  useEffect(() => {
    if (hasNextPage && !isFetching && !isError) void fetchNextPage();
  }, [data, hasNextPage, isFetching, isError, fetchNextPage]);
  const parts = data?.pages ?? [];
  return {
    query,
    messages: parts.flatMap((part) => part.items).map(({ entry, subject }): QueuedMessage => ({ ...entry, subject })),
    scanned: countScanned(parts),
    incomplete: parts.some((part) => part.incomplete),
  };
}
