import { Alert, Anchor, Button, List, Stack, Text, Title } from "@mantine/core";

import type { SetupDone } from "../../../shared/api/setup";
import { said, t } from "../../../shared/language";
import { WithElements } from "../../parts/with-elements";

export function DoneStep({ done }: { done: SetupDone }) {
  return (
    <Stack>
      <Title order={1} size="h2">{t("Setup is complete")}</Title>
      <Alert color="green" variant="light" role="status" title={t("The configuration has been saved")}>
        {t("The setup wizard is now permanently disabled, and the setup code is no longer valid.")}
      </Alert>
      {done.joined && <Alert color="green" variant="light" title={t("Joined the directory")}>{t("This cluster has joined as {account}. The directory’s accounts are being synchronised.", { account: done.joined })}</Alert>}
      {done.warnings.map((warning) => <Alert key={warning} color="yellow" variant="light" title={t("Action required")} className="wrap">{said(warning)}</Alert>)}
      {done.next.length > 0 && (
        <div>
          <Text fw={600}>{t("Next steps")}</Text>
          <List>{done.next.map((step) => <List.Item key={step} className="wrap">{said(step)}</List.Item>)}</List>
        </div>
      )}
      <Text>
        <WithElements elements={{ address: <Anchor href={done.address}>{done.address}</Anchor>, path: <code>/admin</code> }}
          text={t("Webmail is at {address}, and the admin console is at {path} on the same host. Until that host name resolves in your network’s DNS, use the address that you used for the setup wizard.")} />
      </Text>
      <div><Button component="a" href="/admin/sign-on">{t("Sign in")}</Button></div>
    </Stack>
  );
}
