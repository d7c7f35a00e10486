// Plans and applies a file, or an object's earlier state.

import { Problem, raw, type Schemas } from "../../../shared/api/client";

export type Plan = Schemas["ConfigPlan"];
export type Step = Schemas["ConfigStep"];
export type FileError = Schemas["ConfigError"];
/** The values of secrets by their references. */
export type Secrets = Record<string, string>;

export interface ConfigFile {
  name: string;
  text: string;
}

/** A file, or the state that the object `name` had before a change. */
export type Target = ConfigFile | { name: string; change: number };

export interface Input {
  target: Target;
  prune: boolean;
  secrets: Secrets;
}

/** What an application did, and why it ended. */
export interface Run {
  planned: Step[];
  /** The changes that the server has confirmed. */
  applied: Step[];
  end: "complete" | "stopped" | "stale" | "lost";
  errors?: FileError[];
  /** The refusal of a whole request. */
  problem?: Problem;
}

/** `api` would keep the body of a failed request, and so its secrets, to recognise a repetition. */
async function post<T>(
  path: string,
  body: Schemas["ConfigInput"] | Schemas["ConfigRestoreInput"],
): Promise<T> {
  return (await raw("post", path, body)).json();
}

function send<T>({ target, prune, secrets: entered }: Input, plan?: string): Promise<T> {
  const secrets = Object.fromEntries(Object.entries(entered).filter(([, value]) => value !== ""));
  const isPlanning = plan === undefined;
  if ("text" in target) {
    const body = { text: target.text, prune, secrets, plan };
    return post(isPlanning ? "/config/plan" : "/config/apply", body);
  }
  const path = `/config/history/${target.change}/${isPlanning ? "plan" : "restore"}`;
  return post(path, { state: "before", secrets, plan });
}

export const fetchPlan = (input: Input): Promise<Plan> => send(input);

function endAfter(error: unknown): Pick<Run, "end" | "problem"> {
  if (!(error instanceof Problem)) return { end: "lost" };
  if (error.code === "stale") return { end: "stale" };
  const isRefusal = error.code === "busy" || (error.status >= 400 && error.status < 500);
  return { end: isRefusal ? "stopped" : "lost", problem: error };
}

/**
 * Applies a plan in as many requests as it takes. After each part, `proceed` receives the number of
 * changes so far, and can stop the run. A failure is in the result, with what was done before it.
 */
export async function applyPlan(
  input: Input,
  plan: Plan,
  proceed: (done: number) => boolean,
): Promise<Run> {
  const applyFrom = async (id: string, earlier: Step[]): Promise<Run> => {
    let outcome: Schemas["ConfigOutcome"];
    try {
      outcome = await send(input, id);
    } catch (error) {
      return { planned: plan.steps, applied: earlier, ...endAfter(error) };
    }
    const { errors, missing_secrets: missing, next_plan: next, remaining } = outcome;
    const applied = earlier.concat(outcome.applied);
    const isRefused = errors.length > 0 || missing.length > 0;
    if (!isRefused && next && next !== id && proceed(applied.length)) {
      return applyFrom(next, applied);
    }
    const end = isRefused || remaining > 0 ? "stopped" : "complete";
    return { planned: plan.steps, applied, errors, end };
  };
  return applyFrom(plan.id, []);
}

/** Returns the steps of `planned` whose objects a later plan no longer has to change. */
export function stepsInEffect(planned: Step[], later: Plan): Step[] {
  const pending = new Set(later.steps.map((step) => step.object));
  return planned.filter((step) => !pending.has(step.object));
}
