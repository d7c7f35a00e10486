import "./styles";

import { DirectionProvider, MantineProvider } from "@mantine/core";
import { QueryClientProvider } from "@tanstack/react-query";
import { RouterProvider } from "@tanstack/react-router";
import { lazy, StrictMode, Suspense } from "react";
import { createRoot } from "react-dom/client";

import { useActivity } from "../shared/activity";
import { appearance, contrast, nonce, themeOf } from "../shared/appearance";
import { ignoreSecondClicks } from "../shared/double-click";
import { chooseLanguage } from "../shared/language";
import { followTimeZone } from "../shared/local-time";
import { completeStart, returnFromProvider, start } from "../shared/start";
import { closeOfflineMail } from "../shared/worker";
import { beginMail } from "./inbox/data/live";
import { signs } from "./jmap/client";
import { preferences, usePreferences } from "./preferences";
import { queries } from "./queries";
import { router } from "./routes";
import { connect } from "./shell/connection";
import { finishForgetting } from "./shell/sign-off";
import { guardTyping } from "./shell/typing";

const ListLink = lazy(() => import("./list-link"));
const PasswordReminder = lazy(() => import("./password-reminder"));
const QuarantineLink = lazy(() => import("./quarantine-link"));
const SignOn = lazy(() => import("./sign-on"));
const TwoFactorReminder = lazy(() => import("./two-factor-reminder"));

function Program({ theme }: { theme: ReturnType<typeof themeOf> }) {
  const { scheme } = usePreferences();
  useActivity(start.session?.idle_seconds, () => signs.dispatchEvent(new CustomEvent("signed-off")));
  return (
    <DirectionProvider>
      <MantineProvider theme={theme} cssVariablesResolver={contrast} getStyleNonce={() => nonce}
        defaultColorScheme="auto" forceColorScheme={scheme === "auto" ? undefined : scheme}>
        <QueryClientProvider client={queries}>
          {location.pathname === "/quarantine-link" ? <Suspense><QuarantineLink /></Suspense>
            : location.pathname === "/list-link" ? <Suspense><ListLink /></Suspense>
            : start.session ? <RouterProvider router={router} /> : <Suspense><SignOn /></Suspense>}
          {start.session && <Suspense><PasswordReminder /></Suspense>}
          {start.session?.two_factor_due && <Suspense><TwoFactorReminder /></Suspense>}
        </QueryClientProvider>
      </MantineProvider>
    </DirectionProvider>
  );
}

async function begin() {
  guardTyping();
  ignoreSecondClicks();
  followTimeZone(() => preferences().timeZone || undefined);
  await returnFromProvider();
  await finishForgetting();
  await completeStart();
  if (start.session) {
    connect();
    void beginMail();
  } else {
    // the next person must not get at the last one's mail by pulling the cable
    await closeOfflineMail();
  }
  await chooseLanguage([preferences().language, ...navigator.languages, appearance().language], preferences().formats);
  queries.setQueryData(["session"], start.session);
  createRoot(document.getElementById("root")!).render(<StrictMode><Program theme={themeOf()} /></StrictMode>);
}

void begin();
