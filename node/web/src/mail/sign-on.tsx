import "./more-styles";

import { Anchor, Center, Group, Loader, Modal, Paper, Stack, Text, Title } from "@mantine/core";
import { useDocumentTitle } from "@mantine/hooks";
import { type ReactNode, useEffect, useState } from "react";

import { SignOnForm } from "../shared/account/sign-on";
import { appearance, productName } from "../shared/appearance";
import { t } from "../shared/language";
import { oidcOutcome } from "../shared/oidc";
import { Footer } from "../shared/parts/footer";
import type { WhoAmI } from "../shared/session";
import { start } from "../shared/start";
import { byTicket, mayTryTicket, needsSecondStep } from "../shared/ticket";

/** Asks for name and password. `again`: over the pages, whose sign-on has ended, so that nothing typed is lost; `done` is called afterwards. */
export default function SignOn({ again, done }: { again?: boolean; done?: () => void }) {
  const tickets = start.tickets ?? false;
  const [trying, setTrying] = useState(() => tickets && mayTryTicket() && !oidcOutcome.error);
  const [refusal, setRefusal] = useState<unknown>();
  // the node writes into the page whose it is
  const signedOn = (who: WhoAmI) => (again && done && who.id === start.session?.id ? done() : location.reload());
  useEffect(() => {
    if (!trying) return;
    byTicket().then(signedOn, (error: unknown) => {
      if (needsSecondStep(error)) setRefusal(error);
      setTrying(false);
    });
  }, []);
  if (trying) return again ? null : <Center mih="100vh" role="status" aria-label={t("Signing in")}><Loader /></Center>;
  if (!again) return <First><SignOnForm tickets={tickets} refusal={refusal} stayDays={start.stay_signed_in_days} asksWhere done={signedOn} /></First>;
  return (
    <Modal opened centered zIndex={1000} title={t("Sign in again")} onClose={() => undefined} withCloseButton={false} overlayProps={{ blur: 16 }}>
      <Stack>
        <Text size="sm">{t("Your session has expired. Your unsent text has been kept.")}</Text>
        <SignOnForm tickets={tickets} refusal={refusal} stayDays={start.stay_signed_in_days} name={start.session?.mail || start.session?.name} done={signedOn} />
      </Stack>
    </Modal>
  );
}

function First({ children }: { children: ReactNode }) {
  const { logo, notice, links = [] } = appearance();
  useDocumentTitle(`${t("Sign in")} – ${productName()}`);
  return (
    <Center mih="100vh" p="md" bg="var(--mantine-color-default-hover)">
      <Stack w="100%" maw={400}>
        <Paper withBorder p="xl" shadow="sm" component="main">
          <Stack>
            <Group gap="xs">
              <img src={logo ?? "/icon.svg"} height={32} style={{ maxWidth: 200, objectFit: "contain" }} alt="" />
              <Text fw={700} size="lg" dir="auto">{productName()}</Text>
            </Group>
            <Title order={1} size="h3">{t("Sign in")}</Title>
            {notice && <Text size="sm" dir="auto">{notice}</Text>}
            {start.standby && <Text size="sm" fw={600}>{t("This server was restored from a backup and is on standby. Mail to other servers is not sent yet.")}</Text>}
            {children}
            {links.length > 0 && <Group justify="center">{links.map(({ label, url }) => <Anchor key={url} href={url} size="sm" rel="noreferrer">{label}</Anchor>)}</Group>}
          </Stack>
        </Paper>
        <Footer />
      </Stack>
    </Center>
  );
}
