import { Anchor, Checkbox, Group, Stack, TextInput } from "@mantine/core";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { t } from "../../shared/language";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Page } from "../../shared/parts/page";
import { wayTo } from "../areas";
import { keywordsOf } from "../search/keywords";
import { SettingsForm, type SettingsGroup } from "../settings/form";
import { homeOf, SECTIONS } from "../settings/homes";
import { helpOf, isDefault, type Setting, settingsOf, useSettings } from "../settings/setting";

// Pages that are nothing but their settings, which the frame puts below each page.
const only = (title: string, about: string) => () => <Page title={title} about={about}>{null}</Page>;

export const AddressBookPage = only(t("Global address list"), t("Mail clients and phones search the global address list over LDAP."));
export const FilterPage = only(t("Spam and antivirus"), t("The allow and block lists and the mail flow rules take precedence over the spam score. They have their own pages."));
export const RelayPage = only(t("SMTP relay"), t("Scanners, printers and applications that cannot authenticate can send mail from the networks that you enter here."));
export const LimitsPage = only(t("Limits"), t("These limits apply to all users. Users and groups can also have their own limits."));
export const SessionsPage = only(t("Sessions and images"), t("These settings apply to all domains. The session limits also apply to the admin console."));
export const PasswordsPage = only(t("Passwords"), t("Set the password policy and the lockout that protects against password guessing."));

function searchText(setting: Setting): string {
  const { at, label } = homeOf(setting.name);
  return [setting.name, label, helpOf(setting), setting.description, ...keywordsOf(setting.name), wayTo(at ?? "")].join(" ").toLowerCase();
}

function groupsOf(all: Setting[]): SettingsGroup[] {
  const withHome = SECTIONS.map((section) => (
    { title: section.title, settings: settingsOf(section, all), aside: <Anchor component={Link} to={section.at} size="sm">{wayTo(section.at)}</Anchor> }
  ));
  return [...withHome, { title: t("Other settings"), settings: all.filter((setting) => !homeOf(setting.name).at) }];
}

export function SettingsPage() {
  const settings = useSettings();
  const [search, setSearch] = useState("");
  const [changedOnly, setChangedOnly] = useState(false);
  const filter = (setting: Setting) => searchText(setting).includes(search.trim().toLowerCase()) && !(changedOnly && isDefault(setting));
  return (
    <Page title={t("All settings")} about={t("Settings apply to the whole cluster and take effect immediately. Each setting also appears on the page that it relates to.")}>
      <Group>
        <TextInput type="search" aria-label={t("Search")} placeholder={t("Search")} flex={1} miw={180} maw={420} value={search} onChange={(e) => setSearch(e.currentTarget.value)} />
        <Checkbox label={t("Only settings that differ from the default")} checked={changedOnly} onChange={(e) => setChangedOnly(e.currentTarget.checked)} />
      </Group>
      <Loaded query={settings}>
        {(all) => (
          <Stack>
            <SettingsForm groups={groupsOf(all)} filter={filter} withNames />
            {!all.some(filter) && <Empty title={t("Nothing matches")} />}
          </Stack>
        )}
      </Loaded>
    </Page>
  );
}
