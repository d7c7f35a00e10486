// Applies one request to each selected user, and reports those for whom it failed.

import { Alert, List, Progress, Text } from "@mantine/core";
import { useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { Problem, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";

type User = Schemas["UserView"];

interface Failure {
  user: User;
  problem: Problem;
}

interface BulkAction {
  /** The users who have not been processed successfully yet. */
  left: User[];
  failed: Failure[];
  /** The number of users who have been processed, or `null` while nothing runs. */
  tried: number | null;
  run: (apply: (user: User) => Promise<unknown>) => Promise<void>;
}

/** `done` receives the users for whom the request succeeded. `close` is called if it succeeded for all. */
export function useBulkAction(users: User[], done: (ids: string[]) => void, close: () => void): BulkAction {
  const queries = useQueryClient();
  const [left, setLeft] = useState(users);
  const [failed, setFailed] = useState<Failure[]>([]);
  const [tried, setTried] = useState<number | null>(null);
  const run: BulkAction["run"] = async (apply) => {
    if (tried !== null) return;
    const failures: Failure[] = [];
    let disconnected: Problem | undefined;
    for (const [at, user] of left.entries()) {
      setTried(at);
      try {
        // Without a connection or a session, the remaining requests would only fail one by one.
        if (disconnected) throw disconnected;
        await apply(user);
      } catch (error) {
        const problem = error instanceof Problem ? error : new Problem(0, "unknown", String(error));
        if (problem.status === 0 || problem.status === 401) disconnected = problem;
        failures.push({ user, problem });
      }
    }
    const remaining = failures.map((one) => one.user);
    done(left.filter((user) => !remaining.includes(user)).map((user) => user.id));
    setTried(null);
    setFailed(failures);
    setLeft(remaining);
    if (failures.length === 0) close();
    // Without a session, a refetch would open the sign-in page and hide the list of failures.
    if (!disconnected) await queries.invalidateQueries();
  };
  return { left, failed, tried, run };
}

export function BulkStatus({ action: { left, failed, tried }, failedTitle }: { action: BulkAction; failedTitle: string }) {
  if (tried !== null) {
    return (
      <div>
        <Progress value={(tried / left.length) * 100} aria-label={t("Update progress")} />
        <Text size="sm" c="dimmed" mt={4} role="status">{t("{done} of {total} processed", { done: tried, total: left.length })}</Text>
      </div>
    );
  }
  return failed.length > 0 && (
    <Alert color="red" variant="light" role="alert" title={failedTitle}>
      <List size="sm">
        {failed.map(({ user, problem }) => <List.Item key={user.id}><b>{user.mail || user.name}</b>: {problem.message} {problem.remedy}</List.Item>)}
      </List>
    </Alert>
  );
}
