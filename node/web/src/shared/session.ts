import { useQuery, useQueryClient } from "@tanstack/react-query";
import { createContext, useContext } from "react";

import { api, Problem, type Schemas } from "./api/client";
import { t } from "./language";

export type WhoAmI = Schemas["CurrentUser"];

/** What the user has said about the device at sign-in. */
export interface DeviceOptions { public?: boolean; stay_signed_in: boolean }

/** Who is signed on; `null` if nobody is. */
export function useSession() {
  return useQuery({
    queryKey: ["session"],
    queryFn: async (): Promise<WhoAmI | null> => {
      try {
        const who = await api("get", "/session");
        // Staying signed in applies only to webmail, so the admin console asks an administrator to sign in again.
        return who.admin_rights_expired && /^\/admin(\/|$)/.test(location.pathname) ? null : who;
      } catch (error) {
        if (error instanceof Problem && error.status === 401) return null;
        throw error;
      }
    },
    staleTime: 60_000,
  });
}

/** What may be done with the account that the enclosing page or dialog shows. */
export const PermissionsContext = createContext({ change: true });

/** What the pages offer. The server decides; this only hides what it would refuse. */
export function useRights() {
  const session = useSession().data;
  const rights = session?.rights ?? "none";
  const { change } = useContext(PermissionsContext);
  return {
    anyRole: rights !== "none",
    seeAccounts: rights !== "none" && rights !== "help_desk",
    /** Message tracking, the queue and failed sign-ins. */
    diagnose: rights === "help_desk" || rights === "read_only" || rights === "full",
    changeAccounts: change && (rights === "own_domain" || rights === "full"),
    read: rights === "read_only" || rights === "full",
    full: rights === "full",
    searchArchive: Boolean(session?.searches_archive),
  };
}

/** Signs on or off: everything that was loaded before belongs to somebody else. */
export function useSessionChange() {
  const queries = useQueryClient();
  return (session: WhoAmI | null) => {
    queries.clear();
    queries.setQueryData(["session"], session);
  };
}

export function rightsLabel(rights: WhoAmI["rights"]): string {
  return { none: t("None|rights"), own_domain: t("Domain administrator"), help_desk: t("Help desk"), read_only: t("Read-only administrator"), full: t("Full administrator") }[rights];
}

export const RIGHTS = (["none", "own_domain", "help_desk", "read_only", "full"] as const).map((value) => ({ value, label: rightsLabel(value) }));
