/** Listens to abort signals. Thousands of calls may share one signal, so each signal gets a single event listener. */

const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `action` on abort, at once if the signal is already aborted. Returns the function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, action: () => void): () => void {
  if (signal?.aborted === true) {
    action();
  }
  if (signal === undefined || signal.aborted) {
    return () => undefined;
  }
  const actions = listeners.get(signal) ?? new Set();
  if (actions.size === 0) {
    listeners.set(signal, actions);
    signal.addEventListener("abort", dispatch);
  }
  actions.add(action);
  return () => {
    if (actions.delete(action) && actions.size === 0) {
      signal.removeEventListener("abort", dispatch);
    }
  };
}

/** The result of `work`, unless the signal aborts first. */
export function unless<T>(signal: AbortSignal | undefined, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const unlisten = onAbort(signal, () => reject(signal?.reason));
    void work.then(resolve, reject).then(unlisten);
  });
}

function dispatch(this: AbortSignal): void {
  for (const action of listeners.get(this) ?? []) {
    action();
  }
}
