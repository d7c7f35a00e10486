// The JMAP session names an account by its address. Its display name is that of its principal.
import { useQuery } from "@tanstack/react-query";

import { call, type Got, ownAccount } from "../jmap/client";
import { withStored, WORKS_OFFLINE } from "../offline/fallback";
import { readRecord } from "../offline/record-store";

interface Principal {
  id: string;
  name: string;
}

export async function fetchNames(ids: string[]): Promise<Record<string, string>> {
  const { list } = await call<Got<Principal>>("Principal/get", { ids, properties: ["name"] });
  return Object.fromEntries(list.map(({ id, name }) => [id, name]));
}

/** Returns the display names of the owners of other accounts, by account ID, once they are loaded. */
export function useOwnerNames(accounts: string[]): Record<string, string> | undefined {
  const ids = accounts.filter((id) => id !== ownAccount());
  return useQuery({
    queryKey: ["owner names", ids],
    queryFn: ({ queryKey }) =>
      withStored(queryKey, fetchNames(ids), () => readRecord("owner-names")),
    ...WORKS_OFFLINE,
    enabled: ids.length > 0,
    staleTime: 600_000,
  }).data;
}
