import { Badge, Button, Code, CopyButton, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { QRCodeSVG } from "qrcode.react";
import { useState } from "react";

import { api, type Schemas } from "../api/client";
import { plural, t } from "../language";
import { fieldError } from "../parts/feedback";
import { Editor } from "../parts/editor";
import { ShownOnce } from "../parts/once";
import { noProof, ProofFields } from "../parts/proof";

/** Below so many recovery codes new ones are worth a thought. */
const FEW = 4;

/** A code of the telephone besides the password, on these pages. */
export function SecondFactor({ state }: { state: Schemas["CredentialsView"] }) {
  const [dialog, setDialog] = useState<"on" | "off" | null>(null);
  const close = () => setDialog(null);
  return (
    <Paper withBorder p="md">
      <Stack gap="xs">
        <Group justify="space-between">
          <Title order={2} size="h4">{t("Two-factor authentication")}</Title>
          <Badge color={state.totp ? "green" : "gray"} variant="light">{state.totp ? t("on") : t("off")}</Badge>
        </Group>
        {state.totp ? (
          <Text size="sm">
            {t("Signing in with a browser requires a code from your authenticator app.")} {plural(state.recovery_codes, "{n} recovery code is left.", "{n} recovery codes are left.")}
            {state.recovery_codes < FEW && ` ${t("To get new codes, turn two-factor authentication off and on again.")}`}
          </Text>
        ) : (
          <Text size="sm">{t("Protect your account against a stolen password: signing in with a browser also requires a code from your phone. Mail clients then need app passwords.")}</Text>
        )}
        <Group>
          {state.totp
            ? <Button variant="default" onClick={() => setDialog("off")}>{t("Turn off")}</Button>
            : <Button variant="default" onClick={() => setDialog("on")}>{t("Turn on")}</Button>}
        </Group>
      </Stack>
      {dialog === "on" && <TurnOn close={close} />}
      {dialog === "off" && <TurnOff close={close} />}
    </Paper>
  );
}

function TurnOn({ close }: { close: () => void }) {
  const queries = useQueryClient();
  const [proof, setProof] = useState(noProof);
  const [code, setCode] = useState("");
  const begin = useMutation({ mutationFn: () => api("post", "/session/totp", { body: { ...proof, code: proof.code.trim() } }) });
  const confirm = useMutation({
    mutationFn: () => api("put", "/session/totp", { body: { code: code.trim() } }),
    onSuccess: () => queries.invalidateQueries(),
    onError: () => setCode(""),
  });
  if (confirm.data) {
    return (
      <Editor title={t("Two-factor authentication is on")} opened onClose={close} keep>
        <RecoveryCodes codes={confirm.data.recovery_codes} />
        <Text size="sm">{t("Your sessions in other browsers have ended.")}</Text>
      </Editor>
    );
  }
  if (begin.data) {
    return (
      <Editor title={t("Set up two-factor authentication")} opened onClose={close} busy={confirm.isPending} error={confirm.error} save={t("Turn on")} onSave={() => confirm.mutate()}>
        <Key made={begin.data} />
        <TextInput label={t("Verification code")} value={code} onChange={(e) => setCode(e.currentTarget.value)} inputMode="numeric" required withAsterisk={false}
          autoComplete="one-time-code" error={fieldError(confirm.error, "code")} data-autofocus />
      </Editor>
    );
  }
  return (
    <Editor title={t("Set up two-factor authentication")} opened onClose={close} busy={begin.isPending} error={begin.error} save={t("Continue")} onSave={() => begin.mutate()}>
      <Text size="sm">{t("You need an authenticator app on your phone, such as Aegis, Google Authenticator or your password manager.")}</Text>
      <ProofFields proof={proof} set={setProof} withCode={false} error={begin.error} />
    </Editor>
  );
}

export function RecoveryCodes({ codes }: { codes: string[] }) {
  return (
    <ShownOnce label={t("Recovery codes")} value={codes.join("\n")} file="posthouse-recovery-codes.txt"
      about={t("If you lose your phone, you can use each code once instead of a verification code. Print the codes or store them in a password manager.")} />
  );
}

/** The key for the telephone: to scan, or to type. */
export function Key({ made }: { made: Schemas["NewTotpView"] }) {
  return (
    <Group align="flex-start" wrap="wrap">
      <Paper p="xs" bg="white"><QRCodeSVG value={made.uri} size={192} level="M" title={t("QR code with the key")} /></Paper>
      <Stack gap="xs" flex={1} miw={220}>
        <Text size="sm">{t("Scan the code with the authenticator app, or enter the key manually:")}</Text>
        <Code block className="pre" aria-label={t("Key")}>{made.secret.match(/.{1,4}/g)?.join(" ")}</Code>
        <Group>
          <CopyButton value={made.secret}>
            {({ copied, copy }) => <Button size="xs" variant="default" onClick={copy}>{copied ? t("Copied") : t("Copy the key")}</Button>}
          </CopyButton>
        </Group>
      </Stack>
    </Group>
  );
}

function TurnOff({ close }: { close: () => void }) {
  const queries = useQueryClient();
  const [proof, setProof] = useState(noProof);
  const off = useMutation({
    mutationFn: () => api("post", "/session/totp/off", { body: { ...proof, code: proof.code.trim() } }),
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
    onError: () => setProof({ ...proof, code: "" }),
  });
  return (
    <Editor title={t("Disable two-factor authentication")} opened onClose={close} busy={off.isPending} error={off.error} save={t("Turn off")} onSave={() => off.mutate()}>
      <Text size="sm">{t("You will sign in with your password alone, and your recovery codes will stop working.")}</Text>
      <ProofFields proof={proof} set={setProof} withCode error={off.error} />
    </Editor>
  );
}
