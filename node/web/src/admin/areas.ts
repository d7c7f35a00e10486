// The areas of the navigation tree and their pages, with the most used pages first. Settings name their page in settings/homes.ts.

import { t } from "../shared/language";
import { useRights } from "../shared/session";
import type { IconName } from "./parts/icon";

export interface Tab {
  to: string;
  label: string;
  /** The right without which it is not shown. */
  needs?: keyof ReturnType<typeof useRights>;
  /** Pages that it leads to, and under which it stays chosen. */
  below?: string[];
}

export interface Area {
  label: string;
  icon: IconName;
  tabs: Tab[];
}

export const AREAS: Area[] = [
  { label: t("Dashboard"), icon: "dashboard", tabs: [{ to: "/", label: t("Dashboard") }] },
  { label: t("Accounts"), icon: "accounts", tabs: [
    { to: "/users", label: t("Users"), needs: "anyRole", below: ["/import", "/templates"] },
    { to: "/groups", label: t("Groups"), needs: "seeAccounts" },
    { to: "/aliases", label: t("Aliases"), needs: "seeAccounts" },
    { to: "/shared-mailboxes", label: t("Shared mailboxes"), needs: "seeAccounts" },
    { to: "/resources", label: t("Rooms and equipment"), needs: "seeAccounts" },
    { to: "/contacts", label: t("Contacts"), needs: "seeAccounts" },
    { to: "/devices", label: t("Mobile devices"), needs: "seeAccounts" },
    { to: "/mailing-lists", label: t("Mailing lists"), needs: "seeAccounts" },
    { to: "/group-activity", label: t("Group activity"), needs: "seeAccounts" },
    { to: "/public-folders", label: t("Public folders"), needs: "seeAccounts" },
    { to: "/leavers", label: t("Leavers"), needs: "seeAccounts" },
    { to: "/kept", label: t("Retained mailboxes"), needs: "seeAccounts" },
    { to: "/account-matches", label: t("Account matches"), needs: "full" },
    { to: "/outlook", label: t("Outlook setup"), needs: "read" },
    { to: "/address-book", label: t("Global address list"), needs: "read" },
    { to: "/moving", label: t("Migration"), needs: "full" },
  ] },
  { label: t("Mail flow"), icon: "mail", tabs: [
    { to: "/messages", label: t("Message tracking"), needs: "diagnose" },
    { to: "/queue", label: t("Queue"), needs: "diagnose" },
    { to: "/deliverability", label: t("Deliverability"), needs: "read" },
    { to: "/quarantine", label: t("Quarantine"), needs: "changeAccounts" },
    { to: "/check", label: t("Address lookup"), needs: "seeAccounts" },
    { to: "/forwarding", label: t("Forwarding"), needs: "seeAccounts" },
    { to: "/message-removals", label: t("Removed messages"), needs: "read" },
    { to: "/sender-lists", label: t("Allow and block lists"), needs: "read" },
    { to: "/mail-flow-rules", label: t("Mail flow rules"), needs: "read" },
    { to: "/filter", label: t("Spam and antivirus"), needs: "read" },
    { to: "/spam-filter", label: t("Spam scoring"), needs: "read" },
    { to: "/antivirus", label: t("Virus scanner"), needs: "read" },
    { to: "/domains", label: t("Domains"), needs: "seeAccounts" },
    { to: "/records", label: t("DNS records"), needs: "seeAccounts" },
    { to: "/sending", label: t("Outbound mail"), needs: "full" },
    { to: "/tls-policies", label: t("Required TLS"), needs: "read" },
    { to: "/relay", label: t("SMTP relay"), needs: "read" },
    { to: "/disclaimers", label: t("Disclaimers"), needs: "seeAccounts" },
    { to: "/limits", label: t("Limits"), needs: "read" },
    { to: "/keeping", label: t("Retention"), needs: "seeAccounts" },
    { to: "/collection", label: t("Mail collection"), needs: "full" },
    { to: "/figures", label: t("Statistics"), needs: "read" },
  ] },
  { label: t("Archive|area"), icon: "archive", tabs: [
    { to: "/archive", label: t("Archive search"), needs: "searchArchive" },
    { to: "/archive-rules", label: t("Rules and legal holds"), needs: "read" },
    { to: "/archive-volumes", label: t("Volumes"), needs: "read" },
    { to: "/journaling", label: t("Journaling"), needs: "read" },
  ] },
  { label: t("Webmail"), icon: "browser", tabs: [
    { to: "/appearance", label: t("Appearance"), needs: "seeAccounts" },
    { to: "/sessions", label: t("Sessions and images"), needs: "read" },
  ] },
  { label: t("Authentication"), icon: "lock", tabs: [
    { to: "/failures", label: t("Failed sign-ins"), needs: "diagnose", below: ["/causes"] },
    { to: "/passwords", label: t("Passwords"), needs: "read" },
    { to: "/two-factor", label: t("Two-factor policy"), needs: "read" },
    { to: "/sources", label: t("Directories"), needs: "read" },
    { to: "/access", label: t("Access rules"), needs: "read" },
    { to: "/admin-access", label: t("Admin access"), needs: "read" },
    { to: "/service-accounts", label: t("Service accounts"), needs: "read" },
    { to: "/api-tokens", label: t("API tokens"), needs: "anyRole" },
    { to: "/oidc", label: t("OpenID Connect"), needs: "read" },
    { to: "/membership", label: t("Active Directory join"), needs: "read" },
    { to: "/kerberos", label: t("Kerberos"), needs: "read" },
    { to: "/client-certificates", label: t("Client certificates"), needs: "read" },
  ] },
  { label: t("System"), icon: "server", tabs: [
    { to: "/updates", label: t("Updates"), needs: "read" },
    { to: "/backup", label: t("Backup"), needs: "read" },
    { to: "/alerts", label: t("Alerts"), needs: "read" },
    { to: "/log", label: t("Log"), needs: "read" },
    { to: "/audit", label: t("Audit log"), needs: "read" },
    { to: "/certificate", label: t("TLS certificate"), needs: "read" },
    { to: "/cluster", label: t("Cluster"), needs: "read" },
    { to: "/performance", label: t("Performance"), needs: "read" },
    { to: "/disks", label: t("Disks"), needs: "read" },
    { to: "/services", label: t("Services"), needs: "read" },
    { to: "/connections", label: t("Connections"), needs: "seeAccounts" },
    { to: "/jobs", label: t("Background jobs"), needs: "read" },
    { to: "/networks", label: t("Networks and schedules"), needs: "read" },
    { to: "/notice-languages", label: t("Notice languages"), needs: "read" },
    { to: "/newsgroups", label: t("Newsgroups"), needs: "read" },
    { to: "/support", label: t("Support bundle"), needs: "full" },
    { to: "/configuration", label: t("Configuration"), needs: "read" },
    { to: "/settings", label: t("All settings"), needs: "read" },
  ] },
];

/** Returns whether `path` is `page` or one of its subpages, such as /users/ID. */
export const isWithin = (page: string, path: string) => path === page || path.startsWith(`${page}/`);

export const isAt = (tab: Tab, path: string) => isWithin(tab.to, path) || Boolean(tab.below?.includes(path));

/** What the caller may see of them. */
export function useAreas(): Area[] {
  const rights = useRights();
  return AREAS.map((area) => ({ ...area, tabs: area.tabs.filter((tab) => !tab.needs || rights[tab.needs]) })).filter((area) => area.tabs.length > 0);
}

/** The way to a page in words, such as "Mail › Queue". */
export function wayTo(path: string): string {
  return AREAS.flatMap((area) => area.tabs.filter((tab) => tab.to === path).map((tab) => `${area.label} › ${tab.label}`)).join();
}
