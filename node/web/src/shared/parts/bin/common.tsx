// What the lists of the bin and of the trail have in common.
import { Button, Group, Text } from "@mantine/core";
import { useInfiniteQuery } from "@tanstack/react-query";
import { type KeyboardEvent, useEffect } from "react";

import { request } from "../../api/client";
import { when } from "../../format";
import { t } from "../../language";

interface Page { items: unknown[]; next?: string | number | null }

/** A list that the server tells in pages. A search may go through many without a find: those are asked for without a click. */
export function usePages<P extends Page>(path: string, filters: Record<string, string>) {
  const query = useInfiniteQuery({
    queryKey: ["bin", path, filters], initialPageParam: "", gcTime: 0, staleTime: Infinity,
    queryFn: ({ pageParam: after }) => request<P>("get", `${path}?${new URLSearchParams(Object.entries({ ...filters, after }).filter(([, value]) => value !== ""))}`),
    getNextPageParam: ({ next }) => (next == null ? undefined : String(next)),
  });
  const { data, hasNextPage, isFetching, isError, fetchNextPage } = query;
  const goesOn = hasNextPage && !isError && data?.pages.at(-1)?.items.length === 0;
  useEffect(() => {
    if (goesOn && !isFetching) void fetchNextPage();
  }, [goesOn, isFetching, fetchNextPage, data]);
  const rows = (data?.pages.flatMap(({ items }) => items) ?? []) as P["items"];
  const more = hasNextPage && <Group><Button variant="default" loading={isFetching} onClick={() => void fetchNextPage()}>{t("Show more")}</Button></Group>;
  return { query, rows, more };
}

/** The name of a folder of mail, with the usual ones in the user's language. */
export function folderTitle(name: string): string {
  const usual = new Map([["INBOX", t("Inbox")], ["Drafts", t("Drafts")], ["Sent", t("Sent")], ["Archive", t("Archive|folder")], ["Junk", t("Junk")], ["Trash", t("Trash")]]);
  const [first, ...below] = name.split("/");
  return [usual.get(first) ?? first, ...below].join("/");
}

export const who = (name: string) => (name === "clean-out" ? t("retention policy") : name);

export const moment = (at: number) => when(at, "short");

/** A cell with a second, fainter line. */
export function Lines({ main, note }: { main: string; note?: string }) {
  return <><bdi>{main}</bdi>{note && <Text size="xs" c="dimmed"><bdi>{note}</bdi></Text>}</>;
}

/** For fields within the form of a user: Enter does not save that form. */
export const staysOnEnter = { onKeyDown: (event: KeyboardEvent) => event.key === "Enter" && event.preventDefault() };
