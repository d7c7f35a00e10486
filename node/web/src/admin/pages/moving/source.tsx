// Where a move takes mail, calendars and contacts from.

import { Button, Fieldset, Group, NativeSelect, NumberInput, PasswordInput, Stack, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Editor } from "../../../shared/parts/editor";
import { fieldError } from "../../../shared/parts/feedback";
import { NEW_PLACE, PlaceFields } from "../../parts/place";
import { OlderCiphers } from "./older-ciphers";
import { type By, OTHER, type Preset, PRESETS, SIGN_ON } from "./presets";

export type Plan = Schemas["MigrationPlan"];
type Origin = Schemas["MigrationSource"];
type Of<K> = Extract<Origin, { kind: K }>;
type SignOn = Schemas["MigrationLogin"];

/** An origin in the form. An empty password keeps the one that is there. */
interface Row {
  origin: Origin;
  password: string;
  kept: boolean;
  preset: Preset;
}

const FILES = t("Files: mbox, Maildir, .eml, Kerio store, PST");
const SECURITY = [{ value: "tls", label: "TLS" }, { value: "starttls", label: "STARTTLS" }, { value: "none", label: t("None (passwords are sent unencrypted)") }];
const PLAIN = { autoCapitalize: "none", spellCheck: false, autoComplete: "off" } as const;

function placeText(place: Schemas["StorageLocation"]): string {
  if (place.kind === "folder") return place.path;
  const top = place.kind === "s3" ? `${place.endpoint}/${place.bucket}` : place.kind === "smb" ? `smb://${place.host}/${place.share}` : `nfs://${place.host}${place.export}`;
  return place.path ? `${top}/${place.path}` : top;
}

export function originText(origin: Origin): string {
  if (origin.kind === "imap") return t("Mail from {host}", { host: origin.host });
  if (origin.kind === "ews") return t("Calendars, contacts and settings from {url}", { url: origin.url });
  return origin.kind === "dav" ? t("Calendars and contacts from {urls}", { urls: origin.urls.join(", ") }) : t("Files at {location}", { location: placeText(origin.place) });
}

function signOn(by: By): SignOn {
  if (by === "master") return { by, name: "", separator: "*" };
  if (by === "microsoft") return { by, tenant: "", client: "" };
  return by === "own" || by === "kerio" ? { by } : { by, name: "" };
}

const row = (origin: Origin, preset = OTHER): Row => ({ origin, password: "", kept: false, preset });
const imap = (preset: Preset) => row({ kind: "imap", host: preset.host ?? "", port: 993, security: "tls", sign_on: signOn(preset.by[0] ?? "own") }, preset);
const files = () => row({ kind: "files", place: NEW_PLACE.location });

