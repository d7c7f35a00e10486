// The state of the dialog that shows a plan and applies it.

import { useMutation, useQuery, useQueryClient, type UseQueryResult } from "@tanstack/react-query";
import { useEffect, useId, useRef, useState } from "react";

import { applyPlan, fetchPlan, type Input, type Plan, type Run, type Target } from "./requests";

interface PlanState {
  /** What the present plan was made from. */
  input: Input;
  plan: UseQueryResult<Plan>;
  /** Makes a new plan from changed input. */
  revise: (changes: Partial<Input>) => void;
  apply: (plan: Plan) => void;
  /** Ends the application after the request that is running. */
  stop: () => void;
  /** Present while a plan is being applied. */
  progress?: { done: number; total: number; isStopping: boolean };
  /** The last application. Unless it was complete, `plan` is a new one with what remains. */
  run?: Run;
}

export function usePlan(target: Target): PlanState {
  const queries = useQueryClient();
  const [input, setInput] = useState<Input>({ target, prune: false, secrets: {} });
  const [revision, setRevision] = useState(0);
  const [done, setDone] = useState(0);
  const [isStopping, setStopping] = useState(false);
  const mayProceed = useRef(false);
  // Nobody would see the result of a run that continues after the page was left.
  useEffect(() => () => void (mayProceed.current = false), []);

  const plan = useQuery({
    // The secrets stay out of the key, and the plan under review never changes by itself.
    queryKey: ["config-plan", useId(), revision],
    queryFn: () => fetchPlan(input),
    staleTime: "static",
    gcTime: 0,
    retry: false,
  });
  const application = useMutation({
    mutationFn: (approved: Plan) =>
      applyPlan(input, approved, (count) => {
        setDone(count);
        return mayProceed.current;
      }),
    onSuccess: ({ end }) => {
      if (end !== "complete") setRevision(revision + 1);
      void queries.invalidateQueries();
    },
    gcTime: 0,
  });
  return {
    input,
    plan,
    revise: (changes) => {
      application.reset();
      setInput({ ...input, ...changes });
      setRevision(revision + 1);
    },
    apply: (approved) => {
      mayProceed.current = true;
      setDone(0);
      setStopping(false);
      application.mutate(approved);
    },
    stop: () => {
      mayProceed.current = false;
      setStopping(true);
    },
    progress: application.isPending
      ? { done, total: application.variables.steps.length, isStopping }
      : undefined,
    run: application.data,
  };
}
