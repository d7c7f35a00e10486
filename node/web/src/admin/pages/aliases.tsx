import { Badge, Stack, Textarea } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines } from "../../shared/format";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount } from "../parts/accounts";
import { fieldError } from "../../shared/parts/feedback";
import { Editor } from "../../shared/parts/editor";
import { RemoveButton } from "../../shared/parts/remove";
import { DeadTargets } from "../parts/dead-targets";
import { useFound } from "../parts/found";
import { useRights } from "../../shared/session";

type Alias = Schemas["AliasView"];

export function AliasesPage() {
  return (
    <AccountsPage<Alias>
      title="Aliases"
      about="An alias delivers mail to one or more other addresses. The wildcard * matches any characters and ? matches one. An exact name takes precedence over a pattern."
      kind="aliases"
      add="Add an alias"
      load={(query) => api("get", "/aliases", { query })}
      columns={[
        { title: "Alias", cell: (alias) => alias.mail, by: "mail" },
        { title: "Delivers to", cell: (alias) => <Targets alias={alias} />, by: "targets" },
        { title: "Description", cell: (alias) => alias.description || "—", by: "description" },
      ]}
      editor={(opened, close) => <Loader id={opened.id} close={close} />}
    />
  );
}

function Targets({ alias: { targets, dead_targets: dead } }: { alias: Alias }) {
  const warning = dead.some((one) => one.removed) ? "delivers to a deleted user" : "delivers to an unknown address";
  return <>{targets.join(", ")} {dead.length > 0 && <Badge color="gray" variant="light" tt="none">{warning}</Badge>}</>;
}

function Loader({ id, close }: { id?: string; close: () => void }) {
  const found = useFound("aliases", id, (at) => api("get", "/aliases/{id}", { at }), "Alias", close);
  if (!id) return <AliasEditor close={close} />;
  return found.data ? <AliasEditor before={found.data} close={close} /> : found.waiting;
}

function AliasEditor({ before, close }: { before?: Alias; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const [account, setAccount] = useState(before ? accountForm(before) : { ...newAccount, published: false });
  const [targets, setTargets] = useState(before?.targets.join("\n") ?? "");
  const save = useMutation({
    mutationFn: () => {
      const body = { ...accountInput(account, before), targets: lines(targets) };
      return before ? api("put", "/aliases/{id}", { at: { id: before.id }, body }) : api("post", "/aliases", { body });
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? before.mail : "Add an alias"} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && (
        <RemoveButton label="Delete alias" what={before.mail} consequence="Mail to this address will be rejected, unless another alias matches it." onRemoved={close}
          remove={() => api("delete", "/aliases/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel="Alias"
          nameHelp="The part before the @. Enter * for a catch-all alias." withDisplayName={false} />
        <Textarea label="Delivers to" description="One per line: a name in the same domain, or a full internal or external address." required
          value={targets} readOnly={readOnly} autosize minRows={2} onChange={(e) => setTargets(e.currentTarget.value)}
          error={fieldError(save.error, "targets")} autoCapitalize="none" spellCheck={false} />
        {before && <DeadTargets targets={before.dead_targets} />}
      </Stack>
    </Editor>
  );
}
