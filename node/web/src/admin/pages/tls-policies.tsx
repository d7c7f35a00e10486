import { Button, Select, Switch, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, Problem, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { ConfirmButton } from "../../shared/parts/confirm-button";
import { Editor } from "../../shared/parts/editor";
import { Empty, Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";

type Entry = Schemas["TlsPolicyView"];
type Policy = Schemas["TlsPolicyInput"];

const QUERY_KEY = ["tls-policies"];
const LEVELS = [
  { value: "encrypt", label: t("Encryption with any certificate") },
  { value: "verify", label: t("Encryption with a trusted certificate") },
];

const levelLabel = ({ policy }: Entry): string => LEVELS.find((level) => level.value === policy?.level)?.label ?? t("The policy is unreadable");
const yesOrNo = (value?: boolean): string => (value ? t("Yes") : t("No"));

export function TlsPoliciesPage(): ReactElement {
  const readOnly = !useRights().full;
  const entries = useQuery({ queryKey: QUERY_KEY, queryFn: () => api("get", "/tls-policies") });
  const [opened, setOpened] = useState<Entry | null>(null);
  return (
    <Page title={t("Required TLS")} about={t("Mail for these partner domains is never sent without TLS. It stays in the queue, and bounces when it expires.")}
      actions={!readOnly && <Button onClick={() => setOpened({ domain: "" })}>{t("Add a partner domain")}</Button>}>
      <Loaded query={entries}>
        {(rows) => rows.length === 0 ? <Empty title={t("No domain requires TLS")} /> : (
          <Listing label={t("Required TLS")} rows={rows} rowKey={(row) => row.domain} onOpen={setOpened}
            columns={[
              { title: t("Domain"), cell: (row) => row.domain },
              { title: t("Security level"), cell: levelLabel },
              { title: t("Include subdomains"), cell: (row) => yesOrNo(row.policy?.subdomains) },
              { title: t("Reject inbound mail without TLS"), cell: (row) => yesOrNo(row.policy?.inbound) },
            ]} />
        )}
      </Loaded>
      {opened && <PolicyEditor entry={opened} readOnly={readOnly} onClose={() => setOpened(null)} />}
    </Page>
  );
}

function PolicyEditor({ entry, readOnly, onClose }: { entry: Entry; readOnly: boolean; onClose: () => void }): ReactElement {
  const queries = useQueryClient();
  const isNew = entry.domain === "";
  const base = useBase(isNew ? undefined : entry, { listedBy: "domain", part: "policy" });
  const [domain, setDomain] = useState(entry.domain);
  const [policy, setPolicy] = useState<Policy>(entry.policy ?? { level: "encrypt" });
  const save = useMutation({
    mutationFn: async (body: Policy | null): Promise<void> => {
      const at = { domain: domain.trim() };
      if (at.domain === "") throw new Problem(0, "invalid", t("Enter the partner domain."));
      await (body ? api("put", "/tls-policies/{domain}", { at, body, base }) : api("delete", "/tls-policies/{domain}", { at }));
      await queries.invalidateQueries({ queryKey: QUERY_KEY });
    },
    onSuccess: onClose,
  });
  const verifies = policy.level === "verify";
  return (
    <Editor title={isNew ? t("Add a partner domain") : entry.domain} opened onClose={onClose} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate({ ...policy, ca: verifies ? policy.ca : "" })}
      extra={!isNew && !readOnly && <ConfirmButton label={t("Remove")} consequence={t("TLS will no longer be required for this partner by this policy.")} onConfirm={() => save.mutate(null)} />}>
      {isNew && <TextInput label={t("Domain")} required value={domain} onChange={(e) => setDomain(e.currentTarget.value)} data-autofocus />}
      <Select label={t("Security level")} data={LEVELS} value={policy.level} allowDeselect={false} readOnly={readOnly}
        onChange={(value) => setPolicy({ ...policy, level: value === "verify" ? "verify" : "encrypt" })} />
      {verifies && (
        <Textarea label={t("CA certificates of the partner (PEM)")} description={t("If this field is empty, the public CAs are trusted.")} autosize minRows={2} maxRows={8}
          spellCheck={false} value={policy.ca ?? ""} readOnly={readOnly} onChange={(e) => setPolicy({ ...policy, ca: e.currentTarget.value })} />
      )}
      <Switch label={t("Include subdomains")} checked={policy.subdomains ?? false} disabled={readOnly} onChange={(e) => setPolicy({ ...policy, subdomains: e.currentTarget.checked })} />
      <Switch label={t("Reject inbound mail without TLS")} checked={policy.inbound ?? false} disabled={readOnly} onChange={(e) => setPolicy({ ...policy, inbound: e.currentTarget.checked })} />
    </Editor>
  );
}
