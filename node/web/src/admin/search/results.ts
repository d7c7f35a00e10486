// Collects the search results that the signed-in user is allowed to open.

import { useDebouncedValue } from "@mantine/hooks";
import { useQuery } from "@tanstack/react-query";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { useRights } from "../../shared/session";
import { type Area, useAreas, wayTo } from "../areas";
import type { IconName } from "../parts/icon";
import { FIELDS, homeOf, SECTIONS } from "../settings/homes";
import { keywordsOf } from "./keywords";
import { MANUAL_TARGETS } from "./manual-targets";
import { findMatches, type Match, type Target } from "./match";

type Rights = ReturnType<typeof useRights>;

const LIMITS = { console: 8, accounts: 5, manual: 3 };
const DEBOUNCE_MS = 150;

const page = (href: string, title: string, detail: string, icon: IconName): Target => ({ href, title, detail, icon, keywords: keywordsOf(href) });

function pageTargets(areas: Area[], rights: Rights): Target[] {
  const tabs = areas.flatMap((area) => area.tabs.map((tab) => page(tab.to, tab.label, area.label, area.icon)));
  const withoutTab = [
    rights.changeAccounts && page("/import", t("Import users"), wayTo("/users"), "accounts"),
    rights.seeAccounts && page("/templates", t("Templates"), wayTo("/users"), "accounts"),
    rights.diagnose && page("/causes", t("Causes of failed sign-ins"), wayTo("/failures"), "lock"),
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

function groupTarget(group: Schemas["AccountView"]): Target {
  return { href: `/groups?open=${group.id}`, title: group.name, detail: [t("Group"), group.mail].filter(Boolean).join(" · "), icon: "accounts", keywords: [] };
}

async function findAccounts(search: string, seesGroups: boolean): Promise<Target[]> {
  const query = { search, limit: LIMITS.accounts };
  const [users, groups] = await Promise.all([api("get", "/users", { query }), seesGroups ? api("get", "/groups", { query }) : { items: [] }]);
  return [...users.items.map(userTarget), ...groups.items.map(groupTarget)];
}

export interface Results {
  matches: Match[];
  /** Users and groups may still be added to `matches`. */
  pending: boolean;
  error: unknown;
}

export function useResults(text: string): Results {
  const rights = useRights();
  const pages = pageTargets(useAreas(), rights);
  const wanted = text.trim();
  const [search] = useDebouncedValue(wanted, DEBOUNCE_MS);
  const searchesAccounts = rights.anyRole && wanted !== "";
  const accounts = useQuery({
    queryKey: ["quick-find", wanted],
    queryFn: () => findAccounts(wanted, rights.seeAccounts),
    enabled: searchesAccounts && search === wanted,
    gcTime: 0,
  });
  const matches = [
    ...findMatches([...pages, ...fieldTargets(pages), ...(rights.read ? settingTargets(pages) : [])], wanted).slice(0, LIMITS.console),
    ...(accounts.data ?? []),
    ...findMatches(MANUAL_TARGETS, wanted).slice(0, LIMITS.manual),
  ];
  return { matches, pending: searchesAccounts && accounts.isPending, error: accounts.error };
}
