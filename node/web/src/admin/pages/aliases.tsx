import { Alert, Badge, Stack, Text, Textarea } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { t } from "../../shared/language";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount, useDomains } from "../parts/accounts";
import { AddressConflicts } from "../parts/address-conflicts";
import { fieldError } from "../../shared/parts/feedback";
import { Editor } from "../../shared/parts/editor";
import { RemoveButton } from "../../shared/parts/remove";
import { DeadTargets } from "../parts/dead-targets";
import { useFound } from "../parts/found";
import { useTakeOver } from "../parts/override";
import { useRights } from "../../shared/session";
import { ForAccount } from "../parts/permissions";
import { RuleTargetWarning } from "../parts/rule-target-warning";

type Alias = Schemas["AliasView"];

export function AliasesPage() {
  return (
    <AccountsPage<Alias>
      title={t("Aliases")}
      about={t("An alias delivers mail to one or more other addresses. The wildcard * matches any characters and ? matches one. An exact name takes precedence over a pattern.")}
      kind="aliases"
      notice={<AddressConflicts />}
      add={t("Add an alias")}
      load={(query) => api("get", "/aliases", { query })}
      columns={[
        { title: t("Alias"), cell: (alias) => alias.mail, by: "mail" },
        { title: t("Delivers to"), cell: (alias) => <Targets alias={alias} />, by: "targets" },
        { title: t("Description"), cell: (alias) => alias.description || "—", by: "description" },
      ]}
      editor={(opened, close) => <Loader id={opened.id} close={close} />}
    />
  );
}

function Targets({ alias: { targets, dead_targets: dead } }: { alias: Alias }) {
  const warning = dead.some((one) => one.removed) ? t("delivers to a deleted user") : t("delivers to an unknown address");
  return <>{targets.join(", ")} {dead.length > 0 && <Badge color="gray" variant="light" tt="none">{warning}</Badge>}</>;
}

function Loader({ id, close }: { id?: string; close: () => void }) {
  const found = useFound("aliases", id, (at) => api("get", "/aliases/{id}", { at }), t("Alias"), close);
  if (!id) return <AliasEditor close={close} />;
  return found.data ? <ForAccount id={id}><AliasEditor before={found.data} close={close} /></ForAccount> : found.waiting;
}

/** Returns the targets in the given domains for which mail would be rejected. External addresses cannot be checked. */
async function unknownTargets(targets: string[], own: Schemas["DomainView"], domains: Schemas["DomainView"][]): Promise<string[]> {
  const suffixes = domains.flatMap((domain) => [domain.name, ...domain.aliases]).map((name) => `@${name}`);
  const addresses = new Set(targets.map((target) => (target.includes("@") ? target : `${target}@${own.name}`)));
  const local = [...addresses].filter((address) => suffixes.some((suffix) => address.toLowerCase().endsWith(suffix)));
  const results = await Promise.all(local.map((address) => api("get", "/resolve", { query: { address } })));
  return results.filter((result) => !result.accepted).map((result) => result.address);
}

function AliasEditor({ before, close }: { before?: Alias; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const [account, setAccount] = useState(before ? accountForm(before) : { ...newAccount, published: false });
  const [targets, setTargets] = useState(before?.targets.join("\n") ?? "");
  const domains = useDomains().data ?? [];
  const takeOver = useTakeOver();
  const save = useMutation({
    mutationFn: () => {
      const body = { ...accountInput(account, before), targets: lines(targets) };
      return takeOver.send((take_over) => (before ? api("put", "/aliases/{id}", { at: { id: before.id }, body: { ...body, take_over } }) : api("post", "/aliases", { body: { ...body, take_over } })));
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  // The server accepts any target, because its account may be created later. New targets are therefore checked here first.
  const check = useMutation({
    mutationFn: async () => {
      const own = domains.find((one) => (account.domain ? one.id === account.domain : one.primary)) ?? domains[0];
      return own ? unknownTargets(lines(targets).filter((target) => !before?.targets.includes(target)), own, domains) : [];
    },
    onSuccess: (unknown) => void (unknown.length === 0 && save.mutate()),
  });
  const unknown = check.data ?? [];
  return (
    <Editor title={before ? before.mail : t("Add an alias")} opened onClose={close} busy={check.isPending || save.isPending} error={check.error ?? save.error}
      save={unknown.length > 0 ? t("Save anyway") : undefined} onSave={readOnly ? undefined : () => (unknown.length > 0 ? save : check).mutate()}
      extra={before && !readOnly && (
        <RemoveButton label={t("Delete alias")} what={before.mail} consequence={<>{t("Mail to this address will be rejected, unless another alias matches it.")}<RuleTargetWarning accounts={[before.id]} /></>} onRemoved={close}
          remove={() => api("delete", "/aliases/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={(next) => { if (next.domain !== account.domain) check.reset(); setAccount(next); }} before={before} error={save.error} readOnly={readOnly} nameLabel={t("Alias")}
          nameHelp={t("The part before the @. Enter * for a catch-all alias.")} withDisplayName={false} />
        <Textarea label={t("Delivers to")} description={t("One per line: a name in the same domain, or a full internal or external address.")} required
          value={targets} readOnly={readOnly} autosize minRows={2} onChange={(e) => { check.reset(); setTargets(e.currentTarget.value); }}
          error={fieldError(save.error, "targets")} autoCapitalize="none" spellCheck={false} />
        {unknown.length > 0 && (
          <Alert color="yellow" variant="light" role="alert">
            {unknown.map((address) => <Text key={address} size="sm" className="wrap">{t("{address} does not receive mail. Check the spelling.", { address })}</Text>)}
          </Alert>
        )}
        {before && <DeadTargets targets={before.dead_targets} />}
      </Stack>
      {takeOver.dialog}
    </Editor>
  );
}
