import { QueryClient } from "@tanstack/react-query";

import { Problem } from "../shared/api/client";

/** What the server has said, for all areas. */
export const queries = new QueryClient({
  defaultOptions: {
    queries: {
      staleTime: 30_000,
      retry: (count, error) => count < 2 && !(error instanceof Problem && error.status >= 400 && error.status < 500 && error.status !== 429),
    },
  },
});
