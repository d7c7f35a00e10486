// The areas of the menu and their tabs. Settings name the tab that they stand on (settings/homes.ts).

import { useRights } from "../shared/session";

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
  tabs: Tab[];
}

export const AREAS: Area[] = [
  { label: "Dashboard", tabs: [{ to: "/", label: "Dashboard" }] },
  { label: "Accounts", tabs: [
    { to: "/users", label: "Users", needs: "seeAccounts", below: ["/import", "/templates"] },
    { to: "/groups", label: "Groups", needs: "seeAccounts" },
    { to: "/aliases", label: "Aliases", needs: "seeAccounts" },
    { to: "/contacts", label: "Contacts", needs: "seeAccounts" },
    { to: "/resources", label: "Rooms and equipment", needs: "seeAccounts" },
    { to: "/shared-mailboxes", label: "Shared mailboxes", needs: "seeAccounts" },
    { to: "/public-folders", label: "Public folders", needs: "seeAccounts" },
    { to: "/kept", label: "Retained mailboxes", needs: "seeAccounts" },
    { to: "/address-book", label: "Global address list", needs: "read" },
    { to: "/moving", label: "Migration", needs: "full" },
  ] },
  { label: "Mail flow", tabs: [
    { to: "/domains", label: "Domains", needs: "seeAccounts" },
    { to: "/records", label: "DNS records", needs: "seeAccounts" },
    { to: "/messages", label: "Message tracking", needs: "read" },
    { to: "/check", label: "Address lookup", needs: "seeAccounts" },
    { to: "/queue", label: "Queue", needs: "read" },
    { to: "/filter", label: "Spam and antivirus", needs: "read" },
    { to: "/sending", label: "Outbound mail", needs: "full" },
    { to: "/limits", label: "Limits", needs: "read" },
    { to: "/keeping", label: "Retention", needs: "seeAccounts" },
    { to: "/figures", label: "Statistics", needs: "read" },
  ] },
  { label: "Archive", tabs: [
    { to: "/archive", label: "Archive search", needs: "searchArchive" },
    { to: "/archive-rules", label: "Rules and legal holds", needs: "read" },
    { to: "/archive-volumes", label: "Volumes", needs: "read" },
  ] },
  { label: "Webmail", tabs: [
    { to: "/appearance", label: "Appearance", needs: "seeAccounts" },
    { to: "/sessions", label: "Sessions and images", needs: "read" },
  ] },
  { label: "Authentication", tabs: [
    { to: "/sources", label: "Directories", needs: "read" },
    { to: "/membership", label: "Active Directory join", needs: "read" },
    { to: "/kerberos", label: "Kerberos", needs: "read" },
    { to: "/passwords", label: "Passwords", needs: "read" },
    { to: "/client-certificates", label: "Client certificates", needs: "read" },
    { to: "/service-accounts", label: "Service accounts", needs: "read" },
    { to: "/access", label: "Access rules", needs: "read" },
    { to: "/failures", label: "Failed sign-ins", needs: "read", below: ["/causes"] },
  ] },
  { label: "System", tabs: [
    { to: "/cluster", label: "Cluster", needs: "read" },
    { to: "/updates", label: "Updates", needs: "read" },
    { to: "/backup", label: "Backup", needs: "read" },
    { to: "/certificate", label: "TLS certificate", needs: "read" },
    { to: "/networks", label: "Networks and schedules", needs: "read" },
    { to: "/log", label: "Log", needs: "read" },
    { to: "/audit", label: "Audit log", needs: "read" },
    { to: "/settings", label: "All settings", needs: "read" },
  ] },
];

export const isAt = (tab: Tab, path: string) => tab.to === path || Boolean(tab.below?.includes(path));

/** What the caller may see of them. */
export function useAreas(): Area[] {
  const rights = useRights();
  return AREAS.map((area) => ({ ...area, tabs: area.tabs.filter((tab) => !tab.needs || rights[tab.needs]) })).filter((area) => area.tabs.length > 0);
}

/** The way to a page in words, such as "Mail › Queue". */
export function wayTo(path: string): string {
  return AREAS.flatMap((area) => area.tabs.filter((tab) => tab.to === path).map((tab) => `${area.label} › ${tab.label}`)).join();
}