export function SourceEditor({ plan, close }: { plan?: Plan; close: (saved?: Plan) => void }) {
  const base = useBase(plan);
  const queries = useQueryClient();
  const [name, setName] = useState(plan?.settings.name ?? t("Old server"));
  const [rows, setRows] = useState<Row[]>(plan?.settings.origins.map((origin, at) => ({ ...row(origin), kept: plan.has_passwords[at] ?? false })) ?? [imap(OTHER)]);
  const [pace, setPace] = useState({ at_once: plan?.settings.at_once ?? 4, every_minutes: plan?.settings.every_minutes ?? 60 });
  const [excluded, setExcluded] = useState(plan?.settings.excluded_folders?.join("\n") ?? "");
  const save = useMutation({
    mutationFn: () => {
      const origins = rows.map(({ origin }) => (origin.kind === "dav" ? { ...origin, urls: origin.urls.map((url) => url.trim()).filter(Boolean) } : origin));
      const excluded_folders = excluded.split("\n").map((line) => line.trim()).filter(Boolean);
      const body = { settings: { ...plan?.settings, ...pace, name: name.trim(), origins, excluded_folders }, passwords: rows.map((one) => one.password || null) };
      return plan ? api("put", "/migrations/{id}", { at: { id: plan.id }, body, base }) : api("post", "/migrations", { body });
    },
    onSuccess: async (saved) => {
      await queries.invalidateQueries({ queryKey: ["migrations"] });
      close(saved);
    },
  });
  const first = rows[0];
  const addDav = () => {
    const server = first?.origin.kind === "imap" ? first.origin : undefined;
    const urls = [(first?.preset.dav ?? "https://HOST/").replace("HOST", server?.host ?? "")];
    setRows([...rows, row({ kind: "dav", urls, fingerprint: server?.fingerprint })]);
  };
  const addEws = (): void => {
    const server = first?.origin.kind === "imap" ? first.origin : undefined;
    const administrator = server?.sign_on?.by === "exchange" ? server.sign_on.name : null;
    const added = row({ kind: "ews", url: `https://${server?.host ?? ""}/EWS/Exchange.asmx`, fingerprint: server?.fingerprint, allow_older_ciphers: server?.allow_older_ciphers, administrator });
    setRows([...rows, { ...added, password: administrator ? (first?.password ?? "") : "" }]);
  };
  const choose = (label: string) => {
    const preset = PRESETS.find((one) => one.label === label);
    if (!preset) setRows([files()]);
    else setRows(preset.hasStore ? [imap(preset), files()] : [imap(preset)]);
  };
  return (
    <Editor title={plan ? t("Migration source") : t("New migration")} opened onClose={() => close()} onSave={() => save.mutate()} busy={save.isPending} error={save.error}>
      {!plan && (
        <NativeSelect label={t("Source type")} data={[...PRESETS.map((one) => one.label), FILES]} value={first?.origin.kind === "imap" ? first.preset.label : FILES}
          description={first?.origin.kind === "imap" ? first.preset.about : t("One folder or file per user, named after the user.")} onChange={(e) => choose(e.currentTarget.value)} data-autofocus />
      )}
      {rows.map((one, at) => {
        const set = (part: Partial<Row>) => setRows(rows.map((other) => (other === one ? { ...one, ...part } : other)));
        const { origin } = one;
        return (
          <Fieldset key={at} legend={{ imap: t("Mail (IMAP)"), dav: t("Calendars and contacts (CalDAV and CardDAV)"), ews: t("Calendars, contacts and settings (EWS)"), files: t("Files") }[origin.kind]}>
            <Stack gap="sm">
              {origin.kind === "imap" && <ImapFields row={one} origin={origin} set={set} />}
              {origin.kind === "dav" && <DavFields row={one} origin={origin} set={set} />}
              {origin.kind === "ews" && <EwsFields row={one} origin={origin} set={set} />}
              {origin.kind === "files" && (
                <PlaceFields value={{ location: origin.place, secret: one.password }} hasSecret={one.kept} onChange={({ location, secret }) => set({ origin: { ...origin, place: location }, password: secret })} />
              )}
              {rows.length > 1 && <Group><Button variant="subtle" size="compact-sm" onClick={() => setRows(rows.filter((other) => other !== one))}>{t("Remove this source")}</Button></Group>}
            </Stack>
          </Fieldset>
        );
      })}
      <Group>
        <Button variant="default" onClick={addDav}>{t("Add CalDAV and CardDAV")}</Button>
        <Button variant="default" onClick={addEws}>{t("Add Exchange Web Services")}</Button>
        <Button variant="default" onClick={() => setRows([...rows, files()])}>{t("Add files")}</Button>
      </Group>
      <Group grow align="flex-start">
        <TextInput label={t("Migration name")} required value={name} error={fieldError(save.error, "name")} onChange={(e) => setName(e.currentTarget.value)} />
        <NumberInput label={t("Concurrent users")} min={1} max={32} allowDecimal={false} value={pace.at_once} error={fieldError(save.error, "at_once")} onChange={(value) => setPace({ ...pace, at_once: Number(value) })} />
        <NumberInput label={t("Minutes between runs")} min={1} allowDecimal={false} value={pace.every_minutes} error={fieldError(save.error, "every_minutes")} onChange={(value) => setPace({ ...pace, every_minutes: Number(value) })} />
      </Group>
      <Textarea {...PLAIN} label={t("Excluded folders")} description={t("Enter one source folder per line. Its subfolders are also skipped. / separates levels, and * matches any text.")} autosize
        value={excluded} error={fieldError(save.error, "excluded_folders")} onChange={(e) => setExcluded(e.currentTarget.value)} />
      <Text size="sm" c="dimmed">{t("The source server is not modified, and saving does not start copying.")}</Text>
    </Editor>
  );
}

interface Fields<K> {
  row: Row;
  origin: Of<K>;
  set: (part: Partial<Row>) => void;
}

function Secret({ label, row, set }: { label: string; row: Row; set: (part: Partial<Row>) => void }) {
  return <PasswordInput label={label} description={row.kept ? t("Leave empty to keep the stored value. Enter it again if you change the server.") : undefined} value={row.password} onChange={(e) => set({ password: e.currentTarget.value })} autoComplete="new-password" />;
}

