import { Problem } from "../shared/api/client";
import { ReloadingQueryClient } from "../shared/query-client";

/** What the server has said, for all areas. */
export const queries = new ReloadingQueryClient({
  defaultOptions: {
    queries: {
      staleTime: 30_000,
      retry: (count, error) => count < 2 && !(error instanceof Problem && error.status >= 400 && error.status < 500 && error.status !== 429),
    },
  },
});

// Without a network, suggestions come from the stored contacts.
queries.setQueryDefaults(["recipients"], { networkMode: "always" });
