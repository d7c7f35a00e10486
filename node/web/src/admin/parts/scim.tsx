import { Alert, Button, Select, Stack, Switch, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Confirm, fieldError } from "../../shared/parts/feedback";
import { ShownOnce } from "../../shared/parts/once";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";
import { AccountRulesPanel } from "../pages/account-rules/editor";
import { useDomains } from "./accounts";
import { domainOption } from "./domain-name";

type Credentials = Schemas["ScimCredentials"];

/** Adds or edits a directory connection whose accounts a SCIM client provisions. */
export function ScimEditor({ before, close }: { before?: Schemas["SourceView"]; close: () => void }) {
  const base = useBase(before);
  const queries = useQueryClient();
  const readOnly = !useRights().full;
  const domains = useDomains().data ?? [];
  const [name, setName] = useState(before?.name ?? "Entra ID");
  const [domain, setDomain] = useState<string | null>(before?.domain ?? null);
  const [enabled, setEnabled] = useState(before?.enabled ?? true);
  const [credentials, setCredentials] = useState<Credentials>();
  const save = useMutation({
    mutationFn: async () => {
      if (!before) return setCredentials(await api("post", "/sources/scim", { body: { name, domain } }));
      await api("put", "/sources/{id}", { at: { id: before.id }, body: { ...before, name, enabled }, base });
      close();
    },
    onSuccess: () => queries.invalidateQueries(),
  });
  if (credentials) {
    return (
      <Editor title={name} opened keep onClose={close}>
        <TenantUrl url={credentials.tenant_url} />
        <ShownOnce label={t("Secret token")} value={credentials.token} about={t("Enter the tenant URL and this token in the provisioning settings of Entra ID.")} />
      </Editor>
    );
  }
  return (
    <Editor title={before?.name ?? t("Add Entra ID (SCIM)")} opened wide={Boolean(before)} onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && (
        <>
          <RemoveButton what={before.name} consequence={t("The accounts from this directory will be disabled. The accounts and their mailboxes are not deleted.")} onRemoved={close}
            remove={() => api("delete", "/sources/{id}", { at: { id: before.id } })} />
          <RegenerateButton id={before.id} onIssued={setCredentials} />
        </>
      )}>
      <Stack>
        {before?.conflicts?.map(({ message, remedy }) => <Alert key={message} color="yellow" variant="light" title={said(message)}>{said(remedy)}</Alert>)}
        <TextInput label={t("Connection name")} required value={name} readOnly={readOnly} onChange={(e) => setName(e.currentTarget.value)} error={fieldError(save.error, "name")} />
        {domains.length > 1 && (
          <Select label={t("Mail domain")} description={t("For groups, and for users whose user principal name is not in a hosted domain")}
            data={domains.map(domainOption)} disabled={!!before} allowDeselect={false}
            value={domain ?? domains.find((one) => one.primary)?.id ?? null} onChange={setDomain} />
        )}
        {before?.tenant_url && <TenantUrl url={before.tenant_url} />}
        {before && <Switch label={t("Accept provisioning requests")} checked={enabled} disabled={readOnly} onChange={(e) => setEnabled(e.currentTarget.checked)} />}
        {before && <AccountRulesPanel source={before} readOnly={readOnly} />}
      </Stack>
    </Editor>
  );
}

function TenantUrl({ url }: { url: string }) {
  return <TextInput label={t("Tenant URL")} value={url} readOnly onFocus={(e) => e.currentTarget.select()} />;
}

function RegenerateButton({ id, onIssued }: { id: string; onIssued: (credentials: Credentials) => void }) {
  const [confirming, setConfirming] = useState(false);
  const regenerate = useMutation({ mutationFn: () => api("post", "/sources/{id}/token", { at: { id } }), onSuccess: (issued) => onIssued(issued) });
  return (
    <>
      <Button variant="default" onClick={() => setConfirming(true)}>{t("Regenerate token")}</Button>
      <Confirm opened={confirming} title={t("Regenerate token")} action={t("Regenerate token")} busy={regenerate.isPending} error={regenerate.error}
        onConfirm={() => regenerate.mutate()} onClose={() => setConfirming(false)}>
        <Text>{t("The current token stops working immediately. Provisioning fails until you enter the new token in Entra ID.")}</Text>
      </Confirm>
    </>
  );
}
