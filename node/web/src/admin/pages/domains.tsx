import { Badge, Button, Checkbox, Group, NumberInput, Stack, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { useDomains } from "../parts/accounts";
import { readableDomain } from "../parts/domain-name";
import { Editor } from "../../shared/parts/editor";
import { fieldError, Loaded } from "../../shared/parts/feedback";
import { LeaverMail } from "../parts/leaver";
import { MoveOut } from "../../shared/parts/move-out";
import { useOverride } from "../parts/override";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { ScriptForm } from "../parts/script";
import { Senders } from "../../shared/parts/senders";
import { useRights } from "../../shared/session";
import { Sortable } from "../parts/sortable";

type Domain = Schemas["DomainView"];

const MIB = 1048576;

export function DomainsPage() {
  const domains = useDomains();
  const rights = useRights();
  const [opened, setOpened] = useState<{ domain?: Domain } | null>(null);
  return (
    <Page title={t("Domains")} about={t("The cluster accepts mail for these domains. A username without a domain belongs to the primary domain.")}
      actions={rights.full && <Button onClick={() => setOpened({})}>{t("Add a domain")}</Button>}>
      <Loaded query={domains}>
        {(found) => (
          <Sortable label={t("Domains")} rows={found} rowKey={(domain) => domain.id} onOpen={(domain) => setOpened({ domain })}
            columns={[
              { title: t("Domain"), cell: (domain) => readableDomain(domain.name), by: true },
              { title: t("Role"), cell: (domain) => (domain.primary ? <Badge variant="light">{t("primary")}</Badge> : "—") },
              { title: t("Domain aliases"), cell: (domain) => domain.aliases.map(readableDomain).join(", ") || "—", by: true },
              { title: t("Accounts"), cell: (domain) => domain.accounts, by: true },
              { title: t("User limit"), cell: ({ users = 0, max_users }) => (max_users ? t("{users} of {max}", { users, max: max_users }) : "—") },
            ]} />
        )}
      </Loaded>
      {opened && <DomainEditor before={opened.domain} close={() => setOpened(null)} />}
    </Page>
  );
}

/** Shows what still uses the name of a domain or a domain alias. The confirmation is the request's `force`. */
function useNameInUse() {
  return useOverride(({ code, message }) => {
    if (code !== "domain_name_in_use") return undefined;
    return { title: t("Remove a name that is in use?"), action: t("Remove anyway"), consequence: <Text className="wrap">{message}</Text> };
  });
}

function DomainEditor({ before, close }: { before?: Domain; close: () => void }) {
  const base = useBase(before);
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const [name, setName] = useState(readableDomain(before?.name ?? ""));
  const [aliases, setAliases] = useState(before?.aliases.map(readableDomain).join("\n") ?? "");
  const [primary, setPrimary] = useState(before?.primary ?? false);
  const [description, setDescription] = useState(before?.description ?? "");
  const [maxUsers, setMaxUsers] = useState<number | string>(before?.max_users ?? "");
  const [maxMessageMib, setMaxMessageMib] = useState<number | string>(before?.max_message_bytes ? before.max_message_bytes / MIB : "");
  const inUse = useNameInUse();
  const save = useMutation({
    mutationFn: () => {
      const limits = { max_users: Number(maxUsers), max_message_bytes: Math.round(Number(maxMessageMib) * MIB) };
      const body = { name: name.trim(), aliases: lines(aliases), primary, description, ...limits };
      return before ? inUse.send((force) => api("put", "/domains/{id}", { at: { id: before.id }, body: { ...body, force }, base })) : api("post", "/domains", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? readableDomain(before.name) : t("Add a domain")} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && !before.primary && (
        <RemoveButton label={t("Delete domain")} what={readableDomain(before.name)} consequence={t("A domain can be deleted only if it has no accounts.")} onRemoved={close}
          remove={() => inUse.send((force) => api("delete", "/domains/{id}", { at: { id: before.id }, query: { force } }))} />
      )}>
      <Stack>
        <TextInput label={t("Domain")} description={before ? t("If you rename the domain, the old name still receives mail.") : t("For example, example.com")} value={name}
          readOnly={readOnly} required onChange={(e) => setName(e.currentTarget.value)} error={fieldError(save.error, "name")}
          autoCapitalize="none" spellCheck={false} data-autofocus />
        <Textarea label={t("Domain aliases")} description={t("One per line")} value={aliases} readOnly={readOnly} autosize minRows={2}
          onChange={(e) => setAliases(e.currentTarget.value)} error={fieldError(save.error, "aliases")} autoCapitalize="none" spellCheck={false} />
        <TextInput label={t("Description")} value={description} readOnly={readOnly} onChange={(e) => setDescription(e.currentTarget.value)} />
        <NumberInput label={t("Maximum number of users")} description={t("Disabled users and shared mailboxes count. Directory synchronisation can exceed the limit.")}
          placeholder={t("Unlimited")} value={maxUsers} onChange={setMaxUsers} min={0} allowDecimal={false} readOnly={readOnly} />
        <NumberInput label={t("Maximum outgoing message size (MB)")} description={t("This limit applies to users who have no size limit of their own.")}
          placeholder={t("default")} value={maxMessageMib} onChange={setMaxMessageMib} min={0} readOnly={readOnly} />
        <Group>
          <Checkbox label={t("Primary domain")} checked={primary} disabled={readOnly || before?.primary}
            onChange={(e) => setPrimary(e.currentTarget.checked)} />
        </Group>
        {before && <LeaverMail of={{ domain: before.id }} readOnly={readOnly} />}
        {before && (
          <Senders of={before.id} readOnly={readOnly} text={t("These lists apply to mail for this domain and take precedence over the global lists.")}
            load={() => api("get", "/domains/{id}/senders", { at: { id: before.id } })} save={(body, base) => api("put", "/domains/{id}/senders", { at: { id: before.id }, body, base })} />
        )}
        {before && (
          <ScriptForm of={before.id} label={t("Sieve script for this domain")} readOnly={readOnly} load={() => api("get", "/domains/{id}/script", { at: { id: before.id } })}
            save={(body, base) => api("put", "/domains/{id}/script", { at: { id: before.id }, body, base })} />
        )}
        {before && !readOnly && <MoveOut of={`/domains/${before.id}`} title={t("Export")} text={t("Download the mail, calendars and contacts of all mailboxes in this domain as one ZIP file. The export is recorded in the audit log.")} />}
      </Stack>
      {inUse.dialog}
    </Editor>
  );
}
