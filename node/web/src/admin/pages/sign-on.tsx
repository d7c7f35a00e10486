import { Alert, Button, Center, Divider, Paper, PasswordInput, Stack, Text, TextInput, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { useMutation } from "@tanstack/react-query";
import { Navigate, useNavigate } from "@tanstack/react-router";
import { type FormEvent, useState } from "react";

import { api, Problem } from "../../shared/api/client";
import { fieldError, ProblemAlert } from "../../shared/parts/feedback";
import { Footer } from "../../shared/parts/footer";
import { NewPasswordFields, noNewPassword } from "../../shared/parts/new-password";
import { Brand } from "../parts/shell";
import { useSession, useSessionChange, type WhoAmI } from "../../shared/session";

export function SignOnPage() {
  useDocumentTitle("Sign on – Posthouse");
  const session = useSession();
  const change = useSessionChange();
  const navigate = useNavigate();
  const [name, setName] = useState("");
  const [password, setPassword] = useState("");
  const [code, setCode] = useState("");
  const [asksForCode, setAsksForCode] = useState(false);
  // Set once the password was right, but has expired: what a new one must be like.
  const [expired, setExpired] = useState<string | null>(null);
  const [renewed, setRenewed] = useState(noNewPassword);
  const signedOn = async (who: WhoAmI) => {
    change(who);
    await navigate({ to: "/" });
  };
  const form = useMutation({
    mutationFn: () => api("post", "/session", { body: { name: name.trim(), password, code: code.trim(), new_password: expired === null ? "" : renewed.next } }),
    onSuccess: signedOn,
    onError: (error) => {
      setCode("");
      const problem = error instanceof Problem ? error.code : "";
      // the password was right: what is missing is the code, or a new password
      if (problem === "second_factor") setAsksForCode(true);
      else if (problem === "password_expired") setExpired((error as Problem).remedy);
      else if (problem !== "invalid") {
        setAsksForCode(false);
        setExpired(null);
        setPassword("");
      }
    },
  });
  const ticket = useMutation({ mutationFn: () => api("get", "/session/negotiate"), onSuccess: signedOn });
  const submit = (event: FormEvent) => {
    event.preventDefault();
    ticket.reset();
    if (expired === null || (renewed.next !== "" && renewed.next === renewed.again)) form.mutate();
  };
  if (session.data) return <Navigate to="/" />;
  return (
    <Center mih="100vh" p="md">
      <Stack w="100%" maw={380}>
        <Paper withBorder p="xl" shadow="sm" component="main">
          <Stack>
            <Brand />
            <Title order={1} size="h3">Sign on</Title>
            <form onSubmit={submit}>
              <Stack>
                <TextInput label="Name or address" value={name} onChange={(e) => setName(e.currentTarget.value)}
                  autoComplete="username" autoCapitalize="none" spellCheck={false} required withAsterisk={false} autoFocus />
                <PasswordInput label="Password" value={password} onChange={(e) => setPassword(e.currentTarget.value)}
                  autoComplete="current-password" required withAsterisk={false} />
                {expired !== null && (
                  <>
                    <Alert color="yellow" variant="light" role="status" title="Your password has expired">{expired}</Alert>
                    <NewPasswordFields password={renewed} set={setRenewed} name={name} inDirectory error={fieldError(form.error, "new_password")} autoFocus />
                  </>
                )}
                {asksForCode && (
                  <TextInput label="Code of your authenticator, or a recovery code" value={code} onChange={(e) => setCode(e.currentTarget.value)}
                    autoComplete="one-time-code" autoCapitalize="none" spellCheck={false} required withAsterisk={false} autoFocus />
                )}
                {!(form.error instanceof Problem && form.error.code === "password_expired") && <ProblemAlert error={form.error} />}
                <Button type="submit" loading={form.isPending} fullWidth>{expired === null ? "Sign on" : "Change the password and sign on"}</Button>
              </Stack>
            </form>
            <Divider label="or" />
            <Button variant="default" loading={ticket.isPending} onClick={() => { form.reset(); ticket.mutate(); }}>
              Use this computer’s sign-on
            </Button>
            {ticket.error && (
              <Text size="sm" c="red" role="alert">
                Your browser did not send a valid ticket. It must trust this address for integrated sign-on, and the computer must be
                a member of the domain. Use name and password instead.
              </Text>
            )}
          </Stack>
        </Paper>
        <Footer />
      </Stack>
    </Center>
  );
}
