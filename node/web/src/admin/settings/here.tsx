import { Box } from "@mantine/core";
import { Navigate, useLocation } from "@tanstack/react-router";
import { useEffect } from "react";

import { Loaded } from "../../shared/parts/feedback";
import { useRights } from "../../shared/session";
import { SettingsForm } from "./form";
import { FIELDS, homeOf, type Section, SECTIONS } from "./homes";
import { settingsOf, useSettings } from "./setting";

/** The settings whose home is this page. They stand below what else it shows. */
export function SettingsHere({ path }: { path: string }) {
  useFocusFromHash();
  const rights = useRights();
  const { hash } = useLocation();
  const home = homeOf(hash).at;
  // A bookmark may name a setting that has since moved to another page.
  if (home && home !== path && path !== "/settings") return <Navigate to={home} hash={hash} replace />;
  const sections = SECTIONS.filter((section) => section.at === path && !section.own);
  return rights.read && sections.length > 0 && <Box mt="xl"><Sections key={path} sections={sections} /></Box>;
}

function Sections({ sections }: { sections: Section[] }) {
  return (
    <Loaded query={useSettings()}>
      {(all) => <SettingsForm groups={sections.map((section) => ({ title: section.title, settings: settingsOf(section, all) }))} />}
    </Loaded>
  );
}

/** The events with which the user takes over the scroll position and the focus. */
const USER_EVENTS = ["keydown", "pointerdown", "wheel"];

/** Scrolls to and focuses the setting that the URL's hash names. The parts of a page load separately, so this is repeated whenever the page's height changes. */
function useFocusFromHash() {
  const location = useLocation();
  useEffect(() => {
    if (!homeOf(location.hash).at && !Object.hasOwn(FIELDS, location.hash)) return;
    const observer = new ResizeObserver(() => {
      const field = document.getElementById(location.hash);
      field?.focus({ preventScroll: true });
      field?.scrollIntoView({ block: "center" });
    });
    const listeners = new AbortController();
    const stop = () => {
      observer.disconnect();
      listeners.abort();
    };
    // The main element has a minimum height, so the parts inside it are observed too.
    for (const part of document.querySelectorAll("main, main > *")) observer.observe(part);
    for (const type of USER_EVENTS) addEventListener(type, stop, { signal: listeners.signal, capture: true, passive: true });
    return stop;
  }, [location]);
}
