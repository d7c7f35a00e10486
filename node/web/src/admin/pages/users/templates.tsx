import { Button, MultiSelect, NumberInput, Select, Stack, Switch, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../../shared/api/base";
import { api, type Schemas } from "../../../shared/api/client";
import { bytes, lines } from "../../../shared/format";
import { t } from "../../../shared/language";
import { useDomains } from "../../parts/accounts";
import { domainOption } from "../../parts/domain-name";
import { Editor } from "../../../shared/parts/editor";
import { Empty, fieldError, Loaded } from "../../../shared/parts/feedback";
import { GroupChoice } from "../../parts/group-choice";
import { Page } from "../../../shared/parts/page";
import { RemoveButton } from "../../../shared/parts/remove";
import { RIGHTS, rightsLabel, useRights } from "../../../shared/session";
import { Sortable } from "../../parts/sortable";
import { SiteSelect } from "../sites/site-select";
import { PROTOCOLS } from "./protocols";

type Template = Schemas["TemplateView"];

const MIB = 1048576;

export function useTemplates() {
  return useQuery({ queryKey: ["templates"], queryFn: () => api("get", "/templates") });
}

export function TemplatesPage() {
  const templates = useTemplates();
  const rights = useRights();
  const [opened, setOpened] = useState<{ template?: Template } | null>(null);
  return (
    <Page title={t("Templates")} about={t("A template provides default values for new users. A change to it affects only the users who get it through an account rule.")}
      actions={rights.full && <Button onClick={() => setOpened({})}>{t("Add a template")}</Button>}>
      <Loaded query={templates}>
        {(found) =>
          found.length === 0 ? (
            <Empty title={t("There are no templates yet")}>{t("A template assigns groups, limits and addresses to new users automatically.")}</Empty>
          ) : (
            <Sortable label={t("Templates")} rows={found} rowKey={(one) => one.id} onOpen={(template) => setOpened({ template })}
              columns={[
                { title: t("Template"), cell: (one) => one.name, by: true },
                { title: t("Groups"), cell: (one) => one.group_names.filter(Boolean).join(", ") || "—", by: true },
                { title: t("Mailbox quota"), cell: (one) => (one.quota_bytes === 0 ? t("unlimited") : one.quota_bytes ? bytes(one.quota_bytes) : "—"), by: (one) => (one.quota_bytes === 0 ? Number.MAX_SAFE_INTEGER : one.quota_bytes) },
                { title: t("Addresses"), cell: (one) => one.addresses.join(", ") || "—" },
                { title: t("Admin role"), cell: (one) => (one.rights === "none" ? "—" : rightsLabel(one.rights)), by: true },
              ]} />
          )
        }
      </Loaded>
      {opened && <TemplateEditor before={opened.template} close={() => setOpened(null)} />}
    </Page>
  );
}

function TemplateEditor({ before, close }: { before?: Template; close: () => void }) {
  const base = useBase(before, { listedBy: "id" });
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const domains = useDomains().data ?? [];
  const [name, setName] = useState(before?.name ?? "");
  const [description, setDescription] = useState(before?.description ?? "");
  const [domain, setDomain] = useState(before?.domain ?? null);
  const [rights, setRights] = useState<Schemas["AdminRole"]>(before?.rights ?? "none");
  const [quota, setQuota] = useState<number | string>(before?.quota_bytes == null ? "" : before.quota_bytes / MIB);
  const [items, setItems] = useState<number | string>(before?.quota_items ?? "");
  const [inside, setInside] = useState(before?.own_domain_only ?? false);
  const [largest, setLargest] = useState<number | string>(before?.max_message_bytes ? before.max_message_bytes / MIB : "");
  const [groups, setGroups] = useState((before?.groups ?? []).map((id, at) => ({ id, name: before?.group_names[at] ?? "" })));
  const [addresses, setAddresses] = useState(before?.addresses.join("\n") ?? "");
  const [site, setSite] = useState(before?.site ?? "");
  const [protocols, setProtocols] = useState(before?.protocols ?? {});
  const save = useMutation({
    mutationFn: () => {
      const body: Schemas["Template"] = {
        name: name.trim(), description, domain, rights, site, protocols, groups: groups.map((group) => group.id), addresses: lines(addresses),
        quota_bytes: quota === "" ? null : Math.round(Number(quota) * MIB), quota_items: items === "" ? null : Number(items),
        own_domain_only: inside, max_message_bytes: largest === "" ? null : Math.round(Number(largest) * MIB),
      };
      return before ? api("put", "/templates/{id}", { at: { id: before.id }, body, base }) : api("post", "/templates", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before?.name ?? t("Add a template")} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && (
        <RemoveButton label={t("Delete template")} what={before.name} consequence={t("Users who were created from this template are not affected.")} onRemoved={close}
          remove={() => api("delete", "/templates/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <TextInput label={t("Name")} required value={name} readOnly={readOnly} onChange={(e) => setName(e.currentTarget.value)} error={fieldError(save.error, "name")} data-autofocus />
        <TextInput label={t("Description")} description={t("This description is copied to new users.")} value={description} readOnly={readOnly} onChange={(e) => setDescription(e.currentTarget.value)}
          error={fieldError(save.error, "description")} />
        {domains.length > 1 && (
          <Select label={t("Restrict to domain")} placeholder={t("any domain")} clearable value={domain} onChange={setDomain} disabled={readOnly}
            data={domains.map(domainOption)} />
        )}
        <GroupChoice label={t("Groups")} description={t("New users are added to these local groups.")} groups={groups} set={setGroups} readOnly={readOnly} error={fieldError(save.error, "groups")} />
        <SiteSelect placeholder={t("automatic|site")} value={site} onChange={setSite} readOnly={readOnly} error={fieldError(save.error, "site")} />
        <Textarea label={t("Additional addresses")} description={t("One pattern per line, using {name}, {given} and {surname}. Example: {given}.{surname}")} value={addresses} readOnly={readOnly}
          autosize minRows={1} onChange={(e) => setAddresses(e.currentTarget.value)} error={fieldError(save.error, "addresses")} autoCapitalize="none" spellCheck={false} />
        <NumberInput label={t("Mailbox quota (MB)")} description={t("0 means unlimited.")} placeholder={t("default")} value={quota} onChange={setQuota} min={0} readOnly={readOnly} />
        <NumberInput label={t("Maximum number of messages")} placeholder={t("unlimited")} value={items} onChange={setItems} min={0} allowDecimal={false} readOnly={readOnly} />
        <NumberInput label={t("Maximum outgoing message size (MB)")} placeholder={t("default")} value={largest} onChange={setLargest} min={0} readOnly={readOnly} />
        <Switch label={t("Restrict mail to the user’s own domain")} description={t("The user cannot send mail to other domains or receive mail from them.")} checked={inside} disabled={readOnly}
          onChange={(e) => setInside(e.currentTarget.checked)} />
        <MultiSelect label={t("Protocols to turn off")} data={PROTOCOLS} value={Object.keys(protocols).filter((key) => !protocols[key])} disabled={readOnly}
          onChange={(chosen) => setProtocols(Object.fromEntries(chosen.map((key) => [key, false])))} error={fieldError(save.error, "protocols")} />
        <Select label={t("Admin role")} data={RIGHTS} value={rights} allowDeselect={false} disabled={readOnly}
          onChange={(value) => setRights((value ?? "none") as Schemas["AdminRole"])} />
      </Stack>
    </Editor>
  );
}
