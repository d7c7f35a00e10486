import { Anchor, Text, TextInput } from "@mantine/core";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { Empty, Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { wayTo } from "../areas";
import { Sortable } from "../parts/sortable";
import { homeOf } from "../settings/homes";
import { type Setting, SettingEditor, useSettings, Value } from "../settings/setting";

// Pages that are nothing but their settings, which the frame puts below each page.
const only = (title: string, about: string) => () => <Page title={title} about={about}>{null}</Page>;

export const AddressBookPage = only("Global address list", "Mail clients and phones search the global address list over LDAP.");
export const LimitsPage = only("Limits", "These limits apply to all users. Users and groups can also have their own limits.");
export const SessionsPage = only("Sessions and images", "These settings apply to all domains. The session limits also apply to the admin console.");
export const PasswordsPage = only("Passwords", "Set the password policy and the lockout that protects against password guessing.");

const where = (setting: Setting) => wayTo(homeOf(setting.name).at ?? "");

export function SettingsPage() {
  const settings = useSettings();
  const [search, setSearch] = useState("");
  const [opened, setOpened] = useState<Setting | null>(null);
  const wanted = search.trim().toLowerCase();
  return (
    <Page title="All settings" about="Settings apply to the whole cluster and take effect immediately. Each setting also appears on the page that it relates to.">
      <TextInput type="search" aria-label="Search" placeholder="Search" maw={420} value={search} onChange={(e) => setSearch(e.currentTarget.value)} />
      <Loaded query={settings}>
        {(all) => {
          const found = all.filter((one) => `${one.name} ${homeOf(one.name).label} ${one.description} ${where(one)}`.toLowerCase().includes(wanted));
          return found.length === 0 ? (
            <Empty title="Nothing matches" />
          ) : (
            <Sortable label="Settings" rows={found} rowKey={(setting) => setting.name} onOpen={setOpened}
              columns={[
                { title: "Setting", cell: (setting) => homeOf(setting.name).label, by: true },
                { title: "Value", cell: (setting) => <Value setting={setting} /> },
                { title: "Page", cell: (setting) => (where(setting) ? <Anchor component={Link} to={homeOf(setting.name).at} size="sm">{where(setting)}</Anchor> : "this page only"), by: where },
                { title: "Name", cell: (setting) => <Text span size="sm" c="dimmed">{setting.name}</Text>, by: (setting) => setting.name },
              ]} />
          );
        }}
      </Loaded>
      {opened && <SettingEditor setting={opened} close={() => setOpened(null)} />}
    </Page>
  );
}
