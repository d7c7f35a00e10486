// The admin console follows the same language preference as webmail.
// This module loads before the language is chosen, so it must not import a module that calls `t` at its top level.

import { chooseLanguage, languagesOf, type Words } from "../shared/language";
import type { Start } from "../shared/start";

/** These texts are kept apart from the shared ones, so that webmail does not download them. */
const ADMIN_TEXTS = import.meta.glob<Words>("./languages/**/*.json", { import: "default" });
export const ADMIN_LANGUAGES = languagesOf(ADMIN_TEXTS);

/** The console must open even if the node is slow to return the preferences. */
const TIMEOUT_MS = 3000;

interface Preferences {
  /** The user's choice. It is empty if the browser decides. */
  language: string;
  formats: string;
  /** The language of the domain, for browsers whose languages are not available. */
  fallback?: string;
}

/** The preferences with which this page was loaded. */
export let preferences: Preferences = { language: "", formats: "" };

/** Before sign-in and on a node that is not set up, there are no preferences and the browser decides. */
async function fetchPreferences(): Promise<Preferences> {
  const start: Partial<Start> = await fetch("/api/v1/start", { signal: AbortSignal.timeout(TIMEOUT_MS) })
    .then((response) => response.json())
    .catch(() => ({}));
  const { language, formats } = start.preferences ?? {};
  return { language: String(language ?? ""), formats: String(formats ?? ""), fallback: start.appearance?.language };
}

export async function loadLanguage() {
  preferences = await fetchPreferences();
  await chooseLanguage([preferences.language, ...navigator.languages, preferences.fallback], preferences.formats, ADMIN_TEXTS);
}

/** Returns whether the user who has just signed in has other preferences than the page was loaded with. */
export async function preferencesChanged(): Promise<boolean> {
  const { language, formats } = await fetchPreferences();
  return language !== preferences.language || formats !== preferences.formats;
}
