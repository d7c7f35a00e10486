import { Center, Paper, Stack, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { Navigate, useNavigate } from "@tanstack/react-router";

import { SignOnForm } from "../../shared/account/sign-on";
import { t } from "../../shared/language";
import { Footer } from "../../shared/parts/footer";
import { useSession, useSessionChange, type WhoAmI } from "../../shared/session";
import { preferencesChanged } from "../language";
import { Brand } from "../parts/shell";

export function SignOnPage() {
  useDocumentTitle(`${t("Sign in")} – Posthouse`);
  const session = useSession();
  const change = useSessionChange();
  const navigate = useNavigate();
  const signedIn = async (who: WhoAmI) => {
    // Only a page load can change the language.
    if (await preferencesChanged()) return location.assign("/admin/");
    change(who);
    await navigate({ to: "/" });
  };
  if (session.data) return <Navigate to="/" />;
  return (
    <Center mih="100vh" p="md">
      <Stack w="100%" maw={380}>
        <Paper withBorder p="xl" shadow="sm" component="main">
          <Stack>
            <Brand />
            <Title order={1} size="h3">{t("Sign in")}</Title>
            <SignOnForm tickets done={signedIn} />
          </Stack>
        </Paper>
        <Footer />
      </Stack>
    </Center>
  );
}
