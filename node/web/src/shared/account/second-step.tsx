// The second step of a sign-in, which the two-factor policy can require after any first step.

import { Button, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQuery } from "@tanstack/react-query";
import { type FormEvent, type ReactNode, useState } from "react";

import { api } from "../api/client";
import { t } from "../language";
import { Loaded, ProblemAlert } from "../parts/feedback";
import type { WhoAmI } from "../session";
import { Key, RecoveryCodes } from "./second-factor";

interface Props {
  done: (who: WhoAmI) => unknown;
  cancel: () => void;
}

export default function SecondStep({ isEnrolment, ...props }: Props & { isEnrolment: boolean }): ReactNode {
  return isEnrolment ? <Enrolment {...props} /> : <Code {...props} />;
}

function Code({ done, cancel }: Props): ReactNode {
  const send = useMutation({ mutationFn: (code: string) => api("post", "/session/second-step/code", { body: { code } }), onSuccess: done });
  return (
    <CodeForm label={t("Verification code or recovery code")} busy={send.isPending} error={send.error} send={send.mutate} cancel={cancel}>
      <Text size="sm">{t("Your account requires two-factor authentication.")}</Text>
    </CodeForm>
  );
}

function Enrolment({ done, cancel }: Props): ReactNode {
  // Each request replaces the key, so it is sent only once.
  const key = useQuery({ queryKey: ["enrolment"], queryFn: () => api("post", "/session/second-step/enrolment"), staleTime: Infinity, gcTime: 0, retry: false });
  const confirm = useMutation({ mutationFn: (code: string) => api("put", "/session/second-step/enrolment", { body: { code } }) });
  const proceed = useMutation({ mutationFn: () => api("get", "/session"), onSuccess: done, onError: cancel });
  if (confirm.data) {
    return (
      <Stack>
        <RecoveryCodes codes={confirm.data.recovery_codes} />
        <Button loading={proceed.isPending} onClick={() => proceed.mutate()}>{t("Continue")}</Button>
      </Stack>
    );
  }
  return (
    <CodeForm label={t("Verification code")} busy={confirm.isPending} error={confirm.error} send={confirm.mutate} cancel={cancel}>
      <Text size="sm">{t("Your account requires two-factor authentication.")} {t("You need an authenticator app on your phone, such as Aegis, Google Authenticator or your password manager.")}</Text>
      <Loaded query={key}>{(made) => <Key made={made} />}</Loaded>
    </CodeForm>
  );
}

function CodeForm(props: { label: string; busy: boolean; error: unknown; send: (code: string) => void; cancel: () => void; children: ReactNode }): ReactNode {
  const [code, setCode] = useState("");
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    props.send(code.trim());
    setCode("");
  };
  return (
    <form onSubmit={submit}>
      <Stack>
        {props.children}
        <TextInput label={props.label} value={code} onChange={(e) => setCode(e.currentTarget.value)} autoComplete="one-time-code" autoCapitalize="none" spellCheck={false} required withAsterisk={false} autoFocus />
        <ProblemAlert error={props.error} />
        <Button type="submit" loading={props.busy}>{t("Sign in")}</Button>
        <Button variant="default" onClick={props.cancel}>{t("Cancel")}</Button>
      </Stack>
    </form>
  );
}
