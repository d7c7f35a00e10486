import { Alert, Button, Group, NumberInput, Select, Stack, Table, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { said, t } from "../../shared/language";
import { Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { useDraft, useSection } from "../../shared/parts/form";
import { Revealed } from "./revealed";

type View = Schemas["MappingView"];
type Mapping = Schemas["MappingInput"];

const CHANGES = [
  { value: "auto", label: t("Automatic (depends on the directory type)") },
  { value: "ldap", label: "LDAP" },
  { value: "kerberos", label: "Kerberos (kpasswd)" },
  { value: "never", label: t("Disabled") },
];

/** How a source is mapped: attributes by field, filters, branches, and who is chosen; tried on a real entry before it is applied. */
export function MappingPanel({ id, readOnly, shown }: { id: string; readOnly: boolean; shown: boolean }) {
  const mapping = useQuery({ queryKey: ["sources", id, "mapping"], queryFn: () => api("get", "/sources/{id}/mapping", { at: { id } }) });
  return <Loaded query={mapping}>{(view) => <><Revealed trigger={shown} /><MappingForm id={id} view={view} readOnly={readOnly} /></>}</Loaded>;
}

function MappingForm({ id, view, readOnly }: { id: string; view: View; readOnly: boolean }) {
  const queries = useQueryClient();
  const [attributes, setAttributes, attributesChanged] = useDraft<Record<string, string>>(
    Object.fromEntries(view.fields.map((field) => [field.name, field.attributes.join(", ")])),
  );
  const [filters, setFilters, filtersChanged] = useDraft<Record<string, string>>(Object.fromEntries(view.classes.map((row) => [row.name, row.filter])));
  const [bases, setBases, basesChanged] = useDraft((view.mapping.bases ?? []).join("\n"));
  const [realm, setRealm, realmChanged] = useDraft(view.mapping.realm ?? "");
  const [mode, setMode, modeChanged] = useDraft<NonNullable<Mapping["mode"]>>(view.mapping.mode ?? "all");
  const [change, setChange, methodChanged] = useDraft<NonNullable<Mapping["password_change"]>>(view.mapping.password_change ?? "auto");
  const [hours, setHours, hoursChanged] = useDraft<number | string>(view.mapping.cached_passwords_hours ?? "");
  const [entry, setEntry] = useState("");
  const list = (text: string) => text.split(",").map((part) => part.trim()).filter(Boolean);
  const body = (): Mapping => ({
    attributes: Object.fromEntries(
      view.fields
        .map((field) => [field.name, list(attributes[field.name] ?? "")] as const)
        .filter(([name, given]) => given.join() !== view.fields.find((field) => field.name === name)?.defaults.join()),
    ),
    filters: Object.fromEntries(
      view.classes.map((row) => [row.name, (filters[row.name] ?? "").trim()] as const)
        .filter(([name, given]) => given !== view.classes.find((row) => row.name === name)?.default),
    ),
    bases: lines(bases),
    realm: realm.trim(),
    mode,
    chosen: view.mapping.chosen ?? [],
    password_change: change,
    cached_passwords_hours: hours === "" ? null : Number(hours),
  });
  const refresh = () => queries.invalidateQueries();
  const base = useBase(view, { part: "mapping", isEdited: attributesChanged || filtersChanged || basesChanged || realmChanged || modeChanged || methodChanged || hoursChanged });
  const save = useMutation({ mutationFn: () => api("put", "/sources/{id}/mapping", { at: { id }, body: body(), base }), onSuccess: refresh });
  useSection(attributesChanged || filtersChanged || basesChanged || realmChanged || modeChanged || methodChanged || hoursChanged, save.mutateAsync);
  const look = useMutation({
    mutationFn: () => api("post", "/sources/{id}/entry", { at: { id }, body: { entry, mapping: body() } }),
  });
  const choose = useMutation({
    mutationFn: (remove: boolean) => api("post", "/sources/{id}/chosen", { at: { id }, body: { entries: [entry], remove } }),
    onSuccess: refresh,
  });
  const found = look.data;
  return (
    <Stack>
      {view.problem && <Alert color="red" variant="light">{said(view.problem)}</Alert>}
      <Select label={t("Entries to map")} allowDeselect={false} disabled={readOnly} value={mode} onChange={(value) => setMode(value === "chosen" ? "chosen" : "all")}
        data={[{ value: "all", label: t("All entries") }, { value: "chosen", label: t("Selected entries ({n})", { n: (view.mapping.chosen ?? []).length }) }]} />
      <Select label={t("Password change method")} description={t("Used when users change their password in their account settings, or at sign-in after it has expired")} allowDeselect={false} disabled={readOnly} value={change}
        onChange={(value) => setChange((value ?? "auto") as typeof change)} data={CHANGES} />
      <NumberInput label={t("Password cache lifetime (hours)")} description={t("How long a user’s last valid password is accepted while the directory is unreachable. 0 disables the cache. Leave empty to use the global setting.")}
        min={0} max={8760} allowDecimal={false} readOnly={readOnly} value={hours} onChange={setHours} />
      {view.classes.length > 0 && (
        <>
          <Textarea label={t("Search bases")} description={t("One distinguished name per line. Leave empty to use the search base above.")} autosize minRows={1} spellCheck={false}
            readOnly={readOnly} value={bases} onChange={(e) => setBases(e.currentTarget.value)} />
          <TextInput label={t("Kerberos realm")} description={t("Leave empty to use the directory domain in upper case.")} readOnly={readOnly} value={realm}
            onChange={(e) => setRealm(e.currentTarget.value)} />
        </>
      )}
      {view.classes.map((row) => (
        <Textarea key={row.name} label={t("Filter for {type}", { type: row.name })} description={t("If the filter is empty, no entries of this type are mapped.")} autosize minRows={1} spellCheck={false} readOnly={readOnly}
          value={filters[row.name] ?? ""} onChange={(e) => setFilters({ ...filters, [row.name]: e.currentTarget.value })} />
      ))}
      {view.fields.map((field) => (
        <TextInput key={field.name} label={field.name.replaceAll("_", " ")} description={said(field.description)} spellCheck={false} readOnly={readOnly}
          placeholder={field.defaults.join(", ")} value={attributes[field.name] ?? ""}
          onChange={(e) => setAttributes({ ...attributes, [field.name]: e.currentTarget.value })} />
      ))}
      {!readOnly && (
        <>
          <TextInput label={t("Directory entry to preview or select")} description={t("A username, email address, name or distinguished name")} spellCheck={false} autoCapitalize="none"
            value={entry} onChange={(e) => setEntry(e.currentTarget.value)}
            onKeyDown={(e) => {
              if (e.key !== "Enter" || !entry.trim()) return;
              e.preventDefault();
              look.mutate();
            }} />
          <Group>
            <Button variant="default" disabled={!entry.trim()} loading={look.isPending} onClick={() => look.mutate()}>{t("Preview entry")}</Button>
            <Button variant="default" disabled={!entry.trim()} loading={choose.isPending} onClick={() => choose.mutate(false)}>{t("Add to selection")}</Button>
            <Button variant="default" disabled={!entry.trim()} loading={choose.isPending} onClick={() => choose.mutate(true)}>{t("Remove from selection")}</Button>
          </Group>
        </>
      )}
      <ProblemAlert error={look.error ?? choose.error} />
      {found && <Entry found={found} />}
    </Stack>
  );
}

function Entry({ found }: { found: Schemas["SourceEntryPreview"] }) {
  const account = found.account;
  return (
    <Stack gap="xs">
      <Text size="sm" className="wrap">{found.dn}</Text>
      {account && (
        <Text size="sm">
          {account.mail
            ? t("{kind} {name}, displayed as “{displayName}” with the address {address}", { kind: said(account.kind), name: account.name, displayName: account.display_name, address: account.mail })
            : t("{kind} {name}, displayed as “{displayName}”", { kind: said(account.kind), name: account.name, displayName: account.display_name })}
          {" "}{said(account.state)}
        </Text>
      )}
      {found.warnings.map((warning) => <Alert key={warning} color="yellow" variant="light">{said(warning)}</Alert>)}
      <Table aria-label={t("Mapped fields")}>
        <Table.Tbody>
          {found.fields.filter((field) => field.values.length > 0).map((field) => (
            <Table.Tr key={field.field}>
              <Table.Th scope="row">{field.field.replaceAll("_", " ")}</Table.Th>
              <Table.Td className="wrap">{field.values.join(", ")}</Table.Td>
            </Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </Stack>
  );
}
