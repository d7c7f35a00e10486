// Actions on all accounts that match the search of a list, including those on its other pages.

import { Button, type ButtonProps } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import type { ReactElement, ReactNode } from "react";

import { ProblemAlert } from "../../shared/parts/feedback";

/** The API returns at most this many accounts per request. */
const MAX_LIMIT = 1000;

export type LoadRange<T> = (offset: number, limit: number) => Promise<{ items: T[]; total: number }>;

async function loadAll<T extends { id: string }>(load: LoadRange<T>): Promise<T[]> {
  // An account that is added between two requests shifts the list, which would repeat an entry.
  const byId = new Map<string, T>();
  for (let offset = 0, total = 1; offset < total; offset += MAX_LIMIT) {
    const range = await load(offset, MAX_LIMIT);
    for (const item of range.items) byId.set(item.id, item);
    total = range.total;
  }
  return [...byId.values()];
}

interface Props<T> extends Pick<ButtonProps, "size" | "disabled"> {
  load: LoadRange<T>;
  onLoaded: (accounts: T[]) => void;
  children: ReactNode;
}

export function AllMatchesButton<T extends { id: string }>({ load, onLoaded, ...button }: Props<T>): ReactElement {
  const all = useMutation({ mutationFn: () => loadAll(load) });
  // A callback of `mutate` is dropped on unmounting, so a selection that was cleared meanwhile stays clear.
  const start = (): void => all.mutate(undefined, { onSuccess: (accounts) => onLoaded(accounts) });
  return (
    <>
      <Button {...button} variant="default" loading={all.isPending} onClick={start} />
      <ProblemAlert error={all.error} />
    </>
  );
}
