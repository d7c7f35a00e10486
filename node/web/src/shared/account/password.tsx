import { Alert, Button, Group, Paper, PasswordInput, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type FormEvent, useState } from "react";

import { api, type Schemas } from "../api/client";
import { when } from "../format";
import { t } from "../language";
import { fieldError, Loaded, ProblemAlert } from "../parts/feedback";
import { isReady, NewPasswordFields, noNewPassword } from "../parts/new-password";
import { wantsCode } from "../parts/proof";

type Own = Schemas["OwnPasswordView"];

/** The own password, wherever it lives. */
export function ChangePassword({ name }: { name: string }) {
  const own = useQuery({ queryKey: ["own-password"], queryFn: () => api("get", "/session/password") });
  return (
    <Paper withBorder p="md">
      <Stack>
        <Title order={2} size="h4">{t("Change your password")}</Title>
        <Loaded query={own}>
          {(found) => found.can_change
            ? <Form name={name} own={found} />
            : <Text size="sm">{t("Your password is managed by the company’s directory. Change it on a domain computer, or ask your administrator.")}</Text>}
        </Loaded>
      </Stack>
    </Paper>
  );
}

function about(own: Own): string {
  const parts = [
    own.in_directory ? t("This also changes the password that you use to sign in to your computer.") : "",
    t("A new password also ends your app passwords."),
    own.changed ? t("Last changed {time}.", { time: when(own.changed) }) : "",
    own.expires ? t("Expires {time}.", { time: when(own.expires) }) : "",
  ];
  return parts.filter(Boolean).join(" ");
}

function Form({ name, own }: { name: string; own: Own }) {
  const queries = useQueryClient();
  const [old, setOld] = useState("");
  const [password, setPassword] = useState(noNewPassword);
  const [code, setCode] = useState("");
  const [asksForCode, setAsksForCode] = useState(false);
  const change = useMutation({
    mutationFn: () => api("put", "/session/password", { body: { old, new: password.next, code: code.trim() } }),
    onSuccess: async () => {
      setOld("");
      setPassword(noNewPassword);
      setCode("");
      await queries.invalidateQueries({ queryKey: ["own-password"] });
    },
    onError: (error) => {
      setCode("");
      if (wantsCode(error)) setAsksForCode(true);
    },
  });
  const ready = old !== "" && isReady(password, name, own.in_directory);
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (ready) change.mutate();
  };
  return (
    <form onSubmit={submit}>
      <Stack>
        {about(own) && <Text size="sm" c="dimmed">{about(own)}</Text>}
        <PasswordInput label={t("Current password")} value={old} onChange={(e) => setOld(e.currentTarget.value)} autoComplete="current-password"
          error={wantsCode(change.error) ? undefined : fieldError(change.error, "old")} />
        <NewPasswordFields password={password} set={setPassword} name={name} rules={own.rules} inDirectory={own.in_directory} error={fieldError(change.error, "new")} />
        {asksForCode && (
          <TextInput label={t("Verification code or recovery code")} value={code} onChange={(e) => setCode(e.currentTarget.value)}
            autoComplete="one-time-code" autoCapitalize="none" spellCheck={false} error={fieldError(change.error, "code")} />
        )}
        <ProblemAlert error={change.error} />
        {change.isSuccess && <Alert color="green" variant="light" role="status" title={t("Your password has been changed")} />}
        <Group><Button type="submit" loading={change.isPending} disabled={!ready}>{t("Change")}</Button></Group>
      </Stack>
    </form>
  );
}
