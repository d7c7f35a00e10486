// The state of the OpenID Connect provider, and the trial sign-in.

import { Alert, Badge, Button, Code, Group, Paper, Stack, Text, Title } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { api, type Schemas, sentence } from "../../../shared/api/client";
import { said, t } from "../../../shared/language";
import { oidcOutcome, startOidcTrial } from "../../../shared/oidc";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Page } from "../../../shared/parts/page";
import { useRights, useSession } from "../../../shared/session";
import { ProviderEditor } from "./provider-editor";

export function OidcPage(): ReactNode {
  const provider = useQuery({ queryKey: ["oidc"], queryFn: () => api("get", "/oidc") });
  const [editing, setEditing] = useState(false);
  const trial = useMutation({ mutationFn: startOidcTrial });
  const isConfigured = provider.data?.configured;
  const actions = (
    <>
      {isConfigured && <Button variant="default" loading={trial.isPending} onClick={() => trial.mutate()}>{t("Trial sign-in")}</Button>}
      <Button disabled={!provider.data} onClick={() => setEditing(true)}>{isConfigured ? t("Change") : t("Set up a provider")}</Button>
    </>
  );
  return (
    <Page title={t("OpenID Connect")} about={t("Users can sign in to webmail and the admin console with Microsoft Entra ID, Keycloak, AD FS, authentik or another identity provider.")} actions={useRights().full && actions}>
      <ProblemAlert error={trial.error ?? oidcOutcome.error} />
      <Loaded query={provider}>{(found) => <Provider provider={found} />}</Loaded>
      {oidcOutcome.trial && <Trial trial={oidcOutcome.trial} />}
      {editing && provider.data && <ProviderEditor before={provider.data} close={() => setEditing(false)} />}
    </Page>
  );
}

function Provider({ provider: { configured, settings, redirect_uris } }: { provider: Schemas["OidcProviderView"] }): ReactNode {
  // A sign-in returns to the origin at which it began, and the console may be open at another one.
  const uris = [...new Set([...redirect_uris, `${location.origin}/admin/`])];
  return (
    <Stack>
      {configured ? (
        <Paper withBorder p="md">
          <Group justify="space-between">
            <Title order={2} size="h4" className="wrap">{settings.name}</Title>
            <Badge color={settings.enabled ? "green" : "gray"} variant="light">{settings.enabled ? t("on") : t("off")}</Badge>
          </Group>
          <Text size="sm" className="wrap">{settings.issuer}</Text>
        </Paper>
      ) : <Empty title={t("No identity provider is configured")} />}
      <Text size="sm">{t("Register a web application with these redirect URIs at the provider:")}</Text>
      <Code block className="pre">{uris.join("\n")}</Code>
    </Stack>
  );
}

function Trial({ trial }: { trial: Schemas["OidcTrialView"] }): ReactNode {
  const id = useSession().data?.id ?? "";
  const link = useMutation({ mutationFn: (subject: string) => api("put", "/users/{id}/oidc-link", { at: { id }, body: { subject } }) });
  return (
    <Stack>
      <Title order={2} size="h4">{t("Result of the trial sign-in")}</Title>
      {link.isSuccess ? <Alert color="green" variant="light" role="status">{t("This user can now sign in to your account.")}</Alert> : (
        <Alert color={trial.account ? "green" : "yellow"} variant="light" role="status">
          {trial.account ? t("This user would sign in as {name}.", { name: trial.account }) : said(sentence(trial.problem ?? ""))}{" "}
          {trial.multi_factor ? t("The sign-in counts as two-factor authentication.") : t("The sign-in does not count as two-factor authentication.")}
        </Alert>
      )}
      {!trial.account && trial.subject && !link.isSuccess && (
        <Group><Button variant="default" loading={link.isPending} onClick={() => link.mutate(trial.subject ?? "")}>{t("Link this user to my account")}</Button></Group>
      )}
      <ProblemAlert error={link.error} />
      <Code block className="pre" aria-label={t("Claims")}>{JSON.stringify(trial.claims, null, 2)}</Code>
    </Stack>
  );
}
