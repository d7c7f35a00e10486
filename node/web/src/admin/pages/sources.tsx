import { Alert, Badge, Button, Group, NumberInput, Select, Stack, Switch, Text, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { MakeLocalDialog } from "../parts/account-links";
import { useDomains } from "../parts/accounts";
import { DirectoryFields, type DirectoryForm, type DirectoryKind, directoryInput, newDirectory } from "../parts/directory";
import { domainOption } from "../parts/domain-name";
import { said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Empty, fieldError, Loaded, ProblemAlert } from "../../shared/parts/feedback";
import { MappingPanel } from "../parts/mapping";
import { Omissions } from "../parts/omissions";
import { Page } from "../../shared/parts/page";
import { Preview } from "../parts/preview";
import { RemoveButton } from "../../shared/parts/remove";
import { Revealed } from "../parts/revealed";
import { ScimEditor } from "../parts/scim";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";
import { AccountRulesPanel } from "./account-rules/editor";
import { DefaultSiteSelect } from "./sites/site-select";

type Source = Schemas["SourceView"];

export function SourcesPage() {
  const sources = useQuery({ queryKey: ["sources"], queryFn: () => api("get", "/sources"), refetchInterval: 10_000 });
  const rights = useRights();
  const [opened, setOpened] = useState<{ source?: Source; scim?: boolean } | null>(null);
  const [madeLocal, setMadeLocal] = useState<string>();
  const ConnectionEditor = opened?.scim ? ScimEditor : SourceEditor;
  return (
    <Page title={t("Directories")} about={t("Users, groups and contacts are synchronised from Active Directory, Open Directory or LDAP. Users sign in with their directory credentials.")}
      actions={rights.full && (
        <Group>
          <Button variant="default" onClick={() => setOpened({ scim: true })}>{t("Add Entra ID (SCIM)")}</Button>
          <Button onClick={() => setOpened({})}>{t("Add a directory")}</Button>
        </Group>
      )}>
      <Loaded query={sources}>
        {(found) =>
          found.length === 0 ? (
            <Empty title={t("No directory is connected")}>{t("You can create users manually, or add a directory to synchronise its users automatically.")}</Empty>
          ) : (
            <Sortable label={t("Directories")} rows={found} rowKey={(source) => source.id} onOpen={(source) => setOpened({ source, scim: source.kind === "scim" })}
              columns={[
                { title: t("Name"), cell: (source) => source.name, by: true },
                { title: t("Directory"), cell: (source) => (source.kind === "scim" ? "SCIM" : source.directory_domain), by: true },
                { title: t("Accounts"), cell: (source) => source.accounts, by: true },
                { title: t("Status"), cell: (source) => <SourceState source={source} /> },
                ...(rights.full ? [{
                  title: t("Local accounts"),
                  cell: (source: Source) => <Button variant="subtle" size="compact-sm" onClick={() => setMadeLocal(source.id)}>{t("Make accounts local")}</Button>,
                }] : []),
              ]} />
          )
        }
      </Loaded>
      {madeLocal && <MakeLocalDialog of={{ source: madeLocal }} close={() => setMadeLocal(undefined)} />}
      {opened && <ConnectionEditor before={opened.source} close={() => setOpened(null)} />}
    </Page>
  );
}

function SourceState({ source }: { source: Source }) {
  if (!source.enabled) return <Badge color="gray" variant="light">{t("disabled")}</Badge>;
  if (source.problem) return <Text size="sm" c="red" className="wrap">{said(source.problem)}</Text>;
  // Only the SCIM client knows whether it has sent everything.
  if (source.kind === "scim") return <Badge color={source.read ? "green" : "yellow"} variant="light">{source.read ? t("accepting requests") : t("no accounts received")}</Badge>;
  return source.read ? <Badge color="green" variant="light">{t("up to date")}</Badge> : <Badge color="yellow" variant="light">{t("initial sync")}</Badge>;
}

function form(source: Source): DirectoryForm {
  return {
    kind: source.kind as DirectoryKind,
    directory_domain: source.directory_domain,
    controllers: source.controllers.join("\n"),
    tls: source.tls,
    ca: source.ca,
    bind_name: source.bind_name,
    bind_password: "",
    base: source.base,
    user_filter: source.user_filter,
  };
}

function SourceEditor({ before, close }: { before?: Source; close: () => void }) {
  const base = useBase(before);
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const domains = useDomains().data ?? [];
  const [directory, setDirectory] = useState<DirectoryForm>(before ? form(before) : newDirectory);
  const [name, setName] = useState(before?.name ?? "");
  // The mapping is not loaded until it is first expanded. Collapsing only hides it, so that its input is kept.
  const [mapping, setMapping] = useState<boolean>();
  const [domain, setDomain] = useState<string | null>(before?.domain ?? null);
  const [threshold, setThreshold] = useState<number | string>(before?.removal_threshold_percent ?? 10);
  const [enabled, setEnabled] = useState(before?.enabled ?? true);
  const [defaultSite, setDefaultSite] = useState("");
  const body = () => ({
    ...directoryInput(directory),
    bind_password: directory.bind_password || null,
    name,
    domain: domain ?? undefined,
    removal_threshold_percent: Number(threshold),
    enabled,
    default_site: defaultSite || undefined,
  });
  const save = useMutation({
    mutationFn: () =>
      before
        ? api("put", "/sources/{id}", { at: { id: before.id }, body: body(), base })
        : api("post", "/sources", { body: body() }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  const test = useMutation({ mutationFn: () => api("post", "/sources/preview", { body: { ...body(), id: before?.id } }) });
  const sync = useMutation({
    mutationFn: () => api("post", "/sources/{id}/sync", { at: { id: before?.id ?? "" } }),
    onMutate: () => test.reset(),
    onSuccess: () => queries.invalidateQueries(),
  });
  const confirm = useMutation({
    mutationFn: () => api("post", "/sources/{id}/confirm", { at: { id: before?.id ?? "" } }),
    onSuccess: async () => {
      sync.reset();
      await queries.invalidateQueries();
    },
  });
  const report = confirm.data ?? sync.data;
  const error = save.error ?? test.error;
  const failure = test.error ?? sync.error ?? confirm.error;
  const omissions = report?.omissions ?? before?.omissions;
  const mailDomain = domains.find((one) => one.id === before?.domain)?.name;
  return (
    <Editor title={before?.name ?? t("Add a directory")} opened wide={Boolean(before)} onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && (
        <RemoveButton what={before.name} consequence={`${t("The accounts from this directory will be disabled. The accounts and their mailboxes are not deleted.")} ${t("If you connect the same directory again, each user gets the account back. To keep the users without the directory, make the accounts local first.")}`} onRemoved={close}
          remove={() => api("delete", "/sources/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        {before?.problem && <Alert color="red" variant="light" title={t("The last synchronisation failed")}>{said(before.problem)}</Alert>}
        <DirectoryFields form={directory} set={setDirectory} readOnly={readOnly} error={error} known={!!before}
          passwordHelp={before?.has_password ? t("Leave empty to keep the stored password.") : undefined} />
        <TextInput label={t("Connection name")} value={name} readOnly={readOnly} onChange={(e) => setName(e.currentTarget.value)}
          placeholder={directory.directory_domain} error={fieldError(error, "name")} />
        {domains.length > 1 && (
          <Select label={t("Mail domain")} data={domains.map(domainOption)} disabled={readOnly} allowDeselect={false}
            value={domain ?? domains.find((one) => one.primary)?.id ?? null} onChange={setDomain} />
        )}
        <NumberInput label={t("Require confirmation before disabling more than this percentage of accounts")} value={threshold} onChange={setThreshold}
          min={0} max={100} readOnly={readOnly} />
        <Switch label={t("Enable synchronisation")} checked={enabled} disabled={readOnly} onChange={(e) => setEnabled(e.currentTarget.checked)} />
        {!readOnly && (
          <Group>
            <Button variant="default" onClick={() => test.mutate()} loading={test.isPending}>{t("Test and preview")}</Button>
            {before && <Button variant="default" onClick={() => sync.mutate()} loading={sync.isPending}>{t("Synchronise now")}</Button>}
          </Group>
        )}
        {failure && <Revealed trigger={failure}><ProblemAlert error={failure} /></Revealed>}
        {report && (
          <Revealed trigger={report}>
            <Alert color={report.withheld > 0 ? "yellow" : "green"} variant="light" role="status" title={t("The directory was synchronised")}>
              {t("{changed} created or updated, {disabled} disabled.", { changed: report.changed, disabled: report.disabled })} {report.notes.map((note) => said(note)).join(" ")}
              {report.withheld > 0 && (
                <Button mt="sm" color="red" variant="light" loading={confirm.isPending} onClick={() => confirm.mutate()}>
                  {t("Disable these {n} accounts", { n: report.withheld })}
                </Button>
              )}
            </Alert>
          </Revealed>
        )}
        {test.data ? <Preview preview={test.data} canAddAliases /> : omissions && <Omissions omissions={omissions} aliasesFor={readOnly ? undefined : mailDomain} />}
        {before ? <AccountRulesPanel source={before} readOnly={readOnly} /> : <DefaultSiteSelect value={defaultSite} onChange={setDefaultSite} />}
        {before && <Button variant="subtle" onClick={() => setMapping(!mapping)} aria-expanded={Boolean(mapping)}>{t("Mapping options")}</Button>}
        {before && mapping !== undefined && <div hidden={!mapping}><MappingPanel id={before.id} readOnly={readOnly} shown={mapping} /></div>}
      </Stack>
    </Editor>
  );
}
