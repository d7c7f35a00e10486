// Collects the search results that the signed-in user is allowed to open.

import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { useRights } from "../../shared/session";
import { type Area, useAreas, wayTo } from "../areas";
import { CHAPTERS } from "../help/contents";
import type { IconName } from "../parts/icon";
import { FIELDS, homeOf, SECTIONS } from "../settings/homes";
import { keywordsOf } from "./keywords";
import { findMatches, type Match, type Target } from "./match";

type Rights = ReturnType<typeof useRights>;

const LIMITS = { console: 8, users: 5, manual: 3 };
const DEBOUNCE_MS = 150;

const MANUAL: Target[] = CHAPTERS.map(({ title, path }) => ({ href: `/help/${path}`, title, detail: t("Manual"), icon: "help", keywords: [] }));

const page = (href: string, title: string, detail: string, icon: IconName): Target => ({ href, title, detail, icon, keywords: keywordsOf(href) });

function pageTargets(areas: Area[], rights: Rights): Target[] {
  const tabs = areas.flatMap((area) => area.tabs.map((tab) => page(tab.to, tab.label, area.label, area.icon)));
  const withoutTab = [
    rights.changeAccounts && page("/import", t("Import users"), wayTo("/users"), "accounts"),
    rights.seeAccounts && page("/templates", t("Templates"), wayTo("/users"), "accounts"),
    rights.read && page("/causes", t("Causes of failed sign-ins"), wayTo("/failures"), "lock"),
    page("/account", t("Your account"), "", "user"),
    page("/sorting", t("Mail rules and out of office"), t("Your account"), "user"),
    page("/sharing", t("Sharing and delegates"), t("Your account"), "user"),
  ];
  return [...tabs, ...withoutTab.filter((target) => target !== false)];
}

function settingTargets(pages: Target[]): Target[] {
  return SECTIONS.flatMap((section) => {
    // A read-only administrator cannot open every page, but can read every setting.
    const path = pages.some((one) => one.href === section.at) ? section.at : "/settings";
    return Object.keys(section.settings).map((name): Target => (
      { href: `${path}#${name}`, title: homeOf(name).label, detail: wayTo(path), icon: "settings", keywords: [...keywordsOf(name), name] }
    ));
  });
}

function fieldTargets(pages: Target[]): Target[] {
  return Object.entries(FIELDS)
    .filter(([, field]) => pages.some((one) => one.href === field.at))
    .map(([id, { at, label }]) => ({ href: `${at}#${id}`, title: label, detail: wayTo(at), icon: "settings", keywords: keywordsOf(id) }));
}

function userTarget(user: Schemas["AccountView"]): Target {
  return { href: `/users/${user.id}`, title: user.display_name || user.name, detail: user.mail, icon: "user", keywords: [] };
}

export interface Results {
  matches: Match[];
  /** Users may still be added to `matches`. */
  pending: boolean;
  error: unknown;
}

export function useResults(text: string): Results {
  const rights = useRights();
  const pages = pageTargets(useAreas(), rights);
  const wanted = text.trim();
  const [search] = useDebouncedValue(wanted, DEBOUNCE_MS);
  const searchesUsers = rights.seeAccounts && wanted !== "";
  const users = useQuery({
    queryKey: ["quick-find", wanted],
    queryFn: () => api("get", "/users", { query: { search: wanted, limit: LIMITS.users } }),
    enabled: searchesUsers && search === wanted,
    gcTime: 0,
  });
  const matches = [
    ...findMatches([...pages, ...fieldTargets(pages), ...(rights.read ? settingTargets(pages) : [])], wanted).slice(0, LIMITS.console),
    ...(users.data?.items.map(userTarget) ?? []),
    ...findMatches(MANUAL, wanted).slice(0, LIMITS.manual),
  ];
  return { matches, pending: searchesUsers && users.isPending, error: users.error };
}
