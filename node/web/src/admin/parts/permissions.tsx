// What the signed-in administrator may do with one account. The server decides this, because it also depends on the account's role.

import { useQuery, type UseQueryResult } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { PermissionsContext, rightsLabel, useRights, useSession } from "../../shared/session";

type Role = Schemas["AdminRole"];

export function usePermissions(
  id: string,
  enabled = true,
): UseQueryResult<Schemas["AccountPermissions"]> {
  return useQuery({
    queryKey: ["permissions", id],
    queryFn: () => api("get", "/accounts/{id}/permissions", { at: { id } }),
    enabled,
  });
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

/** Returns the roles that the administrator may assign, and the current one, so that a field can show it. */
export function useRoleChoices(current?: Role): { value: Role; label: string }[] {
  const roles = useSession().data?.grantable_roles ?? [];
  return [...new Set(current ? [...roles, current] : roles)].map((value) => ({
    value,
    label: rightsLabel(value),
  }));
}
