// What the signed-in administrator may do with one account. The server decides this, because it also depends on the account's role.

import { useQueries, useQuery, useQueryClient, type UseQueryResult } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { PermissionsContext, rightsLabel, useRights, useSession } from "../../shared/session";

type Role = Schemas["AdminRole"];

const permissionsQuery = (id: string) => ({
  queryKey: ["permissions", id],
  queryFn: () => api("get", "/accounts/{id}/permissions", { at: { id } }),
});

export function usePermissions(
  id: string,
  enabled = true,
): UseQueryResult<Schemas["AccountPermissions"]> {
  return useQuery({ ...permissionsQuery(id), enabled });
}

/** Within this element, `useRights` tells what may be done with this account. If the request fails, nothing is offered. */
export function ForAccount({ id, children }: { id: string; children: ReactNode }): ReactNode {
  const { full } = useRights();
  const { data, isPending } = usePermissions(id, !full);
  if (full) return children;
  return (
    !isPending && (
      <PermissionsContext value={{ change: data?.change ?? false }}>{children}</PermissionsContext>
    )
  );
}

/** Shows its children only if the account may be changed. */
export function IfChangeable({ id, children }: { id: string; children: ReactNode }): ReactNode {
  const { full, changeAccounts } = useRights();
  const { data } = usePermissions(id, changeAccounts && !full);
  return (full || (changeAccounts && data?.change)) && children;
}

/** Returns a filter that keeps the accounts that may be changed. It makes one request for each, so it suits only short lists. */
export function useChangeableFilter(): <T extends { id: string }>(accounts: T[]) => Promise<T[]> {
  const { full } = useRights();
  const queries = useQueryClient();
  return async (accounts) => {
    if (full) return accounts;
    const permissions = await Promise.all(
      accounts.map(({ id }) => queries.fetchQuery(permissionsQuery(id))),
    );
    return accounts.filter((_, at) => permissions[at].change);
  };
}

/** Returns those of the accounts that are known to be out of the administrator's reach. */
export function useUnchangeable(ids: string[]): string[] {
  const { full } = useRights();
  const asked = full ? [] : [...new Set(ids)];
  const answers = useQueries({ queries: asked.map(permissionsQuery) });
  return asked.filter((_, at) => answers[at].data?.change === false);
}

/** Returns the roles that the administrator may assign, and the current one, so that a field can show it. */
export function useRoleChoices(current?: Role): { value: Role; label: string }[] {
  const roles = useSession().data?.grantable_roles ?? [];
  return [...new Set(current ? [...roles, current] : roles)].map((value) => ({
    value,
    label: rightsLabel(value),
  }));
}
