import { Center, Paper, Stack, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { Navigate, useNavigate } from "@tanstack/react-router";

import { SignOnForm } from "../../shared/account/sign-on";
import { Footer } from "../../shared/parts/footer";
import { useSession, useSessionChange } from "../../shared/session";
import { Brand } from "../parts/shell";

export function SignOnPage() {
  useDocumentTitle("Sign in – Posthouse");
  const session = useSession();
  const change = useSessionChange();
  const navigate = useNavigate();
  if (session.data) return <Navigate to="/" />;
  return (
    <Center mih="100vh" p="md">
      <Stack w="100%" maw={380}>
        <Paper withBorder p="xl" shadow="sm" component="main">
          <Stack>
            <Brand />
            <Title order={1} size="h3">Sign in</Title>
            <SignOnForm tickets done={(who) => { change(who); return navigate({ to: "/" }); }} />
          </Stack>
        </Paper>
        <Footer />
      </Stack>
    </Center>
  );
}
