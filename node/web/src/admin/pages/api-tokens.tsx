import { Button, NativeSelect, NumberInput, Text, Textarea, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactElement, useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { lines, when } from "../../shared/format";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Empty, fieldError, Loaded } from "../../shared/parts/feedback";
import { ShownOnce } from "../../shared/parts/once";
import { Page } from "../../shared/parts/page";
import { RemoveButton } from "../../shared/parts/remove";
import { RIGHTS, rightsLabel, useSession } from "../../shared/session";
import { Sortable } from "../parts/sortable";

type Token = Schemas["ApiTokenView"];
type Role = Token["role"];

const QUERY_KEY = ["api-tokens"];
const DEFAULT_DAYS = 365;

export function ApiTokensPage(): ReactElement {
  const tokens = useQuery({ queryKey: QUERY_KEY, queryFn: () => api("get", "/api-tokens") });
  const [isAdding, setAdding] = useState(false);
  return (
    <Page title={t("API tokens")} about={t("Scripts and the remote command line authenticate with a token instead of a password. A token never has more rights than its owner.")}
      actions={<Button onClick={() => setAdding(true)}>{t("Create a token")}</Button>}>
      <Loaded query={tokens}>{(rows) => (rows.length === 0 ? <Empty title={t("There are no API tokens")} /> : <TokenList tokens={rows} />)}</Loaded>
      {isAdding && <NewToken close={() => setAdding(false)} />}
    </Page>
  );
}

function TokenList({ tokens }: { tokens: Token[] }): ReactElement {
  return (
    <Sortable label={t("API tokens")} rows={tokens} rowKey={(token) => token.id}
      columns={[
        { title: t("Name"), cell: (token) => token.name, by: true },
        { title: t("Owner"), cell: (token) => token.owner_name, by: true },
        { title: t("Admin role"), cell: (token) => rightsLabel(token.effective_rights), by: true },
        { title: t("Networks"), cell: (token) => token.networks.join(", ") || "—" },
        { title: t("Valid until"), cell: (token) => <Expiry at={token.expires} />, by: (token) => token.expires },
        { title: t("Last used"), cell: (token) => (token.last_used ? `${when(token.last_used)} (${token.last_address})` : "—"), by: (token) => token.last_used ?? 0 },
        { title: t("Actions"), cell: (token) => <Revoke token={token} /> },
      ]} />
  );
}

function Expiry({ at }: { at: number }): ReactElement | string {
  return at > Date.now() ? when(at) : <Text span inherit fw={600}>{t("Expired on {date}", { date: when(at) })}</Text>;
}

function Revoke({ token }: { token: Token }): ReactElement | null {
  const session = useSession().data;
  if (session?.rights !== "full" && session?.id !== token.owner) return null;
  return (
    <RemoveButton label={t("Revoke")} what={token.name} consequence={t("Scripts that use this token stop working immediately.")}
      remove={() => api("delete", "/api-tokens/{id}", { at: { id: token.id } })} onRemoved={() => {}} />
  );
}

function NewToken({ close }: { close: () => void }): ReactElement {
  const queries = useQueryClient();
  const own = useSession().data?.rights ?? "none";
  const roles = RIGHTS.filter(({ value }) => (own === "full" ? value !== "none" : value === own));
  const [name, setName] = useState("");
  const [role, setRole] = useState<Role>(own === "full" ? "read_only" : own);
  const [days, setDays] = useState<number | string>(DEFAULT_DAYS);
  const [networks, setNetworks] = useState("");
  const create = useMutation({
    mutationFn: () => api("post", "/api-tokens", { body: { name, role, valid_days: Number(days), networks: lines(networks) } }),
    onSuccess: () => queries.invalidateQueries({ queryKey: QUERY_KEY }),
    // The secret must not stay in the cache after the dialog is closed.
    gcTime: 0,
  });
  if (create.data) {
    return (
      <Editor title={create.data.name} opened onClose={close} keep>
        <ShownOnce label={t("API token")} value={create.data.token} about={t("Copy the token now, and store it like a password.")} />
      </Editor>
    );
  }
  return (
    <Editor title={t("Create a token")} opened onClose={close} onSave={() => create.mutate()} save={t("Create")} busy={create.isPending} error={create.error}>
      <TextInput label={t("Name")} description={t("The audit log shows this name with each change that the token makes.")} required data-autofocus
        value={name} onChange={(event) => setName(event.currentTarget.value)} error={fieldError(create.error, "name")} />
      <NativeSelect label={t("Admin role")} data={roles} value={role} onChange={(event) => setRole(event.currentTarget.value as Role)} error={fieldError(create.error, "role")} />
      <NumberInput label={t("Validity in days")} min={1} allowDecimal={false} hideControls value={days} onChange={setDays} error={fieldError(create.error, "valid_days")} />
      <Textarea label={t("Allowed networks")} description={t("One IP address or network per line. An empty list allows all addresses.")} autosize minRows={2} spellCheck={false}
        value={networks} onChange={(event) => setNetworks(event.currentTarget.value)} error={fieldError(create.error, "networks")} />
    </Editor>
  );
}
