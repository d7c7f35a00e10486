import { Alert, Anchor, Button, List, Stack, Text, Title } from "@mantine/core";

import type { SetupDone } from "../../../shared/api/setup";

export function DoneStep({ done }: { done: SetupDone }) {
  return (
    <Stack>
      <Title order={1} size="h2">Setup is complete</Title>
      <Alert color="green" variant="light" role="status" title="The configuration has been saved">
        The setup wizard is now permanently disabled, and the setup code is no longer valid.
      </Alert>
      {done.joined && <Alert color="green" variant="light" title="Joined the directory">This cluster has joined as {done.joined}. The directory’s accounts are being synchronised.</Alert>}
      {done.warnings.map((warning) => <Alert key={warning} color="yellow" variant="light" title="Action required" className="wrap">{warning}</Alert>)}
      {done.next.length > 0 && (
        <div>
          <Text fw={600}>Next steps</Text>
          <List>{done.next.map((step) => <List.Item key={step} className="wrap">{step}</List.Item>)}</List>
        </div>
      )}
      <Text>
        Webmail is at <Anchor href={done.address}>{done.address}</Anchor>, and the admin console is at <code>/admin</code> on the same host. Until that host name resolves in your network’s DNS,
        use the address that you used for the setup wizard.
      </Text>
      <div><Button component="a" href="/admin/sign-on">Sign in</Button></div>
    </Stack>
  );
}