function Fingerprint({ origin, set }: Fields<"imap" | "dav" | "ews">) {
  return (
    <>
      <TextInput {...PLAIN} label={t("Certificate fingerprint")} description={t("SHA-256. Required only if the certificate was not issued by a trusted CA. The connection test shows the fingerprint.")} value={origin.fingerprint ?? ""}
        onChange={(e) => set({ origin: { ...origin, fingerprint: e.currentTarget.value.trim() || null } })} />
      <OlderCiphers isAllowed={origin.allow_older_ciphers ?? false} onChange={(allow_older_ciphers) => set({ origin: { ...origin, allow_older_ciphers } })} />
    </>
  );
}

function ImapFields(props: Fields<"imap">) {
  const { row, origin, set } = props;
  const change = (part: Partial<Of<"imap">>) => set({ origin: { ...origin, ...part } });
  const who = origin.sign_on ?? signOn("own");
  const secure = (security: Schemas["MigrationSecurity"]) => change({ security, port: [143, 993].includes(origin.port) ? (security === "tls" ? 993 : 143) : origin.port });
  return (
    <>
      <Group grow align="flex-start" preventGrowOverflow={false}>
        <TextInput {...PLAIN} label={t("Server")} required value={origin.host} onChange={(e) => change({ host: e.currentTarget.value.trim() })} flex="3 1 12rem" />
        <NativeSelect label={t("Encryption")} data={SECURITY} value={origin.security} onChange={(e) => secure(e.currentTarget.value as Schemas["MigrationSecurity"])} flex="2 1 8rem" />
        <NumberInput label={t("Port")} min={1} max={65535} allowDecimal={false} value={origin.port} onChange={(port) => change({ port: Number(port) })} flex="1 1 5rem" />
      </Group>
      <NativeSelect label={t("Authentication method")} data={row.preset.by.map((value) => ({ value, label: SIGN_ON[value] }))} value={who.by} onChange={(e) => change({ sign_on: signOn(e.currentTarget.value as By) })} />
      {"name" in who && (
        <TextInput {...PLAIN} label={t("Administrator")} description={who.by === "exchange" ? "DOMAIN/name" : undefined} required value={who.name} onChange={(e) => change({ sign_on: { ...who, name: e.currentTarget.value } })} />
      )}
      {who.by === "master" && <TextInput {...PLAIN} label={t("Master user separator")} value={who.separator} onChange={(e) => change({ sign_on: { ...who, separator: e.currentTarget.value } })} />}
      {who.by === "microsoft" && (
        <Group grow>
          <TextInput {...PLAIN} label={t("Tenant ID")} required value={who.tenant} onChange={(e) => change({ sign_on: { ...who, tenant: e.currentTarget.value.trim() } })} />
          <TextInput {...PLAIN} label={t("Application (client) ID")} required value={who.client} onChange={(e) => change({ sign_on: { ...who, client: e.currentTarget.value.trim() } })} />
        </Group>
      )}
      {who.by !== "own" && <Secret label={who.by === "microsoft" ? t("Client secret") : t("Password")} row={row} set={set} />}
      {origin.security !== "none" && <Fingerprint {...props} />}
    </>
  );
}

function DavFields(props: Fields<"dav">) {
  const { row, origin, set } = props;
  return (
    <>
      <Textarea {...PLAIN} label={t("URLs")} description={t("One per line. {name} is replaced by the source username, and {local} and {domain} by its parts before and after the @.")} required autosize
        value={origin.urls.join("\n")} onChange={(e) => set({ origin: { ...origin, urls: e.currentTarget.value.split("\n") } })} />
      <TextInput {...PLAIN} label={t("Source administrator")} description={t("Leave empty to use each user’s own password. With an administrator, the URLs must contain a placeholder for the user.")} value={origin.administrator ?? ""}
        onChange={(e) => set({ origin: { ...origin, administrator: e.currentTarget.value || null } })} />
      {origin.administrator && <Secret label={t("Administrator password")} row={row} set={set} />}
      <Fingerprint {...props} />
    </>
  );
}

function EwsFields(props: Fields<"ews">): ReactElement {
  const { row, origin, set } = props;
  return (
    <>
      <TextInput {...PLAIN} label={t("EWS URL")} required value={origin.url} onChange={(e) => set({ origin: { ...origin, url: e.currentTarget.value.trim() } })} />
      <TextInput {...PLAIN} label={t("Service account")} description={t("DOMAIN/name of an account with the role ApplicationImpersonation. Leave empty to use each user’s own password.")} value={origin.administrator ?? ""}
        onChange={(e) => set({ origin: { ...origin, administrator: e.currentTarget.value || null } })} />
      {origin.administrator && <Secret label={t("Service account password")} row={row} set={set} />}
      <Fingerprint {...props} />
    </>
  );
}
