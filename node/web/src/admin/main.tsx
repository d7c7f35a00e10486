import "@mantine/core/styles.css";
import "../shared/style.css";
import "./style.css";

import { MantineProvider } from "@mantine/core";
import { MutationCache, QueryCache, type QueryClient, QueryClientProvider } from "@tanstack/react-query";
import { RouterProvider } from "@tanstack/react-router";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";

import { Problem } from "../shared/api/client";
import { contrast, nonce, themeOf } from "../shared/appearance";
import { ignoreSecondClicks } from "../shared/double-click";
import { ReloadingQueryClient } from "../shared/query-client";
import { returnFromProvider } from "../shared/start";
import { loadLanguage } from "./language";

/** A session that ended on the server has ended here too: the shell then asks to sign on. */
function ended(error: unknown) {
  if (error instanceof Problem && error.code === "not_signed_on") queries.setQueryData(["session"], null);
}

const queries: QueryClient = new ReloadingQueryClient({
  queryCache: new QueryCache({ onError: ended }),
  mutationCache: new MutationCache({ onError: ended }),
  defaultOptions: {
    queries: {
      staleTime: 5_000,
      retry: (count, error) => count < 2 && !(error instanceof Problem && error.status >= 400 && error.status < 500),
    },
  },
});

async function begin() {
  ignoreSecondClicks();
  await returnFromProvider();
  await loadLanguage();
  // The pages call `t` at module level, so they are imported after the language has been chosen.
  const { router } = await import("./routes");
  createRoot(document.getElementById("root")!).render(
    <StrictMode>
      <MantineProvider theme={themeOf()} cssVariablesResolver={contrast} defaultColorScheme="auto" getStyleNonce={() => nonce}>
        <QueryClientProvider client={queries}>
          <RouterProvider router={router} />
        </QueryClientProvider>
      </MantineProvider>
    </StrictMode>,
  );
}

void begin();
