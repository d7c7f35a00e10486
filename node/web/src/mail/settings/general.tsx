import { Button, Group, NativeSelect, Paper, Progress, SimpleGrid, Stack, Switch, Text, Title } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";

import { bytes } from "../../shared/format";
import { LANGUAGES, locale, plural, t } from "../../shared/language";
import { Page } from "../../shared/parts/page";
import { ZoneSelect } from "../calendar/zone-select";
import { call, type Got } from "../jmap/client";
import { prefer, type Preferences, preferItem, usePreferences } from "../preferences";
import { MarkReadSelect } from "./mark-read-select";
import { NotificationsSwitch } from "./notifications-switch";
import { PushMailboxes } from "./push-mailboxes";

const FORMATS = ["en-GB", "en-US", "de-DE", "de-AT", "de-CH", "fr-FR", "es-ES", "it-IT", "nl-NL", "pl-PL", "cs-CZ", "sv-SE"];
const UNDO = [0, 5, 15, 30];
/** An evening whose day and month cannot be taken for each other. */
const EXAMPLE = Date.UTC(2030, 11, 24, 18, 30);

/** Texts are chosen before the first one is drawn. */
const preferAnew = async (change: Partial<Pick<Preferences, "language" | "formats">>) => (await prefer(change)) && location.reload();

export function GeneralPage() {
  const now = usePreferences();
  const browsers = { value: "", label: t("System default") };
  const nameOf = (code: string) => new Intl.DisplayNames(code, { type: "language" }).of(code) ?? code;
  const example = (tag: string) => new Date(EXAMPLE).toLocaleString(tag, { dateStyle: "short", timeStyle: "short", timeZone: "UTC" });
  // the first of January 2024 was a Monday
  const day = (number: number) => new Date(2024, 0, number).toLocaleDateString(locale, { weekday: "long" });
  const toggle = (name: "conversations" | "compactRows" | "keys" | "plainText" | "fixedWidthFont", label: string, description: string) => (
    <Switch label={label} description={description} checked={now[name]} onChange={(e) => void prefer({ [name]: e.currentTarget.checked })} />
  );
  return (
    <Page title={t("Settings")} about={t("Settings apply on all your devices and are saved automatically.")}>
      <Part title={t("Language and time")}>
        <SimpleGrid cols={{ base: 1, sm: 2 }}>
          <NativeSelect label={t("Language")} value={now.language} data={[browsers, ...LANGUAGES.map((value) => ({ value, label: nameOf(value) }))]}
            onChange={(e) => void preferAnew({ language: e.currentTarget.value })} />
          <NativeSelect label={t("Dates and numbers")} value={now.formats} data={[browsers, ...FORMATS.map((value) => ({ value, label: `${example(value)} – ${nameOf(value)}` }))]}
            onChange={(e) => void preferAnew({ formats: e.currentTarget.value })} />
          <ZoneSelect label={t("Time zone")} emptyLabel={browsers.label} value={now.timeZone} onChange={(timeZone) => void prefer({ timeZone })} />
          <NativeSelect label={t("First day of the week")} value={now.firstDay} data={[1, 6, 7].map((number) => ({ value: String(number), label: day(number) }))}
            onChange={(e) => void prefer({ firstDay: Number(e.currentTarget.value) })} />
        </SimpleGrid>
      </Part>
      <Part title={t("Reading and writing")}>
        <SimpleGrid cols={{ base: 1, sm: 2 }}>
          <NativeSelect label={t("Theme")} value={now.scheme} onChange={(e) => void prefer({ scheme: e.currentTarget.value as Preferences["scheme"] })}
            data={[{ ...browsers, value: "auto" }, { value: "light", label: t("Light") }, { value: "dark", label: t("Dark") }]} />
          <NativeSelect label={t("Reading pane")} value={now.readingPane} onChange={(e) => void prefer({ readingPane: e.currentTarget.value as Preferences["readingPane"] })}
            data={[{ value: "right", label: t("Beside the list") }, { value: "below", label: t("Below the list") }, { value: "off", label: t("Off|reading pane") }]} />
          <MarkReadSelect name="markRead" label={t("Mark as read in my mailbox")} />
          <MarkReadSelect name="markReadInOthers" label={t("Mark as read in other mailboxes")} />
          <NativeSelect label={t("Undo send period")} value={now.undoSeconds} onChange={(e) => void prefer({ undoSeconds: Number(e.currentTarget.value) })}
            data={UNDO.map((n) => ({ value: String(n), label: n === 0 ? t("Off (send immediately)") : plural(n, "{n} second", "{n} seconds") }))} />
        </SimpleGrid>
        {toggle("conversations", t("Conversations"), t("Group a message with its replies"))}
        {toggle("compactRows", t("Compact rows"), t("The list shows more messages at once"))}
        {toggle("fixedWidthFont", t("Fixed-width font for plain text"), t("Columns in plain text messages line up"))}
        <NotificationsSwitch name="notifyNewMail" label={t("Desktop notifications for new mail")} />
        <PushMailboxes />
        {toggle("keys", t("Single-key shortcuts"), t("For example, e archives a message. Press ? for the full list."))}
        {toggle("plainText", t("Compose in plain text"), t("New messages have no formatting"))}
      </Part>
      {now.picturesFrom.length > 0 && (
        <Part title={t("Always show remote images from")}>
          {now.picturesFrom.map((sender) => (
            <Group key={sender} justify="space-between" wrap="nowrap">
              <Text size="sm" className="wrap" dir="auto">{sender}</Text>
              <Button variant="default" size="xs" flex="none" aria-label={t("Ask again for {sender}", { sender })}
                onClick={() => void preferItem("picturesFrom", sender, false)}>{t("Ask again")}</Button>
            </Group>
          ))}
        </Part>
      )}
      <Space />
    </Page>
  );
}

function Part({ title, children }: { title: string; children: ReactNode }) {
  return <Paper withBorder p="md"><Stack><Title order={2} size="h4">{title}</Title>{children}</Stack></Paper>;
}

/** How full the mailbox is, where it has a limit. */
function Space() {
  const quotas = useQuery({ queryKey: ["quota"], queryFn: () => call<Got<{ resourceType: string; used: number; hardLimit: number }>>("Quota/get", { ids: null }) });
  const quota = quotas.data?.list.find((one) => one.resourceType === "octets");
  if (!quota) return null;
  const text = t("{used} of {limit} used", { used: bytes(quota.used), limit: bytes(quota.hardLimit) });
  return (
    <Part title={t("Storage")}>
      <Progress value={Math.min(100, (100 * quota.used) / quota.hardLimit)} aria-label={text} />
      <Text size="sm">{text}</Text>
    </Part>
  );
}
