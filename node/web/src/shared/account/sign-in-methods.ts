import { useQuery } from "@tanstack/react-query";

import { api } from "../api/client";
import { type Start, start } from "../start";

/** Returns the ways of signing in that the server offers. Webmail has them in its page, and the admin console requests them. */
export function useSignInMethods(): Pick<Start, "identity_provider" | "passkey_host"> {
  const isEmbedded = start.passkey_host !== undefined;
  const requested = useQuery({ queryKey: ["sign-in-methods"], queryFn: () => api("get", "/start"), enabled: !isEmbedded });
  return requested.data ?? start;
}
