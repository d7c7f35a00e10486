import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";

import { request, type Schemas } from "../../api/client";

/** Whose folders: the own ones, or, for an administrator, those of a user. Both have the same operations below this path. A mailbox that the user manages has some of them. */
export type Home = "/session" | `/session/mailboxes/${string}` | `/users/${string}`;

export const OWN: Home = "/session";

export function useMailFolders(home: Home) {
  return useQuery({ queryKey: ["mail-folders", home], queryFn: () => request<Schemas["MailFolderList"]>("get", `${home}/folders`), staleTime: 0 });
}

/** A change after which everything is read anew. */
export function useChange<T = void, A = unknown>(change: (value: T) => Promise<A>, done?: () => void) {
  const queries = useQueryClient();
  return useMutation({
    mutationFn: change,
    onSuccess: async () => {
      done?.();
      await queries.invalidateQueries();
    },
  });
}

export function sharedWith(shares: Schemas["ShareView"][]): string {
  return shares.map((share) => share.who.name).join(", ") || "—";
}
