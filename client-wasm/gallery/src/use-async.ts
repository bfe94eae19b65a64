/** Promises as state. */

import { type RefObject, type SyntheticEvent, useCallback, useEffect, useRef, useState } from "react";

/** Runs a user's action, and keeps its error. `submit` makes a form's handler of it. */
export function useAction() {
  const [state, setState] = useState<{ isBusy: boolean; error?: unknown }>({ isBusy: false });
  const run = useCallback((action: () => Promise<unknown>) => {
    setState({ isBusy: true });
    action().then(
      () => setState({ isBusy: false }),
      (error: unknown) => setState({ isBusy: false, error }),
    );
  }, []);
  const submit = (action: () => Promise<unknown>) => (event: SyntheticEvent) => {
    event.preventDefault();
    run(action);
  };
  return { ...state, run, submit };
}

/** Calls `load` whenever it changes. The previous result stays until the next arrives. */
export function useFetched<T>(load: (signal: AbortSignal) => Promise<T>, delayMs = 0) {
  const [state, setState] = useState<{ value?: T; error?: unknown }>({});
  const [refreshes, setRefreshes] = useState(0);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `refreshes` only restarts it.
  useEffect(() => {
    const ending = new AbortController();
    const timer = setTimeout(async () => {
      const result = await load(ending.signal).then((value) => ({ value }), (error: unknown) => ({ error }));
      if (!ending.signal.aborted) setState(result);
    }, delayMs);
    return () => {
      clearTimeout(timer);
      ending.abort();
    };
  }, [load, delayMs, refreshes]);
  return { ...state, refresh: () => setRefreshes((count) => count + 1) };
}

/** Whether the component is still on the page, for work that may outlive it. */
export function useIsMounted(): RefObject<boolean> {
  const isMounted = useRef(false);
  useEffect(() => {
    isMounted.current = true;
    return () => {
      isMounted.current = false;
    };
  }, []);
  return isMounted;
}
