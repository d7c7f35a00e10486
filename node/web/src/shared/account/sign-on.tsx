import { Alert, Button, Checkbox, Divider, PasswordInput, Stack, Text, TextInput } from "@mantine/core";
import { useMutation } from "@tanstack/react-query";
import { type FormEvent, lazy, Suspense, useEffect, useState } from "react";

import { api, Problem } from "../api/client";
import { plural, said, t } from "../language";
import { oidcOutcome, startOidc } from "../oidc";
import { fieldError, ProblemAlert } from "../parts/feedback";
import { NewPasswordFields, noNewPassword } from "../parts/new-password";
import { canUsePasskeys, signInWithPasskey } from "../passkey";
import type { DeviceOptions, WhoAmI } from "../session";
import { start } from "../start";
import { byTicket, needsSecondStep } from "../ticket";
import { useSignInMethods } from "./sign-in-methods";

const SecondStep = lazy(() => import("./second-step"));

/** Returns the error of a sign-in at the identity provider. It was created before the language was loaded, so it is translated here. */
function providerError(): Problem | undefined {
  const { error } = oidcOutcome;
  return error instanceof Problem ? new Problem(error.status, error.code, said(error.message), said(error.remedy)) : undefined;
}

/** Name and password with all that may follow, or the computer's ticket. */
export function SignOnForm(props: { done: (who: WhoAmI) => unknown; tickets: boolean; name?: string; asksWhere?: boolean; stayDays?: number | null; refusal?: unknown }) {
  const methods = useSignInMethods();
  // The error of a sign-in without a password, or of one that needs a second step.
  const [refusal, setRefusal] = useState<unknown>(() => props.refusal ?? providerError());
  useEffect(() => void delete oidcOutcome.error, []);
  const [name, setName] = useState(props.name ?? "");
  const [isPublic, setPublic] = useState(start.session?.public ?? false);
  const [stays, setStays] = useState(false);
  const device: DeviceOptions = { public: props.asksWhere || isPublic ? isPublic : undefined, stay_signed_in: stays && !isPublic };
  const [password, setPassword] = useState("");
  const [code, setCode] = useState("");
  const [asksForCode, setAsksForCode] = useState(false);
  // Set once the password was right, but has expired: what a new one must be like.
  const [expired, setExpired] = useState<string | null>(null);
  const [renewed, setRenewed] = useState(noNewPassword);
  const form = useMutation({
    mutationFn: () => api("post", "/session", { body: { name: name.trim(), password, code: code.trim(), ...device, new_password: expired === null ? "" : renewed.next } }),
    onSuccess: props.done,
    onError: (error) => {
      setCode("");
      const problem = error instanceof Problem ? error.code : "";
      // the password was right: what is missing is the code, or a new password
      if (needsSecondStep(error)) setRefusal(error);
      if (problem === "second_factor") setAsksForCode(true);
      else if (problem === "password_expired") setExpired((error as Problem).remedy);
      else if (problem !== "invalid" && problem !== "second_step_passkey") {
        setAsksForCode(false);
        setExpired(null);
        setPassword("");
      }
    },
  });
  const ticket = useMutation({ mutationFn: () => byTicket(device), onSuccess: props.done, onError: (error) => needsSecondStep(error) && setRefusal(error) });
  const passkey = useMutation({ mutationFn: () => signInWithPasskey(device, password), onSuccess: props.done, onError: setRefusal });
  const provider = useMutation({ mutationFn: () => startOidc(device), onError: setRefusal });
  const offersPasskey = canUsePasskeys(methods.passkey_host);
  const reset = () => {
    form.reset();
    ticket.reset();
    setRefusal(undefined);
  };
  const submit = (event: FormEvent) => {
    event.preventDefault();
    ticket.reset();
    setRefusal(undefined);
    if (expired === null || (renewed.next !== "" && renewed.next === renewed.again)) form.mutate();
  };
  if (needsSecondStep(refusal) && refusal.code !== "second_step_passkey") {
    return <Suspense><SecondStep isEnrolment={refusal.code === "second_step_enrolment"} done={props.done} cancel={reset} /></Suspense>;
  }
  return (
    <>
      <form onSubmit={submit}>
        <Stack>
          <TextInput label={t("Name or address")} value={name} onChange={(e) => setName(e.currentTarget.value)}
            autoComplete="username" autoCapitalize="none" spellCheck={false} required withAsterisk={false} autoFocus={!props.name} />
          <PasswordInput label={t("Password")} value={password} onChange={(e) => setPassword(e.currentTarget.value)}
            autoComplete="current-password" required withAsterisk={false} autoFocus={!!props.name} data-autofocus={props.name ? true : undefined} />
          {expired !== null && (
            <>
              <Alert color="yellow" variant="light" role="status" title={t("Your password has expired")}>{expired}</Alert>
              <NewPasswordFields password={renewed} set={setRenewed} name={name} inDirectory error={fieldError(form.error, "new_password")} autoFocus />
            </>
          )}
          {asksForCode && (
            <TextInput label={t("Verification code or recovery code")} value={code} onChange={(e) => setCode(e.currentTarget.value)}
              autoComplete="one-time-code" autoCapitalize="none" spellCheck={false} required withAsterisk={false} autoFocus />
          )}
          {!!props.stayDays && (
            <Checkbox label={t("Stay signed in")} description={plural(props.stayDays, "For up to {n} day, on your own device only", "For up to {n} days, on your own device only")}
              checked={device.stay_signed_in} disabled={isPublic} onChange={(e) => setStays(e.currentTarget.checked)} />
          )}
          {props.asksWhere && (
            <Checkbox label={t("This is a public computer")} description={t("No mail is stored in this browser")} checked={isPublic} onChange={(e) => setPublic(e.currentTarget.checked)} />
          )}
          {!(form.error instanceof Problem && form.error.code === "password_expired") && <ProblemAlert error={form.error ?? refusal} />}
          <Button type="submit" loading={form.isPending} fullWidth>{expired === null ? t("Sign in") : t("Change password and sign in")}</Button>
        </Stack>
      </form>
      {(props.tickets || offersPasskey || methods.identity_provider) && <Divider label={t("or")} />}
      {methods.identity_provider && (
        <Button variant="default" loading={provider.isPending} onClick={() => { reset(); provider.mutate(); }}>
          {t("Sign in with {provider}", { provider: methods.identity_provider })}
        </Button>
      )}
      {offersPasskey && <Button variant="default" loading={passkey.isPending} onClick={() => { reset(); passkey.mutate(); }}>{t("Use a passkey")}</Button>}
      {props.tickets && (
        <Button variant="default" loading={ticket.isPending} onClick={() => { reset(); ticket.mutate(); }}>
          {t("Use single sign-on")}
        </Button>
      )}
      {ticket.error && !needsSecondStep(ticket.error) && (
        <Text size="sm" c="red" role="alert">
          {t("Your browser did not send a valid Kerberos ticket. It must trust this address for integrated authentication, and the computer must be joined to the domain. Sign in with your name and password instead.")}
        </Text>
      )}
    </>
  );
}
